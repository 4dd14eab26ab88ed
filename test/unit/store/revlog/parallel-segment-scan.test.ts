// Tests rebuilding the index with worker threads. The result must be the same without workers, or if they exit early.
import { expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { openBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import {
  Model,
  compare,
  applyOp,
  kvBytes,
  open,
  segmentHelper,
  settle,
  smallOptions,
  tombstoneBytes,
  runTurns,
} from './harness.ts';
import type { Op } from './harness.ts';

const dir = '/data/snap/db';

/** Creates a log of over ten segments, with versions, tombstones, leases, metadata entries and dead rows. */
async function makeLog(): Promise<{ clock: FakeClock; disk: MemoryDisk; model: Model }> {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const random = new SeededRandom(1);
  const model = new Model();
  const backend = open(disk, clock, { segmentBytes: 16 * 1024 });
  const apply = (op: Op): void => {
    model.apply(op);
    applyOp(backend, op, model.index);
  };
  for (let i = 0; i < 1500; i++) {
    const n = random.u32();
    const key = Buffer.from(`key/${n % 400}`);
    const main = model.main + 1;
    const lease = n % 5 === 0 ? BigInt(1 + (n % 3)) : 0n;
    const tombstone = n % 11 === 0 && model.keys.get(key.toString('latin1'))?.at(-1)?.tombstone === false;
    const kv = tombstone ? tombstoneBytes(key) : kvBytes(key, main, Buffer.alloc(n % 200, i), lease);
    apply({ kind: 'write', main, rows: [{ key, tombstone, kv, lease: tombstone ? 0n : lease }] });
    if (i % 50 === 0)
      apply({ kind: 'bucket', bucket: 'lease', key: Buffer.from(`lease ${i % 300}`), value: Buffer.from(`${i}`) });
    if (i === 700) apply({ kind: 'kill', kills: model.compaction(model.main) });
    if (i % 20 === 0) await runTurns(clock, 20);
  }
  await settle(clock, backend.close());
  return { clock, disk, model };
}

it.each([
  ['without a worker thread', undefined, 0],
  ['when the worker reads all its segments', Infinity, 0],
  ['when the worker exits at once', 0, 0],
  ['when the worker exits after two segments', 2, 1],
  ['when the worker exits before sorting its rows', -1, 1],
])('an index rebuild is complete %s', async (_name, end, readAgain) => {
  const { clock, disk, model } = await makeLog();
  const segments = disk.list(dir).filter((name) => name.endsWith('.seg')).length;
  expect(segments).toBeGreaterThan(10);
  disk.unlink(`${dir}/index.ckpt`);
  const warnings: string[] = [];
  const log: Log = { ...silentLog, warn: (message) => void warnings.push(message) };
  // The worker scans half of the sealed segments, sends one response for each, and then sorts. An `end` of -1 makes it
  // exit just before sorting.
  const answers = end === -1 ? Math.floor((segments - 1) / 2) : end;
  const helper = answers === undefined ? {} : { startSegmentHelper: () => segmentHelper(disk, answers) };
  const backend = openBackend({ ...smallOptions, disk, dir, clock, log, verify: true, ...helper });
  compare(backend, model, new SeededRandom(1));
  expect(warnings.filter((line) => line.includes('reading its part again'))).toHaveLength(readAgain);
  await settle(clock, backend.close());
});

it.each([
  ['when all workers finish', [Infinity, Infinity, Infinity]],
  ['when two workers exit early', [0, Infinity, 1]],
  ['when all workers exit early', [2, 1, 2]],
])('a four-thread index rebuild bypasses the page cache and is complete %s', async (_name, ends) => {
  const { clock, disk, model } = await makeLog();
  const finished = disk
    .list(dir)
    .filter((name) => name.endsWith('.seg'))
    .sort()
    .slice(0, -1);
  disk.unlink(`${dir}/index.ckpt`);
  const passed = new Set<string>();
  const openFile = disk.open.bind(disk);
  disk.open = (path, options) => {
    const file = openFile(path, options);
    file.onePass = (pass) =>
      pass((into, position) => {
        passed.add(path.slice(dir.length + 1));
        return file.read(into, position);
      });
    return file;
  };
  const left = [...ends];
  const backend = open(disk, clock, {
    uncachedBytesMin: 100_000,
    startSegmentHelper: () => segmentHelper(disk, left.shift()),
  });
  expect(left).toEqual([]);
  expect([...passed].sort()).toEqual(finished);
  compare(backend, model, new SeededRandom(1));
  await settle(clock, backend.close());
});
