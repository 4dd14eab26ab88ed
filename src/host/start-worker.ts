/**
 * Starts a worker thread from the code in the bundle, or from `dist/workers` when the sources run
 * directly (tests).
 */
import { Worker, type WorkerOptions } from 'node:worker_threads';
import { hasFewAddresses } from './address-space.ts';
import { workerFile, workerTexts } from './worker-texts.ts';

/** Addresses for a worker's machine code, MiB, under a low limit. V8 would reserve up to 512. */
const codeRangeSizeMb = 32;

/** @param name  the name of its source file in `src/host/workers` or `src/workers` */
export function startWorker(name: string, given: WorkerOptions = {}): Worker {
  const options = hasFewAddresses() ? { ...given, resourceLimits: { codeRangeSizeMb, ...given.resourceLimits } } : given;
  const text = workerTexts[name];
  // Needed because options of the process could make Node treat the code as an ES module.
  return text === undefined ? new Worker(workerFile(name), options) : new Worker(text, { execArgv: [], ...options, eval: true });
}
