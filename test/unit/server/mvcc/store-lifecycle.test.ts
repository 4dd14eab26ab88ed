// Tests what happens to running operations when the store is closed or its content is replaced.
import { describe, expect, test } from 'vitest';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import { bytes, everything, Harness, query } from './harness.ts';

function filled(keys = 1000): Harness {
  const h = new Harness({ compactionBatchRows: 50 });
  for (let i = 0; i < keys; i++) h.put(`k${i % 500}`, String(i));
  h.clock.msPerRead = 1;
  return h;
}

describe('closing the store', () => {
  test('abandons pending ranges, hashes and compactions, and closes their scans', () => {
    const h = filled();
    const answers: string[] = [];
    h.store.rangeSliced(query(everything), { cancelled: false }, () => answers.push('range'));
    h.store.hashByRev(0, () => answers.push('hash'));
    h.store.hash(() => answers.push('whole hash'));
    h.store.compact(900, () => answers.push('compaction'));
    h.store.compact(950, () => answers.push('second compaction'));
    h.clock.turn();
    h.store.close();
    h.clock.settle();
    expect([answers, h.backend.openScans, h.clock.idle]).toEqual([[], 0, true]);
  });
});

test('closing the store cancels the timer of a compaction that is paused between batches', () => {
  const h = filled();
  h.clock.msPerRead = 0;
  let compacted = false;
  h.store.compact(900, () => (compacted = true));
  h.clock.settle(() => h.store.stats.compactedRows > 0 && h.clock.deferredCount === 0);
  // Complete the batch's commit, which starts the pause before the next batch.
  h.clock.fire();
  expect(h.clock.idle).toBe(false);
  h.store.close();
  expect([h.clock.idle, compacted, h.backend.openScans]).toEqual([true, false, 0]);
});

test.each([
  [1, 1],
  [1000, 3],
])('a compaction reopens its scan every 5 seconds (%i ms pause per batch, %i scans)', (compactionSleepMs, scans) => {
  const h = new Harness({ compactionBatchRows: 50, compactionSleepMs });
  for (let i = 0; i < 600; i++) h.put('k', String(i));
  let opened = 0;
  const scan = h.backend.scan.bind(h.backend);
  h.backend.scan = (from, to) => (opened++, scan(from, to));
  h.compact(h.store.currentRev);
  expect([opened, h.backend.rowCount]).toEqual([scans, 1]);
});

describe('restoring the store from another backend', () => {
  test('invalidates cached range counts', () => {
    const h = new Harness();
    const fill = (into: Harness, keys: number): void => {
      into.txn((t) => {
        for (let i = 0; i < keys; i++) t.put(bytes(`k${i}`), bytes('v'), 0n);
      });
      into.put('z', 'later');
    };
    fill(h, 3000);
    const countOf = (): number => h.range(everything, { rev: 2, limit: 10 }).count;
    expect([countOf(), countOf()]).toEqual([3000, 3000]);
    const other = new Harness();
    fill(other, 2000);
    h.store.restore(other.backend);
    expect(countOf()).toBe(2000);
  });

  test('restarts running hashes and ends running compactions without a hash', () => {
    const h = filled();
    const other = filled(700);
    other.clock.msPerRead = 0;
    let expected: unknown;
    other.store.hashByRev(0, (_, hash) => (expected = hash));
    let whole: unknown;
    other.store.hash((hash) => (whole = hash));
    other.clock.settle();
    const answers: unknown[] = [];
    h.store.hashByRev(0, (_, hash) => answers.push(hash));
    h.store.hash((hash) => answers.push(hash));
    const ended: (HashResult | undefined)[] = [];
    for (const rev of [900, 950]) h.store.compact(rev, (hash) => ended.push(hash));
    expect(h.store.compactRev).toBe(950);
    h.store.restore(other.backend);
    expect([ended, h.store.compactRev, h.store.currentRev]).toEqual([[undefined, undefined], -1, 701]);
    h.clock.settle();
    expect(answers).toEqual(expect.arrayContaining([expected, whole]));
    expect([answers.length, h.backend.openScans]).toEqual([2, 0]);
    // The new content can be compacted independently of the abandoned compactions.
    h.compact(600);
    expect(h.store.compactRev).toBe(600);
  });
});

describe('HashKV', () => {
  const ask = (h: Harness, rev: number): unknown => {
    let answer: unknown;
    h.store.hashByRev(rev, (error, hash) => (answer = error?.code ?? hash));
    h.clock.settle(() => answer !== undefined);
    return answer;
  };

  test('rejects revisions just below the compact revision and just above the current one', () => {
    const h = filled(100);
    h.compact(50);
    expect([49, 50, 101, 102].map((rev) => typeof ask(h, rev) === 'string')).toEqual([true, false, false, true]);
    expect([ask(h, 49), ask(h, 102)]).toEqual(['compacted', 'future-revision']);
    expect(ask(h, 0)).toEqual(ask(h, 101));
  });

  test('returns the hash of an empty store for a negative revision, as in etcd', () => {
    const h = filled(100);
    const nothing = ask(new Harness(), 1) as HashResult;
    h.compact(50);
    expect(ask(h, -5)).toMatchObject({ hash: nothing.hash, hashRevision: -5, compactRevision: 50 });
  });
});

test('deleteRange with a limit deletes at most that many keys and returns the next key', () => {
  const h = new Harness();
  for (const key of ['a', 'b', 'c', 'd']) h.put(key, '1');
  h.txn((t) => {
    const range = { key: bytes('a'), end: bytes('d') };
    const first = t.deleteRange(range, 2);
    expect([first.deleted, first.rev, Buffer.from(first.next ?? []).toString()]).toEqual([2, 6, 'b\0']);
    const second = t.deleteRange({ ...range, key: first.next ?? bytes('') }, 2);
    expect(second).toMatchObject({ deleted: 1, next: undefined });
    // Keys that are already deleted count towards the limit, since skipping them also takes time.
    const third = t.deleteRange(range, 2);
    expect([third.deleted, third.rev, Buffer.from(third.next ?? []).toString()]).toEqual([0, 6, 'c\0']);
    expect(t.deleteRange({ ...range, key: third.next ?? bytes('') }, 2)).toMatchObject({
      deleted: 0,
      rev: 6,
      next: undefined,
    });
    expect(t.deleteRange({ key: bytes('d'), end: bytes('a') })).toMatchObject({ deleted: 0 });
  });
  expect(h.range(everything).count).toBe(1);
});
