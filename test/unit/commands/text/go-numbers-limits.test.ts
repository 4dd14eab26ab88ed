// Tests that number parsing has Go's limits and error messages.
import { expect, it } from 'vitest';
import { formatDuration } from '../../../../src/base/duration.ts';
import {
  counter,
  parseBool,
  parseDuration,
  parseInt64,
  parseSeconds,
  parseUint64,
} from '../../../../src/base/text/go-numbers.ts';

const tried = (read: () => unknown): unknown => {
  try {
    return read();
  } catch (error) {
    return (error as Error).message.replace(/^.*: /, '');
  }
};
const [syntax, range] = ['invalid syntax', 'value out of range'];

it.each([
  ['9223372036854775807', 0, 2n ** 63n - 1n],
  ['9223372036854775808', 0, range],
  ['-9223372036854775808', 0, -(2n ** 63n)],
  ['-9223372036854775809', 0, range],
  ['+7', 0, 7n],
  ['0x1F', 0, 31n],
  ['0b101', 0, 5n],
  ['0b102', 0, syntax],
  ['0o17', 0, 15n],
  ['017', 0, 15n],
  ['018', 0, syntax],
  ['0', 0, 0n],
  ['1_000', 0, 1000n],
  ['1_000', 10, syntax],
  ['0x1_f', 0, 31n],
  ['0x_1f', 0, 31n],
  ['0x1__f', 0, syntax],
  ['0x1f_', 0, syntax],
  ['', 0, syntax],
  ['-', 0, syntax],
  ['--1', 0, syntax],
  ['1f', 16, 31n],
  ['0x1f', 16, syntax],
  ['010', 10, 10n],
  ['a', 10, syntax],
])('parseInt64 parses or rejects %j in base %d as Go does', (text, base, value) => {
  expect(tried(() => parseInt64(text, base))).toBe(value);
});

it('parseUint64 accepts up to 2^64 - 1, and rejects signs', () => {
  expect(['18446744073709551615', '18446744073709551616', '-1', '+1'].map((t) => tried(() => parseUint64(t)))).toEqual([
    2n ** 64n - 1n,
    range,
    syntax,
    syntax,
  ]);
});

it("parseBool accepts only Go's spellings of true and false", () => {
  for (const yes of ['1', 't', 'T', 'true', 'TRUE', 'True']) expect(parseBool(yes)).toBe(true);
  for (const no of ['0', 'f', 'F', 'false', 'FALSE', 'False']) expect(parseBool(no)).toBe(false);
  for (const neither of ['', 'yes', 'tRUE', '2']) expect(tried(() => parseBool(neither))).toBe(syntax);
});

it('a 64-bit counter saturates at the safe integer range', () => {
  const most = Number.MAX_SAFE_INTEGER;
  expect([BigInt(most), BigInt(most) + 1n, -BigInt(most), -BigInt(most) - 1n, 5n].map(counter)).toEqual([
    most,
    most,
    -most,
    -most,
    5,
  ]);
});

it.each([
  ['0', 0],
  ['-0', 0],
  ['+1s', 1000],
  ['-1.5s', -1500],
  ['.5s', 500],
  ['1.s', 1000],
  ['1h2m3s4ms5us6ns', 3_723_004.005006],
  ['1μs', 0.001],
  ['2µs', 0.002],
  ['9223372036s', 9_223_372_036_000],
  ['9223372037s', 'invalid duration "9223372037s"'],
  ['.s', 'invalid duration ".s"'],
  ['s', 'invalid duration "s"'],
  ['1', 'missing unit in duration "1"'],
  ['1s2', 'missing unit in duration "1s2"'],
  ['1 s', 'unknown unit " s" in duration "1 s"'],
])('parseDuration parses or rejects %j as Go does', (text, ms) => {
  const read = tried(() => parseDuration(text));
  if (typeof ms === 'number') expect(read).toBeCloseTo(ms, 6);
  else expect(read).toBe(ms);
});

it('parseSeconds rounds durations up to whole seconds', () => {
  expect(['90', '1m', '1.2s', '1ms', '0x10'].map(parseSeconds)).toEqual([90n, 60n, 2n, 1n, 16n]);
});

it.each([
  [0.000001, '1ns'],
  [0.000999, '999ns'],
  [0.001, '1µs'],
  [0.999999, '999.999µs'],
  [1, '1ms'],
  [1.01, '1.01ms'],
  [999.999999, '999.999999ms'],
  [1000, '1s'],
  [59_999, '59.999s'],
  [60_000, '1m0s'],
  [3_599_000, '59m59s'],
  [3_600_000, '1h0m0s'],
  [90_061_001, '25h1m1.001s'],
  [-1, '-1ms'],
])('formatDuration formats %d ms as %s', (ms, text) => {
  expect(formatDuration(ms)).toBe(text);
});
