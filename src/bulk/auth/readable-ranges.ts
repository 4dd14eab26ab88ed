/** Finds the keys that a restricted user may read. */
import { mergeGrants } from '../../api/granted-ranges.ts';
import { isAllKeys, type KeyRange } from '../../api/key-range-text.ts';
import { fetchGrants } from '../../client/grants.ts';
import { findRpcErrorCause, type RpcCaller } from '../txn-splitter.ts';

/** Sorted and disjoint, each with an end. Undefined if the user may read all keys, or the cluster does not tell. */
export async function fetchReadableRanges(
  caller: Pick<RpcCaller, 'call'>,
  name: string,
): Promise<KeyRange[] | undefined> {
  try {
    const grants = await fetchGrants(caller, name);
    const ranges = grants && mergeGrants(grants, 'read');
    return ranges?.some(isAllKeys) ? undefined : ranges;
  } catch (error) {
    if (findRpcErrorCause(error) === undefined) throw error;
    return undefined;
  }
}
