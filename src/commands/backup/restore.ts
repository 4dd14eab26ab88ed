import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import type { Invocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { ioText } from '../process/io-text.ts';
import { stderr, stdout } from '../process/output.ts';
import { PartFile, WrittenByOther } from '../process/part-file.ts';
import { byName } from '../util/snapshot.ts';
import type { Entry } from './catalogue.ts';
import type { LastWhole, OpenedBackup } from './difference/backup-file.ts';
import { decryptFlags, keyRingOf } from './key-flags.ts';
import { memberFlags, memberOf, nextSteps } from './new-cluster.ts';
import { from, type Opened, whichFlags, withPlace } from './open-place.ts';
import type { RestorePlan } from './restore-planner.ts';
import type { RestorePoint } from './restore-point.ts';

const copyBytes = 1024 * 1024;

/** The selected moment, with its backup decrypted and checked. */
export interface Selected extends RestorePoint {
  readonly file: OpenedBackup;
  readonly revision: number;
  /** The selected moment is that of the backup itself. */
  readonly isBackup: boolean;
  /** The store at that moment. */
  readonly content: StoreContent;
}

/** Runs `work` with what the flags select. @param prepare  see `openRestorePoint` */
export async function withSelected(
  inv: Invocation,
  all: Opened,
  work: (selected: Selected) => Promise<void>,
  prepare?: (longest: RestorePlan) => Promise<void>,
): Promise<void> {
  const [{ openRestorePoint }, { snapshotIn }, { PastStore }] = await Promise.all([
    import('./restore-point.ts'),
    import('./continuous/snapshot-of.ts'),
    import('./continuous/past.ts'),
  ]);
  const keys = await keyRingOf(inv, all.backups);
  const point = await openRestorePoint(inv, all, keys, prepare);
  const { entry, changes } = point;
  let file: OpenedBackup | undefined;
  try {
    file = await all.backups.openBackup(all.place, entry, keys);
    await check(all, file, entry, changes.revision);
    const isBackup = changes.revision === Math.max(1, entry.revision);
    const content = isBackup ? snapshotIn(file) : new PastStore(snapshotIn(file), changes);
    await work({ ...point, file, revision: changes.revision, isBackup, content });
  } finally {
    file?.close();
    point.close();
  }
}

/**
 * Checks the whole backup before anything is created that would be in the way of another attempt.
 * @param revision  revision to restore from the backup and its changes
 * @param last  given if several backups are read that may need the same whole one
 * @throws BackupError
 */
export async function check(
  { backups, offline, tool, place }: Opened,
  file: OpenedBackup,
  entry: Entry,
  revision = Math.max(1, entry.revision),
  last?: LastWhole,
): Promise<void> {
  try {
    await (last === undefined ? backups.checkBackup({ offline, tool }, file) : last.check({ offline, tool }, file));
    await backups.checkStored(file, entry);
  } catch (error) {
    const isWhole = error instanceof backups.WholeDamaged;
    const isOther = error instanceof backups.OtherFile;
    if (!(error instanceof offline.OfflineError || isWhole || isOther)) throw error;
    const [{ findDetour }, { RestoreGraph }] = await Promise.all([import('./restore-advice.ts'), import('./restore-planner.ts')]);
    const damaged = isWhole ? (entry.since ?? entry.name) : entry.name;
    const isUsable = (e: Entry): boolean => e.clusterId === entry.clusterId && e.name !== damaged && e.since !== damaged;
    const files = await place.list();
    const { entries } = await backups.readCatalogue(place, files);
    const other = findDetour(new RestoreGraph(entries, files), entry, revision, isUsable);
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

export const restore: CommandSpec = {
  name: 'restore',
  summary: 'Make a data directory from a backup',
  about: [
    'Makes the data directory of a member of a new cluster that begins with the data of the newest backup, or of the newest one at a time. Behind a backup of `run --continuous` come its changes, up to the newest, or to the one that --at or --revision names. It says which one it takes: for the other members of the new cluster name the same one by --backup.',
    'The directory is for `tsetcd server`. An etcd cannot open it: for one, take `backup fetch` and then `etcdutl snapshot restore`.',
    'When clients have seen revisions newer than the backup, --bump-revision and --mark-compacted keep these from meaning something else later.',
  ],
  examples: [
    { command: 'backup restore --from=/mnt/backups --data-dir=/var/lib/tsetcd', about: 'the newest, as a cluster of one member' },
    { command: 'backup restore --from=/mnt/backups --at=2026-01-31T08:00Z --data-dir=new.etcd', about: 'as it was before the accident' },
    { command: 'backup restore --from=/mnt/backups --revision=123456 --data-dir=new.etcd', about: 'as it was at a revision' },
  ],
  flags: byName([...whichFlags, ...decryptFlags, ...from, ...memberFlags]),
  required: ['from'],
  run: (inv) =>
    withPlace(inv, 'from', async (all) => {
      if (inv.args.length > 0) throw badArgs('backup restore takes no arguments: a certain backup is named by --backup');
      const { offline, tool, backups } = all;
      const write = async ({ entry, file, revision, isBackup, content }: Selected): Promise<void> => {
        const start = { name: entry.name, ...(isBackup ? {} : { revision }) };
        const member = memberOf(inv.flags, start);
        const disk = backups.withFile(tool.disk, file);
        const made = await offline.restoreSnapshot(
          { ...tool, disk },
          { path: file.path, skipHashCheck: true, content: () => content, ...member },
        );
        all.quiet();
        stdout(`${entry.name} restored to ${made.dataDir}, revision ${made.revision}\n`);
        for (const step of nextSteps(inv.flags, start, member, made)) stderr(`${step}\n`);
      };
      await withSelected(inv, all, write, ({ base }) => offline.checkNewMember(tool, memberOf(inv.flags, { name: base.name })));
      return 0;
    }),
};

export const fetch: CommandSpec = {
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
  flags: byName([...whichFlags, ...decryptFlags, ...from]),
  required: ['from'],
  complete: ['files'],
  run: (inv) =>
    withPlace(inv, 'from', async (all) => {
      const [target] = inv.args;
      if (inv.args.length !== 1 || target === undefined) throw badArgs('backup fetch expects one argument <filename>');
      // Fails now if the target folder does not exist, not after downloading gigabytes.
      const part = new PartFile(target);
      try {
        await withSelected(inv, all, async ({ file, isBackup, content }) => {
          const { writeSnapshot } = await import('./continuous/snapshot-of.ts');
          if (!isBackup || file.difference !== undefined) await writeSnapshot(content, all.tool.clock, (bytes) => part.write(bytes));
          else {
            const bytes = Buffer.allocUnsafe(copyBytes);
            for (let at = 0, n = 0; (n = file.read(bytes, at)) > 0; at += n) part.write(bytes.subarray(0, n));
          }
          part.finish();
        });
      } catch (error) {
        part.abandon();
        if (error instanceof WrittenByOther)
          throw new CommandError(ExitCode.IO, `another process writes ${part.path}, too`, { cause: error });
        throw (error as NodeJS.ErrnoException).syscall === undefined ? error : new CommandError(ExitCode.IO, ioText(error));
      }
      return 0;
    }),
};
