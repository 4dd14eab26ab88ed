// The size model step by step, in pages: what a row and a bucket take, and when the file grows by a run of pages.
import { describe, expect, it } from 'vitest';
import {
  BoltSizeEstimator,
  boltRowElementBytes,
  boltBucketEntryBytes,
  boltRowPageBytes,
} from '../../../../src/store/revlog/bolt-size.ts';

const page = 4096;
/** A page is filled up to here. */
const filled = 3690;
const pagesOf = (size: BoltSizeEstimator): [whole: number, inUse: number] => [
  size.sizeBytes / page,
  size.inUseBytes / page,
];

it.each([
  // Ten fit, nine, two; then two on a run of one page, and of two.
  [367, filled / 10],
  [368, filled / 9],
  [1835, filled / 2],
  [1836, filled / 2],
  [2040, filled / 2],
  [2041, filled],
  [4088, filled],
  [4089, 1.5 * filled],
])('boltRowPageBytes charges a row of %i bytes its share of a bbolt page', (bytes, cost) =>
  expect(boltRowPageBytes(bytes)).toBe(cost),
);

it('bbolt size estimates include the 16-byte element header', () => {
  expect([boltBucketEntryBytes(Buffer.alloc(3), Buffer.alloc(4)), boltRowElementBytes(100)]).toEqual([23, 104]);
});

it.each([
  [0, 0],
  // A quarter of a page lies inside the root.
  [1000, 0],
  [1001, 1],
  [filled, 1],
  // Several leaves have a branch page above them for each 110.
  [filled + 1, 3],
  [110 * filled, 111],
  [110 * filled + 1, 113],
])('BoltSizeEstimator counts a bucket of %i bytes as %i pages', (bytes, pages) => {
  const size = new BoltSizeEstimator(0, [], 0);
  size.changeEntry(3, bytes);
  // Meta pages, root and freelist come on top; a commit writes the last two anew.
  expect(pagesOf(size)).toEqual([Math.max(6, 4 + pages + 2), 4 + pages]);
  size.changeEntry(3, -bytes);
  expect([pagesOf(size), size.buckets]).toEqual([[6, 4], Array(9).fill(0)]);
});

describe('BoltSizeEstimator.commit', () => {
  it('grows the file by the pages written, unless enough pages are free', () => {
    const size = new BoltSizeEstimator(0, [], 0);
    const steps: [number, number][] = [];
    // Two large rows lie together; the third row follows them on their run, and the fourth splits it off.
    for (const bytes of [10_000, 10_000, 50, 50]) {
      size.addRow(bytes);
      size.commit();
      steps.push(pagesOf(size));
    }
    expect(steps).toEqual([
      [10, 8],
      [15, 10],
      [15, 11],
      [20, 11],
    ]);
    size.commit();
    expect(pagesOf(size)).toEqual([20, 11]);
    size.defragment();
    expect(pagesOf(size)).toEqual([13, 11]);
    size.removeRow(10_000);
    size.removeRow(10_000);
    size.commit();
    expect(pagesOf(size)).toEqual([13, 4]);
  });

  it.each([
    // A run of fifteen pages takes fifteen free ones, one of sixteen twice as many.
    [19, 61_440, 23],
    [18, 61_440, 33],
    [36, 65_536, 36],
    [35, 65_536, 51],
  ])('takes a file of %i pages with a new row of %i bytes to %i pages', (before, bytes, after) => {
    const size = new BoltSizeEstimator(0, [], before);
    size.addRow(bytes);
    size.commit();
    expect(size.highWater).toBe(after);
  });
});
