/** Opens what `--at`, `--revision` and `--backup` select: gathers the catalog, asks the planner, and reads the changes. */
import type { Invocation } from '../cli/invocation.ts';
import { badArgs } from '../process/exit.ts';
import { stderr } from '../process/output.ts';
import { BackupError } from './backup-error.ts';
import type { Entry } from './catalogue.ts';
import { compactedAt } from './continuous/compactions.ts';
import { readState } from './continuous/line.ts';
import type { LineState } from './continuous/line-state.ts';
import { ChangesBroken, readChanges } from './continuous/moment.ts';
import type { Changes, Moment } from './continuous/past.ts';
import { revisionOf } from './continuous/reach.ts';
import { Scratch } from './continuous/scratch.ts';
import { clockDoubts, missingEnd, stallText } from './continuous/shortfall.ts';
import type { KeyRing } from './key-ring.ts';
import { atMs, type Opened } from './open-place.ts';
import type { Place, Stored } from './place.ts';
import { adviseOnPlan, findDetour, newerLeftOut } from './restore-advice.ts';
import { planRestore, RestoreGraph, type RestorePlan, type RestoreTarget } from './restore-planner.ts';

/** A backup, and the changes from it to the selected moment. */
export interface RestorePoint {
  readonly entry: Entry;
  readonly changes: Changes;
  /** Up to this revision, the cluster was compacted at that moment; 0 if the backup itself tells. */
  readonly compacted: number;
  /** The highest revision that the cluster is known to have reached; undefined if it may have gone on unrecorded. */
  readonly seenRevision: number | undefined;
  close(): void;
}

async function parseTarget(inv: Invocation): Promise<RestoreTarget> {
  const { flags } = inv;
  for (const other of ['revision', 'backup'])
    if (flags.given('at') && flags.given(other)) throw badArgs(`--at and --${other} cannot be given together`);
  const revision = flags.given('revision') ? flags.int('revision') : undefined;
  if (revision !== undefined && revision < 1) throw badArgs('--revision is a number from 1 on');
  return { revision, atMs: await atMs(inv), clusterId: flags.string('cluster-id') };
}

/**
 * Prints which backup it takes, and what else the user should know.
 * @param prepare  throws if the restore cannot work, before gigabytes are downloaded
 * @throws BackupError
 */
export async function openRestorePoint(
  inv: Invocation,
  { backups, place, tool, quiet }: Opened,
  keys: KeyRing,
  prepare?: (longest: RestorePlan) => Promise<void>,
): Promise<RestorePoint> {
  const target = await parseTarget(inv);
  const name = inv.flags.string('backup');
  const named = name === '' ? undefined : await backups.namedEntry(place, name);
  // A backup without a chain needs no other file, however many there are.
  const files = named !== undefined && named.line === undefined ? [] : await place.list();
  const catalogue = named === undefined ? await backups.readCatalogue(place, files) : { entries: [named], problems: [] };
  for (const problem of catalogue.problems) stderr(`left out: ${problem}\n`);
  if (named === undefined) for (const text of backups.loneChanges(files, catalogue.entries)) stderr(`${text}\n`);
  const graph = new RestoreGraph(catalogue.entries, files, Date.now() + backups.clocksDifferMs);
  let [plan, ...others] = named === undefined ? planRestore(graph, target, place.name) : [graph.pathFrom(named)];
  const moment = { atMs: target.atMs, revision: target.revision ?? (named && revisionOf(named)) };
  const scratch = new Scratch(tool.disk);
  const read = (): ReturnType<typeof readChanges> => readChanges(plan.base, { place, files, keys, scratch, moment });
  const announce = (): void => {
    const { base } = plan;
    const newer = target.revision === undefined ? newerLeftOut(catalogue, base, target.atMs) : [];
    quiet();
    for (const line of [
      `taking ${base.name} of ${base.time}, revision ${base.revision}`,
      ...newer,
      ...adviseOnPlan(graph, target, base, others),
    ])
      stderr(`${line}\n`);
  };
  try {
    keys.check(plan.base);
    await prepare?.(graph.pathFrom(plan.base));
    let found = await read().catch((error: unknown) => {
      announce();
      throw error;
    });
    // Changes that were read after an outage have the time of their arrival. A backup that was made
    // during the outage has them earlier.
    const [newer] = others;
    if (target.atMs !== undefined && isLaterState(newer, plan, found.changes)) {
      // What that chain has beyond this backup was made after the target, so it is no alternative.
      const { line } = plan.base;
      [plan, others] = [newer, others.slice(1).filter(({ base }) => base.line !== line)];
      keys.check(plan.base);
      found = await read();
    }
    announce();
    const { base: entry } = plan;
    const { changes } = found;
    const state = entry.line === undefined ? undefined : await readState(place, found.files, entry.line);
    for (const line of await describeChanges(place, { entry, state, ...found }, moment)) stderr(`${line}\n`);
    if (named !== undefined && target.revision === undefined && plan.revision > changes.revision)
      stderr(`the changes behind it go on to revision ${plan.revision}: --revision=${plan.revision} takes them, too\n`);
    const compacted = changes.revision > entry.revision ? Math.max(changes.compacted, compactedAt(state?.compaction, changes.revision)) : 0;
    const reached = graph.entries.filter((e) => e.clusterId === entry.clusterId).map((e) => graph.pathFrom(e).revision);
    const seen = Math.max(state?.revision ?? 0, ...reached);
    const seenRevision = seen > changes.revision || (state !== undefined && state.fault === undefined) ? seen : undefined;
    return { entry, changes, compacted, seenRevision, close: () => scratch.close() };
  } catch (error) {
    scratch.close();
    const isBroken = error instanceof ChangesBroken;
    if (!(error instanceof BackupError) || !(isBroken || !keys.fits(plan.base))) throw error;
    // For a time, the newest backup is the best that needs none of these changes.
    const revision = target.revision ?? revisionOf(others[0]?.base ?? plan.base);
    const isUsable = (e: Entry): boolean =>
      e.revision >= revision && (isBroken ? revision > error.reached : keys.fits(e) && e.timeMs > plan.base.timeMs);
    const detour = findDetour(graph, plan.base, revision, isUsable);
    if (detour === undefined) throw error;
    throw new BackupError(error.message, `a later backup does not need that file: --backup=${detour.name} --revision=${revision}`, {
      cause: error,
    });
  }
}

