// @module-tag windows-disk
import { afterEach, describe, expect, test, vi } from 'vitest';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { readRowKeyAsLatin1 } from '../../../../src/server/mvcc/key-value.ts';
import { encodeRevisionKey } from '../../../../src/store/bbolt/revision-key.ts';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import { bytes, everything, Harness, keyRange, rangeText } from './harness.ts';

const points = [
  'compactBeforeCommitScheduledCompact',
  'compactAfterCommitScheduledCompact',
  'compactAfterAcquiredBatchTxLock',
  'compactBeforeCommitBatch',
  'compactAfterCommitBatch',
  'compactBeforeSetFinishedCompact',
  'compactAfterSetFinishedCompact',
];

afterEach(() => {
  setFailpoints(undefined);
});

class Crash extends Error {}

/** Simulates a crash when the named failpoint is hit for the n-th time. */
function crashAt(name: string, nth: number): () => boolean {
  let left = nth;
  let hit = false;
  const pass = (at: string): void => {
    if (at !== name || --left > 0) return;
    hit = true;
    throw new Crash(name);
  };
  setFailpoints({
    hit: (at) => {
      pass(at);
      return undefined;
    },
    pass: (at, next) => {
      pass(at);
      next(undefined);
    },
  });
  return () => hit;
}

/** Creates a store from 400 random puts and deletes on 40 keys. */
function filled(seed: number, options: { sleepMs?: number } = {}): Harness {
  const h = new Harness({ journal: true, compactionBatchRows: 30, compactionSleepMs: options.sleepMs ?? 10 });
  const random = new SeededRandom(seed);
  for (let i = 0; i < 400; i++) {
    const key = `k${String(random.u32() % 40)}`;
    if (random.u32() % 4 === 0) h.delete(key);
    else h.put(key, `v${String(i)}`);
  }
  return h;
}

/** Returns all key-value pairs as text, for each revision from `from` to the current one. */
function states(h: Harness, from: number): string[][] {
  const all: string[][] = [];
  for (let rev = from; rev <= h.store.currentRev; rev++) all.push(rangeText(h.range(everything, { rev })));
  return all;
}

function hashKV(h: Harness, rev: number): HashResult {
  let out: HashResult | undefined;
  h.store.hashByRev(rev, (_, result) => (out = result));
  h.clock.settle(() => out !== undefined);
  if (out === undefined) throw new Error('no hash');
  return out;
}

