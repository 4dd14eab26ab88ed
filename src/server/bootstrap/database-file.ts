/**
 * etcd's database file in a member's directory, and the store beside it. After a graceful shutdown,
 * etcd and its tools can use the directory. If they have changed the file by the next start, their
 * changes are adopted.
 *
 *   db            a regular file. After a graceful shutdown, a bbolt export of the store; otherwise
 *                 a placeholder that etcd refuses (`database-placeholder.ts`)
 *   db.store      the store, a directory
 *   db.exported   the first two pages of the last export (bbolt changes one of them with every
 *                 transaction)
 *   db.export     an export that is still being written; a start removes it
 *   db.damaged    a corrupt file that was replaced by the placeholder
 *   db.set-aside  a file that somebody put at `db` while the member was running
 *
 * The placeholder is durable before a member applies entries, so etcd never sees an outdated
 * export. Each step is one rename, which is durable before the next.
 *
 * Earlier versions kept the store at `db` while they ran; a start moves it (`moveLegacyStore`).
 */
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import { type Backend, StoreCorruptError } from '../../store/backend.ts';
import { BoltSnapshot } from '../../store/bbolt/bolt-snapshot.ts';
import { isPlaceholderPath, writePlaceholder } from './database-placeholder.ts';
import { isPartlyRemovedDir, moveDirectory, removeDirectory } from './move-directory.ts';

/**
 * Larger stores are not exported at shutdown. Exporting this much takes about 3 s, and service managers allow 10 s or
 * more.
 */
export const bboltExportBytesMax = 256 * 1024 * 1024;
/** Both meta pages of a bbolt file. */
const metaPagesBytes = 8192;

/**
 * Where the member's data was last written:
 * - `store`: in tsetcd's store
 * - `none`: nowhere yet
 * - `changed`: in a bbolt export of the store that another program has changed
 * - `foreign`: in etcd's bbolt file, in a directory that tsetcd has never used
 */
export type DatabaseFileKind = 'store' | 'none' | 'changed' | 'foreign';

export interface DatabaseFiles {
  readonly kind: DatabaseFileKind;
  /** The paths of the store and of the bbolt file; undefined if there is none. */
  readonly storeDir: string | undefined;
  readonly boltFile: string | undefined;
}

/** Finds the store and the bbolt file, also in the layout of earlier versions. Changes nothing. @throws DiskError */
export function findDatabaseFiles(disk: Disk, snapDir: string): DatabaseFiles {
  const { db, store, exported, adopted } = databasePathsIn(snapDir);
  const storeDir = [db, store].find((dir) => isCompleteStore(disk, dir));
  const boltFile = storeDir === undefined && disk.stat(db) === undefined ? adopted : db;
  if (disk.stat(boltFile)?.isDirectory !== false || isPlaceholderPath(disk, boltFile))
    return { kind: storeDir === undefined ? 'none' : 'store', storeDir, boltFile: undefined };
  // The marker `db.exported` is kept while another program's changes to `db` are imported. Otherwise, after a crash,
  // the directory would be mistaken for one that only etcd has used.
  if (storeDir === undefined)
    return { kind: disk.stat(exported) === undefined ? 'foreign' : 'changed', storeDir, boltFile };
  return { kind: haveSameMetaPages(disk, db, exported) ? 'store' : 'changed', storeDir, boltFile };
}

/** Brings the directory into the current layout, and creates what is missing. Keeps a bbolt file. @throws DiskError */
export function completeDatabaseLayout(disk: Disk, snapDir: string): void {
  const { db, store, export_ } = databasePathsIn(snapDir);
  disk.removeTree(export_);
  moveLegacyStore(disk, snapDir);
  if (disk.stat(db) !== undefined && !isPlaceholderPath(disk, db)) return;
  if (!isCompleteStore(disk, store)) createEmptyStoreDir(disk, snapDir);
  replaceByPlaceholder(disk, snapDir);
}

/**
 * Whether `db` is only the placeholder file, copied here without the store directory (`db.store`) that holds the data.
 */
export function isPlaceholderWithoutStore(disk: Disk, snapDir: string): boolean {
  const { db, store } = databasePathsIn(snapDir);
  return disk.stat(store) === undefined && isPlaceholderPath(disk, db);
}

/**
 * Resolves the path of a `db` file to where the data really is, without changing anything: the store next to it if the
 * file is a placeholder or missing, otherwise the path itself.
 */
export function resolveDatabasePath(disk: Disk, db: string): string {
  const store = `${db}.store`;
  if (!isCompleteStore(disk, store)) return db;
  const stat = disk.stat(db);
  const isInStore =
    stat === undefined || (stat.isDirectory ? isPartlyRemovedDir(disk, db) : isPlaceholderPath(disk, db));
  return isInStore ? store : db;
}

/** Renames a corrupt bbolt file `db`, and returns its new path. @throws DiskError */
export function setAsideCorruptDatabase(disk: Disk, snapDir: string): string {
  const { db, corruptPath } = databasePathsIn(snapDir);
  disk.rename(db, corruptPath);
  disk.syncDir(snapDir);
  return corruptPath;
}

