/**
 * Emulates a disk thread on libuv's thread pool. Jobs run sequentially, and may be delayed by other work in the pool.
 * Starting a real worker thread costs 6 MB and 20 ms of CPU time, so real threads are reserved for jobs that clients
 * wait for.
 */
import * as fs from 'node:fs';
import { callbackify } from 'node:util';
import { DiskError, type DiskOp, type DiskThread } from '../../base/disk.ts';
import { renamePathAsync, syncDirectoryAsync } from '../platform/file-system.ts';
import { DiskThreadHandle, type DiskJob, diskOpErrorContext, type DiskThreadFile } from './disk-job.ts';
import { unlinkGradually } from './gradual-unlink.ts';
import { UncachedIo } from './uncached-io.ts';

/** Zeros written at a time when space is reserved, in bytes. */
const allocateStepBytes = 1 << 20;

/**
 * A shared buffer of zeros, never modified. Allocating a new one for each megabyte of the WAL would trigger more
 * garbage collections.
 */
let sharedZeros: Uint8Array | undefined;

type Done = (error: NodeJS.ErrnoException | null) => void;

/** A queue of jobs that all handles with the same name share. */
export class PooledDiskThread {
  readonly name: string;
  readonly #skipSyncs: boolean;
  readonly #onEnd: () => void;
  readonly #jobs: DiskJob[] = [];
  readonly #uncached = new UncachedIo();
  #handles = 0;

  constructor(options: { readonly name: string; readonly skipSyncs: boolean; readonly onEnd: () => void }) {
    this.name = options.name;
    this.#skipSyncs = options.skipSyncs;
    this.#onEnd = options.onEnd;
  }

  handle(): DiskThread {
    this.#handles++;
    return new DiskThreadHandle(this);
  }

  release(): void {
    if (--this.#handles === 0) this.#onEnd();
  }

  submit(job: DiskJob): void {
    for (const op of job.ops) if ('file' in op) (op.file as DiskThreadFile).retainFd();
    this.#jobs.push(job);
    // `done` must not be called before `submit` has returned.
    if (this.#jobs.length === 1) process.nextTick(() => this.#runNextOp(job));
  }

  #runNextOp(job: DiskJob): void {
    const op = job.error === undefined ? job.ops[job.next] : undefined;
    if (op === undefined) this.#finish(job);
    else
      this.#perform(job, op, (error) => {
        if (error) job.error = new DiskError({ code: error.code ?? 'EIO', ...diskOpErrorContext(op), cause: error });
        job.next++;
        this.#runNextOp(job);
      });
  }

  #finish(job: DiskJob): void {
    this.#jobs.shift();
    for (const op of job.ops) if ('file' in op) (op.file as DiskThreadFile).releaseFd();
    job.owner.pending--;
    const next = this.#jobs[0];
    if (next !== undefined) process.nextTick(() => this.#runNextOp(next));
    job.done(job.error, job.syncMs);
  }

  #perform(job: DiskJob, op: DiskOp, done: Done): void {
    switch (op.kind) {
      case 'write':
        this.#write(op, done);
        return;
      case 'read':
        this.#read(op, done);
        return;
      case 'sync':
        this.#timed(job, done, (timed) => fs.fdatasync((op.file as DiskThreadFile).fd, timed));
        return;
      case 'truncate':
        fs.ftruncate((op.file as DiskThreadFile).fd, op.bytes, done);
        return;
      case 'allocate':
        allocate((op.file as DiskThreadFile).fd, op.bytes, done);
        return;
      case 'rename':
        renamePathAsync(op.from, op.to, done);
        return;
      case 'unlink':
        callbackify(unlinkGradually)(op.path, done);
        return;
      case 'syncDir':
        this.#timed(job, done, (timed) => syncDirectoryAsync(op.path, timed));
        return;
      case 'list':
        return fs.readdir(op.path, (error, names) => {
          if (error === null) op.onResult(names.sort());
          done(error);
        });
      case 'freeBytes':
        return fs.statfs(op.path, (error, stats) => {
          if (error === null) op.onResult(stats.bavail * stats.bsize);
          done(error);
        });
    }
  }

  #write({ file, bytes, position, uncached }: Extract<DiskOp, { kind: 'write' }>, done: Done): void {
    const to = file as DiskThreadFile;
    if (uncached !== true) writeAll(to.fd, bytes, position, done);
    else
      this.#uncached.write(to.uncachedFd(), bytes, position, (n) =>
        writeAll(to.fd, bytes.subarray(n), position + n, done),
      );
  }

  #read({ file, into, position, uncached }: Extract<DiskOp, { kind: 'read' }>, done: Done): void {
    const from = file as DiskThreadFile;
    if (uncached !== true) readAll(from.fd, into, position, done);
    else
      this.#uncached.read(from.uncachedFd(), into, position, (n) =>
        readAll(from.fd, into.subarray(n), position + n, done),
      );
  }

  #timed(job: DiskJob, done: Done, sync: (timed: Done) => void): void {
    if (this.#skipSyncs) {
      done(null);
      return;
    }
    const start = performance.now();
    sync((error) => {
      job.syncMs += performance.now() - start;
      done(error);
    });
  }
}

function writeAll(fd: number, bytes: Uint8Array, position: number, done: Done): void {
  if (bytes.length === 0) {
    done(null);
    return;
  }
  fs.write(fd, bytes, 0, bytes.length, position, (error, written) => {
    if (error || written === bytes.length) done(error);
    else writeAll(fd, bytes.subarray(written), position + written, done);
  });
}

function readAll(fd: number, into: Uint8Array, position: number, done: Done): void {
  if (into.length === 0) {
    done(null);
    return;
  }
  fs.read(fd, into, 0, into.length, position, (error, bytes) => {
    if (error || bytes === into.length) done(error);
    else if (bytes === 0) done(Object.assign(new Error('unexpected end of file'), { code: 'EIO' }));
    else readAll(fd, into.subarray(bytes), position + bytes, done);
  });
}

function allocate(fd: number, upTo: number, done: Done): void {
  fs.fstat(fd, (failed, stats) => {
    if (failed !== null) {
      done(failed);
      return;
    }
    const zeros = (sharedZeros ??= new Uint8Array(allocateStepBytes));
    const from = (at: number): void => {
      if (at >= upTo) {
        done(null);
        return;
      }
      writeAll(fd, zeros.subarray(0, Math.min(zeros.length, upTo - at)), at, (error) => {
        if (!error) from(at + zeros.length);
        else done(error);
      });
    };
    from(stats.size);
  });
}
