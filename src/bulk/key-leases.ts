/** Finds the leases of listed keys without downloading their values. */
import { RangeRequest_SortTarget as SortTarget } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, keyAfter } from '../base/bytes.ts';
import type { KeyRange } from '../client/pages.ts';
import { compare } from '../client/txn.ts';
import { isLockKey } from './lock-key.ts';
import { mapWithConcurrency } from './map-concurrently.ts';
import { BatchedKeyReader, type RpcCaller, TxnSplitter } from './txn-splitter.ts';

/** A member reads the values of a request's keys, and holds them all in memory to sort them. */
const comparedKeysMax = 1000;
const sortedKeysMax = 200;
const callsMax = 4;

interface ListedKey {
  readonly kv: KeyValue;
  /** Its index in the page. */
  readonly position: number;
}

const splitKeys = (kvs: readonly ListedKey[], size: number): ListedKey[][] =>
  Array.from({ length: Math.ceil(kvs.length / size) }, (_, i) => kvs.slice(i * size, (i + 1) * size));

/**
 * Completes keys of a keys-only read with their leases, and those that are named like a lock's with their values. Keys that
 * were deleted meanwhile are left out. The listed revisions are kept, so that a guarded write still notices a change.
 * @param page  consecutive keys, in ascending order
 * @param isWanted  selects the keys to return
 * @param revision  0 for the newest
 */
export async function addLeases(
  caller: RpcCaller,
  page: readonly KeyValue[],
  isWanted: (kv: KeyValue) => boolean = () => true,
  revision = 0,
): Promise<KeyValue[]> {
  const wanted = page.flatMap((kv, position) => (isWanted(kv) ? { kv, position } : []));
  const splitter = new TxnSplitter();
  const complete: KeyValue[] = [];
  const read = (some: readonly ListedKey[]): Promise<KeyValue[]> => readLeases(caller, splitter, some, revision);
  for (const part of splitKeys(wanted, comparedKeysMax)) {
    if (await isUnleased(caller, splitter, part)) complete.push(...part.map(({ kv }) => kv));
    else complete.push(...(await mapWithConcurrency(splitKeys(part, sortedKeysMax), callsMax, read)).flat());
  }
  return complete;
}

/** The ranges of consecutive keys. One range over all would make the member read the values between them. */
function findRanges(listed: readonly ListedKey[]): KeyRange[] {
  const ranges: KeyRange[] = [];
  for (const [i, { kv, position }] of listed.entries()) {
    const continued = listed[i - 1]?.position === position - 1 ? ranges.pop() : undefined;
    ranges.push({ key: continued?.key ?? kv.key, rangeEnd: keyAfter(kv.key) });
  }
  return ranges;
}

/** Whether the ranges of the keys still have that many, and none of them has a lease. */
async function isUnleased(caller: RpcCaller, splitter: TxnSplitter, listed: readonly ListedKey[]): Promise<boolean> {
  let count = 0;
  let hasLease = false;
  await splitter.each(findRanges(listed), async (ranges) => {
    if (hasLease) return;
    const { succeeded, responses } = await caller.call(KV.txn, {
      compare: ranges.map((range) => ({ ...compare.lease(range.key, '=', 0n), ...range })),
      success: ranges.map((range) => ({ requestRange: { ...range, countOnly: true } })),
    });
    hasLease = !succeeded;
    for (const { responseRange } of responses) count += responseRange?.count ?? 0;
  });
  return !hasLease && count === listed.length;
}

async function readLeases(
  caller: RpcCaller,
  splitter: TxnSplitter,
  listed: readonly ListedKey[],
  revision: number,
): Promise<KeyValue[]> {
  const found: KeyValue[][] = [];
  await splitter.each(findRanges(listed), async (ranges) => {
    // Since etcd 3.7, a keys-only read has leases only if it is sorted by value.
    const success = ranges.map((range) => ({
      requestRange: { ...range, keysOnly: true, sortTarget: SortTarget.VALUE, revision },
    }));
    const { responses } = await caller.call(KV.txn, { success });
    found.push(...responses.map(({ responseRange }) => responseRange?.kvs ?? []));
  });
  const kvs = found.flat();
  const current = new Map<string, KeyValue | undefined>(kvs.map((kv) => [bytesToLatin1(kv.key), kv]));
  const lockKeys = kvs.filter(isLockKey).map(({ key }) => key);
  const withValues = await new BatchedKeyReader(caller, revision).find(lockKeys);
  lockKeys.forEach((key, i) => current.set(bytesToLatin1(key), withValues[i]));
  return listed.flatMap(({ kv }) => {
    const now = current.get(bytesToLatin1(kv.key));
    return now === undefined ? [] : { ...kv, lease: now.lease, value: now.value };
  });
}
