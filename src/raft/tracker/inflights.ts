/** The MsgApps that one follower has not acknowledged yet. */
import { invariant } from '../../base/invariant.ts';
import { Queue } from '../../base/queue.ts';

/**
 * Payload bytes at which the window is full: 100 MB/s at a round trip of 160 ms. The transport must be able to buffer
 * this much. If it dropped a message, the leader would send everything in the buffer again.
 */
export const inflightBytesMax = 16 * 1024 * 1024;

export class Inflights {
  readonly #countMax: number;
  readonly #messages = new Queue<{ readonly lastIndex: number; readonly bytes: number }>();
  #bytes = 0;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#messages.length;
  }

  get full(): boolean {
    return this.count >= this.#countMax || this.#bytes >= inflightBytesMax;
  }

  /** @param lastIndex  index of the message's last entry; never lower than that of the previous message */
  add(lastIndex: number, bytes = 0): void {
    invariant(!this.full, 'a message is only sent while there is room in flight', { lastIndex, count: this.count });
    this.#messages.push({ lastIndex, bytes });
    this.#bytes += bytes;
  }

  /** Removes every message whose entries are all at or below `index`. */
  freeUpTo(index: number): void {
    for (let m = this.#messages.head; m !== undefined && m.lastIndex <= index; m = this.#messages.head) {
      this.#bytes -= m.bytes;
      this.#messages.shift();
    }
  }

  clear(): void {
    this.freeUpTo(Infinity);
  }
}
