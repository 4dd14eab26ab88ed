/**
 * A differential backup: what a store has gained since a full backup. Together they are equivalent to a full backup at
 * the later time. The file is encrypted like all backups, and contains:
 *
 *   0   8   "tsetcdDI"
 *   8   1   version of the format: 1
 *   9   3   zeros
 *   12  4   length of the header, little-endian
 *   16      the header, JSON (`DifferentialHeader`); then the list of the full backup's rows that
 *           still exist (`retained-rows.ts`); then a file as `snapshot save` makes it, with all users,
 *           leases and so on, but only rows of later revisions
 *
 * Rows are immutable, so the later store consists of the newer rows plus the old ones that no compaction has removed.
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

/** The fields needed to open the full backup without its manifest. */
export type FullBackupRef = Pick<Manifest, 'name' | 'bytes' | 'sha256' | 'revision' | 'keyId' | 'recipients'>;

interface DifferentialHeader {
  readonly since: FullBackupRef;
  /**
   * The revision of the last compaction; 0 if none. The full backup's rows from before it still exist only if they are
   * in the list of retained rows that follows the header.
   */
  readonly compacted: number;
  /** Compressed length of the list of retained rows. */
  readonly keptBytes: number;
  /**
   * Hexadecimal SHA-256 of the other fields and the row list, since one flipped bit could make the list name other
   * rows. Absent in the earliest files.
   */
  readonly sum?: string;
}

const computeHeaderChecksum = ({ sum: _sum, ...rest }: DifferentialHeader, kept: Uint8Array): string =>
  createHash('sha256').update(JSON.stringify(rest)).update(kept).digest('hex');

/** Returns the part of the file that precedes the snapshot. */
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

  /**
   * Returns undefined if the file is a full backup.
   * @throws BackupError
   */
  static in(file: DiskFile): DifferentialBackup | undefined {
    const header = Buffer.alloc(headerBytes);
    if (file.read(header, 0) < headerBytes || !header.subarray(0, magic.length).equals(magic)) return undefined;
    if (header[8] !== formatVersion)
      throw new BackupError(`${file.path} was written by a newer version`, 'upgrade tsetcd', {
        reason: 'unsupportedBackupFormat',
      });
    const bytes = header.readUInt32LE(12);
    if (bytes > headBytesMax) throw corruptFileError(file);
    const head = parseHeader(readBytes(file, headerBytes, bytes));
    if (head === undefined) throw corruptFileError(file);
    return new DifferentialBackup(file, head, headerBytes + bytes);
  }

  /**
   * The store at the time of the differential backup.
   * @param whole  the content of the full backup
   */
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
   * Checks that the full backup has every row that this differential backup lists as retained.
   * @param all  the revisions of all rows in the full backup, in the compressed format of `retained-rows.ts`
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
  new BackupError(`${file.path} was altered, or is corrupt or truncated`, undefined, { reason: 'backupFileCorrupt' });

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

/** A read-only view of the file from an offset. */
function sliceFileFrom(file: DiskFile, from: number): DiskFile {
  const no = (): never => {
    throw new TypeError('backups are read-only');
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
