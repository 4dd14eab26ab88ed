// Tests which changes to a transferred segment file its checksum detects.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { createFileChecksum } from '../../../../../src/server/peer/snapshot/file-checksum.ts';

const segment = '000000001-000000001-0000.seg';

function record(crc: number, length: number): Buffer {
  const bytes = Buffer.alloc(Math.max(12, length), 0xab);
  bytes.writeUInt32LE(crc, 0);
  bytes.writeUInt32LE(length, 4);
  return bytes;
}

function sumOf(records: readonly Buffer[], nextChunk: () => number = () => Infinity, name = segment): number {
  const bytes = Buffer.concat(records);
  const checksum = createFileChecksum(name);
  for (let at = 0, n = nextChunk(); at < bytes.length; at += n, n = nextChunk())
    checksum.push(bytes.subarray(at, at + n));
  return checksum.value;
}

const [a, b, c] = [record(0xdeadbeef, 12), record(7, 300), record(0, 41)];

it.each([segment, 'index.ckpt'])('createFileChecksum gives the same result for %s with any chunk sizes', (name) => {
  const random = new SeededRandom(1);
  const records = [a, b, c, b, a, a];
  const sums = Array.from({ length: 200 }, (_, i) => sumOf(records, () => random.u32() % (i + 2), name));
  expect(new Set(sums)).toEqual(new Set([sumOf(records, undefined, name)]));
});

it('createFileChecksum detects swapped, lost, repeated and replaced records', () => {
  const lists = [[a, b, c], [b, a, c], [a, c, b], [a, b], [a, b, c, c], [a, record(8, 300), c], [c], [c, c], []];
  expect(new Set(lists.map((list) => sumOf(list))).size).toBe(lists.length);
});

it('createFileChecksum still covers the data after an invalid record length', () => {
  expect(sumOf([record(1, 0), a])).not.toBe(sumOf([record(1, 0), b]));
});
