// Tests repairing a corrupt row with an exact copy from another member, and a rewrite of its segment. A wrong copy must change nothing.
import { beforeEach, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { type Revision, StoreCorruptError, type StoredVersion } from '../../../../../src/store/backend.ts';
import { recordHeaderBytes, revlogRecordType } from '../../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../../src/store/revlog/log-backend.ts';
import type { SegmentCheck } from '../../../../../src/store/revlog/repair/segment-check.ts';
import type { RowRepairResult } from '../../../../../src/store/revlog/repair/segment-repair.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from '../harness.ts';

const dir = '/data/snap/db';
const last = 300;
const page = 4096;
const keyOf = (main: number): Buffer => Buffer.from(`key/${main}`);

let clock: FakeClock;
let disk: FaultyDisk;
/** The intact store of another member. */
let other: LogBackend;

async function fill(at: FaultyDisk, defragmented: boolean, segmentBytes = 60_000): Promise<void> {
  at.mkdir('/data/snap', 0o700);
  const backend = open(at, clock, { segmentBytes });
  for (let main = 2; main <= last; main++) {
    const key = keyOf(main);
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc((main * 37) % 900, main), 0n),
      lease: 0n,
    });
    backend.setConsistentIndex(main, 1);
    if (main % 40 === 0) await runTurns(clock, 20);
  }
  if (defragmented) {
    // Make a row in every segment obsolete, so that defragmentation rewrites all segments.
    for (let main = 2; main <= last; main += 20) {
      const key = keyOf(main);
      backend.append({
        main: last + main,
        sub: 0,
        tombstone: false,
        key,
        kv: kvBytes(key, last + main, Buffer.of(1), 0n),
        lease: 0n,
      });
      backend.kill(key, { main, sub: 0 });
    }
    backend.setConsistentIndex(last + 1, 1);
    await settle(clock, backend.defragment());
  }
  await settle(clock, backend.close());
}

const contentOf = (path: string): Buffer => {
  const file = disk.open(path, { write: false });
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  file.close();
  return b;
};

function change(path: string, from: number, bytes: Uint8Array): void {
  const file = disk.open(path, { write: true });
  file.write(bytes, from);
  file.close();
}

/** Returns the file, offset and size of a row. */
function placeOf(main: number): { path: string; offset: number; size: number } {
  for (const name of disk.list(dir).filter((n) => n.endsWith('.seg'))) {
    const path = `${dir}/${name}`;
    const b = contentOf(path);
    for (let at = 0; at < b.length; at += b.readUInt32LE(at + 4))
      if (b[at + 8] === 1 && b.readUInt32BE(at + recordHeaderBytes + 4) === main)
        return { path, offset: at, size: b.readUInt32LE(at + 4) };
  }
  throw new Error(`no row ${main}`);
}

function readError(backend: LogBackend, main: number): StoreCorruptError | undefined {
  try {
    backend.read(backend.visible(keyOf(main), main) as StoredVersion);
    return undefined;
  } catch (error) {
    if (error instanceof StoreCorruptError) return error;
    throw error;
  }
}

function repair(backend: LogBackend, error: StoreCorruptError, copy: Uint8Array): RowRepairResult | undefined {
  let result: RowRepairResult | undefined;
  backend.repairRow(error, copy, (r) => (result = r));
  return result;
}

/** Waits until a rewrite has replaced a segment. */
async function replaced(path: string): Promise<void> {
  for (let turns = 0; turns < 200 && disk.stat(path) !== undefined; turns++) await runTurns(clock, 10);
  expect(disk.stat(path)).toBeUndefined();
}

function rowsOf(backend: LogBackend): string[] {
  const rows: string[] = [];
  for (let scan = backend.scan(0, Infinity), row; (row = scan.next()) !== undefined || void scan.close();)
    rows.push(`${row.main} ${Buffer.from(row.value).toString('hex')}`);
  return rows;
}

describe.each([false, true])('row repair (rewritten segments: %s)', (defragmented) => {
  beforeEach(async () => {
    clock = new FakeClock();
    disk = new FaultyDisk(clock);
    const healthy = new FaultyDisk(clock);
    await fill(disk, defragmented);
    await fill(healthy, defragmented);
    other = open(healthy, clock);
  });

  it("fixes any corrupt byte from another member's copy", { timeout: 60_000 }, async () => {
    const random = new SeededRandom(1);
    const backend = open(disk, clock);
    for (let i = 0; i < 36; i++) {
      const main = 3 + (random.u32() % (last - 3));
      if (main % 20 === 2) continue;
      const { path, offset, size } = placeOf(main);
      const before = contentOf(path);
      const at = offset + (i < 30 ? i : random.u32() % size);
      change(path, at, Buffer.of((before[at] as number) ^ (1 << (i & 7))));
      const error = readError(backend, main) as StoreCorruptError;
      const what = `row ${main}, byte ${at - offset}`;
      const wrong = other.rowCopy({ main: main === 4 ? 5 : 4, sub: 0 }) as Uint8Array;
      expect(repair(backend, error, wrong), what).toBe('unfit');
      expect(repair(backend, error, other.rowCopy({ main, sub: 0 }) as Uint8Array), what).toBe('repaired');
      expect(readError(backend, main)).toBeUndefined();
      await replaced(path);
    }
    expect(rowsOf(backend)).toEqual(rowsOf(other));
    backend.abandon();
    other.abandon();
  });
});

