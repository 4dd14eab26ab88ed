/** The state that a commit record stores, and how much of it is durable. */
import type { ConfState } from '../../raft/types.ts';
import { invariant } from '../../base/invariant.ts';
import { BoltSizeEstimator } from './bolt-size.ts';
import { type CommitRecord, compareLogPositions, type LogPosition } from './format.ts';
import { type LogSegmentFile, logStartPosition } from './log-file.ts';

/**
 * Stands in for the newest row's sub revision after the store is opened. The real value is not needed, since the next
 * write has a higher main revision.
 */
export const unknownSubRevision = 0xffffffff;

export class LogCommitState {
  consistentIndex = 0;
  consistentTerm = 0;
  confState: ConfState | undefined;
  lastMain = 1;
  lastSub = 0;
  /** The store's main revision as of the last completely applied raft entry. */
  wholeMain = 1;
  /**
   * Main revision of the first row that replaced or deleted an older version of its key; 0 if there
   * is none.
   */
  firstReplacing = 0;
  /** The number of live (not compacted) rows. */
  liveRows = 0;
  size = new BoltSizeEstimator(0, [], 0);

  /** Number and end of the last commit record, which may not be on the disk yet. */
  commitNumber = 0;
  commitEnd: LogPosition = logStartPosition;
  /** The segment in which the last complete image (full copy) of the buckets other than `key` begins. */
  imageSegment = 0;

  /** Values from the last durable commit: its number, its consistent index, and its `imageSegment`. */
  durableCommit = 0;
  durableIndex = 0;
  imageDurable = 0;
  /** The end of the last durable commit. */
  durableEnd: LogPosition = logStartPosition;

  /** The offset up to which the records of a file have been synced. */
  durableBytesOf({ last, end }: LogSegmentFile): number {
    const { segment, offset } = this.durableEnd;
    return last < segment ? end : last === segment ? offset : 0;
  }

  /**
   * Call this for each new row.
   * @param version  the key's version; 0 if unknown
   */
  noteVersion(main: number, tombstone: boolean, version: number): void {
    if (this.firstReplacing === 0 && replacesOlderVersion(tombstone, version)) this.firstReplacing = main;
  }

  take(c: CommitRecord, end: LogPosition): void {
    invariant(compareLogPositions(c.at, end) < 0, 'a commit ends behind its start');
    this.commitNumber = c.number;
    this.consistentIndex = c.consistentIndex;
    this.consistentTerm = c.consistentTerm;
    this.confState = c.confState;
    this.lastMain = this.wholeMain = c.lastMain;
    this.liveRows = c.liveRows;
    this.size = new BoltSizeEstimator(c.rowCost, c.bucketBytes, c.highWaterPages);
    this.imageSegment = c.imageSegment;
    this.lastSub = unknownSubRevision;
  }
}

/** Whether a row with this version of its key replaces or deletes an older one. */
export function replacesOlderVersion(tombstone: boolean, version: number): boolean {
  return tombstone || version !== 1;
}
