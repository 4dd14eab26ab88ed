/** Finds out up to which revision a cluster is compacted. Neither a watch nor a member's status reports that. */
import { KV } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import type { Client } from '../../client/client.ts';
import { etcdErrorName } from '../../client/errors.ts';

/** When the cluster was at `revision`, it had been compacted up to `compacted`. */
export interface ObservedCompaction {
  readonly compacted: number;
  readonly revision: number;
}

/**
 * Returns the revision to which a store restored at `revision` should be compacted. Returns 0 (no compaction) unless
 * the compaction had been observed by `revision`.
 */
export const compactRevisionForRestore = (compaction: ObservedCompaction | undefined, revision: number): number =>
  compaction !== undefined && compaction.revision <= revision ? compaction.compacted : 0;

/**
 * Checks whether the cluster was compacted beyond revision `known`. Costs one single-key read, plus a binary search
 * with such reads if it was.
 * @param known  the last known compaction revision, at least 1
 * @returns undefined if there is no later compaction
 * @throws RpcError
 */
export async function detectCompaction(
  client: Client,
  timeoutMs: number,
  known: number,
): Promise<ObservedCompaction | undefined> {
  /** Reads at `revision` and returns the cluster's current revision, or undefined if `revision` is compacted. */
  const read = async (revision: number): Promise<number | undefined> => {
    try {
      return (
        (await client.call(KV.range, { key: utf8Bytes('health'), countOnly: true, revision }, { timeoutMs })).header
          ?.revision ?? 0
      );
    } catch (error) {
      if (error instanceof RpcError && etcdErrorName(error.status) === 'compacted') return undefined;
      throw error;
    }
  };
  if ((await read(known)) !== undefined) return undefined;
  const revision = (await read(0)) ?? 0;
  let [compactedRevision, readable] = [known, revision];
  while (readable - compactedRevision > 1) {
    const middle = Math.floor((compactedRevision + readable) / 2);
    if ((await read(middle)) === undefined) compactedRevision = middle;
    else readable = middle;
  }
  return readable > known ? { compacted: readable, revision } : undefined;
}
