/**
 * Submits disk jobs from the event loop to a worker thread, and collects their results.
 *
 * Submitting a job costs a few memory writes and one futex wake-up. The worker reports all jobs that finish at about
 * the same time in one message. Data in a `SharedArrayBuffer` is written to disk directly; other data is first copied
 * into shared memory (20 ns for 300 bytes with many jobs). Shared memory is limited, so a long job is submitted in
 * parts.
 */
import { SHARE_ENV, type Worker } from 'node:worker_threads';
import { DiskError, type DiskOp, type DiskThread } from '../../base/disk.ts';
import { invariant } from '../../base/invariant.ts';
import { DiskThreadHandle, errnoName, type DiskJob, diskOpErrorContext, type DiskThreadFile } from './disk-job.ts';
import * as ring from './disk-ring.ts';
import { startWorkerThread } from '../start-worker.ts';

/** Size of one shared staging buffer, in bytes: about what a busy WAL writes at a time. */
const stagingBytes = 1 << 18;
/**
 * The maximum number of staging buffers per disk thread (4 MiB in total). They are allocated on demand and reused until
 * the thread exits; when none is free, jobs wait. They are never freed earlier, because the worker creates no other
 * garbage, so its garbage collector would run only after gigabytes of them had accumulated.
 */
const stagingBuffersMax = 16;
/**
 * Bytes of a job that are passed to the thread at a time. The beginning of a long job is written
 * while the rest is copied.
 */
const partBytesMax = 1 << 20;

/**
 * Brief jobs (a small write and a sync) run on the calling thread while the average sync takes at most this long, ms
 * (default value). Handing a job to the disk thread takes two wake-ups of about 30 µs each, which on a fast device is
 * as long as the sync itself. A device is assumed to be fast until a slow sync is seen.
 */
export const inlineSyncMsDefault = 0.5;
/** The number of recent jobs over which the sync time is averaged. */
const syncsAveraged = 32;
const slowSyncMsMin = 5;
/**
 * After a slow sync on the calling thread, several fast syncs must complete on the disk thread before a job runs inline
 * again. Each such stall multiplies the required number by this factor.
 */
const quickSyncsGrowth = 8;

interface StagingBuffer {
  readonly bytes: Uint8Array;
  /** Reference count: the number of submitted jobs, or parts of long jobs, that have bytes in this buffer. */
  parts: number;
}

/** The part of a job that is put into the ring at once: all of it, unless the job is long. */
interface JobPart {
  readonly job: DiskJob;
  readonly slots: number;
  /** The shared staging buffers that hold the bytes to be written by this part of the job. */
  readonly staged: readonly StagingBuffer[];
  readonly last: boolean;
}

/** The parts of a worker that are used here. */
export type DiskWorkerThread = Pick<Worker, 'ref' | 'unref' | 'postMessage'> & {
  on(event: string, listener: (error: Error) => void): unknown;
};

function startDiskWorker(name: string, workerData: ring.DiskWorkerData): DiskWorkerThread {
  return startWorkerThread('disk', {
    name: `disk:${name}`,
    workerData,
    env: SHARE_ENV,
    execArgv: [],
    trackUnmanagedFds: false,
    // The worker has few small objects. Without limits, its heap could grow to gigabytes before a
    // collection.
    resourceLimits: { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 32 },
  });
}

export interface SharedDiskThreadOptions {
  readonly name: string;
  readonly skipSyncs: boolean;
  readonly quickSyncMs: number;
  readonly onEnd: () => void;
  readonly start?: typeof startDiskWorker;
}

/**
 * A disk worker thread, shared by all handles with the same name. Starting it takes 6 MB and about 50 ms, so it is
 * started only when a job cannot run on the calling thread.
 */
