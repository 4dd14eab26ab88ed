import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import type { CommandSpec, FlagSpec } from '../cli/spec.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { AtomicFileWriter, ConcurrentFileWriteError } from '../process/part-file.ts';
import { sortFlagsByName } from '../util/snapshot.ts';
import type { Manifest } from '../../backup/catalog.ts';
import type { FullBackupCache, OpenedBackup } from '../../backup/differential/backup-file.ts';
import { decryptFlags, loadDecryptionKeyRing } from './key-flags.ts';
import {
  adviseOnAlarms,
  adviseOnRevisionBump,
  adviseOnRestoringPeers,
  adviseOnQuota,
  restoredMemberFlags,
  parseRestoredMember,
  peerUrlsOfOtherMembers,
} from './new-cluster.ts';
import { backupSourceFlags, type BackupContext, backupSelectionFlags, withStorage } from './open-storage.ts';
import type { RestorePlan } from '../../backup/restore/restore-planner.ts';
import type { RestorePoint } from '../../backup/restore/restore-point.ts';

const copyBytes = 1024 * 1024;

const compactFlag: FlagSpec = {
  name: 'compact-revision',
  type: 'uint',
  usage:
    'leave out the history before this revision; by default what was compacted at that moment; 0 keeps all that the backup has',
};

/** The selected moment, with its backup decrypted and checked. */
export interface VerifiedRestorePoint extends RestorePoint {
  readonly file: OpenedBackup;
  readonly revision: number;
  /** The selected moment is that of the backup itself. */
  readonly isBackup: boolean;
  /** The store at that moment. */
  readonly content: StoreContent;
}

/** Runs `work` with what the flags select. @param prepare  see `openRestorePoint` */
export async function withVerifiedRestorePoint(
  inv: CommandInvocation,
  all: BackupContext,
  work: (selected: VerifiedRestorePoint) => Promise<void>,
  prepare?: (longest: RestorePlan) => Promise<void>,
): Promise<void> {
  const [{ openRestorePoint }, { openSnapshotAsStore }, { ReplayedStore, unknownLeaseTtlSeconds }] = await Promise.all([
    import('../../backup/restore/restore-point.ts'),
    import('../../backup/restore/store-snapshot.ts'),
    import('../../backup/restore/replayed-store.ts'),
  ]);
  const keys = await loadDecryptionKeyRing(inv, all.backups);
  const point = await openRestorePoint(inv, all, keys, prepare);
  const { entry, changes } = point;
  let file: OpenedBackup | undefined;
  try {
    file = await all.backups.openBackup(all.place, entry, keys);
    await verifyBeforeRestore(all, file, entry, changes.revision);
    const isBackup = changes.revision === Math.max(1, entry.revision);
    const past = isBackup ? undefined : new ReplayedStore(openSnapshotAsStore(file), changes);
    const content = past ?? openSnapshotAsStore(file);
    const guessed = past?.countGuessedKeys() ?? 0;
    all.quiet();
    if (guessed > 0)
      writeStderr(
        `warning: the lease TTL of ${pluralizeCount(guessed, 'key')} is not in the backup; ${unknownLeaseTtlSeconds} s is assumed\n`,
      );
    await work({ ...point, file, revision: changes.revision, isBackup, content });
  } finally {
    file?.close();
    point.close();
  }
}

/** Leaves out history as the flags say. `compacted` is 0 if none is left out. */
async function compact(
  { flags }: CommandInvocation,
  selected: VerifiedRestorePoint,
): Promise<Pick<VerifiedRestorePoint, 'content' | 'compacted'>> {
  const { revision } = selected;
  const given = flags.given(compactFlag.name) ? flags.int(compactFlag.name) : selected.compacted;
  if (given > revision) throw badArgsError(`--compact-revision is at most ${revision}, the revision to restore`);
  const compacted = flags.bool('mark-compacted') ? revision : given;
  const content = (await import('../../backup/restore/compacted-store.ts')).compactStoreContent(
    selected.content,
    compacted,
  );
  if (content === selected.content) return { content, compacted: 0 };
  if (!flags.given(compactFlag.name) && !flags.bool('mark-compacted'))
    writeStderr(
      `the history before revision ${compacted} is left out, since the cluster had compacted it; --compact-revision=0 keeps it\n`,
    );
  return { content, compacted };
}

