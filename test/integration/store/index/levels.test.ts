// Compares a KeyIndex that is split into many small trees (sorted runs) with a reference model, under random inserts
// and removals, open cursors, partial merges, checkpoints and crashes.
// @module-tag long
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { VersionCursor } from '../../../../src/store/backend.ts';
import {
  firstKeyIndexPosition,
  type IndexRoots,
  KeyIndex,
  type IndexVersionWithKey,
} from '../../../../src/store/index/key-index.ts';
import { indexPageLayout } from '../../../../src/store/index/page-format.ts';
import { IndexPageStore, type IndexPageTable } from '../../../../src/store/index/page-store.ts';
import { verifyIndexPageOwnership } from '../../../../src/store/index/verify-pages.ts';
import { IndexBulkLoader } from '../../../../src/store/revlog/checkpoint/index-bulk-loader.ts';
import { VersionList } from '../../../../src/store/version-list.ts';

const path = '/index.pages';
const all = { key: Buffer.alloc(0), end: Buffer.alloc(0) };
const empty: IndexRoots = { keys: 0, leases: 0, buckets: 0 };

interface ModelVersion {
  readonly main: number;
  readonly sub: number;
  readonly tombstone: boolean;
  readonly lease: bigint;
}
/** The expected versions of each key. Keys are Latin-1 strings, which sort like their bytes. */
type Model = ReadonlyMap<string, readonly ModelVersion[]>;
const bytesOf = (name: string): Buffer => Buffer.from(name, 'latin1');
const nameOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1');

/** Key generators. Common prefixes affect how trees compare keys, and keys over 400 bytes use overflow pages. */
const keyNames = {
  plain: (n) => `key/${n}`,
  /** Keys that are prefixes of each other. */
  nested: (n) => 'a'.repeat(1 + (n % 70)) + '\0'.repeat(n % 3) + (n % 5 === 0 ? '' : String.fromCharCode(n % 251)),
  /** Keys that differ near byte 64, the longest common prefix that the index tracks. */
  alike: (n) => 'p'.repeat(60 + (n % 7)) + n.toString(7),
  /** Long keys, some of which differ only within their overflow pages. */
  long: (n) => 'l'.repeat([3, 63, 64, 65, 396, 400, 401, 1000, 5000][n % 9] as number) + n.toString(36),
} satisfies Record<string, (n: number) => string>;
type KeyNames = keyof typeof keyNames;

const at = (versions: readonly ModelVersion[] | undefined, rev: number): ModelVersion | undefined =>
  versions?.findLast((v) => v.main <= rev);

/** An open cursor, whose results must not be affected by later writes. */
interface Held {
  readonly cursor: VersionCursor;
  readonly expected: readonly [string, number][];
  next: number;
}

function visibleAt(model: Model, rev: number): [string, number][] {
  return [...model.keys()].sort().flatMap((name) => {
    const v = at(model.get(name), rev);
    return v === undefined || v.tombstone ? [] : [[name, v.main] as [string, number]];
  });
}

function goOn(held: Held, random: SeededRandom): void {
  const { cursor, expected } = held;
  if (random.u32() % 2 === 0) {
    const there = held.next < expected.length;
    expect(cursor.next()).toBe(there);
    if (there) expect([nameOf(cursor.key), cursor.version.main]).toEqual(expected[held.next]);
    held.next++;
    return;
  }
  const list = new VersionList();
  const max = 1 + (random.u32() % 9);
  cursor.fill(list, max);
  const wanted = expected.slice(held.next, held.next + max).map(([, main]) => main);
  expect([...list.main.subarray(0, list.count)]).toEqual(wanted);
  held.next += max;
}

