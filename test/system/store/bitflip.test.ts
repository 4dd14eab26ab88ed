// Tests rule F-9 by flipping the bits of a small data directory one at a time. The store must refuse to open, rebuild
// itself or be unaffected. It must never return wrong data.
// @module-tag slow
// @module-tag long
import { describe, expect, it } from 'vitest';
import { type Log, silentLog } from '../../../src/base/log.ts';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { StoreCorruptError } from '../../../src/store/backend.ts';
import { Model, compare, randomOp, applyOp, open, settle, runTurns } from '../../unit/store/revlog/harness.ts';
import type { Op } from '../../unit/store/revlog/harness.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const dir = '/data/snap/db';
type Image = Map<string, Uint8Array>;

function imageOf(disk: MemoryDisk): Image {
  const image: Image = new Map();
  for (const name of disk.list(dir)) {
    const file = disk.open(`${dir}/${name}`, { write: false });
    const bytes = new Uint8Array(file.size());
    file.read(bytes, 0);
    file.close();
    image.set(name, bytes);
  }
  return image;
}

function diskOf(image: Image, clock: FakeClock): MemoryDisk {
  const disk = new MemoryDisk(clock);
  disk.mkdir(dir, 0o700);
  for (const [name, bytes] of image) {
    const file = disk.open(`${dir}/${name}`, { write: true, create: true });
    file.write(bytes, 0);
    file.close();
  }
  return disk;
}

/** Creates a small data directory. `how` selects a clean close, a segment rewrite or a kill. */
async function make(
  seed: number,
  changes: number,
  how: 'closed' | 'rewritten' | 'killed',
): Promise<{ image: Image; ops: Op[] }> {
  const random = new SeededRandom(seed);
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  const model = new Model();
  const ops: Op[] = [];
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { segmentBytes: 1200, checkpointBytes: 700 });
  for (let i = 0; i < changes; i++) {
    const op = randomOp(random, model, { keys: 6, valueBytes: 20 });
    model.apply(op);
    ops.push(op);
    applyOp(backend, op, model.index);
    if (i % 5 === 4) await runTurns(clock, 30);
    if (how === 'rewritten' && i === changes - 6) await settle(clock, backend.defragment());
  }
  if (how === 'killed') {
    await runTurns(clock, 60);
    backend.abandon();
  } else await settle(clock, backend.close());
  return { image: imageOf(disk), ops };
}

function modelAt(ops: readonly Op[], n: number): Model {
  const m = new Model();
  for (const op of ops.slice(0, n)) m.apply(op);
  return m;
}

interface Tally {
  refused: number;
  rebuilt: number;
  same: number;
  earlier: number;
}

function flipAll(
  image: Image,
  ops: readonly Op[],
  only: (name: string) => boolean,
  mayBeEarlier: boolean,
  // By default, flip at least one bit in every byte. TSETCD_FULL=1 flips every bit.
  step = process.env['TSETCD_FULL'] === '1' ? 1 : 7,
): Tally {
  const clock = new FakeClock();
  const tally: Tally = { refused: 0, rebuilt: 0, same: 0, earlier: 0 };
  const models = new Map<number, Model>();
  for (const [name, bytes] of image) {
    if (!only(name)) continue;
    for (let bit = 0; bit < bytes.length * 8; bit += step) {
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
      const disk = diskOf(image, clock);
      bytes[bit >> 3] = (bytes[bit >> 3] as number) ^ (1 << (bit & 7));
      let warned = false;
      const log: Log = { ...silentLog, warn: () => (warned = true), named: () => log };
      try {
        const backend = open(disk, clock, { log, verify: false });
        const index = backend.consistentIndex;
        if (index !== ops.length) {
          if (!mayBeEarlier) throw new Error(`content of entry ${index}`);
          tally.earlier++;
        }
        let model = models.get(index);
        if (model === undefined) models.set(index, (model = modelAt(ops, index)));
        compare(backend, model, new SeededRandom(1));
        if (warned) tally.rebuilt++;
        else tally.same++;
        backend.abandon();
      } catch (error) {
        if (!(error instanceof StoreCorruptError))
          throw new Error(`${name}: byte ${bit >> 3}, bit ${bit & 7} of ${bytes.length}`, { cause: error });
        expect(error.path).toContain(dir);
        tally.refused++;
      }
      clock.clear();
    }
  }
  return tally;
}

