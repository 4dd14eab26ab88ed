import { expect, it } from 'vitest';
import { decodeIndexEntry, IndexEntryBatch } from '../../../../src/store/revlog/row-batch.ts';

const entry = { sub: 0, tombstone: false, segment: 1, offset: 64, size: 40, lease: 0n, version: 1, createRevision: 1 };

it('IndexEntryBatch sorts thousands of keys that are prefixes of one another', () => {
  const count = 6500;
  const batch = new IndexEntryBatch(64 * 1024 * 1024);
  for (let i = 0; i < count; i++) batch.add({ ...entry, key: Buffer.alloc(3 * (count - i), 'a'), main: 1 + i });
  batch.sort();
  const sorted: number[] = [];
  while (batch.next()) sorted.push(decodeIndexEntry(batch).key.length);
  expect(sorted).toEqual(Array.from({ length: count }, (_, i) => 3 * (i + 1)));
});

it('IndexEntryBatch sorts the versions of each key newest first', () => {
  const batch = new IndexEntryBatch(1024 * 1024);
  for (let main = 1; main <= 3000; main++)
    batch.add({ ...entry, key: Buffer.alloc(1 + ((main * 7) % 300), 'a'), main });
  batch.sort();
  const sorted: [number, number][] = [];
  while (batch.next()) sorted.push([decodeIndexEntry(batch).key.length, decodeIndexEntry(batch).main]);
  expect(sorted).toEqual([...sorted].sort((a, b) => a[0] - b[0] || b[1] - a[1]));
  expect(sorted.length).toBe(3000);
});
