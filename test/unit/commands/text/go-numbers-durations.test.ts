// Tests that durations are printed as in etcd's tools.
import { expect, it } from 'vitest';
import { formatDuration } from '../../../../src/base/duration.ts';
import { parseDuration, parseSeconds } from '../../../../src/base/text/go-numbers.ts';

it.each([
  [0, '0s'],
  [0.000007, '7ns'],
  [0.001005, '1.005µs'],
  [1.05, '1.05ms'],
  [999.999999, '999.999999ms'],
  [1000, '1s'],
  [1050, '1.05s'],
  [60_000, '1m0s'],
  [61_005, '1m1.005s'],
  [3_600_000, '1h0m0s'],
  [3_723_004, '1h2m3.004s'],
  [-1050, '-1.05s'],
])('formatDuration formats %d ms as %s, which parses back', (ms, text) => {
  expect(formatDuration(ms)).toBe(text);
  expect(parseDuration(text)).toBeCloseTo(ms, 9);
});

it.each([
  ['60', 60n],
  ['0x10', 16n],
  ['5m', 300n],
  ['1.5s', 2n],
  ['1h30m', 5400n],
])('parseSeconds reads %s as %d seconds', (text, seconds) => {
  expect(parseSeconds(text)).toBe(seconds);
});
