/**
 * A task that runs at intervals on one of several processes. The process that runs it holds a lock
 * (keys `NAME/…`). The key `NAME` has the time at which the last run was due, in milliseconds, so
 * that the next process neither repeats nor skips a run.
 */
import { utf8Text } from '../../base/bytes.ts';
import { argumentToBytes, checkClient, op, type Bytes, type Client } from '../client.ts';
import { Mutex } from '../concurrency/mutex.ts';
import { validateOptions, type OptionSchema, waitOptionSchema } from '../known-options.ts';
import type { WaitOptions } from '../concurrency/session.ts';
import { sleepOrCancel } from '../connection.ts';
import { combineAbortSignals } from '../signals.ts';
import { retryWriteUntilAcked } from './keys.ts';
import { type SessionLoopOutcome, runSessionLoop } from './sessions.ts';

/**
 * Longest single sleepOrCancel, ms: Node's timers last at most 24 days, and the clock may be adjusted
 * meanwhile.
 */
const sleepMsMax = 60_000;

/** How often a task runs. */
export interface PeriodicOptions extends WaitOptions {
  /** The interval between the times at which runs are due. Runs never overlap. */
  readonly everyMs: number;
  /** How long the others wait for a process that died, seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
  /**
   * Called when a run fails; the next run is made when it is due. Without it, `runPeriodically`
   * rejects with the error.
   */
  readonly onError?: ((error: unknown) => void) | undefined;
}

const knownOptions = {
  ...waitOptionSchema,
  everyMs: true,
  ttlSeconds: true,
  onError: 'function',
} as const satisfies OptionSchema<PeriodicOptions>;

/** What the task receives at each run. */
export interface PeriodicRun {
  /**
   * Fires when another process may start the task, or when this one should end: stop working then.
   */
  readonly signal: AbortSignal;
  /** When the run was due; this may be a while ago. */
  readonly due: Date;
  /** A fencing token that grows each time another process takes over. */
  readonly revision: number;
}

/**
 * Runs a task at intervals, on one of all the processes that call this, until the signal fires. The
 * first run is due at once. A run that is interrupted is not repeated. After a time without any
 * process there is one run, not one for each that was missed. While no member answers, it waits.
 *
 * @throws the task's error, unless `onError` is given
 */
export async function runPeriodically(
  client: Client,
  name: Bytes,
  options: PeriodicOptions,
  task: (run: PeriodicRun) => Promise<void> | void,
): Promise<void> {
  checkClient(client, 'runPeriodically');
  validateOptions(options, knownOptions, 'runPeriodically');
  if (typeof task !== 'function')
    throw new TypeError('runPeriodically needs a task: runPeriodically(client, name, { everyMs }, async () => { … })');
  if (!(options.everyMs > 0)) throw new TypeError(`everyMs must be a number above 0, not ${String(options.everyMs)}`);
  const key = argumentToBytes(name, 'name');
  await runSessionLoop(client, options, async (session) => {
    const mutex = new Mutex(session, key);
    await mutex.lock({ signal: options.signal });
    const ended = new AbortController();
    const { signal } = combineAbortSignals(mutex.lost, options.signal, ended.signal);
    try {
      return await runWhileHeld(client, key, mutex, options, task, signal);
    } catch (error) {
      // An error after the lock was lost is not a failure: another process takes over.
      if (signal.aborted) return 'again';
      throw error;
    } finally {
      // Work that a failed task has left running must stop before another process takes over.
      ended.abort();
    }
  });
}

async function runWhileHeld(
  client: Client,
  key: Uint8Array,
  mutex: Mutex,
  { everyMs, onError }: PeriodicOptions,
  task: (run: PeriodicRun) => Promise<void> | void,
  signal: AbortSignal,
): Promise<SessionLoopOutcome> {
  while (!signal.aborted) {
    const last = await client.getOne(key, { signal });
    const now = Date.now();
    const next = last === undefined ? now : Number(utf8Text(last.value)) + everyMs;
    // Clocks differ between machines, and one that is ahead must not delay the task by more than an
    // interval. A run that is late by a whole interval is due now.
    const due = Number.isNaN(next) || next < now - everyMs ? now : Math.min(next, now + everyMs);
    for (let left = due - now; left > 0; left = due - Date.now())
      await sleepOrCancel(Math.min(left, sleepMsMax), signal);
    // Repeated when its answer is lost: otherwise the next process might believe that the run was
    // done.
    const begin = (): Promise<{ readonly succeeded: boolean }> =>
      client
        .txn()
        .if(mutex.isOwner())
        .then(op.put(key, String(due)))
        .commit({ signal });
    const { succeeded } = await retryWriteUntilAcked(begin, signal);
    if (!succeeded) break;
    try {
      await task({ signal, due: new Date(due), revision: mutex.revision });
    } catch (cause) {
      if (signal.aborted) break;
      if (onError === undefined) return { error: cause };
      onError(cause);
    }
  }
  return 'again';
}
