/**
 * Divides runs of deletions into operations. A history does not say which client wrote a revision, so a run may hold the
 * deletions of several. An undo recreates all missing keys under its prefix, so an operation's prefix grows only for a
 * revision that looks like its next batch.
 */
import { compareBytes, copyBytes, equalBytes, hasPrefix } from '../../base/bytes.ts';
import { batchOperationsMax } from '../change-batcher.ts';
import {
  type DeletionRun,
  DeletionRuns,
  findCommonPrefix,
  type HistoryEntry,
  listedChangesMax,
  type RevisionCounts,
} from './entries.ts';

/** How many operations of a run can overlap in time. */
const openOperationsMax = 16;
const slash = 0x2f;

/** The deletions of one revision. */
interface Batch {
  readonly revision: number;
  keys: number;
  prefix: Uint8Array;
  readonly firstKey: Uint8Array;
  readonly counts: RevisionCounts;
  /** Undefined unless the revision is summarized. */
  readonly isMove: boolean | undefined;
}

interface Operation {
  readonly deleted: DeletionRun;
  /** Its last large batch, or else its first. */
  readonly last: Batch;
}

export interface LargestDeletion {
  readonly operation: DeletionRun;
  /** The run that it is a part of. */
  readonly run: DeletionRun;
}

export class DeletionOperations {
  readonly #runs = new DeletionRuns();
  #run: DeletionRun | undefined;
  #batch: Batch | undefined;
  /** The operations of the current run, most recently continued first. */
  #open: Operation[] = [];
  #largest: LargestDeletion | undefined;

  add(entry: HistoryEntry): void {
    const run = this.#runs.add(entry);
    if (run === undefined) return;
    const { kv, summary, counts = { puts: 0, deletions: 0 } } = entry;
    const isNewRun = run.from !== this.#run?.from;
    if (isNewRun || kv.modRevision !== this.#batch?.revision) this.#endBatch();
    if (isNewRun) this.#open = [];
    this.#run = run;
    if (this.#batch !== undefined) {
      this.#batch.keys++;
      this.#batch.prefix = findCommonPrefix(this.#batch.prefix, kv.key);
      return;
    }
    const keys = summary?.deleted ?? 1;
    const firstKey = summary?.firstDeletedKey ?? copyBytes(kv.key);
    const prefix = summary === undefined || keys === 1 ? firstKey : summary.prefix;
    const isMove = summary && summary.created === keys && summary.changed === 0;
    this.#batch = { revision: kv.modRevision, keys, prefix, firstKey, counts, isMove };
  }

  /** Returns the operation that deleted the most keys, or the latest of equal ones. */
  finish(): LargestDeletion | undefined {
    this.#endBatch();
    return this.#largest;
  }

  #endBatch(): void {
    const [batch, run] = [this.#batch, this.#run];
    if (batch === undefined || run === undefined) return;
    this.#batch = undefined;
    const earlier =
      this.#open.find((one, i) => isNextBatch(one, batch, i === 0)) ??
      this.#open.find((one) => keepsPrefix(one.deleted, batch));
    const operation = addBatch(earlier?.deleted, batch);
    const last = earlier === undefined || isLarge(batch) ? batch : earlier.last;
    const others = this.#open.filter((one) => one !== earlier).slice(0, openOperationsMax - 1);
    this.#open = [{ deleted: operation, last }, ...others];
    if (operation.keys >= (this.#largest?.operation.keys ?? 0)) this.#largest = { operation, run };
    else if (this.#largest?.run.from === run.from) this.#largest = { ...this.#largest, run };
  }
}

function addBatch(earlier: DeletionRun | undefined, { revision, keys, prefix, isMove, counts }: Batch): DeletionRun {
  return {
    from: earlier?.from ?? revision,
    to: revision,
    keys: (earlier?.keys ?? 0) + keys,
    prefix: earlier === undefined ? prefix : findCommonPrefix(earlier.prefix, prefix),
    isMove: isMove === undefined ? earlier?.isMove === true : isMove && earlier?.isMove !== false,
    hasPuts: earlier?.hasPuts === true || counts.puts > 0,
    hasLeases: earlier?.hasLeases ?? counts.hasLeases,
  };
}

const countChanges = ({ counts }: Batch): number => counts.puts + counts.deletions;
const isLarge = (batch: Batch): boolean => countChanges(batch) > listedChangesMax;
const movesKeys = ({ counts }: Batch): boolean => counts.puts === counts.deletions;
/** A history of a rename's old prefix has only half of each batch. */
const isFull = (batch: Batch): boolean => [batchOperationsMax, batchOperationsMax / 2].includes(countChanges(batch));
const findParentPrefix = (prefix: Uint8Array): Uint8Array => prefix.subarray(0, prefix.lastIndexOf(slash) + 1);

/**
 * Whether a bulk change, which works in key order, would have written this batch next.
 * @param isLatest  whether no other operation has deleted anything since this one's last deletion
 */
function isNextBatch({ deleted, last }: Operation, batch: Batch, isLatest: boolean): boolean {
  if (countChanges(last) === 1 || compareBytes(batch.firstKey, last.firstKey) <= 0) return false;
  // After the deletion of a whole prefix, no other client can delete a key under it.
  if (hasPrefix(batch.firstKey, findParentPrefix(deleted.prefix)) && countChanges(batch) <= countChanges(last))
    return true;
  // Batches of large values are small, but alike.
  if (batch.keys === last.keys && batch.keys > 1) return true;
  if (!isFull(last)) return false;
  return (
    countChanges(batch) === countChanges(last) || (isLatest && isLarge(batch)) || (movesKeys(last) && movesKeys(batch))
  );
}

/** Whether both have one parent prefix, or the one with fewer keys is under the other's. */
function keepsPrefix(deleted: DeletionRun, batch: Batch): boolean {
  const [earlier, later] = [findParentPrefix(deleted.prefix), findParentPrefix(batch.prefix)];
  if (deleted.keys === batch.keys) return equalBytes(earlier, later);
  return deleted.keys > batch.keys ? hasPrefix(later, earlier) : hasPrefix(earlier, later);
}
