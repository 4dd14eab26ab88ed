/**
 * Schedules the RangeStreams that are being sent. They share a time budget in each turn of the event loop, and the one
 * with the fewest rows left goes first.
 *
 * When a hundred clients list the same keys at once, as after a restart of Kubernetes' API servers, the lists then
 * finish one after the other instead of all at the end. That halves the typical latency, and only a few streams have
 * chunks in memory.
 */
import type { Clock, Timer } from '../../../base/clock.ts';
import { TimeSlice } from '../../../base/slicing/time-slices.ts';

/** Time for all streams together in one turn of the event loop, ms. */
const turnMs = 4;
/**
 * How long a stream may wait before it counts as starved, ms. A starved stream may send one chunk ahead of the streams
 * with fewer rows left, which normally go first.
 */
export const streamStarvationMs = 1000;
/** Polling interval while streams wait for their connection, ms. */
const blockedPollMs = 5;

export interface ScheduledRangeStream {
  /**
   * Identifies the stream's network connection; undefined if it has none. Streams on one connection share the object.
   */
  readonly connection: object | undefined;
  readonly rowsLeft: number;
  /** When the stream became ready to read its next chunk, monotonic ms. */
  readonly readySinceMs: number;
  /**
   * The stream's state. `ready`: it can read its next chunk. `sending`: its last chunk is waiting for the connection.
   * `held`: it is waiting for something else, such as a client that does not read this stream. `deferred`: it sends its
   * first chunk only once its connection is no longer congested.
   */
  readonly state: 'ready' | 'sending' | 'held' | 'deferred' | 'over';
  /** Reads some rows, and sends their chunk if it is complete. */
  step(): void;
}

export class RangeStreamScheduler {
  readonly #clock: Clock;
  #streams: ScheduledRangeStream[] = [];
  #isDeferred = false;
  /** Whether a stream that had waited longer than `streamStarvationMs` was served first in the last event-loop turn. */
  #hadStarved = false;
  #parked: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(stream: ScheduledRangeStream): void {
    this.#streams.push(stream);
    this.wake();
  }

  /** Must be called when a stream has become ready, or has ended. */
  wake(): void {
    if (this.#isDeferred) return;
    this.#isDeferred = true;
    this.#clock.defer(this.#turn);
  }

  readonly #turn = (): void => {
    const clock = this.#clock;
    // Give priority to a starved stream only in every other turn. Among hundreds of streams some are always starved,
    // and short lists would never go first.
    const starved = this.#hadStarved ? undefined : this.#mostStarved();
    this.#hadStarved = starved !== undefined;
    this.#isDeferred = false;
    this.#streams = this.#streams.filter((s) => s.state !== 'over').sort((a, b) => a.rowsLeft - b.rowsLeft);
    // The shorter streams of the same connection count too, so that many short streams cannot crowd out other clients.
    const rowsByConnection = new Map<object, number>();
    const ranked = this.#streams.map((stream) => {
      const rows = (rowsByConnection.get(stream.connection ?? stream) ?? 0) + stream.rowsLeft;
      rowsByConnection.set(stream.connection ?? stream, rows);
      return { stream, rank: stream === starved ? -1 : rows };
    });
    // Connections that are already sending a chunk. Further chunks would only compete with it for the connection.
    const taken = new Set<object | undefined>();
    let isAnyParked = false;
    let turn: TimeSlice | undefined;
    for (const { stream } of ranked.sort((a, b) => a.rank - b.rank)) {
      if (stream.state === 'ready' && taken.has(stream.connection)) isAnyParked = true;
      else
        while (stream.state === 'ready') {
          turn ??= new TimeSlice(clock, turnMs);
          stream.step();
          if (turn.isOver()) return this.wake();
        }
      if (stream.state === 'deferred') isAnyParked = true;
      if (stream.state === 'sending') taken.add(stream.connection);
    }
    // Poll while streams wait for a connection on which another stream is sending. They may go ahead if the client
    // stops reading that other stream, but no event signals that.
    if (isAnyParked) this.#parked ??= clock.after(blockedPollMs, this.#recheck);
  };

  #mostStarved(): ScheduledRangeStream | undefined {
    let oldest: ScheduledRangeStream | undefined;
    for (const s of this.#streams)
      if (s.state === 'ready' && s.readySinceMs < (oldest?.readySinceMs ?? Infinity)) oldest = s;
    return oldest !== undefined && this.#clock.mono() - oldest.readySinceMs >= streamStarvationMs ? oldest : undefined;
  }

  readonly #recheck = (): void => {
    this.#parked = undefined;
    this.wake();
  };
}
