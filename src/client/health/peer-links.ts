/** The connections between the members of a cluster, pair by pair, as the members report them. */
import { areSameMemberUrls } from '../../base/text/member-url.ts';
import type { MetricSample } from './metrics-text.ts';
import { hadTimeToConnectPeers, observedMemberId, type Observation, memberIdFromMetrics } from './observation.ts';

/** The observations that include this member's metrics. */
const observationsWithMetrics = (id: bigint, observations: readonly Observation[]): readonly Observation[] =>
  observations.filter((s) => s.metrics !== undefined && (memberIdFromMetrics(s.metrics) ?? observedMemberId(s)) === id);

const peerConnectionSamples = (seen: readonly Observation[]): readonly MetricSample[] =>
  seen.flatMap((s) => s.metrics?.all('etcd_network_active_peers') ?? []);

/**
 * Whether one member reports a connection to another; undefined if it reports nothing. A peer appears in a member's
 * metrics only after their first connection.
 */
export function reportsConnection(
  from: bigint,
  to: bigint,
  observations: readonly Observation[],
): boolean | 'never' | undefined {
  const own = observationsWithMetrics(from, observations);
  const series = peerConnectionSamples(own);
  const about = series.filter((m) => m.labels.includes(`Remote="${to.toString(16)}"`));
  if (about.length > 0) return about.some((m) => m.value > 0);
  return own.some(hadTimeToConnectPeers) ? 'never' : undefined;
}

/**
 * Whether two members are disconnected. If only one of them can open a connection, it carries traffic in both
 * directions, but only the member that opened it reports it as active. So the pair counts as disconnected only if
 * neither reports a connection.
 */
function areDisconnected(a: bigint, b: bigint, observations: readonly Observation[]): boolean {
  // If one of the two reports the other as its leader, it is receiving messages from it, so they are connected.
  if (
    observations.some(
      (s) =>
        (observedMemberId(s) === a && s.status?.leader === b) || (observedMemberId(s) === b && s.status?.leader === a),
    )
  )
    return false;
  const reported = [reportsConnection(a, b, observations), reportsConnection(b, a, observations)];
  return !reported.includes(true) && (reported.includes(false) || reported.every((t) => t === 'never'));
}

/**
 * Sets the leader to 0 for learners that have lost it. A learner never starts an election, so it reports its last
 * leader forever, even after the quorum is lost.
 */
export function clearStaleLearnerLeaders(observations: readonly Observation[]): readonly Observation[] {
  const hasLost = (learner: bigint, leader: bigint): boolean => {
    if (observations.some((s) => observedMemberId(s) === leader && s.status?.leader === 0n)) return true;
    // If the leader opened the only connection to the learner, that connection appears only in the leader's metrics.
    const connections = peerConnectionSamples(observationsWithMetrics(learner, observations));
    return (
      connections.length > 0 &&
      connections.every((m) => m.value === 0) &&
      reportsConnection(leader, learner, observations) !== true
    );
  };
  return observations.map((s) => {
    const id = observedMemberId(s);
    if (id === undefined || s.status?.isLearner !== true || s.status.leader === 0n || !hasLost(id, s.status.leader))
      return s;
    return { ...s, status: { ...s.status, leader: 0n } };
  });
}

/**
 * Maps each member to the peers to which it has no connection. Considers only members that are connected to at least
 * one peer; a member without any connection is down or partitioned.
 */
export function findBrokenPeerLinks(
  ids: readonly bigint[],
  observations: readonly Observation[],
): ReadonlyMap<bigint, readonly bigint[]> {
  const isLinked = (a: bigint): boolean =>
    ids.some(
      (b) =>
        a !== b && (reportsConnection(a, b, observations) === true || reportsConnection(b, a, observations) === true),
    );
  const linked = ids.filter(isLinked);
  return new Map(linked.map((a) => [a, linked.filter((b) => a !== b && areDisconnected(a, b, observations))]));
}

/**
 * Whether one member has reached another at these peer URLs; undefined if it reports nothing, as etcd does.
 * An open connection proves less, since it may have been made to an earlier URL.
 */
export function reportsReachedUrls(
  from: bigint,
  to: { readonly ID: bigint; readonly peerURLs: readonly string[] },
  observations: readonly Observation[],
): boolean | undefined {
  const about = observationsWithMetrics(from, observations)
    .flatMap((s) => s.metrics?.all('tsetcd_peer_urls_reached') ?? [])
    .filter(({ labels }) => labels.includes(`To="${to.ID.toString(16)}"`));
  if (about.length === 0) return undefined;
  return about.some(
    ({ labels, value }) =>
      value > 0 && areSameMemberUrls(/urls="([^"]*)"/.exec(labels)?.[1]?.split(',') ?? [], to.peerURLs),
  );
}
