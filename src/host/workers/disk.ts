/** The entry point of a disk thread. */
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import type { DiskWorkerData } from '../disk/disk-ring.ts';
import { DiskWorker } from '../disk/disk-worker.ts';

new DiskWorker((workerData as DiskWorkerData).memory, parentPort as MessagePort).run();
