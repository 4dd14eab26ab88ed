/** Opens a store for reading only: a bbolt file, or the revision log of a data directory. */
import { resolve } from 'node:path';
import { type Disk, DiskError, type DiskLock } from '../../base/disk.ts';
import { bucketNames, type BucketName, StoreCorruptError } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { withForwardSlashes } from '../../store/files.ts';
import { defaultBackendOptions, type LogBackend, openBackend } from '../../store/revlog/log-backend.ts';
import { checkpointFileName } from '../../store/revlog/checkpoint/checkpoint.ts';
import { authBuckets } from '../../store/revlog/recovery/log-losses.ts';
import { parseSegmentName } from '../../store/revlog/format.ts';
import { hasLockedSegment, type LockedPaths, stripTrailingSlashes, tryLockDataDir } from '../bootstrap/data-dir.ts';
import { resolveDatabasePath } from '../bootstrap/database-file.ts';
import { OfflineToolError } from './errors.ts';
import { OverlayDisk } from './overlay-disk.ts';
import { refuseNonSnapshotBackup } from './snapshot-file.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { sleep } from '../../base/sleep.ts';

export interface ReadOnlyStore extends StoreContent {
  readonly path: string;
  readonly kind: 'bbolt' | 'revision log';
  /** The size that etcd would report: that of a bbolt file with this content. */
  readonly sizeBytes: number;
  /** All buckets in byte order, including those that etcd does not have. */
  readonly buckets: readonly string[];
  /** Iterates over the entries of any bucket except `key`, including buckets that are not in etcd's schema. */
  walkAny(bucket: string): Iterable<[Uint8Array, Uint8Array]>;
  /** The revision of the last row; 0 if there is none. Reads all rows of a bbolt file. */
  readLastRevision(): number;
  close(): void;
}

const readOnlyCodes: readonly string[] = ['EROFS', 'EACCES', 'EPERM'];
/** Pause between two attempts to take a lock. */
const lockRetryMs = 50;

/**
 * Opens a store for reading.
 * @param path  a bbolt file, with or without a trailing digest; a tsetcd store directory (`member/snap/db.store`) or
 * the placeholder file `db` beside it; or a data directory of etcd or tsetcd
 * @param options  `locked`: the caller already holds the data directory's lock
 * @throws OfflineToolError, BoltFormatError, StoreCorruptError, DiskError
 */
export async function openReadOnlyStore(
  tool: OfflineToolContext,
  path: string,
  options: { readonly locked?: boolean } = {},
): Promise<ReadOnlyStore> {
  const { disk } = tool;
  const clean = stripTrailingSlashes(path);
  const isDataDir = disk.stat(clean)?.isDirectory === true && disk.stat(`${clean}/member/snap`) !== undefined;
  const database = resolveDatabasePath(disk, isDataDir ? `${clean}/member/snap/db` : clean);
  const stat = disk.stat(database);
  if (stat === undefined) throw new OfflineToolError(`stat ${isDataDir ? database : path}: no such file or directory`);
  return stat.isDirectory ? openRevisionLog(tool, database, options.locked === true) : openBolt(tool, database);
}

function openBolt(tool: OfflineToolContext, path: string): ReadOnlyStore {
  const file = tool.disk.open(path, { write: false });
  try {
    refuseNonSnapshotBackup(file);
    const store = new BoltStore(new BoltReader(file, { onCorruption: tool.salvage?.leftOut }));
    return {
      path,
      kind: 'bbolt',
      sizeBytes: store.reader.sizeBytes,
      buckets: store.reader.buckets,
      rows: () => store.rows(),
      entries: (bucket) => store.entries(bucket),
      walk: (bucket) => store.walk(bucket),
      walkAny: (bucket) => store.walk(bucket as BucketName),
      readLastRevision() {
        let last = 0;
        for (let rows = store.rows(), row = rows.next(); row !== undefined; row = rows.next()) last = row.main;
        return last;
      },
      close: () => file.close(),
    };
  } catch (error) {
    file.close();
    throw error;
  }
}

async function openRevisionLog(tool: OfflineToolContext, dir: string, locked: boolean): Promise<ReadOnlyStore> {
  const looksRight = tool.disk.list(dir).some((name) => parseSegmentName(name) !== undefined);
  if (!looksRight) throw new OfflineToolError('invalid database', { hint: `${dir} is not a data directory` });
  const lock = locked ? undefined : await lockMember(tool, dir);
  const overlay = new OverlayDisk(tool.disk, tool.clock);
  try {
    // Without `--skip-corrupt`, the store and its scans throw at the first corrupt record.
    const skip = tool.salvage?.leftOut;
    const backend = openSalvaging(tool, overlay, dir);
    reportTornTail(tool, backend);
    for (const bucket of backend.incompleteAtOpen) tool.salvage?.incomplete(bucket);
    const view = backend.view();
    return {
      path: dir,
      kind: 'revision log',
      sizeBytes: backend.sizeBytes,
      buckets: [...bucketNames, 'key'].sort(),
      rows: () => view.rows(skip === undefined ? {} : { onCorrupt: skip }),
      entries: (bucket) => view.entries(bucket),
      walk: (bucket) => view.entries(bucket),
      walkAny: (bucket) => view.entries(bucket as BucketName),
      readLastRevision: () => backend.lastMain,
      close() {
        view.release();
        backend.abandon();
        overlay.close();
        lock?.release();
      },
    };
  } catch (error) {
    overlay.close();
    lock?.release();
    throw error;
  }
}

