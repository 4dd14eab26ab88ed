/**
 * Bounds the responses that the proxy holds for a client that does not read them. A member delays its own reads for such
 * a client, but here many reads are already under way when the first response shows that the connection is congested.
 */
import type { Clock } from '../../base/clock.ts';
import { Queue } from '../../base/queue.ts';
import type { ConnectionLoad, UnaryCall } from '../../wire/call.ts';

/** The responses that a congested connection still gets, in bytes. A client that reads quickly is congested only briefly. */
const surplusBytesMax = 64 * 1024 * 1024;
/** The most delayed reads of one connection that await their first response at a time. */
const startedReadsMax = 8;
/** The interval of checks whether a connection is still congested, ms. */
const pollMs = 5;

type Read = Pick<UnaryCall, 'cancelled' | 'congested' | 'connectionLoad'>;

interface ConnectionReads {
  surplusBytes: number;
  started: number;
  isPolling: boolean;
  /** Bounded by the connection's limit on streams. */
  readonly waiting: Queue<{ readonly call: Read; readonly start: () => void }>;
}

export class UnreadResponses {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #connections = new WeakMap<ConnectionLoad, ConnectionReads>();

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /** Whether the response to a read may be sent. If not, drop it, and repeat the read after `waitForTurn`. */
  admit(call: Read, bytes: number): boolean {
    const reads = this.#find(call);
    if (reads === undefined) return true;
    reads.surplusBytes = call.congested === true ? reads.surplusBytes + bytes : 0;
    return reads.surplusBytes <= surplusBytesMax;
  }

  /**
   * Resolves when a large read may be forwarded, or its call is cancelled. Call the resulting function at the first
   * response or at the failure; further calls have no effect.
   */
  async waitForTurn(call: Read): Promise<() => void> {
    const reads = this.#find(call);
    if (reads === undefined) return () => undefined;
    await new Promise<void>((start) => {
      reads.waiting.push({ call, start });
      this.#startWaiting(reads);
    });
    let isOver = false;
    return () => {
      if (isOver) return;
      isOver = true;
      reads.started--;
      this.#startWaiting(reads);
    };
  }

  #find({ connectionLoad }: Read): ConnectionReads | undefined {
    if (connectionLoad === undefined) return undefined;
    if (!this.#connections.has(connectionLoad))
      this.#connections.set(connectionLoad, { surplusBytes: 0, started: 0, isPolling: false, waiting: new Queue() });
    return this.#connections.get(connectionLoad);
  }

  #startWaiting(reads: ConnectionReads): void {
    for (let next = reads.waiting.head; next !== undefined; next = reads.waiting.head) {
      if (!next.call.cancelled && reads.started >= startedReadsMax) return;
      if (!next.call.cancelled && next.call.congested === true) return this.#poll(reads);
      reads.waiting.shift();
      reads.started++;
      next.start();
    }
  }

  #poll(reads: ConnectionReads): void {
    if (reads.isPolling) return;
    reads.isPolling = true;
    this.#clock.after(pollMs, () => {
      reads.isPolling = false;
      this.#startWaiting(reads);
    });
  }
}
