/**
 * Runs fixed seeds as tests: invariants hold, and runs are deterministic. Two test files split the seeds to use two
 * cores.
 */
import { expect, it } from 'vitest';
import { generatePlan } from './knobs.ts';
import { runSimulation } from './simulation.ts';

const total = process.env['TSETCD_FULL'] === '1' ? 200 : 100;
const first = Number(process.env['TSETCD_SEED'] ?? 1);
/** The number of seeds per test, kept small so that the runner shows progress. */
const each = 25;
/** Every n-th seed runs twice, to check that the simulation is deterministic. */
const replayedEvery = process.env['TSETCD_FULL'] === '1' ? 1 : 5;

export function testSeeds(part: 0 | 1): void {
  const half = Math.ceil(total / 2);
  const from = first + part * half;
  const end = Math.min(from + half, first + total);
  for (let lo = from; lo < end; lo += each) {
    const hi = Math.min(lo + each, end);
    it(`simulation seeds ${lo} to ${hi - 1} violate no invariant and replay deterministically`, async () => {
      for (let seed = lo; seed < hi; seed++) {
        const result = await runSimulation(generatePlan(seed));
        expect(result.failure, `npm run sim -- --seeds 1 --from ${seed}`).toBeUndefined();
        if (seed % replayedEvery !== 0) continue;
        const again = await runSimulation(generatePlan(seed));
        expect(again.hash, `seed ${seed} replays`).toBe(result.hash);
      }
    }, 600_000);
  }
}
