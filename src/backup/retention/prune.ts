/** Removes the backups and change segments that the retention rules do not keep. */
import { pluralizeCount } from '../../base/text/plural.ts';
import { type Manifest, parseBackupFileName } from '../catalog.ts';
import type { RetentionRule } from './retention.ts';
import type { BackupStorage } from '../storage/storage.ts';
import type * as backupsModule from '../backups.ts';
import { describeStorageError } from '../backup-error.ts';
import { RemovalBatch } from './removal-batch.ts';

/** Passed in, so that the backup simulation can replace a function with a faulty one. */
type BackupsModule = typeof backupsModule;

/** How many small files are removed at the same time. */
const removalConcurrency = 16;

interface PruneOptions {
  readonly clusterId: string;
  /** The backup that was just made. It is kept regardless of the rules. */
  readonly made?: Manifest | undefined;
  readonly report: (line: string) => void;
  /** Stops after the current backup. */
  readonly stop?: AbortSignal;
}

interface ExpiredFiles {
  /** All manifests that were listed. */
  readonly known: readonly Manifest[];
  /** Backups that the rules do not keep; the rules apply to each history separately. */
  readonly entries: readonly Manifest[];
  /** Change segments of continuous backups. */
  readonly segments: readonly string[];
}

export async function findExpiredFiles(
  backups: BackupsModule,
  storage: BackupStorage,
  rules: readonly RetentionRule[],
  { clusterId, made, report }: PruneOptions,
): Promise<ExpiredFiles> {
  const files = await storage.list();
  const { entries, problems, incomplete = [] } = await backups.readBackupCatalog(storage, files);
  for (const { message } of problems) report(`not pruned: ${message}\n`);
  const candidates = clusterId === '' ? entries : entries.filter((e) => e.clusterId === clusterId);
  const {
    bases,
    expired: segments,
    outlived,
  } = backups.planChainRetention(
    candidates,
    files,
    rules,
    await backups.findChainsMissingManifest(storage, files, entries),
    Date.now() + backups.clockSkewWarningMs,
  );
  const kept = new Set([made?.name, ...bases]);
  const mayGo = (e: Manifest): boolean => !kept.has(e.name);
  const doubtful = backups.expiredButUncoveredBackups(candidates, rules).filter(mayGo);
  const [first] = doubtful;
  if (first !== undefined) {
    const which = doubtful.length === 1 ? first.name : `${doubtful.length} old backups, the newest ${first.name}`;
    report(`kept ${which}: no newer backup is known to cover ${doubtful.length === 1 ? 'it' : 'them'}\n`);
  }
  const old = backups.expiredBackups(candidates, rules);
  for (const { name } of old)
    if (outlived.has(name)) report(`kept ${name} and its changes: they end a continuous backup that was not resumed\n`);
  const expired = backups.filterRemovableBackups(old.filter(mayGo), [...entries, ...incomplete], files, report);
  return { known: entries, entries: expired, segments: segments.map((segment) => segment.name) };
}

interface RemovalResult {
  readonly removed: number;
  /** Number of failed removals, each of which was already reported. */
  readonly failed: number;
}

export async function removeExpiredFiles(
  backups: BackupsModule,
  storage: BackupStorage,
  expired: ExpiredFiles,
  { report, stop }: Pick<PruneOptions, 'report' | 'stop'>,
): Promise<RemovalResult> {
  const removed = new Set<string>();
  let failed = 0;
  const remove = async (manifest: Manifest, batch?: RemovalBatch): Promise<void> => {
    stop?.throwIfAborted();
    try {
      const check = await batch?.prepareCheck(manifest);
      if (await backups.removeBackup(storage, manifest, check?.isNeeded, check?.isAnnounced))
        removed.add(manifest.name);
    } catch (error) {
      report(`${manifest.name} could not be removed: ${describeStorageError(error)}\n`);
      failed++;
    }
  };
  for (const manifest of expired.entries) if (manifest.since !== undefined) await remove(manifest);
  // A differential backup that could not be removed still needs its full backup.
  const needed = new Set(expired.known.filter(({ name }) => !removed.has(name)).map(({ since }) => since));
  const fullBackups = expired.entries.filter(({ name, since }) => since === undefined && !needed.has(name));
  while (fullBackups.length > 0) {
    const batch = new RemovalBatch(storage, expired.known);
    try {
      for (const manifest of fullBackups.splice(0, await batch.announce(fullBackups, stop)))
        await remove(manifest, batch);
    } finally {
      await batch.withdrawRest();
    }
  }
  try {
    for (let i = 0; i < expired.segments.length; i += removalConcurrency) {
      stop?.throwIfAborted();
      await Promise.all(expired.segments.slice(i, i + removalConcurrency).map((name) => storage.remove(name)));
    }
  } catch (error) {
    if (stop?.aborted === true) throw error;
    report(`old changes could not be removed: ${describeStorageError(error)}\n`);
  }
  return { removed: removed.size, failed };
}

/**
 * Removes the backups and change segments that the retention rules do not keep.
 * @returns the number of removed backups plus the number of expired change segments
 */
export async function pruneBackups(
  backups: BackupsModule,
  storage: BackupStorage,
  rules: readonly RetentionRule[],
  options: PruneOptions,
): Promise<number> {
  const expired = await findExpiredFiles(backups, storage, rules, options);
  const { removed } = await removeExpiredFiles(backups, storage, expired, options);
  if (removed > 0) options.report(`removed ${pluralizeCount(removed, 'old backup')}\n`);
  return removed + expired.segments.length;
}

/**
 * Whether the backup that was just made still exists, or one with at least the same revision.
 * @throws BackupError if its manifest cannot be read
 */
export async function backupStillExists(
  backups: BackupsModule,
  storage: BackupStorage,
  made: Manifest,
): Promise<boolean> {
  const { entries, unread } = await backups.readBackupCatalog(storage);
  const error = unread?.get(parseBackupFileName(made.name)?.backupId ?? '');
  if (error !== undefined) throw error;
  // Another machine may have made a newer backup, and then pruned this one.
  return entries.some(
    (e) =>
      e.name === made.name ||
      (e.clusterId === made.clusterId && e.history === made.history && e.revision >= made.revision),
  );
}
