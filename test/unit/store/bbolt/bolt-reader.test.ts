// Tests BoltReader on hand-built pages with one defect each: the error, and what is still read if corruption is
// skipped.
import { describe, expect, it } from 'vitest';
import { encodeKeyValue, encodeTombstone } from '../../../../src/server/mvcc/key-value.ts';
import { type BoltFormatError, BoltReader } from '../../../../src/store/bbolt/bolt-reader.ts';
import { BoltStore } from '../../../../src/store/bbolt/bolt-store.ts';
import { encodeBoltMetaPage, writeBoltPageHeader } from '../../../../src/store/bbolt/format.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import { diskFile } from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

interface Entry {
  readonly key: string | Buffer;
  readonly value?: string | Buffer;
  readonly flags?: number;
}
const [leafFlag, branchFlag] = [2, 1];

/** Builds a leaf page of `bytes` bytes. */
function leaf(id: number, entries: readonly Entry[], bytes = 4096): Buffer {
  const b = Buffer.alloc(bytes);
  writeBoltPageHeader(b, 0, { id, flags: leafFlag, count: entries.length, overflow: Math.max(0, bytes / 4096 - 1) });
  let data = 16 + 16 * entries.length;
  for (const [i, { key, value = '', flags = 0 }] of entries.entries()) {
    const at = 16 + 16 * i;
    const [k, v] = [Buffer.from(key), Buffer.from(value)];
    for (const [n, field] of [flags, data - at, k.length, v.length].entries()) b.writeUInt32LE(field, at + 4 * n);
    data += k.copy(b, data);
    data += v.copy(b, data);
  }
  return b;
}

function branch(id: number, children: readonly (readonly [key: string, page: number])[]): Buffer {
  const b = Buffer.alloc(4096);
  writeBoltPageHeader(b, 0, { id, flags: branchFlag, count: children.length, overflow: 0 });
  let data = 16 + 16 * children.length;
  for (const [i, [key, page]] of children.entries()) {
    const at = 16 + 16 * i;
    for (const [n, field] of [data - at, key.length, page].entries()) b.writeUInt32LE(field, at + 4 * n);
    data += b.latin1Write(key, data);
  }
  return b;
}

/** Builds the entry for a bucket with the given root page. */
function bucket(name: string, page: number): Entry {
  const value = Buffer.alloc(16);
  value.writeUInt32LE(page, 0);
  return { key: name, value, flags: 1 };
}

/** Builds a file with the root on page 2, followed by `pages`. By default, the root has the bucket `auth` on page 3. */
function fileOf(pages: readonly Buffer[], root = leaf(2, [bucket('auth', 3)])): Buffer {
  const body = Buffer.concat([root, ...pages]);
  const meta = { pageBytes: 4096, root: 2, pages: 2 + body.length / 4096, txid: 1n };
  return Buffer.concat([encodeBoltMetaPage(0, meta), encodeBoltMetaPage(1, meta), body]);
}
const patched = (page: Buffer, write: (b: Buffer) => void): Buffer => (write(page), page);

function keysOf(file: Buffer, onDamage?: (error: BoltFormatError) => void): string[] {
  const cursor = new BoltReader(diskFile(file, '/some.db'), { onCorruption: onDamage }).cursor('auth');
  const keys: string[] = [];
  while (cursor?.next() === true) keys.push(Buffer.from(cursor.key).toString());
  return keys;
}

const abc = [{ key: 'a', value: '1' }, { key: 'b' }, { key: 'c', value: '3' }];
const twoLeaves = (...children: (readonly [string, number])[]): Buffer[] => [
  branch(3, children),
  leaf(4, abc),
  leaf(5, [{ key: 'm' }, { key: 'n' }]),
];

/** Matches the error for a corrupt page. `values` lists further numbers that its message must contain. */
const atPage = (page: number, reason: string, ...values: number[]): Error =>
  expect.objectContaining({
    page,
    reason,
    message: expect.stringMatching(
      new RegExp(`^/some.db: page ${page}: ${values.map((n) => `.*\\b${n}\\b`).join('')}`),
    ) as string,
  });

