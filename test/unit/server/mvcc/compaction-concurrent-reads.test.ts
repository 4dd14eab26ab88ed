// Tests that a compaction waits for running reads of older revisions, so that they return complete results.
import { expect, test } from 'vitest';
import { everything, Harness, query } from './harness.ts';
import { CompactedError } from '../../../../src/server/mvcc/errors.ts';

test('a range that started before a compaction still returns every key', () => {
  const h = new Harness({ compactionBatchRows: 50 });
  const keys = 600;
  const fill = (value: string): void => {
    for (let i = 0; i < keys; i++) h.put(`k${String(i)}`, value);
  };
  fill('old');
  const old = h.store.currentRev;
  fill('new');
  // Each clock read takes 3 ms, so a time slice ends after a few keys.
  h.clock.msPerRead = 3;
  const counts: (number | undefined)[] = [];
  for (let i = 0; i < 3; i++)
    h.store.rangeSliced({ ...query(everything), rev: old }, { cancelled: false }, (error, result) => {
      expect(error).toBeUndefined();
      counts.push(result?.kvs.length);
    });
  expect(counts).toEqual([]);
  let compacted = false;
  h.store.compact(h.store.currentRev, () => (compacted = true));
  // Interleave the readers' time slices with the compaction's timers, so that both make progress.
  while (h.clock.turn() || h.clock.fire()) h.clock.fire();
  expect(compacted).toBe(true);
  expect(counts).toEqual([keys, keys, keys]);
  expect(() => h.range(everything, { rev: old })).toThrow(CompactedError);
});
