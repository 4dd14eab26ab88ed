/** Runs a planned change of many keys on the server, and follows its progress. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ConsoleParams, BatchProgressMessage, KeyBatchJobSummary, RunningBatch } from '../../protocol.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { useLatest } from '../listeners.ts';
import { useUnloadWarning } from '../route.ts';
import { callConsoleApi, streamConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';
import { ConsoleRequestError } from '../request-error.ts';

/**
 * How long a batch (a change of many keys) still counts as this page's own after its request has ended, ms. If it is
 * still running after that, it is shown like a batch from another tab.
 */
const lostMs = 3_000;
/**
 * Delay before showing a batch from another tab, ms. A shorter batch would end before the user could read about it or
 * stop it.
 */
const briefMs = 1_000;
/** The batches that this page is tracking, or tracked until recently. */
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

/**
 * Records that a batch's dialog has closed. If the batch was interrupted, the page then shows it in a notification bar.
 */
export function markBatchDialogClosed(id: string): void {
  if (shownBatches.delete(id)) dispatchEvent(new Event(batchHiddenEvent));
}

/** Calls `onChanges` with this user's interrupted batches that this page does not already show. Asks again when `round` changes. */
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

export interface BatchRunner {
  /** Identifies the batch on the server. */
  readonly id: string;
  /** The latest progress report, with the skipped keys of all reports so far; undefined before the batch starts. */
  readonly state: BatchProgressMessage | undefined;
  readonly error: Error | undefined;
  readonly busy: boolean;
  /** Whether the batch may have changed keys. Can be true before the server has responded. */
  readonly begun: boolean;
  /** Runs the batch. Resolves to its final progress report, or to undefined if it failed or was stopped. */
  readonly run: (change: ConsoleParams<'carryOut'>) => Promise<BatchProgressMessage | undefined>;
  /** Interrupts the batch. A few more keys may have been changed than `state` reports. */
  readonly stop: () => void;
}

export function useBatchRunner(): BatchRunner {
  const [state, setState] = useState<BatchProgressMessage>();
  const [error, setError] = useState<Error>();
  const [busy, setBusy] = useState(false);
  const [begun, setBegun] = useState(false);
  const stopper = useRef(new AbortController());
  const [id] = useState(newId);
  const running = useRef(false);
  const release = useRef<ReturnType<typeof setTimeout>>(undefined);
  const stop = (): void => {
    if (!running.current) return;
    stopper.current.abort();
    // Stop explicitly: if the connection dropped silently, the server does not notice that it was closed.
    callConsoleApi('stop', { id }).catch(() => undefined);
  };
  // Stop the batch when its dialog closes. Otherwise it would continue with no visible progress, and could run at the
  // same time as its own undo.
  useEffect(() => stop, []);
  useUnloadWarning(() => busy);
  const run = async (change: ConsoleParams<'carryOut'>): Promise<BatchProgressMessage | undefined> => {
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
    setBegun(true);
    setError(undefined);
    if (change.back === true) setState(undefined);
    let last: BatchProgressMessage | undefined;
    const note = (line: BatchProgressMessage): void => {
      if (signal.aborted) return;
      if (line.waits === true) {
        setState(line);
        return;
      }
      const before = last?.lostKeys ?? [];
      last = { ...line, lostKeys: line.lostKeys.length === 0 ? before : [...before, ...line.lostKeys] };
      setState(last);
    };
    try {
      await Promise.race([streamConsoleApi('carryOut', { ...change, id }, signal, note), stopped]);
      return last;
    } catch (problem) {
      if (signal.aborted) return undefined;
      setError(problem as Error);
      // A rejection without any progress line means that nothing was written, since the server reports progress before
      // an error.
      const isRefused = problem instanceof ConsoleRequestError && problem.reason !== undefined;
      if (last === undefined && isRefused) setBegun(begun);
      return undefined;
    } finally {
      release.current = setTimeout(() => trackedBatches.delete(id), lostMs);
      running.current = false;
      setBusy(false);
    }
  };
  return { id, state, error, busy, begun, run, stop };
}
