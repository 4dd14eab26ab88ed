/** Finds out whether an undo needs `--include-leased`. The history does not show the lease of a replaced version. */
import type { DeletionRun } from '../../../bulk/history/entries.ts';
import { isLockKey } from '../../../bulk/lock-key.ts';
import { BatchedKeyReader, findEtcdErrorName } from '../../../bulk/txn-splitter.ts';
import type { KeyRange } from '../../../client/pages.ts';
import type { CommandInvocation } from '../../cli/invocation.ts';
import { readRangeInParts } from '../../kv/range-parts.ts';

/** A single deletion always gets the flag, since it may be too large to read for a hint. */
export const needsLeasedKeys = async (inv: CommandInvocation, range: KeyRange, run: DeletionRun): Promise<boolean> =>
  (run.from === run.to && !run.isMove) || run.hasLeases === true || replacedLeasedKey(inv, range, run);

/**
 * Whether the revisions `[from, to]` deleted or overwrote a key of the range that had a lease, and is no lock's.
 * @param range  with `keys`, only those are read
 */
export async function replacedLeasedKey(
  inv: CommandInvocation,
  { keys, ...range }: KeyRange & { readonly keys?: readonly Uint8Array[] | undefined },
  { from, to }: Record<'from' | 'to', number>,
): Promise<boolean> {
  const reader = { client: await inv.client(), timeoutMs: inv.commandTimeoutMs, isScan: true };
  try {
    const parts =
      keys === undefined
        ? readRangeInParts(reader, { ...range, revision: from - 1 })
        : [{ kvs: (await new BatchedKeyReader(inv, from - 1).find(keys)).filter((kv) => kv !== undefined) }];
    for await (const { kvs } of parts) {
      const leased = kvs.filter((kv) => kv.lease !== 0n && !isLockKey(kv));
      if (leased.length === 0) continue;
      const later = await new BatchedKeyReader(inv, to).find(leased.map(({ key }) => key));
      if (leased.some(({ modRevision }, i) => later[i]?.modRevision !== modRevision)) return true;
    }
  } catch (error) {
    // The undo then fails too, and says why.
    if (findEtcdErrorName(error) !== 'compacted') throw error;
  }
  return false;
}
