/**
 * Finds members that have fallen silent although their peers still report a connection. An etcd keeps
 * the connection with a machine that has lost its power or its network for up to a quarter of an hour.
 * A member that takes part answers every heartbeat, so the leader's count of its bytes keeps rising.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import type { ScrapedMetrics } from './metrics-text.ts';
import { observedMemberId, type Observation, memberIdFromMetrics } from './observation.ts';

/** How long a member may send nothing to the leader although nothing is wrong with it, ms. */
export const memberSilenceMsMax = 3_000;

const peerReceivedBytesMetric = 'etcd_network_peer_received_bytes_total';

/** The metrics of the leader; undefined if it shows none, or several members claim to lead. */
function findLeaderMetrics(sightings: readonly Observation[]): ScrapedMetrics | undefined {
  const leading = sightings.flatMap(({ metrics }) => (metrics?.sum('etcd_server_is_leader') === 1 ? [metrics] : []));
  return new Set(leading.map(memberIdFromMetrics)).size === 1 ? leading[0] : undefined;
}

/** Tells whether the leader has received something from a member; undefined if the readings cannot tell. */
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
 * The members that only a reported connection speaks for: they do not answer here, and the leader has
 * received nothing from them between the two readings. While there are any, read the metrics again, for
 * up to `memberSilenceMsMax`.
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
  // A member without client URLs is still joining, and may be busy with the data of the others.
  const started = members.filter((m) => m.clientURLs.length > 0).map((m) => m.ID);
  return started.filter((id) => hears?.(id) === false && isConnected(id) && !isMet(id));
}

/** The doubted members, if the leader has heard others meanwhile: otherwise no heartbeat may have been due. */
export function findSilentMembers(
  members: readonly Member[],
  first: readonly Observation[],
  later: readonly Observation[],
): bigint[] {
  const hears = leaderReceivedFrom(first, later);
  return members.some((m) => hears?.(m.ID) === true) ? findSuspectedSilentMembers(members, first, later) : [];
}