/**
 * Checks the whole backup before anything is created that would be in the way of another attempt.
 * @param revision  revision to restore from the backup and its changes
 * @param last  given if several backups are read that may need the same whole one
 * @throws BackupError
 */
export async function verifyBeforeRestore(
  { backups, offline, tool, place }: BackupContext,
  file: OpenedBackup,
  entry: Manifest,
  revision = Math.max(1, entry.revision),
  last?: FullBackupCache,
): Promise<void> {
  try {
    await (last === undefined
      ? backups.verifyBackupContent({ offline, tool }, file)
      : last.check({ offline, tool }, file));
    await backups.verifyAgainstManifest(file, entry);
  } catch (error) {
    const isWhole = error instanceof backups.FullBackupCorruptError;
    const isOther = error instanceof backups.ManifestMismatchError;
    if (!(error instanceof offline.OfflineToolError || isWhole || isOther)) throw error;
    const [{ findFallbackBase }, { RestoreGraph }] = await Promise.all([
      import('../../backup/restore/restore-advice.ts'),
      import('../../backup/restore/restore-planner.ts'),
    ]);
    const damaged = isWhole ? (entry.since ?? entry.name) : entry.name;
    const isUsable = (e: Manifest): boolean =>
      e.clusterId === entry.clusterId && e.name !== damaged && e.since !== damaged;
    const files = await place.list();
    const { entries } = await backups.readBackupCatalog(place, files);
    const other = findFallbackBase(new RestoreGraph(entries, files), entry, revision, isUsable);
    // Sorted from newest to oldest.
    const sound = entries.filter(isUsable);
    const nearest = sound.find((e) => e.timeMs < entry.timeMs) ?? sound.at(-1);
    const others =
      other !== undefined
        ? `another one gives the same: --backup=${other.name} --revision=${revision}`
        : isWhole && nearest !== undefined
          ? `the nearest that does not need that: --backup=${nearest.name}`
          : `take another one by --backup: \`backup list\` shows them${isOther ? '; to take this file as it is, copy it alone to another folder and run `backup relist` there' : ''}`;
    throw new backups.BackupError(`${entry.name} cannot be restored: ${error.message}`, others, { cause: error });
  }
}

export const backupRestoreCommand: CommandSpec = {
  name: 'restore',
  summary: 'Make a data directory from a backup',
  about: [
    'Makes the data directory of a member of a new cluster that begins with the data of the newest backup, or of the newest one at a time. Behind a backup of `run --continuous` come its changes, up to the newest, or to the one that --at or --revision names. It prints which one it takes, the size of the new store, and the command for each other member of --initial-cluster.',
    'The directory is for `tsetcd server`. An etcd cannot open it: for one, take `backup fetch` and then `etcdutl snapshot restore`.',
    'When clients have seen revisions newer than the backup, --bump-revision and --mark-compacted keep these from meaning something else later.',
  ],
  examples: [
    {
      command: 'backup restore --from=/mnt/backups --data-dir=/var/lib/tsetcd',
      about: 'the newest, as a cluster of one member',
    },
    {
      command: 'backup restore --from=/mnt/backups --at=2026-01-31T08:00Z --data-dir=new.etcd',
      about: 'as it was before the accident',
    },
    {
      command: 'backup restore --from=/mnt/backups --revision=123456 --data-dir=new.etcd',
      about: 'as it was at a revision',
    },
  ],
  flags: sortFlagsByName([
    ...backupSelectionFlags,
    ...decryptFlags,
    ...backupSourceFlags,
    ...restoredMemberFlags,
    compactFlag,
  ]),
  required: ['from'],
  run: (inv) =>
    withStorage(inv, 'from', async (all) => {
      if (inv.args.length > 0)
        throw badArgsError('backup restore takes no arguments: a certain backup is named by --backup');
      const { offline, tool, backups } = all;
      const { flags } = inv;
      const prepare = async ({ base, revision }: RestorePlan): Promise<void> => {
        const member = parseRestoredMember(flags, base);
        await offline.checkRestorePreconditions(tool, member);
        if (
          peerUrlsOfOtherMembers(member).size > 0 &&
          flags.given('backup') &&
          !flags.given('revision') &&
          revision > Math.max(1, base.revision)
        )
          throw badArgsError(
            `changes follow ${base.name}, and all members must get the same ones: add the revision that the first member got, --revision=${revision} for all changes, or ${Math.max(1, base.revision)} for none`,
          );
      };
      const write = async (selected: VerifiedRestorePoint): Promise<void> => {
        const { entry, file, revision, isBackup, seenRevision } = selected;
        const { content, compacted } = await compact(inv, selected);
        const member = parseRestoredMember(flags, { name: entry.name, ...(isBackup ? {} : { revision }) });
        const disk = backups.overlayFileOnDisk(tool.disk, file);
        const made = await offline.restoreSnapshot(
          { ...tool, disk },
          { path: file.path, skipHashCheck: true, content: () => content, ...member },
        );
        all.quiet();
        writeStdout(`${entry.name} restored to ${made.dataDir}, revision ${made.revision}\n`);
        const selection = [`--backup=${entry.name}`, `--revision=${revision}`];
        // A recorder that still runs may note another compaction before the next member is restored.
        if (!member.markCompacted && (!isBackup || compacted > 0)) selection.push(`--compact-revision=${compacted}`);
        const repeated = [...backupSourceFlags, ...decryptFlags].map(({ name }) => name);
        const advice = [
          ...adviseOnQuota(made.sizeBytes, revision, entry.quotaBytes),
          ...adviseOnRevisionBump(revision, seenRevision, member.bumpRevision),
          ...adviseOnRestoringPeers(flags, member, selection, repeated),
          ...adviseOnAlarms(made.alarms),
        ];
        for (const line of advice) writeStderr(`${line}\n`);
      };
      await withVerifiedRestorePoint(inv, all, write, prepare);
      return 0;
    }),
};