describe('compaction', () => {
  test('keeps the newest version of each key and a tombstone at exactly the compact revision', () => {
    const h = new Harness();
    h.put('a', '1'); // revision 2
    h.put('a', '2'); // revision 3
    h.put('b', '1'); // revision 4
    h.delete('b'); // revision 5
    h.put('c', '1'); // revision 6
    h.delete('c'); // revision 7
    h.put('a', '3'); // revision 8
    h.compact(7);
    expect(rowsOf(h)).toEqual(['3 a', '7t c', '8 a']);
    expect(h.backend.get('meta', utf8Bytes('scheduledCompactRev'))).toEqual(encodeRevisionKey(7, 0));
    expect(h.backend.get('meta', utf8Bytes('finishedCompactRev'))).toEqual(encodeRevisionKey(7, 0));
    h.compact(8);
    expect(rowsOf(h)).toEqual(['8 a']);
  });

  test('keeps a key that was deleted and put again in the txn at the compact revision', () => {
    const h = new Harness();
    h.put('c', '1');
    h.txn((t) => {
      t.deleteRange({ key: bytes('b'), end: new Uint8Array(0) });
      t.put(bytes('c'), bytes('2'), 0n);
    });
    h.compact(3);
    expect(rangeText(h.range(keyRange('c')))).toEqual(['c=2 3/3/1']);
    h.put('d', '1');
    h.compact(4);
    expect(rangeText(h.range(keyRange('c')))).toEqual(['c=2 3/3/1']);
  });

  test('runs queued requests sequentially, in order', () => {
    const h = filled(1);
    const order: number[] = [];
    const hashes: (HashResult | undefined)[] = [];
    for (const rev of [50, 100, 150]) {
      h.store.compact(rev, (hash) => {
        order.push(rev);
        hashes.push(hash);
      });
    }
    expect(h.store.compactRev).toBe(150);
    h.clock.settle();
    expect(order).toEqual([50, 100, 150]);
    // As in etcd, no hash is kept for a compaction that was requested before the previous one finished.
    expect(hashes[0]).toMatchObject({ hashRevision: 50, compactRevision: -1 });
    expect(hashes.slice(1)).toEqual([undefined, undefined]);
    expect(h.store.compactionHashes().map((x) => x.hashRevision)).toEqual([50]);
  });

  test('deletes rows in batches, with a commit and a pause after each', () => {
    const h = filled(2);
    const commits = h.backend.commits;
    const before = h.clock.mono();
    h.compact(300);
    expect(h.backend.commits - commits).toBeGreaterThan(5);
    expect(h.clock.mono() - before).toBeGreaterThan(50);
    expect(h.store.stats.compactedRows).toBe(400 - h.backend.rowCount - missedDeletes(h));
  });

  test('pauses up to one second longer per batch while the backend is busy', () => {
    const took = (work: (h: Harness) => void): number => {
      const h = filled(2);
      const before = h.clock.mono();
      work(h);
      return h.clock.mono() - before;
    };
    const calm = took((h) => h.compact(300));
    const busy = took((h) => {
      h.backend.isBusy = true;
      h.compact(300);
    });
    const fullBatches = 9;
    expect(busy - calm).toBe(fullBatches * 1000);
  });

  test('stops on close and resumes at the next start', () => {
    const h = filled(3);
    let done = 0;
    h.store.compact(200, () => done++);
    h.clock.turn();
    h.clock.fire();
    h.clock.fire();
    h.store.close();
    h.clock.settle();
    expect(done).toBe(0);
    const expected = filled(3);
    expected.compact(200);
    h.store = h.open();
    expect(h.store.compactRev).toBe(200);
    h.clock.settle();
    expect(rowsOf(h)).toEqual(rowsOf(expected));
  });
});

describe('compaction crash recovery', () => {
  test.each(points)('reaches the same rows and hash after a crash at %s', (point) => {
    for (let nth = 1; nth <= 4; nth++) {
      const h = filled(nth);
      h.backend.commit(() => undefined);
      h.clock.settle();
      const expected = filled(nth);
      expected.compact(250);
      const stateBefore = states(h, 250);
      const hit = crashAt(point, nth);
      let done = 0;
      try {
        h.store.compact(250, () => done++);
        h.backend.setConsistentIndex(h.backend.consistentIndex + 1, 1);
        h.clock.settle();
      } catch (error) {
        expect(error).toBeInstanceOf(Crash);
      }
      setFailpoints(undefined);
      if (!hit()) {
        // Some failpoints are hit only once per compaction.
        expect(nth).toBeGreaterThan(1);
        continue;
      }
      expect(done).toBe(0);
      const replay = h.backend.consistentIndex;
      h.crash();
      expect(h.store.currentRev).toBe(expected.store.currentRev);
      if (h.backend.consistentIndex < replay) {
        // The compaction request was not durable yet, so no row may be missing. WAL replay then repeats the compaction.
        expect(h.store.compactRev).toBe(-1);
        expect(h.backend.rowCount).toBe(filled(nth).backend.rowCount);
        h.compact(250);
      }
      expect(h.store.compactRev).toBe(250);
      expect(states(h, 250)).toEqual(stateBefore);
      h.clock.settle();
      expect(states(h, 250)).toEqual(stateBefore);
      expect(rowsOf(h)).toEqual(rowsOf(expected));
      expect(h.backend.get('meta', utf8Bytes('finishedCompactRev'))).toEqual(encodeRevisionKey(250, 0));
      expect(hashKV(h, 300)).toEqual(hashKV(expected, 300));
    }
  });

  test('keeps the current revision when the newest rows were compacted away', () => {
    const h = new Harness({ journal: true });
    h.put('a', '1');
    h.delete('a');
    h.compact(3);
    h.put('b', '1');
    h.delete('b');
    h.compact(5);
    h.crash();
    expect(h.store.currentRev).toBe(5);
    expect(h.store.compactRev).toBe(5);
  });

  test('adopts a scheduledCompactRev beyond the last row, as left by a revision bump', () => {
    const h = new Harness({ journal: true });
    h.put('a', '1');
    h.backend.put('meta', utf8Bytes('scheduledCompactRev'), encodeRevisionKey(1_000_000, 0));
    h.store.close();
    h.store = h.open();
    expect(h.store.currentRev).toBe(1_000_000);
    expect(h.store.compactRev).toBe(1_000_000);
    h.clock.settle();
    expect(rangeText(h.range(everything))).toEqual(['a=1 2/2/1']);
    expect(h.put('b', '1')).toBe(1_000_001);
  });
});

