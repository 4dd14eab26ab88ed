import { describe, expect, it } from 'vitest';
import { formatDuration, parseDuration, parseDurationOrError } from '../../../src/base/duration.ts';

describe('Go-style durations', () => {
  it.each([
    ['0', 0],
    ['1h', 3_600_000],
    ['1h30m', 5_400_000],
    ['1.5s', 1500],
    ['300ms', 300],
    ['-2s', -2000],
    ['.5s', 500],
    ['10µs', 0.01],
    ['5', undefined],
    ['', undefined],
    ['1d', undefined],
    ['s', undefined],
    ['1 s', undefined],
  ])('parseDuration parses or rejects %j as Go does', (text, ms) => {
    const found = parseDuration(text);
    if (ms === undefined) expect(found).toBeUndefined();
    else expect(found).toBeCloseTo(ms, 9);
  });

  it.each([
    [0, '0s'],
    [100, '100ms'],
    [7279.782e-3, '7.279782ms'],
    [0.0005, '500ns'],
    [0.000999, '999ns'],
    [0.001, '1µs'],
    [0.0015, '1.5µs'],
    [1, '1ms'],
    [999.999999, '999.999999ms'],
    [1000, '1s'],
    [59_999.5, '59.9995s'],
    [60_000, '1m0s'],
    [3_599_000, '59m59s'],
    [3_600_000, '1h0m0s'],
    [3_660_001, '1h1m0.001s'],
    [5_400_000, '1h30m0s'],
    [-1500, '-1.5s'],
  ])('formatDuration formats %d ms as Go does', (ms, text) => {
    expect(formatDuration(ms)).toBe(text);
  });
});

it.each([
  ['', 'invalid duration ""'],
  ['-', 'invalid duration "-"'],
  ['-1.5', 'missing unit in duration "-1.5"'],
  ['1h30', 'missing unit in duration "1h30"'],
  ['1h2x', 'unknown unit "x" in duration "1h2x"'],
  ['1.2.3s', 'missing unit in duration "1.2.3s"'],
  ['2562048h', 'invalid duration "2562048h"'],
])("parseDurationOrError returns Go's error message for %j", (text, what) => {
  expect(parseDurationOrError(text)).toBe(`time: ${what}`);
});
