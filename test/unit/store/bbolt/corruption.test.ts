// Tests that reading a corrupt bbolt file either returns well-formed content or throws an error that names the file.
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { encodeKeyValue, encodeTombstone } from '../../../../src/server/mvcc/key-value.ts';
import { BoltFormatError, BoltReader } from '../../../../src/store/bbolt/bolt-reader.ts';
import { isEncodedKeyValue } from '../../../../src/store/bbolt/bolt-store.ts';
import {
  boltElementHeaderBytes,
  encodeBoltMetaPage,
  boltPageBytes,
  BoltPageFlag,
  boltPageHeaderBytes,
} from '../../../../src/store/bbolt/format.ts';
import { encodeRevisionKey, parseRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import { randomBelow, readBoltContent, diskFile, buildBoltFile, randomBytes, randomContent } from './harness.ts';

/** Reads the whole file. Returns undefined on success, and otherwise the error, which must be a BoltFormatError. */
function problemOf(file: Buffer, bytes?: number): BoltFormatError | undefined {
  try {
    readBoltContent(diskFile(file, '/some.db'), bytes);
    return undefined;
  } catch (error) {
    if (!(error instanceof BoltFormatError)) throw error;
    expect(error.message).toContain('/some.db');
    return error;
  }
}

describe('reading a corrupt bbolt file', () => {
  it('throws only BoltFormatError when bits are flipped', async () => {
    const random = new SeededRandom(1);
    let refused = 0;
    for (const rows of [3, 40, 400]) {
      const file = await buildBoltFile(randomContent(random, rows));
      for (let i = 0; i < 250; i++) {
        const damaged = Buffer.from(file);
        const flips = 1 + randomBelow(random, 3);
        for (let k = 0; k < flips; k++) {
          // Half of the flips hit page headers and element tables, where they break the structure.
          const page = randomBelow(random, file.length / boltPageBytes) * boltPageBytes;
          const at =
            page + (randomBelow(random, 2) === 0 ? randomBelow(random, 200) : randomBelow(random, boltPageBytes));
          damaged[at] = (damaged[at] as number) ^ (1 << randomBelow(random, 8));
        }
        if (problemOf(damaged) !== undefined) refused++;
      }
    }
    expect(refused).toBeGreaterThan(100);
  });

  it('throws only BoltFormatError when pages are random or swapped', async () => {
    const random = new SeededRandom(2);
    const file = await buildBoltFile(randomContent(random, 500));
    const pages = file.length / boltPageBytes;
    for (let i = 0; i < 200; i++) {
      const damaged = Buffer.from(file);
      const page = 2 + randomBelow(random, pages - 2);
      if (randomBelow(random, 2) === 0) randomBytes(random, boltPageBytes).copy(damaged, page * boltPageBytes);
      else {
        const other = 2 + randomBelow(random, pages - 2);
        file.copy(damaged, page * boltPageBytes, other * boltPageBytes, (other + 1) * boltPageBytes);
        // Give the copied page the right ID, so that only the tree traversal can detect it.
        damaged.writeUInt32LE(page, page * boltPageBytes);
      }
      problemOf(damaged);
    }
  });

  it('rejects a file truncated at any length', async () => {
    const file = await buildBoltFile(randomContent(new SeededRandom(3), 200));
    for (let bytes = 0; bytes < file.length; bytes += 1 + Math.floor(bytes / 7)) {
      const problem = problemOf(file.subarray(0, bytes));
      expect(problem, `${bytes} bytes`).toBeDefined();
    }
    expect(problemOf(file.subarray(0, file.length - 1))?.message).toContain('truncated');
    // With an explicit length, trailing bytes such as a digest are ignored.
    expect(problemOf(Buffer.concat([file, Buffer.alloc(32)]), file.length)).toBeUndefined();
    expect(problemOf(file, file.length - 1)?.message).toContain('truncated');
  });

  it('rejects a file that is not in bbolt format', () => {
    expect(problemOf(Buffer.alloc(0))?.message).toContain('not a bbolt file');
    expect(problemOf(Buffer.from('this is not a database'))?.message).toContain('not a bbolt file');
    expect(problemOf(Buffer.alloc(100_000))?.message).toContain('not a bbolt file');
    expect(problemOf(randomBytes(new SeededRandom(1), 100_000))?.message).toContain('not a bbolt file');
  });

  it('rejects cyclic and out-of-range page references', () => {
    const branch = (id: number, child: number): Buffer => {
      const b = Buffer.alloc(boltPageBytes);
      b.writeUInt32LE(id, 0);
      b.writeUInt16LE(BoltPageFlag.branch, 8);
      b.writeUInt16LE(1, 10);
      b.writeUInt32LE(boltElementHeaderBytes, boltPageHeaderBytes);
      b.writeUInt32LE(child, boltPageHeaderBytes + 8);
      return b;
    };
    const meta = { pageBytes: boltPageBytes, root: 2, pages: 4, txid: 1n };
    const circle = Buffer.concat([
      encodeBoltMetaPage(0, meta),
      encodeBoltMetaPage(1, meta),
      branch(2, 3),
      branch(3, 2),
    ]);
    expect(problemOf(circle)?.message).toContain('is referenced twice');
    const far = Buffer.concat([encodeBoltMetaPage(0, meta), encodeBoltMetaPage(1, meta), branch(2, 77), branch(3, 2)]);
    expect(problemOf(far)?.message).toContain('outside');
  });

  it('rejects meta pages with an impossible root or page count', () => {
    for (const meta of [
      { pageBytes: boltPageBytes, root: 1, pages: 4, txid: 1n },
      { pageBytes: boltPageBytes, root: 4, pages: 4, txid: 1n },
      { pageBytes: boltPageBytes, root: 2, pages: 2 ** 60, txid: 1n },
      { pageBytes: boltPageBytes, root: 2 ** 60, pages: 4, txid: 1n },
      { pageBytes: boltPageBytes, root: 2, pages: 0, txid: 1n },
    ]) {
      const file = Buffer.concat([
        encodeBoltMetaPage(0, meta),
        encodeBoltMetaPage(1, meta),
        Buffer.alloc(2 * boltPageBytes),
      ]);
      expect(problemOf(file)).toBeDefined();
    }
  });

  it('takes the newer of two meta pages', () => {
    const metas = [5n, 9n].map((txid, i) =>
      encodeBoltMetaPage(i, { pageBytes: boltPageBytes, root: 2 + i, pages: 4, txid }),
    );
    const leaf = (id: number): Buffer => {
      const b = Buffer.alloc(boltPageBytes);
      b.writeUInt32LE(id, 0);
      b.writeUInt16LE(BoltPageFlag.leaf, 8);
      return b;
    };
    const file = Buffer.concat([...metas, leaf(2), leaf(3)]);
    expect(new BoltReader(diskFile(file)).meta.root).toBe(3);
  });
});

describe('bbolt row encoding', () => {
  it('isEncodedKeyValue accepts only records as etcd writes them', () => {
    const kv = encodeKeyValue(Buffer.from('k'), 5, 7, 2, Buffer.from('v'), -3n);
    expect(isEncodedKeyValue(kv, false)).toBe(true);
    expect(isEncodedKeyValue(kv, true)).toBe(false);
    expect(isEncodedKeyValue(encodeTombstone(Buffer.from('k')), true)).toBe(true);
    expect(isEncodedKeyValue(Buffer.alloc(0), false)).toBe(true);
    expect(isEncodedKeyValue(Buffer.alloc(0), true)).toBe(false);
    for (let n = 1; n < kv.length; n++)
      if (isEncodedKeyValue(kv.subarray(0, n), false)) expect([3, 5, 7, 9, 12]).toContain(n);
    expect(isEncodedKeyValue(Buffer.concat([kv, kv]), false)).toBe(false);
    expect(
      isEncodedKeyValue(Buffer.from([0x0a, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]), false),
    ).toBe(false);
  });

  it('revision keys sort in revision order', () => {
    const revisions = [
      [2, 0],
      [2, 1],
      [255, 3],
      [256, 0],
      [2 ** 32 - 1, 0],
      [2 ** 32, 7],
      [2 ** 47 + 5, 2 ** 31],
    ] as const;
    for (const [i, [main, sub]] of revisions.entries()) {
      const key = encodeRevisionKey(main, sub);
      expect(parseRevisionKey(key)).toEqual({ main, sub, tombstone: false });
      expect(parseRevisionKey(Buffer.concat([key, Buffer.from('t')]))).toEqual({ main, sub, tombstone: true });
      const before = revisions[i - 1];
      if (before !== undefined) expect(Buffer.compare(encodeRevisionKey(before[0], before[1]), key)).toBe(-1);
    }
    expect(parseRevisionKey(Buffer.alloc(17))).toBeUndefined();
    expect(parseRevisionKey(Buffer.alloc(0))).toBeUndefined();
  });
});
