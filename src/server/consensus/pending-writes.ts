/** The Readys whose WAL writes are in progress, in the order in which raft must learn that they are durable. */
import { Queue } from '../../base/queue.ts';
import type { Message } from '../../raft/types.ts';

/** Above this many, a follower accepts no more entries, so that a hung disk cannot fill its memory. */
const pendingMax = 4096;

export interface PendingWrite {
  token: number;
  /** Messages that may be sent once the write is durable. */
  readonly messages: readonly Message[];
  isDurable: boolean;
}

export class PendingWrites {
  readonly #queue = new Queue<PendingWrite>();
  #newest: PendingWrite | undefined;
  /** The number of ticks for which the oldest write has been the oldest. Time spent queued does not count. */
  waitTicks = 0;

  get isFull(): boolean {
    return this.#queue.length >= pendingMax;
  }

  add(write: PendingWrite): void {
    const newest = this.#queue.length > 0 ? this.#newest : undefined;
    // Every heartbeat makes a Ready that writes nothing. Reporting the last one of a series covers the others.
    if (newest?.isDurable === true && write.isDurable && write.messages.length === 0) newest.token = write.token;
    else this.#queue.push((this.#newest = write));
  }

  /** Removes and returns the oldest write if it is durable. */
  takeDurable(): PendingWrite | undefined {
    if (this.#queue.head?.isDurable !== true) return undefined;
    this.waitTicks = 0;
    return this.#queue.shift();
  }

  tick(): void {
    if (this.#queue.length > 0) this.waitTicks++;
  }
}
