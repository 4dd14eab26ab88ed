/** Finds the keys that a restricted user may read, with calls that every user may make about itself. */
import { Permission_Type as PermissionType, type Permission } from '../../api/gen/authpb.ts';
import { Auth } from '../../api/gen/methods.ts';
import { isAllKeys, type KeyRange } from '../../api/key-range-text.ts';
import { effectivePermissions } from '../../api/role-permissions.ts';
import { compareBytes, isUnboundedRangeEnd, keyAfter } from '../../base/bytes.ts';
import { findRpcErrorCause, type RpcCaller } from '../txn-splitter.ts';

/** Sorted and disjoint, each with an end. Undefined if the user may read all keys, or the cluster does not tell. */
export async function fetchReadableRanges(
  caller: Pick<RpcCaller, 'call'>,
  name: string,
): Promise<KeyRange[] | undefined> {
  try {
    const { roles } = await caller.call(Auth.userGet, { name });
    if (roles.includes('root')) return undefined;
    // Users and roles remain while authentication is off.
    const [{ enabled }, found] = await Promise.all([
      caller.call(Auth.authStatus, {}),
      Promise.all(
        roles.map(async (role) => effectivePermissions(role, (await caller.call(Auth.roleGet, { role })).perm)),
      ),
    ]);
    const ranges = mergeReadGrants(found.flat());
    return enabled && !ranges.some(isAllKeys) ? ranges : undefined;
  } catch (error) {
    if (findRpcErrorCause(error) === undefined) throw error;
    return undefined;
  }
}

/** Whether a range's end lies before a key. */
const endsBefore = (end: Uint8Array, key: Uint8Array): boolean =>
  !isUnboundedRangeEnd(end) && compareBytes(end, key) < 0;

/** Whether `a` is an earlier end of a range than `b`. */
const isEarlierEnd = (a: Uint8Array, b: Uint8Array): boolean =>
  isUnboundedRangeEnd(b) ? !isUnboundedRangeEnd(a) : endsBefore(a, b);

const hasKeys = ({ key, rangeEnd }: KeyRange): boolean =>
  isUnboundedRangeEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0;

export function mergeReadGrants(grants: readonly Permission[]): KeyRange[] {
  const ranges = grants
    .filter(({ permType }) => permType !== PermissionType.WRITE)
    .map(({ key, rangeEnd }) => ({ key, rangeEnd: rangeEnd.length === 0 ? keyAfter(key) : rangeEnd }))
    .filter(hasKeys)
    .sort((a, b) => compareBytes(a.key, b.key));
  const merged: typeof ranges = [];
  for (const range of ranges) {
    const last = merged.at(-1);
    if (last === undefined || endsBefore(last.rangeEnd, range.key)) merged.push(range);
    else if (isEarlierEnd(last.rangeEnd, range.rangeEnd)) last.rangeEnd = range.rangeEnd;
  }
  return merged;
}

/** Whether one of the ranges contains all of `inner`. */
export const coversRange = (ranges: readonly KeyRange[], inner: KeyRange): boolean =>
  ranges.some(({ key, rangeEnd }) => compareBytes(key, inner.key) <= 0 && !isEarlierEnd(rangeEnd, inner.rangeEnd));

/** The parts of the ranges that lie within `bounds`. */
export const clipRanges = (ranges: readonly KeyRange[], bounds: KeyRange): KeyRange[] =>
  ranges
    .map(({ key, rangeEnd }) => ({
      key: compareBytes(key, bounds.key) < 0 ? bounds.key : key,
      rangeEnd: isEarlierEnd(bounds.rangeEnd, rangeEnd) ? bounds.rangeEnd : rangeEnd,
    }))
    .filter(hasKeys);
