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

it('joins bulk output into larger writes', async () => {
  expect(await measureWrites('bulk', records)).toEqual([1500, 6000]);
});
