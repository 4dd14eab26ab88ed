/**
 * Examines the keys under a lock's name that are older than its first known participant. For the lock `jobs`:
 *
 *   jobs/694d81417acd4754           no lease: left over in the lock's own queue, and so its holder
 *   jobs/nightly/694d81417acd4760   foreign: etcd's clients wait for it, but tsetcd's `Mutex` does not
 *   jobs/42                         foreign, but named like a waiter: all clients wait for it
 */
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
} from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { bytesToLatin1, copyMessage, equalBytes, prefixEnd } from '../../base/bytes.ts';
import { waiterSuffixPattern } from '../../client/concurrency/wait-queue.ts';
import type { KeyRange } from '../../client/pages.ts';
import { compare } from '../../client/txn.ts';
import { addLeases } from '../key-leases.ts';
import { isSharedLockKey, parseLeftoverName, parseLockName } from '../lock-key.ts';
import { appendSlash } from '../prefix-checks.ts';
import { findEtcdErrorName, type RpcCaller, toOptionalCaller } from '../txn-splitter.ts';

/** How many older keys of one lock are listed, looked up one by one, and reported as foreign. */
const olderKeysMax = 1000;
const examinedKeysMax = 20;
const foreignKeysMax = 5;

export interface QueuedKey extends KeyValue {
  /** Set for a leftover key whose value is not empty, and which may therefore be data. That value is not read. */
  readonly mayBeData?: boolean;
}

/** An older key that is not in the lock's queue. It blocks elections, the Lock service and etcd's Go client. */
export interface ForeignKey {
  readonly key: Uint8Array;
  /** Whether tsetcd's `Mutex` waits for it too. */
  readonly blocksMutex: boolean;
}

/** The deletion of the last key that was ahead of the holder's. */
interface Handover {
  readonly key: Uint8Array;
  readonly revision: number;
}

export interface InspectedQueue {
  readonly name: Uint8Array;
  readonly queue: readonly QueuedKey[];
  readonly foreign: readonly ForeignKey[];
  readonly handover?: Handover | undefined;
}

const lockRange = (name: Uint8Array): KeyRange => ({ key: appendSlash(name), rangeEnd: prefixEnd(appendSlash(name)) });

const blocksMutex = (name: Uint8Array, key: Uint8Array): boolean =>
  waiterSuffixPattern.test(bytesToLatin1(key.subarray(name.length + 1)));

/** Whether a key under a lock's name belongs to that lock's own queue. */
export function isInQueue(name: Uint8Array, kv: Pick<KeyValue, 'key' | 'lease'>): boolean {
  const own = kv.lease === 0n ? parseLeftoverName(kv.key) : parseLockName(kv);
  return own !== undefined && equalBytes(own, name);
}

/** @param queue  the known participants, oldest first. Without any, a leftover may be found for a lock below `name`. */
export async function inspectQueue(
  caller: RpcCaller,
  name: Uint8Array,
  queue: readonly KeyValue[],
): Promise<InspectedQueue> {
  const known = { name, queue, foreign: [] };
  const optional = toOptionalCaller(caller);
  const [first] = queue;
  if (first === undefined) return (await findLoneLeftover(optional, name).catch(ignoreUnreadable)) ?? known;
  const older = await readOlderKeys(optional, name, first, 0).catch(ignoreUnreadable);
  if (older === undefined) return known;
  const own: QueuedKey[] = [];
  const foreign: ForeignKey[] = [];
  const suspects = older.kvs.filter(({ key }) => blocksMutex(name, key) || isInQueue(name, { key, lease: 0n }));
  // Other keys are read last, so that the limit hides none that blocks every client.
  for (const listed of [...new Set([...suspects, ...older.kvs])].slice(0, examinedKeysMax)) {
    const kv = suspects.includes(listed) ? await examineKey(caller, listed) : listed;
    if (kv === undefined) continue;
    if (isInQueue(name, kv)) own.push(kv);
    else foreign.push({ key: kv.key, blocksMutex: blocksMutex(name, kv.key) });
  }
  const holdsAlone = suspects.length === 0 && !queue.some(({ key }) => isSharedLockKey(key));
  const handover = holdsAlone
    ? await findHandover(optional, name, first, older.revision).catch(ignoreUnreadable)
    : undefined;
  return {
    name,
    queue: [...copyMessage(own), ...queue],
    ...copyMessage({ foreign: foreign.slice(0, foreignKeysMax), handover }),
  };
}

function ignoreUnreadable(error: unknown): undefined {
  if (!['compacted', 'permissionDenied'].includes(findEtcdErrorName(error) ?? '')) throw error;
}

async function readOlderKeys(
  caller: RpcCaller,
  name: Uint8Array,
  first: KeyValue,
  revision: number,
): Promise<{ readonly kvs: readonly KeyValue[]; readonly revision: number }> {
  const { kvs, header } = await caller.call(KV.range, {
    ...lockRange(name),
    maxCreateRevision: first.createRevision - 1,
    sortTarget: SortTarget.CREATE,
    sortOrder: SortOrder.ASCEND,
    keysOnly: true,
    limit: olderKeysMax,
    revision,
  });
  return { kvs, revision: header?.revision ?? 0 };
}

/** Returns undefined if the key was deleted meanwhile. */
async function examineKey(caller: RpcCaller, listed: KeyValue): Promise<QueuedKey | undefined> {
  const [kv] = await addLeases(caller, [listed]);
  if (kv?.lease !== 0n) return kv;
  const { succeeded: isEmpty } = await caller.call(KV.txn, { compare: [compare.value(kv.key, '=', '')] });
  return { ...kv, mayBeData: !isEmpty };
}

/** Checks only the first key, since the prefix may hold many ordinary keys. */
async function findLoneLeftover(caller: RpcCaller, prefix: Uint8Array): Promise<InspectedQueue | undefined> {
  const [listed] = (await caller.call(KV.range, { ...lockRange(prefix), keysOnly: true, limit: 1 })).kvs;
  const name = listed && parseLeftoverName(listed.key);
  if (listed === undefined || name === undefined) return undefined;
  const kv = await examineKey(caller, listed);
  return kv?.mayBeData === false ? { name, queue: [kv], foreign: [] } : undefined;
}

/** Bisects the revisions since the holder joined the queue. Returns undefined if it did not have to wait. */
async function findHandover(
  caller: RpcCaller,
  name: Uint8Array,
  holder: KeyValue,
  now: number,
): Promise<Handover | undefined> {
  const findKeyAhead = async (revision: number): Promise<Uint8Array | undefined> =>
    (await readOlderKeys(caller, name, holder, revision)).kvs.find(({ key }) => blocksMutex(name, key))?.key;
  let key = await findKeyAhead(holder.createRevision);
  if (key === undefined) return undefined;
  let [waiting, holding] = [holder.createRevision, now];
  while (holding - waiting > 1) {
    const middle = Math.floor((waiting + holding) / 2);
    const ahead = await findKeyAhead(middle);
    if (ahead === undefined) holding = middle;
    else [waiting, key] = [middle, ahead];
  }
  return { key, revision: holding };
}
