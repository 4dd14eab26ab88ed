/** Finds the periods in which every moment can be restored: a backup and all changes after it. */
import type { Entry } from '../catalogue.ts';
import type { Place, Stored } from '../place.ts';
import { RestoreGraph } from '../restore-planner.ts';
import { readStates } from './line.ts';
import { revisionOf } from './reach.ts';

export interface Span {
  readonly clusterId: string;
  readonly line: string;
  /** First and last revision, both included, and their times. */
  readonly from: number;
  readonly to: number;
  readonly since: string;
  /** Until this time, there were no further changes. */
  readonly until: string;
  /** Why the run does not get later changes. */
  readonly fault?: string;
}

/** Sorted from oldest to newest. @param entries  entries of the catalogue */
export async function spansIn(place: Place, files: readonly Stored[], entries: readonly Entry[]): Promise<Span[]> {
  const graph = new RestoreGraph(entries, files);
  const states = await readStates(place, files);
  const spans = graph.chains.flatMap((chain) => {
    const state = states.get(chain.id);
    if (state === undefined) return [];
    return graph.windows(chain).map(({ base, revision: to, timeMs }): Span => {
      const { fault, timeMs: endMs } = to === state.revision ? state : { fault: undefined, timeMs };
      const until = new Date(Math.max(base.timeMs, endMs)).toISOString();
      return { clusterId: base.clusterId, line: chain.id, from: revisionOf(base), to, since: base.time, until, ...(fault && { fault }) };
    });
  });
  return spans.sort((a, b) => (a.since < b.since ? -1 : 1));
}

export const spanText = ({ clusterId, from, to, since, until, fault }: Span): string =>
  `any moment from ${since} (revision ${from}) to ${until} (revision ${to}), cluster ${clusterId}${fault === undefined ? '' : `; ${fault}`}`;
