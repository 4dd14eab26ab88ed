import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { createCrc32cFolder, foldBytesMax, foldBytesMin } from '../../../../src/base/wasm/crc32c-fold.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';

const input = createHash('shake128', { outputLength: 4 * foldBytesMax }).digest();

function crcByBits(seed: number, bytes: Uint8Array): number {
  let c = ~seed;
  for (const byte of bytes) {
    c ^= byte;
    for (let bit = 0; bit < 8; bit++) c = (c >>> 1) ^ (-(c & 1) & 0x82f63b78);
  }
  return ~c >>> 0;
}

it('shortens an input to a remainder with the same checksum', () => {
  const part = input.subarray(0, foldBytesMax);
  const remainder = createCrc32cFolder()!(~0, part);
  expect(remainder.length).toBeLessThan(256);
  expect(crcByBits(~0, remainder)).toBe(crcByBits(0, part));
});

it.each([3 * foldBytesMax, foldBytesMin, foldBytesMax, foldBytesMax + foldBytesMin, 5000])(
  'crc32c matches the definition for lengths around %i, at any offset and seed',
  (around) => {
    for (let start = 0; start < 40; start++) {
      const end = start + around + (start - 20);
      const seed = input.readUInt32LE(start);
      expect(crc32c(seed, input, start, end)).toBe(crcByBits(seed, input.subarray(start, end)));
    }
  },
);
