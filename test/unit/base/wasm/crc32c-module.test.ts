import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { crc32cFreeMemoryAt, instantiateCrc32cModule } from '../../../../src/base/wasm/crc32c-module.ts';
import { crc32cWasm } from '../../../../src/base/wasm/crc32c-wasm.ts';

const partBytes = 16 * 1024;
const input = createHash('shake128', { outputLength: 4 * partBytes }).digest();
/** The lengths at which the method changes. */
const lengths = [20, 192, 400, 5000, partBytes, partBytes + 192, partBytes + 400, 3 * partBytes];

function crcByBits(seed: number, bytes: Uint8Array): number {
  let c = ~seed;
  for (const byte of bytes) {
    c ^= byte;
    for (let bit = 0; bit < 8; bit++) c = (c >>> 1) ^ (-(c & 1) & 0x82f63b78);
  }
  return ~c >>> 0;
}

it.each(lengths)('matches the definition for lengths around %i, at any offset and seed', (around) => {
  const wasm = instantiateCrc32cModule(crc32cWasm)!;
  const memory = Buffer.from(wasm.memory.buffer, crc32cFreeMemoryAt, input.length);
  memory.set(input);
  for (let start = 0; start < 40; start++) {
    const end = start + around + (start - 20);
    const seed = input.readUInt32LE(start);
    const wanted = crcByBits(seed, input.subarray(start, end));
    expect(wasm.crc(crc32cFreeMemoryAt + start, crc32cFreeMemoryAt + end, seed) >>> 0).toBe(wanted);
    expect(crc32c(seed, input, start, end)).toBe(wanted);
    expect(crc32c(seed, input.subarray(start, end))).toBe(wanted);
  }
  expect(memory.equals(input)).toBe(true);
});

it('returns undefined for a module that the runtime rejects', () => {
  expect(instantiateCrc32cModule('AAAA')).toBeUndefined();
});
