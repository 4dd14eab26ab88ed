// Tests that reading a corrupt row fails and is reported to the member, and that other operations are unaffected.
import { describe, expect, test } from 'vitest';
import { indexSweepVersionsPerStep } from '../../../../src/server/mvcc/index-sweep.ts';
import type { RangeResult } from '../../../../src/server/mvcc/types.ts';
import { StoreCorruptError, type KeyRange, type RowScan, type RowScanOptions } from '../../../../src/store/backend.ts';
import {
  bytes,
  decodeKv,
  eventText,
  everything,
  Harness,
  keyRange,
  query,
  rangeText,
  watchOptions,
} from './harness.ts';
import { CorruptRowError, type MvccReadError, RowRepairPendingError } from '../../../../src/server/mvcc/errors.ts';

interface Damage {
  readonly h: Harness;
  /** The corruption errors that the store reported to the member. */
  readonly reported: StoreCorruptError[];
  /** Rows with this value cannot be read. */
  value: string;
  /** What the store knows about the corrupt row. */
  row?: Pick<StoreCorruptError, 'key' | 'revision'>;
}

function setUp({
  goesOn,
  isFetched,
  ...options
}: { readonly goesOn?: boolean; readonly isFetched?: boolean; readonly hashedKeysMax?: number } = {}): Damage {
  const reported: StoreCorruptError[] = [];
  const h = new Harness(
    goesOn === false
      ? options
      : { ...options, reportCorruptRow: (error) => (reported.push(error), isFetched ? 'repairing' : 'unavailable') },
  );
  const damage: Damage = { h, reported, value: 'bad' };
  const error = (): StoreCorruptError =>
    Object.assign(new StoreCorruptError({ path: 'x.seg', offset: 7, what: 'a wrong checksum' }), damage.row);
  const read = h.backend.read.bind(h.backend);
  h.backend.read = (version) => {
    const row = read(version);
    if (decodeKv(row).value === damage.value) throw error();
    return row;
  };
  const scan = h.backend.scan.bind(h.backend);
  h.backend.scan = (from, to, { onCorrupt }: RowScanOptions = {}): RowScan => {
    const inner = scan(from, to);
    return {
      next() {
        for (;;) {
          const row = inner.next();
          if (row === undefined || decodeKv(row.value)[row.tombstone ? 'key' : 'value'] !== damage.value) return row;
          if (onCorrupt === undefined) throw error();
          onCorrupt(error());
        }
      },
      close: () => inner.close(),
    };
  };
  return damage;
}

/** Runs a time-sliced range request to completion. */
function sliced(h: Harness, range: KeyRange): { error: MvccReadError | undefined; result: RangeResult | undefined } {
  const answers: { error: MvccReadError | undefined; result: RangeResult | undefined }[] = [];
  h.store.rangeSliced(query(range), { cancelled: false }, (error, result) => void answers.push({ error, result }));
  h.clock.drain();
  expect(answers).toHaveLength(1);
  return answers[0] as (typeof answers)[0];
}