export class SharedDiskThread {
  readonly name: string;
  readonly #skipSyncs: boolean;
  readonly #quickSyncMs: number;
  readonly #slowSyncMs: number;
  readonly #onEnd: () => void;
  readonly #start: typeof startDiskWorker;
  readonly #memory = new SharedArrayBuffer(ring.diskRingBytes);
  #worker: DiskWorkerThread | undefined;
  /** Whether the worker has started. */
  #isUp = false;
  readonly #ring = ring.createDiskRingView(this.#memory);
  readonly #buffers: (SharedArrayBuffer | undefined)[] = [];
  readonly #generations: number[] = new Array<number>(ring.ringBufferSlotCount).fill(0);
  #nextBuffer = 0;
  /** The staging buffer that is being filled. */
  #staging: StagingBuffer | undefined;
  #stagingUsed = 0;
  readonly #stagingFree: StagingBuffer[] = [];
  #stagingBufferCount = 0;
  /** The job parts that are currently in the ring buffer. */
  #running: JobPart[] = [];
  #runningFrom = 0;
  /** The operation in each slot of the ring. */
  readonly #slotOps: (DiskOp | undefined)[] = new Array<DiskOp | undefined>(ring.ringOpSlotCount).fill(undefined);
  /** Jobs that wait for a slot or for memory. The first one may be partly in the ring. */
  readonly #waiting: DiskJob[] = [];
  /** Number of jobs that were passed to the thread and are not done. */
  #jobs = 0;
  #submitted = 0;
  #completed = 0;
  #handles = 0;
  /** Average duration of a job's syncs, ms. */
  #syncMs = 0;
  /** Number of jobs since the last one whose syncs took longer than `#slowSyncMs`. */
  #quickSyncs = 0;
  #quickSyncsWanted = 0;
  /** Number of jobs that ran on the calling thread and whose `done` was not called yet. */
  #inPlace = 0;
  #broken: DiskError | undefined;

  constructor(options: SharedDiskThreadOptions) {
    this.name = options.name;
    this.#skipSyncs = options.skipSyncs;
    this.#quickSyncMs = options.quickSyncMs;
    this.#slowSyncMs = Math.max(slowSyncMsMin, options.quickSyncMs);
    this.#onEnd = options.onEnd;
    this.#start = options.start ?? startDiskWorker;
  }

