/**
 * Finds members that have fallen silent although their peers still report a connection. An etcd keeps
 * the connection with a machine that has lost its power or its network for up to a quarter of an hour.
 * A member that takes part answers every heartbeat, so the leader's count of its bytes keeps rising.
 */
import type { Member } from '../api/gen/etcdserverpb.ts';
import type { Metrics } from './metrics-text.ts';
import { idOf, type Sighting, sourceOf } from './sighting.ts';

/** How long a member may send nothing to the leader although nothing is wrong with it, ms. */
export const unheardMs = 3_000;

const received = 'etcd_network_peer_received_bytes_total';

/** The metrics of the leader; undefined if it shows none, or several members claim to lead. */
function leadersMetrics(sightings: readonly Sighting[]): Metrics | undefined {
  const leading = sightings.flatMap(({ metrics }) => (metrics?.sum('etcd_server_is_leader') === 1 ? [metrics] : []));
  return new Set(leading.map(sourceOf)).size === 1 ? leading[0] : undefined;
}

/** Tells whether the leader has received something from a member; undefined if the readings cannot tell. */
function hearingOf(first: readonly Sighting[], later: readonly Sighting[]): ((id: bigint) => boolean) | undefined {
  const [before, after] = [leadersMetrics(first), leadersMetrics(later)];
  if (before?.sum(received) === undefined || after === undefined || sourceOf(before) !== sourceOf(after)) return undefined;
  const bytes = (metrics: Metrics, id: bigint): number | undefined => metrics.sum(received, `From="${id.toString(16)}"`);
  return (id) => bytes(after, id) !== bytes(before, id);
}

/**
 * The members that only a reported connection speaks for: they do not answer here, and the leader has
 * received nothing from them between the two readings. While there are any, read the metrics again, for
 * up to `unheardMs`.
 */
export function doubtedOf(members: readonly Member[], first: readonly Sighting[], later: readonly Sighting[]): bigint[] {
  const hears = hearingOf(first, later);
  const isConnected = (id: bigint): boolean =>
    first.some((s) => (s.metrics?.sum('etcd_network_active_peers', `Remote="${id.toString(16)}"`) ?? 0) > 0);
  const isMet = (id: bigint): boolean => first.some((s) => idOf(s) === id || sourceOf(s.metrics) === id);
  // A member without client URLs is still joining, and may be busy with the data of the others.
  const started = members.filter((m) => m.clientURLs.length > 0).map((m) => m.ID);
  return started.filter((id) => hears?.(id) === false && isConnected(id) && !isMet(id));
}

/** The doubted members, if the leader has heard others meanwhile: otherwise no heartbeat may have been due. */
export function unheardOf(members: readonly Member[], first: readonly Sighting[], later: readonly Sighting[]): bigint[] {
  const hears = hearingOf(first, later);
  return members.some((m) => hears?.(m.ID) === true) ? doubtedOf(members, first, later) : [];
}
