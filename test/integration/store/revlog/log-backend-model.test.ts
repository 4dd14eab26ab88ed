// Compares LogBackend with a model under random operations: shutdowns, crashes, compactions, defragmentation, memory
// release, long-lived views, and index loss or corruption while the store is closed or open.
// @module-tag long
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import type { BackendView } from '../../../../src/store/backend.ts';
import {
  Model,
  compare,
  compareView,
  randomOp,
  applyOp,
  open,
  settle,
  runTurns,
} from '../../../unit/store/revlog/harness.ts';
import type { Op } from '../../../unit/store/revlog/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const dir = '/data/snap/db';

/** Deletes the index, or corrupts each of its pages. The log alone must always be enough to rebuild it. */
function harmIndex(disk: MemoryDisk, random: SeededRandom): void {
  const pages = disk.list(dir).filter((name) => name.endsWith('.pages'));
  const how = random.u32() % 3;
  if (how === 0) disk.unlink(`${dir}/index.ckpt`);
  else if (how === 1) for (const name of pages) disk.unlink(`${dir}/${name}`);
  else
    for (const name of pages) {
      const file = disk.open(`${dir}/${name}`, { write: true });
      const byte = Buffer.alloc(1);
      for (let at = random.u32() % 4096; at < file.size(); at += 4096) {
        file.read(byte, at);
        byte[0] = (byte[0] as number) ^ 0x10;
        file.write(byte, at);
      }
      file.close();
    }
}

async function run(
  seed: number,
  steps: number,
  options: { keys: number; valueBytes: number; longKeys?: boolean; cacheBytes?: number; indexRunBytes?: number },
): Promise<void> {
  const random = new SeededRandom(seed);
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const { cacheBytes = 512 * 1024, indexRunBytes } = options;
  const openOptions = { cacheBytes, ...(indexRunBytes === undefined ? {} : { indexRunBytes }) };
  let backend = open(disk, clock, openOptions);
  let model = new Model();
  const history: Op[] = [];
  let views: { view: BackendView; model: Model }[] = [];
  const replayed = (n: number): Model => {
    const m = new Model();
    for (const op of history.slice(0, n)) m.apply(op);
    return m;
  };
  for (let step = 0; step < steps; step++) {
    const dice = random.u32() % 1000;
    if (dice < 940) {
      const op = randomOp(random, model, options);
      model.apply(op);
      history.push(op);
      applyOp(backend, op, model.index);
    } else if (dice < 945) void backend.releaseMemory();
    else if (dice < 960) await runTurns(clock, random.u32() % 40);
    else if (dice < 970) {
      if (views.length < 3) views.push({ view: backend.view(), model: replayed(history.length) });
    } else if (dice < 975) {
      const v = views.shift();
      if (v !== undefined) {
        compareView(v.view, v.model);
        v.view.release();
      }
    } else if (dice < 980) await settle(clock, backend.defragment());
    else if (dice < 990) compare(backend, model, random);
    else if (dice < 995) {
      for (const v of views) compareView(v.view, v.model);
      views = [];
      await settle(clock, backend.close());
      clock.clear();
      if (random.u32() % 2 === 0) harmIndex(disk, random);
      backend = open(disk, clock, openOptions);
      compare(backend, model, random);
    } else {
      // Simulate a process kill: everything written to the disk survives, but uncommitted changes are lost.
      const durable = backend.durableIndex;
      backend.abandon();
      clock.clear();
      views = [];
      if (random.u32() % 2 === 0 && disk.stat(`${dir}/index.ckpt`) !== undefined) harmIndex(disk, random);
      backend = open(disk, clock, openOptions);
      expect(backend.consistentIndex).toBeGreaterThanOrEqual(durable);
      history.length = backend.consistentIndex;
      model = replayed(history.length);
      compare(backend, model, random);
    }
  }
  compare(backend, model, random);
  for (const v of views) {
    compareView(v.view, v.model);
    v.view.release();
  }
  await settle(clock, backend.close());
}

describe('LogBackend under random operations and crashes', () => {
  const seeds = process.env['TSETCD_FULL'] === '1' ? 4 : 2;
  for (let seed = 1; seed <= 3 * seeds; seed++)
    it(`matches a model with short keys (seed ${seed})`, () => run(seed, 1500, { keys: 300, valueBytes: 200 }));
  for (let seed = 1; seed <= seeds; seed++)
    it(`matches a model with few keys and many versions (seed ${seed})`, () =>
      run(100 + seed, 1500, { keys: 5, valueBytes: 100 }));
  for (let seed = 1; seed <= seeds; seed++)
    it(`matches a model with keys of up to 9,000 bytes (seed ${seed})`, () =>
      run(200 + seed, 600, { keys: 60, valueBytes: 300, longKeys: true }));
  for (let seed = 1; seed <= seeds; seed++)
    it(`matches a model with an index of several trees (seed ${seed})`, () =>
      run(400 + seed, 1000, {
        keys: [5, 300][seed % 2] as number,
        valueBytes: 60,
        longKeys: seed === 4,
        indexRunBytes: 700,
      }));
  it('matches a model with many keys and a small cache', () =>
    run(300, 2500, { keys: 3000, valueBytes: 60, cacheBytes: 64 * 4096 }));
});