function compare(index: KeyIndex, store: IndexPageStore, model: Model, lastMain: number, random: SeededRandom): void {
  index.verify();
  store.verify();
  verifyIndexPageOwnership(store, index.roots, []);
  const leases = new Map<bigint, string[]>();
  const names = [...model.keys()].sort();
  for (const name of names) {
    const key = bytesOf(name);
    const versions = model.get(name) ?? [];
    const newest = versions.at(-1);
    expect([index.latest(key)?.main, index.latest(key)?.sub]).toEqual([newest?.main, newest?.sub]);
    expect(index.leaseOf(key)).toBe(newest?.lease ?? 0n);
    expect(index.countLatest({ key, end: undefined })).toBe(newest === undefined || newest.tombstone ? 0 : 1);
    if (newest !== undefined && newest.lease !== 0n)
      leases.set(newest.lease, [...(leases.get(newest.lease) ?? []), name]);
    for (const v of versions) {
      expect(index.find(key, v)?.main).toBe(v.main);
      const last = at(versions, v.main);
      expect(index.visible(key, v.main)?.sub).toBe(last?.tombstone === false ? last.sub : undefined);
    }
    const rev = random.u32() % (lastMain + 1);
    const seen = at(versions, rev);
    expect(index.visible(key, rev)?.main).toBe(seen?.tombstone === false ? seen.main : undefined);
    expect(index.find(key, { main: rev, sub: 999 })).toBeUndefined();
  }
  expect(index.latest(Buffer.from('missing'))).toBeUndefined();
  for (const rev of [lastMain, random.u32() % (lastMain + 1)]) {
    const cursor = index.cursor(all, rev);
    const seen: [string, number][] = [];
    while (cursor.next()) seen.push([nameOf(cursor.key), cursor.version.main]);
    expect(seen).toEqual(visibleAt(model, rev));
  }
  const live = visibleAt(model, lastMain).map(([name]) => name);
  expect(index.countLatest(all)).toBe(live.length);
  for (let i = 0; i < 5 && names.length > 0; i++) {
    const [from, to] = [names[random.u32() % names.length] as string, names[random.u32() % names.length] as string];
    const within = live.filter((name) => name >= from && name < to);
    expect(index.countLatest({ key: bytesOf(from), end: bytesOf(to) })).toBe(within.length);
  }
  for (let lease = 1n; lease <= 3n; lease++)
    expect(index.leaseKeys(lease).map(nameOf)).toEqual(leases.get(lease) ?? []);
  const mains = { from: lastMain >> 1, to: lastMain - 3 };
  const found: IndexVersionWithKey[] = [];
  for (let place: typeof firstKeyIndexPosition | undefined = firstKeyIndexPosition; place !== undefined;)
    place = index.versionsOf(mains, place, 1 + (random.u32() % 50), found);
  const wanted = names.flatMap((name) =>
    (model.get(name) ?? [])
      .toReversed()
      .flatMap((v) => (v.main >= mains.from && v.main <= mains.to ? [`${name} ${v.main}`] : [])),
  );
  expect(found.map(({ key, version }) => `${nameOf(key)} ${version.main}`)).toEqual(wanted);
}

interface TrialOptions {
  readonly keys: number;
  readonly names?: KeyNames;
  readonly runBytes: number;
  readonly cachePages: number;
}

class Trial {
  readonly random: SeededRandom;
  readonly #disk = new MemoryDisk({ defer: (fn) => fn() });
  readonly #options: TrialOptions;
  store: IndexPageStore;
  index: KeyIndex;
  model = new Map<string, readonly ModelVersion[]>();
  main = 1;
  #held: Held[] = [];
  #durable: { table: IndexPageTable; roots: IndexRoots; model: Model } | undefined;
  /**
   * `runsMax` is the peak number of sorted runs in the index. `merging` counts the checkpoints taken during a merge.
   */
  runsMax = 1;
  merging = 0;
  /** The peak number of partitions in a key filter. */
  partsMax = 1;

