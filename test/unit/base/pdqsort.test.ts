// Tests that pdqsort orders equal elements exactly as Go's sort.Sort does. The cases were recorded with Go 1.26 as
// [length, distinct values, descending, FNV-1a hash of the order].
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { pdqsort, pdqsortIncrementally } from '../../../src/base/pdqsort.ts';

const recorded = JSON.parse(readFileSync(join(import.meta.dirname, '../../data/base/sort.json'), 'utf8')) as [
  number,
  number,
  boolean,
  number,
][];

it.each(recorded)(
  'pdqsort orders ties as Go does for %i elements of %i values (descending: %s)',
  (length, values, descending, hash) => {
    let x = (length * 7919 + values) >>> 0;
    const list = Array.from({ length }, (_, i) => {
      x = (Math.imul(x, 1664525) + 1013904223) >>> 0;
      return { value: (x >>> 16) % values, i };
    });
    pdqsort(list, descending ? (a, b) => b.value < a.value : (a, b) => a.value < b.value);
    expect(list.reduce((h, e) => Math.imul(h ^ e.i, 16777619) >>> 0, 2166136261)).toBe(hash);
  },
);

it('pdqsort sorts an interleaved ascending and descending sequence', () => {
  const list = Array.from({ length: 5000 }, (_, i) => (i % 2 === 0 ? i : 5000 - i));
  const organ = [...list].sort((a, b) => a - b);
  pdqsort(list, (a, b) => a < b);
  expect(list).toEqual(organ);
});

it("pdqsort needs O(n log n) comparisons on McIlroy's adversarial input", () => {
  const n = 3000;
  const gas = n;
  // Each element gets its value only when it is compared, so that every pivot is among the lowest (McIlroy 1999).
  const worth = new Array<number>(n).fill(gas);
  let [solid, candidate] = [0, 0];
  const list = Array.from({ length: n }, (_, i) => i);
  pdqsort(list, (a, b) => {
    if (worth[a] === gas && worth[b] === gas) worth[a === candidate ? a : b] = solid++;
    if (worth[a] === gas) candidate = a;
    else if (worth[b] === gas) candidate = b;
    return (worth[a] ?? 0) < (worth[b] ?? 0);
  });
  let comparisons = 0;
  const again = [...worth];
  pdqsort(again, (a, b) => {
    comparisons++;
    return a < b;
  });
  expect(again).toEqual([...worth].sort((a, b) => a - b));
  // A plain quicksort would need over a million comparisons.
  expect(comparisons).toBeLessThan(8 * n * Math.log2(n));
});

it.each([
  ['shuffled', (i: number) => (i * 7919) % 50_000],
  ['sorted', (i: number) => i],
  ['reversed', (i: number) => -i],
  ['constant', () => 1],
  ['two-valued', (i: number) => i % 2],
])('pdqsortIncrementally yields at least every 10,000 comparisons on %s input', (_, valueOf) => {
  const list = Array.from({ length: 50_000 }, (_, i) => valueOf(i));
  const sorted = [...list].sort((a, b) => a - b);
  let [comparisons, most] = [0, 0];
  const steps = pdqsortIncrementally(list, (a, b) => {
    most = Math.max(most, ++comparisons);
    return a < b;
  });
  while (steps.next().done !== true) comparisons = 0;
  expect(list).toEqual(sorted);
  expect(most).toBeLessThan(10_000);
});
