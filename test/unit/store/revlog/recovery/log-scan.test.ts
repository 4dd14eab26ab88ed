// Tests LogScan, which returns a snapshot's rows in revision order, and how it handles corrupt rows.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { StoreCorruptError, type RowScanOptions } from '../../../../../src/store/backend.ts';
import { LogScan, SnapshotExpiredError } from '../../../../../src/store/revlog/recovery/log-scan.ts';
import type { LogSegmentFile } from '../../../../../src/store/revlog/log-file.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle } from '../harness.ts';
import { type LogFixture, makeLog, type Row } from '../log-fixture.ts';
import { withReason } from '../../../../support/error-reason.ts';

type Options = RowScanOptions & { readonly lent?: boolean };

function scanOf(made: LogFixture, from = 0, to = Infinity, options: Options = {}): LogScan {
  return new LogScan(made.store, made.store.snapshot(0), from, to, options);
}
function kill(made: LogFixture, r: Row): void {
  made.store.markDead(made.store.fileOf(r.segment) as LogSegmentFile, r.offset, r.size);
}
const textOf = (r: Pick<Row, 'main' | 'sub'>): string => `${r.main}.${r.sub}`;

function expectRows(scan: LogScan, expected: readonly Row[]): void {
  for (const e of expected) {
    const row = scan.next();
    if (row === undefined || textOf(row) !== textOf(e) || row.tombstone || Buffer.compare(row.value, e.kv) !== 0)
      throw new Error(`${row === undefined ? 'nothing' : textOf(row)} instead of ${textOf(e)}`);
  }
  expect([scan.next(), scan.next()]).toEqual([undefined, undefined]);
  scan.close();
}

describe('LogScan', () => {
  it.each([0, Infinity])(
    'returns the rows of a revision range that were live at its start (%d bytes cached)',
    (keepBytes) => {
      const made = makeLog(keepBytes);
      const random = new SeededRandom(4);
      for (const r of made.rows) if (random.u32() % 3 === 0) kill(made, r);
      const alive = made.rows.filter(
        (r) => !made.store.isDead(made.store.fileOf(r.segment) as LogSegmentFile, r.offset),
      );
      const last = (made.rows.at(-1) as Row).main;
      const borders = made.store.files.flatMap((f) => [f.firstMain, f.lastMain, f.lastMain + 1]);
      const ranges = [
        [0, Infinity],
        [0, last],
        [0, last + 1],
        [last, last + 1],
        [last + 1, Infinity],
        [5, 5],
      ] as [number, number][];
      for (const border of borders) ranges.push([border, Infinity], [0, border], [border, border + 1]);
      for (let i = 0; i < 20; i++) ranges.push([random.u32() % last, random.u32() % last]);
      for (const [i, [from, to]] of ranges.entries()) {
        const expected = alive.filter((r) => r.main >= from && r.main < to);
        expectRows(scanOf(made, from, to, { lent: i % 2 === 0 }), expected);
        const measured = scanOf(made, from, to);
        const size = { tombstone: true, bytes: 0 };
        for (const e of expected)
          assert.deepEqual([measured.measure(size), size], [true, { tombstone: false, bytes: e.kv.length }]);
        expect(measured.measure(size)).toBe(false);
        measured.close();
      }
      const before = scanOf(made);
      for (const r of alive.slice(0, 500)) kill(made, r);
      made.add(last + 1, 0, 10);
      expectRows(before, alive);
      expectRows(scanOf(made), [...alive.slice(500), made.rows.at(-1) as Row]);
      expect(made.store.snapshots.size).toBe(0);
    },
  );

  it('does not overwrite the buffers of returned rows by default', () => {
    const made = makeLog(0);
    const scan = scanOf(made);
    const kept = made.rows.map(() => scan.next()?.value as Uint8Array);
    expect(made.rows.every((r, i) => Buffer.compare(r.kv, kept[i] as Uint8Array) === 0)).toBe(true);
    scan.close();
  });

  it('ends when it is closed, and throws when its snapshot has expired', () => {
    const made = makeLog(0);
    const closed = scanOf(made);
    closed.next();
    closed.close();
    closed.close();
    expect(closed.next()).toBeUndefined();
    const snapshot = made.store.snapshot(7);
    expect([snapshot.idleSince, snapshot.wasRead]).toEqual([7, false]);
    const scans = [snapshot.share(), snapshot].map((s) => new LogScan(made.store, s, 0, Infinity));
    scans[0]?.next();
    expect(snapshot.wasRead).toBe(true);
    scans[0]?.close();
    expect(made.store.snapshots.size).toBe(1);
    snapshot.expire('by the test');
    expect(made.store.snapshots.size).toBe(0);
    expect(() => scans[1]?.next()).toThrow(new SnapshotExpiredError('by the test'));
    scans[1]?.close();
    expect(made.store.files.every((f) => f.pins === 0)).toBe(true);
  });
});

