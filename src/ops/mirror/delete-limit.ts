/** `--max-deletes` while a mirror follows. Bulk commands delete in batches, which `--sum-batches` adds up. */
import type { Change } from './destination-writer.ts';

/** A transaction with this many deletions is a batch. Applications that consume keys one by one are never limited. */
const batchDeletesMin = 50;
/** A longer pause between two batches ends a bulk deletion, ms. */
const pauseMsMax = 5000;

export class DeleteLimit {
  readonly #deletesMax: number;
  readonly #sumsBatches: boolean;
  /** The keys that the current bulk deletion has removed from the copy, less those that were created meanwhile. */
  #deleted = 0;
  #lastBatchMs = -Infinity;

  constructor(deletesMax: number, sumsBatches: boolean) {
    this.#sumsBatches = sumsBatches;
    this.#deletesMax = deletesMax;
  }

  countRemaining(nowMs: number): number {
    if (nowMs - this.#lastBatchMs > pauseMsMax) this.#deleted = 0;
    return this.#deletesMax - this.#deleted;
  }

  /** Only a comparison can tell for certain, since some of the deleted keys may not have been mirrored. */
  mayExceed(txns: readonly Change[][], nowMs: number): boolean {
    const isOneTooLarge = txns.some((txn) => countDeletes(txn) > this.#deletesMax);
    if (isOneTooLarge) return true;
    return this.#sumsBatches && countBatchDeletes(txns) - countCreated(txns) > this.countRemaining(nowMs);
  }

  /** @param deleted  the number of keys that the transactions have deleted at the destination */
  record(txns: readonly Change[][], deleted: number, nowMs: number): void {
    if (!this.#sumsBatches) return;
    const inBatches = Math.min(deleted, countBatchDeletes(txns));
    if (inBatches > 0) this.#lastBatchMs = nowMs;
    this.#deleted = Math.max(0, this.#deleted + inBatches - countCreated(txns));
  }
}

const countDeletes = (txn: readonly Change[]): number => txn.filter(({ value }) => value === undefined).length;
const countCreated = (txns: readonly Change[][]): number => txns.flat().filter(({ isNew }) => isNew).length;
const countBatchDeletes = (txns: readonly Change[][]): number =>
  txns.map(countDeletes).reduce((sum, count) => (count < batchDeletesMin ? sum : sum + count), 0);
