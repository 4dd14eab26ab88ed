import fs from 'node:fs';
import { expect, it } from 'vitest';
import { type WriteMode, WriteQueue } from '../../../../src/commands/process/write-queue.ts';
import { stubModule } from '../../../support/stub-module.ts';

/** Pushes `items` through a WriteQueue, and returns the size in bytes of each resulting `fs.write` call. */
async function measureWrites(mode: WriteMode, items: readonly string[]): Promise<number[]> {
  const writes: Uint8Array[] = [];
  const write = (_fd: number, bytes: Uint8Array, done: () => void): void => {
    writes.push(bytes);
    setImmediate(done, null, bytes.length);
  };
  const restore = stubModule(fs, { write: write as never });
  const queue = new WriteQueue(1, mode, () => {});
  for (const item of items) queue.push(Buffer.from(item));
  await queue.waitUntilAtMost(0).finally(restore);
  expect(String(Buffer.concat(writes))).toBe(items.join(''));
  return writes.map(({ length }) => length);
}

const line = (bytes: number): string => '\n'.padStart(bytes, 'x');
const records = Array<string>(5).fill(line(500) + line(1000));

it('joins whole records only up to the size of an atomic pipe write', async () => {
  expect(await measureWrites('records', records)).toEqual([1500, 3000, 3000]);
});

it('writes a large record of several lines at once', async () => {
  expect(await measureWrites('records', [line(1), line(2000).repeat(3), line(2)])).toEqual([1, 6000, 2]);
});

it('writes directly while a pipe has room, and keeps the order when it fills up', async () => {
  const writes: string[] = [];
  let output = '';
  const record = (how: string, bytes: Uint8Array): number => {
    writes.push(`${how} ${bytes.length}`);
    output += String(bytes);
    return bytes.length;
  };
  const room = [4096, 0, 4096, 4096];
  const writeSync = (_fd: number, bytes: Uint8Array): number => {
    const free = room.shift();
    if (free === 0) throw Object.assign(new Error('full'), { code: 'EAGAIN' });
    return record('direct', bytes.subarray(0, free));
  };
  const write = (_fd: number, bytes: Uint8Array, done: () => void): unknown =>
    setImmediate(done, null, record('thread', bytes));
  const restore = stubModule(fs, { write: write as never, writeSync: writeSync as never });
  const queue = new WriteQueue(1, 'records', () => {}, { nonBlockingFd: 9 });
  const items = [2000, 2000, 3000, 5000, 10].map(line);
  for (const item of items) queue.push(Buffer.from(item));
  await queue.waitUntilAtMost(0).finally(restore);
  expect(writes).toEqual(['direct 4000', 'thread 3000', 'direct 4096', 'thread 904', 'direct 10']);
  expect(output).toBe(items.join(''));
});

it('joins bulk output into larger writes', async () => {
  expect(await measureWrites('bulk', records)).toEqual([1500, 6000]);
});