describe('a store with a flipped bit', () => {
  it('never serves wrong data from its log or checkpoint after a clean shutdown', { timeout: 300_000 }, async () => {
    const { image, ops } = await make(1, 9, 'closed');
    const t = flipAll(image, ops, (n) => !n.endsWith('.pages'), false);
    expect(t.refused).toBeGreaterThan(0);
    expect(t.rebuilt).toBeGreaterThan(0);
  });
  it('rebuilds corrupt index pages after a clean shutdown', { timeout: 300_000 }, async () => {
    const { image, ops } = await make(2, 30, 'rewritten');
    const t = flipAll(image, ops, (n) => n.endsWith('.pages'), false, 41);
    expect(t.refused).toBe(0);
    expect(t.rebuilt).toBeGreaterThan(0);
  });
  it('never serves wrong data from its log or checkpoint after segment rewrites', { timeout: 300_000 }, async () => {
    const { image, ops } = await make(3, 24, 'rewritten');
    expect([...image.keys()].some((n) => /-000[1-9]\.seg$/.test(n))).toBe(true);
    const t = flipAll(image, ops, (n) => !n.endsWith('.pages'), false);
    expect(t.refused).toBeGreaterThan(0);
  });
  it('refuses to open or loses only its latest commits after a kill', { timeout: 300_000 }, async () => {
    const { image, ops } = await make(4, 10, 'killed');
    const t = flipAll(image, ops, (n) => !n.endsWith('.pages'), true);
    expect(t.refused).toBeGreaterThan(0);
  });
});

describe('a store with missing files', () => {
  it('rebuilds a missing or empty index', async () => {
    for (const how of ['closed', 'rewritten', 'killed'] as const) {
      const { image, ops } = await make(5, 60, how);
      for (const lose of ['index.ckpt', 'pages', 'both', 'empty']) {
        const left: Image = new Map(image);
        for (const name of image.keys()) {
          if ((lose === 'index.ckpt' || lose === 'both') && name === 'index.ckpt') left.delete(name);
          if ((lose === 'pages' || lose === 'both') && name.endsWith('.pages')) left.delete(name);
          if (lose === 'empty' && name.endsWith('.pages')) left.set(name, new Uint8Array(0));
        }
        const clock = new FakeClock();
        const disk = diskOf(left, clock);
        const backend = open(disk, clock, { verify: lose !== 'empty' });
        compare(backend, modelAt(ops, backend.consistentIndex), new SeededRandom(1));
        await settle(clock, backend.close());
        const again = open(disk, clock);
        compare(again, modelAt(ops, again.consistentIndex), new SeededRandom(2));
        again.abandon();
      }
    }
  });

  it('refuses to open without a segment that held committed data', async () => {
    for (const how of ['closed', 'rewritten'] as const) {
      const { image, ops } = await make(6, 60, how);
      let refused = 0;
      for (const name of image.keys()) {
        if (!name.endsWith('.seg')) continue;
        const left: Image = new Map(image);
        left.delete(name);
        const clock = new FakeClock();
        try {
          const backend = open(diskOf(left, clock), clock);
          compare(backend, modelAt(ops, ops.length), new SeededRandom(1));
          backend.abandon();
        } catch (error) {
          expect(error).toBeInstanceOf(StoreCorruptError);
          refused++;
        }
      }
      expect(refused).toBeGreaterThan(0);
      expect(refused).toBeGreaterThanOrEqual([...image.keys()].filter((n) => n.endsWith('.seg')).length - 1);
    }
  });
});
