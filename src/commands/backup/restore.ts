import type { Invocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { ioText } from '../process/io-text.ts';
import { stderr, stdout } from '../process/output.ts';
import { PartFile, WrittenByOther } from '../process/part-file.ts';
import { byName } from '../util/snapshot.ts';
import type { Entry } from './catalogue.ts';
import type { BaseOf } from './continuous/moment.ts';
import type { Past } from './continuous/past-of.ts';
import type { LastWhole, OpenedBackup } from './difference/backup-file.ts';
import { decryptFlags, keyRingOf } from './key-flags.ts';
import type { KeyRing } from './key-ring.ts';
import { memberFlags, memberOf, nextSteps } from './new-cluster.ts';
import { atMs, from, type Opened, whichFlags, withPlace } from './open-place.ts';

interface Chosen {
  readonly entry: Entry;
  /** What the user should know about it and other backups. */
  readonly hints: readonly string[];
  /** A newer backup that has the state at this revision without any changes. */
  readonly spare?: { readonly entry: Entry; readonly revision: number };
}

/** Returns the backup selected by the flags. */
async function wanted(inv: Invocation, all: Opened, keys: KeyRing): Promise<Chosen> {
  const { backups, place } = all;
  const { flags } = inv;
  if (flags.given('at') && flags.given('backup')) throw badArgs('--at and --backup cannot be given together');
  const wantedName = flags.string('backup');
  if (wantedName !== '') {
    const entry = await backups.namedEntry(place, wantedName);
    return { entry, hints: corruptHint(entry) };
  }
  const at = await atMs(inv);
  const files = await place.list();
  const catalogue = await backups.readCatalogue(place, files);
  for (const problem of catalogue.problems) stderr(`left out: ${problem}\n`);
  for (const text of backups.loneChanges(files, catalogue.entries)) stderr(`${text}\n`);
  const nowMs = Date.now() + backups.clocksDifferMs;
  const entry = backups.choose(catalogue, place.name, { atMs: at, nowMs, clusterId: flags.string('cluster-id') });
  const reach = new backups.Reach(files, nowMs);
  const furthest = reach.latest(catalogue, entry, at);
  let taken = furthest;
  if (at !== undefined && taken !== entry && entry.corrupt !== true) {
    // Changes that a run read after an outage have the time of their arrival. A backup that was made
    // during the outage has them earlier.
    const { revisionAt } = await import('./continuous/past-of.ts');
    const [older = Infinity, newer = 0] = await Promise.all([taken, entry].map((one) => revisionAt(all, keys, reach, one, at)));
    if (older < newer) taken = entry;
  }
  const hints = [...backups.newerLeftOut(catalogue, entry, at), ...corruptHint(taken, backups.soundBeside(catalogue, taken))];
  if (taken !== entry) {
    const why = entry.corrupt === true && taken.corrupt !== true ? ofCorrupt(entry) : 'the changes behind this one lead further';
    hints.push(`${entry.name} of ${entry.time} is newer, but ${why}`);
  }
  if (at === undefined && entry.timeMs > nowMs)
    hints.push(
      `that time has not come yet: the clock of ${entry.host} or of this machine is wrong, and \`backup list\` may show a newer one`,
    );
  const later = backups.laterThan(catalogue, entry, at !== undefined);
  if (later !== undefined) {
    const { name, host, time } = later.entry;
    const which = later.within === entry ? 'it' : later.within.name;
    const more = at === undefined ? '' : ', and it may have later writes than --at wants';
    hints.push(
      later.within === later.entry
        ? `${name} does not count: its time by the clock of ${host}, ${time}, has not come yet, and another backup goes further`
        : `${which} contains ${name}, whose time is later by the clock of ${host}, ${time}: a clock was wrong${more}`,
    );
  }
  const further = backups.olderButFurther(catalogue, furthest, (one) => reach.of(one));
  const before = backups.lastBefore(catalogue, entry);
  if (further !== undefined)
    hints.push(
      `${further.name} is older, of ${further.time} by the clock of ${further.host}, and has more: revision ${reach.of(further)}; ${reach.flagsFor(further)} takes it`,
    );
  if (before !== undefined && before.entry !== further) {
    const last = reach.latest(catalogue, before.entry);
    const what = before.isUnclear ? 'nothing shows that this cluster goes on from' : 'this cluster was made anew or restored after';
    hints.push(`${what} ${last.name} of ${last.time}, revision ${reach.of(last)}; ${reach.flagsFor(last)} takes that one`);
  }
  const hasSpare = taken !== entry && entry.corrupt !== true;
  return { entry: taken, hints, ...(hasSpare && { spare: { entry, revision: Math.max(1, entry.revision) } }) };
}

function corruptHint(entry: Entry, sound?: Entry): string[] {
  if (entry.corrupt !== true) return [];
  const other = sound === undefined ? '' : `; the newest of another one is ${sound.name} of ${sound.time}, revision ${sound.revision}`;
  return [`${ofCorrupt(entry)}${other}`];
}

/** An entry that was made again does not say which member the backup is from. */
const ofCorrupt = ({ memberId }: Entry): string =>
  `it ${memberId === 'unknown' ? 'may come' : 'comes'} from a member whose data differed from that of other members`;

/** The backup that was chosen for `--revision`. */
function chosenFor({ base, other, later }: BaseOf, revision: number): Chosen {
  const hints = corruptHint(base);
  if (other !== undefined)
    hints.push(
      `${other.name} of ${other.time} leads to revision ${revision}, too, in another history of this cluster; --backup=${other.name} --revision=${revision} takes that one`,
    );
  return { entry: base, hints, ...(later && { spare: { entry: later, revision } }) };
}

/** Names the spare backup in an error, if that backup gives more than the chosen one can. */
async function withSpare(error: unknown, { entry: chosen, spare }: Chosen, { backups }: Opened, keys: KeyRing): Promise<unknown> {
  const { ChangesBroken } = await import('./continuous/moment.ts');
  if (spare === undefined || !(error instanceof backups.BackupError)) return error;
  const { entry, revision } = spare;
  if (error instanceof ChangesBroken ? error.reached >= revision : keys.fits(chosen) || !keys.fits(entry)) return error;
  return new backups.BackupError(error.message, `a later backup does not need that file: --backup=${entry.name} --revision=${revision}`, {
    cause: error,
  });
}

/**
 * Returns the decrypted snapshot of the selected backup, and the changes up to the selected moment.
 * @param prepare  throws if the restore cannot work, before gigabytes are downloaded
 */
export async function opened(
  inv: Invocation,
  all: Opened,
  prepare?: (entry: Entry) => Promise<void>,
): Promise<{ readonly entry: Entry; readonly file: OpenedBackup; readonly past: Past }> {
  const { baseForRevision, pastOf } = await import('./continuous/past-of.ts');
  const base = await baseForRevision(inv, all);
  const keys = await keyRingOf(inv, all.backups);
  const chosen = base === undefined ? await wanted(inv, all, keys) : chosenFor(base, inv.flags.int('revision'));
  const { entry, hints } = chosen;
  let past: Past;
  try {
    keys.check(entry);
    stderr(`taking ${entry.name} of ${entry.time}, revision ${entry.revision}\n${hints.map((hint) => `${hint}\n`).join('')}`);
    await prepare?.(entry);
    past = await pastOf(inv, all, entry, keys);
  } catch (error) {
    throw await withSpare(error, chosen, all, keys);
  }
  try {
    return { entry, file: await all.backups.openBackup(all.place, entry, keys), past };
  } catch (error) {
    past.close();
    throw error;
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
    const { needs, otherWay } = await import('./continuous/moment.ts');
    const damaged = isWhole ? (entry.since ?? entry.name) : entry.name;
    const other = await otherWay(place, entry, revision, damaged);
    // Sorted from newest to oldest.
    const sound = (await backups.readCatalogue(place)).entries.filter((e) => e.clusterId === entry.clusterId && !needs(e, damaged));
    const nearest = sound.find((e) => e.timeMs < entry.timeMs) ?? sound.at(-1);
    const others =
      other !== undefined
        ? `an earlier one and its changes give the same: --backup=${other.name} --revision=${revision}`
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
      const { entry, file, past } = await opened(inv, all, (one) => offline.checkNewMember(tool, memberOf(inv.flags, { name: one.name })));
      try {
        await check(all, file, entry, past.revision);
        const disk = backups.withFile(tool.disk, file);
        const start = { name: entry.name, ...(past.isBackup ? {} : { revision: past.revision }) };
        const member = memberOf(inv.flags, start);
        const made = await offline.restoreSnapshot(
          { ...tool, disk },
          { path: file.path, skipHashCheck: true, content: (snapshot) => past.content(backups.contentOf(file, snapshot)), ...member },
        );
        all.quiet();
        stdout(`${entry.name} restored to ${made.dataDir}, revision ${made.revision}\n`);
        for (const step of nextSteps(inv.flags, start, member, made)) stderr(`${step}\n`);
      } finally {
        file.close();
        past.close();
      }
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
        const { entry, file, past } = await opened(inv, all);
        try {
          await check(all, file, entry, past.revision);
          await past.save(file, all.tool.clock, (bytes) => part.write(bytes));
          part.finish();
        } finally {
          file.close();
          past.close();
        }
      } catch (error) {
        part.abandon();
        if (error instanceof WrittenByOther)
          throw new CommandError(ExitCode.IO, `another process writes ${part.path}, too`, { cause: error });
        throw (error as NodeJS.ErrnoException).syscall === undefined ? error : new CommandError(ExitCode.IO, ioText(error));
      }
      return 0;
    }),
};
