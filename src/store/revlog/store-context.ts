/**
 * The interfaces through which the components of an open store use each other. Their calls are circular, so each
 * depends on these interfaces and not on the classes; `StoreComponents` wires them together.
 */
import type { LogPosition, CommitRecord } from './format.ts';
import type { LogSnapshot } from './recovery/log-scan.ts';
import type { DiskError, DiskThread, Disk } from '../../base/disk.ts';
import type { Clock } from '../../base/clock.ts';
import type { KeyIndex } from '../index/key-index.ts';
import type { IndexRebuildNeededError } from '../index/page-format.ts';
import type { IndexPageStore } from '../index/page-store.ts';
import type { DeadRowTracker } from './dead-rows.ts';
import type { LogSegmentFile } from './log-file.ts';
import type { LogCommitState } from './log-state.ts';
import type { SegmentStore } from './log-store.ts';
import type { SegmentReaderPool } from './segment-readers.ts';
import type { LogBackendOptions } from './log-backend-options.ts';

/**
 * The result of an index checkpoint: the log position that it covers and, if requested, a snapshot of the rows that
 * were dead when it began.
 */
export interface CheckpointResult {
  readonly snapshot: LogSnapshot | undefined;
  readonly end: LogPosition;
}

/** See `LogCommitter`. */
export interface Commits {
  leaveTail: boolean;
  readonly isBusy: boolean;
  readonly isImageInProgress: boolean;
  committed(): Promise<void>;
  defer(): void;
  onNext(fixed: (commit: CommitRecord) => void): void;
  touch(): void;
  beginImage(): void;
  finishImage(): void;
  notifyCaughtUp(): void;
}

/** See `CheckpointSchedule`. */
export interface Checkpoints {
  bytesSince: number;
  readonly isDue: boolean;
  readonly isInProgress: boolean;
  maybeBegin(commit: CommitRecord): void;
  next(snapshot: boolean): Promise<CheckpointResult>;
  resume(): void;
  setSuspended(on: boolean): void;
  spaceBytes(): number;
  writeEarly(commit: CommitRecord, end: LogPosition): void;
}

/** See `DiskHousekeeping`. */
export interface Housekeeping {
  readonly thread: DiskThread;
  readonly isBackingOff: boolean;
  readonly pieceBytes: number;
  noteCommit(syncMs: number): void;
  rest(event: string, what: string, error: DiskError): void;
}

/** See `SegmentRewriteScheduler`. */
export interface Rewrites {
  readonly isUrgent: boolean;
  maybeBegin(): void;
}

/** See `SegmentRepair`. */
export interface Repairs {
  examine(file: LogSegmentFile): void;
  isExamining(file: LogSegmentFile): boolean;
}

/** See `StoreComponents`. */
export interface StoreContext {
  readonly options: LogBackendOptions;
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  readonly isBuild: boolean;
  readonly readers: SegmentReaderPool;
  readonly thread: DiskThread;
  readonly state: LogCommitState;
  readonly pages: IndexPageStore;
  readonly pagesName: string;
  readonly index: KeyIndex;
  readonly log: SegmentStore;
  readonly dead: DeadRowTracker;
  readonly housekeeping: Housekeeping;
  readonly checkpoints: Checkpoints;
  readonly commits: Commits;
  readonly rewrites: Rewrites;
  readonly repairs: Repairs;
  readonly failure: DiskError | IndexRebuildNeededError | undefined;
  readonly isClosed: boolean;
  readonly isRetired: boolean;
  readonly isEntryOpen: boolean;
  readonly isDisposed: boolean;
  readonly fail: (error: DiskError) => void;
  verify(): void;
}
