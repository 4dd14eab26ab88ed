/**
 * etcd's database file in a member's directory. After an orderly stop, `member/snap/db` is a bbolt
 * file as in etcd, so that etcd and its tools can use the directory. The store remains beside it,
 * so that the next start of this program is fast. If another program has changed the file
 * meanwhile, its changes are adopted.
 *
 *   db            while the member runs, or after a crash: the store, a directory
 *                 after an orderly stop: the bbolt file
 *   db.store      after an orderly stop: the store
 *   db.exported   the first two pages of the file that this program wrote (bbolt changes one of
 *                 them with every transaction)
 *   db.export     a file that is still being written; a start removes it
 *   db.adopted    the file of another program, while the store made from it replaces the old one
 *   db.damaged    an unreadable file that was replaced by the store
 *
 * Each step is one rename, which is durable before the next. So after a crash between two steps it
 * is always clear which file or directory is current. A directory that cannot be renamed is copied
 * (`move-directory.ts`).
 */
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import type { Backend } from '../../store/backend.ts';
import { BoltSnapshot } from '../../store/bbolt/bolt-snapshot.ts';
import { refuseNewerFormat } from '../../store/revlog/recovery/open-log.ts';
import { isPartlyRemovedDir, moveDirectory, removeDirectory } from './move-directory.ts';

/**
 * Larger stores are not exported at a stop. This size takes some 3 s, and service managers allow 10
 * s or more.
 */
export const bboltExportBytesMax = 256 * 1024 * 1024;
/** Both meta pages of a bbolt file. */
const metaPagesBytes = 8192;

/**
 * The content of `member/snap/db`: the store; nothing; a bbolt file of this program that another
 * program has changed since; or a bbolt file of etcd, in a directory that this program has never
 * used.
 */
export type DatabaseFileKind = 'store' | 'none' | 'changed' | 'foreign';

/** Moves the store to its place if it is current. @throws DiskError, NewerFormatError */
export function reconcileDatabaseFile(disk: Disk, snapDir: string): DatabaseFileKind {
  const { db, store, exported, export_, adopted } = databasePathsIn(snapDir);
  disk.removeTree(export_);
  for (const dir of [db, store])
    if (disk.stat(dir)?.isDirectory === true && isPartlyRemovedDir(disk, dir)) disk.removeTree(dir);
  let stat = disk.stat(db);
  if (stat === undefined && disk.stat(adopted) !== undefined) {
    disk.rename(adopted, db);
    disk.syncDir(snapDir);
    stat = disk.stat(db);
  }
  if (stat?.isDirectory === true) {
    // A crash after the last rename left this file. Remove it, or an interrupted later stop could
    // mistake it for the current one.
    disk.removeTree(adopted);
    return 'store';
  }
  if (disk.stat(store) === undefined) {
    if (stat === undefined) return 'none';
    // Keep the mark while changes are adopted. Otherwise the file would count as etcd's own after a
    // crash.
    return disk.stat(exported) === undefined ? 'foreign' : 'changed';
  }
  if (disk.stat(store)?.isDirectory === true) refuseNewerFormat(disk, store);
  if (stat !== undefined) {
    if (!haveSameMetaPages(disk, db, exported)) return 'changed';
    disk.unlink(db);
    disk.syncDir(snapDir);
  }
  moveDirectory(disk, store, db);
  return 'store';
}

/**
 * Replaces an unreadable database file by the store beside it. The file was only a copy for other
 * programs, and their changes are in raft's log, too.
 *
 * @returns the new path of the file; undefined if there is no store beside it, and then nothing has
 * changed
 * @throws DiskError
 */
export function setAsideCorruptDatabase(disk: Disk, snapDir: string): string | undefined {
  const { db, store, damaged } = databasePathsIn(snapDir);
  if (disk.stat(store)?.isDirectory !== true) return undefined;
  disk.rename(db, damaged);
  disk.syncDir(snapDir);
  moveDirectory(disk, store, db);
  return damaged;
}

/** Puts a store that was made from the bbolt file into its place. @throws DiskError */
export function installConvertedStore(disk: Disk, snapDir: string, built: string): void {
  const { db, store, adopted } = databasePathsIn(snapDir);
  removeDirectory(disk, store);
  disk.syncDir(snapDir);
  disk.rename(db, adopted);
  disk.syncDir(snapDir);
  disk.rename(built, db);
  disk.syncDir(snapDir);
  disk.removeTree(adopted);
}

export interface CloseStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly snapDir: string;
  readonly backend: Backend;
}