describe('BoltReader page validation', () => {
  it.each<[string, Buffer[], Error, string[]]>([
    ['has the wrong page ID', [patched(leaf(3, abc), (b) => (b[0] = 4))], atPage(3, 'pageIdMismatch', 4), []],
    [
      'runs beyond the file',
      [patched(leaf(3, abc), (b) => (b[12] = 1))],
      atPage(3, 'pageOverflowOutOfRange', 1, 4),
      [],
    ],
    [
      'is neither a branch nor a leaf',
      [patched(leaf(3, abc), (b) => (b[8] = 4))],
      atPage(3, 'unexpectedPageKind', 4),
      [],
    ],
    [
      'has more entries than fit',
      [patched(leaf(3, abc), (b) => b.writeUInt16LE(256, 10))],
      atPage(3, 'tooManyEntries', 256),
      [],
    ],
    ['is a branch without children', [branch(3, [])], atPage(3, 'emptyBranch'), []],
    [
      'has a key beyond its end',
      [patched(leaf(3, abc), (b) => b.writeUInt32LE(4096, 16 + 24))],
      atPage(3, 'entryBeyondPage'),
      ['a', 'c'],
    ],
    [
      'has a value beyond its end',
      [patched(leaf(3, abc), (b) => b.writeUInt32LE(4096, 16 + 28))],
      atPage(3, 'entryBeyondPage'),
      ['a', 'c'],
    ],
    [
      'has a key that overlaps its element headers',
      [patched(leaf(3, abc), (b) => b.writeUInt32LE(47, 16 + 4))],
      atPage(3, 'entryBeyondPage'),
      ['b', 'c'],
    ],
    [
      'has a bucket among its entries',
      [leaf(3, [{ key: 'a' }, { key: 'b', flags: 1 }, { key: 'c' }])],
      atPage(3, 'unexpectedEntryKind', 1),
      ['a', 'c'],
    ],
    ['has a key twice', [leaf(3, [{ key: 'a' }, { key: 'a' }, { key: 'c' }])], atPage(3, 'keysOutOfOrder'), ['a', 'c']],
    [
      'has a key that is shorter than the one before',
      [leaf(3, [{ key: 'ab' }, { key: 'a' }, { key: 'b' }])],
      atPage(3, 'keysOutOfOrder'),
      ['a', 'b'],
    ],
    [
      'has a key that is too low',
      [leaf(3, [{ key: 'b' }, { key: 'c' }, { key: 'a' }, { key: 'd' }])],
      atPage(3, 'keysOutOfOrder'),
      ['b', 'c', 'd'],
    ],
    [
      'has a key that is too high',
      [leaf(3, [{ key: 'a' }, { key: 'x' }, { key: 'c' }, { key: 'd' }])],
      atPage(3, 'keysOutOfOrder'),
      ['a', 'c', 'd'],
    ],
    [
      'starts below the separator key of its parent',
      twoLeaves(['b', 4], ['m', 5]),
      atPage(4, 'keyBelowSeparator'),
      ['m', 'n'],
    ],
    ['has children out of order', twoLeaves(['m', 5], ['a', 4]), atPage(3, 'keysOutOfOrder'), ['m', 'n']],
    [
      'has a child twice',
      twoLeaves(['a', 4], ['d', 4], ['m', 5]),
      atPage(4, 'pageReferencedTwice'),
      ['a', 'b', 'c', 'm', 'n'],
    ],
    ['has a child before the first page', twoLeaves(['a', 1], ['m', 5]), atPage(1, 'pageOutOfRange', 6), ['m', 'n']],
    ['has a child after the last page', twoLeaves(['a', 4], ['m', 6]), atPage(6, 'pageOutOfRange', 6), ['a', 'b', 'c']],
    [
      'has a branch element beyond its end',
      [patched(twoLeaves(['a', 4], ['m', 5])[0] as Buffer, (b) => b.writeUInt32LE(5000, 16)), ...twoLeaves().slice(1)],
      atPage(3, 'entryBeyondPage'),
      ['m', 'n'],
    ],
    [
      'has a child whose first key lies beyond it',
      [
        branch(3, [
          ['a', 4],
          ['m', 5],
        ]),
        patched(leaf(4, abc), (b) => b.writeUInt32LE(5000, 24)),
        leaf(5, [{ key: 'm' }]),
      ],
      atPage(4, 'keyBelowSeparator'),
      ['m'],
    ],
  ])('reports a page that %s', (_name, pages, expected, rest) => {
    expect(() => keysOf(fileOf(pages))).toThrow(expected);
    const reported: BoltFormatError[] = [];
    expect(keysOf(fileOf(pages), (error) => reported.push(error))).toEqual(rest);
    expect(reported).toEqual([expected]);
  });

  it("accepts full pages, overflow pages and keys above the parent's separator", () => {
    const full = leaf(3, [{ key: 'a', value: Buffer.alloc(4096 - 16 - 32 - 2) }, { key: 'b' }]);
    expect(keysOf(fileOf([full]))).toEqual(['a', 'b']);
    expect(
      keysOf(
        fileOf([
          leaf(3, Array.from({ length: 255 }, (_, i) => ({ key: i === 0 ? '' : String.fromCharCode(i) })).slice(0, 1)),
        ]),
      ),
    ).toEqual(['']);
    expect(keysOf(fileOf(twoLeaves(['', 4], ['d', 5])))).toEqual(['a', 'b', 'c', 'm', 'n']);
    const long = leaf(3, [{ key: 'a', value: Buffer.alloc(9000, 7) }, { key: 'b' }], 3 * 4096);
    expect(keysOf(fileOf([long]))).toEqual(['a', 'b']);
  });

  it('rejects a tree deeper than 64 levels', () => {
    const chain = (levels: number): Buffer[] => [
      ...Array.from({ length: levels - 1 }, (_, i) => branch(3 + i, [['a', 4 + i]])),
      leaf(2 + levels, abc),
    ];
    expect(keysOf(fileOf(chain(64)))).toEqual(['a', 'b', 'c']);
    expect(() => keysOf(fileOf(chain(65)))).toThrow(atPage(67, 'treeTooDeep'));
  });
});