/**
 * Replaces the store by the one at `built`, which was converted from the bbolt file `db`. That file is kept, so that
 * the next start can repeat the conversion after a crash or a refusal.
 * @throws DiskError
 */
export function installConvertedStore(disk: Disk, snapDir: string, built: string): void {
  const { store } = databasePathsIn(snapDir);
  removeDirectory(disk, store);
  disk.syncDir(snapDir);
  disk.rename(built, store);
  disk.syncDir(snapDir);
}

/** Creates the store's directory and the placeholder file `db` in a new data directory. @throws DiskError */
export function createDatabaseLayout(disk: Disk, snapDir: string): void {
  createEmptyStoreDir(disk, snapDir);
  writePlaceholder(disk, snapDir);
}

/**
 * Generates a unique bbolt transaction ID for an export of the store. Startup recognizes the last export by its bbolt
 * meta pages, which contain this ID. Without it, all exports of the same size would have the same meta pages, and one
 * from another restore or member would be mistaken for this member's.
 */
export function exportTransactionId(clock: Pick<Clock, 'wall'>, consistentIndex: number): number {
  return Math.max(0, Math.floor(clock.wall())) + consistentIndex;
}

/** Records that `db` is a current export, so that a start need not convert it. @throws DiskError */
export function markDatabaseExported(disk: Disk, snapDir: string): void {
  writeExportMark(disk, snapDir, readMetaPages(disk, databasePathsIn(snapDir).db));
}

/**
 * Moves the store from `db`, where earlier tsetcd versions kept it, to `db.store`. Also cleans up after an interrupted
 * bbolt conversion by those versions, which removed the old store and then renamed the bbolt file to `db.adopted`.
 */
function moveLegacyStore(disk: Disk, snapDir: string): void {
  const { db, store, adopted } = databasePathsIn(snapDir);
  if (disk.stat(adopted) !== undefined) {
    if (disk.stat(db) === undefined && !isCompleteStore(disk, store)) disk.rename(adopted, db);
    else disk.unlink(adopted);
    disk.syncDir(snapDir);
  }
  if (disk.stat(db)?.isDirectory !== true) return;
  if (isPartlyRemovedDir(disk, db)) removeDirectory(disk, db);
  else {
    // If `db.store` exists too, it is left over from an interrupted move and may be outdated.
    removeDirectory(disk, store);
    disk.syncDir(snapDir);
    moveDirectory(disk, db, store);
  }
  disk.syncDir(snapDir);
}

function isCompleteStore(disk: Disk, dir: string): boolean {
  return disk.stat(dir)?.isDirectory === true && !isPartlyRemovedDir(disk, dir);
}

/**
 * Creates an empty store directory. It must be durable before the placeholder file is written; see
 * `isPlaceholderWithoutStore`.
 */
function createEmptyStoreDir(disk: Disk, snapDir: string): void {
  const { store } = databasePathsIn(snapDir);
  if (disk.stat(store)?.isDirectory === true && disk.list(store).length > 0) removeDirectory(disk, store);
  disk.mkdir(store, 0o700);
  disk.syncDir(snapDir);
}

/**
 * Replaces the bbolt export by the placeholder file. If the disk is full, the export is removed first to make space. If
 * the write still fails, the member runs without a placeholder: it must be able to start on a full disk, so that space
 * can be freed.
 */
export function replaceByPlaceholder(disk: Disk, snapDir: string): void {
  if (isPlaceholderPath(disk, databasePathsIn(snapDir).db)) return;
  const tryWrite = (): boolean => {
    try {
      writePlaceholder(disk, snapDir);
      return true;
    } catch (error) {
      if (error instanceof DiskError && ['ENOSPC', 'EDQUOT'].includes(error.code)) return false;
      throw error;
    }
  };
  if (tryWrite()) return;
  disk.removeTree(databasePathsIn(snapDir).db);
  disk.syncDir(snapDir);
  tryWrite();
}

export interface CloseStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly snapDir: string;
  readonly backend: Backend;
}

/**
 * The last step of a graceful shutdown: closes the store and also exports it as a bbolt file for other
 * programs. If that fails, it logs a warning and leaves the placeholder.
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
      const message =
        error instanceof StoreCorruptError
          ? 'failed to export the store as a bbolt file at shutdown, because it has a corrupt record'
          : 'failed to export the store as a bbolt file at shutdown';
      log.warn(message, {
        error: error instanceof Error ? error : new Error(String(error)),
      });
      return false;
    }
  };
  const exported = await softly(() => {
    // If the directory was deleted under the running member, the export is the only copy of the data.
    if (disk.stat(snapDir) === undefined) disk.mkdir(snapDir, 0o700);
    return exportStoreToBbolt(options);
  });
  await backend.close();
  const left =
    exported &&
    (await softly(() => {
      setAsideForeignDatabase(options);
      installExportedDatabase(disk, snapDir);
      return true;
    }));
  if (!left) await softly(() => (disk.removeTree(export_), true));
}

/** A running member has the placeholder at `db`. Anything else is the operator's. @throws DiskError */
export function hasForeignDatabase(disk: Disk, snapDir: string): boolean {
  const { db } = databasePathsIn(snapDir);
  return disk.stat(db) !== undefined && !isPlaceholderPath(disk, db);
}

