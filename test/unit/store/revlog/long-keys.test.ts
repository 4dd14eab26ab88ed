// Tests that older indexes, which store a long key once per version, still open and accept writes. New versions share
// one copy of the key.
import { describe, expect, it } from 'vitest';
import type { Log } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { readKeyValueFields } from '../../../../src/store/revlog/format.ts';
import { loadCheckpoint } from '../../../../src/store/revlog/checkpoint/checkpoint.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { readSampleFiles } from '../../../support/store-samples.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { Model, compare, applyOp, kvBytes, open, settle, tombstoneBytes } from './harness.ts';
import type { Op } from './harness.ts';

const dir = '/data/snap/db';

function placeStored(clock: FakeClock, layout: 3 | 4 | 5 | 6 = 3): MemoryDisk {
  const disk = new MemoryDisk(clock);
  disk.mkdir(dir, 0o700);
  for (const [path, content] of readSampleFiles(`index-${layout}-long-keys`)) {
    const file = disk.open(`${dir}/${path.slice(path.lastIndexOf('/') + 1)}`, { write: true, create: true });
    file.write(content, 0);
    file.close();
  }
  return disk;
}

function mark(disk: MemoryDisk): string {
  const file = disk.open(`${dir}/index.ckpt`, { write: false });
  const bytes = Buffer.alloc(8);
  file.read(bytes, 0);
  file.close();
  return bytes.latin1Slice();
}

/** Builds the expected model from the log's rows, to compare the index with. */
function modelOf(backend: LogBackend): Model {
  const model = new Model();
  const scan = backend.scan(0, Infinity);
  for (let r = scan.next(); r !== undefined; r = scan.next()) {
    const { key, lease } = readKeyValueFields(r.value);
    model.apply({
      kind: 'write',
      main: r.main,
      rows: [{ key: Buffer.from(key), tombstone: r.tombstone, kv: Buffer.from(r.value), lease }],
    });
  }
  scan.close();
  model.index = backend.consistentIndex;
  return model;
}

/** A logger that fails the test if the index is rebuilt. */
const log: Log = {
  ...silentLog,
  warn: (message) => {
    throw new Error(message);
  },
};

it.each([4, 6] as const)('a store with index layout %d opens without an index rebuild', (layout) => {
  const clock = new FakeClock();
  const disk = placeStored(clock, layout);
  expect(mark(disk)).toBe(`TSINDEX${layout}`);
  const runs = loadCheckpoint(disk, dir).loaded?.state.roots.runs;
  if (layout === 6) expect(runs?.some((run) => run.inputs > 0)).toBe(true);
  else expect(runs).toBeUndefined();
  const backend = open(disk, clock, { log });
  const model = modelOf(backend);
  expect(model.keys.size).toBe(16);
  compare(backend, model, new SeededRandom(1));
  backend.abandon();
});

it('a store with index layout 5 has its index rebuilt on open', () => {
  const clock = new FakeClock();
  const disk = placeStored(clock, 5);
  expect(loadCheckpoint(disk, dir).reason).toBe('checkpointLayoutUnknown');
  const backend = open(disk, clock);
  const model = modelOf(backend);
  expect(model.keys.size).toBe(16);
  compare(backend, model, new SeededRandom(1));
  backend.abandon();
});

describe('a store of index layout 3 with long keys', () => {
  it('opens without a rebuild and keeps its layout until a long key is written', async () => {
    const clock = new FakeClock();
    const disk = placeStored(clock);
    expect(mark(disk)).toBe('TSINDEX3');
    let backend = open(disk, clock, { log });
    const model = modelOf(backend);
    expect(model.keys.size).toBe(16);
    compare(backend, model, new SeededRandom(1));
    const main = model.main + 1;
    const key = Buffer.from('short');
    const op: Op = {
      kind: 'write',
      main,
      rows: [{ key, tombstone: false, kv: kvBytes(key, main, Buffer.from('v'), 0n), lease: 0n }],
    };
    model.apply(op);
    applyOp(backend, op, model.index);
    await settle(clock, backend.close());
    expect(mark(disk)).toBe('TSINDEX3');
    backend = open(disk, clock, { log });
    compare(backend, model, new SeededRandom(2));
    backend.abandon();
  });

  it.each([1, 2, 3, 4])('stays correct across further writes, compactions and restarts (seed %d)', async (seed) => {
    const random = new SeededRandom(seed);
    const clock = new FakeClock();
    const disk = placeStored(clock);
    let backend = open(disk, clock, { log });
    const model = modelOf(backend);
    const keys = model.sortedKeys();
    for (let round = 0; round < 6; round++) {
      for (let i = 0; i < 60; i++) {
        const key = keys[random.u32() % keys.length]!;
        const main = model.main + 1;
        const tombstone = model.visible(key, Infinity) !== undefined && random.u32() % 6 === 0;
        const lease = tombstone ? 0n : BigInt(random.u32() % 4);
        const kv = tombstone ? tombstoneBytes(key) : kvBytes(key, main, Buffer.from(`v${i}`), lease);
        let op: Op = { kind: 'write', main, rows: [{ key, tombstone, kv, lease }] };
        if (random.u32() % 20 === 0) op = { kind: 'kill', kills: model.compaction(1 + (random.u32() % model.main)) };
        model.apply(op);
        applyOp(backend, op, model.index);
      }
      compare(backend, model, random);
      await settle(clock, backend.close());
      clock.clear();
      expect(mark(disk)).toBe('TSINDEX4');
      if (round === 4) disk.unlink(`${dir}/index.ckpt`);
      backend = open(disk, clock, round === 4 ? {} : { log });
      compare(backend, model, random);
    }
    await settle(clock, backend.close());
  });
});
