/**
 * Converts a bbolt file to a store directory in a worker thread, so that raft can continue to write its log (rule D-8).
 * If it is interrupted, the next start deletes the incomplete directory. The worker can also rebuild a store's missing
 * index at startup, or complete the index of a store received from another member. It exits after one job. Helper
 * threads running this same file help it read a long log.
 */
import { buildStoreFromBolt } from '../store/bbolt/build-store.ts';
import { tryUnlink } from '../store/files.ts';
import { checkpointFileName } from '../store/revlog/checkpoint/checkpoint.ts';
import { removeCorruptIndex } from '../store/revlog/checkpoint/index-copy.ts';
import { defaultBackendOptions, openBackend } from '../store/revlog/log-backend.ts';
import { parentPort, workerData } from 'node:worker_threads';
import { type Log, silentLog } from '../base/log.ts';
import { conserveAddressSpace } from '../host/address-space.ts';
import { lowerThreadPriority } from '../host/low-priority.ts';
import { RealClock } from '../host/real-clock.ts';
import { RealDisk } from '../host/disk/real-disk.ts';
import { HelperThread, type HelperThreadChannel, serveHelperJobs } from '../host/helper-thread.ts';
import type { StoreBuildMessage, StoreBuildJob } from '../host/store-builder.ts';
import { type SegmentScanWorker, SegmentScanner } from '../store/revlog/segment-rows.ts';

/** File conversion runs at a lower priority than the event loop and the disk threads. */
const niceness = 10;
/** Length of one slice of work, ms. It may be long, since the thread does nothing else. */
const sliceMs = 50;

const port = parentPort as NonNullable<typeof parentPort>;
const postResult = (a: StoreBuildMessage): void => port.postMessage(a);

/** Forwards this worker's log lines to the main thread, which writes them. */
const log: Log = {
  ...silentLog,
  info: (message, fields) => postResult({ level: 'info', message, fields }),
  warn: (message, fields) => postResult({ level: 'warn', message, fields }),
  error: (message, fields) => postResult({ level: 'error', message, fields }),
};

async function build({ from, to, unsafeNoFsync, memory }: StoreBuildJob): Promise<void> {
  const disk = new RealDisk({ unsafeNoFsync });
  const clock = new RealClock();
  if (from !== undefined) {
    await buildStoreFromBolt({ disk, clock, log: silentLog, from, to, sliceMs, memory });
    return;
  }
  removeCorruptIndex(disk, to);
  const startSegmentHelper = (): SegmentScanWorker =>
    new HelperThread((helper) => port.postMessage({ helper } satisfies StoreBuildMessage, [helper.port]));
  const store = openBackend({
    ...defaultBackendOptions,
    disk,
    clock,
    log,
    dir: to,
    toleratesCorruption: true,
    ...(memory ?? { startSegmentHelper }),
  });
  // If rows are corrupt, discard the index checkpoint. With it, the member would open the store without reading every
  // row, and miss the corruption.
  if (store.corruptAtOpen.length > 0) {
    store.abandon();
    tryUnlink(disk, `${to}/${checkpointFileName}`);
  } else await store.close();
}

/** The entry point of a helper thread: reads segments on behalf of the worker that builds the index. */
function serveSegmentScans(seat: HelperThreadChannel, dir: string): void {
  const reading = new SegmentScanner({ disk: new RealDisk(), dir });
  serveHelperJobs(seat, (job: Parameters<SegmentScanner['answer']>[0]) => reading.answer(job));
}

const job = workerData as StoreBuildJob;
conserveAddressSpace();
// Lower the priority only for a conversion: a member that is rebuilding its index has nothing else to do meanwhile.
if (job.from !== undefined) lowerThreadPriority(niceness);
if (job.helper !== undefined) serveSegmentScans(job.helper, job.to);
else
  build(job).then(
    () => postResult({ error: undefined }),
    (error: unknown) => postResult({ error: error instanceof Error ? error.message : String(error) }),
  );
