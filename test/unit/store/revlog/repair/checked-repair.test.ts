// Tests what a repair must not do: lose intact rows, forget corruption at a restart, or fill the disk.
import { beforeEach, describe, expect, it } from 'vitest';
import { StoreCorruptError, type StoredVersion } from '../../../../../src/store/backend.ts';
import { recordHeaderBytes, rowRecordBytes } from '../../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../../src/store/revlog/log-backend.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { kvBytes, open, runTurns, settle } from '../harness.ts';

const dir = '/data/snap/db';
const mebibyte = 1024 * 1024;
const options = { segmentBytes: 64 * mebibyte, checkpointBytes: mebibyte, batchOps: 10_000, notesCorruption: true };
/** All rows have this size, so a block of whole rows can be misplaced without breaking a checksum. */
const rowBytes = 256;
const [first, last] = [1000, 2499];
const isDead = (main: number): boolean => main >= 1100 && main < 1200;
const keyOf = (main: number, prefix = 'key'): Buffer => Buffer.from(`${prefix}/${main}`);
const mains = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

let clock: FakeClock;
let disk: FaultyDisk;

function append(backend: LogBackend, main: number, key: Buffer): void {
  const kvOf = (bytes: number): Uint8Array => kvBytes(key, main, Buffer.alloc(bytes, 'x'), 0n);
  const kv = kvOf(150 + rowBytes - rowRecordBytes(false, kvOf(150).length));
  backend.append({ main, sub: 0, tombstone: false, key, kv, lease: 0n });
}

function supersede(backend: LogBackend, main: number, prefix = 'key'): void {
  append(backend, backend.lastMain + 1, keyOf(main, prefix));
  backend.kill(keyOf(main, prefix), { main, sub: 0 });
  backend.setConsistentIndex(backend.lastMain, 1);
}

/** Makes a closed store with one segment of rows, in which some are dead. */
async function fill(at: FaultyDisk, isRewritten: boolean, prefix = 'key'): Promise<void> {
  at.mkdir('/data/snap', 0o700);
  const backend = open(at, clock, options);
  for (const main of mains(first, last + 1)) append(backend, main, keyOf(main, prefix));
  supersede(backend, first, prefix);
  if (isRewritten) await settle(clock, backend.defragment());
  for (const main of mains(first, last).filter(isDead)) supersede(backend, main, prefix);
  await settle(clock, backend.close());
}

const segmentOf = (at: FaultyDisk): string => `${dir}/${at.list(dir).find((name) => name.endsWith('.seg'))}`;

/** Returns the records of `count` rows from revision `main` on, and their offset. */
function rowsAt(at: FaultyDisk, main: number, count = 16): { readonly offset: number; readonly bytes: Buffer } {
  const file = at.open(segmentOf(at), { write: false });
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  file.close();
  let offset = 0;
  while (b[offset + 8] !== 1 || b.readUInt32BE(offset + recordHeaderBytes + 4) !== main)
    offset += b.readUInt32LE(offset + 4);
  return { offset, bytes: b.subarray(offset, offset + count * rowBytes) };
}

function overwrite(offset: number, bytes: Uint8Array): void {
  const file = disk.open(segmentOf(disk), { write: true });
  file.write(bytes, offset);
  file.close();
}

const flipRow = (main: number): void => overwrite(rowsAt(disk, main).offset + 100, Buffer.of(0));

/** Scrubs the first segment, and lets the repair run. */
async function scrub(backend: LogBackend): Promise<string> {
  const [check] = backend.segmentChecks();
  let result = 'more';
  // The chunks end in the middle of records.
  while (result === 'more')
    result = await settle(clock, new Promise<string>((resolve) => check?.next(Buffer.alloc(10_007), resolve)));
  await runTurns(clock, 400);
  return result;
}

/** The live rows that cannot be read, or that have another key. */
function lostRows(backend: LogBackend): number[] {
  return mains(first + 1, last + 1).filter((main) => {
    try {
      const version = backend.visible(keyOf(main), Infinity) as StoredVersion;
      return !Buffer.from(backend.read(version)).includes(keyOf(main));
    } catch (error) {
      if (error instanceof StoreCorruptError) return true;
      throw error;
    }
  });
}

const notes = (): string[] => disk.list(dir).filter((name) => name.endsWith('.corrupt'));

beforeEach(() => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
});

