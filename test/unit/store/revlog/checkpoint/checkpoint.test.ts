// Tests that a checkpoint can fail at any step: the index keeps working, the previous checkpoint stays valid, and the
// next one succeeds.
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import type { DiskError } from '../../../../../src/base/disk.ts';
import { KeyIndex } from '../../../../../src/store/index/key-index.ts';
import { IndexPageStore } from '../../../../../src/store/index/page-store.ts';
import { CheckpointWriter, loadCheckpoint } from '../../../../../src/store/revlog/checkpoint/checkpoint.ts';
import { RowDirectory } from '../../../../../src/store/revlog/log-file.ts';
import { FaultyDisk, type FaultyOp } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { runTurns } from '../harness.ts';

const dir = '/db';
const pagesName = 'index-00000001.pages';

class Fixture {
  readonly clock = new FakeClock();
  readonly disk = new FaultyDisk(this.clock);
  readonly store: IndexPageStore;
  readonly index: KeyIndex;
  readonly thread = this.disk.thread();
  #main = 1;

  constructor() {
    this.disk.mkdir(dir, 0o700);
    this.store = IndexPageStore.create({ disk: this.disk, path: `${dir}/${pagesName}`, cacheBytes: 64 * 4096 });
    this.index = new KeyIndex(this.store, { keys: 0, leases: 0, buckets: 0 });
  }