export const backupFetchCommand: CommandSpec = {
  name: 'fetch',
  args: '<filename>',
  summary: 'Write a backup as a snapshot file',
  about: [
    'Writes the newest backup, or another one, as the file that `snapshot save` would have made, decrypted: for etcdutl, or for another machine.',
  ],
  examples: [
    { command: 'backup fetch snapshot.db --from=/mnt/backups', about: 'the newest' },
    {
      command: 'backup fetch snapshot.db --from=/mnt/backups --at=36h --encryption-key-file=backup.key',
      about: 'of the day before yesterday',
    },
  ],
  flags: sortFlagsByName([...backupSelectionFlags, ...decryptFlags, ...backupSourceFlags, compactFlag]),
  required: ['from'],
  complete: ['files'],
  run: (inv) =>
    withStorage(inv, 'from', async (all) => {
      const [target] = inv.args;
      if (inv.args.length !== 1 || target === undefined)
        throw badArgsError('backup fetch expects one argument <filename>');
      // Fails now if the target folder does not exist, not after downloading gigabytes.
      const part = new AtomicFileWriter(target);
      try {
        await withVerifiedRestorePoint(inv, all, async (selected) => {
          const { entry, file, revision, isBackup, seenRevision } = selected;
          const [{ content, compacted }, { writeStoreAsSnapshot }] = await Promise.all([
            compact(inv, selected),
            import('../../backup/restore/store-snapshot.ts'),
          ]);
          let sizeBytes = 0;
          const write = (bytes: Uint8Array): void => {
            part.write(bytes);
            sizeBytes += bytes.length;
          };
          if (!isBackup || compacted > 0 || file.difference !== undefined)
            await writeStoreAsSnapshot(content, all.tool.clock, write);
          else
            for (let bytes = Buffer.allocUnsafe(copyBytes), n = 0; (n = file.read(bytes, sizeBytes)) > 0;)
              write(bytes.subarray(0, n));
          part.finish();
          const advice = [
            ...adviseOnQuota(sizeBytes, revision, entry.quotaBytes),
            ...adviseOnRevisionBump(revision, seenRevision ?? revision, 0),
          ];
          for (const line of advice) writeStderr(`${line}\n`);
        });
      } catch (error) {
        part.abandon();
        if (error instanceof ConcurrentFileWriteError)
          throw new CommandError(ExitCode.IO, `another process writes ${part.path}, too`, { cause: error });
        throw (error as NodeJS.ErrnoException).syscall === undefined
          ? error
          : new CommandError(ExitCode.IO, formatIoError(error));
      }
      return 0;
    }),
};
