import { expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { CompactionRowSorter } from '../../../../src/server/mvcc/compaction-row-sorter.ts';

const row = (key: string, main: number, sub = 0) => ({
  main,
  sub,
  tombstone: false,
  value: KeyValue.encode({ key: utf8Bytes(key) }),
});

it('CompactionRowSorter returns rows sorted by key, then by revision', () => {
  const random = new SeededRandom(1);
  const rows = new CompactionRowSorter();
  const wanted: string[] = [];
  for (let main = 1; main <= 5000; main++) {
    const key = `k${String(random.u32() % 900)}`;
    rows.add(row(key, main, main % 2));
    wanted.push(`${key} ${String(main).padStart(4, '0')}`);
  }
  const found: string[] = [];
  for (let next = rows.first; next !== undefined; next = rows.first) {
    found.push(`${next.key} ${String(next.main).padStart(4, '0')}`);
    rows.shift();
  }
  expect(found).toEqual(wanted.sort((a, b) => (a < b ? -1 : 1)));
});

it('CompactionRowSorter keeps every field, with binary keys of any length', () => {
  const rows = new CompactionRowSorter();
  const wanted = ['', '\0', 'a'.repeat(300_000), 'b', '\x80\xff'].map((key, i) => ({
    key,
    main: 2 ** 47 - i,
    sub: 2 ** 32 - 1 - i,
    tombstone: i % 2 === 0,
  }));
  for (const { key, ...fields } of wanted.toReversed())
    rows.add({ ...fields, value: KeyValue.encode({ key: Buffer.from(key, 'latin1') }) });
  for (const expected of wanted) {
    expect(rows.first).toEqual(expected);
    rows.shift();
  }
  expect(rows.first).toBeUndefined();
});

it('CompactionRowSorter is full at 524,288 rows or 32 MiB until a row is removed', () => {
  const [many, long] = [new CompactionRowSorter(), new CompactionRowSorter()];
  const [shortRow, longRow] = [row('k', 0), row('k'.repeat(1 << 20), 0)];
  for (let main = 1; main < 524_288; main++) many.add({ ...shortRow, main });
  for (let main = 1; main < 32; main++) long.add({ ...longRow, main });
  expect([many.isFull, long.isFull]).toEqual([false, false]);
  many.add({ ...shortRow, main: 524_288 });
  long.add({ ...longRow, main: 32 });
  expect([many.isFull, long.isFull]).toEqual([true, true]);
  for (const rows of [many, long]) {
    expect(rows.first?.main).toBe(1);
    rows.shift();
  }
  expect([many.isFull, long.isFull]).toEqual([false, false]);
});
