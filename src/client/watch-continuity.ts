/**
 * Detects that a watch's history is gone. A restored cluster accepts a watch that resumes at a revision that it has not
 * reached, and silently skips all changes up to it. The header of a watch response cannot prove that, since its member
 * may only be lagging, but a linearizable read can.
 */
import { KV } from '../api/gen/methods.ts';
import type { CallOptions } from '../wire/channel.ts';
import { EtcdError } from './errors.ts';
import type { CallLayer } from './layers/layer.ts';
import { shareBetweenCopies } from './cross-copy-state.ts';

/** A point in the history of a store. A cluster id of 0 or undefined is unknown. */
export interface StorePosition {
  readonly revision: number;
  readonly clusterId?: bigint | undefined;
}

/** The requests of `findBrokenWatches`, for layers that would reject their responses. */
export const continuityChecks = shareBetweenCopies('continuityChecks', () => new WeakSet<object>());

/** Whether a store at `now` may lack the history up to `seen`. */
export function isContinuityInDoubt(seen: StorePosition, now: StorePosition): boolean {
  const isOtherCluster = Boolean(seen.clusterId && now.clusterId) && seen.clusterId !== now.clusterId;
  return now.revision < seen.revision || isOtherCluster;
}

/**
 * Reads the store's position, and returns the watches that cannot continue from where they are.
 * @param key  any key that the user may read
 * @throws EtcdError
 */
export async function findBrokenWatches<W>(
  connection: CallLayer,
  key: Uint8Array,
  watches: ReadonlyMap<W, StorePosition>,
  options: CallOptions,
): Promise<{ readonly revision: number; readonly term: number | undefined; readonly broken: W[] }> {
  // The filter selects every key, and keeps the leasing layer from answering from its cache.
  const request = { key, countOnly: true, minModRevision: 1 };
  continuityChecks.add(request);
  const isCompacted = (revision: number): Promise<boolean> =>
    connection.call(KV.range, { ...request, revision }, options).then(
      () => false,
      (error: unknown) => error instanceof EtcdError && error.reason === 'compacted',
    );
  const { header: now } = await connection.call(KV.range, request, options);
  const broken: W[] = [];
  for (const [watch, seen] of watches) {
    if (now === undefined || !isContinuityInDoubt(seen, now)) continue;
    // After a restore with `--mark-compacted`, the server itself cancels the watch, with the error that programs expect.
    if (now.revision <= seen.revision || !(await isCompacted(seen.revision + 1))) broken.push(watch);
  }
  return { revision: now?.revision ?? 0, term: now?.raftTerm, broken };
}
