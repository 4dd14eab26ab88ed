// Tests that an abandoned store deletes no files, since another store may own the directory by then, and leaves no
// caller waiting.
import { afterEach, expect, it } from 'vitest';
import type { DiskOp, DiskThread } from '../../../../src/base/disk.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { StoreClosedError, type VersionCursor } from '../../../../src/store/backend.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { randomOp, applyOp, kvBytes, Model, open, settle, runTurns } from './harness.ts';

const dir = '/data/snap/db';

afterEach(() => setFailpoints(undefined));

/** A disk that records the files that its threads are asked to delete. */
class WatchedDisk extends MemoryDisk {
  readonly removed: string[] = [];

  override thread(): DiskThread {
    const thread = super.thread();
    return {
      submit: (ops, done) => {
        for (const op of ops as readonly DiskOp[]) if (op.kind === 'unlink') this.removed.push(op.path);
        thread.submit(ops, done);
      },
      get pending() {
        return thread.pending;
      },
      close: () => thread.close(),
    };
  }
}

it('an abandoned LogBackend deletes no segments when a reader releases them', async () => {
  const clock = new FakeClock();
  const disk = new WatchedDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock, { segmentBytes: 4096 });
  const key = Buffer.from('a');
  for (let main = 2; main < 200; main++) {
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(100), 0n), lease: 0n });
    backend.setConsistentIndex(main, 1);
    if (main > 2) backend.kill(key, { main: main - 1, sub: 0 });
  }
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  const view = backend.view();
  await settle(clock, backend.defragment());
  const before = disk.removed.length;
  expect(backend.stats.heldBytes, 'the view holds what the rewrite has replaced').toBeGreaterThan(0);

  const files = disk.list(dir);
  backend.abandon();
  await runTurns(clock, 50);
  expect(disk.removed.length).toBe(before);
  expect(disk.list(dir)).toEqual(files);
  view.release();
  await runTurns(clock, 50);
  expect(disk.removed.length).toBe(before);
});

it.each(['defragBeforeCopy', 'defragBeforeRename'])(
  'a defragmentation paused at %s does not block the store, and ends when it is abandoned',
  async (point) => {
    let release: (() => void) | undefined;
    setFailpoints({
      hit: () => undefined,
      pass: (name, next) => {
        if (name === point) release = () => next(undefined);
        else next(undefined);
      },
    });
    const clock = new FakeClock();
    const disk = new MemoryDisk(clock);
    disk.mkdir('/data/snap', 0o700);
    const backend = open(disk, clock, { segmentBytes: 4096 });
    let over = false;
    const defrag = backend.defragment().then(() => (over = true));
    for (let i = 0; i < 100 && release === undefined; i++) await runTurns(clock, 1);
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    expect({ held: release !== undefined, over }).toEqual({ held: true, over: false });
    backend.abandon();
    await defrag;
    const files = disk.list(dir);
    release?.();
    await runTurns(clock, 50);
    expect(disk.list(dir)).toEqual(files);
  },
);

const everything = { key: Buffer.alloc(0), end: Buffer.alloc(0) };

function fill(backend: LogBackend, rows: number): void {
  for (let main = 2; main < rows + 2; main++) {
    const key = Buffer.from(`key${10_000 + main}`);
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(20), 0n), lease: 0n });
    backend.setConsistentIndex(main, 1);
  }
}

it.each([false, true])(
  'reads of a replaced store fail and leave the new store untouched (index in memory: %s)',
  async (inMemory) => {
    const clock = new FakeClock();
    const disk = new MemoryDisk(clock);
    disk.mkdir('/data/snap', 0o700);
    const old = open(disk, clock, { verify: false, cacheBytes: 64 * 4096 });
    fill(old, 3000);
    old.put('auth', Buffer.from('a'), Buffer.from('b'));
    const durable = (backend: LogBackend): Promise<void> =>
      settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    await durable(old);
    const cursor: VersionCursor = old.cursor(everything, Infinity);
    cursor.next();
    const { version } = cursor;
    const view = old.view();
    const rows = view.rows();
    rows.next();
    if (!inMemory) await settle(clock, old.releaseMemory());
    await settle(clock, old.retire());
    old.abandon();
    disk.rename(dir, '/data/snap/former');
    const next = open(disk, clock, { verify: false });
    fill(next, 3000);
    await durable(next);
    await settle(clock, next.releaseMemory());
    const files = disk.list(dir);

    const uses: (() => unknown)[] = [
      () => cursor.next(),
      () => old.read(version),
      () => old.latest(Buffer.from('key10002')),
      () => old.visible(Buffer.from('key10002'), 5),
      () => old.countLatest(everything),
      () => old.get('auth', Buffer.from('a')),
      () => old.put('auth', Buffer.from('a'), Buffer.from('c')),
      () => old.kill(Buffer.from('key10002'), { main: 2, sub: 0 }),
      () => view.entries('auth'),
    ];
    for (const use of uses) expect(use, use.toString()).toThrow(StoreClosedError);
    expect(() => rows.next()).toThrow(
      expect.objectContaining({ code: 'snapshot-expired', message: new StoreClosedError().message }),
    );
    old.commit(() => expect.unreachable('nothing is committed any more'));
    await runTurns(clock, 100);
    expect(disk.list(dir)).toEqual(files);
  },
);

it(
  'a store replaced during compaction or defragmentation starts no further disk work',
  { timeout: 60_000 },
  async () => {
    for (let seed = 1; seed <= 40; seed++) {
      const random = new SeededRandom(seed);
      const clock = new FakeClock();
      // Like real ones, this disk's threads and files reject operations once they are closed.
      const disk = new MemoryDisk(clock);
      disk.mkdir('/data/snap', 0o700);
      const small = { cacheBytes: 64 * 4096, verify: false, segmentBytes: 8192, checkpointBytes: 4096, batchOps: 20 };
      const fail = (error: Error): never => {
        throw error;
      };
      const backend = open(disk, clock, { ...small, onError: fail });
      const model = new Model();
      for (let i = 0; i < 300; i++) {
        const op = randomOp(random, model, { keys: 40, valueBytes: 300 });
        model.apply(op);
        applyOp(backend, op, model.index);
        if (random.u32() % 4 === 0) await runTurns(clock, random.u32() % 6);
      }
      const kills = model.compaction(model.main);
      const defragmented = random.u32() % 4 === 0 ? backend.defragment() : Promise.resolve();
      let retired = false;
      const over = backend.retire().then(() => {
        backend.abandon();
        disk.rename(dir, '/data/snap/former');
        retired = true;
      });
      for (let n = 0; n < 4000; n++) {
        if (!retired && random.u32() % 2 === 0) {
          for (const { key, main, sub } of kills.splice(0, 1 + (random.u32() % 10))) backend.kill(key, { main, sub });
          if (random.u32() % 3 === 0) backend.commit(() => undefined);
        }
        const went = clock.step();
        for (let k = 0; k < 8; k++) await Promise.resolve();
        if (retired && !went) break;
      }
      await Promise.all([over, defragmented]);
      expect(disk.list('/data/snap'), `seed ${seed}`).toEqual(['former']);
    }
  },
);
