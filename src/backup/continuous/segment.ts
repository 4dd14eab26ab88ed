/**
 * A change segment of a continuous backup: a file with all changes of consecutive revisions.
 *
 *   etcd-20260102T030405Z-0a1b2c3d.1001-1250.changes      time of its last change, id of its chain,
 *                                                         its first and last revision
 *
 *   0   8   "tsetcdCH"
 *   8   1   version of the format: 2
 *   9   3   zeros
 *   12  4   length of the state, little-endian
 *   16      the state: unencrypted JSON (`chain-state.ts`); then the records (`segment-records.ts`),
 *           compressed, and encrypted like backups if the state has a `keyId`
 *   −32     SHA-256 of everything before it
 *
 * The compressed records are a sequence of parts. Each part is a tag byte with the value 6, a length (four bytes,
 * little-endian), and Brotli data (RFC 7932). Version 1 used a single DEFLATE stream (RFC 1951) instead, whose first
 * byte is never 6.
 *
 * Segments are immutable. Two machines may write segments of the same chain; where these overlap, they have the same
 * content.
 */
import { createHash } from 'node:crypto';
import { promisify } from 'node:util';
import { brotliCompress, brotliCompressSync, brotliDecompressSync, constants, inflateRawSync } from 'node:zlib';
import type { DiskFile } from '../../base/disk.ts';
import { BackupError } from '../backup-error.ts';
import type { BackupEncryptor } from '../crypto/encryption.ts';
import type { DecryptionKeyRing } from '../crypto/key-ring.ts';
import { type BackupChainState, formatChainState, parseChainState } from './chain-state.ts';
import { type SegmentScratchFile, readWholeDiskFile } from '../restore/scratch-file.ts';

const magic = Buffer.from('tsetcdCH', 'latin1');
const formatVersion = 2;
const headerBytes = 16;
const digestBytes = 32;
/**
 * Brotli's lowest quality level, to leave CPU time for members on the same machine. This level takes a quarter of the
 * CPU time of DEFLATE, and even less for values that cannot be compressed.
 */
const compressionQuality = 0;
/**
 * Limit on the uncompressed records of one segment. It is high because a revision is never split, and may delete
 * millions of keys.
 */
const recordsBytesMax = 2 ** 30;
/** Size of the output chunks from Node's compression threads. The default of 16 KiB is a third slower. */
const compressedChunkBytesMax = 1024 * 1024;
const compressedChunkBytesMin = 64;
/** Smaller inputs are compressed synchronously, which is faster than waking a thread. */
const inlineBytesMax = 16 * 1024;
const partMark = 6;
const partHeaderBytes = 5;
const compress = promisify(brotliCompress);

export interface ParsedSegmentName {
  /** Name of the file. */
  readonly name: string;
  /** The chain id: eight hex digits, the same for all segments of a chain. */
  readonly chainId: string;
  /** First and last revision, both included. */
  readonly from: number;
  readonly to: number;
  /** When the last change arrived, with a resolution of one second. */
  readonly timeMs: number;
}

const segmentNamePattern =
  /^etcd-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z-([0-9a-f]{8})\.(\d{1,16})-(\d{1,16})\.changes$/;

export function formatSegmentName({ chainId, from, to, timeMs }: Omit<ParsedSegmentName, 'name'>): string {
  return `etcd-${new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '')}-${chainId}.${from}-${to}.changes`;
}

/** Returns undefined for other files. */
export function parseSegmentName(name: string): ParsedSegmentName | undefined {
  const [, y, mo, d, h, mi, s, chainId = '', from, to] = segmentNamePattern.exec(name) ?? [];
  const segment = {
    name,
    chainId,
    from: Number(from),
    to: Number(to),
    timeMs: Date.parse(`${y}-${mo}-${d}T${h}:${mi}:${s}Z`),
  };
  return segment.from <= segment.to && !Number.isNaN(segment.timeMs) ? segment : undefined;
}

