/**
 * Linearizable reads. A read runs as soon as this member has applied everything that was committed
 * when the read arrived. Many reads share one round of ReadIndex: those that arrive during a round
 * wait for the next one. Over a slow network, rounds overlap, so that this wait is a fraction of a round trip. The clock
 * decides only when a round begins: a read never uses a round that began before it arrived.
 *
 * A sole voter needs no round after it has committed an entry in its term. No other member can have
 * acknowledged a write, so its own commit index is sufficient.
 */
import { errors, type Status } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import { logTraceIfSlow, slowTraceThresholdMs } from '../../base/step-trace.ts';
import { type RaftMachine, type ReadState, StateType } from '../../raft/machine.ts';
import type { RequestIdGenerator } from './request-id.ts';

export type LinearizableReadCallback = (error: Status | undefined) => void;

/** Time after which an unanswered ReadIndex is sent again, since messages can get lost. */
const retryMs = 500;
/** Maximum number of rounds in progress. They are spread evenly over one round trip. */
const roundsMax = 8;
/** Below this round-trip time, more messages would cost more than they save, so rounds do not overlap, ms. */
const overlapFromMs = 4;
/** The round-trip time is that of the fastest among this many rounds, since the others also waited for a CPU. */
const roundsPerEstimate = 32;

interface ReadIndexRound {
  readonly id: bigint;
  readonly context: Uint8Array;
  readonly readers: LinearizableReadCallback[];
  readonly startMs: number;
  requestedMs: number;
}

interface ConfirmedRound {
  readonly index: number;
  readonly readers: LinearizableReadCallback[];
  readonly startMs: number;
  /** When raft answered the ReadIndex request; undefined if none was needed. */
  readonly answeredMs: number | undefined;
}

export interface ReadIndexOptions {
  readonly raft: RaftMachine;
  readonly ids: RequestIdGenerator;
  readonly timeoutMs: number;
  readonly clock: Pick<Clock, 'mono' | 'wall'>;
  readonly logger: Log;
  readonly wake: () => void;
  readonly applied: () => number;
  /** True when this member is the only voter (and there is no joint configuration). */
  readonly soleVoter: () => boolean;
}

export class ReadIndex {
  readonly #options: ReadIndexOptions;
  #next: LinearizableReadCallback[] = [];
  /** The rounds in progress, oldest first. */
  readonly #rounds: ReadIndexRound[] = [];
  #roundTripMs = 0;
  readonly #roundTimesMs: number[] = [];
  #confirmed: ConfirmedRound[] = [];
  #stopped = false;
  failed = 0;
  slow = 0;
  /** When the latest round completed, monotonic ms. */
  agreedMs = 0;

  constructor(options: ReadIndexOptions) {
    this.#options = options;
  }

