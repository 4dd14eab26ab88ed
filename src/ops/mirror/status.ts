/** A mirror's lag and readiness, for `--listen-metrics-urls`. */
import type { Clock } from '../../base/clock.ts';
import { MetricsRegistry } from '../../base/metrics.ts';

/** Above this lag, the mirror is not ready. A leader election on either side stays below it. */
const lagSecondsMax = 15;
/** Maximum number of source revisions whose time is kept; there is one per second. */
const samplesMax = 3600;

export const waitingForOtherMirror = 'waiting while another mirror writes to the destination';

export class MirrorStatus {
  readonly metrics = new MetricsRegistry();
  readonly #clock: Pick<Clock, 'mono'>;
  /** The source's revision at recent times, for as long as the copy has not reached it. */
  #samples: { readonly revision: number; readonly atMs: number }[] = [];
  #sourceRevision = 0;
  #copiedRevision = 0;
  /** The copy has everything that the source had at this time. */
  #freshMs: number;
  /** Why the mirror is not following the source. */
  interruption: string | undefined = 'starting';
  /** The latest failure of a call that is being repeated. It matters only once the copy lags. */
  lagCause: string | undefined;

  constructor(clock: Pick<Clock, 'mono'>) {
    this.#clock = clock;
    this.#freshMs = clock.mono();
    const gauge = (name: string, help: string, value: () => number): void =>
      this.metrics.read(`tsetcd_mirror_${name}`, 'gauge', help, value);
    gauge('ready', 'Whether the destination follows the source.', () => (this.problem === undefined ? 1 : 0));
    gauge('waiting', 'Whether this mirror is a spare for another one that is running.', () =>
      Number(this.interruption === waitingForOtherMirror),
    );
    gauge('lag_seconds', 'Time since the destination was last known to be current.', () => this.#lagSeconds);
    gauge('lag_revisions', 'Source revisions that are not mirrored yet.', () =>
      Math.max(0, this.#sourceRevision - this.#copiedRevision),
    );
  }

  get #lagSeconds(): number {
    return Math.round(this.#clock.mono() - this.#freshMs) / 1000;
  }

  get problem(): string | undefined {
    const isLagging = this.#lagSeconds > lagSecondsMax;
    return (
      this.interruption ??
      (isLagging
        ? `the copy is over ${lagSecondsMax} s old: ${this.lagCause ?? 'a cluster is unreachable or slow'}`
        : undefined)
    );
  }

  sourceSeen(revision: number): void {
    if (revision < this.#sourceRevision) this.#samples = [];
    this.#sourceRevision = revision;
    // Only the latest sample of a revision is ever used.
    if (this.#samples.at(-1)?.revision === revision) this.#samples.pop();
    if (this.#samples.push({ revision, atMs: this.#clock.mono() }) > samplesMax) this.#samples.shift();
  }

  /** The latest time at which the source was seen without any write after `revision`, on the monotonic clock. */
  findFreshMs(revision: number): number {
    return this.#samples.findLast((sample) => sample.revision <= revision)?.atMs ?? this.#freshMs;
  }

  /** Call this when the destination has confirmed that it equals the source at `revision`. */
  copied(revision: number): void {
    this.#copiedRevision = revision;
    if (this.findFreshMs(revision) > this.#freshMs) this.lagCause = undefined;
    this.#freshMs = this.findFreshMs(revision);
    this.#samples = this.#samples.filter((sample) => sample.revision > revision);
  }
}
