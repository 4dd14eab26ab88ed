/**
 * Writes and reads raft snapshot files: `TTTTTTTTTTTTTTTT-IIIIIIIIIIIIIIII.snap`, with term and
 * index in 16 hex digits. A file contains a position in the raft log and the members at that
 * position. The content of the state machine is in the store.
 *
 *   snappb.snapshot   1 crc uint32 = CRC-32C of data   2 data = raftpb.Snapshot
 *
 * A file gets its name only when it is durable (rule D-7), so an invalid file is a corrupt one. It
 * is renamed to `NAME.broken`, and the previous snapshot that the log has recorded is used instead
 * (rule F-7).
 */
import { SnapshotCodec } from '../../api/gen/raftpb.ts';
import { SnapshotFile } from '../../api/gen/snappb.ts';
import { crc32c } from '../../base/crc32c.ts';
import { DiskError, type Disk, type DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { replaceFile, replaceFileOps } from '../../base/replace-file.ts';
import type { Snapshot } from '../../raft/types.ts';
import { removeDirInBackground, type SubmitDiskJob } from '../../store/files.ts';
import { hex16 } from '../wal/format.ts';

/** The directory with the files of a store that is still being received. */
export const partialStoreDirName = 'tmp-store';
/**
 * The file of `start/running-marker.ts`. Because of its prefix, earlier releases and etcd before 3.7 delete it at their
 * start, so it cannot outlast their graceful shutdown.
 */
export const runningMarkerName = 'db.tmp.running';
/**
 * Startup keeps a partially received store only if this much disk space is free (a few WAL segments). Otherwise a
 * member that stopped because the partial store filled the disk could not start again.
 */
const resumeFreeBytesMin = 256 * 1024 * 1024;
/** Matches the file names of database snapshots received from the leader. */
const databaseName = /^([0-9a-f]{16})\.snap\.db$/;

export interface SnapshotFileInfo {
  readonly name: string;
  readonly term: number;
  readonly index: number;
}

/**
 * The snapshot file cannot be used: it is `empty`, or it is `corrupt`, with a wrong checksum or
 * format.
 */
export class SnapshotFileError extends Error {
  readonly code: 'empty' | 'corrupt';
  readonly path: string;

  constructor(code: 'empty' | 'corrupt', path: string, cause?: unknown) {
    super(code === 'empty' ? `snap: empty snapshot (${path})` : `snap: crc mismatch (${path})`, { cause });
    this.code = code;
    this.path = path;
  }
}

export interface SnapshotterOptions {
  readonly disk: Disk;
  /** `DATA/member/snap`. */
  readonly dir: string;
  readonly log: Log;
  /**
   * A timing hook for metrics. It is called before a snapshot is encoded, and the function that it returns is called
   * afterwards.
   */
  readonly encoding?: (() => () => void) | undefined;
}

export class Snapshotter {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #log: Log;
  readonly #encoding: (() => () => void) | undefined;
  #thread: DiskThread | undefined;
  /** Index of the newest snapshot for which `recorded` was called. */
  #recorded = 0;

  constructor(options: SnapshotterOptions) {
    this.#disk = options.disk;
    this.#dir = options.dir;
    this.#log = options.log;
    this.#encoding = options.encoding;
  }

  /**
   * Writes a snapshot file outside the event loop. Calls `done` when the file and its name are
   * durable; the caller then records the snapshot in the WAL. Ignores an empty snapshot (index 0).
   */
  save(snapshot: Snapshot, done: (error: DiskError | undefined, syncMs: number) => void): void {
    this.#thread ??= this.#disk.thread('snap');
    const position = snapshotPosition(snapshot);
    if (position === undefined) {
      this.#thread.submit([], done);
      return;
    }
    const path = `${this.#dir}/${position.name}`;
    const temporary = `${this.#dir}/tmp-${position.name}`;
    const encoded = this.#encoding?.();
    const bytes = encodeSnapshotFile(snapshot);
    encoded?.();
    try {
      const file = this.#disk.open(temporary, { write: true, create: true, truncate: true, mode: 0o600 });
      this.#thread.submit(replaceFileOps(file, path, bytes), (error, syncMs) => {
        file.close();
        done(error, syncMs);
      });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // Call `done` in the order of the saves, and never before this method returns.
      this.#thread.submit([], () => done(error, 0));
    }
  }

  /** Like `save`, but synchronous: for startup and for offline tools. @throws DiskError */
  saveSync(snapshot: Snapshot): void {
    const position = snapshotPosition(snapshot);
    if (position === undefined) return;
    const temporary = `${this.#dir}/tmp-${position.name}`;
    replaceFile(this.#disk, `${this.#dir}/${position.name}`, encodeSnapshotFile(snapshot), { temporary });
  }

  /** Snapshot files, newest first. */
  names(): SnapshotFileInfo[] {
    const found: SnapshotFileInfo[] = [];
    for (const name of this.#disk.list(this.#dir)) {
      const parsed = parseSnapshotName(name);
      if (parsed !== undefined) found.push(parsed);
    }
    return found.reverse();
  }

  /** Reads one file. @throws SnapshotFileError, DiskError */
  read(name: SnapshotFileInfo): Snapshot {
    const path = `${this.#dir}/${name.name}`;
    const file = this.#disk.open(path, { write: false });
    try {
      const bytes = new Uint8Array(file.size());
      file.read(bytes, 0);
      const snapshot = decodeSnapshotFile(bytes, path);
      if (snapshot.metadata?.index !== name.index || snapshot.metadata.term !== name.term)
        throw new SnapshotFileError('corrupt', path);
      return snapshot;
    } finally {
      file.close();
    }
  }

  /** Reads one file. Renames an invalid one to `NAME.broken`, and returns undefined. */
  load(name: SnapshotFileInfo): Snapshot | undefined {
    try {
      return this.read(name);
    } catch (error) {
      if (!(error instanceof SnapshotFileError)) throw error;
      const path = `${this.#dir}/${name.name}`;
      this.#log.warn('failed to read a snap file', { path, error: error.message });
      this.#disk.rename(path, `${path}.broken`);
      this.#log.warn('renamed to a broken snap file', { path, 'broken-path': `${path}.broken` });
      return undefined;
    }
  }

  /** Call this when the WAL has recorded the snapshot at `index`, so that a restart would use it. */
  recorded(index: number): void {
    this.#recorded = Math.max(this.#recorded, index);
  }

  /**
   * Removes the oldest `.snap` files and the oldest `.snap.db` files until `keep` of each are left (0: no limit).
   * Returns their names. Keeps the snapshot that a restart would use, and all newer files, since these may not be
   * recorded in the WAL yet.
   * @param all  the names in the directory
   */
  purge(keep: number, all: readonly string[] = this.#disk.list(this.#dir)): string[] {
    // Regardless of `keep`, remove stores that were received from the leader but never installed, if they are older
    // than the newest recorded snapshot. They take the most space, and no restart will use them.
    const isUnused = (n: string): boolean =>
      databaseName.test(n) &&
      parseFileIndex(n) < this.#recorded &&
      this.#disk.stat(`${this.#dir}/${n}`)?.isDirectory === true;
    this.#remove(all.filter(isUnused), 'failed to remove a store that was received and not used');
    if (keep === 0) return [];
    const removed: string[] = [];
    for (const kind of [/^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/, databaseName]) {
      const files = all.filter((n) => kind.test(n));
      removed.push(
        ...files.slice(0, Math.max(0, files.length - keep)).filter((n) => parseFileIndex(n) < this.#recorded),
      );
    }
    this.#remove(removed, 'failed to purge snap files');
    return removed;
  }

  /**
   * Removes the databases received from the leader (`INDEX.snap.db`) whose raft index is below `index`, and returns
   * their names. Call this once the member's store no longer needs them.
   */
  releaseDatabases(index: number): string[] {
    const failure = 'failed to remove old snapshot databases';
    let names: readonly string[];
    try {
      names = this.#disk.list(this.#dir);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // Only warn, since a later purge will remove the files.
      this.#log.warn(failure, { error: error.message });
      return [];
    }
    const old = names.filter((n) => {
      const m = databaseName.exec(n);
      return m !== null && Number.parseInt(m[1] as string, 16) < index;
    });
    this.#remove(old, failure);
    return old;
  }

  /** The path of the received database for the snapshot at `index`. */
  databasePath(index: number): string {
    return `${this.#dir}/${hex16(index)}.snap.db`;
  }

  /** Removes incomplete snapshots and defragmentation files at startup. Returns their names. */
  removeOrphans(): string[] {
    const isKept = (name: string): boolean =>
      name === runningMarkerName ||
      (name === partialStoreDirName && this.#disk.freeBytes(this.#dir) >= resumeFreeBytesMin);
    const orphans = this.#disk
      .list(this.#dir)
      .filter((n) => (n.startsWith('tmp') || n.startsWith('db.tmp')) && !isKept(n));
    for (const name of orphans) {
      this.#disk.removeTree(`${this.#dir}/${name}`);
      this.#log.info('found orphaned file; deleting', { path: `${this.#dir}/${name}` });
    }
    return orphans;
  }

  close(): void {
    this.#thread?.close();
    this.#thread = undefined;
  }

  #remove(names: readonly string[], failure: string): void {
    if (names.length === 0) return;
    const thread = (this.#thread ??= this.#disk.thread('snap'));
    let left = names.length;
    const removed = (error?: DiskError): void => {
      // ENOENT: an earlier request has just removed the file.
      if (error !== undefined && error.code !== 'ENOENT') this.#log.warn(failure, { error: error.message });
      if (--left === 0) this.#log.info('purged', { names });
    };
    const submit: SubmitDiskJob = (ops, done) => {
      if (this.#thread !== thread) return false;
      thread.submit(ops, done);
      return true;
    };
    for (const name of names) {
      const path = `${this.#dir}/${name}`;
      // A directory here is a store that was received from the leader but never installed.
      if (this.#disk.stat(path)?.isDirectory === true)
        removeDirInBackground({
          disk: this.#disk,
          dir: path,
          aside: `${this.#dir}/tmp-removed-${name}`,
          submit,
          done: removed,
        });
      else thread.submit([{ kind: 'unlink', path }], removed);
    }
  }
}

/** The index in the name of `TERM-INDEX.snap` or `INDEX.snap.db`. */
function parseFileIndex(name: string): number {
  return Number.parseInt(name.slice(name.indexOf('-') + 1), 16);
}

export function snapshotFileName(term: number, index: number): string {
  return `${hex16(term)}-${hex16(index)}.snap`;
}

export function parseSnapshotName(name: string): SnapshotFileInfo | undefined {
  const m = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap$/.exec(name);
  if (m === null) return undefined;
  const term = Number.parseInt(m[1] as string, 16);
  const index = Number.parseInt(m[2] as string, 16);
  return Number.isSafeInteger(term) && Number.isSafeInteger(index) ? { name, term, index } : undefined;
}

export function encodeSnapshotFile(snapshot: Snapshot): Uint8Array {
  const data = SnapshotCodec.encode(snapshot);
  return SnapshotFile.encode({ crc: crc32c(0, data), data });
}

/** @throws SnapshotFileError */
export function decodeSnapshotFile(bytes: Uint8Array, path: string): Snapshot {
  if (bytes.length === 0) throw new SnapshotFileError('empty', path);
  try {
    const file = SnapshotFile.decode(bytes);
    if (file.data.length === 0 || file.crc === 0) throw new SnapshotFileError('empty', path);
    if (crc32c(0, file.data) !== file.crc) throw new SnapshotFileError('corrupt', path);
    return SnapshotCodec.decode(file.data);
  } catch (error) {
    if (error instanceof SnapshotFileError) throw error;
    throw new SnapshotFileError('corrupt', path, error);
  }
}

function snapshotPosition(snapshot: Snapshot): SnapshotFileInfo | undefined {
  const metadata = snapshot.metadata;
  if (metadata === undefined || metadata.index === 0) return undefined;
  return { name: snapshotFileName(metadata.term, metadata.index), term: metadata.term, index: metadata.index };
}
