// Tests how SharedDiskThread queues and completes jobs, using a fake worker that the test runs step by step.
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { DiskError, DiskFile, DiskOp, DiskThread } from '../../../../src/base/disk.ts';
import {
  type DiskWorkerData,
  createDiskRingView,
  submittedCounterIndex,
  completedCounterIndex,
} from '../../../../src/host/disk/disk-ring.ts';
import { SharedDiskThread, type SharedDiskThreadOptions } from '../../../../src/host/disk/disk-thread.ts';
import { DiskWorker } from '../../../../src/host/disk/disk-worker.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { scratch } from '../../../support/member.ts';
import { nextTurn } from '../../../support/wait.mjs';

class FakeWorker extends EventEmitter {
  readonly buffers = new Set<SharedArrayBuffer>();
  /** Whether the worker keeps the process alive. */
  held = true;
  ended = false;
  readonly #control: Int32Array;
  readonly #port = new MessageChannel();
  readonly #worker: DiskWorker;

  constructor({ memory }: DiskWorkerData) {
    super();
    this.#control = createDiskRingView(memory).control;
    this.#worker = new DiskWorker(memory, this.#port.port2);
  }
  ref(): void {
    this.held = true;
  }
  unref(): void {
    this.held = false;
  }
  postMessage(message: { readonly buffer?: SharedArrayBuffer }): void {
    if (message.buffer !== undefined) this.buffers.add(message.buffer);
    this.#port.port1.postMessage(message);
  }
  /** Runs only the operations that are already in the ring buffer. @returns the number of messages received */
  run(): number {
    const upTo = this.#control[submittedCounterIndex];
    while (!this.ended && this.#control[completedCounterIndex] !== upTo) this.ended = !this.#worker.runPart();
    let messages = 0;
    while (receiveMessageOnPort(this.#port.port1) !== undefined) messages++;
    for (let i = 0; i < messages; i++) this.emit('message');
    return messages;
  }
  /** Runs until no jobs are left. */
  runAll(): void {
    while (this.run() > 0);
  }
  close(): void {
    this.#port.port1.close();
  }
}

const temp = scratch();
const disk = new RealDisk();
let made = 0;
let path: string;
let file: DiskFile;
let worker: FakeWorker;
let ends: number;
let handle: DiskThread;
let shared: SharedDiskThread;
let reported: string[];

const make = (options: Partial<SharedDiskThreadOptions> = {}): void => {
  ends = 0;
  shared = new SharedDiskThread({
    name: 't',
    skipSyncs: false,
    quickSyncMs: 0,
    onEnd: () => ends++,
    start: (_, data) => (worker = new FakeWorker(data)) as never,
    ...options,
  });
  handle = shared.handle();
  // Submit an empty job to start the worker. A job with the `brief` flag would not start it.
  handle.submit([], () => undefined);
  worker.emit('online');
  worker.runAll();
};
const text = (): string => readFileSync(path, 'latin1');
const write = (bytes: string | Uint8Array, position = 0): DiskOp => ({
  kind: 'write',
  file,
  bytes: Buffer.from(bytes),
  position,
});
const submit = (name: string, ops: readonly DiskOp[], brief = false): void =>
  handle.submit(
    ops,
    (error: DiskError | undefined) => reported.push(error === undefined ? name : `${name}: ${error.message}`),
    brief,
  );

beforeEach(() => {
  path = join(temp.dir, `file${++made}`);
  file = disk.open(path, { write: true, create: true });
  reported = [];
  make();
});
afterEach(() => {
  vi.restoreAllMocks();
  worker.close();
  file.close();
});

it('SharedDiskThread completes jobs in order and keeps the process alive until then', () => {
  expect(worker.held).toBe(false);
  submit('a', [write('abc'), write('X', 1)]);
  submit('b', []);
  expect([reported, handle.pending, worker.held]).toEqual([[], 2, true]);
  expect(worker.run()).toBe(1);
  expect([reported, handle.pending, worker.held, text()]).toEqual([['a', 'b'], 0, false, 'aXc']);
});

it('SharedDiskThread runs write, truncate, allocate, sync, unlink, rename and syncDir', () => {
  const other = disk.open(`${path}.gone`, { write: true, create: true });
  submit('all', [
    write('abcdef'),
    { kind: 'truncate', file, bytes: 3 },
    { kind: 'allocate', file, bytes: 5 },
    { kind: 'sync', file },
    { kind: 'unlink', path: `${path}.gone` },
    { kind: 'rename', from: path, to: `${path}.new` },
    { kind: 'syncDir', path: temp.dir },
  ]);
  worker.runAll();
  path += '.new';
  expect([reported, text(), disk.stat(other.path)]).toEqual([['all'], 'abc\0\0', undefined]);
  other.close();
});

it("SharedDiskThread reports a job's total sync time, or 0 if it has no sync", () => {
  const took: number[] = [];
  handle.submit([{ kind: 'sync', file }, write('a'), { kind: 'syncDir', path: temp.dir }], (_, ms) => took.push(ms));
  handle.submit([write('a')], (_, ms) => took.push(ms));
  let now = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => (now += 3));
  worker.runAll();
  expect(took).toEqual([6, 0]);
});

it('SharedDiskThread omits sync and syncDir with skipSyncs', () => {
  worker.close();
  make({ skipSyncs: true });
  submit('a', [
    { kind: 'sync', file: disk.open('/dev/null', { write: true }) },
    { kind: 'syncDir', path: `${path}/none` },
  ]);
  worker.runAll();
  expect(reported).toEqual(['a']);
});

describe('SharedDiskThread with a large job', () => {
  it('passes 600 operations through the ring buffer in batches before the next job', () => {
    submit(
      'long',
      Array.from({ length: 600 }, (_, i) => write(String(i % 10), i)),
    );
    submit('next', [write('x', 0)]);
    let runs = 0;
    while (worker.run() > 0) runs++;
    // Each batch has 255 operations, since one slot is reserved for the exit operation.
    expect([reported, runs, text()]).toEqual([['long', 'next'], 3, `x${'0123456789'.repeat(60).slice(1)}`]);
  });

  it('copies a large write through at most 16 reused buffers of 256 KiB', () => {
    const bytes = Buffer.alloc(9 * 2 ** 20, 'abcdefg');
    for (let round = 0; round < 2; round++) {
      submit('long', [{ kind: 'write', file, bytes, position: 0 }]);
      worker.runAll();
    }
    expect(reported).toEqual(['long', 'long']);
    expect(readFileSync(path).equals(bytes)).toBe(true);
    expect([worker.buffers.size <= 16, [...worker.buffers].every((b) => b.byteLength === 2 ** 18)]).toEqual([
      true,
      true,
    ]);
  });

  it('leaks no buffer when writes repeatedly exceed the buffer size', () => {
    const bytes = Buffer.alloc(2 ** 18 + 1, 'x');
    for (let round = 0; round < 20; round++) {
      submit(String(round), [{ kind: 'write', file, bytes, position: 0 }]);
      worker.runAll();
    }
    expect(reported).toHaveLength(20);
  });

  it('abandons the job after a failed write and still runs the next job', () => {
    const full = disk.open('/dev/full', { write: true });
    const bytes = Buffer.alloc(3 * 2 ** 20);
    submit('long', [{ kind: 'write', file: full, bytes, position: 0 }, write('behind')]);
    submit('next', [write('next')]);
    worker.runAll();
    expect([reported, text()]).toEqual([['long: write /dev/full: ENOSPC', 'next'], 'next']);
    full.close();
  });
});

it('SharedDiskThread writes from a SharedArrayBuffer without copying it', () => {
  const bytes = new Uint8Array(new SharedArrayBuffer(10), 2, 3);
  bytes.set(Buffer.from('xyz'));
  submit('a', [{ kind: 'write', file, bytes, position: 1 }]);
  submit('b', [{ kind: 'write', file, bytes, position: 4 }, write('')]);
  worker.runAll();
  expect([text(), [...worker.buffers]]).toEqual(['\0xyzxyz', [bytes.buffer]]);
});

it('SharedDiskThread writes the right bytes from 100 different shared buffers', () => {
  const ops = Array.from({ length: 100 }, (_, i): DiskOp => {
    const bytes = new Uint8Array(new SharedArrayBuffer(1));
    bytes[0] = i + 1;
    return { kind: 'write', file, bytes, position: i };
  });
  submit('a', ops);
  worker.runAll();
  submit('b', ops.toReversed());
  worker.runAll();
  expect([reported, [...readFileSync(path)]]).toEqual([['a', 'b'], Array.from({ length: 100 }, (_, i) => i + 1)]);
});

it('SharedDiskThread completes a queued write after its file is closed', () => {
  submit('a', [write('abc')]);
  file.close();
  worker.runAll();
  expect([reported, text()]).toEqual([['a'], 'abc']);
});

describe('SharedDiskThread with brief jobs', () => {
  const brief = (): DiskOp[] => [write('b'), { kind: 'sync', file }];
  /** The simulated duration of each sync. */
  let syncMs: number;
  /** Submits a small write and a sync with the `brief` flag. Returns whether they ran on the main thread. */
  const inPlace = async (): Promise<boolean> => {
    reported = [];
    submit('brief', brief(), true);
    expect([reported, handle.pending]).toEqual([[], 1]);
    await nextTurn();
    const atOnce = reported.length === 1;
    worker.runAll();
    expect([reported, handle.pending]).toEqual([['brief'], 0]);
    return atOnce;
  };
  const after = async (n: number, ms = syncMs): Promise<boolean> => {
    syncMs = ms;
    for (let i = 0; i < n; i++) expect(await inPlace()).toBe(false);
    syncMs = 0.25;
    return inPlace();
  };
  beforeEach(async () => {
    worker.close();
    make({ quickSyncMs: 0.5 });
    await nextTurn();
    syncMs = 0.25;
    let [now, calls] = [0, 0];
    // Each sync reads the clock before and after, so advance the time by `syncMs` on every second read.
    vi.spyOn(performance, 'now').mockImplementation(() => (now += ++calls % 2 === 0 ? syncMs : 1));
  });

  it('runs them on the main thread while syncs are fast', async () => {
    for (let i = 0; i < 40; i++) expect(await inPlace()).toBe(true);
  });

  it('moves them to the worker when the average sync is slow', async () => {
    syncMs = 1;
    const were: boolean[] = [];
    for (let i = 0; i < 40; i++) were.push(await inPlace());
    // With 1 ms syncs, the moving average (weight 1/32) exceeds the `quickSyncMs` limit of 0.5 ms after 22 syncs.
    expect(were).toEqual(were.map((_, i) => i < 22));
  });

  it('uses the worker 8 times longer each time a sync blocks the event loop', async () => {
    syncMs = 5.25;
    expect(await inPlace()).toBe(true);
    expect(await after(256, 0.25)).toBe(true);
    syncMs = 5.25;
    expect(await inPlace()).toBe(true);
    expect(await after(2048, 0.25)).toBe(true);
  });

  it('queues them behind pending jobs and reports their errors', async () => {
    submit('long', [write('a')]);
    submit('behind', brief(), true);
    await nextTurn();
    expect(reported).toEqual([]);
    worker.runAll();
    expect(reported).toEqual(['long', 'behind']);
    const full = disk.open('/dev/full', { write: true });
    submit('bad', [{ kind: 'write', file: full, bytes: Buffer.from('x'), position: 0 }, write('not')], true);
    await nextTurn();
    expect([reported[2], text()]).toEqual(['bad: write /dev/full: ENOSPC', 'b']);
    full.close();
  });
});

describe('SharedDiskThread termination', () => {
  it('stops the worker when the last handle is closed', () => {
    const second = shared.handle();
    handle.close();
    handle.close();
    worker.run();
    expect([ends, worker.ended]).toEqual([0, false]);
    second.close();
    worker.run();
    expect([ends, worker.ended]).toEqual([1, true]);
  });

  it('finishes pending jobs before it stops the worker', () => {
    submit('a', [write('a')]);
    handle.close();
    worker.run();
    expect([reported, ends, worker.ended]).toEqual([['a'], 1, false]);
    worker.run();
    expect(worker.ended).toBe(true);
    expect(() => submit('b', [])).toThrow('open thread');
  });

  it('fails jobs with EMFILE when the worker cannot start for lack of descriptors', () => {
    submit('a', [write('a')]);
    worker.emit('error', new Error('Worker initialization failure: EMFILE'));
    expect(reported).toEqual(['a: thread t: EMFILE']);
    handle.close();
  });

  it('fails pending and later jobs when the worker crashes', async () => {
    submit('done', [write('a')]);
    submit(
      'long',
      Array.from({ length: 300 }, () => write('b')),
    );
    submit('waiting', [write('c')]);
    worker.emit('error', new Error('out of memory'));
    worker.emit('exit', 1);
    const failed = (name: string): string => `${name}: thread t: EIO`;
    expect([reported, handle.pending, worker.held]).toEqual([['done', 'long', 'waiting'].map(failed), 0, false]);
    submit('late', [write('d')]);
    expect(reported.length).toBe(3);
    await new Promise((resolve) => setImmediate(resolve));
    expect([reported[3], handle.pending]).toEqual([failed('late'), 0]);
    handle.close();
  });
});