describe('a range over a corrupt row', () => {
  test.each([
    ['that key', keyRange('b')],
    ['all keys', everything],
  ])('throws CorruptRowError when it reads %s, while other reads succeed', (_, range) => {
    const { h, reported } = setUp();
    for (const [key, value] of ['a1', 'bbad', 'c3'].map((t) => [t[0] as string, t.slice(1)] as const))
      h.put(key, value);
    expect(() => h.range(range)).toThrow(CorruptRowError);
    expect(reported.map((e) => e.message)).toEqual(['x.seg: offset 7: a wrong checksum']);
    expect(sliced(h, range).error).toMatchObject({ code: 'damaged-row', cause: reported[1] });
    expect(rangeText(h.range(keyRange('c')))).toEqual(['c=3 4/4/1']);
    // A count-only range succeeds, since it reads no rows.
    expect(h.range(range, { countOnly: true }).count).toBe(range === everything ? 3 : 1);
    expect(reported).toHaveLength(2);
  });

  test('does not block compaction after failing in a later time slice', () => {
    const { h, reported } = setUp();
    for (let i = 0; i < 500; i++) h.put(`k${String(i).padStart(3, '0')}`, i === 400 ? 'bad' : 'v');
    h.clock.msPerRead = 1;
    expect(sliced(h, everything)).toMatchObject({ error: { code: 'damaged-row' }, result: undefined });
    expect(reported).toHaveLength(1);
    h.clock.msPerRead = 0;
    h.compact(400);
    expect(h.store.compactRev).toBe(400);
  });

  test('rethrows the store error if it is fatal, and does not report other errors as corruption', () => {
    const { h } = setUp({ goesOn: false });
    h.put('a', 'bad');
    expect(() => h.range(keyRange('a'))).toThrow(StoreCorruptError);
    expect(() => sliced(h, keyRange('a'))).toThrow(StoreCorruptError);
    const other = setUp();
    other.h.put('a', '1');
    other.h.backend.read = () => {
      throw new RangeError('out of bounds');
    };
    expect(() => other.h.range(keyRange('a'))).toThrow(RangeError);
    expect(other.reported).toEqual([]);
  });
});

describe('writes with a corrupt row', () => {
  test('a put over the corrupt row makes the key readable again with a new create_revision', () => {
    const { h, reported } = setUp();
    h.put('a', '1');
    h.put('a', 'bad');
    h.put('a', '2');
    expect(rangeText(h.range(keyRange('a')))).toEqual(['a=2 4/4/2']);
    expect(reported).toHaveLength(1);
    h.put('a', '3');
    expect(rangeText(h.range(keyRange('a')))).toEqual(['a=3 4/5/3']);
  });

  test('a txn fails on reading the row before its first write, but applies fully after one', () => {
    const { h } = setUp();
    h.put('a', 'bad');
    h.txn((t) => {
      expect(() => t.range(query(keyRange('a')))).toThrow(CorruptRowError);
      expect(t.corruptRow).toBeUndefined();
      t.put(bytes('b'), bytes('1'), 0n);
      expect(t.range(query(keyRange('a')))).toEqual({ kvs: [], count: 0, rev: 3 });
      expect(t.corruptRow).toBeInstanceOf(CorruptRowError);
      // Errors other than corruption are still thrown to the caller.
      expect(() => t.range(query(keyRange('a'), { rev: 9 }))).toThrow('');
      t.put(bytes('c'), bytes('1'), 0n);
    });
    expect(h.range(everything, { countOnly: true }).count).toBe(3);
  });
});

describe.each([
  ['of a large store', 0],
  ['with a hash', Infinity],
])('a compaction %s', (_, hashedKeysMax) => {
  test.each([
    ['written', ['put']],
    ['deleted', ['delete']],
    ['deleted and written', ['delete', 'put']],
    ['compacted and written', ['compact', 'put']],
  ])('removes a corrupt row whose key was later %s', (_, steps) => {
    const { h } = setUp({ hashedKeysMax });
    h.put('b', '1');
    h.put('b', '2');
    h.put('a', 'bad');
    for (const step of steps) {
      if (step === 'put') h.put('a', 'healed');
      else if (step === 'delete') h.delete('a');
      else h.compact(h.store.currentRev);
    }
    h.put('b', '3');
    h.compact(h.store.currentRev);
    expect(h.backend.rowCount).toBe(steps.includes('put') ? 2 : 1);
    expect(rangeText(h.range(everything))).toHaveLength(h.backend.rowCount);
  });

  test.each(['left', 'written', 'written after the revision', 'compacted'])(
    'removes a corrupt tombstone whose key was then %s',
    (then) => {
      const { h } = setUp({ hashedKeysMax });
      // The compaction walks the index in batches. Add filler keys, so that the versions of the key `bad` fall into two
      // batches.
      for (let i = 0; i < indexSweepVersionsPerStep - 1; i++) h.put(`a${i}`, '1');
      h.put('bad', 'old');
      h.delete('bad');
      if (then === 'written') h.put('bad', 'new');
      if (then === 'compacted') {
        h.compact(h.store.currentRev);
        expect(h.backend.latest(bytes('bad'))?.tombstone).toBe(true);
      }
      h.put('c', '1');
      const rev = h.store.currentRev;
      if (then === 'written after the revision') h.put('bad', 'new');
      const before = rangeText(h.range(everything));
      h.compact(rev);
      expect(rangeText(h.range(everything))).toEqual(before);
      expect(h.backend.rowCount).toBe(before.length);
    },
  );
});

