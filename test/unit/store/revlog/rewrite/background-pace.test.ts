// Tests how much a rewrite and an index checkpoint write between two syncs, and how replaced segments are removed.
import { describe, expect, it } from 'vitest';
import type { DiskOp, DiskThread } from '../../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { BackgroundPace } from '../../../../../src/store/revlog/rewrite/background-pace.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, runTurns, settle } from '../harness.ts';

const MiB = 1024 * 1024;

/** Records the background thread's work, and reports `syncMs` for every job. */
class RecordingDisk extends MemoryDisk {
  syncMs = 1;
  free = Infinity;
  readonly unsyncedMiBMax = { segment: 0, index: 0 };
  readonly removals: Extract<DiskOp, { kind: 'unlink' }>[] = [];
  readonly #unsynced = new Map<string, number>();

  override freeBytes(): number {
    return this.free;
  }

  override thread(name: string): DiskThread {
    const thread = super.thread(name);
    const submit = thread.submit.bind(thread);
    thread.submit = (ops, done) => {
      if (name === 'revlog-bulk') for (const op of ops) this.#record(op);
      submit(ops, (error) => done(error, this.syncMs));
    };
    return thread;
  }

  #record(op: DiskOp): void {
    if (op.kind === 'unlink') this.removals.push(op);
    if (op.kind === 'sync') this.#unsynced.delete(op.file.path);
    if (op.kind !== 'write') return;
    const bytes = (this.#unsynced.get(op.file.path) ?? 0) + op.bytes.length;
    this.#unsynced.set(op.file.path, bytes);
    const kind = op.file.path.endsWith('.pages') ? 'index' : 'segment';
    this.unsyncedMiBMax[kind] = Math.max(this.unsyncedMiBMax[kind], Math.floor(bytes / MiB));
  }
}

/** Opens a store whose first segment is due for a rewrite that copies about 4 MiB. Its index has 4 MiB of dirty pages. */
async function openCompactedStore(settings: Partial<RecordingDisk>) {
  const clock = new FakeClock();
  const disk = Object.assign(new RecordingDisk(clock), settings);
  disk.mkdir('/data/snap', 0o700);
  const sizes = { segmentBytes: 8 * MiB, cacheBytes: 64 * MiB, checkpointBytes: 64 * MiB, batchOps: 10_000 };
  const backend = open(disk, clock, { ...sizes, verify: false });
  const commit = () => settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  let main = 1;
  const put = (key: Uint8Array, valueBytes: number) => {
    const kv = kvBytes(key, ++main, Buffer.alloc(valueBytes), 0n);
    backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
    backend.setConsistentIndex(main, 1);
  };
  const hot = Buffer.from('hot');
  put(hot, 6 * MiB);
  for (let i = 0; i < 10_000; i++) put(Buffer.from(String(i).padEnd(380)), 10);
  await commit();
  put(hot, 1);
  await commit();
  await commit();
  backend.kill(hot, { main: 2, sub: 0 });
  backend.setConsistentIndex(main + 1, 1);
  const finish = async () => {
    await commit();
    for (let i = 0; i < 1000 && disk.removals.length === 0; i++) await runTurns(clock, 10);
    return disk.unsyncedMiBMax;
  };
  return { clock, disk, backend, finish };
}

describe('background work', () => {
  const atOnce = { segment: expect.toSatisfy((n: number) => n >= 3) };

  it('syncs every MiB while commits are fast', async () => {
    const { finish } = await openCompactedStore({});
    expect(await finish()).toEqual({ segment: 1, index: 1 });
  });

  it.each([
    ['when every sync is slow', { syncMs: 100 }],
    ['when the disk is nearly full', { free: 24 * MiB }],
  ])('uses large pieces %s', async (_when, settings) => {
    const { finish } = await openCompactedStore(settings);
    expect(await finish()).toMatchObject(atOnce);
  });

  it('uses large pieces for a defragmentation', async () => {
    const { clock, backend, finish } = await openCompactedStore({});
    await settle(clock, backend.defragment());
    expect(await finish()).toMatchObject(atOnce);
  });

  it('uses large pieces for the checkpoint of a shutdown', async () => {
    const { clock, disk, backend } = await openCompactedStore({});
    await settle(clock, backend.close());
    expect(disk.unsyncedMiBMax.index).toBeGreaterThanOrEqual(3);
  });
});

it('BackgroundPace ignores a few slow commits, and follows lasting ones', () => {
  const pace = new BackgroundPace();
  const choose = (syncsMs: number[]) => {
    for (const ms of syncsMs) pace.noteCommit(ms);
    return pace.choosePieceBytes(false) / MiB;
  };
  expect(choose([2, 500, 500])).toBe(1);
  expect(choose(Array(8).fill(24))).toBe(3);
  expect(choose(Array(8).fill(1000))).toBe(8);
  expect(choose([2])).toBe(1);
});
