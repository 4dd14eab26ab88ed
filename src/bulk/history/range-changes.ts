/** Streams the changes of a key range that the cluster still has. */
import { errors, RpcError } from '../../api/status.ts';
import type { Client } from '../../client/client.ts';
import type { KeyRange } from '../../client/pages.ts';
import { type ChangeVisitor, forEachHistoryEvent } from '../key-history.ts';

/**
 * Visits the changes from revision `from` to `to`, oldest first. Begins after the compaction if `from` is compacted.
 * @returns the revision of that compaction, or 0
 * @throws RpcError if a compaction overtakes the read, which would leave a gap
 */
export async function forEachRetainedChange(
  client: Client,
  range: KeyRange,
  span: { readonly from: number; readonly to: number; readonly timeoutMs: number },
  visit: ChangeVisitor,
): Promise<number> {
  let hasVisited = false;
  let compacted = 0;
  for (let { from } = span; from <= span.to; from = compacted + 1) {
    const found = await forEachHistoryEvent(client, range, { ...span, from }, (change) => {
      hasVisited = true;
      return visit(change);
    });
    if (found === undefined) break;
    if (hasVisited) throw new RpcError(errors.compacted);
    compacted = found;
  }
  return compacted;
}
