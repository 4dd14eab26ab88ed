/** Removes the backups and change segments that the retention rules do not keep. */
import { pluralizeCount } from '../../base/text/plural.ts';
import type { Manifest } from '../catalog.ts';
import type { RetentionRule } from './retention.ts';
import type { BackupStorage } from '../storage/storage.ts';
import type { BackupToolsModule } from '../storage-context.ts';

/** How many small files are removed at the same time. */
const removalConcurrency = 16;

interface PruneOptions {
  readonly clusterId: string;
  /** The backup that was just made. It is kept regardless of the rules. */
  readonly made?: Manifest;
  readonly tell: (line: string) => void;
  /** Stops after the current backup. */
  readonly stop?: AbortSignal;
}

interface ExpiredFiles {
  /** All manifests that were listed. */
  readonly known: readonly Manifest[];
  /** Backups that the rules do not keep; the rules apply to each history separately. */
  readonly entries: readonly Manifest[];
  /** Change segments of continuous backups. */
  readonly pieces: readonly string[];
}

export async function findExpiredFiles(
  backups: BackupToolsModule,
  place: BackupStorage,
  rules: readonly RetentionRule[],
  { clusterId, made, tell }: PruneOptions,
): Promise<ExpiredFiles> {
  const files = await place.list();
  const { entries, problems, incomplete = [] } = await backups.readBackupCatalog(place, files);
  for (const problem of problems) tell(`left alone: ${problem}\n`);
  const asked = clusterId === '' ? entries : entries.filter((e) => e.clusterId === clusterId);
  const { bases, gone: pieces } = backups.planChainRetention(
    asked,
    files,
    rules,
    await backups.findChainsMissingManifest(place, files, entries),
  );
  const mayGo = (e: Manifest): boolean => e.name !== made?.name && !bases.has(e.name);
  const doubtful = backups.expiredButUncoveredBackups(asked, rules).filter(mayGo);
  const [first] = doubtful;
  if (first !== undefined) {
    const which = doubtful.length === 1 ? first.name : `${doubtful.length} old backups, the newest ${first.name}`;
    tell(`kept ${which}: no newer backup is known to cover ${doubtful.length === 1 ? 'it' : 'them'}\n`);
  }
  const gone = backups.filterRemovableBackups(
    backups.expiredBackups(asked, rules).filter(mayGo),
    [...entries, ...incomplete],
    files,
    tell,
  );
  return { known: entries, entries: gone, pieces: pieces.map((piece) => piece.name) };
}

interface RemovalResult {
  readonly removed: number;
  /** Number of failed removals, each of which was already reported. */
  readonly failed: number;
}

export async function removeExpiredFiles(
  backups: BackupToolsModule,
  place: BackupStorage,
  gone: ExpiredFiles,
  { tell, stop }: Pick<PruneOptions, 'tell' | 'stop'>,
): Promise<RemovalResult> {
  let removed = 0;
  /** Backups that could not be removed still need their full backups. */
  const left = new Set<Manifest>();
  for (const entry of gone.entries) {
    stop?.throwIfAborted();
    try {
      const isNeeded = async (): Promise<boolean> => {
        const known = gone.known.filter((e) => !left.has(e));
        return entry.since === undefined && backups.isFullBackupNeeded(place, entry, known);
      };
      if (await backups.removeBackup(place, entry, isNeeded)) removed++;
    } catch (error) {
      tell(`${entry.name} could not be removed: ${backups.describeStorageError(error)}\n`);
      left.add(entry);
    }
  }
  try {
    for (let i = 0; i < gone.pieces.length; i += removalConcurrency) {
      stop?.throwIfAborted();
      await Promise.all(gone.pieces.slice(i, i + removalConcurrency).map((name) => place.remove(name)));
    }
  } catch (error) {
    if (stop?.aborted === true) throw error;
    tell(`old changes could not be removed: ${backups.describeStorageError(error)}\n`);
  }
  return { removed, failed: left.size };
}

/** Removes what the rules do not keep. @returns the number of backups and change segments */
export async function pruneBackups(
  backups: BackupToolsModule,
  place: BackupStorage,
  rules: readonly RetentionRule[],
  options: PruneOptions,
): Promise<number> {
  const gone = await findExpiredFiles(backups, place, rules, options);
  const { removed } = await removeExpiredFiles(backups, place, gone, options);
  if (removed > 0) options.tell(`removed ${pluralizeCount(removed, 'old backup')}\n`);
  return removed + gone.pieces.length;
}

/** Whether the backup that was just made still exists, or one with at least the same revision. */
export async function backupStillExists(
  backups: BackupToolsModule,
  place: BackupStorage,
  made: Manifest,
): Promise<boolean> {
  const { entries } = await backups.readBackupCatalog(place);
  // Another machine may have removed it after making a later one.
  return entries.some(
    (e) =>
      e.name === made.name ||
      (e.clusterId === made.clusterId && e.history === made.history && e.revision >= made.revision),
  );
}
