/**
 * A saved snapshot: a bbolt file followed by its SHA-256. The digest is present when the file's
 * length is 32 more than a multiple of 512.
 */
import { createHash } from 'node:crypto';
import { equalBytes } from '../../base/bytes.ts';
import type { DiskFile } from '../../base/disk.ts';
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import { isPlaceholderFile } from '../bootstrap/database-placeholder.ts';
import { OfflineToolError } from './errors.ts';
import type { OfflineToolContext } from './tool-context.ts';

export const snapshotDigestBytes = 32;
const sectorBytes = 512;
/** Bytes read at a time. */
const chunkBytes = 1024 * 1024;
/** A smaller database is hashed in about the time that a thread needs to start. */
const backgroundHashBytesMin = 8 * 1024 * 1024;

export interface SnapshotFileLayout {
  /** Length of the database. */
  readonly databaseBytes: number;
  readonly digest: Uint8Array | undefined;
}

/** The magic bytes of `backup run` files that are not plain snapshots: encrypted backups and differential backups. */
const backupShape = /^tsetcd(BK|DI)/;
const backupBytes = 8;

/**
 * Rejects files that may be mistaken for a snapshot: tsetcd's own backup formats, and the placeholder without data that
 * a member keeps at `member/snap/db`.
 * @throws OfflineToolError with a hint on how to get a snapshot file
 */
export function refuseNonSnapshotBackup(file: DiskFile): void {
  if (isPlaceholderFile(file))
    throw new OfflineToolError(
      `${file.path} is the placeholder of a tsetcd member and has no data; use \`tsetcd snapshot save\`, or copy the directory member/snap/db.store of the stopped member`,
      { reason: 'placeholderFile' },
    );
  const begin = Buffer.alloc(backupBytes);
  file.read(begin, 0);
  if (backupShape.test(begin.toString('latin1')))
    throw new OfflineToolError(
      `${file.path} is a backup that is encrypted or differential; \`tsetcd backup fetch\` writes it as a snapshot file`,
      { reason: 'backupNotSnapshot' },
    );
}

export function readSnapshotFileLayout(file: DiskFile): SnapshotFileLayout {
  refuseNonSnapshotBackup(file);
  const bytes = file.size();
  if (bytes < snapshotDigestBytes)
    throw new OfflineToolError(`seek ${file.path}: invalid argument`, {
      hint: `${file.path} is too short for a snapshot`,
    });
  if (bytes % sectorBytes !== snapshotDigestBytes) return { databaseBytes: bytes, digest: undefined };
  const digest = Buffer.alloc(snapshotDigestBytes);
  file.read(digest, bytes - snapshotDigestBytes);
  return { databaseBytes: bytes - snapshotDigestBytes, digest };
}

/** Whether it is possible and worthwhile to hash the file on another thread. */
export const canHashInBackground = (file: DiskFile, parts: SnapshotFileLayout): boolean =>
  file.hashInBackground !== undefined && parts.databaseBytes >= backgroundHashBytesMin;

/**
 * @param inBackground  hashes on another thread if possible, and then reports no progress
 * @throws OfflineToolError with etcdutl's message
 */
export async function verifySnapshotDigest(
  tool: OfflineToolContext,
  file: DiskFile,
  parts: SnapshotFileLayout,
  { inBackground = false } = {},
): Promise<void> {
  const { databaseBytes, digest } = parts;
  if (digest === undefined) return;
  const found =
    (inBackground ? await file.hashInBackground?.(databaseBytes) : undefined) ??
    (await hashDatabase(tool, file, databaseBytes));
  if (equalBytes(found, digest)) return;
  throw new OfflineToolError(`expected sha256 [${digest.join(' ')}], got [${found.join(' ')}]`, {
    hint: `${file.path} was altered or corrupted after it was saved: use another copy`,
  });
}

async function hashDatabase(tool: OfflineToolContext, file: DiskFile, databaseBytes: number): Promise<Uint8Array> {
  const hash = createHash('sha256');
  const chunk = Buffer.allocUnsafe(Math.min(chunkBytes, Math.max(1, databaseBytes)));
  for (let at = 0; at < databaseBytes;) {
    const n = file.read(chunk.subarray(0, Math.min(chunk.length, databaseBytes - at)), at);
    if (n === 0) throw new OfflineToolError(`read ${file.path}: unexpected EOF`);
    hash.update(chunk.subarray(0, n));
    at += n;
    tool.progress?.({ what: 'verify', bytes: at, totalBytes: databaseBytes });
    await yieldToEventLoop(tool.clock);
  }
  return hash.digest();
}
