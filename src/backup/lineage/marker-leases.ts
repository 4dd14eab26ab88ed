/**
 * Grants and revokes the marker leases of backups; `containment-proof.ts` describes their purpose. A backup without one
 * is still valid, but earlier backups are then kept longer.
 */
import type { StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Lease } from '../../api/gen/methods.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { Client } from '../../client/client.ts';
import { markerLeaseTtlSeconds } from './containment-proof.ts';
import type { ClusterAccess } from '../../ops/cluster-access.ts';

/**
 * Free quota required before granting a marker lease. It is more than a lease needs, since the database grows by whole
 * pages.
 */
const headroomBytes = 64 * 1024;

/**
 * Grants the marker lease of a backup whose snapshot has just been taken.
 * @param client  connection to the member that delivered the snapshot
 * @param term  the raft term before the snapshot. If the term has changed, the lease is revoked again, since the member
 * may have been forced into a new cluster from an older state
 * @returns whether the lease was granted in that same term
 */
export async function grantMarker(client: Client, lease: bigint, term: number, timeoutMs: number): Promise<boolean> {
  try {
    const { header } = await client.call(Lease.leaseGrant, { ID: lease, TTL: markerLeaseTtlSeconds }, { timeoutMs });
    if (header?.raftTerm === term) return true;
    await client.call(Lease.leaseRevoke, { ID: lease }, { timeoutMs });
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
  }
  return false;
}

/**
 * Whether the member has space for another lease. If it had none, it would raise the NOSPACE alarm
 * in the whole cluster, and a backup must never cause that. Members before 3.6 do not report their
 * quota.
 */
export function hasQuotaForMarkerLease({
  dbSize,
  dbSizeQuota,
}: Pick<StatusResponse, 'dbSize' | 'dbSizeQuota'>): boolean {
  return dbSizeQuota <= 0 || dbSize + headroomBytes < dbSizeQuota;
}

/**
 * Revokes marker leases that are no longer needed, or whose backup was not completed. Sends to all endpoints
 * concurrently; the first response is enough. The ids come from the backup location, which others can write to, so a
 * lease that is not a marker lease is skipped: revoking it would delete keys.
 */
export async function revokeMarkerLeases(cluster: ClusterAccess, leases: readonly bigint[]): Promise<void> {
  if (leases.length === 0) return;
  const endpoints = await cluster.configuredEndpoints().catch(() => []);
  const clients = await Promise.all(endpoints.map((endpoint) => cluster.connect(endpoint)));
  try {
    await Promise.any(clients.map((client) => revokeMarkersVia(client, leases, cluster.timeoutMs)));
  } catch (error) {
    // If no endpoint answers, the leases simply expire.
    const unexpected = error instanceof AggregateError ? error.errors.find((one) => !(one instanceof RpcError)) : error;
    if (unexpected !== undefined) throw unexpected;
  } finally {
    for (const client of clients) client.close();
  }
}

async function revokeMarkersVia(client: Client, leases: readonly bigint[], timeoutMs: number): Promise<void> {
  for (const ID of leases) {
    const { grantedTTL, keys } = await client.call(Lease.leaseTimeToLive, { ID, keys: true }, { timeoutMs });
    if (grantedTTL !== markerLeaseTtlSeconds || keys.length > 0) continue;
    await client.call(Lease.leaseRevoke, { ID }, { timeoutMs }).catch((error: unknown) => {
      // Another endpoint has already revoked it.
      if (!(error instanceof RpcError) || error.code !== Code.NotFound) throw error;
    });
  }
}
