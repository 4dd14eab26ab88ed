/** Runs a planned change of many keys on the server, and follows its progress. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { resultAfterRun } from '../../job-result.ts';
import type {
  ConsoleParams,
  BatchProgressMessage,
  JobResult,
  JsonBytes,
  KeyBatchJobSummary,
  RunningBatch,
} from '../../protocol.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { useLatest } from '../listeners.ts';
import { useUnloadWarning } from '../route.ts';
import { callConsoleApi, streamConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';
import { ConsoleRequestError } from '../request-error.ts';
import { describeJob, type FinishedRun, type JobOutcome } from './job-outcome.tsx';

/**
 * How long a batch (a change of many keys) still counts as this page's own after its connection was lost, ms. If it is
 * still running after that, it is shown like a batch from another tab.
 */
const lostMs = 3_000;
/**
 * Delay before showing a batch from another tab, ms. A shorter batch would end before the user could read about it or
 * stop it.
 */
const briefMs = 1_000;
/** The batches that this page is tracking, or knows to have ended. A busy feed reports that end much later. */
const trackedBatches = new Set<string>();

/** Returns the running batches that no component of this page is tracking. */
export function useUntrackedBatches(feed: ChangeFeedClient): readonly RunningBatch[] {
  const [running, setRunning] = useState<readonly RunningBatch[]>([]);
  useEffect(() => {
    let last: readonly RunningBatch[] = [];
    let since = new Map<string, number>();
    const show = (): void =>
      setRunning((before) => {
        const brief = performance.now() - briefMs;
        const now = last.filter(({ id }) => !trackedBatches.has(id) && (since.get(id) ?? Infinity) <= brief);
        return now.length === before.length && now.every((one, i) => one === before[i]) ? before : now;
      });
    const timer = setInterval(show, briefMs / 2);
    const stop = feed.listen((line) => {
      last = line.running ?? [];
      since = new Map(last.map(({ id }) => [id, since.get(id) ?? performance.now()]));
      show();
    });
    return () => {
      clearInterval(timer);
      stop();
    };
  }, [feed]);
  return running;
}

/** The batches shown in a dialog or bar of this page, whether running or not. */
const shownBatches = new Set<string>();
/** The event dispatched on the window when a batch is no longer shown. */
const batchHiddenEvent = 'console-change-left';

/** Called when the views are removed, so that the next ones offer the batches that this has interrupted. */
export function forgetShownBatches(): void {
  shownBatches.clear();
}

/** Pause before the server is asked again after a failure, ms. */
const retryMs = 5_000;

/** Runs the batch of a dialog. While the dialog is open, no bar shows that batch. */
export function useBatchDialog(): BatchRunner {
  const runner = useBatchRunner({ state: 'planned', done: 0 });
  useEffect(() => () => void (shownBatches.delete(runner.id) && dispatchEvent(new Event(batchHiddenEvent))), []);
  return runner;
}

/** Calls `onChanges` with this user's interrupted batches that no dialog shows. Asks again when `round` changes. */
export function useInterruptedBatches(
  feed: ChangeFeedClient,
  round: number,
  onChanges: (changes: readonly KeyBatchJobSummary[]) => void,
): void {
  const latest = useLatest(onChanges);
  useEffect(() => {
    const gone = new AbortController();
    let reported = '';
    let timer: ReturnType<typeof setTimeout> | undefined;
    const check = (): void => {
      clearTimeout(timer);
      callConsoleApi('interrupted', {}, gone.signal).then(
        ({ changes }) => latest.current(changes.filter(({ id }) => !shownBatches.has(id))),
        () => {
          if (!gone.signal.aborted) timer = setTimeout(check, retryMs);
        },
      );
    };
    const stop = feed.listen(({ interrupted = [] }) => {
      if (interrupted.join() === reported) return;
      reported = interrupted.join();
      check();
    });
    addEventListener(batchHiddenEvent, check);
    return () => {
      gone.abort();
      clearTimeout(timer);
      stop();
      removeEventListener(batchHiddenEvent, check);
    };
  }, [feed, round]);
}

/** Returns the progress text, or a waiting message while the batch has not started. */
export const formatBatchProgress = (state: BatchProgressMessage | undefined, progress: string): string =>
  state?.waits === true ? t.batch.waits : progress;

