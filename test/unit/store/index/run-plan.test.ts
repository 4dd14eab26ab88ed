import { describe, expect, it } from 'vitest';
import type { KeyBloomFilter } from '../../../../src/store/index/key-filter.ts';
import { planRunMerge } from '../../../../src/store/index/run-plan.ts';

const filter = {} as KeyBloomFilter;
/** Describes the B-trees ("runs") of an index: an empty current tree, followed by older trees of the given sizes. */
const runs = (...sizes: number[]): { bytes: number; filter: KeyBloomFilter; inputs: number }[] =>
  [0, ...sizes].map((bytes) => ({ bytes, filter, inputs: 0 }));

describe('planRunMerge', () => {
  it.each([
    ['plans no merge for fewer than three runs', [1, 1], undefined],
    ['merges runs of similar size', [10, 11, 9, 12], { from: 1, count: 4 }],
    ['excludes much larger runs', [1, 1, 1, 50], { from: 1, count: 3 }],
    ['includes an older run while the newer runs together are as large', [1, 1, 1, 4, 8, 100], { from: 1, count: 5 }],
    ['plans no merge when each run is much larger than the previous one', [1, 5, 20, 80, 400], undefined],
    ['can merge older runs without the newest', [1, 40, 50, 45, 1000], { from: 2, count: 3 }],
  ] as const)('%s', (_name, sizes, plan) => {
    expect(planRunMerge(runs(...sizes))).toEqual(plan);
  });

  it('excludes runs that are already being merged', () => {
    const busy = runs(1, 1, 1, 2, 1, 1, 1);
    expect(planRunMerge(busy)).toEqual({ from: 1, count: 7 });
    busy[3] = { bytes: 2, filter, inputs: 2 };
    expect(planRunMerge(busy)).toBeUndefined();
    busy.push(...runs(1).slice(1));
    expect(planRunMerge(busy)).toEqual({ from: 6, count: 3 });
    busy.splice(1, 0, ...runs(1).slice(1));
    expect(planRunMerge(busy)).toEqual({ from: 1, count: 3 });
  });

  it('rewrites a run that has no Bloom filter on its own', () => {
    expect(planRunMerge([...runs(), { bytes: 100, filter: undefined, inputs: 0 }])).toEqual({ from: 1, count: 1 });
    expect(planRunMerge([...runs(1), { bytes: 100, filter: undefined, inputs: 0 }])).toEqual({ from: 2, count: 1 });
  });
});
