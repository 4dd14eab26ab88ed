/** Finds the base and the changes from which a given moment can be restored. */
import { BackupError } from '../backup-error.ts';
import { type Catalogue, type Entry, readCatalogue } from '../catalogue.ts';
import { clusterFlags } from '../choose.ts';
import type { KeyRing } from '../key-ring.ts';
import type { Place, Stored } from '../place.ts';
import { historyId } from '../trace.ts';
import { linesIn } from './line.ts';
import { Changes, type LateChanges, type Moment, PieceDamaged } from './past.ts';
import type { PieceName } from './piece.ts';
import { isPruned, nextAfter, Reach, revisionOf, wayFrom } from './reach.ts';
import type { Scratch } from './scratch.ts';

/** Whether a backup still contains the state at an earlier revision. */
const hasHistory = (e: Entry, revision: number): boolean => e.revision > revision && e.trace !== undefined && e.trace.compacted <= revision;

/** Whether a backup cannot be restored without this file. */
export const needs = ({ name, since }: Entry, file: string): boolean => name === file || since === file;

const furthest = (pieces: readonly PieceName[], revision: number): number => pieces.at(-1)?.to ?? revision;

export interface BaseOf {
  readonly base: Entry;
  /**
   * A backup of another history with the same cluster id that leads to the revision as well. There,
   * the revision may be another state.
   */
  readonly other: Entry | undefined;
  /** A later backup of the same history that still has the revision, and so needs no changes. */
  readonly later: Entry | undefined;
}

/**
 * Chooses the base for restoring a revision: the last one before the revision whose changes lead to
 * it. If there is none, the first later one that still has the history of that revision. Backups of
 * corrupt members are used only if there is no other.
 * @throws BackupError if there is no such backup
 */
export function baseOf({ entries }: Catalogue, files: readonly Stored[], revision: number, clusterId: string): BaseOf {
  const reach = new Reach(files);
  const ofCluster = entries.filter((e) => clusterId === '' || e.clusterId === clusterId);
  const leadsThere = (e: Entry): boolean => reach.leadsTo(revision, e);
  const bestOf = (of: readonly Entry[]): Entry | undefined => of.find(leadsThere) ?? of.findLast((e) => hasHistory(e, revision));
  // Try the newest history first. A restored cluster uses the same revisions again.
  const histories = [...new Set(ofCluster.map(historyId))].map((id) => ofCluster.filter((e) => historyId(e) === id));
  const bases = histories.flatMap((of) => bestOf(of.filter((e) => e.corrupt !== true)) ?? bestOf(of) ?? []);
  const [base] = bases;
  if (base === undefined)
    throw new BackupError(`no backup leads to revision ${revision}`, '`backup list` shows which revisions can be restored');
  if (bases.some((e) => e.clusterId !== base.clusterId))
    throw new BackupError(`backups of several clusters lead to revision ${revision}`, `choose one: ${clusterFlags(bases)}`);
  // The user may mean a cluster whose backups do not lead there.
  if (ofCluster.some((e) => e.clusterId !== base.clusterId))
    throw new BackupError(
      `the place has backups of several clusters, and only those of one lead to revision ${revision}`,
      `if you mean that one, give ${clusterFlags(bases)}`,
    );
  const later = ofCluster.findLast(
    (e) => e !== base && historyId(e) === historyId(base) && e.corrupt !== true && (e.revision === revision || hasHistory(e, revision)),
  );
  return { base, other: bases.find((e) => e !== base && leadsThere(e)), later };
}

/**
 * Finds another base from which the same state can be restored, for use if this one is damaged.
 * @param damaged  the file that is damaged: this backup, or the whole one that it needs
 */
export async function otherWay(place: Place, { name, line, corrupt }: Entry, revision: number, damaged = name): Promise<Entry | undefined> {
  if (line === undefined) return undefined;
  const files = await place.list();
  const reach = new Reach(files);
  const others = (await readCatalogue(place, files)).entries.filter(
    (e) => e.line === line && e.name !== name && !needs(e, damaged) && e.revision < revision,
  );
  return others.find((e) => reach.leadsTo(revision, e) && (corrupt === true || e.corrupt !== true));
}

/**
 * Selects the pieces needed for a moment. Later ones may be numerous or damaged, so they are not
 * read.
 * @param way  consecutive pieces after the backup
 */
function neededFor(way: readonly PieceName[], entry: Entry, { revision, atMs }: Moment): readonly PieceName[] {
  if (revision !== undefined) return revision > entry.revision ? way.filter((piece) => piece.from <= revision) : [];
  if (atMs === undefined) return way;
  const next = nextAfter(way, entry, atMs);
  // The name of a piece contains the time of its last change. Read one more piece, since the clock
  // may have been set back after the next change.
  return next < 0 ? way : way.slice(0, next + 2);
}

/**
 * Returns the first piece that cannot be reached from the backup although it is needed. Changes
 * before it are missing or damaged.
 * @param reached  the last revision that can be reached
 * @param others  other bases of the line
 */