/** The file may be the only copy of a backup. */
function setAsideForeignDatabase({ disk, log, snapDir }: CloseStoreOptions): void {
  if (!hasForeignDatabase(disk, snapDir)) return;
  const { db } = databasePathsIn(snapDir);
  let aside = `${db}.set-aside`;
  for (let n = 2; disk.stat(aside) !== undefined; n++) aside = `${db}.set-aside-${n}`;
  disk.rename(db, aside);
  disk.syncDir(snapDir);
  log.warn('the bbolt file was replaced while the member was running; setting it aside, and keeping the current data', {
    event: 'databaseSetAside',
    path: db,
    'set-aside': aside,
    advice: 'to restore a snapshot, use tsetcd util snapshot restore with a new data directory',
  });
}

/**
 * Exports the store, which must no longer change, to a bbolt file next to it.
 * @returns false if the store is too large to export or to fit on the disk
 * @throws DiskError, StoreCorruptError
 */
export async function exportStoreToBbolt({ disk, clock, log, snapDir, backend }: CloseStoreOptions): Promise<boolean> {
  const { export_ } = databasePathsIn(snapDir);
  if (backend.sizeInUseBytes > bboltExportBytesMax) {
    log.info(
      'the store is too large to export as a bbolt file at each shutdown; use tsetcd util migrate-to-etcd to create one',
      {
        'size-in-use-bytes': backend.sizeInUseBytes,
        'bytes-max': bboltExportBytesMax,
      },
    );
    return false;
  }
  const freeBytes = disk.freeBytes(snapDir);
  if (backend.sizeInUseBytes > freeBytes) {
    log.warn('no space left to export the store as a bbolt file', {
      'size-in-use-bytes': backend.sizeInUseBytes,
      'free-bytes': freeBytes,
    });
    return false;
  }
  const start = clock.mono();
  const transaction = exportTransactionId(clock, backend.consistentIndex);
  const snapshot = new BoltSnapshot({ view: backend.view(), clock, transaction });
  let head: Uint8Array | undefined;
  let at = 0;
  try {
    const file = disk.open(export_, { write: true, create: true, truncate: true, mode: 0o600 });
    try {
      for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next()) {
        head ??= chunk.slice(0, metaPagesBytes);
        file.write(chunk, at);
        at += chunk.length;
      }
      file.sync();
    } finally {
      file.close();
    }
  } finally {
    snapshot.close();
  }
  writeExportMark(disk, snapDir, head);
  log.info('wrote the store as a bbolt file', { bytes: at, took: formatDuration(clock.mono() - start) });
  return true;
}

function writeExportMark(disk: Disk, snapDir: string, head: Uint8Array | undefined): void {
  const mark = disk.open(databasePathsIn(snapDir).exported, { write: true, create: true, truncate: true, mode: 0o600 });
  try {
    mark.write(head ?? new Uint8Array(0), 0);
    mark.sync();
  } finally {
    mark.close();
  }
  disk.syncDir(snapDir);
}

/**
 * Replaces the placeholder by the export. Call this after `exportStoreToBbolt`, when the store is closed.
 * @throws DiskError
 */
export function installExportedDatabase(disk: Disk, snapDir: string): void {
  const { db, export_ } = databasePathsIn(snapDir);
  disk.rename(export_, db);
  disk.syncDir(snapDir);
}

interface DatabasePaths {
  readonly db: string;
  readonly store: string;
  readonly exported: string;
  readonly export_: string;
  readonly adopted: string;
  readonly corruptPath: string;
}

function databasePathsIn(snapDir: string): DatabasePaths {
  const db = `${snapDir}/db`;
  return {
    db,
    store: `${db}.store`,
    exported: `${db}.exported`,
    export_: `${db}.export`,
    adopted: `${db}.adopted`,
    corruptPath: `${db}.damaged`,
  };
}

function haveSameMetaPages(disk: Disk, a: string, b: string): boolean {
  const left = readMetaPages(disk, a);
  const right = readMetaPages(disk, b);
  return left !== undefined && right !== undefined && left.equals(right);
}

/** Reads the two meta pages of a bbolt file; undefined if the file is missing or too short. @throws DiskError */
function readMetaPages(disk: Disk, path: string): Buffer | undefined {
  if (disk.stat(path) === undefined) return undefined;
  const file = disk.open(path, { write: false });
  try {
    const head = Buffer.alloc(metaPagesBytes);
    return file.read(head, 0) === metaPagesBytes ? head : undefined;
  } finally {
    file.close();
  }
}