describe('BoltReader buckets', () => {
  const inline = (page: Buffer): Entry => ({ key: 'auth', value: Buffer.concat([Buffer.alloc(16), page]), flags: 1 });

  it('reads both inline buckets and buckets with their own pages', () => {
    expect(keysOf(fileOf([], leaf(2, [inline(leaf(0, abc, 100))])))).toEqual(['a', 'b', 'c']);
    const reader = new BoltReader(diskFile(fileOf([leaf(3, abc)])));
    expect([reader.buckets, reader.sizeBytes]).toEqual([['auth'], 4 * 4096]);
    expect(reader.cursor('key')).toBeUndefined();
    expect(
      new BoltStore(new BoltReader(diskFile(fileOf([leaf(3, [])], leaf(2, [bucket('auth', 3), bucket('keys', 3)])))))
        .unknownBuckets,
    ).toEqual(['keys']);
  });

  it.each([
    ['a bucket without a header', { key: 'auth', value: Buffer.alloc(15), flags: 1 }, atPage(2, 'bucketHeaderMissing')],
    [
      'a root entry that is not a bucket',
      { key: 'auth', value: Buffer.alloc(16) },
      atPage(2, 'unexpectedEntryKind', 0),
    ],
    ['a truncated inline bucket', inline(Buffer.alloc(15)), atPage(0, 'inlineBucketTooShort')],
    [
      'an inline bucket with child pages',
      inline(patched(branch(0, [['a', 2]]), () => undefined).subarray(0, 64)),
      atPage(0, 'unexpectedPageKind', 1),
    ],
  ])('rejects %s', (_name, entry, what) => {
    expect(() => keysOf(fileOf([], leaf(2, [entry])))).toThrow(what);
  });
});

describe('BoltReader meta pages', () => {
  const metaOf = (pageBytes: number, txid: bigint): Buffer =>
    encodeBoltMetaPage(0, { pageBytes, root: 2, pages: 3, txid });
  function fileWith(pageBytes: number, metas: readonly Buffer[]): Buffer {
    const root = Buffer.alloc(pageBytes);
    writeBoltPageHeader(root, 0, { id: 2, flags: leafFlag, count: 0, overflow: 0 });
    return Buffer.concat([...metas, root]);
  }
  const damaged = (b: Buffer): Buffer => patched(b, () => (b[16 + 20] = 1));

  it.each([1024, 4096, 65_536])(
    'picks the newest valid one at page size %d, even if the first is corrupt',
    (pageBytes) => {
      const [old, newer] = [metaOf(pageBytes, 4n), metaOf(pageBytes, 5n)];
      for (const metas of [
        [old, newer],
        [newer, old],
        [damaged(metaOf(pageBytes, 9n)), newer],
        [newer, damaged(metaOf(pageBytes, 9n))],
      ])
        expect(new BoltReader(diskFile(fileWith(pageBytes, metas))).meta).toEqual({
          pageBytes,
          root: 2,
          pages: 3,
          txid: 5n,
        });
    },
  );

  it('reports the reason when neither is valid', () => {
    const version = metaOf(4096, 1n);
    version[20] = 3;
    const both = (meta: Buffer): Buffer => fileWith(4096, [meta, meta]);
    const problems = [damaged(metaOf(4096, 1n)), version, Buffer.alloc(4096)].map((meta) => {
      try {
        return String(new BoltReader(diskFile(both(meta))));
      } catch (error) {
        return (error as Error).message;
      }
    });
    expect(problems).toEqual(['/db: wrong checksum', '/db: unknown version', '/db: not a bbolt file']);
    for (const size of [512, 131_072, 4097])
      expect(() => new BoltReader(diskFile(fileWith(size, [metaOf(size, 1n), metaOf(size, 1n)])))).toThrow(
        withReason('noValidMetaPage', size),
      );
  });
});

