// Tests a segment file's footer and RowDirectory (its index from revisions to offsets), and reading the file despite
// disk errors or corruption.
import assert from 'node:assert/strict';
import { describe, expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  encodeRowRecord,
  rowRecordBytes,
  writeRecordHeader,
  type SegmentHeader,
} from '../../../../src/store/revlog/format.ts';
import { LogSegmentFile, RowDirectory, walkSegmentRecords } from '../../../../src/store/revlog/log-file.ts';
import { SegmentReaderPool } from '../../../../src/store/revlog/segment-readers.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { withReason } from '../../../support/error-reason.ts';

const header: SegmentHeader = {
  first: 1,
  last: 1,
  generation: 0,
  before: { segment: 0, offset: 0 },
  commitsBefore: 0,
  deadAsOf: { segment: 0, offset: 0 },
};
const makeDisk = (): FaultyDisk => new FaultyDisk({ defer: (fn) => fn() });

/** Writes rows with the given value sizes at revisions 2.0, 2.1, 3.0, 3.1, and so on. */
function writeRows(file: LogSegmentFile, sizes: readonly number[]): { main: number; sub: number; offset: number }[] {
  return sizes.map((bytes, i) => {
    const [main, sub, offset] = [2 + (i >> 1), i & 1, file.end];
    const size = rowRecordBytes(false, bytes);
    const b = Buffer.alloc(size);
    encodeRowRecord(b, 0, size, main, sub, false, Buffer.alloc(bytes, i));
    file.file.write(b, offset);
    file.noteRow(main, sub, offset, size);
    file.end += size;
    return { main, sub, offset };
  });
}

describe('RowDirectory', () => {
  type Entry = readonly [main: number, sub: number, offset: number];
  const random = new SeededRandom(9);
  const steps: Record<string, () => number> = {
    'one transaction': () => 0,
    'transactions of many rows': () => (random.u32() % 5 === 0 ? 1 : 0),
    'consecutive revisions': () => 1,
    'large gaps': () => (random.u32() % 20 === 0 ? 1_000_000 : random.u32() % 3),
  };

  it.each(Object.entries(steps))('looks up entries by revision and by offset: %s', (_name, step) => {
    for (const count of [0, 1, 2, 3, 63, 64, 65, 300]) {
      const directory = new RowDirectory();
      const entries: Entry[] = [];
      let [main, sub, offset] = [2 ** 33, 0, 96];
      for (let i = 0; i < count; i++) {
        const more = step();
        main += more;
        sub = more === 0 ? sub + 1 + (random.u32() % 3) : random.u32() % 2;
        offset += 4096 + (random.u32() % 100);
        entries.push([main, sub, offset]);
        directory.add(main, sub, offset);
      }
      assert.equal(directory.count, count);
      const decoded = RowDirectory.decode(Buffer.concat([Buffer.alloc(3), directory.encode(count)]), 3);
      for (const d of [directory, decoded]) {
        for (const [m, s, o] of [...entries, [1, 0, 0] as const, [2 ** 40, 0, 2 ** 31] as const]) {
          for (const [dm, ds] of [
            [0, 0],
            [0, 1],
            [0, -1],
            [-1, 5],
            [1, 0],
          ] as const) {
            const expected = entries.findLastIndex((e) => e[0] < m + dm || (e[0] === m + dm && e[1] <= s + ds));
            if (d.find(m + dm, s + ds) !== expected)
              throw new Error(`${m + dm}.${s + ds} of ${JSON.stringify(entries)}`);
          }
          for (const at of [o - 1, o, o + 1])
            assert.equal(d.offsetAfter(at, 2 ** 30), entries.find((e) => e[2] > at)?.[2] ?? 2 ** 30);
        }
        for (const [i, [m, s, o]] of entries.entries())
          assert.deepEqual([d.main(i), d.sub(i), d.offset(i, 7)], [m, s, o]);
        assert.equal(d.offset(count, 7), 7);
      }
    }
  });

  it('has an entry for about each 4 KiB', () => {
    const directory = new RowDirectory();
    for (let offset = 96; offset < 96 + 41_000; offset += 100) directory.add(offset, 0, offset);
    expect(directory.count).toBe(10);
    expect([directory.offset(0, 0), directory.offset(1, 0), directory.offset(2, 0)]).toEqual([
      96,
      96 + 4100,
      96 + 8200,
    ]);
    // The result never exceeds the given end offset.
    expect(directory.offsetAfter(96, 1000)).toBe(1000);
  });
});

