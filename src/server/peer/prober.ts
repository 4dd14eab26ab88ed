/**
 * Checks a peer at intervals: whether it answers, the round-trip time, and the difference between
 * the clocks.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId } from '../../raft/types.ts';
import type { PeerClient } from './peer-client.ts';

const intervalMs = 4000;
const timeoutMs = 4000;
const responseBytesMax = 4096;
/** A larger clock difference is logged as a warning, ms. */
const driftMaxMs = 1000;
/** Intervals between log lines about the round trip, ms: normally, and while the peer is unhealthy. */
const logIntervalMs = 30_000;
const unhealthyLogIntervalMs = 5000;
/** Weight of a new measurement in the smoothed round-trip time. */
const smoothing = 0.125;

export interface PeerProberOptions {
  readonly peer: MemberId;
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly log: Log;
  readonly onRoundTrip: (seconds: number) => void;
  /** Called whenever the peer answers a probe. */
  readonly onAnswer?: () => void;
}

export class PeerProber {
  readonly #options: PeerProberOptions;
  readonly #timers: Timer[] = [];
  #request: { cancel(): void } | undefined;
  #roundTripMs: number | undefined;
  /** The peer's wall clock minus the local monotonic clock, ms. It stays valid if the local wall clock is changed. */
  #wallOffsetMs: number | undefined;
  #error = '';
  /** As in etcd, the first round trip is reported at the first status check, without a full interval's wait. */
  #loggedMs = -Infinity;

  constructor(options: PeerProberOptions) {
    this.#options = options;
    this.#timers.push(
      options.clock.every(intervalMs, () => this.probe()),
      options.clock.every(unhealthyLogIntervalMs, () => this.#logStatus()),
    );
  }

  /** The peer's current wall clock time, ms since the epoch; undefined if it did not answer the last probe in time. */
  get wallMs(): number | undefined {
    return this.#wallOffsetMs === undefined ? undefined : this.#options.clock.mono() + this.#wallOffsetMs;
  }

  stop(): void {
    for (const t of this.#timers) t.cancel();
    this.#request?.cancel();
  }

  /** Probes the peer's new URLs now. An answer from a former one is ignored. */
  restart(): void {
    this.#request?.cancel();
    this.#request = undefined;
    this.probe();
  }

  /** Sends a probe to the peer now, unless one is already in flight. */
  probe(): void {
    const { clock, client } = this.#options;
    if (this.#request !== undefined) return;
    const start = clock.mono();
    this.#request = client.request(
      { method: 'GET', path: '/raft/probing', timeoutMs, bytesMax: responseBytesMax },
      (error, answer) => {
        this.#request = undefined;
        this.#wallOffsetMs = undefined;
        const now = answer?.status === 200 ? parseProbeTime(answer.body.toString('utf8')) : undefined;
        if (error !== undefined || now === undefined) {
          this.#error = error?.message ?? `unexpected response with status ${answer?.status ?? 0}`;
          return;
        }
        const took = clock.mono() - start;
        this.#error = '';
        this.#options.onAnswer?.();
        // Estimate the peer's clock only from a timely response. A response after the timeout means that this process
        // was paused, so it is unknown when the peer read its clock.
        if (took <= timeoutMs) this.#wallOffsetMs = now - (start + took / 2);
        this.#roundTripMs =
          this.#roundTripMs === undefined ? took : this.#roundTripMs * (1 - smoothing) + took * smoothing;
      },
    );
  }

  #logStatus(): void {
    const { clock, log, peer, onRoundTrip } = this.#options;
    const now = clock.mono();
    if (this.#error !== '') {
      log.warn('prober detected unhealthy status', {
        'round-tripper-name': 'ROUND_TRIPPER_RAFT_MESSAGE',
        'remote-peer-id': peer,
        rtt: this.#roundTripMs ?? 0,
        error: this.#error,
      });
      return;
    }
    if (this.#roundTripMs === undefined || now - this.#loggedMs < logIntervalMs) return;
    this.#loggedMs = now;
    onRoundTrip(this.#roundTripMs / 1000);
    const driftMs = clock.wall() - (this.wallMs ?? clock.wall());
    if (Math.abs(driftMs) > driftMaxMs)
      log.warn('prober found high clock drift', {
        'remote-peer-id': peer,
        'clock-drift': `${driftMs / 1000}s`,
        rtt: `${this.#roundTripMs}ms`,
      });
  }
}

function parseProbeTime(text: string): number | undefined {
  const m = /"Now":\s*"([^"]+)"/.exec(text);
  const ms = m === null ? Number.NaN : Date.parse((m[1] as string).replace(/(\.\d{3})\d+/, '$1'));
  return Number.isNaN(ms) ? undefined : ms;
}
