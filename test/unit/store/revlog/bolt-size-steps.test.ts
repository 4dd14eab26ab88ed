// Tests the individual rules of the bbolt size estimate: the pages that rows and buckets take, and when the file grows.
import { describe, expect, it } from 'vitest';
import {
  BoltSizeEstimator,
  boltRowElementBytes,
  boltBucketEntryBytes,
  boltRowPageBytes,
} from '../../../../src/store/revlog/bolt-size.ts';

const page = 4096;
/** The number of bytes at which a page counts as full. */
const filled = 3690;
const pagesOf = (size: BoltSizeEstimator): [whole: number, inUse: number] => [
  size.sizeBytes / page,
  size.inUseBytes / page,
];

it.each([
  // A page fits ten rows of 367 bytes, nine of 368, or two of 1,835. Larger rows are stored in pairs, on as many pages
  // as they need.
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
  // A bucket of up to a quarter page is stored inline in the root.
  [1000, 0],
  [1001, 1],
  [filled, 1],
  // Multiple leaves also need one branch page per 110 leaves.
  [filled + 1, 3],
  [110 * filled, 111],
  [110 * filled + 1, 113],
])('BoltSizeEstimator counts a bucket of %i bytes as %i pages', (bytes, pages) => {
  const size = new BoltSizeEstimator(0, [], 0);
  size.changeEntry(3, bytes);
  // The two meta pages, the root and the freelist add four pages. A commit writes new copies of the last two.
  expect(pagesOf(size)).toEqual([Math.max(6, 4 + pages + 2), 4 + pages]);
  size.changeEntry(3, -bytes);
  expect([pagesOf(size), size.buckets]).toEqual([[6, 4], Array(9).fill(0)]);
});

describe('BoltSizeEstimator.commit', () => {
  it('grows the file by the pages written, unless enough pages are free', () => {
    const size = new BoltSizeEstimator(0, [], 0);
    const steps: [number, number][] = [];
    // The two large rows share a leaf. The third row joins that leaf, and the fourth causes a split.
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
    // A row of 15 pages (61,440 bytes) reuses free space if 15 pages are free. A row of 16 pages (65,536 bytes) does so
    // only if 32 are free.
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