  constructor(seed: number, options: TrialOptions) {
    this.random = new SeededRandom(seed);
    this.#options = options;
    this.store = IndexPageStore.create({ disk: this.#disk, path, cacheBytes: options.cachePages * 4096 });
    this.index = new KeyIndex(this.store, empty, options.runBytes);
  }

  #nameAt(n: number): string {
    return keyNames[this.#options.names ?? 'plain'](n);
  }

  change(): void {
    const { random, index, model } = this;
    const name = this.#nameAt(random.u32() % (random.u32() % 3 === 0 ? 2 : this.#options.keys));
    const key = bytesOf(name);
    const versions = model.get(name) ?? [];
    const dice = random.u32() % 100;
    // Sometimes look the key up first, since the index caches its last lookup.
    if (random.u32() % 3 === 0) index.latest(key);
    if (dice < 70 || versions.length === 0) {
      // A transaction may write a key twice.
      const last = versions.at(-1);
      const isSame = last?.main === this.main && random.u32() % 2 === 0;
      if (!isSame) this.main += 1 + (random.u32() % 2);
      const { main } = this;
      const sub = isSame ? last.sub + 1 : 0;
      const tombstone = versions.length > 0 && random.u32() % 6 === 0;
      const lease = tombstone ? 0n : BigInt(random.u32() % 4);
      index.append(key, main, sub, tombstone, 1, main, 40, lease, 1 + (random.u32() % 3), main - 1);
      model.set(name, [...versions, { main, sub, tombstone, lease }]);
    } else if (dice < 77) {
      const newer = random.u32() % 2 === 0 ? versions.length - 1 : random.u32() % versions.length;
      const from = versions.slice(0, newer).findLastIndex((v) => v.tombstone) + 1;
      const killed = index.killOlder(key, versions[newer] as ModelVersion);
      const revisions = (list: readonly { main: number; sub: number }[]) => list.map((v) => [v.main, v.sub]);
      expect(revisions(killed)).toEqual(revisions(versions.slice(from, newer)).reverse());
      expect(index.killOlder(key, { main: this.main, sub: 999 })).toEqual([]);
      model.set(name, versions.toSpliced(from, newer - from));
      this.#held = [];
    } else if (dice < 88 && versions.length > 1) {
      const victim = random.u32() % (versions.length - 1);
      expect(index.kill(key, versions[victim] as ModelVersion)).toHaveLength(1);
      model.set(name, versions.toSpliced(victim, 1));
      // Drop the open cursors, since a real compaction would wait for any cursor that needs the removed version.
      this.#held = [];
    } else if (versions.at(-1)?.tombstone === true) {
      const killed = index.kill(key, versions.at(-1) as ModelVersion);
      expect(killed.map((v) => v.main)).toEqual(versions.map((v) => v.main).reverse());
      model.delete(name);
      this.#held = [];
    } else {
      const victim = random.u32() % 2 === 0 ? versions.length - 1 : random.u32() % versions.length;
      expect(index.forget(key, versions[victim] as ModelVersion)?.main).toBe(versions[victim]?.main);
      model.set(name, versions.toSpliced(victim, 1));
      this.#held = [];
    }
    const { runs = [] } = index.roots;
    // An index with several trees must declare the newer page layout, so that older releases refuse to open it.
    if (runs.length > 0) expect(this.store.layout).toBe(indexPageLayout.runs);
    this.runsMax = Math.max(this.runsMax, runs.length);
    this.partsMax = Math.max(this.partsMax, ...runs.map(({ filter }) => 1 + (filter?.bounds.length ?? 0)));
  }

  /** Opens and advances cursors that stay open across writes, which they must not see. */
  read(): void {
    const { random, index, model } = this;
    if (this.#held.length < 3) {
      const rev = this.main;
      this.#held.push({ cursor: index.cursor(all, rev), expected: visibleAt(model, rev), next: 0 });
    }
    for (let i = 0; i < 40; i++) {
      this.main++;
      const name = this.#nameAt(random.u32() % this.#options.keys);
      const versions = model.get(name) ?? [];
      index.append(bytesOf(name), this.main, 0, false, 1, this.main, 40, 0n);
      model.set(name, [...versions, { main: this.main, sub: 0, tombstone: false, lease: 0n }]);
      const held = this.#held[random.u32() % this.#held.length];
      if (held !== undefined && random.u32() % 2 === 0) goOn(held, random);
    }
    this.#held = this.#held.filter((h) => h.next < h.expected.length && random.u32() % 5 > 0);
  }

  checkpoint(): void {
    const { random, store } = this;
    const then = { roots: JSON.parse(JSON.stringify(this.index.roots)) as IndexRoots, model: new Map(this.model) };
    if (then.roots.runs?.some((run) => run.inputs > 0) === true) this.merging++;
    store.beginCheckpoint();
    const completes = random.u32() % 4 > 0;
    for (let more = true; more;) {
      more = store.stepCheckpoint(1 + (random.u32() % 30));
      for (let i = random.u32() % 10; i > 0; i--) this.change();
      const { ops, buffers } = store.takeCheckpointOps();
      for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
      store.giveBack(buffers);
      if (!completes && random.u32() % 4 === 0) break;
    }
    if (completes) {
      this.#durable = { table: store.checkpointTable(), ...then };
      store.endCheckpoint();
    } else if (this.#durable === undefined || random.u32() % 2 === 0) store.abandonCheckpoint(false);
    if (store.checkpointing || (this.#durable !== undefined && random.u32() % 3 === 0)) this.#reopen();
  }

  /** Simulates a crash, and reopens the index from the last durable checkpoint. */
  #reopen(): void {
    const durable = this.#durable as { table: IndexPageTable; roots: IndexRoots; model: Model };
    this.store.close();
    this.store = IndexPageStore.open({
      disk: this.#disk,
      path,
      cacheBytes: this.#options.cachePages * 4096,
      table: durable.table,
    });
    this.index = new KeyIndex(this.store, durable.roots, this.#options.runBytes);
    this.model = new Map(durable.model);
    this.#held = [];
  }

  /** Discards the index, and rebuilds it by adding all key versions in order, in batches. */
  rebuild(): void {
    const { random, model } = this;
    this.store.close();
    this.store = IndexPageStore.create({ disk: this.#disk, path, cacheBytes: this.#options.cachePages * 4096 });
    this.index = new KeyIndex(this.store, empty, this.#options.runBytes);
    this.#held = [];
    this.#durable = undefined;
    const load = new IndexBulkLoader(this.index, {
      disk: this.#disk,
      dir: '',
      batchBytes: 1 + (random.u32() % 20_000),
    });
    const rows = [...model].flatMap(([name, versions]) => versions.map((v) => ({ name, ...v })));
    for (const { name, main, sub, tombstone, lease } of rows.sort((a, b) => a.main - b.main || a.sub - b.sub))
      load.add({
        key: bytesOf(name),
        main,
        sub,
        tombstone,
        segment: 1,
        offset: main,
        size: 40,
        lease,
        version: 0,
        createRevision: 0,
      });
    load.finish();
  }

  /** Removes all keys, and checks that the index shrinks back to one key tree without leaking pages. */
  clear(): void {
    const { index, store, model } = this;
    for (const [name, versions] of model)
      for (const v of versions) expect(index.forget(bytesOf(name), v)?.main).toBe(v.main);
    model.clear();
    const key = Buffer.from('last');
    for (let i = 0; i < 5000 && index.roots.runs !== undefined; i++) {
      this.main++;
      index.append(key, this.main, 0, false, 1, 1, 40, 0n);
      index.forget(key, { main: this.main, sub: 0 });
    }
    expect(index.roots.runs).toBeUndefined();
    expect(store.livePages).toBe(3);
    index.verify();
  }

  compare(): void {
    compare(this.index, this.store, this.model, this.main, this.random);
  }
}

describe('a KeyIndex much larger than its cache', () => {
  it.each([
    ['splits into sorted runs when keys arrive in random order', (i: number) => Math.imul(i, 2654435761) >>> 0, true],
    ['stays a single tree when keys arrive in order', (i: number) => i, false],
  ] as const)('%s', (_name, keyAt, hasRuns) => {
    const store = IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path, cacheBytes: 64 * 4096 });
    const index = new KeyIndex(store, empty);
    const keys = 140_000;
    for (let i = 1; i <= keys; i++)
      index.append(Buffer.from(keyAt(i).toString(16).padStart(8, '0')), i, 0, false, 1, i, 40, 0n);
    expect([index.roots.runs !== undefined, store.layout > indexPageLayout.plain]).toEqual([hasRuns, hasRuns]);
    expect(index.countLatest(all)).toBe(keys);
  });
});

it('KeyIndex merges sorted runs so that fewer than 10 exist on average', () => {
  const store = IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path, cacheBytes: 2000 * 4096 });
  const runBytes = 2000;
  const index = new KeyIndex(store, empty, runBytes);
  const keys = 30_000;
  let sum = 0;
  for (let i = 1; i <= keys; i++) {
    index.append(
      Buffer.from((Math.imul(i, 2654435761) >>> 0).toString(16).padStart(8, '0')),
      i,
      0,
      false,
      1,
      i,
      40,
      0n,
    );
    if (i % 100 === 0) sum += index.roots.runs?.length ?? 1;
  }
  const runs = index.roots.runs ?? [];
  expect(runs.reduce((bytes, run) => bytes + run.bytes, 0)).toBeGreaterThan(500 * runBytes);
  expect(sum / (keys / 100)).toBeLessThan(10);
});

it('KeyIndex keeps the number of dirty pages bounded while merging large runs', () => {
  const store = IndexPageStore.create({
    disk: new MemoryDisk({ defer: (fn) => fn() }),
    path,
    cacheBytes: 10_000 * 4096,
  });
  const index = new KeyIndex(store, empty, 40_000);
  let dirtyMax = 0;
  for (let i = 1; i <= 400_000; i++) {
    index.append(
      Buffer.from((Math.imul(i, 2654435761) >>> 0).toString(16).padStart(8, '0')),
      i,
      0,
      false,
      1,
      i,
      40,
      0n,
    );
    if (i % 100 > 0) continue;
    dirtyMax = Math.max(dirtyMax, store.dirtyPages);
    store.beginCheckpoint();
    store.stepCheckpoint(Infinity);
    const { ops, buffers } = store.takeCheckpointOps();
    for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
    store.giveBack(buffers);
    store.endCheckpoint();
  }
  // The largest run's key filter alone has over 80 pages, so this proves that the filter is not written all at once.
  expect(dirtyMax).toBeLessThan(80);
});

it('KeyIndex does not partition the key filter of a run of deleted keys', () => {
  const store = IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path, cacheBytes: 2000 * 4096 });
  const index = new KeyIndex(store, empty, 400_000);
  for (let i = 1; i <= 10_000; i++) {
    const key = Buffer.from((Math.imul(i, 2654435761) >>> 0).toString(16).padStart(8, '0'));
    index.append(key, 2 * i, 0, false, 1, i, 40, 0n);
    index.append(key, 2 * i + 1, 0, true, 1, i, 40, 0n);
  }
  const oldest = index.roots.runs?.at(-1)?.filter;
  expect(oldest?.keys).toBeGreaterThan(4000);
  expect(oldest?.bounds).toEqual([]);
  index.verify();
});

describe('a pausable KeyIndex cursor', () => {
  it.each([undefined, 20_000])('pauses several times while skipping many keys (runBytes: %s)', (runBytes) => {
    const store = IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path, cacheBytes: 1 << 22 });
    const index = new KeyIndex(store, empty, runBytes);
    const nameAt = (i: number): string => String(i).padStart(5, '0');
    const old = [3, 2000, 2001, 5000, 7999];
    let main = 1;
    for (const i of old) index.append(Buffer.from(nameAt(i)), ++main, 0, false, 1, 1, 40, 0n);
    const rev = main;
    for (let i = 0; i < 8000; i++) index.append(Buffer.from(nameAt((i * 7) % 8000)), ++main, 0, false, 1, 1, 40, 0n);
    const list = new VersionList();
    for (const max of [1, 2, 100])
      for (const isFilled of [true, false]) {
        const cursor = index.cursor(all, rev, { pauses: true });
        const found: number[] = [];
        let pauses = 0;
        for (let more = true; more;) {
          if (isFilled) cursor.fill(list, max);
          else list.count = cursor.next() ? 1 : 0;
          found.push(...(isFilled ? list.main.subarray(0, list.count) : list.count > 0 ? [cursor.version.main] : []));
          const isPaused = cursor.isPaused === true;
          if (found.length > 0 && (isPaused || list.count === (isFilled ? max : 1)))
            expect(nameOf(cursor.key)).toBe(nameAt(old[found.length - 1] as number));
          if (isPaused) pauses++;
          // Writes between the cursor's steps must not affect its results.
          if (pauses % 3 === 1) index.append(Buffer.from(nameAt(pauses)), ++main, 0, pauses % 2 === 0, 1, 1, 40, 0n);
          more = isPaused || list.count > 0;
        }
        expect(found).toEqual([2, 3, 4, 5, 6]);
        expect(pauses).toBeGreaterThan(3);
        expect(pauses).toBeLessThan(20);
      }
  });
});

