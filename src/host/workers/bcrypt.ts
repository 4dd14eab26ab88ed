/** The bcrypt worker: hashes and compares passwords, one at a time, at low priority. */
import { parentPort } from 'node:worker_threads';
import { conserveAddressSpace } from '../address-space.ts';
import { lowerThreadPriority } from '../low-priority.ts';
import { compareWithWebAssembly, runPasswordJob } from '../password-jobs.ts';
import type { PasswordJob } from '../password-worker.ts';
import { reuseWasmInstance } from '../reused-wasm-instance.ts';

/**
 * A slightly lower priority than the event loop and the disk threads. Not much lower, since clients
 * wait for their logins.
 */
const niceness = 3;

lowerThreadPriority(niceness);
conserveAddressSpace();
const resetWasmMemory = reuseWasmInstance();

const port = parentPort as NonNullable<typeof parentPort>;
let lastJob = Promise.resolve();
port.on('message', (job: PasswordJob) => {
  lastJob = lastJob.then(async () => {
    const result = await compareWithWebAssembly(job);
    resetWasmMemory();
    port.postMessage(result ?? runPasswordJob(job));
  });
});