/**
 * The last step of an orderly stop: closes the store and also exports it as a bbolt file for other
 * programs. If that fails, it logs a warning and leaves the store in its place.
 *
 * @throws DiskError  of the store itself
 */
export async function closeAndExportStore(options: CloseStoreOptions): Promise<void> {
  const { disk, log, snapDir, backend } = options;
  const { export_ } = databasePathsIn(snapDir);
  const softly = async (work: () => boolean | Promise<boolean>): Promise<boolean> => {
    try {
      return await work();
    } catch (error) {
      log.warn('failed to leave the store as a bbolt file; the store itself is whole', {
        error: error instanceof Error ? error : new Error(String(error)),
      });
      return false;
    }
  };
  const exported = await softly(() => exportStoreToBbolt(options));
  await backend.close();
  const left =
    exported &&
    (await softly(() => {
      installExportedDatabase(disk, snapDir);
      return true;
    }));
  if (!left) await softly(() => (disk.removeTree(export_), true));
}

/**
 * Exports the store, which must not change any more, to a bbolt file beside it. @returns false if
 * the store is too large for that or for the disk
 * @throws DiskError, StoreCorruptError
 */
export async function exportStoreToBbolt({ disk, clock, log, snapDir, backend }: CloseStoreOptions): Promise<boolean> {
  const { export_, exported } = databasePathsIn(snapDir);
  if (backend.sizeInUseBytes > bboltExportBytesMax) {
    log.info('the store is too large to be left as a bbolt file at each stop; tsetcd util migrate-to-etcd makes one', {
      'size-in-use-bytes': backend.sizeInUseBytes,
      'bytes-max': bboltExportBytesMax,
    });
    return false;
  }
  const freeBytes = disk.freeBytes(snapDir);
  if (backend.sizeInUseBytes > freeBytes) {
    log.warn('no room to leave the store as a bbolt file', {
      'size-in-use-bytes': backend.sizeInUseBytes,
      'free-bytes': freeBytes,
    });
    return false;
  }
  const start = clock.mono();
  const snapshot = new BoltSnapshot({ view: backend.view(), clock, transaction: backend.consistentIndex });
  let head: Uint8Array | undefined;
  let at = 0;
  try {
    const file = disk.open(export_, { write: true, create: true, truncate: true, mode: 0o600 });
    try {
      for (let piece = await snapshot.next(); piece !== undefined; piece = await snapshot.next()) {
        head ??= piece.slice(0, metaPagesBytes);
        file.write(piece, at);
        at += piece.length;
      }
      file.sync();
    } finally {
      file.close();
    }
  } finally {
    snapshot.close();
  }
  const mark = disk.open(exported, { write: true, create: true, truncate: true, mode: 0o600 });
  try {
    mark.write(head ?? new Uint8Array(0), 0);
    mark.sync();
  } finally {
    mark.close();
  }
  log.info('wrote the store as a bbolt file', { bytes: at, took: formatDuration(clock.mono() - start) });
  return true;
}

/**
 * Moves the exported file to its place. Call this after `exportStoreToBbolt`, when the store is closed.
 * @throws DiskError
 */
export function installExportedDatabase(disk: Disk, snapDir: string): void {
  const { db, store, export_ } = databasePathsIn(snapDir);
  disk.removeTree(store);
  disk.syncDir(snapDir);
  moveDirectory(disk, db, store);
  disk.rename(export_, db);
  disk.syncDir(snapDir);
}

interface DatabasePaths {
  readonly db: string;
  readonly store: string;
  readonly exported: string;
  readonly export_: string;
  readonly adopted: string;
  readonly damaged: string;
}

function databasePathsIn(snapDir: string): DatabasePaths {
  const db = `${snapDir}/db`;
  return {
    db,
    store: `${db}.store`,
    exported: `${db}.exported`,
    export_: `${db}.export`,
    adopted: `${db}.adopted`,
    damaged: `${db}.damaged`,
  };
}

function haveSameMetaPages(disk: Disk, a: string, b: string): boolean {
  const left = readMetaPages(disk, a);
  const right = readMetaPages(disk, b);
  return left !== undefined && right !== undefined && left.equals(right);
}

/** Undefined for a file that is missing, too short or cannot be read. */
function readMetaPages(disk: Disk, path: string): Buffer | undefined {
  if (disk.stat(path) === undefined) return undefined;
  try {
    const file = disk.open(path, { write: false });
    try {
      const head = Buffer.alloc(metaPagesBytes);
      return file.read(head, 0) === metaPagesBytes ? head : undefined;
    } finally {
      file.close();
    }
  } catch (error) {
    if (error instanceof DiskError) return undefined;
    throw error;
  }
}
