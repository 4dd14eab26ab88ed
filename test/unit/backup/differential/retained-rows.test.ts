// Tests sorting, encoding and decoding the list of rows that survived a compaction.
import { describe, expect, it } from 'vitest';
import { writeVarint } from '../../../../src/base/varint.ts';
import {
  RetainedRowReader,
  RetainedRowSet,
  TooManyRetainedRowsError,
} from '../../../../src/backup/differential/retained-rows.ts';
import { random } from '../../../support/random.ts';

type Row = readonly [main: number, sub: number];

function encoded(rows: readonly Row[]): Buffer {
  const bytes = Buffer.alloc(rows.length * 16);
  let at = 0;
  for (const [main, sub] of rows) at = writeVarint(bytes, writeVarint(bytes, at, main), sub);
  return bytes.subarray(0, at);
}

function read(packed: Uint8Array): Row[] {
  const rows: Row[] = [];
  for (const reader = new RetainedRowReader(packed, 'x'); reader.main !== Infinity; reader.next())
    rows.push([reader.main, reader.sub]);
  return rows;
}

it('RetainedRowSet returns rows sorted by revision, whatever the insertion order', () => {
  const next = random(1);
  const sparse = [10, 5000, 2 ** 33, 2 ** 44 - 1].map((mainMax) => [mainMax, 2 ** 20] as const);
  for (const [mainMax, subs] of [...sparse, [1, 5000], [100, 33], [4000, 1], [9000, 3]] as const) {
    const all = new Map<string, Row>();
    for (let i = 0; i < 3000; i++) {
      const row: Row = [1 + Math.floor(next() * mainMax), Math.floor(next() ** 8 * subs)];
      all.set(row.join(), row);
    }
    const kept = new RetainedRowSet();
    const rows = [...all.values()];
    for (let i = 0; i < rows.length; i += 700) kept.add(encoded(rows.slice(i, i + 700)));
    expect(kept.count).toBe(rows.length);
    expect(read(kept.pack())).toEqual(rows.sort(([a, x], [b, y]) => a - b || x - y));
  }
  expect(read(new RetainedRowSet().pack())).toEqual([]);
});

it('RetainedRowSet round-trips 1.2 million rows', () => {
  const count = 1_200_000;
  const kept = new RetainedRowSet();
  for (let main = count; main > 0; main--) kept.addRow(main, main % 3);
  const reader = new RetainedRowReader(kept.pack(), 'x');
  let main = 1;
  for (; reader.main === main && reader.sub === main % 3; main++) reader.next();
  expect([main, reader.main]).toEqual([count + 1, Infinity]);
});

describe('RetainedRowSet', () => {
  it.each([
    ['with a very high revision', [2 ** 44, 0]],
    ['after a transaction of a million writes', [7, 2 ** 20]],
  ] as const)('throws TooManyRetainedRowsError %s', (_what, row) => {
    expect(() => new RetainedRowSet().add(encoded([row]))).toThrow(TooManyRetainedRowsError);
  });
});

it('a truncated or malformed list of retained rows is rejected', () => {
  expect(() => new RetainedRowSet().add(Buffer.from([5]))).toThrow('truncated');
  expect(() => read(Buffer.from('no list'))).toThrow('x cannot be decompressed');
});
