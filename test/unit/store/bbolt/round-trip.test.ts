// Tests that written bbolt files read back unchanged, are deterministic, and have the tree structure that bbolt
// requires.
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { encodeKeyValue } from '../../../../src/server/mvcc/key-value.ts';
import { BoltReader } from '../../../../src/store/bbolt/bolt-reader.ts';
import { BoltSnapshot, SnapshotClosedError } from '../../../../src/store/bbolt/bolt-snapshot.ts';
import {
  boltElementHeaderBytes,
  fnv1a64,
  boltPageBytes,
  BoltPageFlag,
  boltPageHeaderBytes,
  readU64,
} from '../../../../src/store/bbolt/format.ts';
import {
  ArrayView,
  clock,
  readBoltContent,
  diskFile,
  buildBoltFile,
  toComparable,
  randomContent,
  type Content,
} from './harness.ts';

function pagesOf(file: Buffer): { id: number; flags: number; count: number; overflow: number; bytes: Buffer }[] {
  const pages = [];
  for (let at = 2 * boltPageBytes; at < file.length;) {
    const overflow = file.readUInt32LE(at + 12);
    const end = at + (1 + overflow) * boltPageBytes;
    pages.push({
      id: readU64(file, at),
      flags: file.readUInt16LE(at + 8),
      count: file.readUInt16LE(at + 10),
      overflow,
      bytes: file.subarray(at, end),
    });
    at = end;
  }
  return pages;
}

describe('a written bbolt file', () => {
  it.each([0, 1, 2, 7, 60, 500, 3000])('round-trips %d random rows and is deterministic', async (n) => {
    for (let seed = 1; seed <= (n < 500 ? 5 : 2); seed++) {
      const content = randomContent(new SeededRandom(seed * 1000 + n), n);
      const file = await buildBoltFile(content);
      expect(file.length % boltPageBytes).toBe(0);
      expect(toComparable(readBoltContent(diskFile(file)))).toEqual(toComparable(content));
      expect((await buildBoltFile(content)).equals(file)).toBe(true);
    }
  });

  it('has contiguous, well-filled pages and no branch with a single child', async () => {
    for (let rows = 2; rows < 40_000; rows = Math.ceil(rows * 1.9)) {
      const content: Content = {
        rows: Array.from({ length: rows }, (_, i) => ({
          main: i + 2,
          sub: 0,
          tombstone: false,
          value: encodeKeyValue(Buffer.from(`k${i}`), i + 2, i + 2, 1, Buffer.alloc(100), 0n),
        })),
        entries: {},
      };
      const file = await buildBoltFile(content);
      const pages = pagesOf(file);
      let id = 2;
      for (const p of pages) {
        expect(p.id).toBe(id);
        id += 1 + p.overflow;
        if (p.flags === BoltPageFlag.branch) expect(p.count).toBeGreaterThanOrEqual(2);
        else expect(p.flags).toBe(BoltPageFlag.leaf);
      }
      const used = rows * (boltElementHeaderBytes + 17 + 120);
      expect(file.length).toBeLessThan(used * 1.08 + 8 * boltPageBytes);
    }
  });

  it('has a valid tree for any number of leaves', async () => {
    // Each value fills a leaf, so varying the row count covers every fill level of the branch pages, on two levels.
    const value = Buffer.alloc(3000);
    const rows = Array.from({ length: 300 }, (_, i) => ({
      main: i + 2,
      sub: 0,
      tombstone: false,
      value: encodeKeyValue(Buffer.from('k'), i + 2, i + 2, 1, value, 0n),
    }));
    for (let n = 100; n <= 300; n += n > 115 && n < 130 ? 1 : 9) {
      const content = { rows: rows.slice(0, n), entries: {} };
      const file = await buildBoltFile(content);
      expect(readBoltContent(diskFile(file)).rows.length).toBe(n);
      for (const p of pagesOf(file)) if (p.flags === BoltPageFlag.branch) expect(p.count).toBeGreaterThanOrEqual(2);
    }
  });

  it('has zeros in the unused part of every page', async () => {
    const content = randomContent(new SeededRandom(5), 200);
    const file = await buildBoltFile(content);
    for (const p of pagesOf(file)) {
      let end = boltPageHeaderBytes + boltElementHeaderBytes * p.count;
      for (let i = 0; i < p.count; i++) {
        const at = boltPageHeaderBytes + boltElementHeaderBytes * i;
        const leaf = p.flags === BoltPageFlag.leaf;
        const start = at + p.bytes.readUInt32LE(at + (leaf ? 4 : 0));
        end = Math.max(
          end,
          start + p.bytes.readUInt32LE(at + (leaf ? 8 : 4)) + (leaf ? p.bytes.readUInt32LE(at + 12) : 0),
        );
      }
      expect(p.bytes.subarray(end).every((b) => b === 0)).toBe(true);
    }
  });

  it('opens when either of its two meta pages is corrupt', async () => {
    const content = randomContent(new SeededRandom(9), 50);
    const file = await buildBoltFile(content);
    for (const broken of [0, 1]) {
      const damaged = Buffer.from(file);
      damaged[broken * boltPageBytes + 40] = (damaged[broken * boltPageBytes + 40] as number) ^ 1;
      expect(toComparable(readBoltContent(diskFile(damaged)))).toEqual(toComparable(content));
    }
    expect(new BoltReader(diskFile(file)).meta.txid).toBe(2n);
  });

  it('uses a checksum that matches the FNV-1a test vectors', () => {
    expect(fnv1a64(Buffer.from('foobar'), 0, 6)).toBe(0x85944171f73967e8n);
    expect(fnv1a64(Buffer.from(''), 0, 0)).toBe(0xcbf29ce484222325n);
  });
});

describe('BoltSnapshot', () => {
  it('releases its store view when closed at any stage', async () => {
    const content = randomContent(new SeededRandom(3), 2000);
    for (const point of ['before', 'planning', 'planned', 'reading'] as const) {
      const view = new ArrayView(content);
      const snapshot = new BoltSnapshot({ view, clock });
      if (point === 'planning') {
        const planned = snapshot.totalBytes();
        snapshot.close();
        await expect(planned).rejects.toThrow(SnapshotClosedError);
      }
      if (point === 'planned' || point === 'reading') await snapshot.totalBytes();
      if (point === 'reading') await snapshot.next();
      snapshot.close();
      await expect(snapshot.next()).rejects.toThrow(SnapshotClosedError);
      expect(view.released).toBe(true);
      expect(view.open).toBe(0);
    }
  });

  it('rejects with the error that the store throws', async () => {
    class Failing extends ArrayView {
      override rows(): ReturnType<ArrayView['rows']> {
        const inner = super.rows();
        let n = 0;
        return { ...inner, next: () => (n++ > 50 ? bad() : inner.next()) };
      }
    }
    const bad = (): never => {
      throw new Error('bad row');
    };
    const view = new Failing(randomContent(new SeededRandom(3), 100));
    const snapshot = new BoltSnapshot({ view, clock });
    await expect(snapshot.totalBytes()).rejects.toThrow('bad row');
    snapshot.close();
    expect(view.released).toBe(true);
  });
});
