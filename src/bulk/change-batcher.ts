/** Groups changes into transactions that are small enough for every server. */
import type { PlannedChange } from './planned-change.ts';

/**
 * Maximum number of operations, and of comparisons, in one transaction. Servers accept 128 by
 * default.
 */
export const batchOperationsMax = 100;
/** Maximum bytes in one transaction, unless a single key-value pair is larger: half of what servers accept. */
const batchBytesMax = 768 * 1024;

export class TxnChangeBatcher<T extends PlannedChange = PlannedChange> {
  #batch: T[] = [];
  #bytes = 0;
  #operations = 0;

  /**
   * Adds a change. If it does not fit into the current batch, returns that batch and begins a new
   * one.
   */
  add(change: T): readonly T[] | undefined {
    const operations = Math.max(change.operations.length, change.compare.length);
    const isFull =
      this.#batch.length > 0 &&
      (this.#operations + operations > batchOperationsMax || this.#bytes + change.bytes > batchBytesMax);
    const full = isFull ? this.#batch : undefined;
    if (isFull) [this.#batch, this.#bytes, this.#operations] = [[], 0, 0];
    this.#batch.push(change);
    this.#operations += operations;
    this.#bytes += change.bytes;
    return full;
  }

  /** The changes of the last, incomplete batch; may be empty. */
  get rest(): readonly T[] {
    return this.#batch;
  }
}

/** Groups a sequence of changes into batches that each fit into one transaction. The last batch may be empty. */
export async function* batchChanges<T extends PlannedChange>(
  changes: AsyncIterable<T> | Iterable<T>,
): AsyncGenerator<{ readonly batch: readonly T[]; readonly isLast: boolean }, void> {
  const batcher = new TxnChangeBatcher<T>();
  for await (const change of changes) {
    const batch = batcher.add(change);
    if (batch !== undefined) yield { batch, isLast: false };
  }
  yield { batch: batcher.rest, isLast: true };
}
