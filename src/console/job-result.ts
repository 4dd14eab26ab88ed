/** Decides what a job has come to after a run. The server and the page share it, so that they cannot disagree. */
import type { JobResult, JobState } from './protocol.ts';

/** What one attempt to apply or undo a job has done. */
export interface RunResult {
  readonly isUndo: boolean;
  /** Whether it reached the end of the plan. */
  readonly isComplete: boolean;
  readonly done: number;
  /** How many further keys it may have changed; infinite if it did not report. */
  readonly unsure: number;
  readonly skipped: number;
}

export function resultAfterRun(before: JobResult, run: RunResult): Required<JobResult> {
  const state = stateAfterRun(before.state, run);
  const { unsure = 0 } = before;
  if (run.isUndo) return { state, done: before.done, unsure };
  // A resumed run starts at the beginning, and counts the keys of earlier runs again.
  const done = Math.max(before.done, run.done);
  return { state, done, unsure: state === 'done' ? 0 : Math.max(before.done + unsure, run.done + run.unsure) - done };
}

function stateAfterRun(before: JobState, { isUndo, isComplete, done, unsure, skipped }: RunResult): JobState {
  if (!isComplete && done + unsure === 0) return before;
  if (!isUndo) return isComplete || before === 'done' ? 'done' : 'interrupted';
  if (!isComplete) return 'undo-interrupted';
  if (skipped === 0) return 'undone';
  return done > 0 || before === 'undo-interrupted' ? 'partly-undone' : before;
}