/** @throws OfflineToolError if `--skip-corrupt` does not help; otherwise like `openBackend` */
function openSalvaging({ clock, storageLog: log, salvage }: OfflineToolContext, disk: Disk, dir: string): LogBackend {
  const options = { ...defaultBackendOptions, disk, clock, log, dir };
  if (salvage === undefined) return openBackend(options);
  const open = (): LogBackend => openBackend({ ...options, toleratesCorruption: true, onTruncated: salvage.leftOut });
  const checkpoint = `${dir}/${checkpointFileName}`;
  let first: StoreCorruptError;
  try {
    return open();
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
    first = error;
  }
  // The index checkpoint may refer to a part of the log that is gone. Without it, the log ends at an earlier commit.
  try {
    if (disk.stat(checkpoint) !== undefined) disk.unlink(checkpoint);
    const backend = open();
    if (backend.consistentIndex > 0) {
      const { path, offset, what } = first;
      salvage.leftOut(new StoreCorruptError({ path, offset, what, lostBytes: Infinity }));
      for (const bucket of authBuckets) if (backend.entries(bucket).length > 0) salvage.incomplete(bucket);
      return backend;
    }
    backend.abandon();
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
  }
  throw new OfflineToolError(
    `invalid database: ${first.message}; only a backup or another copy can restore this data`,
    {
      cause: first,
      reason: 'storeBeyondSalvage',
    },
  );
}

/**
 * Warns about incomplete writes at the end of the store. A member would replay them from its WAL, but an offline tool
 * reads only the store.
 */
function reportTornTail({ salvage, storageLog }: OfflineToolContext, { tornAtOpen, lastMain }: LogBackend): void {
  if (tornAtOpen === undefined) return;
  const { path, offset, bytes, wasDurable } = tornAtOpen;
  const cause = wasDurable
    ? 'the last commit is corrupt'
    : `the last ${bytes} bytes are an unfinished or corrupt commit`;
  const what = `${cause}; the store ends at revision ${lastMain}, without later writes`;
  if (salvage !== undefined) salvage.leftOut(new StoreCorruptError({ path, offset, what }));
  else
    storageLog.warn('the last commit of the store is unfinished or corrupt, and was dropped', {
      path,
      offset,
      bytes,
      revision: lastMain,
    });
}

/**
 * Locks the data directory that the store belongs to. Undefined if the store is not in a data directory.
 * @throws OfflineToolError if the lock is not released in time
 */
async function lockMember(tool: OfflineToolContext, dir: string): Promise<DiskLock | undefined> {
  const { disk } = tool;
  const findMemberDir = (path: string): string | undefined =>
    /^(.*)\/snap\/db(?:\.store)?$/.exec(withForwardSlashes(path))?.[1];
  const memberDir = findMemberDir(dir) ?? findMemberDir(resolve(dir));
  if (memberDir === undefined) return undefined;
  const path = `${memberDir}/lock`;
  if (disk.stat(path) !== undefined)
    return lockUnlessReadOnly(tool, dir, () => waitForLock(tool, dir, () => disk.lock(path)));
  // A tool that only reads creates no lock file.
  const paths = { memberDir, backendDir: dir, walDir: `${memberDir}/wal` };
  return waitForLock(tool, dir, () => (hasLockedSegment(disk, paths) ? undefined : { release: () => undefined }));
}

/**
 * For tools that only read: if the directory cannot be locked because it is read-only or belongs to
 * another user, continues without a lock.
 */
export async function lockUnlessReadOnly<T>(
  tool: OfflineToolContext,
  dir: string,
  lock: () => Promise<T>,
): Promise<T | undefined> {
  try {
    return await lock();
  } catch (error) {
    if (!(error instanceof DiskError) || !readOnlyCodes.includes(error.code)) throw error;
    tool.storageLog.warn(
      'reading without a lock, because the directory is read-only; make sure that no member is using it',
      {
        path: dir,
        error: error.message,
      },
    );
    return undefined;
  }
}

/** Waits for the lock of a data directory until the tool's timeout. @throws OfflineToolError */
export function acquireDataDirLock(tool: OfflineToolContext, paths: LockedPaths, dir: string): Promise<DiskLock> {
  return waitForLock(tool, dir, () => tryLockDataDir(tool.disk, paths));
}

async function waitForLock(
  tool: OfflineToolContext,
  dir: string,
  tryLock: () => DiskLock | undefined,
): Promise<DiskLock> {
  const { clock, lockTimeoutMs } = tool;
  const start = clock.mono();
  for (;;) {
    const lock = tryLock();
    if (lock !== undefined) return lock;
    if (lockTimeoutMs > 0 && clock.mono() - start >= lockTimeoutMs)
      throw new OfflineToolError(`failed to lock ${dir}: timeout`, {
        hint: 'another process uses this data directory: stop the member first',
        reason: 'dataDirInUse',
      });
    await sleep(clock, lockRetryMs);
  }
}
