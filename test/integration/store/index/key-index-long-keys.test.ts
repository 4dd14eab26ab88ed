// Tests that the versions of a long key share its overflow pages, so that their size does not depend on the key's
// length, and that the pages are freed with the last version.
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type IndexRoots, KeyIndex } from '../../../../src/store/index/key-index.ts';
import { indexPageBytes, indexPageLayout } from '../../../../src/store/index/page-format.ts';
import { IndexPageStore, type IndexPageTable } from '../../../../src/store/index/page-store.ts';

const path = '/index.pages';
const empty: IndexRoots = { keys: 0, leases: 0, buckets: 0 };
const all = { key: Buffer.alloc(0), end: Buffer.alloc(0) };

function makeIndex(): { index: KeyIndex; store: IndexPageStore } {
  const store = IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path, cacheBytes: 64 << 20 });
  return { index: new KeyIndex(store, empty), store };
}

describe('KeyIndex size per version of a long key', () => {
  it.each([401, 500, 4081, 12_000, 200_000])('stays under 160 bytes for one key of %d bytes', (keyBytes) => {
    const { index, store } = makeIndex();
    const key = Buffer.alloc(keyBytes, 'k');
    index.append(key, 2, 0, false, 1, 2, 40, 0n);
    const first = store.livePages;
    const versions = 3000;
    for (let i = 0; i < versions; i++) index.append(key, i + 3, 0, false, 1, i, 40, i % 2 === 0 ? 7n : 0n);
    expect(((store.livePages - first) * indexPageBytes) / versions).toBeLessThan(160);
    index.verify();
  });

  it.each([401, 500, 4081, 12_000])('stays under 220 bytes for 50 interleaved keys of %d bytes', (keyBytes) => {
    const { index, store } = makeIndex();
    const random = new SeededRandom(keyBytes);
    const keys = Array.from({ length: 50 }, (_, i) => Buffer.from(String(i).padStart(keyBytes, 'k')));
    let main = 1;
    for (const key of keys) index.append(key, ++main, 0, false, 1, main, 40, 0n);
    const first = store.livePages;
    const versions = 5000;
    for (let i = 0; i < versions; i++) index.append(keys[random.u32() % 50]!, ++main, 0, false, 1, main, 40, 0n);
    expect(((store.livePages - first) * indexPageBytes) / versions).toBeLessThan(220);
    index.verify();
  });

  it('stays under 160 bytes when the index is bulk-loaded in key order', () => {
    const { index, store } = makeIndex();
    const versions = 3000;
    for (const name of ['a', 'b']) {
      const key = Buffer.from(name.padStart(9000, 'k'));
      for (let i = versions; i > 0; i--) index.load(key, i, 0, false, i === versions, 1, i, 40, 0n);
    }
    expect((store.livePages * indexPageBytes) / (2 * versions)).toBeLessThan(160);
    index.verify();
  });
});

it('KeyIndex upgrades its page layout when two versions first share a key over 400 bytes', () => {
  const { index, store } = makeIndex();
  for (const n of [1, 400, 401, 9000]) index.append(Buffer.alloc(n, 'k'), n + 1, 0, false, 1, 0, 40, 3n);
  for (let i = 0; i < 100; i++) index.append(Buffer.alloc(400, 'k'), 1000 + i, 0, false, 1, 0, 40, 3n);
  expect(store.layout).toBe(indexPageLayout.plain);
  index.append(Buffer.alloc(401, 'k'), 2000, 0, false, 1, 0, 40, 3n);
  expect(store.layout).toBe(indexPageLayout.sharedKeys);
});

interface ModelVersion {
  readonly main: number;
  readonly tombstone: boolean;
  readonly lease: bigint;
}
type Model = Map<string, readonly ModelVersion[]>;

function compare(index: KeyIndex, store: IndexPageStore, model: Model): void {
  index.verify();
  store.verify();
  const leases = new Map<bigint, string[]>();
  const live: string[] = [];
  for (const name of [...model.keys()].sort()) {
    const key = Buffer.from(name, 'latin1');
    const versions = model.get(name)!;
    const newest = versions.at(-1);
    expect(index.latest(key)?.main).toBe(newest?.main);
    expect(index.leaseOf(key)).toBe(newest?.lease ?? 0n);
    if (newest === undefined) continue;
    if (!newest.tombstone) live.push(name);
    if (newest.lease !== 0n) leases.set(newest.lease, [...(leases.get(newest.lease) ?? []), name]);
    for (const v of versions) expect(index.visible(key, v.main)?.main).toBe(v.tombstone ? undefined : v.main);
  }
  const cursor = index.cursor(all, Infinity);
  const seen: string[] = [];
  while (cursor.next()) seen.push(Buffer.from(cursor.key).latin1Slice());
  expect(seen.length).toBe(live.length);
  expect(seen.every((name, i) => name === live[i])).toBe(true);
  expect(index.countLatest(all)).toBe(live.length);
  for (let lease = 1n; lease <= 3n; lease++) {
    const names = index.leaseKeys(lease).map((k) => Buffer.from(k).latin1Slice());
    expect(names.join() === (leases.get(lease) ?? []).join(), `keys of lease ${lease}`).toBe(true);
  }
}

