/**
 * Tests that one disk fault never causes a wrong answer, that a cluster repairs it, and that the runbook saves a single
 * member. `TSETCD_FAULT_SEEDS=FIRST,COUNT` runs other trials, and prints each.
 */
import { expect, it } from 'vitest';
import { ageCluster, runTrial } from './trial.ts';

const chosen = process.env['TSETCD_FAULT_SEEDS']?.split(',').map(Number);
const [first = 0, count = process.env['TSETCD_FULL'] === '1' ? 600 : 25] = chosen ?? [];
/** The number of trials that share one aged cluster. */
const trialsPerCluster = 25;

it.each([1, 3])(
  'one disk fault gives no wrong answer in a cluster of %i',
  { tags: ['long'], timeout: (count + 10) * 20_000 },
  async (size) => {
    const violations: string[] = [];
    const outcomes = { whole: 0, reported: 0, refused: 0 };
    let aged;
    for (let seed = first; seed < first + count; seed++) {
      if (aged === undefined || seed % trialsPerCluster === 0)
        aged = await ageCluster(Math.floor(seed / trialsPerCluster), size);
      const result = await runTrial(aged, seed);
      outcomes[result.outcome]++;
      if (result.violations.length > 0) violations.push(`${result.label}: ${result.violations.join('; ')}`);
      if (chosen === undefined) continue;
      const lines = [
        `${size} ${result.outcome} ${result.label}`,
        ...result.violations,
        ...(count > 1 ? [] : result.log),
      ];
      process.stdout.write(`${lines.join('\n    ')}\n`);
    }
    expect(violations).toEqual([]);
    if (chosen === undefined) expect(outcomes.whole).toBeGreaterThan(count / 4);
  },
);
