/**
 * Tests that a repair never loses or changes a key that the fault did not touch. `TSETCD_FAULT_SEEDS=FIRST,COUNT` runs
 * other trials, and prints each.
 */
import { expect, it } from 'vitest';
import { runMisplacedTrial, stripeCluster } from './misplaced-trial.ts';

const chosen = process.env['TSETCD_FAULT_SEEDS']?.split(',').map(Number);
const [first = 0, count = process.env['TSETCD_FULL'] === '1' ? 300 : 8] = chosen ?? [];
/** The number of trials that share one pair of clusters. */
const trialsPerCluster = 20;

it.each([1, 3])(
  'a misplaced block harms no other key in a cluster of %i',
  { tags: ['long'], timeout: (count + 10) * 20_000 },
  async (size) => {
    const violations: string[] = [];
    let own, other;
    for (let seed = first; seed < first + count; seed++) {
      if (own === undefined || other === undefined || seed % trialsPerCluster === 0) {
        const clusterSeed = Math.floor(seed / trialsPerCluster) + 1;
        [own, other] = [await stripeCluster(clusterSeed, size), await stripeCluster(clusterSeed + 3000, 1)];
      }
      const result = await runMisplacedTrial(own, other, seed);
      if (result.violations.length > 0) violations.push(`${result.label}: ${result.violations.slice(0, 5).join('; ')}`);
      if (chosen === undefined) continue;
      const lines = [`${size} ${result.label}`, ...result.violations, ...(count > 1 ? [] : result.log)];
      process.stdout.write(`${lines.join('\n    ')}\n`);
    }
    expect(violations).toEqual([]);
  },
);