describe('incremental compaction', () => {
  test('scans only the rows written since the previous compaction', () => {
    const h = new Harness({ hashedKeysMax: 0 });
    for (let i = 0; i < 5000; i++) h.put(`k${String(i)}`, 'v');
    h.compact(h.store.currentRev);
    for (let i = 0; i < 3; i++) {
      h.put('k77', 'again');
      const scanned = h.backend.scanned;
      h.compact(h.store.currentRev);
      expect(h.backend.scanned - scanned).toBeLessThan(10);
      expect(h.backend.rowCount).toBe(5000);
    }
  });

  test('looks up only the keys that were replaced or deleted, however many were created', () => {
    const h = new Harness({ hashedKeysMax: 0 });
    for (let i = 0; i < 5000; i++) {
      h.put(`k${String(i)}`, 'v');
      if (i % 1000 === 0) h.put('often', 'again');
    }
    h.delete('k7');
    h.put('k8', 'again');
    const visible = vi.spyOn(h.backend, 'visible');
    h.compact(h.store.currentRev);
    expect(visible.mock.calls.length).toBeLessThan(30);
    expect(h.backend.rowCount).toBe(5000);
  });

  test.each([1, 2, 3, 4, 5, 6, 7, 8])('leaves the same rows as one that reads the whole store (seed %i)', (seed) => {
    const random = new SeededRandom(seed);
    const [one, whole] = [
      new Harness({ hashedKeysMax: 0, compactionBatchRows: 7 }),
      new Harness({ hashedKeysMax: Infinity }),
    ];
    const both = (work: (h: Harness) => void): void => {
      work(one);
      work(whole);
    };
    for (let i = 0; i < 600; i++) {
      const key = `k${String(random.u32() % 30)}`;
      const what = random.u32() % 20;
      if (what < 11) both((h) => h.put(key, String(i)));
      else if (what < 15) both((h) => h.delete(key));
      else if (what < 16) {
        both((h) => {
          h.txn((t) => {
            t.deleteRange({ key: bytes('k1'), end: bytes('k2') });
            t.put(bytes(key), bytes('together'), 0n);
          });
        });
      } else if (what === 16) {
        both((h) => {
          h.txn((t) => {
            t.put(bytes(key), bytes('for a moment'), 0n);
            t.deleteRange({ key: bytes('k2'), end: bytes('k4') });
          });
        });
      } else if (what === 17) {
        const rev = one.store.compactRev + 1 + (random.u32() % 40);
        if (rev > one.store.currentRev || rev < 1) continue;
        both((h) => {
          h.compact(rev);
        });
        expect(rowsOf(one)).toEqual(rowsOf(whole));
      }
    }
    expect(one.store.compactRev).toBeGreaterThan(100);
    expect(one.store.compactionHashes()).toEqual([]);
    expect(hashKV(one, 0)).toEqual(hashKV(whole, 0));
  });

  test.each(points)('leaves the same rows after a crash at %s', (point) => {
    const options = { journal: true, hashedKeysMax: 0, compactionBatchRows: 5 };
    const build = (): Harness => {
      const h = new Harness(options);
      for (let i = 0; i < 60; i++) h.put(`k${String(i % 20)}`, String(i));
      h.compact(h.store.currentRev);
      for (let i = 0; i < 40; i++) h[i % 5 === 0 ? 'delete' : 'put'](`k${String((i * 7) % 20)}`, 'new');
      return h;
    };
    const expected = build();
    const rev = expected.store.currentRev - 3;
    expected.compact(rev);
    for (let nth = 1; nth <= 4; nth++) {
      const h = build();
      h.backend.commit(() => undefined);
      h.clock.settle();
      crashAt(point, nth);
      try {
        h.store.compact(rev, () => undefined);
        h.backend.setConsistentIndex(h.backend.consistentIndex + 1, 1);
        h.clock.settle();
      } catch (error) {
        expect(error).toBeInstanceOf(Crash);
      }
      setFailpoints(undefined);
      h.crash();
      if (h.store.compactRev < rev) h.compact(rev);
      h.clock.settle();
      expect(rowsOf(h)).toEqual(rowsOf(expected));
    }
  });
});

