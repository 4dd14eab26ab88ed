// Tests IndexBTree against a sorted array, with inserts and removals of all sizes. No page may stay empty or leak.
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  indexCellFlag,
  inlineKeyBytesMax,
  inlinePayloadBytesMax,
  indexPageBytes,
  mainRevisionSentinel,
  subRevisionSentinel,
} from '../../../../src/store/index/page-format.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';
import { IndexBTree } from '../../../../src/store/index/tree.ts';

interface Cell {
  readonly key: Buffer;
  readonly main: number;
  readonly sub: number;
  flags: number;
  readonly payload: Buffer;
}

const byPlace = (a: Pick<Cell, 'key' | 'main' | 'sub'>, b: Pick<Cell, 'key' | 'main' | 'sub'>): number =>
  Buffer.compare(a.key, b.key) || b.main - a.main || b.sub - a.sub;
const isLive = (c: Cell): boolean =>
  (c.flags & indexCellFlag.newest) !== 0 && (c.flags & indexCellFlag.tombstone) === 0;
const live = (cells: readonly Cell[]): number => cells.filter(isLive).length;

function makeTree(): { tree: IndexBTree; store: IndexPageStore } {
  const store = IndexPageStore.create({
    disk: new MemoryDisk({ defer: (fn) => fn() }),
    path: '/index.pages',
    cacheBytes: 16 << 20,
  });
  return { tree: new IndexBTree(store, 0), store };
}

/** Reads the B-tree entry at the cursor through every accessor, and returns it as text. */
function cellAt(tree: IndexBTree): string {
  let lent = Buffer.alloc(0);
  tree.visitValue((b, from, to) => (lent = Buffer.from(b.subarray(from, to))));
  if (!lent.equals(tree.value())) throw new Error('a value is the same, lent or copied');
  if (tree.key().length !== tree.keyBytes) throw new Error('a key has the length that the cell says');
  const own = indexCellFlag.newest | indexCellFlag.tombstone;
  return textOf({ key: tree.key(), main: tree.main, sub: tree.sub, flags: tree.flags & own, payload: lent });
}
const textOf = (c: Cell): string => `${c.key.latin1Slice()}@${c.main}.${c.sub}/${c.flags}=${c.payload.latin1Slice()}`;

function compareAll(tree: IndexBTree, cells: readonly Cell[]): void {
  const expected = cells.map(textOf);
  const forward: string[] = [];
  for (let more = tree.seek(Buffer.alloc(0), mainRevisionSentinel, subRevisionSentinel); more; more = tree.step())
    forward.push(cellAt(tree));
  expect(forward).toEqual(expected);
  const back: string[] = [];
  // seekLast must work regardless of the previous seek position.
  tree.seek(Buffer.alloc(0), mainRevisionSentinel, subRevisionSentinel);
  tree.seekLast();
  while (tree.stepBack()) back.push(cellAt(tree));
  expect(back.reverse()).toEqual(expected);
  expect(tree.total()).toBe(live(cells));
  tree.verify();
}

