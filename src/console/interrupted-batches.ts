/**
 * Changes of many keys that did not end, or whose page was gone when they did. The next page of the
 * same user offers to finish them, or to undo them. The last deletions are kept, too, so that a page
 * that is loaded again still offers to undo its own.
 *
 * The cluster's history has the deleted values until it is compacted, which may be minutes later. So
 * the values of interrupted deletions are also copied into memory.
 */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import type { InterruptedBatch } from './protocol.ts';

/**
 * Changes that are kept, of all users and of one. A further one replaces the oldest, and first one
 * that came to its end.
 */
const keptMax = 20;
const keptOfUserMax = 5;
/** Deleted keys and values in memory, bytes. Larger deletions can be undone until a compaction. */
const copiedBytesMax = 64 * 1024 * 1024;

export interface RetainedBatch extends InterruptedBatch {
  readonly user: string;
  /** Equal for a change and for its undo. */
  readonly plan: string;
  /** The cluster that its page showed: its id, or a proof of its store. */
  readonly cluster: string;
  /** The last key that it tried to delete; undefined if it came to the end. */
  readonly reached: Uint8Array | undefined;
  /** Its page knows the end, and offers to undo it. */
  readonly settled: boolean;
}

/** Deleted pairs, as they were read page by page. */
export interface DeletedKeyValueCopies {
  readonly pages: readonly (readonly KeyValue[])[];
  readonly bytes: number;
}

export interface RetainedBatchWithCopies {
  readonly change: RetainedBatch;
  copies: DeletedKeyValueCopies | undefined;
  /** Bytes that were read for copies which are not complete yet. */
  incompleteBytes: number;
}

export class InterruptedBatchStore {
  /** The oldest first. */
  #kept: readonly RetainedBatchWithCopies[] = [];
  readonly #notify: () => void;

  /** @param tell  called when the list has changed */
  constructor(tell: () => void) {
    this.#notify = tell;
  }

  add(change: RetainedBatch, copies?: DeletedKeyValueCopies): void {
    const others = this.#kept.filter((one) => !matchesUserAndPlan(one, change.user, change.plan));
    const own = others.filter((one) => one.change.user === change.user);
    const tooMany = own.length >= keptOfUserMax ? own : others.length >= keptMax ? others : [];
    const oldest = tooMany.find((one) => one.change.settled) ?? tooMany[0];
    this.#kept = [...others.filter((one) => one !== oldest), { change, copies, incompleteBytes: 0 }];
    this.#notify();
  }

  /** Removes a change that its user finishes or undoes now, or does not want to see any more. */
  take(user: string, plan: string): RetainedBatchWithCopies | undefined {
    const found = this.#kept.find((one) => matchesUserAndPlan(one, user, plan));
    if (found === undefined) return undefined;
    this.#kept = this.#kept.filter((one) => one !== found);
    this.#notify();
    return found;
  }

  /** @param own  ids of settled changes to return as well */
  of(user: string, own: readonly unknown[] = []): readonly RetainedBatch[] {
    return this.all.filter((one) => one.user === user && (!one.settled || own.includes(one.id)));
  }

  get all(): readonly RetainedBatch[] {
    return this.#kept.map(({ change }) => change);
  }

  /** Bytes that may still be copied. */
  get room(): number {
    return this.#kept.reduce(
      (room, { copies, incompleteBytes }) => room - (copies?.bytes ?? 0) - incompleteBytes,
      copiedBytesMax,
    );
  }

  /**
   * Takes room for copies that are being read, in place of what the change had taken before. Returns
   * false if there is too little, or if the change was taken meanwhile.
   */
  reserve(change: RetainedBatch, bytes: number): boolean {
    const kept = this.#kept.find((one) => one.change === change);
    if (kept === undefined || bytes > this.room + kept.incompleteBytes) return false;
    kept.incompleteBytes = bytes;
    return true;
  }

  /** Adds the deleted pairs, unless the change was taken meanwhile. */
  copy(change: RetainedBatch, copies: DeletedKeyValueCopies): void {
    const kept = this.#kept.find((one) => one.change === change);
    if (kept === undefined) return;
    kept.incompleteBytes = 0;
    if (copies.bytes <= this.room) kept.copies = copies;
  }
}

const matchesUserAndPlan = ({ change }: RetainedBatchWithCopies, user: string, plan: string): boolean =>
  change.user === user && change.plan === plan;
