import { expect, it } from 'vitest';
import { reseedCrc32c } from '../../../src/base/crc32c-math.ts';
import { crc32c } from '../../../src/base/crc32c.ts';
import { SeededRandom } from '../../support/seeded-random.ts';

it.each([0, 1, 17, 2047, 2048, 2049, 100_000, 2 ** 22 - 1, 2 ** 22, 2 ** 22 + 2049])(
  'derives the checksum of %i bytes for another seed',
  (length) => {
    const random = new SeededRandom(length + 1);
    const bytes = Buffer.alloc(length, random.bytes(251));
    const knownSeed = random.u32();
    const known = crc32c(knownSeed, bytes);
    for (const seed of [0, knownSeed, 2 ** 32 - 1, random.u32()])
      expect(reseedCrc32c(seed, knownSeed, known, length)).toBe(crc32c(seed, bytes));
  },
);
