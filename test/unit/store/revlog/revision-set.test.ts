import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RevisionSet } from '../../../../src/store/revlog/revision-set.ts';

it('RevisionSet contains exactly the revisions added, in any order and of any magnitude', () => {
  const random = new SeededRandom(7);
  const set = new RevisionSet();
  const added = new Set<string>();
  const any = (): [number, number] => {
    const n = random.u32();
    const main = n % 3 === 0 ? 2 ** 47 + (n % 70_000) : n % 200_000;
    return [main, [0, 0, 1, 2 ** 32 - 1, n % 100_000][n % 5] as number];
  };
  for (let i = 0; i < 20_000; i++) {
    const [main, sub] = any();
    set.add(main, sub);
    added.add(`${main}.${sub}`);
  }
  for (const name of added) {
    const [main, sub] = name.split('.').map(Number) as [number, number];
    assert.equal(set.has(main, sub), true);
  }
  let missing = 0;
  for (let i = 0; i < 20_000; i++) {
    const [main, sub] = any();
    if (added.has(`${main}.${sub}`)) continue;
    missing++;
    assert.equal(set.has(main, sub), false);
  }
  expect(missing).toBeGreaterThan(1000);
});