it.each([
  ['a sealed', 60_000],
  ['the last', 1 << 20],
])('row repair replaces %s segment whose sector stays unreadable', async (_, segmentBytes) => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  const healthy = new FaultyDisk(clock);
  await fill(disk, false, segmentBytes);
  await fill(healthy, false, segmentBytes);
  other = open(healthy, clock);
  const { path, offset } = placeOf(20);
  const bad = offset - (offset % page);
  const backend = open(disk, clock);
  disk.fault = (op, where, from, to) =>
    where === path && from < bad + page && to > bad && (op === 'read' || op === 'write') ? 'EIO' : undefined;
  backend.lostRows(readError(backend, 20) as StoreCorruptError);
  await runTurns(clock, 20);
  const lost = backend.missingRows();
  expect(lost.length).toBeGreaterThan(3);
  expect(backend.unrepairedRows).toBe(lost.length);
  for (const error of lost)
    expect(repair(backend, error, other.rowCopy(error.revision as Revision) as Uint8Array)).toBe('repaired');
  expect(rowsOf(backend)).toEqual(rowsOf(other));
  await replaced(path);
  expect(backend.unrepairedRows).toBe(0);
  backend.abandon();
  disk.unlink(`${dir}/index.ckpt`);
  const rebuilt = open(disk, clock);
  expect(rowsOf(rebuilt)).toEqual(rowsOf(other));
  rebuilt.abandon();
  other.abandon();
});

it('a repair that drops the record of a compaction also drops the compacted rows, so that no rebuild revives them', async () => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  await fill(disk, false);
  const backend = open(disk, clock);
  const key = keyOf(20);
  backend.append({ main: last + 1, sub: 0, tombstone: true, key, kv: kvBytes(key, 0, Buffer.alloc(0), 0n), lease: 0n });
  backend.kill(key, { main: 20, sub: 0 });
  backend.setConsistentIndex(last + 1, 1);
  await settle(clock, new Promise<void>((resolve) => backend.commit(resolve)));
  const expected = rowsOf(backend);
  const path = `${dir}/${disk.list(dir).findLast((name) => name.endsWith('.seg'))}`;
  const bytes = contentOf(path);
  let at = 0;
  while (bytes[at + 8] !== revlogRecordType.kills) at += bytes.readUInt32LE(at + 4);
  change(path, at + recordHeaderBytes + 4, Buffer.of(0xff));
  const check = backend.segmentChecks().at(-1) as SegmentCheck;
  expect(await settle(clock, new Promise((resolve) => check.next(Buffer.alloc(1 << 20), resolve)))).toBe('corrupt');
  await replaced(path);
  await settle(clock, backend.close());
  disk.unlink(`${dir}/index.ckpt`);
  const rebuilt = open(disk, clock);
  expect(rowsOf(rebuilt)).toEqual(expected);
  rebuilt.abandon();
});

it('row repair returns "gone" when the segment no longer exists or the store is closed', async () => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  await fill(disk, false);
  const backend = open(disk, clock);
  const copy = backend.rowCopy({ main: 20, sub: 0 }) as Uint8Array;
  const error = new StoreCorruptError({ path: 'else.seg', offset: 0, what: 'x', revision: { main: 20, sub: 0 } });
  expect(repair(backend, error, copy)).toBe('gone');
  expect(backend.rowCopy({ main: last + 1, sub: 0 })).toBeUndefined();
  backend.abandon();
  expect(repair(backend, error, copy)).toBe('gone');
});

it('a repair that a disk error interrupts serves the copy, and resumes when the error has passed', async () => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  await fill(disk, false);
  const { path, offset } = placeOf(20);
  const intact = open(disk, clock);
  const copy = intact.rowCopy({ main: 20, sub: 0 }) as Uint8Array;
  intact.abandon();
  change(path, offset + recordHeaderBytes + 20, Buffer.of(0xff));
  const backend = open(disk, clock);
  const error = readError(backend, 20) as StoreCorruptError;
  disk.fault = (op, where) => (where === path && (op === 'open' || op === 'read') ? 'EMFILE' : undefined);
  expect(repair(backend, error, copy)).toBe('repaired');
  await runTurns(clock, 20);
  clock.advance(30_000);
  await runTurns(clock, 20);
  expect(backend.unrepairedRows).toBe(1);
  disk.fault = () => undefined;
  expect(readError(backend, 20)).toBeUndefined();
  clock.advance(30_000);
  await replaced(path);
  expect(backend.unrepairedRows).toBe(0);
  backend.abandon();
});
