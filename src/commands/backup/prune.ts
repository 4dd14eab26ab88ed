import type { CommandSpec } from '../cli/spec.ts';
import { confirmationFlags, confirmWithPreview } from '../cli/confirm.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { badArgsError, ExitCode } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { type BackupToolsModule, backupSourceFlags, withStorage } from './open-storage.ts';
import type { Manifest } from '../../backup/catalog.ts';
import type { RetentionRule } from '../../backup/retention/retention.ts';
import type { BackupStorage } from '../../backup/storage/storage.ts';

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
  /** All entries that were there. */
  readonly known: readonly Manifest[];
  /** Backups that the rules do not keep; the rules apply to each history separately. */
  readonly entries: readonly Manifest[];
  /** Pieces of continuous backups. */
  readonly pieces: readonly string[];
}

async function findExpiredFiles(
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
    tell(
      `kept ${which}: nothing proves that a later backup has all that is in ${doubtful.length === 1 ? 'it' : 'them'}\n`,
    );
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
  /** Each of these was reported. */
  readonly failed: number;
}

async function remove(
  backups: BackupToolsModule,
  place: BackupStorage,
  gone: ExpiredFiles,
  { tell, stop }: Pick<PruneOptions, 'tell' | 'stop'>,
): Promise<RemovalResult> {
  let removed = 0;
  /** Backups that could not be removed still need their whole ones. */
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

/** Removes what the rules do not keep. @returns the number of backups and files of changes */
export async function pruneBackups(
  backups: BackupToolsModule,
  place: BackupStorage,
  rules: readonly RetentionRule[],
  options: PruneOptions,
): Promise<number> {
  const gone = await findExpiredFiles(backups, place, rules, options);
  const { removed } = await remove(backups, place, gone, options);
  if (removed > 0) options.tell(`removed ${pluralizeCount(removed, 'old backup')}\n`);
  return removed + gone.pieces.length;
}

/** Whether an operation failed because the disk or quota is full. */
export const isOutOfSpaceError = (error: unknown): boolean =>
  ['ENOSPC', 'EDQUOT'].includes(String((Object(error) as NodeJS.ErrnoException).code));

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

export const pruneCommand: CommandSpec = {
  name: 'prune',
  summary: 'Remove old backups',
  about: [
    'Removes the backups that no rule of --keep names: 24h keeps the newest one of each of the last 24 hours that have one, 7d of each of seven days, 4w of four weeks, 2y of two years. Hours, days and weeks are those of UTC. The newest backup of each cluster always stays, also of one that was made anew or restored since, and so does a backup of which nothing proves that a later one contains it.',
  ],
  examples: [
    { command: 'backup prune --from=/mnt/backups --keep=7d,4w --dry-run', about: 'what would go' },
    { command: 'backup prune --from=/mnt/backups --keep=7d,4w', about: 'do it' },
  ],
  flags: [
    { name: 'cluster-id', type: 'string', value: 'ID', usage: 'only backups of this cluster' },
    ...confirmationFlags,
    ...backupSourceFlags,
    { name: 'keep', type: 'strings', value: 'LIST', usage: 'which backups stay, such as 24h,7d,4w' },
  ],
  required: ['from', 'keep'],
  run: (inv) =>
    withStorage(inv, 'from', async ({ backups, place }) => {
      if (inv.args.length > 0) throw badArgsError('backup prune takes no arguments');
      const rules = backups.parseRetentionRules(inv.flags.strings('keep'));
      if (rules.length === 0) throw badArgsError('--keep is empty: such as 24h,7d,4w');
      const clusterId = inv.flags.string('cluster-id');
      const gone = await findExpiredFiles(backups, place, rules, { clusterId, tell: writeStderr });
      const shown = 20;
      const isNothing = gone.entries.length + gone.pieces.length === 0;
      const changes = gone.pieces.length === 0 ? '' : ` and ${pluralizeCount(gone.pieces.length, 'file')} of changes`;
      const look = async (): Promise<{ deed: string; items: string[]; more: number }> => ({
        deed: `remove ${pluralizeCount(gone.entries.length, 'backup')}${changes}`,
        items: gone.entries.slice(0, shown).map((e) => e.name),
        more: Math.max(0, gone.entries.length - shown),
      });
      if (!(await confirmWithPreview(inv, look, { offline: true }))) return 0;
      // Check again: while the user decided, somebody may have removed a backup that was to replace
      // these.
      const now = isNothing
        ? gone
        : await findExpiredFiles(backups, place, rules, { clusterId, tell: () => undefined });
      const agreed = gone.entries.filter(({ name }) => now.entries.some((e) => e.name === name));
      const pieces = gone.pieces.filter((name) => now.pieces.includes(name));
      const { removed, failed } = await remove(
        backups,
        place,
        { ...now, entries: agreed, pieces },
        { tell: writeStderr },
      );
      writeStdout(`removed ${pluralizeCount(removed, 'backup')}\n`);
      return failed === 0 ? 0 : ExitCode.Error;
    }),
};