describe('a sealed LogSegmentFile', () => {
  function finished(
    disk: FaultyDisk,
    generation = 0,
  ): { path: string; rows: ReturnType<typeof writeRows>; made: LogSegmentFile } {
    const made = LogSegmentFile.create(disk, '', { ...header, generation });
    const rows = writeRows(made, [0, 3000, 100, 5000, 1, 1, 70_000, 20]);
    made.file.write(made.finish([rows[1]!.offset, rows[4]!.offset]), made.end);
    return { path: made.path, rows, made };
  }
  const open = (disk: FaultyDisk, path: string): LogSegmentFile =>
    new LogSegmentFile(path, new SegmentReaderPool(disk).reader(path), header);

  it('loads its row counts, row offsets and dead rows from the footer', () => {
    const disk = makeDisk();
    const { path, rows, made } = finished(disk);
    const file = open(disk, path);
    expect(file.loadTrailer()).toBe(true);
    expect(file).toMatchObject({
      sealed: true,
      end: made.end,
      rows: 8,
      rowBytes: made.end,
      firstMain: 2,
      firstSub: 0,
      lastMain: 5,
      lastSub: 1,
    });
    expect(file.footerDead()).toEqual([rows[1]!.offset, rows[4]!.offset]);
    expect(file.hasDirectory).toBe(false);
    for (const r of rows)
      expect(file.directory().offset(file.directory().find(r.main, r.sub), -1)).toBeLessThanOrEqual(r.offset);
    expect(file.hasDirectory).toBe(true);
    file.dropDirectory();
    expect(file.hasDirectory).toBe(false);
    // `dropDirectory` has no effect on a segment that is still being written, since its offset index is not on disk
    // yet.
    made.dropDirectory();
    expect(made.hasDirectory).toBe(true);
  });

  it('rescans its rows when the footer is corrupt, and rejects a truncated trailer', () => {
    const disk = makeDisk();
    const { path, made } = finished(disk);
    const whole = open(disk, path);
    whole.loadTrailer();
    const expected = whole.directory().encode(whole.directory().count);
    made.file.write(Buffer.of(1), made.end + 13);
    const file = open(disk, path);
    expect(file.loadTrailer()).toBe(true);
    expect(file.footerDead()).toBeUndefined();
    expect(file.directory().encode(file.directory().count)).toEqual(expected);
    made.file.truncate(made.file.size() - 1);
    expect(open(disk, path).loadTrailer()).toBe(false);
    made.file.truncate(10);
    expect(open(disk, path).loadTrailer()).toBe(false);
  });

  it('is read-only', () => {
    const disk = makeDisk();
    const { made } = finished(disk);
    made.finished(new SegmentReaderPool(disk));
    expect(made.sealed).toBe(true);
    expect(() => made.file.write(Buffer.of(1), 0)).toThrow('EBADF');
    expect(made.file.size()).toBeGreaterThan(made.end);
  });

  it('counts as original only if it has never been rewritten', () => {
    expect([0, 1].map((generation) => finished(makeDisk(), generation).made.original)).toEqual([true, false]);
  });
});

