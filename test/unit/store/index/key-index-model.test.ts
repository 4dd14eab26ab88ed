// Tests KeyIndex by repeatedly comparing all of its queries with a simple list-based model.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type BucketName, bucketNames } from '../../../../src/store/backend.ts';
import { KeyIndex } from '../../../../src/store/index/key-index.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';
import { VersionList } from '../../../../src/store/version-list.ts';

/** Creates an index that starts a new B-tree (a "run") whenever the current one reaches `runBytes`. */
function makeIndex(runBytes?: number): { index: KeyIndex; store: IndexPageStore } {
  const store = IndexPageStore.create({
    disk: new MemoryDisk({ defer: (fn) => fn() }),
    path: '/index.pages',
    cacheBytes: 4 << 20,
  });
  return { index: new KeyIndex(store, { keys: 0, leases: 0, buckets: 0 }, runBytes), store };
}
const none = Buffer.alloc(0);

interface Place {
  readonly main: number;
  readonly sub: number;
  readonly tombstone: boolean;
  readonly segment: number;
  readonly position: number;
  readonly size: number;
}
interface Known {
  readonly place: Place;
  readonly lease: bigint;
  /** The key's version number, or 0 if the index does not know it. */
  version: number;
  /** The key's create revision, or 0 if the index does not know it. */
  createRevision: number;
  /** The version number and create revision as they were originally written. */
  readonly written: { readonly version: number; readonly createRevision: number };
}

/** A simple reference implementation of the index, which lists each key's versions from oldest to newest. */
class Model {
  readonly keys = new Map<string, Known[]>();

  sorted(): string[] {
    return [...this.keys.keys()].sort();
  }
  newest(key: string): Known | undefined {
    return this.keys.get(key)?.at(-1);
  }
  visible(key: string, rev: number): Place | undefined {
    const place = this.keys.get(key)?.findLast((v) => v.place.main <= rev)?.place;
    return place?.tombstone === false ? place : undefined;
  }
  remove(key: string, list: readonly Known[]): void {
    if (list.length === 0) this.keys.delete(key);
    else this.keys.set(key, [...list]);
  }
}

/** Clears the version number and create revision, which the index knows only for a key's newest and first versions. */
function supersede(v: Known | undefined): void {
  if (v === undefined || (v.version === 1 && v.createRevision === v.place.main)) return;
  v.version = 0;
  v.createRevision = 0;
}

function compare(index: KeyIndex, model: Model, random: SeededRandom, lastMain: number): void {
  const keys = model.sorted();
  const some = (): string => keys[random.u32() % keys.length] ?? 'k';
  const end = (to: string | undefined): Buffer => (to === undefined ? none : Buffer.from(to));
  expect(index.lastKey()?.toString()).toBe(keys.at(-1));
  for (const key of [...keys, 'missing']) {
    const name = Buffer.from(key);
    const newest = model.newest(key);
    const wanted = newest && { ...newest.place, version: newest.version, createRevision: newest.createRevision };
    const latest = index.latest(name);
    // If the index has several B-trees, the older trees are not updated when a key is overwritten. They may therefore
    // still return the version number that was originally written.
    if (index.hasRuns && latest?.version !== wanted?.version)
      assert.deepEqual(latest, { ...newest?.place, ...newest?.written });
    else assert.deepEqual(latest, wanted);
    assert.equal(index.leaseOf(name), newest?.lease ?? 0n);
    assert.equal(index.countLatest({ key: name, end: undefined }), newest?.place.tombstone === false ? 1 : 0);
    for (const rev of [lastMain - (random.u32() % 600), Infinity])
      assert.deepEqual(index.visible(name, rev), model.visible(key, rev));
    for (const v of model.keys.get(key) ?? []) {
      assert.deepEqual(index.find(name, v.place), v.place);
      assert.equal(index.find(name, { main: v.place.main, sub: 999 }), undefined);
    }
  }
  for (let i = 0; i < 8; i++) {
    const [from, to] = [i === 0 ? '' : some(), i % 3 === 0 ? undefined : some()];
    const range = { key: Buffer.from(from), end: end(to) };
    const within = keys.filter((k) => k >= from && (to === undefined || k < to));
    assert.equal(index.countLatest(range), within.filter((k) => model.newest(k)?.place.tombstone === false).length);
    const rev = i % 2 === 0 ? Infinity : lastMain - (random.u32() % 600);
    const seen = within.flatMap((k) => {
      const v = model.visible(k, rev);
      return v === undefined ? [] : [[k, v] as const];
    });
    const cursor = index.cursor(range, rev);
    for (const [key, place] of seen) {
      const known = model.keys.get(key).find((v) => v.place === place);
      assert.deepEqual([cursor.next(), Buffer.from(cursor.key).toString()], [true, key]);
      const { version, createRevision } =
        index.hasRuns && cursor.version.version !== known.version ? known.written : known;
      assert.deepEqual(cursor.version, { ...place, version, createRevision });
    }
    assert.deepEqual([cursor.next(), cursor.next()], [false, false]);
    const list = new VersionList();
    const many = index.cursor(range, rev);
    const max = 1 + (random.u32() % 30);
    for (let at = 0; ; at += list.count) {
      many.fill(list, max);
      assert.equal(list.count, Math.min(max, seen.length - at));
      for (let n = 0; n < list.count; n++)
        assert.deepEqual(
          {
            main: list.main[n],
            sub: list.sub[n],
            segment: list.segment[n],
            position: list.position[n],
            size: list.size[n],
            tombstone: false,
          },
          seen[at + n]?.[1],
        );
      if (list.count < max) break;
    }
  }
  const point = index.cursor({ key: Buffer.from(some()), end: undefined }, Infinity);
  const list = new VersionList();
  list.count = 5;
  point.fill(list, 0);
  expect(list.count).toBe(0);
  point.fill(list, 9);
  expect(list.count).toBe(model.visible(Buffer.from(point.key).toString(), Infinity) === undefined ? 0 : 1);
  point.fill(list, 9);
  expect(list.count).toBe(0);
  for (const lease of [-2n, 1n, 2n, 3n]) {
    const held = keys.filter((k) => model.newest(k)?.lease === lease);
    const names = (list: Uint8Array[]): string[] => list.map((k) => Buffer.from(k).toString());
    assert.deepEqual(names(index.leaseKeys(lease)), held);
    const from = some();
    assert.deepEqual(names(index.leaseKeys(lease, 2, Buffer.from(from))), held.filter((k) => k >= from).slice(0, 2));
  }
  index.verify();
}

