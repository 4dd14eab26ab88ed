/** Opens a restore point and checks its backup, before anything is made from it. */
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { type Manifest, readBackupCatalog } from '../catalog.ts';
import {
  type FullBackupCache,
  type OpenedBackup,
  FullBackupCorruptError,
  ManifestMismatchError,
  openBackup,
  verifyAgainstManifest,
  verifyBackupContent,
} from '../backup-file.ts';
import { type RestorePlan, RestoreGraph } from './restore-planner.ts';
import { type RestorePoint, type RestoreSelection, openRestorePoint } from './restore-point.ts';
import type { StorageContext } from '../storage-context.ts';
import { BackupError } from '../backup-error.ts';
import { OfflineToolError } from '../../server/offline/errors.ts';
import { openSnapshotAsStore } from './store-snapshot.ts';
import { ReplayedStore, unknownLeaseTtlSeconds } from './replayed-store.ts';
import { findFallbackBase } from './restore-advice.ts';

/** The selected moment, with its backup decrypted and checked. */
export interface VerifiedRestorePoint extends RestorePoint {
  readonly file: OpenedBackup;
  readonly revision: number;
  /** Whether the restore target is exactly the state in the backup file, with no changes to apply or leave out. */
  readonly isBackup: boolean;
  /** The store at that moment. */
  readonly content: StoreContent;
}

/**
 * Runs `work` with the selected state.
 * @param prepare  see `openRestorePoint`
 */
export async function withVerifiedRestorePoint(
  selection: RestoreSelection,
  all: StorageContext,
  work: (selected: VerifiedRestorePoint) => Promise<void>,
  prepare?: (longest: RestorePlan) => Promise<void>,
): Promise<void> {
  const point = await openRestorePoint(selection, all, prepare);
  const { entry, changes } = point;
  let file: OpenedBackup | undefined;
  try {
    file = await openBackup(all.storage, entry, selection.keys);
    await verifyBeforeRestore(all, file, entry, changes.revision);
    const isBackup = changes.revision === Math.max(1, entry.revision);
    const past = isBackup ? undefined : new ReplayedStore(openSnapshotAsStore(file), changes);
    const content = past ?? openSnapshotAsStore(file);
    const guessed = past?.countGuessedKeys() ?? 0;
    all.quiet();
    if (guessed > 0)
      all.reporter.log(
        `warning: the lease TTL of ${pluralizeCount(guessed, 'key')} is not in the backup; ${unknownLeaseTtlSeconds} s is assumed`,
      );
    await work({ ...point, file, revision: changes.revision, isBackup, content });
  } finally {
    file?.close();
    point.close();
  }
}

/**
 * Verifies the entire backup. Call it before the restore creates any files, which would block a retry after a failure.
 * @param revision  revision to restore from the backup and its changes
 * @param last  a cache, for verifying several backups that may share a full backup
 * @throws BackupError
 */
export async function verifyBeforeRestore(
  { offline, tool, storage }: StorageContext,
  file: OpenedBackup,
  manifest: Manifest,
  revision = Math.max(1, manifest.revision),
  last?: FullBackupCache,
): Promise<void> {
  try {
    await (last === undefined ? verifyBackupContent({ offline, tool }, file) : last.check({ offline, tool }, file));
    await verifyAgainstManifest(file, manifest);
  } catch (error) {
    const isFullBackupCorrupt = error instanceof FullBackupCorruptError;
    const isOther = error instanceof ManifestMismatchError;
    if (!(error instanceof OfflineToolError || isFullBackupCorrupt || isOther)) throw error;
    const corrupt = isFullBackupCorrupt ? (manifest.since ?? manifest.name) : manifest.name;
    const isUsable = (e: Manifest): boolean =>
      e.clusterId === manifest.clusterId && e.name !== corrupt && e.since !== corrupt;
    const files = await storage.list();
    const { entries } = await readBackupCatalog(storage, files);
    const other = findFallbackBase(new RestoreGraph(entries, files), manifest, revision, isUsable);
    // Sorted from newest to oldest.
    const sound = entries.filter(isUsable);
    const nearest = sound.find((e) => e.timeMs < manifest.timeMs) ?? sound.at(-1);
    const others =
      other !== undefined
        ? `another backup gives the same state: --backup=${other.name} --revision=${revision}`
        : isFullBackupCorrupt && nearest !== undefined
          ? `the nearest backup that does not depend on the corrupt one: --backup=${nearest.name}`
          : `select another one with --backup: \`backup list\` shows them${isOther ? '; to use this file as it is, copy it alone to another directory and run `backup relist` there' : ''}`;
    throw new BackupError(`${manifest.name} cannot be restored: ${error.message}`, others, {
      cause: error,
      reason: 'backupNotRestorable',
    });
  }
}