describe('LogScan at a corrupt row', () => {
  /** Creates a log in which rows 30 and 400 have corrupt values, and row 60 has too large a length. */
  function damaged(): { made: LogFixture; bad: Row[]; rest: Row[] } {
    const made = makeLog(0);
    const bad = [30, 60, 400].map((i) => made.rows[i] as Row);
    for (const [i, r] of bad.entries()) {
      const file = made.disk.open((made.store.fileOf(r.segment) as LogSegmentFile).path, { write: true });
      if (i === 1) file.write(Buffer.of(0xff, 0xff, 0xff, 0x7f), r.offset + 4);
      else file.write(Buffer.of(0x77), r.offset + r.size - 1);
      file.close();
    }
    return { made, bad, rest: made.rows.filter((r) => !bad.includes(r)) };
  }

  it('throws on every attempt to read it', () => {
    const { made, bad } = damaged();
    const scan = scanOf(made);
    for (let i = 0; i < 30; i++) scan.next();
    for (let i = 0; i < 2; i++)
      expect(() => scan.next()).toThrow(withReason('rowChecksumMismatch', ` ${textOf(bad[0] as Row)} `));
    scan.close();
  });

  it('reports it to onCorrupt and continues', () => {
    const { made, bad, rest } = damaged();
    const reported: StoreCorruptError[] = [];
    expectRows(scanOf(made, 0, Infinity, { onCorrupt: (e) => reported.push(e) }), rest);
    expect(reported.map((e) => [e.offset, e.revision])).toEqual(
      bad.map((r) => [r.offset, { main: r.main, sub: r.sub }]),
    );
    expect(reported.every((e) => e instanceof StoreCorruptError && e.path.endsWith('.seg'))).toBe(true);
  });

  it('ignores it if it is compacted or outside the requested range', () => {
    const { made, bad, rest } = damaged();
    const [first, second, third] = bad as [Row, Row, Row];
    expectRows(
      scanOf(made, second.main + 1, third.main),
      rest.filter((r) => r.main > second.main && r.main < third.main),
    );
    for (const r of [first, second, third]) kill(made, r);
    expectRows(scanOf(made), rest);
  });
});

it('LogScan can yield while skipping many removed rows, and misses no live row', async () => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const last = 10_001;
  const key = Buffer.from('key');
  for (let main = 2; main <= last; main++) {
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.of(1), 0n), lease: 0n });
    backend.setConsistentIndex(main, 1);
  }
  for (let main = 3; main < last; main++) backend.kill(key, { main, sub: 0 });
  const rows = backend.scan(0, Infinity, { pauses: true });
  const seen: (number | 'pause')[] = [];
  for (let row = rows.next(); row !== undefined || rows.isPaused === true; row = rows.next())
    seen.push(row?.main ?? 'pause');
  rows.close();
  expect(seen).toEqual([2, 'pause', 'pause', 'pause', 'pause', last]);
  const whole = backend.scan(0, Infinity);
  expect([whole.next()?.main, whole.next()?.main, whole.next()]).toEqual([2, last, undefined]);
  whole.close();
  await settle(clock, backend.close());
});

it.each([
  ['in sequence', 16],
  ['between live rows', 2],
])('LogScan yields while skipping a few large removed rows %s', async (_, keptEvery) => {
  const clock = new FakeClock();
  const disk = new MemoryDisk(clock);
  disk.mkdir('/data/snap', 0o700);
  const backend = open(disk, clock);
  const mains = Array.from({ length: 31 }, (_, i) => i + 2);
  const kept = mains.filter((main) => main % keptEvery === 0);
  const key = Buffer.from('key');
  for (const main of mains) {
    const value = Buffer.alloc(kept.includes(main) ? 1 : 400_000);
    backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, value, 0n), lease: 0n });
    backend.setConsistentIndex(main, 1);
  }
  for (const main of mains) if (!kept.includes(main)) backend.kill(key, { main, sub: 0 });
  const rows = backend.scan(0, Infinity, { pauses: true });
  const seen: (number | 'pause')[] = [];
  for (let row = rows.next(); row !== undefined || rows.isPaused === true; row = rows.next())
    seen.push(row?.main ?? 'pause');
  rows.close();
  expect(seen.filter((main) => main !== 'pause')).toEqual(kept);
  expect(seen.length - kept.length).toBe(Math.floor((mains.length - kept.length) / 3));
  await settle(clock, backend.close());
});
