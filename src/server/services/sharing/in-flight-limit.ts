/**
 * Derives from commit latencies how many bytes of large writes a member should have in raft: enough to keep distant
 * members busy, and so few that a small write does not wait long behind them.
 *
 * If `bytes` were committed while a write took `ms`, the cluster commits `bytes / ms`. The limit is that rate times a
 * target latency: the latency of a write that waits behind no other, plus an allowance for queueing. For 1 MB values:
 *
 *     link                   alone    target   rate        limit
 *     150 ms round trip      170 ms   255 ms   50 MB/s     12 MB
 *     10 Mbit/s              800 ms   1.2 s    1.25 MB/s   one or two values
 *
 * Below the link's capacity, latency stays under the target, so the limit grows with every round trip. On a slow
 * disk, a write also waits for the sync in progress, however little that holds, so the allowance is at least two syncs.
 *
 * If several members fill one link, the one with the lowest target would starve. So they also allow for half of the
 * time that their clients wait in total. All see the same latency in raft, so their clients wait about equally long.
 */

/** The limit before anything is measured, and its lower bound: 0.4 s on a link of 10 Mbit/s. */
export const inFlightBytesMin = 512 * 1024;
/** The lower bound while writes mostly wait for a slow disk, where growing by round trips would take seconds. */
const slowDiskBytesMin = 4 * 1024 * 1024;
/** Shorter syncs are ignored, since large writes can cause them on a fast disk, ms. */
const slowSyncMsMin = 50;
/** Leaves space in the 32 MiB that the stream to a peer can buffer. */
export const inFlightBytesMax = 24 * 1024 * 1024;
/** The upper bound of the allowance for queueing, ms. Several members may each add theirs to the same link. */
const queueingMsMax = 500;
/** The lower bound of that allowance while there are no small writes, ms. On a fast network, it lets raft form batches. */
const bulkQueueingMsMin = 60;
/** The upper bound of the target that follows from the clients' total wait, ms. At twice this, calls time out. */
const contendedMsMax = 2500;
/** At the lowest limit, a latency up to this per round trip is taken for the distance, which may have grown, ms. */
const roundTripMsMax = 500;
/** The latency of a small write is remembered for one or two periods of this length, ms. */
const smallLatencyPeriodMs = 3000;
/** After this time without a sample, the link may have changed, and the limit starts again from its lower bound, ms. */
const idleMsMax = 30_000;

export interface CommitSample {
  readonly bytes: number;
  readonly latencyMs: number;
  /** The time before the proposal. */
  readonly waitMs: number;
  /** The bytes of this member's large writes that were committed during that latency, including the write's own. */
  readonly committedBytes: number;
  /** The same for all entries, from any member. */
  readonly appliedBytes: number;
  /** The duration of the latest sync of the WAL. */
  readonly syncMs: number;
  /** A follower's write takes two round trips. */
  readonly isForwarded: boolean;
}

export class InFlightLimit {
  bytes = inFlightBytesMin;
  /** The latency of a large write that waits behind no other. */
  #aloneMs = Infinity;
  /** The duration of a sync that a higher limit has not made longer. */
  #syncMs = 0;
  /** The lowest latency of a small write beside large ones, in this period and in the previous one. */
  #smallMs = Infinity;
  #earlierSmallMs = Infinity;
  #periodMs = 0;
  #idleMs = 0;

  recordLargeWrite(sample: CommitSample): void {
    const ms = Math.max(sample.latencyMs, 1);
    const isContended = sample.appliedBytes > 1.25 * sample.committedBytes;
    const slowSyncMs = sample.syncMs >= slowSyncMsMin ? sample.syncMs : 0;
    const bytesMin = slowSyncMs >= ms / 3 ? slowDiskBytesMin : inFlightBytesMin;
    this.#idleMs = 0;
    this.#aloneMs = this.#estimateAloneMs(sample, ms, isContended);
    this.#syncMs = this.bytes <= bytesMin ? slowSyncMs : Math.min(this.#syncMs, slowSyncMs);
    const targetMs = this.#chooseTargetMs(sample.waitMs + ms, isContended);
    this.bytes = Math.max(this.#adjustLimit(sample, ms, targetMs), bytesMin);
  }

  #estimateAloneMs({ bytes, committedBytes, isForwarded }: CommitSample, ms: number, isContended: boolean): number {
    const measuredMs = committedBytes === bytes && !isContended ? ms : Math.min(this.#aloneMs, ms);
    const distanceMs = Math.min(ms, (isForwarded && !isContended ? 2 : 1) * roundTripMsMax);
    return committedBytes - bytes < inFlightBytesMin ? Math.max(measuredMs, distanceMs) : measuredMs;
  }

  /** @param totalMs  the client's wait before and after the proposal */
  #chooseTargetMs(totalMs: number, isContended: boolean): number {
    const contendedMs = isContended ? Math.min(totalMs / 2, contendedMsMax) : 0;
    return Math.max(Math.max(this.#aloneMs, this.#syncMs) + this.#chooseAllowanceMs(), contendedMs);
  }

  /** Queueing may add half to the latency of any write, so small ones lower the allowance. */
  #chooseAllowanceMs(): number {
    const smallMs = Math.min(this.#smallMs, this.#earlierSmallMs);
    const queueingMs = Math.max(Math.min(this.#aloneMs, smallMs) / 2, smallMs === Infinity ? bulkQueueingMsMin : 0);
    return Math.max(Math.min(queueingMs, queueingMsMax), 2 * this.#syncMs);
  }

  /** Returns the limit, moved toward the bytes that the cluster commits within `targetMs`. */
  #adjustLimit({ bytes, committedBytes }: CommitSample, ms: number, targetMs: number): number {
    // Any space admits a whole write, so round down: by a little while there is no delay, and otherwise by a write.
    const wanted = (committedBytes * targetMs) / ms - (ms > targetMs ? bytes : bytes / 4);
    if (wanted > this.bytes) return Math.min(wanted, inFlightBytesMax);
    // A low rate without delay only shows low demand.
    if (ms <= targetMs && committedBytes < this.bytes) return this.bytes;
    // One slow sync must not undo the limit, so it shrinks gradually.
    return this.bytes - (this.bytes - wanted) * Math.min(1, bytes / this.bytes);
  }

  recordSmallWrite(latencyMs: number): void {
    this.#smallMs = Math.min(this.#smallMs, latencyMs);
  }

  /** Forgets outdated measurements. */
  tick(elapsedMs: number): void {
    if ((this.#idleMs += elapsedMs) >= idleMsMax) this.restart();
    if ((this.#periodMs += elapsedMs) < smallLatencyPeriodMs) return;
    this.#periodMs = 0;
    this.#earlierSmallMs = this.#smallMs;
    this.#smallMs = Infinity;
  }

  restart(): void {
    this.bytes = inFlightBytesMin;
    this.#aloneMs = Infinity;
  }
}
