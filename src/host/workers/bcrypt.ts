/** The bcrypt worker: hashes and compares passwords, one at a time, at low priority. */
import { parentPort } from 'node:worker_threads';
import { lowerThreadPriority } from '../low-priority.ts';
import { runPasswordJob } from '../password-jobs.ts';
import type { PasswordJob } from '../password-worker.ts';

/**
 * A slightly lower priority than the event loop and the disk threads. Not much lower, since clients
 * wait for their logins.
 */
const niceness = 3;

lowerThreadPriority(niceness);

const port = parentPort as NonNullable<typeof parentPort>;
port.on('message', (job: PasswordJob) => {
  port.postMessage(runPasswordJob(job));
});
