/**
 * Prepares a corrupt data directory for `migrate-to-etcd --skip-corrupt`. If the WAL can replace a truncated or missing
 * part of the store, that part is cut off, in memory, so that the member applies its entries again.
 */
import { type Disk, DiskError } from '../../base/disk.ts';
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { defaultBackendOptions, openBackend } from '../../store/revlog/log-backend.ts';
import { type DataDirPaths, UnusableDataError } from '../bootstrap/data-dir.ts';
import { findDatabaseFiles } from '../bootstrap/database-file.ts';
import { inspectDataDir } from '../bootstrap/inspect-data-dir.ts';
import { repairStoreFromWal } from '../bootstrap/rewind-store.ts';
import { SnapshotFileError } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import { OfflineToolError, withOfflineToolErrors } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { OverlayDisk } from './overlay-disk.ts';
import type { OfflineToolContext } from './tool-context.ts';

/**
 * Runs a tool that reads the directory. Without `--skip-corrupt`, it gets the directory as it is.
 * @throws OfflineToolError
 */
export function withSalvagedDataDir<T>(
  tool: OfflineToolContext,
  { dataDir, walDir }: { readonly dataDir: string; readonly walDir: string },
  run: (tool: OfflineToolContext) => Promise<T>,
): Promise<T> {
  if (tool.salvage === undefined) return run(tool);
  return withOfflineToolErrors(async () => {
    const dir = await openMemberDir(tool, dataDir, walDir, { reads: true });
    const overlay = new OverlayDisk(tool.disk, tool.clock);
    const salvaging = { ...tool, disk: overlayOn(tool.disk, overlay, dir.paths) };
    try {
      if (dir.kind === 'tsetcd') await cutStore(salvaging, dir.paths);
      else dir.release();
      return await run(dir.kind === 'tsetcd' ? salvaging : tool);
    } catch (error) {
      throw withRestoreHint(error, tool.disk, dir.paths);
    } finally {
      overlay.close();
      if (dir.kind === 'tsetcd') dir.release();
    }
  });
}

async function cutStore({ disk, clock, storageLog: log }: OfflineToolContext, paths: DataDirPaths): Promise<void> {
  const facts = inspectDataDir(disk, paths, findDatabaseFiles(disk, paths.snapDir));
  if (!repairStoreFromWal({ disk, log, paths, repairsLostFiles: true }, facts)) return;
  const dir = paths.backendDir;
  // An emptied store gets its first segment when it is opened.
  if (!disk.list(dir).some((name) => name.endsWith('.seg')))
    await openBackend({ ...defaultBackendOptions, disk, clock, log, dir }).close();
}

/** If the raft log is what fails, names the command that saves the store without it. */
function withRestoreHint(error: unknown, disk: Disk, { walDir, databaseFile }: DataDirPaths): unknown {
  if (!(error instanceof OfflineToolError) || error.cause instanceof StoreCorruptError) return error;
  const { cause, hint } = error;
  const isWalMissing = error.message.startsWith(`stat ${walDir}:`) && disk.stat(databaseFile) !== undefined;
  const isUnreadable =
    cause instanceof DiskError &&
    cause.code === 'EIO' &&
    (cause.path.startsWith(walDir) || cause.path.endsWith('.snap'));
  const isCorrupt = [WalError, SnapshotFileError, UnusableDataError].some((kind) => cause instanceof kind);
  if (!isCorrupt && !isUnreadable && !isWalMissing) return error;
  const restore = `to save the data without the WAL, as a new cluster, run: tsetcd util snapshot restore ${databaseFile} --skip-hash-check --skip-corrupt --data-dir NEW --bump-revision=${defaultRevisionBump} --mark-compacted`;
  return new OfflineToolError(error.message, {
    cause: error,
    hint: hint === undefined ? restore : `${hint}; ${restore}`,
  });
}

/** A disk on which changes to the store and the raft snapshots stay in memory, and whose member lock is already held. */
function overlayOn(real: Disk, overlay: Disk, { snapDir, memberDir }: DataDirPaths): Disk {
  const at = (path: string): Disk => (`${path}/`.startsWith(`${snapDir}/`) ? overlay : real);
  return {
    mkdir: (path, mode) => at(path).mkdir(path, mode),
    open: (path, options) => at(path).open(path, options),
    list: (path) => at(path).list(path),
    stat: (path) => at(path).stat(path),
    rename: (from, to) => at(from).rename(from, to),
    unlink: (path) => at(path).unlink(path),
    removeTree: (path) => at(path).removeTree(path),
    syncDir: (path) => at(path).syncDir(path),
    lock: (path) => (path === `${memberDir}/lock` ? overlay : real).lock(path),
    freeBytes: (path) => real.freeBytes(path),
    thread: (name, urgent) => (name.startsWith('revlog') ? overlay : real).thread(name, urgent),
  };
}
