/** Groups changes into transactions that are small enough for every server. */
import type { PlannedChange } from './planned-change.ts';

/**
 * Maximum number of operations, and of comparisons, in one transaction. Servers accept 128 by
 * default.
 */
const operationsMax = 100;
/**
 * Maximum number of bytes in one transaction, unless a single pair is larger: half of what servers
 * accept.
 */
const batchBytesMax = 768 * 1024;

export class TxnChangeBatcher {
  #batch: PlannedChange[] = [];
  #bytes = 0;
  #operations = 0;

  /**
   * Adds a change. If it does not fit into the current batch, returns that batch and begins a new
   * one.
   */
  add(change: PlannedChange): readonly PlannedChange[] | undefined {
    const operations = Math.max(change.operations.length, change.compare.length);
    const isFull =
      this.#batch.length > 0 &&
      (this.#operations + operations > operationsMax || this.#bytes + change.bytes > batchBytesMax);
    const full = isFull ? this.#batch : undefined;
    if (isFull) [this.#batch, this.#bytes, this.#operations] = [[], 0, 0];
    this.#batch.push(change);
    this.#operations += operations;
    this.#bytes += change.bytes;
    return full;
  }

  /** The changes of the last, incomplete batch; may be empty. */
  get rest(): readonly PlannedChange[] {
    return this.#batch;
  }
}
