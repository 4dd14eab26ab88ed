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

it('CompactionRowSorter is full at 131,072 rows or 8 MiB of keys until a row is removed', () => {
  const [many, long] = [new CompactionRowSorter(), new CompactionRowSorter()];
  for (let main = 1; main < 131_072; main++) many.add(row('k', main));
  for (let main = 1; main < 8; main++) long.add(row('k'.repeat(1 << 20), main));
  expect([many.isFull, long.isFull]).toEqual([false, false]);
  many.add(row('k', 131_072));
  long.add(row('k'.repeat(1 << 20), 8));
  expect([many.isFull, long.isFull]).toEqual([true, true]);
  for (const rows of [many, long]) {
    expect(rows.first?.main).toBe(1);
    rows.shift();
  }
  expect([many.isFull, long.isFull]).toEqual([false, false]);
});
