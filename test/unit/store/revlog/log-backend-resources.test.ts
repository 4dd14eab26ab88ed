// Tests that LogBackend releases its files, disk threads and timers however it is shut down, and reports its resource
// use correctly.
import { describe, expect, it } from 'vitest';
import type { DiskFile, DiskThread, FileOpenOptions } from '../../../../src/base/disk.ts';
import type { LogBackend } from '../../../../src/store/revlog/log-backend.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from './harness.ts';

const dir = '/data/snap/db';

/** A disk that tracks open files and threads. */
class WatchedDisk extends FaultyDisk {
  readonly held: string[] = [];

  #hold<T extends { close(): void }>(what: T, name: string): T {
    this.held.push(name);
    const close = what.close.bind(what);
    let isOpen = true;
    what.close = () => {
      if (isOpen) this.held.splice(this.held.indexOf(name), 1);
      isOpen = false;
      close();
    };
    return what;
  }
  override open(path: string, options: FileOpenOptions): DiskFile {
    return this.#hold(super.open(path, options), path);
  }
  override thread(name = ''): DiskThread {
    return this.#hold(super.thread(), `thread ${name}`);
  }
}

function makeDisk(clock: FakeClock): WatchedDisk {
  const disk = new WatchedDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  return disk;
}

/** Repeatedly overwrites a few keys, so that most of the log becomes reclaimable, and lets background work run. */
async function write(backend: LogBackend, clock: FakeClock, from: number, to: number): Promise<void> {
  for (let main = from; main < to; main++) {
    const key = Buffer.from(`key${main % 5}`);
    const former = backend.latest(key);
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc(300, main), 0n),
      lease: 0n,
    });
    if (former !== undefined) backend.kill(key, former);
    backend.setConsistentIndex(main, 1);
    if (main % 20 === 0) await runTurns(clock, 15);
  }
}

it('LogBackend keeps at most openSegmentsMax sealed segments open', async () => {
  const clock = new FakeClock();
  const disk = makeDisk(clock);
  const backend = open(disk, clock, { openSegmentsMax: 2 });
  const keys = Array.from({ length: 400 }, (_, i) => Buffer.from(`key${i}`));
  for (const [i, key] of keys.entries()) {
    backend.append({
      main: i + 2,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, i + 2, Buffer.alloc(300), 0n),
      lease: 0n,
    });
    if (i % 20 === 0) await runTurns(clock, 15);
  }
  await settle(clock, backend.close());
  const again = open(disk, clock, { openSegmentsMax: 2 });
  const rows = again.scan(0, Infinity);
  while (rows.next() !== undefined);
  expect(again.stats.segments).toBeGreaterThan(5);
  // Three segments are open: the two that `openSegmentsMax` allows, and the one that is being written.
  expect(disk.held.filter((name) => name.endsWith('.seg'))).toHaveLength(3);
  again.abandon();
});

describe('LogBackend cleanup', () => {
  it.each<[string, (backend: LogBackend, clock: FakeClock, disk: WatchedDisk) => Promise<unknown>]>([
    ['after close', (b, clock) => settle(clock, b.close())],
    [
      'after closing twice',
      (b, clock) =>
        settle(
          clock,
          b.close().then(() => b.close()),
        ),
    ],
    ['after abandon', (b) => Promise.resolve(b.abandon())],
    [
      'after abandon with open readers and a running defragmentation',
      async (b, clock) => {
        b.view().rows().next();
        b.scan(0, Infinity).next();
        const over = b.defragment();
        await runTurns(clock, 3);
        b.abandon();
        await settle(clock, over);
      },
    ],
    [
      'after the disk has failed',
      async (b, clock, disk) => {
        disk.fault = (op) => (op === 'sync' ? 'EIO' : undefined);
        b.setConsistentIndex(1000, 1);
        await runTurns(clock, 50);
        disk.fault = () => undefined;
        await settle(clock, b.close());
      },
    ],
  ])('releases all files, threads and timers %s', async (_name, end) => {
    const clock = new FakeClock();
    const disk = makeDisk(clock);
    const backend = open(disk, clock);
    await write(backend, clock, 2, 500);
    expect(disk.held.length).toBeGreaterThan(2);
    await end(backend, clock, disk);
    // Pending work must finish without scheduling more.
    for (let i = 0; i < 1000 && clock.step(); i++) for (let k = 0; k < 4; k++) await Promise.resolve();
    expect(clock.step()).toBe(false);
    expect(disk.held).toEqual([]);
  });

  it.each(['a segment is missing', 'a segment is cut short', 'the log is gone'])(
    'leaves no file open when opening fails because %s',
    async (what) => {
      const clock = new FakeClock();
      const disk = makeDisk(clock);
      const backend = open(disk, clock);
      await write(backend, clock, 2, 400);
      await settle(clock, backend.close());
      await runTurns(clock, 100);
      const segments = disk.list(dir).filter((n) => n.endsWith('.seg'));
      expect(segments.length).toBeGreaterThan(1);
      if (what === 'a segment is missing') disk.unlink(`${dir}/${segments[0]}`);
      else if (what === 'the log is gone') for (const name of segments) disk.unlink(`${dir}/${name}`);
      else {
        const file = disk.open(`${dir}/${segments[0]}`, { write: true });
        file.truncate(200);
        file.close();
      }
      const names = disk.list(dir);
      const reason: unknown = expect.toBeOneOf([
        'segmentMissing',
        'segmentTruncated',
        'segmentTrailerMissing',
        'revisionLogMissing',
      ]);
      for (let i = 0; i < 2; i++) expect(() => open(disk, clock)).toThrow(expect.objectContaining({ reason }));
      expect([disk.held, disk.list(dir)]).toEqual([[], names]);
    },
  );
});

it('LogBackend reports its disk usage and the number of open reads', async () => {
  const clock = new FakeClock();
  const disk = makeDisk(clock);
  const backend = open(disk, clock, { segmentBytes: 1 << 20 });
  await write(backend, clock, 2, 900);
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  await runTurns(clock, 50);
  const onDisk = disk.list(dir).reduce((sum, name) => sum + (disk.stat(`${dir}/${name}`)?.bytes ?? 0), 0);
  const checkpoint = disk.stat(`${dir}/index.ckpt`)?.bytes ?? 0;
  // The tolerance allows for free pages that are still in the index file.
  expect(Math.abs(backend.diskBytes + checkpoint - onDisk)).toBeLessThan(40 * 4096);
  expect(backend.diskBytes).toBeGreaterThan(900 * 300);
  const [view, scan] = [backend.view(), backend.scan(0, Infinity)];
  expect([backend.openReads, backend.rowCount, view.rowCount, backend.stats.segments]).toEqual([2, 5, 5, 1]);
  view.release();
  scan.close();
  expect(backend.openReads).toBe(0);
  backend.abandon();
});
