// Tests identifying a corrupt row from its remaining bytes, and finding the next intact record.
import { describe, expect, it } from 'vitest';
import { KeyValue } from '../../../../../src/api/gen/mvccpb.ts';
import { encodeRowRecord, rowRecordBytes } from '../../../../../src/store/revlog/format.ts';
import { RowDirectory } from '../../../../../src/store/revlog/log-file.ts';
import { identifyCorruptRow, scanCorruptRange, findIntactRow } from '../../../../../src/store/revlog/repair/salvage.ts';

function recordOf(
  main: number,
  sub: number,
  key: string,
  value: Uint8Array = Buffer.alloc(0),
  tombstone = false,
): Buffer {
  const kv = KeyValue.encode({ ...KeyValue.create(), key: Buffer.from(key), value });
  const b = Buffer.alloc(rowRecordBytes(tombstone, kv.length));
  encodeRowRecord(b, 0, b.length, main, sub, tombstone, kv);
  return b;
}
const all = { from: 0, to: Infinity };

describe('identifyCorruptRow', () => {
  it.each(['k', 'k'.repeat(127), 'k'.repeat(128), 'k'.repeat(20_000)])(
    'recovers the revision and the key %s',
    (key) => {
      for (const tombstone of [false, true]) {
        const b = Buffer.concat([Buffer.alloc(3), recordOf(2 ** 33, 4, key, Buffer.alloc(50), tombstone)]);
        b[b.length - 1] = 0xff;
        expect(identifyCorruptRow(b, 3, all)).toEqual({
          revision: { main: 2 ** 33, sub: 4 },
          key: new Uint8Array(Buffer.from(key)),
        });
      }
    },
  );

  it('rejects implausible revisions, malformed keys and records that are not rows', () => {
    const b = recordOf(10, 4, 'key');
    const unknown = { revision: undefined, key: undefined };
    for (const [from, to, is] of [
      [10, 10, true],
      [11, 20, false],
      [0, 9, false],
    ] as const)
      expect(identifyCorruptRow(b, 0, { from, to }).revision !== undefined).toBe(is);
    for (const [at, byte] of [
      [8, 3],
      [20, 0x60],
    ] as const) {
      const bad = Buffer.from(b);
      bad[at] = byte;
      expect(identifyCorruptRow(bad, 0, all).revision, 'the checksum tells one wrong byte').toEqual({
        main: 10,
        sub: 4,
      });
      bad.writeUInt32LE(0, 0);
      expect(identifyCorruptRow(bad, 0, all)).toEqual(unknown);
    }
    expect(identifyCorruptRow(b.subarray(0, 28), 0, all)).toEqual(unknown);
    // Corrupt the key's field, or give it a length beyond the end of the data.
    for (const [at, byte] of [
      [29, 0x12],
      [30, 0],
      [30, 100],
    ] as const) {
      const bad = Buffer.from(b);
      bad[at] = byte;
      bad.writeUInt32LE(0, 0);
      expect(identifyCorruptRow(bad, 0, all)).toEqual({ revision: { main: 10, sub: 4 }, key: undefined });
    }
  });
});

it('findIntactRow finds a row by revision, even after corrupt bytes', () => {
  const rows = [recordOf(5, 0, 'a', Buffer.from('x')), recordOf(5, 1, 'b'), recordOf(6, 0, 'c')];
  // This row's value contains another row's revision bytes, which must not be mistaken for that row.
  const quoted = recordOf(7, 0, 'd', Buffer.concat([Buffer.alloc(20), (rows[2] as Buffer).subarray(12, 29)]));
  const b = Buffer.concat([Buffer.alloc(7, 1), quoted, ...rows]);
  const at = 7 + quoted.length;
  expect([findIntactRow(b, 7, 0), findIntactRow(b, 5, 0), findIntactRow(b, 6, 0)]).toEqual([
    7,
    at,
    b.length - (rows[2] as Buffer).length,
  ]);
  expect([findIntactRow(b, 6, 1), findIntactRow(b, 8, 0)]).toEqual([-1, -1]);
  b[b.length - 1] = 9;
  expect(findIntactRow(b, 6, 0)).toBe(-1);
  expect(findIntactRow((rows[0] as Buffer).subarray(12), 5, 0)).toBe(-1);
});

describe('scanCorruptRange', () => {
  const rows = Array.from({ length: 6 }, (_, i) => recordOf(i + 2, 0, `key ${i}`, Buffer.alloc(40 + i)));
  const offsets = rows.map((_, i) => rows.slice(0, i).reduce((sum, r) => sum + r.length, 0));
  const whole = Buffer.concat(rows);
  const next = (b: Buffer, damaged: number, directory = new RowDirectory(), isOwn?: () => boolean): number =>
    scanCorruptRange(
      (from, to) => b.subarray(from, to),
      () => directory,
      { offset: damaged, end: b.length },
      isOwn,
    ).next;

  it('finds the next record by length, or by searching when the length is corrupt', () => {
    for (const [i, offset] of offsets.entries()) {
      const following = offsets[i + 1] ?? whole.length;
      for (const [at, byte] of [
        [30, 0xff],
        [4, 0xff],
        [4, 12],
        [7, 0xff],
        [4, 1],
      ] as const) {
        const b = Buffer.from(whole);
        b[offset + at] = byte;
        expect(next(b, offset)).toBe(following);
      }
    }
  });

  it('stops at a following corrupt record, but skips fully zeroed ones', () => {
    const b = Buffer.from(whole);
    b[(offsets[1] as number) + 30] = 0xff;
    b[(offsets[2] as number) + 31] = 0xff;
    expect(next(b, offsets[1] as number)).toBe(offsets[2]);
    b.fill(0, offsets[1], offsets[3]);
    expect(next(b, offsets[1] as number)).toBe(offsets[3]);
    b.fill(0, offsets[1]);
    expect(next(b, offsets[1] as number)).toBe(b.length);
  });

  it('uses the row directory to skip a record embedded in a value', () => {
    const quoted = Buffer.concat([recordOf(2, 0, 'a', recordOf(9, 0, 'inner')), ...rows]);
    quoted[4] = 0xff;
    const behind = quoted.length - whole.length;
    expect(next(quoted, 0)).toBeLessThan(behind);
    const directory = new RowDirectory();
    directory.push(3, 0, behind);
    expect(next(quoted, 0, directory, () => false)).toBe(behind);
  });
});

it('scanCorruptRange does not reread a value full of plausible record headers', () => {
  const value = Buffer.alloc(100_000);
  for (let at = 0; at < value.length; at += 4) value.writeUInt32LE(at % 8 === 0 ? 1 + ((at / 8) % 4) : 10_000, at);
  const damaged = recordOf(5, 0, 'numbers', value).fill(0, 0, 512);
  const log = Buffer.concat([damaged, recordOf(6, 0, 'next')]);
  let bytesRead = 0;
  const read = (from: number, to: number): Buffer => {
    bytesRead += to - from;
    return log.subarray(from, to);
  };
  expect(scanCorruptRange(read, () => new RowDirectory(), { offset: 0, end: log.length }).next).toBe(damaged.length);
  // The data is read twice: once for the search, and once for the corrupt range that it found.
  expect(bytesRead).toBeLessThan(3 * log.length);
});
