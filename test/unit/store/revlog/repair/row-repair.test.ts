// Tests repairing a corrupt row with an exact copy from another member. A wrong copy must change nothing.
import { beforeEach, describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { StoreCorruptError, type StoredVersion } from '../../../../../src/store/backend.ts';
import { recordHeaderBytes } from '../../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../../src/store/revlog/log-backend.ts';
import type { RowRepairResult } from '../../../../../src/store/revlog/repair/row-repair.ts';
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
  while (result === undefined && clock.step(0));
  return result;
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

  it("fixes any corrupt byte from another member's copy", { timeout: 60_000 }, () => {
    const random = new SeededRandom(1);
    const backend = open(disk, clock);
    for (let i = 0; i < 60; i++) {
      const main = 3 + (random.u32() % (last - 3));
      if (main % 20 === 2) continue;
      const { path, offset, size } = placeOf(main);
      const before = contentOf(path);
      const at = offset + (i < 30 ? i : random.u32() % size);
      change(path, at, Buffer.of((before[at] as number) ^ (1 << (i & 7))));
      const error = readError(backend, main);
      const what = `row ${main}, byte ${at - offset}`;
      if (error === undefined) {
        // In a rewritten segment, some corruption, such as that of the length field, does not prevent the read.
        expect(defragmented, what).toBe(true);
        change(path, at, before.subarray(at, at + 1));
        continue;
      }
      expect(repair(backend, error, other.rowCopy({ main: main === 4 ? 5 : 4, sub: 0 }) as Uint8Array), what).toBe(
        'unfit',
      );
      expect(repair(backend, error, other.rowCopy({ main, sub: 0 }) as Uint8Array), what).toBe('repaired');
      expect(contentOf(path).equals(before), what).toBe(true);
      expect(readError(backend, main)).toBeUndefined();
    }
    backend.abandon();
    other.abandon();
  });
});

it.each([
  ['a sealed', 60_000],
  ['the last', 1 << 20],
])('row repair rewrites a bad sector of %s segment, and its other rows still need repair', async (_, segmentBytes) => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  const healthy = new FaultyDisk(clock);
  await fill(disk, false, segmentBytes);
  await fill(healthy, false, segmentBytes);
  other = open(healthy, clock);
  const { path, offset } = placeOf(20);
  const before = contentOf(path);
  const bad = offset - (offset % page);
  let isBad = true;
  const backend = open(disk, clock);
  disk.fault = (op, where, from, to) => {
    if (!isBad || where !== path || from >= bad + page || to <= bad || (op !== 'read' && op !== 'write'))
      return undefined;
    // A partial write to the bad page fails too, since the kernel would have to read the rest of the page.
    if (op === 'read' || from > bad || to < bad + page) return 'EIO';
    isBad = false;
    return undefined;
  };
  const lost = Array.from({ length: 60 }, (_, i) => i + 2).filter((main) => readError(backend, main) !== undefined);
  expect(lost.length).toBeGreaterThan(3);
  expect(lost).toContain(20);
  for (const main of lost) {
    const error = readError(backend, main) as StoreCorruptError;
    expect(repair(backend, error, other.rowCopy({ main, sub: 0 }) as Uint8Array)).toBe('repaired');
  }
  const rows = backend.scan(0, 60);
  let count = 0;
  while (rows.next() !== undefined) count++;
  expect(count).toBe(58);
  expect(before.length).toBe(contentOf(path).length);
  backend.abandon();
  other.abandon();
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

it('row repair returns "failed" when the segment cannot be opened, and succeeds on retry', async () => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  await fill(disk, false);
  const { path, offset } = placeOf(20);
  const whole = open(disk, clock);
  const copy = whole.rowCopy({ main: 20, sub: 0 }) as Uint8Array;
  whole.abandon();
  change(path, offset + recordHeaderBytes + 20, Buffer.of(0xff));
  const backend = open(disk, clock);
  const error = readError(backend, 20) as StoreCorruptError;
  disk.fault = (op, where) => (op === 'open' && where === path ? 'EMFILE' : undefined);
  expect(repair(backend, error, copy)).toBe('failed');
  disk.fault = () => undefined;
  expect(repair(backend, error, copy)).toBe('repaired');
  expect(readError(backend, 20)).toBeUndefined();
  backend.abandon();
});
