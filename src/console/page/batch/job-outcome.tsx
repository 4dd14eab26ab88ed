/** Turns a job's result into its text and its buttons, for the dialogs, the undo bars and the recent changes. */
import type { JSX } from 'preact';
import type { RunResult } from '../../job-result.ts';
import type { JobResult, JsonBytes, KeyBatchOperation } from '../../protocol.ts';
import { Notice } from '../components.tsx';
import { isCompactedError } from '../request-error.ts';
import { t } from '../texts.ts';
import { KeyNameList } from './key-name-list.tsx';

/** Maximum number of skipped keys shown. */
const shownMax = 20;

export interface FinishedRun extends RunResult {
  readonly skippedKeys: readonly JsonBytes[];
  /** Why the run failed; undefined if it is complete, or was stopped. */
  readonly error?: Error | undefined;
}

export interface JobOutcome {
  /** What has happened to the keys. */
  readonly text: string;
  /** The number of keys that the job has changed. */
  readonly count: string;
  /** The state, unless the job is simply done. */
  readonly status: string | undefined;
  readonly skipped: { readonly text: string; readonly keys: readonly JsonBytes[]; readonly total: number } | undefined;
  readonly canUndo: boolean;
  readonly canFinish: boolean;
}

/** @param run  the job's latest run, if this page knows it */
export function describeJob(what: KeyBatchOperation['what'], result: JobResult, run?: FinishedRun): JobOutcome {
  const { state, done, unsure = 0 } = result;
  const isForgotten = isCompactedError(run?.error);
  const cause = isForgotten ? explainCompaction(what, result, run) : run?.error?.message.replace(/\.?$/, '.');
  const text = run?.isUndo === true ? describeUndo(what, run) : describeState(what, result);
  return {
    text: cause === undefined ? text : `${cause} ${text}`,
    count: t.changes.count(done, unsure),
    status: state === 'done' ? undefined : t.changes.states[state],
    skipped:
      run?.isComplete !== true || run.skipped === 0
        ? undefined
        : {
            text: (run.isUndo ? t.remove.notBack : t.remove.left)(run.skipped),
            keys: run.skippedKeys.slice(0, shownMax),
            total: run.skipped,
          },
    canUndo: ['done', 'interrupted', 'undo-interrupted', 'partly-undone'].includes(state),
    canFinish: state === 'interrupted' && !isForgotten,
  };
}

function explainCompaction(what: KeyBatchOperation['what'], { state }: JobResult, run?: FinishedRun): string {
  if (run?.isUndo === true) return what === 'delete' ? t.remove.compacted : t.batch.notUndone;
  return state === 'planned' ? t.batch.compacted : t.batch.notFinished;
}

function describeState(what: KeyBatchOperation['what'], { state, done, unsure = 0 }: JobResult): string {
  if (state === 'planned') return t.batch.unchanged;
  if (state === 'done') return t.batch.finished[what](done);
  return state === 'interrupted' ? t.batch.interrupted[what](done, unsure) : t.batch.notBack;
}

function describeUndo(what: KeyBatchOperation['what'], { isComplete, done, unsure, skipped }: RunResult): string {
  if (done + unsure === 0 && (!isComplete || skipped > 0)) return t.batch.nothingUndone;
  if (!isComplete) return t.batch.undoInterrupted(done, unsure);
  return (what === 'delete' || what === 'move' ? t.remove.back : t.changes.undone)(done);
}

/** Says in a dialog what a run has done, and names the keys that it has skipped. */
export function JobOutcomeNotice({ outcome }: { outcome: JobOutcome | undefined }): JSX.Element | null {
  if (outcome === undefined) return null;
  const { text, skipped } = outcome;
  return (
    <>
      <Notice kind="bad">
        {text} {skipped?.text}
      </Notice>
      {skipped !== undefined && <KeyNameList keys={skipped.keys} total={skipped.total} />}
    </>
  );
}
