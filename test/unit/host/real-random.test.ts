// Tests RealRandom, including across refills of its buffer of system randomness.
import { expect, it } from 'vitest';
import { RealRandom } from '../../../src/host/real-random.ts';

it('RealRandom repeats no 64-bit value when 32-bit and 64-bit draws are mixed', () => {
  const random = new RealRandom();
  const seen = new Set<string>();
  for (let i = 0; i < 2000; i++) {
    seen.add(String(random.u64()));
    // An occasional 32-bit draw misaligns the following 64-bit draws in the buffer.
    if (i % 7 === 0) random.u32();
  }
  expect(seen.size).toBe(2000);
});

it('RealRandom produces uniformly distributed bits', () => {
  const random = new RealRandom();
  const n = 4096;
  const ones = new Array<number>(32).fill(0);
  let sum = 0;
  for (let i = 0; i < n; i++) {
    const x = random.u32();
    for (let bit = 0; bit < 32; bit++) ones[bit] = (ones[bit] ?? 0) + ((x >>> bit) & 1);
    sum += random.float();
  }
  // The tolerance is ten standard deviations.
  for (const count of ones) expect(Math.abs(count - n / 2)).toBeLessThan(320);
  expect(Math.abs(sum / n - 0.5)).toBeLessThan(0.05);
  const bytes = random.bytes(64);
  expect([bytes.length, new Set(bytes).size > 30]).toEqual([64, true]);
});