test('a running HashKV is unaffected by concurrent writes and a compaction', () => {
  const h = filled(5);
  const expected = hashKV(filled(5), 300);
  h.clock.msPerRead = 1;
  let result: HashResult | undefined;
  h.store.hashByRev(300, (_, r) => (result = r));
  expect(result).toBeUndefined();
  h.put('k1', 'later');
  h.store.compact(h.store.currentRev, () => undefined);
  h.clock.settle();
  expect(result).toEqual(expected);
  expect(h.backend.openScans).toBe(0);
});

test('HashKV is the same at every stage of a compaction that removes all keys', () => {
  const build = (): Harness => {
    const h = new Harness({ compactionBatchRows: 10 });
    for (let i = 0; i < 50; i++) h.put(`k${String(i)}`, 'v');
    h.delete('k', 'l');
    h.put('x', '1');
    h.delete('x');
    return h;
  };
  const after = build();
  const last = after.store.currentRev;
  after.compact(last - 1);
  const expected = hashKV(after, last);
  const h = build();
  h.store.compact(last - 1, () => undefined);
  for (let steps = 0; steps < 20; steps++) {
    let hash: HashResult | undefined;
    h.store.hashByRev(last, (_, result) => (hash = result));
    expect(hash).toEqual(expected);
    if (!h.clock.turn()) h.clock.fire();
  }
  expect(h.backend.rowCount).toBe(after.backend.rowCount);
});

test('a range outside an open txn does not count the txn’s uncommitted keys', () => {
  const h = new Harness();
  h.put('a', '1');
  h.txn((t) => {
    t.put(bytes('b'), bytes('1'), 0n);
    expect(h.range(everything, { countOnly: true })).toEqual({ kvs: [], count: 1, rev: 2 });
    expect(h.range(everything, { limit: 1 })).toMatchObject({ count: 1, rev: 2 });
    expect(t.range({ ...everything, rev: 0, limit: 1, countOnly: false })).toMatchObject({ count: 2, rev: 3 });
  });
});

function rowsOf(h: Harness): string[] {
  const scan = h.backend.scan(0, Infinity);
  const rows: string[] = [];
  for (let row = scan.next(); row !== undefined; row = scan.next()) {
    rows.push(`${String(row.main)}${row.tombstone ? 't' : ''} ${readRowKeyAsLatin1(row.value)}`);
  }
  scan.close();
  return rows;
}

/** Counts the operations of `filled` that created no revision because they deleted a missing key. */
function missedDeletes(h: Harness): number {
  return 400 - (h.store.currentRev - 1);
}
