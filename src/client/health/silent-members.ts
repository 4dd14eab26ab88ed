/**
 * Finds members that have stopped responding although their peers still report a connection. etcd keeps the connection
 * to a machine that lost power or network for up to 15 minutes. A live member responds to every heartbeat, so the
 * leader's count of bytes received from it keeps rising.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import type { ScrapedMetrics } from './metrics-text.ts';
import { observedMemberId, type Observation, memberIdFromMetrics } from './observation.ts';

/** The longest time that a healthy member may send nothing to the leader, ms. */
export const memberSilenceMsMax = 3_000;

const peerReceivedBytesMetric = 'etcd_network_peer_received_bytes_total';

/** The leader's metrics; undefined if there are none, or several members claim leadership. */
function findLeaderMetrics(observations: readonly Observation[]): ScrapedMetrics | undefined {
  const leading = observations.flatMap(({ metrics }) => (metrics?.sum('etcd_server_is_leader') === 1 ? [metrics] : []));
  return new Set(leading.map(memberIdFromMetrics)).size === 1 ? leading[0] : undefined;
}

/**
 * Returns a function that tells whether the leader received data from a given member between two scrapes of its
 * metrics. Returns undefined unless both scrapes have the metrics of the same leader.
 */
function leaderReceivedFrom(
  first: readonly Observation[],
  later: readonly Observation[],
): ((id: bigint) => boolean) | undefined {
  const [before, after] = [findLeaderMetrics(first), findLeaderMetrics(later)];
  if (
    before?.sum(peerReceivedBytesMetric) === undefined ||
    after === undefined ||
    memberIdFromMetrics(before) !== memberIdFromMetrics(after)
  )
    return undefined;
  const bytes = (metrics: ScrapedMetrics, id: bigint): number | undefined =>
    metrics.sum(peerReceivedBytesMetric, `From="${id.toString(16)}"`);
  return (id) => bytes(after, id) !== bytes(before, id);
}

/**
 * Finds members that may be dead although a peer still reports a connection to them. They do not respond to this
 * client, and the leader received nothing from them between two scrapes of its metrics. While any are found, the caller
 * should scrape again, for up to `memberSilenceMsMax`.
 */
export function findSuspectedSilentMembers(
  members: readonly Member[],
  first: readonly Observation[],
  later: readonly Observation[],
): bigint[] {
  const hears = leaderReceivedFrom(first, later);
  const isConnected = (id: bigint): boolean =>
    first.some((s) => (s.metrics?.sum('etcd_network_active_peers', `Remote="${id.toString(16)}"`) ?? 0) > 0);
  const isMet = (id: bigint): boolean =>
    first.some((s) => observedMemberId(s) === id || memberIdFromMetrics(s.metrics) === id);
  // A member without client URLs is still joining, and may be busy receiving the cluster's data.
  const started = members.filter((m) => m.clientURLs.length > 0).map((m) => m.ID);
  return started.filter((id) => hears?.(id) === false && isConnected(id) && !isMet(id));
}

/**
 * Returns the members that have stopped sending data to the leader, as found by `findSuspectedSilentMembers`. Returns
 * none if the leader received nothing from any member between the two metrics scrapes, since there may simply have been
 * no heartbeat in that period.
 */
export function findSilentMembers(
  members: readonly Member[],
  first: readonly Observation[],
  later: readonly Observation[],
): bigint[] {
  const hears = leaderReceivedFrom(first, later);
  return members.some((m) => hears?.(m.ID) === true) ? findSuspectedSilentMembers(members, first, later) : [];
}
