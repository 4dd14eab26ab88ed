/** etcd's metrics for the network between members. */
import { type Counter, exponentialBuckets, type MetricsRegistry } from '../../base/metrics.ts';
import type { MemberId } from '../../raft/types.ts';
import { formatIdAsHex } from '../membership/ids.ts';

type Labelled = ReturnType<MetricsRegistry['counters']>;

export class PeerMetrics {
  readonly #received: Labelled;
  readonly #receivedFailures: Labelled;
  readonly #receivedFrom = new Map<MemberId, Counter>();
  readonly #sent: Labelled;
  readonly #sentTo = new Map<MemberId, Counter>();
  readonly #sentFailures: Labelled;
  readonly #active: ReturnType<MetricsRegistry['gauges']>;
  readonly #urlsReached: ReturnType<MetricsRegistry['gauges']>;
  readonly #disconnected: Labelled;
  readonly #roundTrip: ReturnType<MetricsRegistry['histograms']>;
  readonly #databaseSync: ReturnType<MetricsRegistry['histogram']>;
  readonly #databaseSave: ReturnType<MetricsRegistry['histogram']>;
  readonly #snapshot: Record<'send' | 'receive', SnapshotMetrics>;

  constructor(registry: MetricsRegistry) {
    const r = registry;
    this.#received = r.counters('etcd_network_peer_received_bytes_total', 'Bytes received from members.', ['From']);
    this.#receivedFailures = r.counters(
      'etcd_network_peer_received_failures_total',
      'Messages from peers that could not be processed.',
      ['From'],
    );
    this.#sent = r.counters('etcd_network_peer_sent_bytes_total', 'Bytes sent to members.', ['To']);
    this.#sentFailures = r.counters(
      'etcd_network_peer_sent_failures_total',
      'Messages to members that could not be sent.',
      ['To'],
    );
    this.#active = r.gauges('etcd_network_active_peers', 'Connections with members that are up.', ['Local', 'Remote']);
    this.#urlsReached = r.gauges(
      'tsetcd_peer_urls_reached',
      'Whether a member has answered a probe at its current peer URLs (1) or not yet (0).',
      ['To', 'urls'],
    );
    this.#disconnected = r.counters('etcd_network_disconnected_peers_total', 'Connections with members lost.', [
      'Local',
      'Remote',
    ]);
    this.#roundTrip = r.histograms(
      'etcd_network_peer_round_trip_time_seconds',
      'Round-trip time to other members.',
      ['To'],
      exponentialBuckets(0.0001, 2, 16),
    );
    this.#databaseSync = r.histogram(
      'etcd_snap_db_fsync_duration_seconds',
      'Time to sync a received database snapshot.',
      exponentialBuckets(0.001, 2, 14),
    );
    this.#databaseSave = r.histogram(
      'etcd_snap_db_save_total_duration_seconds',
      'Time to receive and save a database.',
      exponentialBuckets(0.1, 2, 10),
    );
    this.#snapshot = { send: new SnapshotMetrics(r, 'send', 'To'), receive: new SnapshotMetrics(r, 'receive', 'From') };
  }

  received(from: MemberId, bytes: number): void {
    this.#counterFor(this.#receivedFrom, this.#received, from).inc(bytes);
  }
  receiveFailed(from: MemberId): void {
    this.#receivedFailures.with(formatIdAsHex(from)).inc();
  }
  sent(to: MemberId, bytes: number): void {
    this.#counterFor(this.#sentTo, this.#sent, to).inc(bytes);
  }
  sendFailed(to: MemberId): void {
    this.#sentFailures.with(formatIdAsHex(to)).inc();
  }
  active(local: MemberId, remote: MemberId, up: boolean): void {
    this.#active.with(formatIdAsHex(local), formatIdAsHex(remote)).set(up ? 1 : 0);
    if (!up) this.#disconnected.with(formatIdAsHex(local), formatIdAsHex(remote)).inc();
  }
  urlsReached(to: MemberId, urls: readonly string[], isReached: boolean): void {
    this.#urlsReached.with(formatIdAsHex(to), urls.join(',')).set(Number(isReached));
  }
  forgetUrls(to: MemberId, urls: readonly string[]): void {
    this.#urlsReached.delete(formatIdAsHex(to), urls.join(','));
  }
  roundTrip(to: MemberId, seconds: number): void {
    this.#roundTrip.with(formatIdAsHex(to)).observe(seconds);
  }
  /** Returns the counter labelled with a peer's ID. Cached, since it is looked up for every message. */
  #counterFor(known: Map<MemberId, Counter>, all: Labelled, id: MemberId): Counter {
    let counter = known.get(id);
    if (counter === undefined) {
      counter = all.with(formatIdAsHex(id));
      known.set(id, counter);
    }
    return counter;
  }
  databaseSaved(syncSeconds: number, seconds: number): void {
    this.#databaseSync.observe(syncSeconds);
    this.#databaseSave.observe(seconds);
  }
  snapshot(way: 'send' | 'receive'): SnapshotMetrics {
    return this.#snapshot[way];
  }
}

class SnapshotMetrics {
  readonly #success: Labelled;
  readonly #failures: Labelled;
  readonly #inflight: ReturnType<MetricsRegistry['gauges']>;
  readonly #duration: ReturnType<MetricsRegistry['histograms']>;

  constructor(r: MetricsRegistry, way: 'send' | 'receive', label: string) {
    const name = `etcd_network_snapshot_${way}`;
    this.#success = r.counters(`${name}_success`, 'Database snapshots that were transferred.', [label]);
    this.#failures = r.counters(`${name}_failures`, 'Database snapshots that failed.', [label]);
    this.#inflight = r.gauges(`${name}_inflights_total`, 'Database snapshots under way.', [label]);
    this.#duration = r.histograms(
      `${name}_total_duration_seconds`,
      'Duration of database snapshot transfers.',
      [label],
      exponentialBuckets(0.1, 2, 10),
    );
  }

  begins(peer: MemberId): void {
    this.#inflight.with(formatIdAsHex(peer)).add(1);
  }

  ends(peer: MemberId, ok: boolean, seconds: number): void {
    const id = formatIdAsHex(peer);
    this.#inflight.with(id).add(-1);
    if (!ok) {
      this.#failures.with(id).inc();
      return;
    }
    this.#success.with(id).inc();
    this.#duration.with(id).observe(seconds);
  }
}
