// Tests that background work is retried after disk errors (no space, no file descriptors, a bad sector). Only a failed
// commit is fatal.
import { describe, expect, it } from 'vitest';
import type { DiskError, DiskThread } from '../../../../../src/base/disk.ts';
import type { Log } from '../../../../../src/base/log.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { FaultyDisk, type FaultyOp } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { Model, type Op, compare, randomOp, applyOp, kvBytes, open, settle, runTurns } from '../harness.ts';
import { type LogFields } from '../../../../../src/base/log.ts';

const dir = '/data/snap/db';

interface Run {
  readonly warnings: unknown[];
  readonly struck: number;
}

/**
 * Runs random changes, commits, compactions and a defragmentation while `fault` injects disk errors, and again after
 * the disk recovers.
 */
async function run(
  seed: number,
  code: string,
  hits: (op: FaultyOp, path: string, isNew: () => boolean) => boolean,
): Promise<Run> {
  const random = new SeededRandom(seed);
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const warnings: unknown[] = [];
  const log = {
    debug() {},
    info() {},
    warn: (_: string, fields?: LogFields) => warnings.push(fields?.['event']),
    error() {},
    fatal() {},
    debugEnabled: false,
  } as unknown as Log;
  const ended: DiskError[] = [];
  const backend = open(disk, clock, { log, onError: (error) => ended.push(error) });
  const model = new Model();
  const change = async (n: number): Promise<void> => {
    for (let i = 0; i < n; i++) {
      const op = randomOp(random, model, { keys: 60, valueBytes: 300 });
      model.apply(op);
      applyOp(backend, op, model.index);
      if (i % 20 === 19) await runTurns(clock, 30);
    }
  };
  await change(200);
  let struck = 0;
  disk.fault = (op, path) => {
    if (!hits(op, path, () => !disk.list(dir).includes(path.slice(dir.length + 1)))) return undefined;
    struck++;
    return code;
  };
  await change(400);
  await settle(clock, backend.defragment()).catch((error: unknown) => expect(error).toBeInstanceOf(Error));
  await change(100);
  compare(backend, model, random);
  expect(ended).toEqual([]);
  for (let i = 0; i < 1000 && (backend.stats.rewriting || backend.stats.bulkJobs > 0); i++) await runTurns(clock, 1);
  disk.fault = () => undefined;
  const leftovers = (): string[] => disk.list(dir).filter((name) => name.endsWith('.tmp'));
  expect(leftovers().length, 'at most what could not be removed').toBeLessThanOrEqual(code === 'EIO' ? 50 : 0);
  // The background work resumes by itself after 30 seconds.
  for (let i = 0; i < 3; i++) {
    clock.now += 31_000;
    await change(60);
  }
  await settle(clock, backend.defragment());
  expect(backend.stats.deadBytes).toBeLessThan(3000);
  compare(backend, model, random);
  await settle(clock, backend.close());
  const again = open(disk, clock);
  compare(again, model, random);
  expect(leftovers()).toEqual([]);
  again.abandon();
  expect(ended).toEqual([]);
  return { warnings, struck };
}

describe('LogBackend background work', () => {
  const cases: [string, string, string, (op: FaultyOp, path: string, isNew: () => boolean) => boolean][] = [
    [
      'ENOSPC in a segment rewrite',
      'ENOSPC',
      'rewritesPaused',
      (op, path) => op === 'write' && path.endsWith('.seg.tmp'),
    ],
    [
      'EMFILE in a segment rewrite',
      'EMFILE',
      'rewritesPaused',
      (op, path) => op === 'open' && path.endsWith('.seg.tmp'),
    ],
    [
      'a failed sync of a rewritten segment',
      'EIO',
      'rewritesPaused',
      (op, path) => op === 'sync' && path.endsWith('.seg.tmp'),
    ],
    [
      'a failed rename of a rewritten segment',
      'ENOSPC',
      'rewritesPaused',
      (op, path) => op === 'rename' && path.endsWith('.seg.tmp'),
    ],
    [
      'ENOSPC in an index write',
      'ENOSPC',
      'checkpointsPaused',
      (op, path) => op === 'write' && path.includes('/index'),
    ],
    ['a failed index sync', 'EIO', 'checkpointsPaused', (op, path) => op === 'sync' && path.includes('/index')],
    [
      'EMFILE in a checkpoint',
      'EMFILE',
      'checkpointsPaused',
      (op, path) => op === 'open' && path.endsWith('index.ckpt.tmp'),
    ],
    [
      'a failure to create a segment',
      'ENOSPC',
      'segmentNotCreated',
      (op, path, isNew) => op === 'open' && path.endsWith('-0000.seg') && isNew(),
    ],
    ['a failure to delete files', 'EIO', 'segmentNotRemoved', (op) => op === 'unlink'],
  ];
  for (const [what, code, warning, hits] of cases)
    it(`warns and recovers after ${what}`, async () => {
      const { warnings, struck } = await run(3, code, hits);
      expect(struck).toBeGreaterThan(0);
      expect(warnings).toContain(warning);
    });
});