test('a watcher receives an event without prevKv if the previous row is corrupt', () => {
  const { h, reported } = setUp();
  const events: string[] = [];
  const stream = h.store.watchers.open((d) => (events.push(...d.events.map(eventText)), true));
  stream.watch(watchOptions(everything, { prevKv: true }), 0);
  h.put('a', 'bad');
  h.put('b', '1');
  h.delete('a');
  h.put('b', '2');
  expect(events).toEqual(['a=bad@2', 'b=1@3', '-a@4', 'b=2@5(1)']);
  expect(reported).toHaveLength(1);
});

test.each([1, 2])('a watcher waits for a corrupt prevKv to be repaired, in a revision of %d changes', (changes) => {
  const damage = setUp({ isFetched: true });
  const { h } = damage;
  const [events, plain]: string[][] = [[], []];
  h.store.watchers
    .open((d) => (events!.push(...d.events.map(eventText)), true))
    .watch(watchOptions(everything, { prevKv: true }), 0);
  h.store.watchers.open((d) => (plain!.push(...d.events.map(eventText)), true)).watch(watchOptions(everything), 0);
  h.put('a', 'kept');
  h.put('b', 'bad');
  if (changes === 1) h.delete('b');
  else h.delete('a', 'c');
  h.put('c', '1');
  h.clock.drain();
  expect([events!.length, plain!.length]).toEqual([2, 3 + changes]);
  damage.value = 'repaired';
  h.clock.settle();
  expect(events!.slice(2)).toEqual([...(changes === 2 ? ['-a@4(kept)'] : []), '-b@4(bad)', 'c=1@5']);
});

test.each([
  { what: 'only the watchers of its key', key: bytes('a'), ofB: ['b=1@3'] },
  { what: 'all watchers if its key is unknown', key: undefined, ofB: ['compacted at 3'] },
])('a lost row in the history ends $what', ({ key, ofB }) => {
  const damage = setUp();
  const { h } = damage;
  damage.row = { key, revision: { main: 2, sub: 0 } };
  h.put('a', 'bad');
  h.put('b', '1');
  const watch = (name: string): string[] => {
    const seen: string[] = [];
    const stream = h.store.watchers.open((d) => {
      seen.push(...(d.compactRev === 0 ? d.events.map(eventText) : [`compacted at ${d.compactRev}`]));
      return true;
    });
    stream.watch(watchOptions(keyRange(name), { startRev: 2 }), 0);
    return seen;
  };
  const seen = { ofA: watch('a'), ofB: watch('b') };
  h.clock.settle();
  expect(seen).toEqual({ ofA: ['compacted at 3'], ofB });
});

test('hashByRev reads no rows after the store is closed', () => {
  const { h, reported } = setUp();
  h.put('a', 'bad');
  h.store.close();
  h.store.hashByRev(0, () => undefined);
  h.clock.drain();
  expect(reported).toEqual([]);
});

test('hashByRev fails on a corrupt row and leaves no scan open', () => {
  const { h, reported } = setUp();
  h.put('a', 'bad');
  const answers: unknown[] = [];
  h.store.hashByRev(0, (error, hash) => answers.push([error?.code, hash]));
  h.clock.drain();
  expect([answers, reported.length, h.backend.openScans]).toEqual([[['damaged-row', undefined]], 1, 0]);
});

test('a put over a corrupt row that is being repaired throws, so that it is retried', () => {
  const { h } = setUp({ isFetched: true });
  h.put('k', 'bad');
  expect(() => h.put('k', 'new')).toThrow(RowRepairPendingError);
});
