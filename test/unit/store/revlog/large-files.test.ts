// Tests multi-megabyte segment files across rewrites and restarts. At this size, the bitmap that marks a segment's
// compacted ("dead") rows spans several pages, and the rows span several read blocks.
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { bitsPerBitmapPage } from '../../../../src/store/index/page-format.ts';
import type { LogSegmentFile } from '../../../../src/store/revlog/log-file.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { compare, applyOp, kvBytes, Model, type Op, open, settle, runTurns } from './harness.ts';
import { LogFixture, type Row } from './log-fixture.ts';

/** The size of the file region that one bitmap page covers, at one bit per 32 bytes. */
const stretchBytes = 32 * bitsPerBitmapPage;

describe('dead rows in a large segment', () => {
  /**
   * Writes a few rows into each of four file regions of `stretchBytes`. Each region begins exactly at the start of a
   * row.
   */
  function made(): { log: LogFixture; file: LogSegmentFile; stretches: Row[][] } {
    const log = new LogFixture();
    const file = log.store.tail;
    let main = 2;
    const stretches: Row[][] = [];
    for (let stretch = 1; stretch <= 4; stretch++) {
      const from = log.rows.length;
      log.add(main++, 0, 10);
      log.add(main++, 0, 3);
      log.add(main++, 0, 400_000);
      // Fill the file exactly to the end of the region. A row's header and revision take 29 bytes.
      log.add(main++, 0, stretch * stretchBytes - file.end - 29);
      expect(file.end).toBe(stretch * stretchBytes);
      stretches.push(log.rows.slice(from));
    }
    log.write();
    return { log, file, stretches };
  }

  const deadOf = (log: LogFixture, isDead: (file: LogSegmentFile, offset: number) => boolean): Row[] =>
    log.rows.filter((row) => isDead(log.store.tail, row.offset));

  it('allocate a bitmap page only for their own region of the file', () => {
    const { log, file, stretches } = made();
    const [, second = [], third = [], fourth = []] = stretches;
    const mark = (row: Row | undefined): boolean => log.store.markDead(file, row?.offset ?? 0, row?.size ?? 0);
    expect(mark(third[0])).toBe(true);
    expect(file.bitmaps.map((page) => page !== 0)).toEqual([false, false, true]);
    expect(mark(second.at(-1))).toBe(true);
    expect(file.bitmaps.map((page) => page !== 0)).toEqual([false, true, true]);
    expect(mark(fourth[3])).toBe(true);
    expect([mark(third[0]), mark(second.at(-1))]).toEqual([false, false]);
    const dead = [second[3], third[0], fourth[3]] as Row[];
    expect(deadOf(log, (f, offset) => log.store.isDead(f, offset))).toEqual(dead);
    expect(file.deadBytes).toBe(dead.reduce((sum, row) => sum + row.size, 0));
    log.store.freeBits(file);
    expect([file.bitmaps, deadOf(log, (f, offset) => log.store.isDead(f, offset))]).toEqual([[], []]);
  });

  it('appear to each reader as of the time it started', () => {
    const { log, file, stretches } = made();
    const marked: Row[] = [];
    const views: { readonly view: ReturnType<typeof log.store.snapshot>; readonly dead: Row[] }[] = [];
    // Mark rows as dead from the last region to the first, so that bitmap pages are added and changed while readers are
    // open.
    for (const n of [0, 2, 1, 3])
      for (const stretch of stretches.toReversed()) {
        views.push({ view: log.store.snapshot(0), dead: [...marked] });
        const row = stretch[n] as Row;
        log.store.markDead(file, row.offset, row.size);
        marked.push(row);
      }
    const inOrder = (rows: readonly Row[]): Row[] => log.rows.filter((row) => rows.includes(row));
    for (const { view, dead } of views)
      expect(deadOf(log, (f, offset) => view.isDead(f, offset))).toEqual(inOrder(dead));
    // The readers keep their view even after the file's own bitmaps are freed.
    log.store.freeBits(file);
    for (const { view, dead } of views) {
      expect(deadOf(log, (f, offset) => view.isDead(f, offset))).toEqual(inOrder(dead));
      view.release();
    }
  });
});

it('a store with large segments keeps its content across rewrites and restarts', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const sizes = { segmentBytes: 3 << 20, cacheBytes: 16 << 20, checkpointBytes: 1 << 20, verify: false };
  let backend = open(disk, clock, sizes);
  const model = new Model();
  const random = new SeededRandom(4);
  const apply = (op: Op): void => {
    model.apply(op);
    applyOp(backend, op, model.index);
  };
  const write = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const key = Buffer.from(`k${random.u32() % 300}`);
      const main = model.main + 1;
      // Some rows are larger than the block size for reading and copying.
      const value = Buffer.alloc(i % 300 === 299 ? 300_000 : random.u32() % 6000, i);
      apply({ kind: 'write', main, rows: [{ key, tombstone: false, kv: kvBytes(key, main, value, 0n), lease: 0n }] });
      if (i % 50 === 49) await runTurns(clock, 30);
    }
  };
  const compact = (): void => apply({ kind: 'kill', kills: model.compaction(model.main) });

  await write(2400);
  expect(disk.list('/data/snap/db').filter((name) => name.endsWith('.seg')).length).toBeGreaterThan(2);
  compact();
  let over = false;
  const defragmented = backend.defragment().then(() => (over = true));
  // Compact hundreds of rows while the defragmentation runs.
  for (let i = 0; i < 10 && !over; i++) {
    await write(100);
    compact();
  }
  await settle(clock, defragmented);
  compare(backend, model, random);
  compact();
  await settle(clock, backend.defragment());
  compare(backend, model, random);
  const liveBytes = model.rows().reduce((sum, row) => sum + row.kv.length, 0);
  expect(backend.diskBytes).toBeLessThan(liveBytes + 3 * sizes.segmentBytes);

  await write(100);
  compact();
  for (const kind of ['with its index', 'from the log alone']) {
    await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
    backend.abandon();
    clock.clear();
    if (kind === 'from the log alone')
      for (const name of disk.list('/data/snap/db')) if (!name.endsWith('.seg')) disk.unlink(`/data/snap/db/${name}`);
    backend = open(disk, clock, sizes);
    compare(backend, model, random);
  }
  backend.abandon();
});