it('defragmentation removes a renamed new segment when the directory sync fails', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const model = new Model();
  const random = new SeededRandom(5);
  const change = async (n: number): Promise<void> => {
    for (let i = 0; i < n; i++) {
      const op = randomOp(random, model, { keys: 60, valueBytes: 300 });
      model.apply(op);
      applyOp(backend, op, model.index);
      if (i % 20 === 19) await runTurns(clock, 30);
    }
  };
  await change(300);
  let named: string | undefined;
  disk.fault = (op, path) => {
    if (op === 'rename' && path.endsWith('.seg.tmp')) named ??= path.slice(0, -4);
    else if (op === 'syncDir' && named !== undefined) {
      disk.fault = () => undefined;
      return 'EIO';
    }
    return undefined;
  };
  await expect(settle(clock, backend.defragment())).rejects.toThrow('syncDir');
  expect(named).toBeDefined();
  expect(disk.stat(named as string)).toBeUndefined();
  await change(100);
  compare(backend, model, random);
  backend.abandon();
  clock.clear();
  const again = open(disk, clock);
  expect(again.consistentIndex).toBeGreaterThan(300);
  again.abandon();
});

it('rewrites reclaim space on a nearly full disk one segment at a time, emptiest first', async () => {
  const clock = new FakeClock();
  const disk = new FaultyDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const segmentBytes = 16 * 1024;
  const backend = open(disk, clock, { segmentBytes });
  const used = (): number =>
    disk
      .list(dir)
      .filter((name) => name.includes('.seg'))
      .reduce((sum, name) => sum + (disk.stat(`${dir}/${name}`)?.bytes ?? 0), 0);
  const model = new Model();
  const write = async (name: string, bytes: number): Promise<void> => {
    const key = Buffer.from(name);
    const op: Op = {
      kind: 'write',
      main: model.main + 1,
      rows: [{ key, tombstone: false, kv: kvBytes(key, model.main + 1, Buffer.alloc(bytes), 0n), lease: 0n }],
    };
    model.apply(op);
    applyOp(backend, op, model.index);
    await runTurns(clock, 3);
  };
  // Each segment keeps fewer live rows than the previous one.
  for (let part = 0; part < 8; part++)
    for (let i = 0; i < 40; i++) await write(i % 20 < 8 - part ? `stays ${part} ${i}` : 'busy', 400);
  for (let i = 0; i < 40; i++) await write(`end ${i}`, 400);
  const size = used() + segmentBytes / 4 + 6000;
  const asked: number[] = [];
  disk.freeBytes = () => {
    asked.push(size - used());
    return size - used();
  };
  const before = used();
  const kill: Op = { kind: 'kill', kills: model.compaction(model.main) };
  model.apply(kill);
  applyOp(backend, kill, model.index);
  for (let i = 0; i < 3000; i++) await runTurns(clock, 1);
  expect(asked.length, 'one segment after the other').toBeGreaterThan(2);
  expect(used()).toBeLessThan(before - 2 * segmentBytes);
  compare(backend, model, new SeededRandom(1));
  await settle(clock, backend.close());
});

it('an idle store stops its background work, whatever the size of its metadata buckets', async () => {
  for (const count of [60, 110, 120, 121]) {
    const clock = new FakeClock();
    const disk = new FaultyDisk(clock);
    disk.mkdir('/data/snap', 0o700);
    const backend = open(disk, clock, { segmentBytes: 4096 });
    for (let i = 0; i < count; i++) backend.put('lease', Buffer.from(`k${i}`), Buffer.alloc(3800));
    backend.setConsistentIndex(1, 1);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    for (let i = 0; i < 2000 && clock.step(60_000); i++) for (let k = 0; k < 8; k++) await Promise.resolve();
    expect(clock.step(60_000), `${count} entries, ${backend.stats.segments} segments`).toBe(false);
    backend.abandon();
  }
});

/** A disk whose background thread is slow, as it would be with large files. */
class SlowDisk extends FaultyDisk {
  readonly #time: FakeClock;

  constructor(clock: FakeClock) {
    super(clock);
    this.#time = clock;
  }

  override thread(name = ''): DiskThread {
    const thread = super.thread();
    if (name !== 'revlog-bulk') return thread;
    return {
      submit: (ops, done) => void this.#time.after(50, () => thread.submit(ops, done)),
      get pending() {
        return thread.pending;
      },
      close: () => thread.close(),
    };
  }
}

it('LogBackend.close does not hang when the index cannot be written', async () => {
  const clock = new FakeClock();
  const disk = new SlowDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const random = new SeededRandom(7);
  const model = new Model();
  disk.fault = (op, path) => (op === 'sync' && path.includes('/index') ? 'EIO' : undefined);
  for (let i = 0; !backend.stats.checkpointing; i++) {
    expect(i).toBeLessThan(10_000);
    const op = randomOp(random, model, { keys: 60, valueBytes: 300 });
    model.apply(op);
    applyOp(backend, op, model.index);
    await runTurns(clock, 1);
  }
  let closed = false;
  void backend.close().then(() => (closed = true));
  for (let i = 0; i < 1000 && !closed; i++) await runTurns(clock, 1);
  expect(closed).toBe(true);
  disk.fault = () => undefined;
  const again = open(disk, clock);
  compare(again, model, random);
  again.abandon();
});
