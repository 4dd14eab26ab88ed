// Tests how DiskWorker executes its ring buffer: the order of operations, their results, and what it skips after a
// failure.
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import { afterEach, beforeEach, expect, it } from 'vitest';
import * as ring from '../../../../src/host/disk/disk-ring.ts';
import { DiskWorker } from '../../../../src/host/disk/disk-worker.ts';
import { scratch } from '../../../support/member.ts';

const temp = scratch();
const path = join(temp.dir, 'file');
let memory: SharedArrayBuffer;
let r: ring.DiskRing;
let port: MessageChannel;
let submitted: number;
let fd: number;

beforeEach(() => {
  memory = new SharedArrayBuffer(ring.diskRingBytes);
  r = ring.createDiskRingView(memory);
  port = new MessageChannel();
  submitted = 0;
  writeFileSync(path, 'abcdef');
  fd = openSync(path, 'r+');
});
afterEach(() => {
  closeSync(fd);
  port.port1.close();
});

interface Op {
  readonly code: number;
  readonly position?: number;
  readonly buffer?: readonly [slot: number, generation: number, offset: number, length: number];
  readonly last?: number;
  readonly fd?: number;
}
/** Writes operations into the next slots of the ring buffer, as the main thread does. */
function submit(...ops: Op[]): void {
  for (const op of ops) {
    const slot = submitted++ % ring.ringOpSlotCount;
    const [bufferSlot = 0, generation = 0, offset = 0, length = 0] = op.buffer ?? [];
    r.ops.set(
      [op.code, op.fd ?? fd, bufferSlot, generation, offset, length, 99, op.last ?? ring.opEndMarker.no],
      slot * ring.intsPerRingOp,
    );
    r.positions[slot] = op.position ?? 0;
    r.durations[slot] = -1;
  }
}
const tell = (message: ring.DiskRingMessage): void => port.port1.postMessage(message);
const share = (text: string, slot: number, generation: number): void => {
  const buffer = new SharedArrayBuffer(text.length);
  new Uint8Array(buffer).set(Buffer.from(text));
  tell({ buffer, slot, generation });
};
/** Appends an exit operation and runs the worker. @returns the result of each submitted operation */
function run(): number[] {
  const count = submitted;
  submit({ code: ring.diskOpCode.exit });
  Atomics.store(r.control, ring.submittedCounterIndex, submitted);
  new DiskWorker(memory, port.port2).run();
  return Array.from({ length: count }, (_, i) => r.ops[i * ring.intsPerRingOp + ring.opStatusField] as number);
}
const { ofJob, ofPart } = ring.opEndMarker;
const { write, sync, truncate, allocate, rename, unlink, syncDir, nothing } = ring.diskOpCode;
const text = (): string => readFileSync(path, 'utf8');
const messages = (): number => {
  let n = 0;
  while (receiveMessageOnPort(port.port1) !== undefined) n++;
  return n;
};

it('DiskWorker writes a slice of a shared buffer at the given file position', () => {
  share('0123456789', 3, 1);
  share('xyz', 4, 7);
  submit({ code: write, buffer: [3, 1, 2, 3], position: 1 }, { code: write, buffer: [4, 7, 0, 1], position: 5 });
  submit({ code: write, buffer: [3, 1, 9, 1], position: 8, last: ofJob });
  expect(run()).toEqual([0, 0, 0]);
  expect(text()).toBe('a234ex\0\x009');
});

it('DiskWorker uses the new buffer after a buffer slot is replaced', () => {
  share('old', 0, 1);
  share('new', 0, 2);
  submit({ code: write, buffer: [0, 1, 0, 3] }, { code: write, buffer: [0, 2, 0, 3], position: 3, last: ofJob });
  expect(run()).toEqual([0, 0]);
  expect(text()).toBe('oldnew');
});

it('DiskWorker syncs files and directories and records each duration', () => {
  tell({ paths: [temp.dir] });
  submit({ code: sync }, { code: syncDir }, { code: nothing, last: ofJob });
  expect(run()).toEqual([0, 0, 0]);
  const [file = -1, dir = -1, none] = r.durations;
  expect([file > 0, file < 60_000, dir > 0, dir < 60_000, none]).toEqual([true, true, true, true, -1]);
});

it('DiskWorker truncates a file and extends it with zeros on allocate', () => {
  submit({ code: truncate, position: 2 }, { code: allocate, position: 2.5 * 2 ** 20, last: ofJob });
  expect(run()).toEqual([0, 0]);
  const bytes = readFileSync(path);
  expect([bytes.length, bytes.toString('latin1', 0, 3), bytes.subarray(2).every((b) => b === 0)]).toEqual([
    2_621_440,
    'ab\0',
    true,
  ]);
});

it('DiskWorker leaves a file unchanged on allocate if it is already long enough', () => {
  submit({ code: allocate, position: 6 }, { code: allocate, position: 3, last: ofJob });
  expect(run()).toEqual([0, 0]);
  expect(text()).toBe('abcdef');
});

it('DiskWorker renames and unlinks the paths in the order they were sent', () => {
  const [from, to, gone] = ['from', 'to', 'gone'].map((name) => join(temp.dir, name)) as [string, string, string];
  for (const name of [from, gone]) writeFileSync(name, name);
  tell({ paths: [from, to] });
  tell({ paths: [gone] });
  submit({ code: rename }, { code: unlink, last: ofJob });
  expect(run()).toEqual([0, 0]);
  expect([existsSync(from), readFileSync(to, 'utf8'), existsSync(gone)]).toEqual([false, from, false]);
});

it('DiskWorker skips the rest of a job after a failure and runs the next job', () => {
  const [a, b] = [join(temp.dir, 'a'), join(temp.dir, 'b')];
  mkdirSync(a);
  const none = join(temp.dir, 'none');
  tell({ paths: [none] });
  share('skipped', 0, 1);
  tell({ paths: [a, none] });
  tell({ paths: [a, b] });
  submit(
    { code: unlink },
    { code: write, buffer: [0, 1, 0, 7] },
    { code: rename, last: ofPart },
    { code: truncate, last: ofJob },
  );
  submit({ code: rename }, { code: write, buffer: [0, 1, 0, 1], last: ofJob });
  const { ENOENT } = constants.errno;
  expect(run()).toEqual([-ENOENT, ring.opStatusSkipped, ring.opStatusSkipped, ring.opStatusSkipped, 0, 0]);
  expect([existsSync(b), text()]).toEqual([true, 'sbcdef']);
});

it('DiskWorker reports system errors by errno and other errors as EIO', () => {
  submit({ code: truncate, fd: -1, last: ofJob }, { code: truncate, fd: 1_000_000, last: ofJob });
  expect(run()).toEqual([-constants.errno.EIO, -constants.errno.EBADF]);
});

it('DiskWorker sends one wake-up message for several completed operations', () => {
  submit({ code: nothing, last: ofJob }, { code: nothing, last: ofPart }, { code: nothing, last: ofJob });
  run();
  expect([r.control[ring.completedCounterIndex], r.control[ring.wakePendingFlagIndex], messages()]).toEqual([3, 1, 1]);
});

it('DiskWorker completes a full ring buffer of operations', () => {
  const ops = ring.ringOpSlotCount - 1;
  for (let i = 0; i < ops; i++) submit({ code: nothing, last: ofJob });
  expect(run().every((status) => status === 0)).toBe(true);
  expect(r.control[ring.completedCounterIndex]).toBe(ops);
});