/** Generates keys whose lengths and common prefix lengths are close to each of the index's size limits. */
function drawKeys(random: SeededRandom): string[] {
  const names = new Set<string>();
  const lengths = [1, 59, 60, 61, 64, 65, 399, 400, 401, 402, 465, 4079, 4080, 4081, 8160, 12_000];
  while (names.size < 30) {
    const length = random.u32() % 3 === 0 ? 1 + (random.u32() % 12_000) : lengths[random.u32() % lengths.length]!;
    const common = Math.min(
      length - 1,
      [0, 55, 58, 60, 62, 64, 67, 395, 397, 399, 400, 4080, 11_000][random.u32() % 13]!,
    );
    names.add(
      'k'.repeat(common) +
        Buffer.from(random.bytes(Math.min(length - common, 6)))
          .latin1Slice()
          .padEnd(length - common, 'k'),
    );
  }
  return [...names];
}

describe('KeyIndex with keys of 1 to 12,000 bytes', () => {
  it.each(Array.from({ length: 8 }, (_, i) => i + 1))(
    'matches a model through random writes, removals, checkpoints and crashes (seed %d)',
    (seed) => {
      // For even seeds, a small `runBytes` splits the index into several trees.
      const runBytes = seed % 2 === 0 ? 3000 : undefined;
      const random = new SeededRandom(seed);
      const disk = new MemoryDisk({ defer: (fn) => fn() });
      const cacheBytes = 100 * indexPageBytes;
      let store = IndexPageStore.create({ disk, path, cacheBytes });
      let index = new KeyIndex(store, empty, runBytes);
      const names = drawKeys(random);
      let model: Model = new Map();
      let main = 1;
      let durable: { table: IndexPageTable; roots: IndexRoots; model: Model } | undefined;
      const change = (): void => {
        const name = names[random.u32() % (random.u32() % 2 === 0 ? 3 : names.length)]!;
        const key = Buffer.from(name, 'latin1');
        const versions = model.get(name) ?? [];
        const dice = random.u32() % 100;
        if (dice < 65) {
          main++;
          const tombstone = versions.length > 0 && random.u32() % 8 === 0;
          const lease = tombstone ? 0n : BigInt(random.u32() % 4);
          index.append(key, main, 0, tombstone, 1, main, 40, lease);
          model.set(name, [...versions, { main, tombstone, lease }]);
        } else if (dice < 90 && versions.length > 1) {
          const at = random.u32() % (versions.length - 1);
          expect(index.kill(key, { main: versions[at]!.main, sub: 0 })).toHaveLength(1);
          model.set(name, versions.toSpliced(at, 1));
        } else if (dice < 94 && versions.at(-1)?.tombstone === true) {
          // Removing the newest tombstone also removes all older versions.
          expect(index.kill(key, { main: versions.at(-1)!.main, sub: 0 })).toHaveLength(versions.length);
          model.set(name, []);
        } else if (versions.length > 0) {
          // Remove any version, even the newest, as a log replay may.
          const at = random.u32() % 2 === 0 ? versions.length - 1 : random.u32() % versions.length;
          expect(index.forget(key, { main: versions[at]!.main, sub: 0 })?.main).toBe(versions[at]!.main);
          model.set(name, versions.toSpliced(at, 1));
        }
      };
      for (let round = 0; round < 20; round++) {
        for (let i = random.u32() % 250; i > 0; i--) change();
        const then = { roots: index.roots, model: new Map(model) };
        store.beginCheckpoint();
        const completes = random.u32() % 4 > 0;
        for (let more = true; more;) {
          more = store.stepCheckpoint(1 + (random.u32() % 30));
          for (let i = random.u32() % 10; i > 0; i--) change();
          const { ops, buffers } = store.takeCheckpointOps();
          for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
          store.giveBack(buffers);
          if (!completes && random.u32() % 4 === 0) break;
        }
        if (completes) {
          durable = { table: store.checkpointTable(), ...then };
          store.endCheckpoint();
          for (let i = random.u32() % 100; i > 0; i--) change();
        } else if (durable === undefined || random.u32() % 2 === 0) store.abandonCheckpoint(false);
        if (store.checkpointing || (durable !== undefined && random.u32() % 4 === 0)) {
          // Simulate a crash. All pages of the last durable checkpoint must still be intact.
          store.close();
          store = IndexPageStore.open({ disk, path, cacheBytes, table: durable!.table });
          index = new KeyIndex(store, durable!.roots, runBytes);
          model = new Map(durable!.model);
        }
        if (round % 3 === 0) compare(index, store, model);
      }
      compare(index, store, model);
      for (const [name, versions] of model)
        for (const v of versions)
          expect(index.forget(Buffer.from(name, 'latin1'), { main: v.main, sub: 0 })?.main).toBe(v.main);
      // No page may leak: an empty index has only the root pages of its three trees.
      expect(store.livePages).toBe(3);
      index.verify();
    },
  );
});
