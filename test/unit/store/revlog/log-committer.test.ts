// Tests when rows are written to disk, in which disk jobs, and when segments rotate.
import { beforeEach, describe, expect, it } from 'vitest';
import type { DiskOp, DiskThread } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle } from './harness.ts';

const dir = '/data/snap/db';
const megabyte = 1 << 20;

/** A disk that can hold the jobs of the store's thread until the test releases them. */
class HeldDisk extends MemoryDisk {
  readonly jobs: string[] = [];
  held: (() => void)[] | undefined;

  override thread(name = ''): DiskThread {
    const thread = super.thread();
    if (name !== 'revlog') return thread;
    let waiting = 0;
    const textOf = (op: DiskOp): string =>
      op.kind === 'write' ? `write ${(op.bytes.length / megabyte).toFixed(1)}` : op.kind;
    const isLarge = (op: DiskOp): boolean => op.kind !== 'write' || op.bytes.length > 10_000;
    return {
      submit: (ops, done) => {
        this.jobs.push(ops.filter(isLarge).map(textOf).join());
        waiting++;
        const run = (): void =>
          thread.submit(ops, (error, ms) => {
            waiting--;
            done(error, ms);
          });
        if (this.held === undefined) run();
        else this.held.push(run);
      },
      get pending() {
        return waiting;
      },
      close: () => thread.close(),
    };
  }
}

let clock: FakeClock;
let disk: HeldDisk;
let backend: LogBackend;
let main: number;

/** Runs all work that is due without advancing the time. */
async function now(): Promise<void> {
  for (let i = 0; i < 50 && clock.step(0); i++) for (let k = 0; k < 8; k++) await Promise.resolve();
}
function append(bytes: number): void {
  const key = Buffer.from(`key${++main}`);
  backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.alloc(bytes), 0n), lease: 0n });
}
function entry(bytes: number): void {
  append(bytes);
  backend.setConsistentIndex(main, 1);
}
const committed = (): Promise<void> => settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));

beforeEach(async () => {
  clock = new FakeClock();
  disk = new HeldDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  backend = open(disk, clock, {
    segmentBytes: 64 * megabyte,
    cacheBytes: 64 * megabyte,
    checkpointBytes: 256 * megabyte,
    verify: false,
  });
  main = 1;
  entry(10);
  await committed();
  disk.jobs.length = 0;
});

describe('a revision log commit', () => {
  it('starts at once when 4 MiB are pending, and otherwise after the interval', async () => {
    const start = clock.now;
    entry(3 * megabyte);
    await now();
    expect(backend.durableIndex).toBe(main - 1);
    entry(megabyte);
    await now();
    expect([backend.durableIndex, clock.now]).toEqual([main, start]);
    entry(10);
    await now();
    expect(backend.durableIndex).toBe(main - 1);
    clock.step(100);
    await now();
    expect([backend.durableIndex, clock.now]).toEqual([main, start + 100]);
    backend.abandon();
  });

  it('needs only a sync when large records were written ahead of it', async () => {
    disk.held = [];
    entry(megabyte / 2);
    expect(disk.jobs).toEqual([]);
    entry(megabyte / 2);
    expect(disk.jobs).toEqual(['write 0.5,write 0.5']);
    // Large records are written before the commit even while their raft entry is only partly applied.
    append(1.5 * megabyte);
    backend.openEntry();
    expect(disk.jobs.slice(1)).toEqual(['write 1.5']);
    backend.setConsistentIndex(main, 1);
    expect(backend.unwrittenBytes).toBeGreaterThan(2.5 * megabyte);
    for (const run of disk.held.splice(0)) run();
    disk.held = undefined;
    await committed();
    expect(disk.jobs.at(-1)).toBe('sync');
    expect([backend.unwrittenBytes, backend.durableIndex]).toEqual([0, main]);
    backend.abandon();
  });

  it('completes on a slow disk, with at most four writes queued ahead of it', async () => {
    disk.held = [];
    backend.openEntry();
    for (let i = 0; i < 9; i++) {
      append(1.1 * megabyte);
      backend.openEntry();
    }
    expect(disk.jobs).toHaveLength(4);
    for (const run of disk.held.splice(0)) run();
    disk.held = undefined;
    await now();
    backend.setConsistentIndex(main, 1);
    await committed();
    expect(backend.durableIndex).toBe(main);
    backend.abandon();
  });
});

describe('a revision log segment', () => {
  const segments = (): string[] => disk.list(dir).filter((name) => name.endsWith('.seg'));

  it('is rotated at the first commit after it is full', async () => {
    backend.abandon();
    disk.removeTree(dir);
    main = 1;
    backend = open(disk, clock, { segmentBytes: 100_000, cacheBytes: megabyte, checkpointBytes: megabyte });
    const sizes: number[] = [];
    for (let i = 0; i < 12; i++) {
      entry(30_000);
      await committed();
      sizes.push(segments().length);
    }
    // Four rows fill a segment, since its metadata and commit records take little space.
    expect(sizes).toEqual([1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4]);
    expect(backend.stats.segments).toBe(4);
    await settle(clock, backend.close());
    const again = open(disk, clock);
    expect([again.rowCount, again.consistentIndex, again.lastMain]).toEqual([12, main, main]);
    again.abandon();
  });
});