describe('BoltStore rows', () => {
  const kv = (key: string): Buffer => Buffer.from(encodeKeyValue(Buffer.from(key), 2, 2, 1, Buffer.from('v'), 0n));
  const gone = Buffer.from(encodeTombstone(Buffer.from('a')));
  const mark = (key: Buffer): Buffer => Buffer.concat([key, Buffer.from('t')]);
  const good = [
    { key: encodeRevisionKey(2, 0), value: kv('a') },
    { key: mark(encodeRevisionKey(3, 1)), value: gone },
  ];

  const intact = { key: encodeRevisionKey(2 ** 47, 2 ** 32 - 2), value: kv('b') };
  it.each<[string, Entry, Error, Entry[]]>([
    [
      'is not a valid revision',
      { key: Buffer.alloc(17, 1), value: kv('a') },
      withReason('invalidRevisionKey', '01'.repeat(17)),
      [],
    ],
    [
      'has a revision of 49 bits',
      { key: encodeRevisionKey(2 ** 48, 0), value: kv('a') },
      withReason('revisionOutOfSequence', `${2 ** 48}.0`, '3.1'),
      [],
    ],
    [
      'has an out-of-range sub revision',
      { key: encodeRevisionKey(4, 2 ** 32 - 1), value: kv('a') },
      withReason('revisionOutOfSequence', `4.${2 ** 32 - 1}`, '3.1'),
      [intact],
    ],
    [
      'is not a valid key-value record',
      { key: encodeRevisionKey(4, 0), value: 'x' },
      withReason('invalidKeyValue', '4.0'),
      [intact],
    ],
    [
      'is a tombstone with a value',
      { key: mark(encodeRevisionKey(4, 0)), value: kv('a') },
      withReason('invalidKeyValue', '4.0'),
      [intact],
    ],
  ])('reports a row that %s, and skips it when salvaging', (_name, entry, what, behind) => {
    const file = fileOf([leaf(3, [...good, entry, ...behind])], leaf(2, [bucket('key', 3)]));
    const read = (onDamage?: (error: BoltFormatError) => void): string[] => {
      const rows = new BoltStore(new BoltReader(diskFile(file), { onCorruption: onDamage })).rows();
      const seen: string[] = [];
      for (let row = rows.next(); row !== undefined; row = rows.next())
        seen.push(`${row.main}.${row.sub}${row.tombstone ? 't' : ''}`);
      return seen;
    };
    expect(() => read()).toThrow(what);
    const reported: BoltFormatError[] = [];
    expect(read((error) => reported.push(error))).toEqual([
      '2.0',
      '3.1t',
      ...behind.map(() => `${2 ** 47}.${2 ** 32 - 2}`),
    ]);
    expect(reported).toEqual([what]);
  });

  it('rejects revision 1.0 and lower as the first row', () => {
    const rowsOf = (main: number, sub: number): unknown => {
      const file = fileOf(
        [leaf(3, [{ key: encodeRevisionKey(main, sub), value: kv('a') }])],
        leaf(2, [bucket('key', 3)]),
      );
      return new BoltStore(new BoltReader(diskFile(file))).rows().next();
    };
    expect(rowsOf(1, 1)).toMatchObject({ main: 1, sub: 1, tombstone: false });
    expect(() => rowsOf(1, 0)).toThrow(withReason('revisionOutOfSequence', 'revision 1.0'));
    expect(() => rowsOf(0, 5)).toThrow(withReason('revisionOutOfSequence', '0.5', '1.0'));
  });
});

it('BoltReader reads consecutive pages in batches without rereading them', () => {
  const pages = 600;
  const children = Array.from({ length: 150 }, (_, i) => [String(i).padStart(4, '0'), 4 + 4 * i] as const);
  const leaves = children.map(([key, page]) => leaf(page, [{ key }], 4 * 4096));
  const file = fileOf([branch(3, children), ...leaves]);
  let reads = 0;
  let bytes = 0;
  const plain = diskFile(file);
  const counting = {
    ...plain,
    read(into: Uint8Array, position: number): number {
      reads++;
      bytes += into.length;
      return plain.read(into, position);
    },
  };
  const cursor = new BoltReader(counting).cursor('auth');
  for (const [key] of children)
    expect([cursor?.next(), Buffer.from(cursor?.key ?? '').toString()]).toEqual([true, key]);
  expect(cursor?.next()).toBe(false);
  expect(reads).toBeLessThan(pages / 20);
  expect(bytes).toBeLessThan(1.1 * file.length);
});
