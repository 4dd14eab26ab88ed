/**
 * What a store has beyond a whole backup of it. Together, both give a whole backup of the later
 * moment. The file is encrypted like all backups, and has
 *
 *   0   8   "tsetcdDI"
 *   8   1   version of the format: 1
 *   9   3   zeros
 *   12  4   length of the description, little-endian
 *   16      the description, JSON (`DifferentialHeader`); then the rows of the whole backup that are
 *           still there (`retained-rows.ts`); then a file as `snapshot save` makes it, with all users,
 *           leases and so on, but only rows of later revisions
 *
 * Rows never change. So the later store consists of the newer rows, and of those old ones that no
 * compaction has removed.
 */
import { createHash } from 'node:crypto';
import type { DiskFile } from '../../base/disk.ts';
import { readSnapshotFileLayout } from '../../server/offline/snapshot-file.ts';
import type { BucketName, Revision, RowScan } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { BackupError } from '../backup-error.ts';
import { type Manifest, parseBackupFileName } from '../catalog.ts';
import { RetainedRowReader, type RetainedRowSet } from './retained-rows.ts';

const magic = Buffer.from('tsetcdDI', 'latin1');
const formatVersion = 1;
const headerBytes = 16;
const headBytesMax = 64 * 1024;

/** The whole backup, as far as it is needed to open it without its entry. */
export type FullBackupRef = Pick<Manifest, 'name' | 'bytes' | 'sha256' | 'revision' | 'keyId' | 'recipients'>;

interface DifferentialHeader {
  readonly since: FullBackupRef;
  /** The revision of the last compaction; 0: none. Older rows are left only if they are listed. */
  readonly compacted: number;
  /** Length of the list of rows, compressed. */
  readonly keptBytes: number;
  /**
   * SHA-256 of the other fields and of the list, hexadecimal: one flipped bit may turn the list into
   * one of other rows. Absent in the earliest files.
   */
  readonly sum?: string;
}

const computeHeaderChecksum = ({ sum: _sum, ...rest }: DifferentialHeader, kept: Uint8Array): string =>
  createHash('sha256').update(JSON.stringify(rest)).update(kept).digest('hex');

/** Returns everything in front of the snapshot. */
export function encodeDifferentialHeader(since: FullBackupRef, compacted: number, kept: RetainedRowSet): Buffer {
  const { name, bytes, sha256, revision, keyId, recipients } = since;
  const packed = kept.pack();
  const whole = {
    name,
    bytes,
    sha256,
    revision,
    ...(keyId === undefined ? {} : { keyId }),
    ...(recipients === undefined ? {} : { recipients }),
  };
  const head: DifferentialHeader = { since: whole, compacted, keptBytes: packed.length };
  const text = Buffer.from(JSON.stringify({ ...head, sum: computeHeaderChecksum(head, packed) }), 'utf8');
  const header = Buffer.alloc(headerBytes);
  magic.copy(header);
  header[8] = formatVersion;
  header.writeUInt32LE(text.length, 12);
  return Buffer.concat([header, text, packed]);
}

export class DifferentialBackup {
  readonly since: FullBackupRef;
  /** A snapshot file with the later rows only. */
  readonly snapshot: DiskFile;
  readonly #compacted: number;
  readonly #kept: Buffer;

