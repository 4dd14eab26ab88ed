// Tests large ranges whose rows are read while the response is sent. A compaction must wait for such a reader, and
// notify it.
import { describe, expect, test } from 'vitest';
import { RangeResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { bytesToLatin1 } from '../../../../src/base/bytes.ts';
import { TimeSlice, unlimitedTimeSlice } from '../../../../src/base/slicing/time-slices.ts';
import type { RangeResult } from '../../../../src/server/mvcc/types.ts';
import type { LazyRangeRows } from '../../../../src/server/mvcc/lazy-range-rows.ts';
import { StoreCorruptError } from '../../../../src/store/backend.ts';
import { everything, Harness, query } from './harness.ts';

const keys = 400;
/** With 5 kB values, the first 256 rows exceed a megabyte, so the remaining rows are read lazily. */
const value = 'v'.repeat(5000);

function filled(damaged?: (error: StoreCorruptError) => undefined): Harness {
  const h = new Harness(damaged === undefined ? {} : { reportCorruptRow: damaged });
  for (let i = 0; i < keys; i++) h.put(`k${String(i).padStart(3, '0')}`, value);
  return h;
}

function ask(h: Harness, more: object = {}): RangeResult & { readonly unread: LazyRangeRows } {
  let result: RangeResult | undefined;
  h.store.rangeSliced({ ...query(everything), gather: true, ...more }, { cancelled: false }, (_, r) => (result = r));
  h.clock.drain();
  expect(result?.unread).toBeDefined();
  return result as RangeResult & { readonly unread: LazyRangeRows };
}
/** Reads all remaining rows, in the shortest possible time slices. */
function rest(h: Harness, unread: LazyRangeRows): Uint8Array[] {
  const parts: Uint8Array[] = [];
  for (let calls = 0; !unread.finished; calls++) {
    expect(calls).toBeLessThan(keys);
    parts.push(...(unread.read(new TimeSlice(h.clock, 0)) ?? []));
  }
  return parts;
}
const keysIn = (parts: readonly Uint8Array[]): string[] =>
  RangeResponse.decode(Buffer.concat(parts)).kvs.map((kv) => bytesToLatin1(kv.key));

test('a large range returns every key across its eagerly and lazily read rows', () => {
  const h = filled();
  const { encoded, unread, count, kvs } = ask(h);
  expect([count, kvs, (encoded?.count ?? 0) + unread.rows]).toEqual([keys, [], keys]);
  expect(encoded?.bytes).toBeGreaterThan(1 << 20);
  expect(encoded?.count).toBe(256);
  // Writes made during the read must not appear in its result.
  h.put('k999', 'x');
  h.delete('k050');
  const parts = rest(h, unread);
  expect(parts.reduce((sum, part) => sum + part.length, 0)).toBe(unread.bytes);
  expect(keysIn([...(encoded?.take() ?? []), ...parts])).toEqual(
    Array.from({ length: keys }, (_, i) => `k${String(i).padStart(3, '0')}`),
  );
  unread.close();
});

test('LazyRangeRows.dropLast omits the last row and adjusts the byte count', () => {
  const h = filled();
  h.put('k399', `${value}${value}`);
  const { unread } = ask(h);
  const { rows, bytes } = unread;
  unread.dropLast();
  const parts = rest(h, unread);
  expect([unread.rows, keysIn(parts).length, keysIn(parts).at(-1)]).toEqual([rows - 1, rows - 1, 'k398']);
  // The dropped row is twice as large as the others.
  expect(unread.bytes).toBe(parts.reduce((sum, part) => sum + part.length, 0));
  expect(bytes - unread.bytes).toBeGreaterThan(2 * value.length);
  unread.close();
});

test('a small range returns no lazily read rows', () => {
  const h = filled();
  let result: RangeResult | undefined;
  h.store.rangeSliced({ ...query(everything), gather: true, limit: 5 }, { cancelled: false }, (_, r) => (result = r));
  h.clock.drain();
  expect([result?.unread, result?.encoded?.count]).toEqual([undefined, 5]);
});

describe('a compaction', () => {
  test('waits for an open LazyRangeRows reader and notifies it once', () => {
    const h = filled();
    for (let i = 0; i < keys; i++) h.put(`k${String(i).padStart(3, '0')}`, 'new');
    const { unread } = ask(h, { rev: keys + 1 });
    let [awaited, compacted] = [0, false];
    unread.onAwaited = () => awaited++;
    expect(unread.isAwaited).toBe(false);
    h.store.compact(keys + 1, () => (compacted = true));
    h.clock.settle();
    // The reader is at the compaction's revision, so it loses no rows and the compaction need not wait.
    expect([unread.isAwaited, awaited, compacted]).toEqual([false, 0, true]);
    compacted = false;
    h.store.compact(2 * keys, () => (compacted = true));
    h.clock.settle();
    expect([unread.isAwaited, awaited, compacted]).toEqual([true, 1, false]);
    expect(keysIn(rest(h, unread))).toHaveLength(unread.rows);
    unread.close();
    unread.close();
    h.clock.settle();
    expect([awaited, compacted]).toEqual([1, true]);
  });
});

test('LazyRangeRows stops reading on a corrupt row or after a store restore', () => {
  const reported: StoreCorruptError[] = [];
  const h = filled((error) => void reported.push(error));
  const { unread } = ask(h);
  const { read } = h.backend;
  h.backend.read = () => {
    throw new StoreCorruptError({ path: 'x.seg', offset: 7, what: 'a wrong checksum' });
  };
  expect([unread.read(unlimitedTimeSlice), reported.length]).toEqual([undefined, 1]);
  unread.close();
  h.backend.read = read;
  const other = ask(h).unread;
  h.store.restore();
  expect(other.read(unlimitedTimeSlice)).toBeUndefined();
  other.close();
});
