// Tests rebuilding the index from the log, including when an old row is still in its segment but a rewrite has removed
// the row that superseded it.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { Model, compare, applyOp, kvBytes, open, settle, tombstoneBytes, runTurns } from './harness.ts';
import type { Op } from './harness.ts';

const dir = '/data/snap/db';
const victims = ['gone', 'gone/with-a-lease', 'gone/twice', 'back'].map((k) => Buffer.from(k));

it('an index rebuild does not resurrect deleted keys whose tombstones were compacted away', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const model = new Model();
  let backend = open(disk, clock);
  const apply = (op: Op): void => {
    model.apply(op);
    applyOp(backend, op, model.index);
  };
  const write = async (key: Uint8Array, bytes: number | undefined, lease = 0n): Promise<void> => {
    const main = model.main + 1;
    const tombstone = bytes === undefined;
    const kv = tombstone ? tombstoneBytes(key) : kvBytes(key, main, Buffer.alloc(bytes, main), lease);
    apply({ kind: 'write', main, rows: [{ key, tombstone, kv, lease }] });
    // Let the store commit, since segments rotate only at a commit.
    if (main % 20 === 0) await runTurns(clock, 20);
  };
  // This segment is never rewritten, since nearly all of its rows stay live.
  for (let i = 0; i < 60; i++) await write(Buffer.from(`stays/${i}`), 200);
  for (const key of victims) await write(key, 10, key === victims[1] ? 7n : 0n);
  await write(victims[2] as Uint8Array, 10, 8n);
  for (let i = 0; i < 60; i++) await write(Buffer.from(`stays/too/${i}`), 200);
  // These segments will be rewritten: they hold the tombstones, among superseded versions of one key.
  for (let i = 0; i < 200; i++) {
    await write(Buffer.from('busy'), 200);
    const victim = i % 20 === 10 ? victims[(i - 10) / 20] : undefined;
    if (victim !== undefined) await write(victim, undefined);
  }
  await runTurns(clock, 50);
  apply({ kind: 'kill', kills: model.compaction(model.main) });
  await write(victims[3] as Uint8Array, 20, 7n);
  const stayed = backend.stats.segments;
  for (let i = 0; i < 2000 && backend.stats.segments === stayed; i++) await runTurns(clock, 1);
  expect(backend.stats.segments, 'some segments were rewritten').toBeLessThan(stayed);
  expect(
    disk.list(dir).filter((name) => name.endsWith('-0000.seg')).length,
    'and the first ones were not',
  ).toBeGreaterThan(1);
  compare(backend, model, new SeededRandom(1));
  await settle(clock, backend.close());

  for (const lost of ['index.ckpt', 'pages']) {
    for (const name of disk.list(dir)) if (name.endsWith(lost)) disk.unlink(`${dir}/${name}`);
    backend = open(disk, clock);
    compare(backend, model, new SeededRandom(2));
    await settle(clock, backend.close());
  }
});

it('an index rebuild is complete after a failed page write and after a killed start', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const options = { cacheBytes: 64 * 4096, segmentBytes: 200 * 1024, checkpointBytes: 1 << 20 };
  const model = new Model();
  let backend = open(disk, clock, { ...options, verify: false });
  for (let i = 0; i < 4000; i++) {
    // Use long keys, so that the index is larger than its cache.
    const key = Buffer.from(String(Math.imul(i, 2654435761) >>> 0).padStart(200, '0'));
    const main = model.main + 1;
    const op: Op = {
      kind: 'write',
      main,
      rows: [{ key, tombstone: false, kv: kvBytes(key, main, Buffer.alloc(1), 0n), lease: 0n }],
    };
    model.apply(op);
    applyOp(backend, op, model.index);
    if (i % 200 === 0) await runTurns(clock, 20);
  }
  await settle(clock, backend.close());
  disk.unlink(`${dir}/index.ckpt`);

  for (const isKilled of [true, false]) {
    let writes = 0;
    disk.fault = (op, path) => {
      if (op !== 'write' || !path.endsWith('.pages') || ++writes !== 20) return undefined;
      if (isKilled) throw new Error('killed');
      return 'ENOSPC';
    };
    if (isKilled) expect(() => open(disk, clock, options)).toThrow('killed');
    else backend = open(disk, clock, options);
    expect(writes, 'the index is larger than its cache').toBe(20);
  }
  disk.fault = () => undefined;
  compare(backend, model, new SeededRandom(1));
  await settle(clock, backend.close());
});