describe('IndexBTree', () => {
  it.each([
    ['short keys', [1, 2, 3, 9, 40], [0, 12, 22, 30]],
    ['keys of two letters', [1, 2, 3, 4, 5, 6], [12, 20, 40]],
    [
      'cells of every size',
      [1, 47, 48, 49, 64, 65, 97, inlineKeyBytesMax - 1, inlineKeyBytesMax],
      [0, 1, 48, 49, 64, 65, inlinePayloadBytesMax, inlinePayloadBytesMax + 1],
    ],
    [
      'long keys and values',
      [1, inlineKeyBytesMax, inlineKeyBytesMax + 1, 4080, 4081, 9000],
      [0, inlinePayloadBytesMax + 1, 4080, 4081, 12_000],
    ],
  ])('matches a sorted array under random inserts and removals: %s', (name, keySizes, payloadSizes) => {
    const random = new SeededRandom(keySizes.length);
    const { tree, store } = makeTree();
    const cells: Cell[] = [];
    const pick = <T>(list: readonly T[]): T => list[random.u32() % list.length] as T;
    const add = (): void => {
      // Use few distinct keys, so that many have several versions, and revisions both below and above 2^32.
      const key = Buffer.alloc(pick(keySizes), 'k');
      if (name === 'keys of two letters') for (let i = 0; i < key.length; i++) key[i] = 107 + (random.u32() & 1);
      else key[key.length - 1] = 97 + (random.u32() % 26);
      const main = (random.u32() % 2 === 0 ? 0 : 2 ** 33) + (random.u32() % 50);
      const cell: Cell = {
        key,
        main,
        sub: random.u32() % 3,
        flags: random.u32() % 4,
        payload: Buffer.alloc(pick(payloadSizes), random.u32() % 256),
      };
      const at = cells.findIndex((c) => byPlace(c, cell) >= 0);
      if (at >= 0 && byPlace(cells[at] as Cell, cell) === 0) return;
      tree.insert(key, cell.main, cell.sub, cell.flags, cell.payload);
      cells.splice(at < 0 ? cells.length : at, 0, cell);
    };
    const remove = (): void => {
      const [cell] = cells.splice(random.u32() % cells.length, 1);
      expect(tree.seek((cell as Cell).key, (cell as Cell).main, (cell as Cell).sub)).toBe(true);
      tree.removeHere();
    };
    const rounds = [
      [250, 0.9],
      [150, 0.5],
      [300, 0.2],
      [150, 0.8],
    ] as const;
    for (const [steps, share] of rounds) {
      for (let i = 0; i < steps; i++)
        if (cells.length === 0 || random.u32() / 2 ** 32 < share) add();
        else remove();
      while (cells.length < 5) add();
      compareAll(tree, cells);
      for (let i = 0; i < 20; i++) {
        const wanted = {
          key: i % 2 === 0 ? (pick(cells)?.key ?? Buffer.from('k')) : Buffer.from(random.bytes(2)),
          main: random.u32() % 50,
          sub: 1,
        };
        const expected = cells.find((c) => byPlace(c, wanted) >= 0);
        expect(tree.seek(wanted.key, wanted.main, wanted.sub)).toBe(expected !== undefined);
        if (expected !== undefined) expect(cellAt(tree)).toBe(textOf(expected));
        expect(tree.rank(wanted.key)).toBe(live(cells.filter((c) => Buffer.compare(c.key, wanted.key) < 0)));
      }
      // Change an entry in place, which must also update the tree's counts of live keys.
      const changed = pick(cells);
      const before = live([changed]);
      tree.seek(changed.key, changed.main, changed.sub);
      const kept = tree.flags & ~(indexCellFlag.newest | indexCellFlag.tombstone);
      changed.flags ^= indexCellFlag.newest;
      tree.setFlags(kept | changed.flags, live([changed]) - before);
      compareAll(tree, cells);
    }
    while (cells.length > 0) remove();
    compareAll(tree, []);
    expect(store.livePages).toBe(1);
    store.verify();
  });

  /** Returns how full the tree's pages are, from 0 to 1, if they hold `cells` entries. */
  const useOf = (store: IndexPageStore, cells: number): number =>
    (cells * (15 + 6 + 8 + 20)) / (store.livePages * indexPageBytes);
  const keyOf = (i: number): Buffer => Buffer.from(String(i).padStart(8, '0'));
  const payload = Buffer.alloc(20, 1);

  it('keeps pages well filled after sequential inserts, random inserts and removals', () => {
    const n = 6000;
    const ordered = makeTree();
    for (let i = 0; i < n; i++) ordered.tree.insert(keyOf(i), 0, 0, indexCellFlag.newest, payload);
    expect(useOf(ordered.store, n)).toBeGreaterThan(0.95);

    const mixed = makeTree();
    const random = new SeededRandom(3);
    const order = Array.from({ length: n }, (_, i) => ({ i, at: random.u32() })).sort((a, b) => a.at - b.at);
    for (const { i } of order) mixed.tree.insert(keyOf(i), 0, 0, indexCellFlag.newest, payload);
    expect(useOf(mixed.store, n)).toBeGreaterThan(0.6);

    for (const { tree, store } of [ordered, mixed]) {
      for (const { i } of order) {
        if (i % 20 === 0) continue;
        tree.seek(keyOf(i), 0, 0);
        tree.removeHere();
      }
      expect(tree.total()).toBe(n / 20);
      // Pages that are less than a quarter full are merged.
      expect(useOf(store, n / 20)).toBeGreaterThan(0.25);
      tree.verify();
    }
  });

  it('seeks present and absent keys among keys with common prefixes', () => {
    const random = new SeededRandom(21);
    const { tree } = makeTree();
    const part = (): string => 'abcdefgh'.charAt(random.u32() % 8).repeat(1 + (random.u32() % 12));
    const groups = Array.from({ length: 40 }, () => part() + part());
    const keys = new Set<string>();
    while (keys.size < 4000) keys.add((groups[random.u32() % 40] as string) + part() + String(random.u32() % 40));
    for (const key of keys) tree.insert(Buffer.from(key), 0, 0, indexCellFlag.newest, payload);
    tree.verify();
    const sorted = [...keys].sort();
    for (let i = 0; i < 2000; i++) {
      const some = sorted[random.u32() % sorted.length] as string;
      const wanted = i % 4 === 0 ? some : some.slice(0, random.u32() % some.length) + part();
      const expected = sorted.find((k) => k >= wanted);
      const found = tree.seek(Buffer.from(wanted), mainRevisionSentinel, subRevisionSentinel)
        ? tree.key().toString()
        : undefined;
      if (found !== expected) throw new Error(`${found} behind ${wanted}, not ${expected}`);
    }
  });

  it('accepts in insertLast only a cell that sorts after all others', () => {
    const { tree } = makeTree();
    const cells: Cell[] = [];
    for (let i = 0; i < 400; i++) {
      const cell = {
        key: keyOf(i >> 1),
        main: 5,
        sub: 1 - (i & 1),
        flags: i & 1 ? 0 : indexCellFlag.newest,
        payload: Buffer.alloc(i % 40, i),
      };
      tree.insertLast(cell.key, cell.main, cell.sub, cell.flags, cell.payload, cell.payload.length);
      cells.push(cell);
    }
    compareAll(tree, cells);
    for (const [key, main, sub] of [
      [keyOf(198), 1, 0],
      [keyOf(199), 5, 0],
      [keyOf(199), 5, 1],
    ] as const)
      expect(() => tree.insertLast(key, main, sub, 0, payload, 1)).toThrow('comes after all others');
  });

  it("reuses a seek position for an insert only if it is at the key's newest version", () => {
    const { tree } = makeTree();
    const [a, b, c] = [Buffer.from('a'), Buffer.from('b'), Buffer.from('c')];
    tree.insert(b, 5, 1, indexCellFlag.newest, payload);
    tree.insert(c, 6, 0, indexCellFlag.newest, payload);
    tree.seek(b, mainRevisionSentinel, subRevisionSentinel);
    expect(tree.reuseSeekForInsert(b, 5, 2)).toBe(true);
    expect(tree.reuseSeekForInsert(b, 6, 0)).toBe(true);
    expect([tree.main, tree.sub]).toEqual([5, 1]);
    // The position is not reused for a revision that is not newer, for another key, or at a cell that is not the
    // newest.
    expect(tree.reuseSeekForInsert(b, 5, 1)).toBe(false);
    expect(tree.reuseSeekForInsert(b, 4, 9)).toBe(false);
    expect(tree.reuseSeekForInsert(a, 9, 0)).toBe(false);
    tree.setFlags(0, -1);
    expect(tree.reuseSeekForInsert(b, 9, 0)).toBe(false);
    // A seek for a specific revision is not reused, since the previous page may hold newer versions.
    tree.seek(b, 9, 0);
    tree.setFlags(indexCellFlag.newest, 1);
    expect(tree.reuseSeekForInsert(b, 9, 0)).toBe(false);
    tree.seek(b, mainRevisionSentinel, subRevisionSentinel);
    tree.insert(a, 7, 0, indexCellFlag.newest, payload);
    expect(tree.reuseSeekForInsert(b, 9, 0)).toBe(false);
    // A position after the last cell is not reused.
    tree.seek(Buffer.from('d'), mainRevisionSentinel, subRevisionSentinel);
    expect(tree.reuseSeekForInsert(c, 9, 0)).toBe(false);
  });

  it('resumes several interleaved iterations from saved paths', () => {
    const { tree } = makeTree();
    const n = 2000;
    for (let i = 0; i < n; i++) tree.insert(keyOf(i), 0, 0, indexCellFlag.newest, payload);
    const walks = [0, 700, 1400].map((from) => {
      tree.seek(keyOf(from), 0, 0);
      const path = new Int32Array(32);
      return { at: from, path, depth: tree.savePath(path), leaf: tree.leaf, index: tree.index };
    });
    for (let i = 0; i < 599; i++)
      for (const w of walks) {
        tree.restorePath(w.path, w.depth);
        tree.resume(w.leaf, w.index);
        if (!tree.step() || tree.compareKey(keyOf(++w.at)) !== 0) throw new Error(`no ${w.at}`);
        Object.assign(w, { depth: tree.savePath(w.path), leaf: tree.leaf, index: tree.index });
      }
    expect(walks.map((w) => w.at)).toEqual([599, 1299, 1999]);
    expect(tree.step()).toBe(false);
  });
});
