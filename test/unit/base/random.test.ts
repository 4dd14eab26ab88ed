// Tests that SeededRandom gives the same sequence on every machine and in every release, so that a printed seed
// reproduces a failure.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../support/seeded-random.ts';

const mask = 0xffffffffn;
const left = (x: bigint, n: bigint): bigint => ((x << n) | (x >> (32n - n))) & mask;

/** A BigInt reference implementation of the published algorithms: splitmix32 for seeding, then xoshiro128**. */
function* defined(seed: number): Generator<number, never> {
  let z = BigInt(seed);
  const next = (): bigint => {
    z = (z + 0x9e3779b9n) & mask;
    let t = z;
    for (const [shift, factor] of [
      [16n, 0x21f0aaadn],
      [15n, 0x735a2d97n],
    ] as const)
      t = ((t ^ (t >> shift)) * factor) & mask;
    return t ^ (t >> 15n);
  };
  const s = [next(), next(), next(), next() | 1n] as [bigint, bigint, bigint, bigint];
  for (;;) {
    yield Number((left((s[1] * 5n) & mask, 7n) * 9n) & mask);
    const t = (s[1] << 9n) & mask;
    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = left(s[3], 11n);
  }
}

it.each([0, 1, 12_345, 4_294_967_295])('SeededRandom matches the reference algorithm for seed %i', (seed) => {
  const random = new SeededRandom(seed);
  const numbers = defined(seed);
  const next = (): number => numbers.next().value;
  for (let i = 0; i < 50; i++) expect(random.u32()).toBe(next());
  expect(random.u64()).toBe((BigInt(next()) << 32n) + BigInt(next()));
  expect(random.float()).toBe(next() / 2 ** 32);
  expect([...random.bytes(5)]).toEqual(Array.from({ length: 5 }, () => next() % 256));
});