/** Compresses records into one part. Parts can be concatenated. */
export async function compressSegmentRecords(records: Uint8Array): Promise<Buffer> {
  const chunkSize = Math.min(compressedChunkBytesMax, records.length + compressedChunkBytesMin);
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: compressionQuality,
    [constants.BROTLI_PARAM_SIZE_HINT]: records.length,
  };
  const packed = await (records.length > inlineBytesMax ? compress : brotliCompressSync)(records, {
    params,
    chunkSize,
  });
  const header = Buffer.alloc(partHeaderBytes, partMark);
  header.writeUInt32LE(packed.length, 1);
  // Copy the compressed bytes: they are a view of a larger buffer, which would otherwise stay in memory for minutes.
  return Buffer.concat([header, packed]);
}

/** Returns the content of a segment file that holds these results of `compressSegmentRecords`. */
export function encodeSegmentFile(
  records: readonly Uint8Array[],
  note: BackupChainState,
  seal: BackupEncryptor | undefined,
): Buffer {
  const text = Buffer.from(formatChainState({ ...note, ...seal?.note }), 'utf8');
  const header = Buffer.alloc(headerBytes);
  magic.copy(header);
  header[8] = formatVersion;
  header.writeUInt32LE(text.length, 12);
  const parts: Uint8Array[] = [header, text];
  const writer = seal?.writer((part) => parts.push(Buffer.from(part)));
  if (writer === undefined) for (const record of records) parts.push(record);
  else {
    for (const part of records) writer.write(part);
    writer.end();
  }
  const digest = createHash('sha256');
  for (const part of parts) digest.update(part);
  return Buffer.concat([...parts, digest.digest()]);
}

const computeDigest = (bytes: Uint8Array): Buffer => createHash('sha256').update(bytes).digest();

/** A change segment whose checksum was verified. */
export interface VerifiedSegment {
  readonly note: BackupChainState;
  /** The records, compressed, and encrypted if `note` has a key id. */
  readonly body: Buffer;
}

/** @throws BackupError if the file is not a change segment, was modified, or was written by a newer version */
export function parseSegmentFile(file: Uint8Array, name: string): VerifiedSegment {
  const bytes = Buffer.from(file.buffer, file.byteOffset, file.length);
  if (bytes.length < headerBytes + digestBytes || !bytes.subarray(0, magic.length).equals(magic))
    throw new BackupError(`${name} is not a change segment, or is truncated`);
  if ((bytes[8] as number) > formatVersion)
    throw new BackupError(`${name} was written by a newer version`, 'upgrade tsetcd', {
      reason: 'unsupportedBackupFormat',
    });
  const end = bytes.length - digestBytes;
  if (!computeDigest(bytes.subarray(0, end)).equals(bytes.subarray(end)))
    throw new BackupError(`${name} was altered, or is corrupt or truncated`, undefined, {
      reason: 'backupFileCorrupt',
    });
  const from = headerBytes + bytes.readUInt32LE(12);
  return { note: parseChainState(bytes.subarray(headerBytes, from), name), body: bytes.subarray(from, end) };
}

/**
 * Decrypts the records of a segment into a temporary file. They stay compressed until they are needed.
 * @throws BackupError if no key matches
 */
export async function decryptSegment(
  { note, body }: VerifiedSegment,
  name: string,
  keys: DecryptionKeyRing,
  scratch: SegmentScratchFile,
): Promise<DiskFile> {
  return keys.open(scratch.add(body, name), { name, ...note });
}

/** @throws BackupError */
export function decompressSegmentRecords(file: DiskFile): Buffer {
  try {
    const bytes = readWholeDiskFile(file);
    if (bytes[0] !== partMark) return inflateRawSync(bytes, { maxOutputLength: recordsBytesMax });
    const parts: Buffer[] = [];
    for (let at = 0; at < bytes.length;) {
      const from = at + partHeaderBytes;
      at = from + bytes.readUInt32LE(at + 1);
      parts.push(brotliDecompressSync(bytes.subarray(from, at), { maxOutputLength: recordsBytesMax }));
    }
    return parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
  } catch (error) {
    if (error instanceof BackupError) throw error;
    throw new BackupError(`${file.path} cannot be decompressed`, undefined, { cause: error });
  }
}
