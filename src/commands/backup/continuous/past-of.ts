/** Applies `--at` and `--revision` for the commands that read a backup. */
import type { Clock } from '../../../base/clock.ts';
import { partsOf } from '../../../server/offline/snapshot-file.ts';
import { BoltReader } from '../../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../../store/bbolt/bolt-store.ts';
import type { Invocation } from '../../cli/invocation.ts';
import { badArgs } from '../../process/exit.ts';
import { stderr } from '../../process/output.ts';
import { BackupError } from '../backup-error.ts';
import type { Entry } from '../catalogue.ts';
import { type BackupFile, contentOf } from '../difference/backup-file.ts';
import type { KeyRing } from '../key-ring.ts';
import { atMs, type Opened } from '../open-place.ts';
import type { Stored } from '../place.ts';
import { readStates } from './line.ts';
import { type BaseOf, baseOf, changesFrom, ChangesMissing, type ChangesOptions } from './moment.ts';
import { type Changes, PastStore, PieceGone } from './past.ts';
import { nameStepMs, Reach, revisionOf } from './reach.ts';
import { Scratch } from './scratch.ts';
import { clockDoubts, missingEnd } from './shortfall.ts';
import { writeSnapshot } from './snapshot-of.ts';

const pieceBytes = 1024 * 1024;

/** The state at the chosen moment, based on a backup. */
export interface Past {
  readonly revision: number;
  /** The chosen moment is that of the backup itself. */
  readonly isBackup: boolean;
  /** Returns the store at that moment, given the backup's content. */
  content(backup: StoreContent): StoreContent;
  /** Returns the store at that moment. @param file  the backup file */
  storeIn(file: BackupFile): StoreContent;
  /**
   * Writes a snapshot file with the state at that moment. @param file  the backup file, copied
   * unchanged if it is all and there were no later changes
   */
  save(file: BackupFile, clock: Clock, write: (bytes: Uint8Array) => void): Promise<void>;
  close(): void;
}

/** Opens a backup as a store. */
export const snapshotIn = (file: BackupFile): StoreContent =>
  contentOf(file, new BoltStore(new BoltReader(file, { bytes: partsOf(file).databaseBytes })));

/** The value of `--revision`; undefined if not given. @throws CommandError */
function revisionIn({ flags }: Invocation): number | undefined {
  if (!flags.given('revision')) return undefined;
  if (flags.given('at')) throw badArgs('--at and --revision cannot be given together');
  const revision = flags.int('revision');
  if (revision < 1) throw badArgs('--revision is a number from 1 on');
  return revision;
}

/** The base for `--revision`. Undefined if another flag selects the backup. @throws BackupError */
export async function baseForRevision(inv: Invocation, { backups, place }: Opened): Promise<BaseOf | undefined> {
  const revision = revisionIn(inv);
  if (revision === undefined || inv.flags.given('backup')) return undefined;
  const files = await place.list();
  const catalogue = await backups.readCatalogue(place, files);
  for (const problem of catalogue.problems) stderr(`left out: ${problem}\n`);
  return baseOf(catalogue, files, revision, inv.flags.string('cluster-id'));
}

/**
 * A running backup may merge pieces and remove the small ones while they are read. Then list them
 * again.
 */
const attempts = 5;

export async function readChanges(
  entry: Entry,
  options: Omit<ChangesOptions, 'files'>,
): Promise<{ readonly changes: Changes; readonly files: readonly Stored[] }> {
  for (let attempt = 1; ; attempt++) {
    const files = await options.place.list();
    try {
      return { changes: await changesFrom(entry, { ...options, files }), files };
    } catch (error) {
      if (!(error instanceof PieceGone || error instanceof ChangesMissing) || attempt === attempts) throw error;
    }
  }
}

/**
 * The revision that a backup and its changes give for a time; undefined if they cannot be read. The
 * names of pieces do not tell it: a piece that ends after the time may begin after it, too.
 */
