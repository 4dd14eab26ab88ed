/** Runs a planned change of many keys on the server, and follows its progress. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ConsoleParams, BatchProgressMessage, JobSummary, RunningBatch } from '../../protocol.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { useUnloadWarning } from '../route.ts';
import { callConsoleApi, streamConsoleApi } from '../api-client.ts';
import { t } from '../texts.ts';
import { ConsoleRequestError } from '../request-error.ts';

/**
 * A change that this page has begun is shown as one of another page after this time, ms, if it still
 * runs though this page does not follow it any more.
 */
const lostMs = 3_000;
/** A change of another page that ends sooner is not shown, ms: nobody could read it, or stop it. */
const briefMs = 1_000;
/** The changes that this page follows, or has just followed. */
const trackedBatches = new Set<string>();

/** Returns the changes of many keys that are under way, and that no part of this page follows. */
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

/** The changes that a dialog or a bar of this page shows, whether they run or not. */
const shownBatches = new Set<string>();
/** The event that is sent to the window when a change is not shown any more. */
const batchHiddenEvent = 'console-change-left';
/** Pause before the server is asked again after a failure, ms. */
const retryMs = 5_000;

/** The dialog of a change has closed: if it is interrupted, it gets a bar. */
export function markBatchDialogClosed(id: string): void {
  if (shownBatches.delete(id)) dispatchEvent(new Event(batchHiddenEvent));
}

/** Calls `onChanges` with the interrupted changes of this user that no part of this page shows. */
export function useInterruptedBatches(
  feed: ChangeFeedClient,
  onChanges: (changes: readonly JobSummary[]) => void,
): void {
  const latest = useRef(onChanges);
  latest.current = onChanges;
  useEffect(() => {
    const gone = new AbortController();
    let told = '';
    let timer: ReturnType<typeof setTimeout> | undefined;
    const look = (): void => {
      clearTimeout(timer);
      callConsoleApi('interrupted', {}, gone.signal).then(
        ({ changes }) => latest.current(changes.filter(({ id }) => !shownBatches.has(id))),
        () => {
          if (!gone.signal.aborted) timer = setTimeout(look, retryMs);
        },
      );
    };
    const stop = feed.listen(({ interrupted = [] }) => {
      if (interrupted.join() === told) return;
      told = interrupted.join();
      look();
    });
    addEventListener(batchHiddenEvent, look);
    return () => {
      gone.abort();
      clearTimeout(timer);
      stop();
      removeEventListener(batchHiddenEvent, look);
    };
  }, [feed]);
}

/** Says what a change is waiting for, before it has any progress. */
export const formatBatchProgress = (state: BatchProgressMessage | undefined, progress: string): string =>
  state?.waits === true ? t.batch.waits : progress;

const newId = (): string =>
  Array.from(crypto.getRandomValues(new Uint8Array(12)), (byte) => byte.toString(16).padStart(2, '0')).join('');

export interface BatchRunner {
  /** Names the change on the server. */
  readonly id: string;
  /** The progress, with all keys that were skipped; undefined before the change begins. */
  readonly state: BatchProgressMessage | undefined;
  readonly error: string;
  readonly busy: boolean;
  /** Whether keys may have been changed, even if no answer has arrived. */
  readonly begun: boolean;
  /** Resolves to the last state, or to undefined after an error or a stop. */
  readonly run: (change: ConsoleParams<'carryOut'>) => Promise<BatchProgressMessage | undefined>;
  /** Stops a change halfway. A few more keys than `state` says may be changed. */
  readonly stop: () => void;
}

export function useBatchRunner(): BatchRunner {
  const [state, setState] = useState<BatchProgressMessage>();
  const [error, setError] = useState('');
  const [busy, setBusy] = useState(false);
  const [begun, setBegun] = useState(false);
  const stopper = useRef(new AbortController());
  const [id] = useState(newId);
  const running = useRef(false);
  const release = useRef<ReturnType<typeof setTimeout>>(undefined);
  const stop = (): void => {
    if (!running.current) return;
    stopper.current.abort();
    // A connection may have died without a word: then the server does not learn that it was closed.
    callConsoleApi('stop', { id }).catch(() => undefined);
  };
  // Stop when the dialog closes: nobody would see the progress, and an undo would run at the same
  // time.
  useEffect(() => stop, []);
  useUnloadWarning(() => busy);
  const run = async (change: ConsoleParams<'carryOut'>): Promise<BatchProgressMessage | undefined> => {
    const { signal } = (stopper.current = new AbortController());
    // A change that waits for a login stops at once, too.
    const stopped = new Promise<never>((_, reject) =>
      signal.addEventListener('abort', () => reject(signal.reason as Error)),
    );
    clearTimeout(release.current);
    trackedBatches.add(id);
    shownBatches.add(id);
    running.current = true;
    setBusy(true);
    setBegun(true);
    setError('');
    if (change.back === true) setState(undefined);
    let last: BatchProgressMessage | undefined;
    const note = (line: BatchProgressMessage): void => {
      if (signal.aborted) return;
      if (line.waits === true) {
        setState(line);
        return;
      }
      const before = last?.lostKeys ?? [];
      last =
        line.lostKeys.length === 0
          ? { ...line, lostKeys: before }
          : { ...line, lostKeys: [...before, ...line.lostKeys] };
      setState(last);
    };
    try {
      await Promise.race([streamConsoleApi('carryOut', { ...change, id }, signal, note), stopped]);
      return last;
    } catch (problem) {
      if (signal.aborted) return undefined;
      const { message } = problem as Error;
      setError(message);
      // The server says first what it has changed.
      const isRefused =
        problem instanceof ConsoleRequestError && (problem.reason !== undefined || message.includes('compacted'));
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
