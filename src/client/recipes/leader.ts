/** A job that runs in one of several processes, and moves to another one when that process fails. */
import { hostname } from 'node:os';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { Election } from '../concurrency/election.ts';
import { validateOptions, type OptionSchema, waitOptionSchema, checkOptions } from '../known-options.ts';
import { isClusterOutageError } from '../failover/outage.ts';
import { combineAbortSignals } from '../signals.ts';
import { type SessionLoopOptions, runSessionLoop } from './sessions.ts';

/** The options of `runAsLeader`. */
export interface LeaderOptions extends SessionLoopOptions {
  /** The value that observers of the election see while this process is the leader. Default: `HOSTNAME:PID`. */
  readonly value?: Bytes | undefined;
}

const knownOptions = {
  ...waitOptionSchema,
  ttlSeconds: true,
  value: true,
} as const satisfies OptionSchema<LeaderOptions>;

/**
 * Campaigns in the election `name`, and runs `job` while this process is the leader. When leadership is lost, the job's
 * signal fires; once the job has returned, the process campaigns again. It waits out cluster outages, including those
 * that make the job throw. The signal also fires when the job returns, to stop any work that it left running.
 *
 *   await runAsLeader(client, 'scheduler', async (signal, token) => {
 *     while (!signal.aborted) await scheduleNext({ signal, fencingToken: token });
 *   });
 *
 * The fencing token increases with each new leader. Send it with writes to other systems, so that they can reject a
 * former leader. The function resigns and resolves when the job returns while still the leader, or when
 * `options.signal` has fired and the job has returned.
 *
 * @throws the job's error, if the process was still the leader and the error is not an outage, or EtcdError if the
 * cluster rejects the candidate
 */
export async function runAsLeader(
  client: Client,
  name: Bytes,
  job: (signal: AbortSignal, token: number) => unknown,
  options: LeaderOptions = {},
): Promise<void> {
  options = checkOptions(options, arguments, 3, 'runAsLeader(client, name, job, { ttlSeconds })');
  checkClient(client, 'runAsLeader');
  validateOptions(options, knownOptions, 'runAsLeader');
  if (typeof job !== 'function')
    throw new TypeError('runAsLeader needs a job: runAsLeader(client, name, async (signal) => { … })');
  const prefix = toBytes(name, 'name');
  const value = toBytes(options.value ?? `${hostname()}:${process.pid}`, 'value');
  await runSessionLoop(client, 'runAsLeader', options, async (session) => {
    const election = new Election(session, prefix);
    await election.campaign(value, { signal: options.signal });
    const ended = new AbortController();
    const { signal } = combineAbortSignals(election.lost, options.signal, ended.signal);
    // Reading `election.lost` checks the lease's deadline, which may have passed unnoticed while the process was
    // paused.
    const isOver = (): boolean => election.lost.aborted || signal.aborted;
    try {
      if (!isOver()) await job(signal, election.revision);
      return isOver() ? 'again' : 'done';
    } catch (error) {
      if (isOver()) return 'again';
      // Rethrow outage errors so that `runSessionLoop` pauses before retrying. Otherwise a job that fails immediately
      // would flood the cluster with campaigns.
      if (isClusterOutageError(error)) throw error;
      return { error };
    } finally {
      // Work that the job has left running must stop before another process leads.
      ended.abort();
    }
  });
}