export async function revisionAt(
  { place, tool }: Opened,
  keys: KeyRing,
  reach: Reach,
  entry: Entry,
  atMs: number,
): Promise<number | undefined> {
  // Skip the pieces that certainly end before the time.
  const revision = reach.way(entry).findLast(({ timeMs }) => timeMs + nameStepMs <= atMs)?.to ?? entry.revision;
  const scratch = new Scratch(tool.disk);
  try {
    return (await readChanges({ ...entry, revision }, { place, keys, scratch, moment: { atMs } })).changes.revision;
  } catch (error) {
    if (error instanceof BackupError) return undefined;
    throw error;
  } finally {
    scratch.close();
  }
}

/** Reads the changes after a backup, up to the moment selected by the flags. @throws BackupError */
export async function pastOf(inv: Invocation, { place, tool, quiet }: Opened, entry: Entry, keys: KeyRing): Promise<Past> {
  const revision = revisionIn(inv);
  const moment = { revision: inv.flags.given('backup') ? (revision ?? revisionOf(entry)) : revision, atMs: await atMs(inv) };
  const scratch = new Scratch(tool.disk);
  try {
    const { changes, files } = await readChanges(entry, { place, keys, scratch, moment });
    const { timeMs, next } = changes;
    quiet();
    const time = (ms: number): string => new Date(ms).toISOString();
    if (timeMs !== undefined) stderr(`and the changes up to revision ${changes.revision} of ${time(timeMs)}\n`);
    if (next !== undefined && moment.atMs !== undefined) {
      const isUnclear = next.sinceMs !== undefined && next.sinceMs < moment.atMs;
      const when = isUnclear ? `between ${time(next.sinceMs ?? 0)} and ${time(next.timeMs)}` : `at ${time(next.timeMs)}`;
      stderr(
        next.isSealed === true
          ? `changes from revision ${next.revision} on are left out, since they need another key: they were made ${when}\n`
          : `the next change, revision ${next.revision}, was made ${when}${isUnclear ? ', while no changes reached the backup' : ''}\n`,
      );
    }
    if (moment.atMs !== undefined) for (const doubt of clockDoubts(entry, files, changes, moment.atMs)) stderr(`${doubt}\n`);
    const last = new Reach(files).of(entry);
    if (inv.flags.given('backup') && revision === undefined && last > changes.revision)
      stderr(`the changes behind it go on to revision ${last}: --revision=${last} takes them, too\n`);
    const isBackup = changes.revision === revisionOf(entry);
    const content: Past['content'] = (backup) => (isBackup ? backup : new PastStore(backup, changes));
    const line = next === undefined && moment.revision === undefined ? entry.line : undefined;
    const state = line === undefined ? undefined : (await readStates(place, files)).get(line);
    const missing = line === undefined ? undefined : await missingEnd(place, line, state);
    if (missing !== undefined) stderr(`${missing}\n`);
    else if (state !== undefined && moment.atMs !== undefined) {
      // The state tells nothing about changes that end earlier, as after `--keep`. And a run that was
      // killed may have noted its state before it made the backup.
      const untilMs = Math.max(entry.timeMs, state.revision > changes.revision ? (timeMs ?? 0) : state.timeMs);
      if (moment.atMs > untilMs) stderr(`the backup reaches up to ${time(untilMs)}: later changes are not in it\n`);
    }
    return {
      revision: changes.revision,
      isBackup,
      content,
      storeIn: (file) => content(snapshotIn(file)),
      save: async (file, clock, write) => {
        if (!isBackup || file.difference !== undefined) return writeSnapshot(content(snapshotIn(file)), clock, write);
        const piece = Buffer.allocUnsafe(pieceBytes);
        for (let at = 0, n = 0; (n = file.read(piece, at)) > 0; at += n) write(piece.subarray(0, n));
      },
      close: () => scratch.close(),
    };
  } catch (error) {
    scratch.close();
    throw error;
  }
}