describe.each([false, true])('a block of whole rows (rewritten segment: %s)', (isRewritten) => {
  let path: string;
  let other: FaultyDisk;
  beforeEach(async () => {
    other = new FaultyDisk(clock);
    await fill(disk, isRewritten);
    await fill(other, isRewritten, 'KEY');
    path = segmentOf(disk);
  });

  it('is not found in an intact segment', async () => {
    const backend = open(disk, clock, options);
    expect({ result: await scrub(backend), notes: notes() }).toEqual({ result: 'intact', notes: [] });
    backend.abandon();
  });

  it.each([1020, 1166, 2000])('from revision %i is dropped if it lands on dead rows', async (from) => {
    overwrite(rowsAt(disk, 1150).offset, rowsAt(disk, from).bytes);
    const backend = open(disk, clock, options);
    expect(await scrub(backend)).toBe('corrupt');
    expect({ old: disk.stat(path), lost: lostRows(backend), notes: notes() }).toEqual({
      old: undefined,
      lost: [],
      notes: [],
    });
    backend.abandon();
    disk.unlink(`${dir}/index.ckpt`);
    const rebuilt = open(disk, clock, options);
    expect(lostRows(rebuilt)).toEqual([]);
    rebuilt.abandon();
  });

  it.each([1020, 1501, 1516, 2000])('from revision %i loses only the live rows that it overwrites', async (from) => {
    overwrite(rowsAt(disk, 1500).offset, rowsAt(disk, from).bytes);
    const backend = open(disk, clock, options);
    await scrub(backend);
    const lost = lostRows(backend);
    expect(mains(1500, 1516)).toEqual(expect.arrayContaining(lost));
    expect(lost).toContain(1500);
    expect({ count: backend.unrepairedRows, isKept: disk.stat(path) !== undefined }).toEqual({
      count: lost.length,
      isKept: true,
    });
    backend.abandon();
  });

  it("with another store's keys at the same revisions is listed as lost", async () => {
    overwrite(rowsAt(disk, 1500).offset, rowsAt(other, 1500).bytes);
    flipRow(1150);
    const backend = open(disk, clock, options);
    await scrub(backend);
    expect(backend.missingRows().map(({ revision }) => revision?.main)).toEqual(mains(1500, 1516));
    expect(() => backend.read(backend.visible(keyOf(1505), Infinity) as StoredVersion)).toThrow(StoreCorruptError);
    backend.abandon();
  });

  it('that lands after the examination keeps the rewrite from replacing the segment', async () => {
    const copy = rowsAt(disk, 2200, 1).bytes;
    flipRow(2200);
    const backend = open(disk, clock, options);
    await scrub(backend);
    overwrite(rowsAt(disk, 1500).offset, rowsAt(other, 1500).bytes);
    backend.repairRow(backend.missingRows()[0] as StoreCorruptError, copy, () => undefined);
    await runTurns(clock, 400);
    expect({ count: backend.unrepairedRows, isKept: disk.stat(path) !== undefined }).toEqual({
      count: 17,
      isKept: true,
    });
    backend.abandon();
  });

  it.each([1503, 2400])('the rows between faults at 1500 and %i are served, and not counted', async (second) => {
    flipRow(1500);
    flipRow(second);
    const backend = open(disk, clock, options);
    await scrub(backend);
    expect({ lost: lostRows(backend), count: backend.unrepairedRows }).toEqual({ lost: [1500, second], count: 2 });
    backend.abandon();
  });
});

describe('the note of a corrupt segment', () => {
  beforeEach(async () => {
    await fill(disk, true);
    flipRow(1500);
  });

  it('keeps the count across a crash, until the segment is replaced', async () => {
    const crashed = open(disk, clock, options);
    await scrub(crashed);
    crashed.abandon();
    const backend = open(disk, clock, options);
    backend.resumeRepairs();
    expect(backend.unrepairedRows).toBe(1);
    await runTurns(clock, 400);
    expect(backend.missingRows()).toMatchObject([{ revision: { main: 1500 } }]);
    supersede(backend, 1500);
    await runTurns(clock, 400);
    expect({ count: backend.unrepairedRows, notes: notes() }).toEqual({ count: 0, notes: [] });
    backend.abandon();
  });

  it('is no error if it cannot be written', async () => {
    disk.fault = (op, path) => (op === 'open' && path.endsWith('.corrupt') ? 'ENOSPC' : undefined);
    const backend = open(disk, clock, options);
    await scrub(backend);
    expect({ count: backend.unrepairedRows, notes: notes() }).toEqual({ count: 1, notes: [] });
    backend.abandon();
  });

  it('is removed if its segment is gone or intact, and no other segment is read', async () => {
    const tail = disk.list(dir).findLast((name) => name.endsWith('.seg'));
    for (const name of [tail, '000000001-000000001-0000.seg'])
      disk.open(`${dir}/${name}.corrupt`, { write: true, create: true }).close();
    const backend = open(disk, clock, options);
    backend.resumeRepairs();
    await runTurns(clock, 400);
    expect({ count: backend.unrepairedRows, notes: notes() }).toEqual({ count: 0, notes: [] });
    backend.abandon();
  });
});