describe('KeyIndex versions', () => {
  it.each([
    ['a few keys', 5, 500, undefined],
    ['many keys', 100, 500, undefined],
    ['a few keys in several trees', 5, 500, 300],
    ['many keys in several trees', 100, 500, 1000],
    ['many keys in a few trees', 100, 500, 4000],
  ])('match a model under random appends and removals: %s', (_name, keyCount, steps, runBytes) => {
    const random = new SeededRandom(keyCount);
    const { index, store } = makeIndex(runBytes);
    const model = new Model();
    let main = 2 ** 32 - 200;
    for (let i = 1; i <= steps; i++) {
      const key = `key/${random.u32() % keyCount}`;
      const name = Buffer.from(key);
      const versions = model.keys.get(key) ?? [];
      const newest = versions.at(-1);
      const dice = random.u32() % 10;
      if (dice < 7 || newest === undefined) {
        if (random.u32() % 2 === 0) index.latest(Buffer.from(`key/${random.u32() % keyCount}`));
        else if (random.u32() % 2 === 0) index.latest(name);
        const isSame = newest !== undefined && newest.place.main === main && random.u32() % 2 === 0;
        if (!isSame) main += 1 + (random.u32() % 2);
        const tombstone = random.u32() % 5 === 0;
        const place = {
          main,
          sub: isSame ? newest.place.sub + 1 : random.u32() % 2,
          tombstone,
          segment: random.u32(),
          position: random.u32(),
          size: random.u32(),
        };
        const lease = random.u32() % 3 === 0 ? ([-2n, 1n, 2n, 3n][random.u32() % 4] as bigint) : 0n;
        const version = [0, 1, 2, 2 ** 32 - 1, 2 ** 32][random.u32() % 5] as number;
        const created = version === 1 && random.u32() % 2 === 0 ? main : main - 50;
        const { sub, segment, position, size } = place;
        index.append(name, main, sub, tombstone, segment, position, size, lease, version, created);
        supersede(newest);
        const isKnown = version > 0 && version < 2 ** 32;
        const written = { version: isKnown ? version : 0, createRevision: isKnown ? created : 0 };
        versions.push({ place, lease: tombstone ? 0n : lease, ...written, written });
        model.keys.set(key, versions);
      } else if (dice < 9) {
        // Remove what a compaction would: old versions, or a tombstone with all versions before it.
        const at = random.u32() % versions.length;
        const victim = versions[at] as Known;
        if (victim === newest && !victim.place.tombstone) continue;
        const killed = victim === newest ? [victim, ...versions.slice(0, -1).reverse()] : [victim];
        assert.deepEqual(
          index.kill(name, victim.place),
          killed.map((v) => v.place),
        );
        assert.deepEqual(index.kill(name, victim.place), []);
        model.remove(
          key,
          versions.filter((v) => !killed.includes(v)),
        );
      } else {
        const [victim] = versions.splice(random.u32() % versions.length, 1) as [Known];
        assert.deepEqual(index.forget(name, victim.place), victim.place);
        expect(index.forget(name, victim.place)).toBeUndefined();
        model.remove(key, versions);
      }
      if (i % (steps / 5) === 0) compare(index, model, random, main);
    }
    const again = new KeyIndex(store, index.roots, runBytes);
    compare(again, model, random, main);
  });

  it('throw on out-of-range fields, non-increasing revisions and removal of the newest', () => {
    const { index } = makeIndex();
    const key = Buffer.from('k');
    const last = 2 ** 32 - 1;
    index.append(key, 2, 0, false, last, last, 40, 0n);
    expect(index.latest(key)).toMatchObject({ segment: last, position: last });
    for (const [segment, offset] of [
      [last + 1, 0],
      [0, last + 1],
    ] as const)
      expect(() => index.append(Buffer.from(`of ${offset}`), 3, 0, false, segment, offset, 40, 0n)).toThrow(
        'the place of a row fits',
      );
    expect(() => index.append(key, 2, 0, false, 1, 1, 40, 0n)).toThrow('revisions of a key go up');
    expect(() => index.kill(key, { main: 2, sub: 0 })).toThrow('the newest version of a key stays');
  });
});