const newId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, '0')).join('');

export interface BatchReport {
  /** The job with its result. */
  readonly job: KeyBatchJobSummary;
  readonly run: FinishedRun;
  readonly outcome: JobOutcome;
}

export interface BatchRunner {
  /** Identifies the batch on the server. */
  readonly id: string;
  /** The latest progress message of the current run. */
  readonly progress: BatchProgressMessage | undefined;
  readonly busy: boolean;
  /** What the runs so far have come to; undefined until the first has ended. */
  readonly report: BatchReport | undefined;
  /** Runs the batch. Also resolves if it has failed or was stopped. */
  readonly run: (change: ConsoleParams<'carryOut'>) => Promise<BatchReport>;
  /** Interrupts the batch. */
  readonly stop: () => void;
}

/** @param initial  the job's result before the first run */
export function useBatchRunner(initial: JobResult): BatchRunner {
  const [progress, setProgress] = useState<BatchProgressMessage>();
  const [report, setReport] = useState<BatchReport>();
  const [busy, setBusy] = useState(false);
  const stopper = useRef(new AbortController());
  const [id] = useState(newId);
  const running = useRef(false);
  const release = useRef<ReturnType<typeof setTimeout>>(undefined);
  const stop = (): void => {
    if (!running.current) return;
    stopper.current.abort();
    // Stop explicitly: if the connection dropped silently, the server does not notice that it was closed.
    callConsoleApi('stop', { id }).then(
      () => clearTimeout(release.current),
      () => undefined,
    );
  };
  // Stop the batch when its dialog closes. Otherwise it would continue with no visible progress, and could run at the
  // same time as its own undo.
  useEffect(() => stop, []);
  useUnloadWarning(() => busy);
  const run = async (change: ConsoleParams<'carryOut'>): Promise<BatchReport> => {
    const { signal } = (stopper.current = new AbortController());
    // Lets `stop` take effect immediately, even while the request is waiting for another tab's token.
    const stopped = new Promise<never>((_, reject) =>
      signal.addEventListener('abort', () => reject(signal.reason as Error)),
    );
    clearTimeout(release.current);
    trackedBatches.add(id);
    shownBatches.add(id);
    running.current = true;
    setBusy(true);
    setProgress(undefined);
    let last: BatchProgressMessage | undefined;
    const skippedKeys: JsonBytes[] = [];
    const note = (line: BatchProgressMessage): void => {
      if (signal.aborted) return;
      skippedKeys.push(...line.lostKeys);
      setProgress((last = line));
    };
    let error: Error | undefined;
    await Promise.race([streamConsoleApi('carryOut', { ...change, id }, signal, note), stopped]).catch(
      (problem: Error) => {
        if (!signal.aborted) error = problem;
      },
    );
    const { done = 0, lost = 0, unsure = 0, end = false } = last ?? {};
    // The server reports its progress before an error. Without its last word, the batch may even be running still.
    const isKnown = end || (error instanceof ConsoleRequestError && !error.mayBeDone);
    if (!isKnown) release.current = setTimeout(() => trackedBatches.delete(id), lostMs);
    const counts = { done, unsure: isKnown ? unsure : Infinity, skipped: lost };
    const finished = { ...counts, isUndo: change.back === true, isComplete: end, skippedKeys, error };
    const result = resultAfterRun(report?.job ?? initial, finished);
    const { batch, revision } = change;
    const next = {
      job: { id, batch, revision, ...result },
      run: finished,
      outcome: describeJob(batch.what, result, finished),
    };
    running.current = false;
    setReport(next);
    setBusy(false);
    return next;
  };
  return { id, progress, busy, report, run, stop };
}

/** Whether a run has done all that it should, so that its dialog has nothing to add. */
export const isFullSuccess = ({ run }: BatchReport): boolean => run.isComplete && run.skipped === 0;

/** Returns the job if it may have changed keys that are not restored yet. */
export const findUndoableJob = (report: BatchReport | undefined): KeyBatchJobSummary | undefined =>
  report?.outcome.canUndo === true && report.job.done + (report.job.unsure ?? 0) > 0 ? report.job : undefined;