  #ensureWorker(): DiskWorkerThread {
    if (this.#worker !== undefined) return this.#worker;
    const worker = this.#start(this.name, { memory: this.#memory });
    this.#worker = worker;
    worker.on('online', () => (this.#isUp = true));
    worker.on('message', () => this.#drain());
    worker.on('error', (error) => this.#onWorkerExit(error));
    worker.on('exit', () => this.#onWorkerExit(undefined));
    worker.unref();
    return worker;
  }

  handle(): DiskThread {
    this.#handles++;
    return new DiskThreadHandle(this);
  }

  submit(job: DiskJob, brief: boolean): void {
    for (const op of job.ops) if ('file' in op) (op.file as DiskThreadFile).retainFd();
    if (!brief) this.#ensureWorker();
    // Brief jobs (a few kilobytes and a sync) may run on the calling thread. Until the worker has started, so may jobs
    // that write up to one staging buffer.
    const isForHere = brief || (!this.#isUp && isSmall(job));
    if (isForHere && this.#isQuick && this.#pending === 0 && this.#broken === undefined) {
      this.#runInline(job);
      return;
    }
    // The process must not exit before its jobs are done.
    if (this.#jobs === 0) this.#ensureWorker().ref();
    this.#jobs++;
    this.#waiting.push(job);
    this.#startWaiting();
    if (this.#broken !== undefined) setImmediate(() => this.#failAll());
  }

  get #isQuick(): boolean {
    return this.#quickSyncMs > 0 && this.#quickSyncs >= this.#quickSyncsWanted && this.#syncMs <= this.#quickSyncMs;
  }

  #noteSync(ms: number): void {
    this.#syncMs += (ms - this.#syncMs) / syncsAveraged;
    this.#quickSyncs = ms > this.#slowSyncMs ? 0 : this.#quickSyncs + 1;
  }

  #runInline(job: DiskJob): void {
    let error: DiskError | undefined;
    let syncMs = 0;
    for (const op of job.ops) {
      try {
        if (op.kind === 'write') op.file.write(op.bytes, op.position);
        else {
          invariant(op.kind === 'sync', 'a brief job writes and syncs', { op: op.kind });
          const start = performance.now();
          op.file.sync();
          syncMs += performance.now() - start;
        }
      } catch (cause) {
        if (!(cause instanceof DiskError)) throw cause;
        error = cause;
        break;
      }
    }
    if (syncMs > this.#slowSyncMs)
      this.#quickSyncsWanted = Math.max(this.#quickSyncsWanted, syncsAveraged) * quickSyncsGrowth;
    this.#inPlace++;
    process.nextTick(() => {
      this.#inPlace--;
      this.jobDone(job, error, syncMs);
    });
  }

  /** The worker exits when its last handle is closed. */
  release(): void {
    if (--this.#handles > 0) return;
    this.#onEnd();
    if (this.#pending === 0) this.#end();
  }

  get #pending(): number {
    return this.#jobs + this.#inPlace;
  }

  #end(): void {
    if (this.#worker === undefined || this.#broken !== undefined) return;
    this.#setOp(ring.diskOpCode.exit, -1, undefined);
    this.#publish();
  }

  /** Puts waiting jobs into the ring, in order, while it has space. */
  #startWaiting(): void {
    let started = false;
    for (let job = this.#waiting[0]; job !== undefined && this.#broken === undefined; job = this.#waiting[0]) {
      const last = this.#startPart(job);
      if (last === undefined) break;
      started = true;
      if (last) this.#waiting.shift();
    }
    if (started) this.#publish();
  }

  /**
   * Puts the next part of a job into the ring buffer.
   * @returns whether that was the job's last part; undefined if there is no space for it
   */
  #startPart(job: DiskJob): boolean | undefined {
    if (this.#running.length === this.#runningFrom) this.#stagingUsed = 0;
    // One slot is reserved for the operation that stops the thread.
    const free = ring.ringOpSlotCount - 1 - ((this.#submitted - this.#completed) | 0);
    const staged: StagingBuffer[] = [];
    const first = this.#submitted;
    let bytes = 0;
    if (free > 0 && (job.ops.length === 0 || job.error !== undefined)) {
      // The job is empty or has failed: skip its remaining operations, and submit a no-op that marks its end.
      job.next = job.ops.length;
      this.#setOp(ring.diskOpCode.nothing, -1, undefined);
    }
    while (job.next < job.ops.length && ((this.#submitted - first) | 0) < free && bytes < partBytesMax) {
      const op = job.ops[job.next] as DiskOp;
      if (op.kind === 'write') {
        const n = this.#encodeWrite(op, job.written, staged);
        if (n === undefined) break;
        bytes += n;
        job.written += n;
        if (job.written < op.bytes.length) continue;
        job.written = 0;
      } else this.#encode(op);
      job.next++;
    }
    const slots = (this.#submitted - first) | 0;
    if (slots === 0) return undefined;
    const last = job.next === job.ops.length;
    const at = ((this.#submitted - 1) & (ring.ringOpSlotCount - 1)) * ring.intsPerRingOp + ring.opEndMarkerField;
    this.#ring.ops[at] = last ? ring.opEndMarker.ofJob : ring.opEndMarker.ofPart;
    this.#running.push({ job, slots, staged, last });
    return last;
  }

  #publish(): void {
    const { control } = this.#ring;
    Atomics.store(control, ring.submittedCounterIndex, this.#submitted);
    Atomics.notify(control, ring.submittedCounterIndex, 1);
  }

  /** Writes an operation into the next slot of the ring buffer, and returns the slot's index. */
  #setOp(code: number, fd: number, op: DiskOp | undefined): number {
    const slot = this.#submitted & (ring.ringOpSlotCount - 1);
    this.#slotOps[slot] = op;
    const { ops, durations } = this.#ring;
    const at = slot * ring.intsPerRingOp;
    ops[at + ring.opCodeField] = code;
    ops[at + ring.opFdField] = fd;
    ops[at + ring.opStatusField] = 0;
    ops[at + ring.opEndMarkerField] = ring.opEndMarker.no;
    durations[slot] = 0;
    this.#submitted = (this.#submitted + 1) | 0;
    return slot;
  }

  #encode(op: Exclude<DiskOp, { kind: 'write' }>): void {
    const { positions } = this.#ring;
    switch (op.kind) {
      case 'read':
      case 'list':
      case 'freeBytes':
        throw new Error(`a dedicated disk thread supports no reads: ${diskOpErrorContext(op).path}`);
      case 'sync':
        this.#setOp(
          this.#skipSyncs ? ring.diskOpCode.nothing : ring.diskOpCode.sync,
          (op.file as DiskThreadFile).fd,
          op,
        );
        return;
      case 'truncate':
        positions[this.#setOp(ring.diskOpCode.truncate, (op.file as DiskThreadFile).fd, op)] = op.bytes;
        return;
      case 'allocate':
        positions[this.#setOp(ring.diskOpCode.allocate, (op.file as DiskThreadFile).fd, op)] = op.bytes;
        return;
      case 'rename':
        this.#setOp(ring.diskOpCode.rename, -1, op);
        this.#postToWorker({ paths: [op.from, op.to] });
        return;
      case 'unlink':
        this.#setOp(ring.diskOpCode.unlink, -1, op);
        this.#postToWorker({ paths: [op.path] });
        return;
      case 'syncDir':
        if (this.#skipSyncs) this.#setOp(ring.diskOpCode.nothing, -1, op);
        else {
          this.#setOp(ring.diskOpCode.syncDir, -1, op);
          this.#postToWorker({ paths: [op.path] });
        }
        return;
    }
  }

  /**
   * Adds a write of as many bytes, starting at `from`, as one staging buffer can hold.
   * @returns the number of bytes; undefined when no buffer is free
   */
  #encodeWrite(op: Extract<DiskOp, { kind: 'write' }>, from: number, staged: StagingBuffer[]): number | undefined {
    const bytes =
      op.bytes.length === 0 || op.bytes.buffer instanceof SharedArrayBuffer
        ? op.bytes
        : this.#stage(op.bytes.subarray(from), staged);
    if (bytes === undefined) return undefined;
    const slot = this.#setOp(
      bytes.length === 0 ? ring.diskOpCode.nothing : ring.diskOpCode.write,
      (op.file as DiskThreadFile).fd,
      op,
    );
    if (bytes.length === 0) return 0;
    this.#ring.positions[slot] = op.position + from;
    const buffer = bytes.buffer as SharedArrayBuffer;
    let known = this.#buffers.indexOf(buffer);
    if (known === -1) {
      known = this.#nextBuffer;
      this.#nextBuffer = (known + 1) % ring.ringBufferSlotCount;
      this.#buffers[known] = buffer;
      const generation = ((this.#generations[known] as number) + 1) | 0;
      this.#generations[known] = generation;
      this.#postToWorker({ buffer, slot: known, generation });
    }
    const { ops } = this.#ring;
    const at = slot * ring.intsPerRingOp;
    ops[at + ring.opBufferSlotField] = known;
    ops[at + ring.opBufferGenerationField] = this.#generations[known] as number;
    ops[at + ring.opOffsetField] = bytes.byteOffset;
    ops[at + ring.opLengthField] = bytes.length;
    return bytes.length;
  }

  /**
   * Copies as much as one staging buffer can hold into shared memory; undefined when no buffer is free. The copy has
   * the same alignment as the source, since only then does V8 copy to shared memory by words instead of bytes.
   */
  #stage(bytes: Uint8Array, staged: StagingBuffer[]): Uint8Array | undefined {
    let from = ((this.#stagingUsed + 7) & ~7) + (bytes.byteOffset & 7);
    let staging = this.#staging;
    if (staging === undefined || from + bytes.length > stagingBytes) {
      if (staging === undefined || staging.parts > 0) {
        // Take another staging buffer, since pending writes still use the previous one.
        staging = this.#takeStaging();
        if (staging === undefined) return undefined;
        this.#staging = staging;
      }
      from = bytes.byteOffset & 7;
    }
    if (!staged.includes(staging)) {
      staging.parts++;
      staged.push(staging);
    }
    const n = Math.min(bytes.length, stagingBytes - from);
    const view = staging.bytes.subarray(from, from + n);
    view.set(n === bytes.length ? bytes : bytes.subarray(0, n));
    this.#stagingUsed = from + n;
    return view;
  }

  #takeStaging(): StagingBuffer | undefined {
    const free = this.#stagingFree.pop();
    if (free !== undefined || this.#stagingBufferCount === stagingBuffersMax) return free;
    this.#stagingBufferCount++;
    return { bytes: new Uint8Array(new SharedArrayBuffer(stagingBytes)), parts: 0 };
  }

  #postToWorker(message: ring.DiskRingMessage): void {
    this.#ensureWorker().postMessage(message);
  }

  #drain(): void {
    // Clear the flag before reading the counter: a job that finishes afterwards then sends a new
    // message.
    Atomics.store(this.#ring.control, ring.wakePendingFlagIndex, 0);
    const completed = Atomics.load(this.#ring.control, ring.completedCounterIndex);
    while (this.#completed !== completed) {
      const part = this.#running[this.#runningFrom] as JobPart;
      this.#runningFrom++;
      if (this.#runningFrom === this.#running.length || this.#runningFrom === ring.ringOpSlotCount) {
        this.#running = this.#running.slice(this.#runningFrom);
        this.#runningFrom = 0;
      }
      this.#finish(part);
    }
    this.#startWaiting();
  }

  #finish(part: JobPart): void {
    const { job } = part;
    const { ops, durations } = this.#ring;
    for (let i = 0; i < part.slots; i++) {
      const slot = (this.#completed + i) & (ring.ringOpSlotCount - 1);
      const status = ops[slot * ring.intsPerRingOp + ring.opStatusField] as number;
      job.syncMs += durations[slot] as number;
      if (status < 0)
        job.error = new DiskError({ code: errnoName(status), ...diskOpErrorContext(this.#slotOps[slot] as DiskOp) });
      this.#slotOps[slot] = undefined;
    }
    this.#completed = (this.#completed + part.slots) | 0;
    for (const staging of part.staged)
      if (--staging.parts === 0 && staging !== this.#staging) this.#stagingFree.push(staging);
    if (!part.last) return;
    this.#jobs--;
    this.jobDone(job, job.error, job.syncMs);
  }

  jobDone(job: DiskJob, error: DiskError | undefined, syncMs: number): void {
    if (syncMs > 0) this.#noteSync(syncMs);
    for (const op of job.ops) if ('file' in op) (op.file as DiskThreadFile).releaseFd();
    job.owner.pending--;
    if (this.#jobs === 0) this.#worker?.unref();
    if (this.#pending === 0 && this.#handles === 0) this.#end();
    job.done(error, syncMs);
  }

  /** Called when the worker has exited. That is expected after the last handle was closed; otherwise all jobs fail. */
  #onWorkerExit(cause: unknown): void {
    if (this.#broken !== undefined) return;
    this.#drain();
    this.#broken = new DiskError({ code: failureCode(cause), op: 'thread', path: this.name, cause });
    this.#failAll();
  }

  #failAll(): void {
    // Deduplicate: a long job may have several parts in the ring, and also be in the waiting list.
    const jobs = new Set([
      ...this.#running.slice(this.#runningFrom).map((part) => part.job),
      ...this.#waiting.splice(0),
    ]);
    this.#running = [];
    this.#runningFrom = 0;
    for (const job of jobs) {
      this.#jobs--;
      this.jobDone(job, this.#broken, 0);
    }
  }
}

/**
 * Extracts the error code from a worker's failure. A worker cannot start without free file descriptors, and Node
 * reports EMFILE or ENFILE only in the message.
 */
function failureCode(cause: unknown): string {
  return /\bE[MN]FILE\b/.exec(cause instanceof Error ? cause.message : '')?.[0] ?? 'EIO';
}

/** Whether a job consists only of writes and syncs, and writes at most `stagingBytes` in total. */
function isSmall({ ops }: DiskJob): boolean {
  let bytes = 0;
  for (const op of ops) {
    if (op.kind === 'write') bytes += op.bytes.length;
    else if (op.kind !== 'sync') return false;
  }
  return bytes <= stagingBytes;
}