describe('LogSegmentFile.read', () => {
  it('returns zeros for a bad sector and the real data around it', () => {
    const disk = makeDisk();
    const file = LogSegmentFile.create(disk, '', header);
    const bytes = 4 * 4096 + 1000;
    file.file.write(Buffer.alloc(bytes, 1), 0);
    disk.fault = (op, _path, from, to) => (op === 'read' && from < 9000 && to > 8999 ? 'EIO' : undefined);
    for (const [from, length] of [
      [0, bytes],
      [100, bytes],
      [5000, 3192],
      [5000, 3193],
      [8192, 4096],
      [8500, 10],
      [8999, 4000],
      [12_288, 9999],
    ] as const) {
      file.badSector = undefined;
      const into = Buffer.alloc(length, 7);
      const n = file.read(into, from);
      assert.equal(n, Math.min(length, bytes - from));
      const isHit = from < 9000 && from + length > 8999;
      assert.equal(file.badSector !== undefined, isHit);
      for (let i = 0; i < n; i++) {
        const inSector = from + i >= 8192 && from + i < 12_288;
        if (into[i] !== (isHit && inSector ? 0 : 1)) throw new Error(`byte ${from + i} of a read from ${from}`);
      }
      assert.equal(
        into.subarray(n).every((b) => b === 7),
        true,
      );
    }
  });

  it('treats only EIO as a bad sector and rethrows other errors', () => {
    const disk = makeDisk();
    const file = LogSegmentFile.create(disk, '', header);
    file.file.write(Buffer.alloc(9000), 0);
    disk.fault = (op) => (op === 'read' ? 'EACCES' : undefined);
    expect(() => file.read(Buffer.alloc(10), 0)).toThrow(DiskError);
    // Other errors are also rethrown if they occur during the retry after an EIO.
    disk.fault = (op, _path, from, to) => (op !== 'read' ? undefined : to - from > 4096 ? 'EIO' : 'EACCES');
    expect(() => file.read(Buffer.alloc(9000), 0)).toThrow('EACCES');
  });
});

describe('walkSegmentRecords', () => {
  const sizes = [0, 100_000, 160_000, 3, 300_000, 262_144, 5, 5, 600_000, 9];

  function make(): { file: LogSegmentFile; rows: ReturnType<typeof writeRows> } {
    const file = LogSegmentFile.create(makeDisk(), '', header);
    return { file, rows: writeRows(file, sizes) };
  }
  const offsetsOf = (file: LogSegmentFile, from: number, to: number, check = true): number[] => {
    const seen: number[] = [];
    walkSegmentRecords(file, from, to, check, (b, at, offset) => {
      if (b.readUInt32LE(at + 4) + at > b.length) throw new Error('a record is whole');
      seen.push(offset);
    });
    return seen;
  };

  it('visits every record from any starting record', () => {
    const { file, rows } = make();
    const offsets = rows.map((r) => r.offset);
    for (const [i, from] of offsets.entries()) assert.deepEqual(offsetsOf(file, from, file.end), offsets.slice(i));
    expect(offsetsOf(file, 0, offsets[3]!)).toEqual(offsets.slice(0, 3));
    expect(offsetsOf(file, file.end, file.end)).toEqual([]);
  });

  it('throws on a corrupt or truncated record, or resumes where the callback directs', () => {
    const { file, rows } = make();
    const bad = rows[4]!.offset;
    file.file.write(Buffer.of(1), bad + 100);
    // Checksums are verified only on request. Lengths and types are always checked.
    expect(offsetsOf(file, 0, file.end, false)).toHaveLength(sizes.length);
    expect(() => offsetsOf(file, 0, file.end)).toThrow(withReason('recordChecksumMismatch', `offset ${bad}:`));
    const seen: number[] = [];
    const reported: number[] = [];
    walkSegmentRecords(
      file,
      0,
      file.end,
      true,
      (_b, _at, offset) => seen.push(offset),
      (b, at, offset) => {
        expect(b.readUInt32LE(at + 4)).toBe(rows[5]!.offset - bad);
        reported.push(offset);
        return rows[5]!.offset;
      },
    );
    expect(reported).toEqual([bad]);
    expect(seen).toEqual(rows.map((r) => r.offset).filter((o) => o !== bad));

    for (const [length, type] of [
      [11, 1],
      [40, 0],
      [40, 10],
      [2 ** 31, 1],
    ] as const) {
      const b = Buffer.alloc(12);
      b.writeUInt32LE(length, 4);
      b[8] = type;
      const other = LogSegmentFile.create(makeDisk(), '', header);
      writeRows(other, [50]);
      other.file.write(b, other.end);
      other.file.write(Buffer.alloc(100), other.end + 12);
      expect(() => offsetsOf(other, 0, other.end + 60, false)).toThrow(`offset ${other.end}`);
    }
    const last = rows.at(-1)!.offset;
    expect(() => offsetsOf(file, last, last + 11, false)).toThrow(withReason('recordTruncated'));
    const shortest = Buffer.alloc(12);
    writeRecordHeader(shortest, 0, 12, 9);
    file.file.write(shortest, file.end);
    expect(offsetsOf(file, file.end, file.end + 12)).toEqual([file.end]);
  });
});