describe('a nearly full disk', () => {
  beforeEach(() => fill(disk, false));

  it('gets no write from the repair that the scrub asks for, until there is space', async () => {
    const path = segmentOf(disk);
    flipRow(1150);
    const failures: Error[] = [];
    const backend = open(disk, clock, { ...options, onError: (error) => failures.push(error) });
    disk.freeBytes = () => 0;
    disk.fault = (op) => (op === 'write' ? 'ENOSPC' : undefined);
    await scrub(backend);
    expect(failures).toEqual([]);
    disk.freeBytes = () => 2 * mebibyte;
    disk.fault = () => undefined;
    clock.advance(30_000);
    await runTurns(clock, 400);
    expect(disk.stat(path)).toBeUndefined();
    backend.abandon();
  });

  it('is defragmented if the copy and its margin fit, and otherwise says how much to free', async () => {
    const backend = open(disk, clock, options);
    disk.freeBytes = () => 100_000;
    await expect(settle(clock, backend.defragment())).rejects.toThrow('free 2 MB more');
    disk.freeBytes = () => 2_100_000;
    await settle(clock, backend.defragment());
    expect(backend.stats.deadBytes).toBe(0);
    backend.abandon();
  });

  it('ends a rewrite whose margin other writes have used up', async () => {
    const backend = open(disk, clock, options);
    const isCopying = (): boolean => disk.list(dir).some((name) => name.endsWith('.seg.tmp'));
    disk.freeBytes = () => (isCopying() ? 100_000 : 100 * mebibyte);
    await expect(settle(clock, backend.defragment())).rejects.toMatchObject({ code: 'ENOSPC' });
    expect({ isCopying: isCopying(), lost: lostRows(backend) }).toEqual({ isCopying: false, lost: [] });
    backend.abandon();
  });
});

describe('a nearly full disk with a large index checkpoint pending', () => {
  const pagesBytes = (): number => sizeOf(disk.list(dir).filter((name) => name.endsWith('.pages')));
  const sizeOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + (disk.stat(`${dir}/${name}`)?.bytes ?? 0), 0);
  const longKey = (i: number): Buffer => Buffer.from(`${i}/`.padEnd(100, 'k'));
  let backend: LogBackend;

  const commit = (): Promise<void> => settle(clock, new Promise<void>((done) => backend.commit(done)));

  /** Dirties about 5 MB of index pages. */
  function addKeys(): void {
    for (let i = 0; i < 20_000; i++) {
      const [main, key] = [backend.lastMain + 1, longKey(i)];
      backend.append({ main, sub: 0, tombstone: false, key, kv: kvBytes(key, main, Buffer.of(1), 0n), lease: 0n });
    }
    backend.setConsistentIndex(backend.lastMain, 1);
  }

  /** Makes the free space follow the size of the store's files, from `bytes` on. */
  function leaveFree(bytes: number): void {
    const capacity = sizeOf(disk.list(dir)) + bytes;
    disk.freeBytes = () => capacity - sizeOf(disk.list(dir));
  }

  beforeEach(async () => {
    // The first segment is finished, and has too few dead rows for a background rewrite.
    await fill(disk, true);
    backend = open(disk, clock, {
      ...options,
      segmentBytes: 8 * mebibyte,
      checkpointBytes: 64 * mebibyte,
      cacheBytes: 64 * mebibyte,
    });
    return () => backend.abandon();
  });

  it('refuses a defragmentation, and completes it once the stated space is freed', async () => {
    addKeys();
    await commit();
    const before = pagesBytes();
    leaveFree(2 * mebibyte);
    const refusal = await settle(clock, backend.defragment()).then(String, String);
    expect({ refusal, bytes: pagesBytes() }).toEqual({ refusal: expect.stringContaining('MB more'), bytes: before });
    leaveFree(disk.freeBytes() + Number(/free (\d+) MB more/.exec(refusal)?.[1]) * 1e6);
    await settle(clock, backend.defragment());
    expect(backend.stats.deadBytes).toBe(0);
  });

  it.each([
    ['the scrub', (): unknown => (flipRow(1150), scrub(backend))],
    ['a compaction', (): unknown => mains(1200, last).forEach((main) => supersede(backend, main))],
  ])('postpones the rewrite that %s asks for, until the checkpoint fits too', async (_, ask) => {
    const path = segmentOf(disk);
    addKeys();
    await commit();
    const before = pagesBytes();
    leaveFree(2 * mebibyte);
    await ask();
    await commit();
    await runTurns(clock, 400);
    expect(pagesBytes()).toBe(before);
    leaveFree(8 * mebibyte);
    clock.advance(30_000);
    await runTurns(clock, 400);
    expect(disk.stat(path)).toBeUndefined();
  });

  it.each([
    ['when the store is idle', (): unknown => clock.advance(60_000)],
    ['to release memory', (): unknown => settle(clock, backend.releaseMemory())],
    ['at a shutdown', (): unknown => settle(clock, backend.close())],
  ])('skips the checkpoint %s', async (_, ask) => {
    addKeys();
    await commit();
    const before = pagesBytes();
    leaveFree(2 * mebibyte);
    await ask();
    await runTurns(clock, 400);
    expect(pagesBytes()).toBe(before);
  });

  it('postpones a rewrite whose checkpoint has outgrown the disk while it waited to begin', async () => {
    const before = pagesBytes();
    leaveFree(2 * mebibyte);
    for (const main of mains(1200, last)) supersede(backend, main);
    // The rewrite is scheduled after this commit, and its checkpoint begins with the next.
    backend.commit(() => clock.defer(addKeys));
    await runTurns(clock, 400);
    expect(pagesBytes()).toBe(before);
  });
});