  put(key: string): void {
    this.#main++;
    this.index.append(Buffer.from(key), this.#main, 0, false, 1, this.#main * 40, 40, 0n);
  }

  /** Deletes a key, and removes all of its versions from the index. */
  drop(key: string): void {
    this.#main++;
    this.index.append(Buffer.from(key), this.#main, 0, true, 1, this.#main * 40, 40, 0n);
    this.index.kill(Buffer.from(key), { main: this.#main, sub: 0 });
  }

  /** Runs a checkpoint, and returns the revision that it covers and its outcome. */
  async checkpoint(
    meanwhile?: () => void,
  ): Promise<{ readonly shows: number; readonly error: DiskError | undefined; readonly ended: number }> {
    const at = { segment: 1, offset: 0 };
    const shows = this.#main;
    let ended = 0;
    let error: DiskError | undefined;
    new CheckpointWriter({
      disk: this.disk,
      dir,
      clock: this.clock,
      thread: this.thread,
      store: this.store,
      state: {
        commit: shows,
        at,
        end: at,
        pagesName,
        roots: this.index.roots,
        files: [],
        tail: { rows: 0, rowBytes: 0, firstMain: 0, firstSub: 0, lastMain: 0, lastSub: 0 },
      },
      directory: new RowDirectory().encode(0),
      pieceBytes: () => 1 << 20,
      commitDurable: () => true,
      done: (e) => {
        ended++;
        error = e;
      },
    });
    meanwhile?.();
    await runTurns(this.clock, 400);
    return { shows, error, ended };
  }

  /** Loads the checkpoint as a restart would, and returns its revision and number of versions. */
  onDisk(): { readonly shows: number; readonly versions: number } | undefined {
    const { loaded } = loadCheckpoint(this.disk, dir);
    if (loaded === undefined) return undefined;
    const pages = IndexPageStore.open({
      disk: this.disk,
      path: `${dir}/${pagesName}`,
      cacheBytes: 1 << 20,
      table: loaded.table,
    });
    let versions = 0;
    new KeyIndex(pages, loaded.state.roots).verify(() => versions++);
    pages.close();
    return { shows: loaded.state.commit, versions };
  }
}

describe('index checkpoint failure', () => {
  const steps: readonly [string, FaultyOp, RegExp, string][] = [
    ['the pages do not fit on the disk', 'write', /\.pages$/, 'ENOSPC'],
    ['syncing the pages fails', 'sync', /\.pages$/, 'EIO'],
    ['its file cannot be created', 'open', /\.tmp$/, 'EMFILE'],
    ['its file does not fit on the disk', 'write', /\.tmp$/, 'ENOSPC'],
    ['syncing its file fails', 'sync', /\.tmp$/, 'EIO'],
    ['renaming its file fails', 'rename', /\.tmp$/, 'EIO'],
    ['syncing the directory fails', 'syncDir', /db$/, 'EIO'],
  ];
  it.each(steps)('leaves a valid checkpoint and allows a retry when %s', async (_what, op, path, code) => {
    const f = new Fixture();
    for (let i = 0; i < 2000; i++) f.put(`key/${i % 1500}`);
    const first = await f.checkpoint();
    expect(first).toMatchObject({ error: undefined, ended: 1 });
    expect(f.onDisk()).toEqual({ shows: first.shows, versions: first.shows - 1 });

    for (let round = 0; round < 3; round++) {
      for (let i = 0; i < 900; i++) f.put(`key/${(i * 7) % 2500}`);
      f.disk.fault = (o, p) => (o === op && path.test(p) ? code : undefined);
      const failed = await f.checkpoint(() => {
        for (let i = 0; i < 300; i++) f.put(`key/${i * 3}`);
      });
      f.disk.fault = () => undefined;
      expect(failed.ended).toBe(1);
      expect(failed.error?.code).toBe(code);
      f.store.verify();
      f.index.verify();
      // Whether the checkpoint on disk is the old or the new one, it must be complete.
      const there = f.onDisk();
      expect(there?.versions).toBe((there?.shows ?? 0) - 1);
      expect(f.disk.list(dir).filter((n) => n.endsWith('.tmp'))).toEqual([]);
    }
    const last = await f.checkpoint();
    expect(last).toMatchObject({ error: undefined, ended: 1 });
    expect(f.onDisk()).toEqual({ shows: last.shows, versions: last.shows - 1 });
  });

  it('keeps the index consistent under random disk errors and concurrent changes', async () => {
    const random = new SeededRandom(3);
    const f = new Fixture();
    let failures = 0;
    for (let round = 0; round < 60; round++) {
      for (let i = random.u32() % 400; i > 0; i--) f.put(`key/${random.u32() % 4000}`);
      let left = random.u32() % 40;
      f.disk.fault = (o) =>
        (o === 'write' || o === 'sync' || o === 'rename' || o === 'syncDir') && left-- === 0 ? 'EIO' : undefined;
      const { error, shows } = await f.checkpoint(() => {
        for (let i = random.u32() % 200; i > 0; i--) f.put(`key/${random.u32() % 4000}`);
      });
      f.disk.fault = () => undefined;
      if (error !== undefined) failures++;
      f.store.verify();
      const there = f.onDisk();
      if (error === undefined) expect(there?.shows).toBe(shows);
      if (there !== undefined) expect(there.versions).toBe(there.shows - 1);
    }
    expect(failures).toBeGreaterThan(10);
    f.index.verify();
  });
});

describe('the index file', () => {
  const bytes = (f: Fixture): number => f.disk.stat(`${dir}/${pagesName}`)?.bytes ?? 0;

  it('shrinks after most keys are removed', async () => {
    const f = new Fixture();
    const keys = 30_000;
    for (let i = 0; i < keys; i++) f.put(`key/${(i * 7919) % keys}`);
    await f.checkpoint();
    const full = bytes(f);
    expect(full).toBeGreaterThan(400 * 4096);
    // Keep every 300th key, so that live pages are scattered across the file.
    for (let i = 0; i < keys; i++) if (i % 300 !== 0) f.drop(`key/${i}`);
    for (let i = 0; i < 4; i++) {
      f.put('key/0');
      await f.checkpoint();
      f.store.verify();
    }
    expect(f.onDisk()?.versions).toBe(104);
    expect(bytes(f)).toBeLessThan((1 << 20) + 64 * 4096);
    for (let i = 0; i < keys; i++) f.put(`again/${i}`);
    await f.checkpoint();
    expect(f.onDisk()?.versions).toBe(keys + 104);
  });

  it('stays valid while it grows and shrinks and some checkpoints fail', async () => {
    const random = new SeededRandom(9);
    const f = new Fixture();
    const live = new Set<string>();
    let smallest = Infinity;
    for (let round = 0; round < 40; round++) {
      const growing = round % 8 < 4;
      for (let i = 0; i < 2500; i++) {
        const key = `key/${random.u32() % 12_000}`;
        if (growing === !live.has(key) && growing) {
          f.put(key);
          live.add(key);
        } else if (!growing) for (const k of [...live].slice(0, 2)) if (live.delete(k)) f.drop(k);
      }
      let left = random.u32() % 3 === 0 ? random.u32() % 20 : Infinity;
      f.disk.fault = (o) => ((o === 'write' || o === 'sync' || o === 'truncate') && left-- === 0 ? 'EIO' : undefined);
      const then = live.size;
      const { error } = await f.checkpoint();
      f.disk.fault = () => undefined;
      f.store.verify();
      const there = f.onDisk();
      if (error === undefined) expect(there?.versions).toBe(then);
      if (round > 8) smallest = Math.min(smallest, bytes(f));
    }
    f.index.verify();
    expect(smallest).toBeLessThan(1.5 * (1 << 20));
  });
});

describe('loadCheckpoint', () => {
  it.each([
    ['stat', 'EACCES'],
    ['open', 'EMFILE'],
    ['read', 'EIO'],
  ] as const)('returns the reason instead of throwing when %s fails with %s', async (op, code) => {
    const f = new Fixture();
    f.put('a');
    await f.checkpoint();
    expect(f.onDisk()).toBeDefined();
    f.disk.fault = (o, p) => (o === op && p.endsWith('.ckpt') ? code : undefined);
    const { loaded, why } = loadCheckpoint(f.disk, dir);
    expect(loaded).toBeUndefined();
    expect(why).toContain(code);
  });
});
