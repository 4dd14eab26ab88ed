/**
 * The changes that were made from the console. A job is one plan of one user, and has one state:
 *
 *     planned → running → done ────────→ undoing → undone
 *                  ↓↑                     ↑  ↓↑
 *              interrupted ───────────────┘ undo-interrupted
 *
 * Its undo makes the plan again from the history, and inverts it. The history may be compacted
 * within minutes, so a job also keeps its changes in memory until a page has learned how it ended.
 */
import { bytesToLatin1 } from '../base/bytes.ts';
import type { ReversibleChange } from '../bulk/planned-change.ts';
import type { WireRange } from './bytes.ts';
import type { JobState, JobSummary } from './protocol.ts';

/** Jobs that are kept, of all users and of one. */
const jobsMax = 1_000;
const userJobsMax = 200;
/** Memory for the requests of all jobs, which may contain files, bytes. */
const requestBytesMax = 32 * 1024 * 1024;
/** Memory for the changes of all jobs, bytes. Larger jobs can be undone until a compaction. */
const recordedBytesMax = 64 * 1024 * 1024;
/** Memory that a recorded change takes besides its keys and values, bytes. */
const changeOverheadBytes = 500;

export interface JobSpec extends Pick<JobSummary, 'id' | 'batch' | 'revision'> {
  readonly user: string;
  /** Identifies the plan. */
  readonly plan: string;
  /** The cluster that its page showed: its id, or a proof of its store. */
  readonly cluster: string;
  /** When it began, ms since 1970. */
  readonly time: number;
  /** The keys that it may write. */
  readonly ranges: readonly WireRange[];
}

export class Job {
  readonly spec: JobSpec;
  readonly requestBytes: number;
  state: JobState = 'planned';
  /** How many changes of the plan were sent. An undo leaves the keys of later ones to others. */
  cursor = 0;
  done = 0;
  /** It wrote nothing after this revision. Unknown until all its changes were answered. */
  lastRevision = Infinity;
  /** Whether the next page of its user offers to finish or undo it. */
  isOffered = false;
  /** The keys that it skipped, in latin1. An undo skips them, too. */
  readonly skipped = new Set<string>();
  /** The revisions that its undo wrote. */
  readonly undoRevisions = new Set<number>();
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

  /** The revision of the last write of its undo; 0 if there was none. */
  get undoneAt(): number {
    return [...this.undoRevisions].at(-1) ?? 0;
  }

  /** Stops offering the job, and frees its memory. */
  dismiss(): void {
    this.isOffered = false;
    this.recorded = undefined;
    this.recordedBytes = 0;
  }
}

/** The state of a job after a run, which made all of its changes, perhaps some, or certainly none. */
export function stateAfterRun(before: JobState, isUndo: boolean, written: 'all' | 'some' | 'none'): JobState {
  if (written === 'none') return before;
  if (isUndo) return written === 'all' ? 'undone' : 'undo-interrupted';
  return written === 'all' || before === 'done' ? 'done' : 'interrupted';
}

export class JobStore {
  /** The oldest first. */
  all: readonly Job[] = [];

  of(user: string): readonly Job[] {
    return this.all.filter(({ spec }) => spec.user === user);
  }

  find(user: string, plan: string): Job | undefined {
    return this.of(user).find(({ spec }) => spec.plan === plan);
  }

  /** Adds a job. Above a limit it replaces the oldest ones, first those that are not offered. */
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

  /** Adds a job whose changes were all sent, without a run. */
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

  /** Takes the current revision of the store: undos of later revisions were in another store. */
  forgetUndosAfter(revision: number): void {
    for (const job of this.all) if (job.undoneAt > revision) job.undoRevisions.clear();
  }

  remove(job: Job | undefined): void {
    this.all = this.all.filter((one) => one !== job);
  }

  /** Keeps changes that are about to be sent. If they do not fit, the job keeps none. */
  record(job: Job, changes: readonly ReversibleChange[]): void {
    for (const change of changes) {
      const key = bytesToLatin1(change.key);
      if (job.recorded === undefined || job.recorded.has(key)) continue;
      job.recorded.set(key, change);
      job.recordedBytes += change.before.reduce((sum, kv) => sum + (kv?.value.length ?? 0), changeOverheadBytes);
      job.recordedBytes += change.bytes;
    }
    if (this.all.reduce((sum, one) => sum + one.recordedBytes, 0) > recordedBytesMax) job.dismiss();
  }
}