  private constructor(file: DiskFile, head: DifferentialHeader, at: number) {
    const { since, compacted, keptBytes, sum } = head;
    this.since = since;
    this.#compacted = compacted;
    this.#kept = readBytes(file, at, keptBytes);
    if (sum !== undefined && sum !== computeHeaderChecksum(head, this.#kept)) throw corruptFileError(file);
    this.snapshot = sliceFileFrom(file, at + keptBytes);
  }

  /** Undefined if the file is not a difference, but a whole backup. @throws BackupError */
  static in(file: DiskFile): DifferentialBackup | undefined {
    const header = Buffer.alloc(headerBytes);
    if (file.read(header, 0) < headerBytes || !header.subarray(0, magic.length).equals(magic)) return undefined;
    if (header[8] !== formatVersion)
      throw new BackupError(`${file.path} was written by a newer version`, 'use a newer tsetcd');
    const bytes = header.readUInt32LE(12);
    if (bytes > headBytesMax) throw corruptFileError(file);
    const head = parseHeader(readBytes(file, headerBytes, bytes));
    if (head === undefined) throw corruptFileError(file);
    return new DifferentialBackup(file, head, headerBytes + bytes);
  }

  /** The store at the later moment. @param whole  the content of the whole backup */
  over(whole: StoreContent): StoreContent {
    const { snapshot } = this;
    const later = new BoltStore(new BoltReader(snapshot, { bytes: readSnapshotFileLayout(snapshot).databaseBytes }));
    return {
      path: snapshot.path,
      rows: () => this.#rows(whole, later),
      entries: (bucket: BucketName) => later.entries(bucket),
      walk: (bucket: BucketName) => later.walk(bucket),
    };
  }

  /**
   * Checks that the whole backup has all rows that are needed. @param all  its rows, packed
   * @throws BackupError
   */
  checkRows(all: Uint8Array): void {
    const kept = new RetainedRowReader(this.#kept, this.snapshot.path);
    for (const row = new RetainedRowReader(all, this.since.name); row.main !== Infinity; row.next())
      this.#isKept(row, kept);
    if (kept.main !== Infinity) throw this.#missingRowError(kept);
  }

  #rows(whole: StoreContent, later: StoreContent): RowScan {
    const old = whole.rows();
    const kept = new RetainedRowReader(this.#kept, this.snapshot.path);
    let newer: RowScan | undefined;
    return {
      next: () => {
        if (newer !== undefined) return newer.next();
        for (let row = old.next(); row !== undefined; row = old.next()) if (this.#isKept(row, kept)) return row;
        if (kept.main !== Infinity) throw this.#missingRowError(kept);
        newer = later.rows();
        return newer.next();
      },
      close: () => {
        old.close();
        newer?.close();
      },
    };
  }

  #isKept({ main, sub }: Revision, kept: RetainedRowReader): boolean {
    if (main > this.since.revision)
      throw new BackupError(`${this.since.name} extends beyond revision ${this.since.revision}`);
    if (main >= this.#compacted) return true;
    if (main > kept.main || (main === kept.main && sub > kept.sub)) throw this.#missingRowError(kept);
    if (main !== kept.main || sub !== kept.sub) return false;
    kept.next();
    return true;
  }

  #missingRowError({ main, sub }: RetainedRowReader): BackupError {
    return new BackupError(`${this.since.name} lacks revision ${main}.${sub}, which ${this.snapshot.path} continues`);
  }
}

function parseHeader(text: Buffer): DifferentialHeader | undefined {
  try {
    const head = Object(JSON.parse(text.toString('utf8'))) as DifferentialHeader;
    const { name, bytes, sha256, revision } = Object(head.since) as FullBackupRef;
    const isSound =
      [bytes, revision, head.compacted, head.keptBytes].every(Number.isSafeInteger) && typeof sha256 === 'string';
    return isSound && parseBackupFileName(name)?.kind === 'db' ? head : undefined;
  } catch {
    return undefined;
  }
}

const corruptFileError = (file: DiskFile): BackupError =>
  new BackupError(`${file.path} was altered, or is corrupt or truncated`);

function readBytes(file: DiskFile, from: number, length: number): Buffer {
  if (!(length >= 0 && from + length <= file.size())) throw corruptFileError(file);
  const bytes = Buffer.allocUnsafe(length);
  for (let at = 0; at < length;) {
    const n = file.read(bytes.subarray(at), from + at);
    if (n === 0) throw corruptFileError(file);
    at += n;
  }
  return bytes;
}

/** The file from an offset on, for reading. */
function sliceFileFrom(file: DiskFile, from: number): DiskFile {
  const no = (): never => {
    throw new TypeError('a backup is only read');
  };
  return {
    path: file.path,
    size: () => file.size() - from,
    read: (into, position) => file.read(into, from + position),
    write: no,
    truncate: no,
    allocate: no,
    sync: () => undefined,
    lock: () => true,
    close: () => file.close(),
  };
}
