/** The connections between the members of a cluster, pair by pair, as the members report them. */
import type { MetricSample } from './metrics-text.ts';
import { hadTimeToConnectPeers, observedMemberId, type Observation, memberIdFromMetrics } from './observation.ts';

/** What was seen together with the metrics of this member. */
const observationsWithMetrics = (id: bigint, sightings: readonly Observation[]): readonly Observation[] =>
  sightings.filter((s) => s.metrics !== undefined && (memberIdFromMetrics(s.metrics) ?? observedMemberId(s)) === id);

const peerConnectionSamples = (seen: readonly Observation[]): readonly MetricSample[] =>
  seen.flatMap((s) => s.metrics?.all('etcd_network_active_peers') ?? []);

/**
 * Whether one member says that it is connected with another one: undefined when it does not tell.
 * Members name a peer in their metrics only once they were connected with it.
 */
function reportsConnection(from: bigint, to: bigint, sightings: readonly Observation[]): boolean | 'never' | undefined {
  const own = observationsWithMetrics(from, sightings);
  const series = peerConnectionSamples(own);
  const about = series.filter((m) => m.labels.includes(`Remote="${to.toString(16)}"`));
  if (about.length > 0) return about.some((m) => m.value > 0);
  return own.some(hadTimeToConnectPeers) ? 'never' : undefined;
}

/**
 * Whether two members have no connection. One that only one of them can open is enough for both, and
 * only that one calls it active; so neither may say that there is one.
 */
function areDisconnected(a: bigint, b: bigint, sightings: readonly Observation[]): boolean {
  // A member that knows its leader hears it.
  if (
    sightings.some(
      (s) =>
        (observedMemberId(s) === a && s.status?.leader === b) || (observedMemberId(s) === b && s.status?.leader === a),
    )
  )
    return false;
  const told = [reportsConnection(a, b, sightings), reportsConnection(b, a, sightings)];
  return !told.includes(true) && (told.includes(false) || told.every((t) => t === 'never'));
}

/**
 * Sets the leader of learners to 0 that have lost it. A learner never asks for an election, so it
 * names its last leader for ever, also after the majority is gone.
 */
export function clearStaleLearnerLeaders(sightings: readonly Observation[]): readonly Observation[] {
  const hasLost = (learner: bigint, leader: bigint): boolean => {
    if (sightings.some((s) => observedMemberId(s) === leader && s.status?.leader === 0n)) return true;
    // The leader may have opened the only connection, which only its own metrics show.
    const connections = peerConnectionSamples(observationsWithMetrics(learner, sightings));
    return (
      connections.length > 0 &&
      connections.every((m) => m.value === 0) &&
      reportsConnection(leader, learner, sightings) !== true
    );
  };
  return sightings.map((s) => {
    const id = observedMemberId(s);
    if (id === undefined || s.status?.isLearner !== true || s.status.leader === 0n || !hasLost(id, s.status.leader))
      return s;
    return { ...s, status: { ...s.status, leader: 0n } };
  });
}

/**
 * The members with which each one has no connection, while both have one with others. Members that
 * have lost everybody are left out: they are down or cut off.
 */
export function findBrokenPeerLinks(
  ids: readonly bigint[],
  sightings: readonly Observation[],
): ReadonlyMap<bigint, readonly bigint[]> {
  const isLinked = (a: bigint): boolean =>
    ids.some(
      (b) => a !== b && (reportsConnection(a, b, sightings) === true || reportsConnection(b, a, sightings) === true),
    );
  const linked = ids.filter(isLinked);
  return new Map(linked.map((a) => [a, linked.filter((b) => a !== b && areDisconnected(a, b, sightings))]));
}