describe('KeyIndex with many sorted runs', () => {
  const seeds = process.env['TSETCD_FULL'] === '1' ? 60 : 6;
  it.each(Array.from({ length: seeds }, (_, i) => i + 1))(
    'matches a model through random changes, checkpoints and rebuilds (seed %d)',
    (seed) => {
      const options = {
        keys: [8, 60, 400][seed % 3] as number,
        names: (['plain', 'nested', 'alike', 'long'] as const)[seed % 4] as KeyNames,
        runBytes: [300, 1500, 6000][(seed >> 1) % 3] as number,
        cachePages: 100,
      };
      const trial = new Trial(seed, options);
      const { random } = trial;
      for (let round = 0; round < 40; round++) {
        for (let i = random.u32() % 120; i > 0; i--) trial.change();
        if (random.u32() % 2 === 0) trial.read();
        if (random.u32() % 2 === 0) trial.checkpoint();
        if (round % 8 === 7) trial.compare();
        if (round % 20 === 15) trial.rebuild();
      }
      expect(trial.runsMax).toBeGreaterThan(3);
      trial.clear();
    },
  );

  it('matches a model when the runs span many pages', () => {
    const trial = new Trial(1, { keys: 6000, runBytes: 12_000, cachePages: 150 });
    for (let round = 0; round < 30; round++) {
      for (let i = 0; i < 300 + (round % 7) * 10; i++) trial.change();
      trial.checkpoint();
      trial.index.verify();
    }
    trial.compare();
    expect([trial.runsMax > 3, trial.merging > 0, trial.partsMax > 3]).toEqual([true, true, true]);
    trial.clear();
  });
});
