import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { RevisionTimesFile } from '../../../../src/store/times/times-file.ts';
import { RevisionTimesTable } from '../../../../src/store/times/times-table.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { random } from '../../../support/random.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const path = 'm/revision-times';

class Place {
  readonly clock = new FakeClock({ startMs: 1000 });
  readonly disk = new FaultyDisk(this.clock);
  readonly warnings: unknown[] = [];
  readonly #thread = this.disk.thread();
  readonly #log: Log = { ...silentLog, warn: (_, fields) => void this.warnings.push(fields?.['event']) };

  constructor() {
    this.disk.mkdir('m', 0o700);
  }

  open(): RevisionTimesFile {
    const { clock, disk } = this;
    return new RevisionTimesFile({ disk, clock, log: this.#log, path, thread: this.#thread });
  }

  save(file: RevisionTimesFile, table: RevisionTimesTable): void {
    file.write(table, 0);
    this.clock.drain();
  }

  get bytes(): Buffer {
    const file = this.disk.open(path, { write: false });
    const bytes = Buffer.alloc(file.size());
    file.read(bytes, 0);
    file.close();
    return bytes;
  }

  set bytes(bytes: Uint8Array) {
    const file = this.disk.open(path, { write: true, create: true, truncate: true });
    file.write(bytes, 0);
    file.close();
  }
}

/** Returns the table's entry for each revision, as JSON. */
const told = (table: RevisionTimesTable): string[] =>
  Array.from({ length: table.last + 1 }, (_, revision) => JSON.stringify(table.find(revision)));

it.each([1, 2, 3])('RevisionTimesFile round-trips its table across repeated saves and reopens (seed %i)', (seed) => {
  const next = random(seed);
  const pick = (below: number): number => Math.floor(next() * below);
  const place = new Place();
  let file = place.open();
  let table = file.read();
  let time = 1_700_000_000;
  for (let i = 0; i < 400; i++) {
    for (let n = pick(20); n >= 0; n--)
      table.add(table.last + 1 + pick(3), (time += pick(2)), ['a', 'b', undefined][pick(3)]);
    place.save(file, table);
    if (pick(30) !== 0) continue;
    file.close();
    file = place.open();
    const again = file.read();
    expect(told(again)).toEqual(told(table));
    table = again;
  }
  expect(place.warnings).toEqual([]);
});

it('RevisionTimesFile returns only the times that precede a corruption', () => {
  const place = new Place();
  const file = place.open();
  const table = new RevisionTimesTable();
  for (let i = 0; i < 20; i++) {
    table.add(table.last + 2, 1_700_000_000 + i, `user ${i % 3}`);
    place.save(file, table);
  }
  const { bytes } = place;
  const known = told(table);
  const check = (damaged: Uint8Array): void => {
    place.bytes = damaged;
    const read = told(place.open().read());
    expect(read).toEqual(known.slice(0, read.length));
  };
  for (let at = 0; at < bytes.length; at++) {
    check(bytes.subarray(0, at));
    const flipped = Buffer.from(bytes);
    flipped[at] = (flipped[at] as number) ^ 0x10;
    // Skip byte 12, the format version, which has its own test.
    if (at !== 12) check(flipped);
  }
  expect(new Set(place.warnings)).toEqual(new Set(['revisionTimesCorrupt']));
});

it('RevisionTimesFile reads the stored format 1 sample', () => {
  const place = new Place();
  place.bytes = readFileSync(join(import.meta.dirname, '../../../data/stores/revision-times-1'));
  const table = place.open().read();
  const known = (revision: number): string => {
    const { time = 0, user } = table.find(revision) ?? {};
    return time === 0 ? 'unknown' : `${new Date(time * 1000).toISOString()} ${user}`;
  };
  expect([1, 2, 5, 8, 9, 12, 13].map(known)).toEqual([
    'unknown',
    '2026-12-23T00:04:37.000Z ',
    '2026-12-23T00:04:45.000Z root',
    '2026-12-23T00:04:52.000Z root',
    '2026-12-23T00:05:11.000Z root',
    '2026-12-23T00:05:29.000Z root',
    'unknown',
  ]);
  expect(place.warnings).toEqual([]);
});

it('RevisionTimesFile warns instead of throwing when the file is unreadable or malformed', () => {
  const place = new Place();
  const table = new RevisionTimesTable();
  table.add(5, 100, 'a');
  place.save(place.open(), table);
  // Build a record with a valid header, whose content is a truncated varint.
  const content = Buffer.from([0x85]);
  const head = Buffer.alloc(6);
  head.writeUInt16LE(0x8001, 0);
  head.writeUInt32LE(crc32c(0x8001, content), 2);
  const { bytes } = place;
  place.bytes = Buffer.concat([bytes.subarray(0, 40), head, content]);
  expect(place.open().read().last).toBe(0);
  place.bytes = bytes;
  place.disk.fault = (op) => (op === 'read' ? 'EIO' : undefined);
  expect(place.open().read().last).toBe(0);
  expect(place.warnings).toEqual(['revisionTimesUnreadable', 'revisionTimesUnreadable']);
});

it('RevisionTimesFile keeps saved times on a full disk and retries after a minute', () => {
  const place = new Place();
  const file = place.open();
  const table = new RevisionTimesTable();
  table.add(5, 100, 'a');
  place.save(file, table);
  place.disk.fault = (op) => (op === 'write' ? 'ENOSPC' : undefined);
  table.add(7, 200, 'a');
  place.save(file, table);
  table.add(9, 300, 'a');
  place.save(file, table);
  expect(place.warnings).toEqual(['revisionTimesNotSaved']);
  expect(place.open().read().last).toBe(5);
  place.disk.fault = () => undefined;
  place.save(file, table);
  expect(place.open().read().last).toBe(5);
  place.clock.after(60_000, () => undefined);
  place.clock.fire();
  place.save(file, table);
  expect(told(place.open().read())).toEqual(told(table));
});

it('RevisionTimesFile does not overwrite a file in a newer format', () => {
  const place = new Place();
  const table = new RevisionTimesTable();
  table.add(5, 100, 'a');
  place.save(place.open(), table);
  const later = Buffer.from(place.bytes);
  later[12] = 2;
  place.bytes = later;
  const file = place.open();
  const none = file.read();
  expect(none.last).toBe(0);
  none.add(9, 100, 'a');
  place.save(file, none);
  expect(place.bytes).toEqual(later);
});

it('RevisionTimesFile keeps the old file until a large table is completely written', () => {
  const place = new Place();
  const small = new RevisionTimesTable();
  small.add(5, 100, 'a');
  const former = place.open();
  place.save(former, small);
  former.close();
  const table = new RevisionTimesTable();
  for (let i = 1; i < 600_000; i++) table.add(i, 1000 + i, 'a');
  place.open().write(table, 0);
  for (let jobs = 0; place.open().read().last === 5; jobs++) {
    expect(jobs).toBeLessThan(20);
    place.clock.turn();
  }
  const read = place.open().read();
  expect([read.last, read.find(400_000)]).toEqual([table.last, table.find(400_000)]);
});
