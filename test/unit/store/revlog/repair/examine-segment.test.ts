// Tests a lost disk sector, which reads as zeros. A scan that needs a row from that sector must report corruption, and
// the store must work out which revisions the sector held.
import { beforeEach, expect, it } from 'vitest';
import { StoreCorruptError, type RowScan } from '../../../../../src/store/backend.ts';
import { recordHeaderBytes, revlogRecordType } from '../../../../../src/store/revlog/format.ts';
import type { LogBackend } from '../../../../../src/store/revlog/log-backend.ts';
import { repairRowOffline } from '../../../../../src/store/revlog/repair/row-repair.ts';
import { FaultyDisk } from '../../../../support/faulty-disk.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { kvBytes, open, settle, runTurns } from '../harness.ts';

const dir = '/data/snap/db';
const path = `${dir}/000000001-000000001-0000.seg`;
const last = 300;
const sector = 4096;
const sizes = { segmentBytes: 1 << 20 };

let clock: FakeClock;
let disk: FaultyDisk;
let other: LogBackend;

/** Returns whether revision `main` is obsolete because its key was overwritten, as two of every three are. */
const isDead = (main: number): boolean => main % 3 !== 0;

async function fill(at: FaultyDisk): Promise<void> {
  at.mkdir('/data/snap', 0o700);
  const backend = open(at, clock, sizes);
  for (let main = 2; main <= last; main++) {
    const key = Buffer.from(`key/${main}`);
    backend.append({
      main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, main, Buffer.alloc(90, main), 0n),
      lease: 0n,
    });
    backend.setConsistentIndex(main, 1);
    if (main % 100 === 0) await runTurns(clock, 20);
  }
  for (let main = 2; main <= last; main++) {
    if (!isDead(main)) continue;
    const key = Buffer.from(`key/${main}`);
    backend.append({
      main: last + main,
      sub: 0,
      tombstone: false,
      key,
      kv: kvBytes(key, last + main, Buffer.of(1), 0n),
      lease: 0n,
    });
    backend.kill(key, { main, sub: 0 });
    backend.setConsistentIndex(last + main, 1);
  }
  await settle(clock, backend.close());
}

interface Place {
  readonly type: number;
  readonly main: number;
  readonly at: number;
  readonly end: number;
}

function records(): Place[] {
  const file = disk.open(path, { write: false });
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  file.close();
  const list: Place[] = [];
  for (let at = 0; at < b.length; at += b.readUInt32LE(at + 4))
    list.push({
      type: b[at + 8] as number,
      main: b.readUInt32BE(at + recordHeaderBytes + 4),
      at,
      end: at + b.readUInt32LE(at + 4),
    });
  return list;
}

function overwrite(at: number, bytes: Uint8Array): void {
  const file = disk.open(path, { write: true });
  file.write(bytes, at);
  file.close();
}

function mainsOf(scan: RowScan): number[] {
  const mains: number[] = [];
  for (let row = scan.next(); row !== undefined; row = scan.next()) mains.push(row.main);
  return mains;
}

/**
 * Repeats a scan until it succeeds, repairing each corrupt row from the other member. Returns the repaired revisions.
 */
function repairAll(backend: LogBackend): number[] {
  const repaired = new Set<number>();
  for (let round = 0; round < 500; round++) {
    const errors: StoreCorruptError[] = [];
    mainsOf(backend.scan(0, Infinity, { onCorrupt: (error) => errors.push(error) }));
    if (errors.length === 0) return [...repaired].sort((a, b) => a - b);
    for (const met of errors)
      for (const error of met.revision === undefined ? (backend.lostRows(met) ?? []) : [met]) {
        const { main = 0 } = error.revision ?? {};
        backend.repairRow(
          error,
          other.rowCopy({ main, sub: 0 }) as Uint8Array,
          (result) => result === 'repaired' && repaired.add(main),
        );
        while (clock.step(0));
      }
    while (clock.step(0));
  }
  throw new Error('the damage stays');
}

beforeEach(async () => {
  clock = new FakeClock();
  disk = new FaultyDisk(clock);
  const healthy = new FaultyDisk(clock);
  await fill(disk);
  await fill(healthy);
  other = open(healthy, clock, sizes);
});

it('live rows in a lost sector are found and repaired even if it starts with dead rows', () => {
  const all = records();
  const rows = (from: number): Place[] => all.filter((r) => r.end > from && r.at < from + sector);
  const sectors = Array.from({ length: 6 }, (_, i) => (i + 1) * sector);
  const from = sectors.find((at) =>
    rows(at)
      .slice(0, 2)
      .every((r) => isDead(r.main)),
  ) as number;
  const lost = rows(from).flatMap((r) => (r.type === revlogRecordType.put && !isDead(r.main) ? [r.main] : []));
  expect(lost.length).toBeGreaterThan(5);
  overwrite(from, Buffer.alloc(sector));
  const backend = open(disk, clock, { ...sizes, verify: false });
  expect(() => mainsOf(backend.scan(0, Infinity))).toThrow(StoreCorruptError);
  // A scan that starts inside the lost sector also fails.
  expect(() => mainsOf(backend.scan(lost[2] as number, Infinity))).toThrow(StoreCorruptError);
  expect(repairAll(backend)).toEqual(lost);
  expect(mainsOf(backend.scan(0, Infinity))).toEqual(mainsOf(other.scan(0, Infinity)));
  backend.abandon();
});

it('a corrupt commit record loses no rows, during repair or an index rebuild', () => {
  const commit = records().filter((r) => r.type === revlogRecordType.commit)[1] as Place;
  overwrite(commit.at + 40, Buffer.of(0xaa));
  const backend = open(disk, clock, { ...sizes, verify: false });
  expect(() => mainsOf(backend.scan(0, Infinity))).toThrow(StoreCorruptError);
  expect(repairAll(backend)).toEqual([]);
  expect(mainsOf(backend.scan(0, Infinity))).toEqual(mainsOf(other.scan(0, Infinity)));
  backend.abandon();
  // An index rebuild loses no rows either.
  for (const name of disk.list(dir).filter((n) => n.startsWith('index'))) disk.unlink(`${dir}/${name}`);
  const anew = open(disk, clock, { ...sizes, verify: false, toleratesCorruption: true });
  expect(anew.corruptAtOpen).toEqual([]);
  expect(anew.rowCount).toBe(other.rowCount);
  anew.abandon();
});

it('repairRowOffline repairs a row found corrupt at start-up, and rejects a wrong copy', () => {
  const row = records().find((r) => r.main === 90) as Place;
  overwrite(row.end - 20, Buffer.of(0xaa));
  for (const name of disk.list(dir).filter((n) => n.startsWith('index'))) disk.unlink(`${dir}/${name}`);
  const damaged = open(disk, clock, { ...sizes, verify: false, toleratesCorruption: true });
  const [error] = damaged.corruptAtOpen as [StoreCorruptError];
  damaged.abandon();
  expect(repairRowOffline(disk, error, other.rowCopy({ main: 93, sub: 0 }) as Uint8Array)).toBe(false);
  expect(repairRowOffline(disk, error, other.rowCopy({ main: 90, sub: 0 }) as Uint8Array)).toBe(true);
  const backend = open(disk, clock, sizes);
  expect(mainsOf(backend.scan(0, Infinity))).toEqual(mainsOf(other.scan(0, Infinity)));
  backend.abandon();
});
