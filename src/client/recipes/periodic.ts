/**
 * A task that runs at intervals on one of several processes. The process that runs it holds a lock
 * (keys `NAME/…`). The key `NAME` has the time at which the last run was due, in milliseconds, so
 * that the next process neither repeats nor skips a run.
 */
import { utf8Text } from '../../base/bytes.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { op } from '../txn.ts';
import { Mutex } from '../concurrency/mutex.ts';
import { validateOptions, type OptionSchema, waitOptionSchema } from '../known-options.ts';
import type { WaitOptions } from '../concurrency/session.ts';
import { combineAbortSignals } from '../signals.ts';
import { type SessionLoopOutcome, runSessionLoop } from './sessions.ts';
import { sleepOrCancel } from '../timers.ts';
import { retryDuringOutage } from '../failover/outage.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** Maximum length of one sleep, ms: Node's timers last at most 24 days, and the clock may be adjusted meanwhile. */
const sleepMsMax = 60_000;

/** The options of `runPeriodically`. */
export interface PeriodicOptions extends WaitOptions {
  /** The interval between scheduled runs, in ms. Runs never overlap. */
  readonly everyMs: number;
  /** How long the other processes wait before taking over from a crashed one, in seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
  /**
   * Called when a run fails; the next run then starts on schedule. Without this callback, `runPeriodically` rejects
   * with the error.
   */
  readonly onError?: ((error: unknown) => void) | undefined;
  /** Stops the schedule and a running task; `runPeriodically` then resolves. */
  readonly signal?: AbortSignal | undefined;
}

const knownOptions = {
  ...waitOptionSchema,
  everyMs: true,
  ttlSeconds: true,
  onError: 'function',
} as const satisfies OptionSchema<PeriodicOptions>;

/** The argument that a periodic task receives at each run. */
export interface PeriodicRun {
  /** Fires when the task must stop: another process may take over, or this one was asked to stop. */
  readonly signal: AbortSignal;
  /** The time for which the run was scheduled, which may be a while ago. */
  readonly due: Date;
  /** A fencing token that increases each time another process takes over. */
  readonly revision: number;
}

/**
 * Runs a task periodically on one of the processes that call this function, until the signal fires. The first run is
 * due immediately. An interrupted run is not repeated. If runs were missed because no process was up, only one run
 * makes up for them. During a cluster outage, the function waits.
 *
 * @throws the task's error, unless `onError` is given
 */
export async function runPeriodically(
  client: Client,
  name: Bytes,
  options: PeriodicOptions,
  task: (run: PeriodicRun) => Promise<void> | void,
): Promise<void> {
  checkArgumentCount(arguments, 4, 'runPeriodically(client, name, { everyMs, signal }, task)');
  checkClient(client, 'runPeriodically');
  validateOptions(options, knownOptions, 'runPeriodically');
  if (typeof task !== 'function')
    throw new TypeError('runPeriodically needs a task: runPeriodically(client, name, { everyMs }, async () => { … })');
  if (!(options.everyMs > 0)) throw new TypeError(`everyMs must be a number above 0, not ${String(options.everyMs)}`);
  const key = toBytes(name, 'name');
  await runSessionLoop(client, 'runPeriodically', options, async (session) => {
    const mutex = new Mutex(session, key);
    await mutex.lock({ signal: options.signal });
    const ended = new AbortController();
    const { signal } = combineAbortSignals(mutex.lost, options.signal, ended.signal);
    try {
      return await runWhileHeld(client, key, mutex, options, task, signal);
    } catch (error) {
      // Ignore an error that follows the loss of the lock or a request to stop: another process takes over the task.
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
  { everyMs: interval, onError }: PeriodicOptions,
  task: (run: PeriodicRun) => Promise<void> | void,
  signal: AbortSignal,
): Promise<SessionLoopOutcome> {
  // Plain JavaScript may pass a duration object or a string.
  const everyMs = Number(interval as unknown);
  const { leaseClock } = client.connection;
  const wallMs = (): number => Date.now() + Math.round(leaseClock?.skippedMs ?? 0);
  while (!signal.aborted) {
    const last = await client.getOne(key, { signal });
    const now = wallMs();
    const next = last === undefined ? now : Number(utf8Text(last.value)) + everyMs;
    // The last run may have been recorded by a machine whose clock is ahead, so never wait longer than one interval. If
    // the run is overdue by a whole interval, schedule it for now.
    const due = Number.isNaN(next) || next < now - everyMs ? now : Math.min(next, now + everyMs);
    for (let left = due - now; left > 0; left = due - wallMs())
      await sleepOrCancel(Math.min(left, sleepMsMax), signal, leaseClock);
    // Record the run's due time before starting the task. Retry if the response is lost: the write may have been
    // applied, and giving up would then leave a run recorded that never started.
    const begin = (): Promise<{ readonly succeeded: boolean }> =>
      client
        .txn()
        .if(mutex.isOwner())
        .then(op.put(key, String(due)))
        .commit({ signal });
    const { succeeded } = await retryDuringOutage('runPeriodically', begin, signal);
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
