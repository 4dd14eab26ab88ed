// Tests removing random versions from the index during log replay. The newest remaining version of each key must become
// current, with its lease.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { KeyIndex } from '../../../../src/store/index/key-index.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';

interface ModelVersion {
  readonly main: number;
  readonly tombstone: boolean;
  readonly lease: bigint;
}

const all = { key: Buffer.alloc(0), end: Buffer.alloc(0) };

function makeIndex(): KeyIndex {
  const disk = new MemoryDisk({ defer: (fn) => fn() });
  return new KeyIndex(IndexPageStore.create({ disk, path: '/index.pages', cacheBytes: 1 << 20 }), {
    keys: 0,
    leases: 0,
    buckets: 0,
  });
}

function compare(index: KeyIndex, model: ReadonlyMap<string, readonly ModelVersion[]>): void {
  index.verify();
  const leases = new Map<bigint, string[]>();
  let live = 0;
  for (const [name, versions] of [...model].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const key = Buffer.from(name);
    const newest = versions.at(-1);
    assert.equal(index.latest(key)?.main, newest?.main);
    if (newest === undefined) continue;
    assert.equal(index.leaseOf(key), newest.lease);
    if (!newest.tombstone) live++;
    if (newest.lease !== 0n) leases.set(newest.lease, [...(leases.get(newest.lease) ?? []), name]);
    for (const v of versions) assert.equal(index.visible(key, v.main)?.main, v.tombstone ? undefined : v.main);
  }
  expect(index.countLatest(all)).toBe(live);
  for (let lease = 1n; lease <= 3n; lease++)
    assert.deepEqual(index.leaseKeys(lease).map(String), leases.get(lease) ?? []);
}

describe('KeyIndex.forget', () => {
  it.each([1, 2, 3, 4, 5, 6])('matches a model when random versions are removed during replay (seed %d)', (seed) => {
    const random = new SeededRandom(seed);
    const index = makeIndex();
    const model = new Map<string, ModelVersion[]>();
    const names = Array.from({ length: 1 + (seed % 3) * 6 }, (_, i) =>
      `key/${i}`.padEnd(seed % 2 === 0 ? 12 : 380, 'k'),
    );
    let main = 1;
    for (let round = 0; round < 8; round++) {
      for (let i = 0; i < 250; i++) {
        const name = names[random.u32() % names.length]!;
        const versions = model.get(name) ?? [];
        model.set(name, versions);
        main++;
        const tombstone = random.u32() % 6 === 0;
        const lease = tombstone ? 0n : BigInt(random.u32() % 4);
        index.append(Buffer.from(name), main, 0, tombstone, 1, main * 40, 40, lease);
        versions.push({ main, tombstone, lease });
      }
      // Remove the newest versions too, so that some pages lose all their versions of a key.
      for (const versions of model.values()) {
        const name = [...model].find(([, v]) => v === versions)![0];
        for (let n = random.u32() % (versions.length + 1); n > 0; n--) {
          const at = random.u32() % 3 === 0 ? random.u32() % versions.length : versions.length - 1;
          const [gone] = versions.splice(at, 1);
          assert.equal(index.forget(Buffer.from(name), { main: gone!.main, sub: 0 })?.main, gone!.main);
          expect(index.forget(Buffer.from(name), { main: gone!.main, sub: 0 })).toBeUndefined();
        }
      }
      compare(index, model);
    }
  });
});

it('KeyIndex orders a version appended after removed ones correctly at any page boundary', () => {
  const index = makeIndex();
  const [before, key] = [Buffer.from('a'), Buffer.from('b')];
  const mains = Array.from({ length: 400 }, (_, i) => i + 3);
  let main = mains.at(-1)!;
  // Bulk-load full pages, so that a partly emptied page cannot be merged with its neighbour.
  index.load(before, 2, 0, false, true, 1, 2, 40, 0n);
  for (const m of mains.toReversed()) index.load(key, m, 0, false, m === main, 1, m, 40, 0n);
  while (mains.length > 20) {
    for (let i = 0; i < 2; i++) index.forget(key, { main: mains.pop()!, sub: 0 });
    assert.equal(index.latest(key)?.main, mains.at(-1));
    mains.push(++main);
    index.append(key, main, 0, false, 1, main, 40, 0n);
    assert.equal(index.visible(key, main - 1)?.main, mains.at(-2));
  }
  index.verify();
});
