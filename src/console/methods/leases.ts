/** Lists leases, and the locks and elections that depend on them. */
import type { LeaseTimeToLiveResponse } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { compareBytes, equalBytes, bytesToLatin1 } from '../../base/bytes.ts';
import { countLockHolders, parseLockName } from '../../bulk/lock-key.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from '../access.ts';
import { BadRequest, parseJsonBytes, idToHex, parseHexIdField, toJsonBytes } from '../bytes.ts';
import type { ConsoleResponse, LeaseSummary, LockSummary, AdminOperation } from '../protocol.ts';
import { mapWithConcurrency, requireArrayField, requireUintField, type ConsoleRequest } from './request.ts';
import { failFastWithoutLeader } from './cluster-health.ts';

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
  const id = parseHexIdField(question.lease, 'the lease');
  const seen = requireArrayField(question.keys, 'keys', keysMax).map((key) => parseJsonBytes(key, 'a key'));
  const { TTL, keys } = await access.client.leaseTimeToLive(id, { keys: true, timeoutMs: clusterCallTimeoutMs });
  const isSame =
    TTL < 0 ||
    (keys.length === question.keyCount &&
      firstLeaseKeys(keys).every((key, i) => equalBytes(key, seen[i] ?? new Uint8Array())));
  if (!isSame) throw new BadRequest('this lease has other keys now: close this dialog, check them, and try again');
  await access.client.revokeLease(id, { timeoutMs: clusterCallTimeoutMs });
}

export async function handleListLeases({
  access,
  params: { after, limit = pageSize },
  signal,
}: ConsoleRequest<'leases'>): Promise<ConsoleResponse<'leases'>> {
  const all = await sortedLeases(access, signal);
  const first = after === undefined ? 0 : all.findIndex((id) => id > parseHexIdField(after, 'the lease'));
  const page = first < 0 ? [] : all.slice(first, first + Math.min(pageMax, requireUintField(limit, 'the limit')));
  const lines = await mapWithConcurrency(page, atOnce, async (id): Promise<LeaseSummary> => {
    const { TTL, grantedTTL, keys } = await fetchTimeToLive(access, id, signal);
    return {
      id: idToHex(id),
      ttl: TTL,
      granted: grantedTTL,
      keys: firstLeaseKeys(keys).map(toJsonBytes),
      keyCount: keys.length,
    };
  });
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
  const byName = new Map<string, { name: Uint8Array; holders: { kv: KeyValue; ttl: number }[] }>();
  await mapWithConcurrency(checked, atOnce, async (id) => {
    const { keys, TTL } = await fetchTimeToLive(access, id, signal);
    for (const key of keys) {
      const name = parseLockName({ key, lease: id });
      if (name === undefined) continue;
      const [kv] = (await access.client.call(KV.range, { key }, { timeoutMs: clusterCallTimeoutMs, signal })).kvs;
      if (kv === undefined) continue;
      const text = bytesToLatin1(name);
      const lock = byName.get(text) ?? { name, holders: [] };
      byName.set(text, lock);
      lock.holders.push({ kv, ttl: TTL });
    }
  });
  const lines = [...byName.values()].map(({ name, holders }): LockSummary => ({
    name: toJsonBytes(name),
    holding: countLockHolders(
      holders.sort((a, b) => a.kv.createRevision - b.kv.createRevision).map(({ kv }) => kv.key),
    ),
    holders: holders.map(({ kv, ttl }) => ({
      key: toJsonBytes(kv.key),
      lease: idToHex(kv.lease),
      ttl,
      value: toJsonBytes(kv.value),
    })),
  }));
  return {
    locks: lines.sort((a, b) => (String(a.name) < String(b.name) ? -1 : 1)),
    looked: checked.length,
    leases: all.length,
  };
}
