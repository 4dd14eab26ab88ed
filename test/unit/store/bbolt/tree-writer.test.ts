// Tests leaf pages, branch pages and inline buckets that are exactly full, or one byte over.
import { expect, it } from 'vitest';
import { boltPageBytes, BoltPageFlag } from '../../../../src/store/bbolt/format.ts';
import { type BoltBucketRoot, BoltTreeWriter } from '../../../../src/store/bbolt/tree-writer.ts';

interface Run {
  readonly kind: 'leaf' | 'branch';
  readonly count: number;
  readonly pages: number;
}

/**
 * Writes a tree from [key length, value length] entries. Returns its root and, in `runs`, the kind, entry count and
 * page count of each node.
 */
function treeOf(
  entries: readonly (readonly [key: number, value: number])[],
  inline = false,
): { runs: Run[]; root: BoltBucketRoot } {
  const written: Buffer[] = [];
  const counted: number[] = [];
  let next = 2;
  const copying = new BoltTreeWriter(
    {
      take: (pages) => ((next += pages), next - pages),
      memory: (pages) => (written.push(Buffer.alloc(pages * boltPageBytes)), written.at(-1)),
    },
    { copying: true },
  );
  const counting = new BoltTreeWriter(
    { take: (pages) => counted.push(pages), memory: () => undefined },
    { copying: false },
  );
  for (const [i, [keyBytes, valueBytes]] of entries.entries()) {
    const key = Buffer.alloc(keyBytes);
    key.writeUInt32BE(i);
    copying.add(key, keyBytes, Buffer.alloc(valueBytes, 1));
    counting.count(keyBytes, valueBytes);
  }
  const root = copying.finish(inline);
  counting.finish(inline);
  const runs = written.map((b): Run => {
    expect(b.readUInt32LE(12)).toBe(b.length / boltPageBytes - 1);
    return {
      kind: b.readUInt16LE(8) === BoltPageFlag.leaf ? 'leaf' : 'branch',
      count: b.readUInt16LE(10),
      pages: b.length / boltPageBytes,
    };
  });
  // The counting pass and the writing pass must produce the same page layout.
  expect(counted).toEqual(runs.map((run) => run.pages));
  return { runs, root };
}

const many = (n: number, key: number, value: number): (readonly [number, number])[] =>
  Array.from({ length: n }, () => [key, value]);
const leaf = (count: number, pages = 1): Run => ({ kind: 'leaf', count, pages });
const branch = (count: number, pages = 1): Run => ({ kind: 'branch', count, pages });

it.each<[string, readonly (readonly [number, number])[], Run[]]>([
  // A 4096-byte page has a 16-byte header, and each entry takes 16 bytes in addition to its key and value.
  ['entries that fill a page', many(15, 16, 240), [leaf(15)]],
  ['one entry more than fits a page', many(16, 16, 240), [leaf(15), leaf(1), branch(2)]],
  ['entries that exceed a page by one byte', [...many(14, 16, 240), [16, 241]], [leaf(14), leaf(1), branch(2)]],
  ['a single entry that fills a page', [[16, 4048]], [leaf(1)]],
  ['a single entry one byte larger than a page', [[16, 4049]], [leaf(1, 2)]],
  [
    'an entry that fills two pages, followed by another',
    [
      [16, 8144],
      [16, 0],
    ],
    [leaf(1, 2), leaf(1), branch(2)],
  ],
  [
    'an entry that shares its overflow page with the next',
    [
      [16, 8112],
      [16, 0],
    ],
    [leaf(2, 2)],
  ],
  ['nothing', [], [leaf(0)]],
])('BoltTreeWriter lays out pages for %s', (_, entries, runs) => expect(treeOf(entries).runs).toEqual(runs));

it.each<[number, number, number, Run[]]>([
  // Each leaf holds one entry, and fifteen of their keys exactly fill a branch page.
  [15, 256, 3500, [branch(15)]],
  [16, 256, 3500, [branch(14), branch(2), branch(2)]],
  [17, 256, 3500, [branch(15), branch(2), branch(2)]],
  [30, 256, 3500, [branch(15), branch(15), branch(2)]],
  [31, 256, 3500, [branch(15), branch(14), branch(2), branch(3)]],
  // With 257-byte keys, fifteen keys no longer fit on one branch page.
  [15, 257, 3500, [branch(13), branch(2), branch(2)]],
  // With long keys, a branch still takes up to four children, using overflow pages.
  [4, 2000, 2000, [branch(4, 2)]],
  [5, 2000, 2000, [branch(3, 2), branch(2), branch(2)]],
  [6, 2000, 2000, [branch(4, 2), branch(2), branch(2)]],
])('BoltTreeWriter builds branch pages for %i leaves with keys of %i bytes', (n, key, value, branches) => {
  const { runs } = treeOf(many(n, key, value));
  expect(runs.filter((run) => run.kind === 'leaf')).toEqual(many(n, 0, 0).map(() => leaf(1)));
  expect(runs.filter((run) => run.kind === 'branch')).toEqual(branches);
});

it('BoltTreeWriter inlines a bucket of up to a quarter page when inlining is allowed', () => {
  const sizeOf = ({ root }: ReturnType<typeof treeOf>): number | undefined =>
    'inline' in root ? root.inline.length : undefined;
  // The size includes a 16-byte bucket header on top of the quarter page.
  expect(sizeOf(treeOf([[16, 976]], true))).toBe(1040);
  expect(sizeOf(treeOf([[16, 977]], true))).toBeUndefined();
  expect(sizeOf(treeOf([[16, 976]]))).toBeUndefined();
  expect(sizeOf(treeOf([], true))).toBe(32);
  // A bucket that has already filled a leaf is not inlined, however small its last leaf is.
  const { runs, root } = treeOf(many(16, 16, 240), true);
  expect([runs.length, root]).toEqual([3, { page: 4 }]);
});
