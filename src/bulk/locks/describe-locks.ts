/** Works out who holds each lock and who waits for it, for the commands and the console. */
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../api/gen/etcdserverpb.ts';
import { KV, Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1, compareBytes, latin1ToBytes, prefixEnd } from '../../base/bytes.ts';
import type { KeyRange } from '../../client/pages.ts';
import { fetchRevisionTimesAndUsers } from '../../client/revision-metadata.ts';
import { hasLockLikeName, countLockHolders, isSharedLockKey, parseLockName } from '../lock-key.ts';
import { mapWithConcurrency } from '../map-concurrently.ts';
import { appendSlash } from '../prefix-checks.ts';
import { findEtcdErrorName, findRpcErrorCause, type RpcCaller } from '../txn-splitter.ts';
import { lockCallsMax } from './find-lock-keys.ts';

export interface LockParticipant {
  readonly kv: KeyValue;
  /** The lease's remaining seconds; -1 if there is none. */
  readonly ttl: number;
  /** When it joined the queue or, if known for the only holder, when it got the lock. etcd records no times. */
  readonly since: Date | undefined;
  readonly user: string;
}

export interface LockState {
  readonly name: Uint8Array;
  /** How many participants at the front hold the lock; undefined if a semaphore's limit is unknown. */
  readonly holding: number | undefined;
  /** Oldest first; never empty. */
  readonly queue: readonly LockParticipant[];
}

/**
 * Groups keys into locks, sorted by name.
 * @param suspected  a lock that is checked for a leftover key, even if nobody queues for it
 */
export async function describeLocks(
  caller: RpcCaller,
  keys: readonly KeyValue[],
  suspected?: Uint8Array,
): Promise<LockState[]> {
  const queues = new Map<string, KeyValue[]>(suspected === undefined ? [] : [[bytesToLatin1(suspected), []]]);
  for (const kv of keys.toSorted((a, b) => a.createRevision - b.createRevision)) {
    const name = parseLockName(kv);
    if (name === undefined) continue;
    const queue = queues.get(bytesToLatin1(name)) ?? [];
    queues.set(bytesToLatin1(name), queue);
    queue.push(kv);
  }
  const locks = await mapWithConcurrency([...queues], lockCallsMax, ([name, queue]) =>
    inspectQueue(caller, latin1ToBytes(name), queue),
  );
  const all = locks.flatMap(({ queue }) => queue);
  const leases = [...new Set(all.map(({ lease }) => lease))].filter((lease) => lease !== 0n);
  const ttls = new Map(
    await mapWithConcurrency(
      leases,
      lockCallsMax,
      async (ID) => [ID, (await caller.call(Lease.leaseTimeToLive, { ID })).TTL] as const,
    ),
  );
  const changedKeys = new Map(all.map((kv) => [kv.createRevision, kv.key]));
  for (const { handover } of locks) if (handover !== undefined) changedKeys.set(handover.revision, handover.key);
  const written = await fetchRevisionTimesAndUsers(
    caller,
    (revision) => changedKeys.get(revision) as Uint8Array,
    [...changedKeys.keys()],
    { timeoutMs: caller.commandTimeoutMs },
  ).catch((error: unknown) => {
    // The list is still useful without times.
    if (findRpcErrorCause(error) === undefined) throw error;
    return undefined;
  });
  return locks
    .filter(({ queue }) => queue.length > 0)
    .sort((a, b) => compareBytes(a.name, b.name))
    .map(({ name, queue, handover }) => ({
      name,
      holding: countLockHolders(queue.map(({ key }) => key)),
      queue: queue.map((kv, i) => ({
        kv,
        ttl: ttls.get(kv.lease) ?? -1,
        since: written?.get(i === 0 && handover !== undefined ? handover.revision : kv.createRevision)?.time,
        user: written?.get(kv.createRevision)?.user ?? '',
      })),
    }));
}

/** The deletion of the last key that was ahead of the holder's. */
interface Handover {
  readonly key: Uint8Array;
  readonly revision: number;
}

interface InspectedQueue {
  readonly name: Uint8Array;
  readonly queue: readonly KeyValue[];
  readonly handover?: Handover | undefined;
}

/** An exclusive lock belongs to the oldest key under its name, even if that is a leftover or an unrelated key. */
async function inspectQueue(caller: RpcCaller, name: Uint8Array, queue: readonly KeyValue[]): Promise<InspectedQueue> {
  if (queue.some(({ key }) => isSharedLockKey(key))) return { name, queue };
  const range = { key: appendSlash(name), rangeEnd: prefixEnd(appendSlash(name)) };
  const [first] = queue;
  try {
    // Without a queue, the name may be a large prefix of ordinary keys, which is expensive to sort.
    const order = first && { sortTarget: SortTarget.CREATE, sortOrder: SortOrder.ASCEND };
    const {
      kvs: [oldest],
      header,
    } = await caller.call(KV.range, { ...range, ...order, limit: 1 });
    if (oldest === undefined) return { name, queue };
    if (oldest.createRevision === first?.createRevision)
      return { name, queue, handover: await findHandover(caller, range, first, header?.revision ?? 0) };
    return { name, queue: isBlocker(oldest, first) ? [oldest, ...queue] : queue };
  } catch (error) {
    if (!['compacted', 'permissionDenied'].includes(findEtcdErrorName(error) ?? '')) throw error;
    return { name, queue };
  }
}

/** Keys with values may be registrations, which wait for nothing, so only a leftover lock key counts for them. */
function isBlocker(other: KeyValue, first: KeyValue | undefined): boolean {
  const isLeftover = other.lease === 0n && hasLockLikeName(other.key);
  if (first === undefined) return isLeftover && other.value.length === 0;
  return other.createRevision < first.createRevision && (isLeftover || first.value.length === 0);
}

/** Bisects the revisions since the holder joined the queue. Returns undefined if it did not have to wait. */
async function findHandover(
  caller: RpcCaller,
  range: KeyRange,
  { createRevision }: KeyValue,
  now: number,
): Promise<Handover | undefined> {
  const request = { ...range, maxCreateRevision: createRevision - 1, keysOnly: true, limit: 1 };
  const findKeyAhead = async (revision: number): Promise<Uint8Array | undefined> =>
    (await caller.call(KV.range, { ...request, revision })).kvs[0]?.key;
  let key = await findKeyAhead(createRevision);
  if (key === undefined) return undefined;
  let [waiting, holding] = [createRevision, now];
  while (holding - waiting > 1) {
    const middle = Math.floor((waiting + holding) / 2);
    const ahead = await findKeyAhead(middle);
    if (ahead === undefined) holding = middle;
    else [waiting, key] = [middle, ahead];
  }
  return { key, revision: holding };
}
