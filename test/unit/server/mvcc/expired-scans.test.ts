// Tests that open scans resume correctly when a corrupt index page forces an index rebuild.
import { expect, test } from 'vitest';
import type { HashResult } from '../../../../src/server/mvcc/types.ts';
import type { RowScan } from '../../../../src/store/backend.ts';
import { SnapshotExpiredError } from '../../../../src/store/revlog/recovery/log-scan.ts';
import { eventText, everything, Harness, rangeText, watchOptions } from './harness.ts';

function filled(): Harness {
  const h = new Harness({ journal: true, compactionBatchRows: 50 });
  for (let i = 0; i < 600; i++) {
    if (i % 7 === 3) h.delete(`k${String(i % 40)}`);
    else h.put(`k${String(i % 40)}`, String(i));
  }
  return h;
}

/**
 * Makes up to `times` backend scans fail as expired when they reach row number `rows`. Each scan also pauses before its
 * first row, as it would after skipping many deleted rows. Returns a function that reports how many scans expired.
 */
function expire(h: Harness, rows: number, times: number): () => number {
  const scan = h.backend.scan.bind(h.backend);
  let expired = 0;
  h.backend.scan = (from: number, to: number): RowScan => {
    const inner = scan(from, to);
    let left = rows;
    let isPaused: boolean | undefined;
    return {
      get isPaused() {
        return isPaused === true;
      },
      next() {
        isPaused = isPaused === undefined;
        if (isPaused) return undefined;
        if (--left === 0 && expired < times) {
          expired++;
          inner.close();
          throw new SnapshotExpiredError('expired by the test');
        }
        return inner.next();
      },
      close: () => inner.close(),
    };
  };
  return () => expired;
}

function hashOf(h: Harness): HashResult | undefined {
  let out: HashResult | undefined;
  h.store.hashByRev(0, (_, result) => (out = result));
  h.clock.settle(() => out !== undefined);
  return out;
}

test('a compaction gives the same result when an index rebuild invalidates its scan', () => {
  const plain = filled();
  plain.compact(500);
  const h = filled();
  const expired = expire(h, 70, 4);
  h.compact(500);
  expect(expired()).toBe(4);
  expect(rangeText(h.range(everything))).toEqual(rangeText(plain.range(everything)));
  expect(h.store.compactionHashes()).toEqual(plain.store.compactionHashes());
  expect(h.backend.openScans).toBe(0);
});

test('unsynced watchers miss no events when an index rebuild invalidates their scan', () => {
  const h = filled();
  const expired = expire(h, 250, 2);
  const events: string[] = [];
  const stream = h.store.watchers.open((d) => {
    events.push(...d.events.map(eventText));
    return true;
  });
  stream.watch(watchOptions(everything, { startRev: 2 }), 0);
  h.clock.drain();
  expect(expired()).toBe(2);
  expect(events.map((e) => e.split('@')[1])).toEqual(
    Array.from({ length: h.store.currentRev - 1 }, (_, i) => String(i + 2)),
  );
});

test('hashing gives the same result when an index rebuild invalidates its scan', () => {
  const wanted = hashOf(filled());
  const h = filled();
  const expired = expire(h, 250, 3);
  expect(hashOf(h)).toEqual(wanted);
  expect(expired()).toBe(3);
});
