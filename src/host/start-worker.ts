/**
 * Starts a worker thread from the code in the bundle, or from `dist/workers` when the sources run
 * directly (tests).
 */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { isAddressSpaceLimited } from './address-space.ts';
import { workerFileUrl, embeddedWorkerSources } from './worker-sources.ts';

/** Address space for a worker's machine code under a low address space limit, MiB. V8 would reserve up to 512. */
const codeRangeSizeMb = 32;

/** @param name  the name of its source file in `src/host/workers` or `src/workers` */
export function startWorkerThread(name: string, given: WorkerOptions = {}): Worker {
  const options = isAddressSpaceLimited()
    ? { ...given, resourceLimits: { codeRangeSizeMb, ...given.resourceLimits } }
    : given;
  const text = embeddedWorkerSources[name];
  // Pass an empty `execArgv`, since inherited Node options could make the worker treat the code as an ES module.
  return text === undefined
    ? new Worker(workerFileUrl(name), options)
    : new Worker(text, { execArgv: [], ...options, eval: true });
}
