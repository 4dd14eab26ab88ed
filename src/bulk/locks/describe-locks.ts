/** Works out who holds each lock and who waits for it, for the commands and the console. */
import { Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1, compareBytes, latin1ToBytes } from '../../base/bytes.ts';
import { fetchRevisionTimesAndUsers } from '../../client/revision-metadata.ts';
import { joinReads } from '../joined-reads.ts';
import { countLockHolders, parseLockName } from '../lock-key.ts';
import { mapWithConcurrency } from '../map-concurrently.ts';
import { findRpcErrorCause, type RpcCaller } from '../txn-splitter.ts';
import { lockCallsMax } from './find-lock-keys.ts';
import { type ForeignKey, inspectQueue, type QueuedKey } from './inspect-queue.ts';

/** The reads for more locks than this are joined. For few, that would only add a call whenever one read fails. */
const separateLocksMax = 100;

export interface LockParticipant {
  readonly kv: QueuedKey;
  /** The lease's remaining seconds; -1 if there is none. */
  readonly ttl: number;
  /** When it joined the queue or, if known for the only holder, when it got the lock. etcd records no times. */
  readonly since: Date | undefined;
  readonly user: string;
}

export interface LockState {
  readonly name: Uint8Array;
  /** How many of the first keys hold the lock. */
  readonly holding: number;
  /** Oldest first; never empty. */
  readonly queue: readonly LockParticipant[];
  /** If there are any, the first in the queue may still be waiting: its key does not show which client wrote it. */
  readonly foreign: readonly ForeignKey[];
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
  const reader = queues.size > separateLocksMax ? joinReads(caller) : caller;
  const inspected = await mapWithConcurrency([...queues], lockCallsMax, ([name, queue]) =>
    inspectQueue(reader, latin1ToBytes(name), queue),
  );
  // The suspected name comes first, so a lock's full queue replaces a leftover that was found under that name.
  const locks = [...new Map(inspected.map((lock) => [bytesToLatin1(lock.name), lock])).values()];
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
    .map(({ name, queue, foreign, handover }) => ({
      name,
      foreign,
      holding: countLockHolders(queue.map(({ key }) => key)),
      queue: queue.map((kv, i) => ({
        kv,
        ttl: ttls.get(kv.lease) ?? -1,
        since: written?.get(i === 0 && handover !== undefined ? handover.revision : kv.createRevision)?.time,
        user: written?.get(kv.createRevision)?.user ?? '',
      })),
    }));
}