  read(done: LinearizableReadCallback): void {
    if (this.#stopped) {
      done(errors.stopped);
      return;
    }
    const index = this.#ownIndex();
    if (index !== undefined) {
      if (this.#options.applied() >= index) done(undefined);
      else this.#confirmed.push({ index, readers: [done], startMs: this.#options.clock.mono(), answeredMs: undefined });
      return;
    }
    this.#next.push(done);
    this.#options.wake();
  }

  /** This member's commit index if it is sufficient for a read, otherwise undefined. */
  #ownIndex(): number | undefined {
    const { raft } = this.#options;
    if (raft.state !== StateType.Leader || !this.#options.soleVoter()) return undefined;
    const { commit } = raft;
    return raft.termAt(commit) === raft.term ? commit : undefined;
  }

  /** Starts a round for the waiting readers, unless it is too early for another. */
  feed(): void {
    if (this.#next.length === 0 || this.#rounds.length >= (this.#roundTripMs < overlapFromMs ? 1 : roundsMax)) return;
    const now = this.#options.clock.mono();
    if (now - (this.#rounds.at(-1)?.startMs ?? -Infinity) < this.#roundTripMs / roundsMax) return;
    const id = this.#options.ids.id(this.#options.ids.nextLow());
    const context = Buffer.alloc(8);
    context.writeBigUInt64BE(id);
    this.#rounds.push({ id, context, readers: this.#next, startMs: now, requestedMs: now });
    this.#next = [];
    this.#options.raft.readIndex(context);
  }

  readStates(states: readonly ReadState[]): void {
    for (const state of states) {
      const id = state.context.length === 8 ? Buffer.from(state.context).readBigUInt64BE() : -1n;
      const at = this.#rounds.findIndex((round) => round.id === id);
      if (at < 0) {
        this.#late(id);
        continue;
      }
      const answeredMs = this.#options.clock.mono();
      // The response also confirms earlier rounds, whose messages may have been lost.
      for (const { startMs, readers } of this.#rounds.splice(0, at + 1)) {
        this.#recordRoundTime(answeredMs - startMs);
        const confirmed: ConfirmedRound = { index: state.index, readers, startMs, answeredMs };
        if (this.#options.applied() >= state.index) this.#release(confirmed);
        else this.#confirmed.push(confirmed);
      }
      if (this.#next.length > 0) this.#options.wake();
    }
  }

  #recordRoundTime(ms: number): void {
    if (this.#roundTimesMs.push(ms) === roundsPerEstimate)
      this.#roundTripMs = Math.min(...this.#roundTimesMs.splice(0));
  }

  appliedTo(index: number): void {
    if (this.#confirmed.length === 0) return;
    const ready = this.#confirmed.filter((c) => c.index <= index);
    this.#confirmed = this.#confirmed.filter((c) => c.index > index);
    for (const c of ready) this.#release(c);
  }

  #late(id: bigint): void {
    this.slow++;
    this.#options.logger.warn(
      'ignored out-of-date read index response; local node read indexes queueing up and waiting to be in sync with leader',
      { 'received-request-id': id },
    );
  }

  /** Resumes the readers of a confirmed round. */
  #release({ index, readers, startMs, answeredMs }: ConfirmedRound): void {
    const { clock, logger } = this.#options;
    const now = clock.mono();
    this.agreedMs = now;
    const applied = this.#options.applied();
    for (const done of readers) done(undefined);
    // Nearly every ReadIndex round returns here; only slow rounds are logged.
    if (answeredMs === undefined || now - startMs <= slowTraceThresholdMs) return;
    logTraceIfSlow(logger, clock, {
      operation: 'linearizableReadLoop',
      detail: [
        ['readStateIndex', index],
        ['appliedIndex', applied],
      ],
      startMs,
      endMs: now,
      steps: [
        { name: 'read index received', endMs: answeredMs },
        { name: 'applied index is now lower than readState.Index', endMs: now },
      ],
      everyStep: true,
    });
  }

  /**
   * Call this when the first entry of a term is committed. Resends the pending ReadIndex request, since a leader drops
   * those that arrive before that commit.
   */
  firstCommitInTerm(): void {
    const round = this.#rounds.at(-1);
    if (round !== undefined) {
      this.#options.logger.info('first commit in current term: resending ReadIndex request');
      this.#sendReadIndex(round);
    } else if (this.#next.length > 0) this.#options.wake();
  }

  /**
   * Discards the ReadIndex requests that were sent to the former leader, whose late responses must be ignored (rule
   * G-KV-9).
   */
  leaderChanged(): void {
    for (const round of this.#rounds.splice(0)) this.#fail(round, errors.leaderChanged);
  }

  #fail(round: ReadIndexRound, error: Status): void {
    this.failed++;
    for (const done of round.readers) done(error);
    if (this.#next.length > 0) this.#options.wake();
  }

  /** Resends an unanswered ReadIndex, and fails reads that have timed out. Called on every tick. */
  expire(): void {
    this.#expireConfirmed();
    const [oldest, round] = [this.#rounds[0], this.#rounds.at(-1)];
    if (oldest === undefined || round === undefined) return;
    const now = this.#options.clock.mono();
    if (now - oldest.startMs >= this.#options.timeoutMs) {
      this.#rounds.shift();
      this.#options.logger.warn('timed out waiting for read index response (local node might have slow network)', {
        timeout: formatDuration(this.#options.timeoutMs),
      });
      this.#fail(oldest, errors.timeout);
    } else if (now - round.requestedMs >= retryMs) {
      this.#options.logger.warn('waiting for ReadIndex response took too long, retrying', {
        'sent-request-id': round.id,
        'retry-timeout': formatDuration(retryMs),
      });
      this.#sendReadIndex(round);
    }
  }

  /** Fails the reads for which this member has not applied enough entries within the timeout. */
  #expireConfirmed(): void {
    if (this.#confirmed.length === 0) return;
    const beforeMs = this.#options.clock.mono() - this.#options.timeoutMs;
    const expired = this.#confirmed.filter((c) => c.startMs <= beforeMs);
    this.#confirmed = this.#confirmed.filter((c) => c.startMs > beforeMs);
    this.failed += expired.length;
    for (const { readers } of expired) for (const done of readers) done(errors.timeout);
  }

  #sendReadIndex(round: ReadIndexRound): void {
    round.requestedMs = this.#options.clock.mono();
    this.#options.raft.readIndex(round.context);
    this.#options.wake();
  }

  stop(): void {
    this.#stopped = true;
    this.failAll(errors.stopped);
  }

  /** Fails all waiting reads. */
  failAll(error: Status): void {
    const readers = [...this.#next, ...[...this.#rounds.splice(0), ...this.#confirmed].flatMap((c) => c.readers)];
    this.#next = [];
    this.#confirmed = [];
    for (const done of readers) done(error);
  }
}
