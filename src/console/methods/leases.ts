/** Lists leases, and the locks and elections that depend on them. */
import type { LeaseTimeToLiveResponse } from '../../api/gen/etcdserverpb.ts';
import { compareBytes, equalBytes, utf8Text } from '../../base/bytes.ts';
import { clusterCallTimeoutMs, type ClusterAccess, createCaller } from '../access.ts';
import { BadRequest, parseJsonBytes, idToHex, parseLeaseIdField, toJsonBytes } from '../bytes.ts';
import { isKnownRestricted } from '../known-permissions.ts';
import type { ConsoleResponse, LeaseSummary, LockSummary, AdminOperation } from '../protocol.ts';
import { requireArrayField, requireStringField, requireUintField, type ConsoleRequest } from './request.ts';
import { failFastWithoutLeader } from './cluster-health.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { toOptionalCaller } from '../../bulk/txn-splitter.ts';
import { describeLocks } from '../../bulk/locks/describe-locks.ts';
import { findLockKeysOfLeases } from '../../bulk/locks/find-lock-keys.ts';
import { findRenewers } from '../../bulk/locks/find-renewers.ts';

/** Leases per page: default and maximum. */
const pageSize = 100;
const pageMax = 1_000;
const atOnce = 16;
/** Maximum number of keys listed per lease. The rest are only counted. */
const keysMax = 20;
/** Maximum number of leases searched for locks. */
const lockLeasesMax = 2_000;

async function sortedLeases(access: ClusterAccess, signal: AbortSignal): Promise<bigint[]> {
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const ids = await failFastWithoutLeader(access, options, access.client.leases(options));
  return ids.sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}

function fetchTimeToLive(access: ClusterAccess, id: bigint, signal: AbortSignal): Promise<LeaseTimeToLiveResponse> {
  return access.client.leaseTimeToLive(id, { keys: true, timeoutMs: clusterCallTimeoutMs, signal });
}

/**
 * Returns the first `keysMax` keys of a lease in key order. They are sorted here, since servers list them in any order.
 */
const firstLeaseKeys = (keys: readonly Uint8Array[]): readonly Uint8Array[] =>
  [...keys].sort(compareBytes).slice(0, keysMax);

/**
 * Revokes a lease, provided that its keys are still those that the user has seen.
 * @throws BadRequest
 */
export async function revokeLeaseIfUnchanged(
  access: ClusterAccess,
  question: AdminOperation & { readonly what: 'revoke-lease' },
): Promise<void> {
  const id = parseLeaseIdField(question.lease);
  const seen = requireArrayField(question.keys, 'keys', keysMax).map((key) => parseJsonBytes(key, 'a key'));
  const { TTL, keys } = await access.client.leaseTimeToLive(id, { keys: true, timeoutMs: clusterCallTimeoutMs });
  const isSame =
    TTL < 0 ||
    (keys.length === question.keyCount &&
      firstLeaseKeys(keys).every((key, i) => equalBytes(key, seen[i] ?? new Uint8Array())));
  if (!isSame) throw new BadRequest('this lease has other keys now: close this dialog, check them, and try again');
  await access.client.revokeLease(id, { timeoutMs: clusterCallTimeoutMs });
}

/** @param filter  in lower case */
async function summarizeLease(
  access: ClusterAccess,
  id: bigint,
  signal: AbortSignal,
  filter = '',
): Promise<LeaseSummary> {
  const { TTL, grantedTTL, keys } = await fetchTimeToLive(access, id, signal);
  const isMatch = (key: Uint8Array): boolean => utf8Text(key).toLowerCase().includes(filter);
  return {
    id: idToHex(id),
    ttl: TTL,
    granted: grantedTTL,
    keys: firstLeaseKeys(keys).map(toJsonBytes),
    keyCount: keys.length,
    matchingKeys: filter === '' ? undefined : firstLeaseKeys(keys.filter(isMatch)).map(toJsonBytes),
  };
}

export function handleGetLease({ access, params, signal }: ConsoleRequest<'lease'>): Promise<ConsoleResponse<'lease'>> {
  return summarizeLease(access, parseLeaseIdField(params.id), signal);
}

export async function handleListLeases({
  access,
  params: { after, limit = pageSize, filter = '' },
  signal,
}: ConsoleRequest<'leases'>): Promise<ConsoleResponse<'leases'>> {
  const text = requireStringField(filter, 'the filter').toLowerCase();
  const all = await sortedLeases(access, signal);
  const first = after === undefined ? 0 : all.findIndex((id) => id > parseLeaseIdField(after));
  const page = first < 0 ? [] : all.slice(first, first + Math.min(pageMax, requireUintField(limit, 'the limit')));
  const lines = await mapWithConcurrency(page, atOnce, (id) => summarizeLease(access, id, signal, text));
  const last = page.at(-1);
  return {
    leases: lines,
    total: all.length,
    ...(last !== undefined && last !== all.at(-1) ? { next: idToHex(last) } : {}),
  };
}

export async function handleListLocks({ access, signal }: ConsoleRequest<'locks'>): Promise<ConsoleResponse<'locks'>> {
  const all = await sortedLeases(access, signal);
  const checked = all.slice(0, lockLeasesMax);
  const caller = toOptionalCaller(createCaller({ access, signal }));
  const locks = await describeLocks(caller, await findLockKeysOfLeases(caller, checked));
  const addresses = isKnownRestricted(access)
    ? undefined
    : await findRenewers(access.client, (urls) => access.member(urls), locks);
  return {
    locks: locks.map(({ name, holding, queue, foreign }): LockSummary => ({
      name: toJsonBytes(name),
      holding,
      olderKeys:
        foreign.length === 0
          ? undefined
          : foreign.map(({ key, blocksMutex }) => ({ key: toJsonBytes(key), blocksMutex })),
      holders: queue.map(({ kv, ttl, since, user }) => ({
        key: toJsonBytes(kv.key),
        lease: kv.lease === 0n ? '' : idToHex(kv.lease),
        ttl,
        value: toJsonBytes(kv.value),
        since: since?.getTime(),
        user,
        address: addresses?.get(kv.lease),
      })),
    })),
    looked: checked.length,
    leases: all.length,
  };
}
