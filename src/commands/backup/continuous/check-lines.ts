/** Reads and checks all changes in a place, for `backup verify`. */
import { type BackupError, placeErrorText } from '../backup-error.ts';
import type { Entry } from '../catalogue.ts';
import type { Place, Stored } from '../place.ts';
import { RestoreGraph } from '../restore-planner.ts';
import { lastPiece, linesIn, readStates } from './line.ts';
import { isPruned, revisionOf } from './reach.ts';
import type { LineState } from './line-state.ts';
import { readWhole } from './past.ts';
import { parsePiece } from './piece.ts';
import { missingEnd, stallText } from './shortfall.ts';

export interface LineCheck {
  readonly isSound: boolean;
  readonly text: string;
}

/**
 * Describes changes that do not follow any listed backup: the run was killed before its first
 * backup was complete, or the entry was lost.
 */
export function loneChanges(files: readonly Stored[], entries: readonly Entry[]): string[] {
  const known = new Set(entries.map((e) => e.line));
  return [...linesIn(files)].flatMap(([line, pieces]) => {
    const [first] = pieces;
    if (first === undefined || known.has(line)) return [];
    const last = lastPiece(pieces)?.to;
    const remedy = `if one lost its .json, add "line": "${line}" to the new one`;
    return [`changes from revision ${first.from} to ${last} cannot be restored: no listed backup leads to them; ${remedy}`];
  });
}

/**
 * Whether a stalled chain no longer matters: its cluster was backed up later, or the backups of
 * another cluster began only afterwards, as after a restore.
 */
function isSuperseded(
  line: string,
  { clusterId, timeMs }: LineState,
  states: ReadonlyMap<string, LineState>,
  entries: readonly Entry[],
): boolean {
  const older = new Set(entries.filter((e) => e.timeMs <= timeMs).map((e) => e.clusterId));
  return (
    [...states].some(([id, state]) => id !== line && state.clusterId === clusterId && state.timeMs > timeMs) ||
    entries.some((e) => e.line !== line && e.timeMs > timeMs && (e.clusterId === clusterId || !older.has(e.clusterId)))
  );
}

/**
 * Returns a line of text for each line that has a base. Treats files that disappear while it reads
 * as removed by `--keep`.
 */
export async function* checkLines(place: Place, files: readonly Stored[], entries: readonly Entry[]): AsyncGenerator<LineCheck, void> {
  const graph = new RestoreGraph(entries, files);
  const states = await readStates(place, files);
  for (const chain of graph.chains) {
    const { bases, segments: pieces } = chain;
    const state = states.get(chain.id);
    const stall = state && stallText(state);
    if (state !== undefined && stall !== undefined) yield { isSound: isSuperseded(chain.id, state, states, entries), text: stall };
    const missing = await missingEnd(place, files, chain.id, state);
    // A copy of a place to which a run writes always lacks some, and can be restored nevertheless.
    if (missing !== undefined) yield { isSound: true, text: missing };
    const windows = graph.windows(chain);
    const [[first], last] = [windows, lastPiece(pieces)?.to];
    if (first === undefined || last === undefined) continue;
    const faults: string[] = [];
    for (const { base, revision: reached } of windows) {
      const next = pieces.find(({ from }) => from > reached + 1);
      if (next === undefined || isPruned(base, reached, bases)) continue;
      const to = Math.min(next.from - 1, ...bases.map(revisionOf).filter((revision) => revision > reached));
      faults.push(`changes from revision ${reached + 1} to ${to} are missing`);
    }
    for (const { name } of pieces)
      try {
        parsePiece(await readWhole(place, name), name);
      } catch (error) {
        if ((await place.stat(name)) !== undefined) faults.push(placeErrorText(error as BackupError));
      }
    const from = isPruned(first.base, first.revision, bases) ? (pieces[0]?.from ?? 0) : 0;
    const text = `changes from revision ${Math.max(from, revisionOf(first.base) + 1)} to ${last}`;
    yield { isSound: faults.length === 0, text: `${text}: ${faults.length === 0 ? 'sound' : faults.join('; ')}` };
  }
}
