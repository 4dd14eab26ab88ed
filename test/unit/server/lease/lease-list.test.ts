// Tests that a large list of leases is sorted in short steps, whatever their initial order.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { SortedLeaseLister, type ListedLease } from '../../../../src/server/lease/lease-list.ts';

const count = 20_000;
/** The number of steps in one pass over all leases, at 2048 leases per step. */
const pauses = Math.floor(count / 2048);

function made(endOf: (n: number) => number): {
  readonly sorted: readonly ListedLease[];
  readonly steps: number;
  readonly longest: number;
} {
  const leases = new Map(
    Array.from({ length: count }, (_, i) => [i, { number: i + 1, endsAt: endOf(i), turn: count - i }]),
  );
  let sorted: readonly ListedLease[] = [];
  let [steps, taken, longest] = [0, 0, 0];
  const list = new SortedLeaseLister(leases, count, (lease) => (taken++, lease));
  for (const work = list.steps((all) => (sorted = all)); work.next().done !== true; steps++)
    [longest, taken] = [Math.max(longest, taken), 0];
  return { sorted, steps, longest };
}
const byEnd = (a: ListedLease, b: ListedLease): number => a.endsAt - b.endsAt || a.turn - b.turn;

it('SortedLeaseLister sorts randomly ordered leases by expiry in bounded steps', () => {
  const random = new SeededRandom(1);
  const { sorted, steps, longest } = made(() => random.u32() % 5000);
  expect(sorted).toEqual([...sorted].sort(byEnd));
  expect([new Set(sorted).size, longest]).toEqual([count, 2048]);
  // There are 14 passes: one to collect the leases, one to sort short runs, 11 to merge, and one for the output.
  expect(steps).toBeGreaterThanOrEqual(14 * pauses);
  expect(steps).toBeLessThan(16 * pauses);
});

it('SortedLeaseLister needs fewer steps for leases that are already sorted', () => {
  const { sorted, steps } = made((n) => n);
  expect(sorted.map((l) => l.number)).toEqual(Array.from({ length: count }, (_, i) => i + 1));
  expect(steps).toBeGreaterThan(3 * pauses);
  expect(steps).toBeLessThan(14 * pauses);
});

it('SortedLeaseLister sorts leases that are in reverse order', () => {
  expect(made((n) => -n).sorted.map((l) => l.number)).toEqual(Array.from({ length: count }, (_, i) => count - i));
});
