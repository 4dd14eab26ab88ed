// Tests UnsyncedWatcherQueue against a simple model under random operations.
import assert from 'node:assert/strict';
import { test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { watcherBucketRevisions, UnsyncedWatcherQueue } from '../../../../src/server/mvcc/unsynced-watcher-queue.ts';
import type { Watcher } from '../../../../src/server/mvcc/watcher.ts';

const bucketOf = (w: Watcher): number => Math.floor(w.nextRev / watcherBucketRevisions);

test.each([1, 2, 3])('UnsyncedWatcherQueue matches a reference model under random operations (seed %d)', (seed) => {
  const random = new SeededRandom(seed);
  const pick = (n: number): number => random.u32() % n;
  const waiting = new UnsyncedWatcherQueue();
  const model = new Set<Watcher>();
  for (let i = 0; i < 5000; i++) {
    const step = pick(5);
    if (step < 3) {
      const w = { nextRev: pick(40 * watcherBucketRevisions), waitingAt: -1 } as Watcher;
      waiting.add(w);
      model.add(w);
    } else if (model.size > 0) {
      const w =
        step === 3 ? ([...model][pick(model.size)] as Watcher) : waiting.peek(pick(2) === 0 ? 'oldest' : 'newest');
      if (w === undefined) throw new Error('somebody waits');
      waiting.delete(w);
      // Deleting a watcher twice has no effect.
      waiting.delete(w);
      assert.equal(model.delete(w), true);
    }
    assert.equal(waiting.size, model.size);
    const buckets = [...model].map(bucketOf);
    const oldest = waiting.peek('oldest');
    const newest = waiting.peek('newest');
    assert.equal(oldest && bucketOf(oldest), model.size === 0 ? undefined : Math.min(...buckets));
    assert.equal(newest && bucketOf(newest), model.size === 0 ? undefined : Math.max(...buckets));
  }
});
