/**
 * Tracks the changes made from the console. A job is one plan of one user, and is in one of these states:
 *
 *     planned → running → done ────────→ undoing → undone
 *                  ↓↑                     ↑  ↓↑
 *              interrupted ───────────────┘ undo-interrupted, partly-undone
 *
 * An undo recomputes the plan from the history and inverts it. The history may be compacted within minutes, so a job
 * also keeps its changes in memory until a page has received its outcome.
 */
import { bytesToLatin1, copyMessage } from '../base/bytes.ts';
import type { ReversibleChange } from '../bulk/planned-change.ts';
import type { WireRange } from './bytes.ts';
import type { JobState, KeyBatchJobSummary, RecentChange } from './protocol.ts';

/** Maximum number of jobs kept: in total, and per user. */
const jobsMax = 1_000;
const userJobsMax = 200;
/** Memory limit for the requests that all jobs keep, in bytes. An import request contains a whole file. */
const requestBytesMax = 32 * 1024 * 1024;
/**
 * Memory limit for the recorded changes of all jobs, bytes. A job that does not fit can be undone only until its
 * history is compacted.
 */
const recordedBytesMax = 64 * 1024 * 1024;
/** Memory that a recorded change takes besides its keys and values, bytes. */
const changeOverheadBytes = 500;

export interface JobSpec extends Pick<KeyBatchJobSummary, 'id' | 'batch' | 'revision'> {
  readonly user: string;
  /** Identifies the planned change: a string that `planId` builds from the operation and its revision. */
  readonly plan: string;
  /** Identifies the cluster that the page showed: its ID, or a hash of its history (see `cluster-identity.ts`). */
  readonly cluster: string;
  /** Start time, ms since the epoch. */
  readonly time: number;
  /** The keys that the job may write. */
  readonly ranges: readonly WireRange[];
}

export class Job {
  readonly spec: JobSpec;
  readonly requestBytes: number;
  state: JobState = 'planned';
  /**
   * How many of the job's planned key changes have been sent to the cluster. An undo leaves the remaining keys alone.
   */
  cursor = 0;
  done = 0;
  unsure = 0;
  /** The job wrote nothing after this revision. Infinity until all its writes have been acknowledged. */
  lastRevision = Infinity;
  /** Whether the next page that this user opens offers to finish or undo the job. */
  isOffered = false;
  /** The keys that the job skipped, in latin1. An undo skips them, too. */
  readonly skipped = new Set<string>();
  /** The lease that a copy or an import was given for each lease of its originals. */
  readonly newLeases = new Map<bigint, bigint>();
  /** The revisions that were written while undoing this job. */
  readonly undoRevisions = new Set<number>();
  /** The keys, in latin1, that the latest undo with an effect has skipped; undefined before such an undo. */
  skippedByUndo: ReadonlySet<string> | undefined;
  /** The only keys that a further undo may change, in latin1; undefined if it may change all. */
  leftToUndo: ReadonlySet<string> | undefined;
  notUndone: RecentChange['notUndone'];
  /** All changes that were sent, by key; undefined if they are not kept. */
  recorded: Map<string, ReversibleChange> | undefined = new Map();
  recordedBytes = 0;

  constructor(spec: JobSpec) {
    this.spec = spec;
    this.requestBytes = JSON.stringify(spec.batch).length + spec.plan.length;
  }

  get isActive(): boolean {
    return this.state === 'running' || this.state === 'undoing';
  }

  /** The revision of the undo's last write; 0 if there was none. */
  get undoneAt(): number {
    return [...this.undoRevisions].at(-1) ?? 0;
  }

  /** Stops offering the user to finish or undo the job, and frees its recorded changes. */
  dismiss(): void {
    this.isOffered = false;
    this.recorded = undefined;
    this.recordedBytes = 0;
  }
}

export class JobStore {
  /** All jobs, oldest first. */
  all: readonly Job[] = [];

  of(user: string): readonly Job[] {
    return this.all.filter(({ spec }) => spec.user === user);
  }

  find(user: string, plan: string): Job | undefined {
    return this.of(user).find(({ spec }) => spec.plan === plan);
  }

  /**
   * Adds a job. If a count or memory limit is exceeded, evicts the oldest idle jobs. Jobs that the user is still being
   * asked to finish or undo are evicted last.
   */
  add(spec: JobSpec): Job {
    this.remove(this.find(spec.user, spec.plan));
    const job = new Job(spec);
    for (;;) {
      const own = this.of(spec.user);
      const bytes = this.all.reduce((sum, one) => sum + one.requestBytes, job.requestBytes);
      const full =
        own.length >= userJobsMax ? own : this.all.length >= jobsMax || bytes > requestBytesMax ? this.all : [];
      const idle = full.filter(({ isActive }) => !isActive);
      if (idle.length === 0) break;
      this.remove(idle.find(({ isOffered }) => !isOffered) ?? idle[0]);
    }
    this.all = [...this.all, job];
    return job;
  }

  /** Adds a job in the state `done`, to record a change that was already written. */
  addDone(spec: JobSpec): Job {
    const job = this.add(spec);
    job.state = 'done';
    job.cursor = Infinity;
    job.dismiss();
    return job;
  }

  isUndoRevision(revision: number): boolean {
    return this.all.some(({ undoRevisions }) => undoRevisions.has(revision));
  }

  /**
   * Forgets the revisions of undos that are later than `revision`, the cluster's current revision. Such undos were
   * written before the cluster's data was replaced.
   */
  forgetUndosAfter(revision: number): void {
    for (const job of this.all) if (job.undoneAt > revision) job.undoRevisions.clear();
  }

  remove(job: Job | undefined): void {
    this.all = this.all.filter((one) => one !== job);
  }

  /**
   * Keeps key changes that are about to be sent, so that the job can be undone even after a compaction. If all jobs
   * together then exceed the memory limit, this job drops all its recorded changes.
   */
  record(job: Job, changes: readonly ReversibleChange[]): void {
    for (const change of changes) {
      const key = bytesToLatin1(change.key);
      if (job.recorded === undefined || job.recorded.has(key)) continue;
      job.recorded.set(key, copyMessage(change));
      job.recordedBytes += change.before.reduce((sum, kv) => sum + (kv?.value.length ?? 0), changeOverheadBytes);
      job.recordedBytes += change.bytes;
    }
    if (this.all.reduce((sum, one) => sum + one.recordedBytes, 0) > recordedBytesMax) job.dismiss();
  }
}
