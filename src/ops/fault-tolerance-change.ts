/** Probes the members before a membership change, and checks that a replacement keeps the fault tolerance. */
import type { Member } from '../api/gen/etcdserverpb.ts';
import { faultTolerance } from '../client/health/fault-tolerance.ts';
import type { MemberHealth } from '../client/health/presence.ts';
import type { ClusterHealth } from '../client/health/cluster-check.ts';
import type { ClusterAccess } from './cluster-access.ts';

/** Timeout for probing one member, ms. */
const probeMs = 3000;

/**
 * Finds out which of the listed members are running, and which non-members respond at the endpoints.
 * @param includeJustStarted  also report missing connections for members that have just started
 */
export async function probeClusterHealth(
  cluster: ClusterAccess,
  members: readonly Member[],
  clusterId: bigint,
  includeJustStarted = false,
): Promise<ClusterHealth> {
  const options = await cluster.clientOptions();
  const { endpoints } = await cluster.client();
  // Loading HTTP and TLS would slow down the start of `member list`.
  const { checkCluster } = await import('../client/health/cluster-check.ts');
  return checkCluster({ ...options, endpoints }, { members, clusterId, timeoutMs: probeMs, includeJustStarted });
}

/** Like `probeClusterHealth`, but returns only the listed members. */
export const probeMemberPresence = async (
  ...of: Parameters<typeof probeClusterHealth>
): Promise<readonly MemberHealth[]> => (await probeClusterHealth(...of)).members;

/**
 * Returns the members that the new member `next` is not connected to, if those missing connections would reduce fault
 * tolerance once `next` replaces `old`. Otherwise returns an empty list, for example when `old` lacks the same
 * connections.
 */
export function peersMissingFromSuccessor(
  next: MemberHealth,
  old: bigint,
  present: readonly MemberHealth[],
): readonly MemberHealth[] {
  const others = present.filter((m) => m.id !== next.id && m.id !== old);
  const voter = { learner: false, takesPart: true };
  const now = faultTolerance(present.filter((m) => m.id !== next.id));
  const after = faultTolerance([...others, { ...voter, id: next.id, apartFrom: next.apartFrom }]);
  if (after >= Math.min(now, faultTolerance([...others, voter]))) return [];
  return others.filter((m) => next.apartFrom?.includes(m.id) === true);
}