describe('KeyIndex metadata buckets', () => {
  it('list their entries in key order, in full or paginated', () => {
    const random = new SeededRandom(6);
    const { index } = makeIndex();
    const model = new Map(bucketNames.map((name) => [name, new Map<string, string>()]));
    const listOf = (name: BucketName): [string, string][] =>
      [...(model.get(name) ?? [])].sort(([a], [b]) => (a < b ? -1 : 1));
    // Compare latin1 strings, since comparing buffers is a thousand times slower.
    const text = (b: Uint8Array): string => Buffer.from(b).latin1Slice();
    const plain = (list: readonly [Uint8Array, Uint8Array][]): [string, string][] =>
      list.map(([k, v]) => [text(k), text(v)]);
    for (let i = 0; i < 700; i++) {
      // A bucket's position in `bucketNames` is its number on disk.
      const number = random.u32() % 9;
      const bucket = model.get(bucketNames[number] as BucketName) as Map<string, string>;
      const key = `k${random.u32() % 40}`;
      const value = random.u32() % 4 === 0 ? undefined : Buffer.alloc([0, 5, 600, 5000][random.u32() % 4] as number, i);
      const former = index.set(number, Buffer.from(key), value);
      assert.equal(former && text(former), bucket.get(key));
      if (value === undefined) bucket.delete(key);
      else bucket.set(key, text(value));
    }
    for (const name of bucketNames) {
      const list = listOf(name);
      assert.deepEqual(plain(index.entries(name)), list);
      for (const [key, value] of list) assert.equal(text(index.get(name, Buffer.from(key)) ?? none), value);
      expect(index.get(name, Buffer.from('k'))).toBeUndefined();
      for (const max of [1, 3, list.length, 100]) {
        const shown: string[] = [];
        let calls = 0;
        for (let from: Uint8Array | undefined = none; from !== undefined; calls++)
          from = index.eachValue(name, from, max, (b, at, to) => void shown.push(text(b.subarray(at, to))));
        assert.deepEqual(
          shown,
          list.map(([, v]) => v),
        );
        assert.equal(calls, Math.max(1, Math.ceil(list.length / max)));
      }
      for (const bytesMax of [1, 6000, 1 << 20]) {
        const parts: [string, string][][] = [];
        for (let from: Uint8Array | undefined = none; from !== undefined;) {
          const part = index.entriesFrom(name, from, bytesMax);
          parts.push(plain(part.entries));
          from = part.next;
        }
        assert.deepEqual(parts.flat(), list);
        // Each batch fills the byte limit, and exceeds it by at most one entry.
        const bytes = (p: [string, string][]): number =>
          p.reduce((sum, [k, v]) => sum + k.length + 1 + v.length + 16, 0);
        for (const p of parts.slice(0, -1))
          assert.deepEqual([bytes(p) >= bytesMax, bytes(p.slice(0, -1)) < bytesMax], [true, true]);
      }
    }
    const all = bucketNames.flatMap((name, i) =>
      listOf(name).map(([k, v]): [string, string] => [String.fromCharCode(i) + k, v]),
    );
    const seen: [string, string][] = [];
    for (let from: Uint8Array | undefined = none; from !== undefined;) {
      const part = index.bucketSlice(from, 9000);
      assert.equal(part.entries.length === 0, part.next === undefined && seen.length === all.length);
      seen.push(...plain(part.entries));
      from = part.next;
    }
    expect(seen).toEqual(all);
  });
});