const isLaterState = (newer: RestorePlan | undefined, plan: RestorePlan, changes: Changes): newer is RestorePlan =>
  newer !== undefined && newer.base.corrupt !== true && newer.base.timeMs > plan.base.timeMs && newer.revision > changes.revision;

/** Says which changes are applied, and why they may not be exactly those that the user wants. */
async function describeChanges(
  place: Place,
  {
    entry,
    changes,
    state,
    files,
  }: Pick<RestorePoint, 'entry' | 'changes'> & { readonly state: LineState | undefined; readonly files: readonly Stored[] },
  { atMs, revision }: Moment,
): Promise<string[]> {
  const { timeMs, next } = changes;
  const time = (ms: number): string => new Date(ms).toISOString();
  const lines = timeMs === undefined ? [] : [`and the changes up to revision ${changes.revision} of ${time(timeMs)}`];
  if (next !== undefined && atMs !== undefined) {
    const isUnclear = next.sinceMs !== undefined && next.sinceMs < atMs;
    const when = isUnclear ? `between ${time(next.sinceMs ?? 0)} and ${time(next.timeMs)}` : `at ${time(next.timeMs)}`;
    lines.push(
      next.isSealed === true
        ? `changes from revision ${next.revision} on are left out, since they need another key: they were made ${when}`
        : `the next change, revision ${next.revision}, was made ${when}${isUnclear ? ', while no changes reached the backup' : ''}`,
    );
  }
  if (atMs !== undefined) lines.push(...clockDoubts(entry, files, changes, atMs));
  const stall = state !== undefined && changes.revision >= state.revision ? stallText(state) : undefined;
  if (stall !== undefined) lines.push(`warning: ${stall}`);
  if (entry.line === undefined || next !== undefined || revision !== undefined) return lines;
  const missing = await missingEnd(place, files, entry.line, state);
  if (missing !== undefined || state === undefined) return [...lines, missing ?? ''];
  // The state tells nothing about changes that end earlier, as after `--keep`. And a run that was
  // killed may have noted its state before it made the backup.
  const untilMs = Math.max(entry.timeMs, state.revision > changes.revision ? (timeMs ?? 0) : state.timeMs);
  if (atMs !== undefined && atMs > untilMs) lines.push(`the backup reaches up to ${time(untilMs)}: later changes are not in it`);
  return lines;
}