function outOfReach(
  entry: Entry,
  pieces: readonly PieceName[],
  reached: number,
  others: readonly Entry[],
  { atMs }: Moment,
): PieceName | undefined {
  const beyond = pieces.find((piece) => piece.to > reached);
  const later = others.map(revisionOf).filter((revision) => revision > reached);
  if (beyond === undefined || (atMs === undefined && later.length > 0)) return undefined;
  // Pieces that `--keep` removed are no gap: a later base contains their changes, and the next
  // piece continues from it.
  const continues = beyond.from > reached + 1 && later.some((revision) => revision >= beyond.from - 1 && revision < beyond.to);
  return continues && isPruned(entry, reached, others) ? undefined : beyond;
}

/** In how many pieces after the moment the TTLs of its leases are looked for. */
const furtherMax = 3;

/**
 * How often the changes are read again, since another run knows their times better. Each attempt
 * reads all pieces.
 */
const exactAttempts = 3;

/** The names of the pieces that one run wrote after it had not followed the cluster for a while. */
function latePieces(pieces: readonly PieceName[], all: readonly LateChanges[]): Set<string> {
  const names = new Set<string>();
  for (const { piece, until } of all) {
    let next = pieces.find(({ name }) => name === piece);
    while (next !== undefined) {
      const { name, to, timeMs } = next;
      names.add(name);
      next = to < until ? pieces.find((one) => one.from === to + 1 && one.timeMs >= timeMs) : undefined;
    }
  }
  return names;
}

/** Changes that lead to the wanted moment are damaged or missing. */
export class ChangesBroken extends BackupError {
  readonly what: string;
  /** The last revision before them, which can be restored. */
  readonly reached: number;

  constructor(what: string, entry: Entry, reached: number) {
    super(what, `the last moment before is --backup=${entry.name} --revision=${reached}`);
    this.what = what;
    this.reached = reached;
  }
}

/** The changes are not in the list of files that was read. A running backup may have merged them. */
export class ChangesMissing extends ChangesBroken {}

export interface ChangesOptions {
  readonly place: Place;
  readonly files: readonly Stored[];
  readonly keys: KeyRing;
  readonly scratch: Scratch;
  readonly moment: Moment;
}

/**
 * Returns the changes to apply to a backup, or how much of the backup to leave out. @throws
 * BackupError if the wanted moment cannot be restored from it
 */
export async function changesFrom(entry: Entry, { files, moment, ...rest }: ChangesOptions): Promise<Changes> {
  const { revision } = moment;
  const base = revisionOf(entry);
  if (revision !== undefined && revision < base && !hasHistory(entry, revision))
    throw new BackupError(
      `${entry.name} does not have revision ${revision} any more: it was compacted`,
      '--revision without --backup looks for another one that has it',
    );
  const pieces = entry.line === undefined ? [] : (linesIn(files).get(entry.line) ?? []);
  const damaged = new Map<string, PieceDamaged>();
  let inexact: ReadonlySet<string> = new Set();
  const wayNow = (): PieceName[] =>
    wayFrom(
      entry,
      pieces.filter(({ name }) => !damaged.has(name)),
      inexact,
    );
  for (let attempt = 1; ;) {
    const way = wayNow();
    const reached = furthest(way, base);
    const needed = neededFor(way, entry, moment);
    const further = way.slice(needed.length, needed.length + furtherMax);
    const changes = await Changes.read({ ...rest, moment, base, sinceMs: entry.timeMs, pieces: needed, further, inexact }).catch(
      (error: unknown) => {
        if (error instanceof PieceDamaged) return error;
        throw error;
      },
    );
    if (changes instanceof PieceDamaged) {
      // Try again without this piece, since another run may have written the same changes.
      damaged.set(changes.piece, changes);
      continue;
    }
    // The revision alone decides what to restore, so times do not matter.
    if (revision === undefined && changes.late.length > 0 && attempt++ < exactAttempts) {
      inexact = new Set([...inexact, ...latePieces(pieces, changes.late)]);
      if (wayNow().some(({ name }, i) => name !== way[i]?.name)) continue;
    }
    if (revision === undefined ? changes.next !== undefined : changes.revision === revision) return changes;
    const [fault] = damaged.values();
    if (revision !== undefined)
      throw fault === undefined
        ? new BackupError(`${entry.name} and the changes behind it lead to revision ${changes.revision} only`)
        : new ChangesBroken(fault.message, entry, reached);
    if (pieces.every((piece) => piece.to <= reached)) return changes;
    const others = (await readCatalogue(rest.place, files)).entries.filter((e) => e.line === entry.line);
    const beyond = outOfReach(entry, pieces, reached, others, moment);
    if (beyond === undefined) return changes;
    if (fault !== undefined) throw new ChangesBroken(fault.message, entry, reached);
    throw new ChangesMissing(
      `changes from revision ${reached + 1} to ${beyond.from - 1} are missing in ${rest.place.name}`,
      entry,
      reached,
    );
  }
}
