import { expect, it } from 'vitest';
import { selectRevisionAtTime } from '../../../../src/store/times/select-revision.ts';

const toMs = (second: number): number => 1_700_000_000_000 + second * 1000;

it.each([
  ['stops before the first later stamp under ordinary skew', [0, 4, 1, 9], 2, { from: 1, to: 1 }],
  ['ignores one stamp from a fast clock', [0, 21, 1, 2, 6], 4, { from: 4, to: 4 }],
  ['ignores one stamp from a slow clock', [0, 10, 20, -900, 30], 15, { from: 2, to: 2 }],
  ['ignores any number of stamps in the future', [0, 5000, 9000, 10, 20], 15, { from: 4, to: 4 }],
  ['refuses the period around an outlier', [0, 50, 10, 20], 5, { from: 1, to: 2 }],
  ['refuses a period that the clock passed twice', [0, 20, 40, 60, 10, 30, 50, 70], 35, { from: 1, to: 7 }],
  ['does not prefer two fast stamps to one correct stamp', [-200, 40, 41, -15, 100], 10, { from: 1, to: 4 }],
  ['does not prefer two slow stamps to one correct stamp', [-200, 0, -59, -58, 100], -30, { from: 1, to: 4 }],
  ['does not prefer delayed proposals to the write that overtook them', [0, 10, 1, 3, 11], 2, { from: 1, to: 4 }],
])('selectRevisionAtTime %s', (_title, seconds, at, candidates) => {
  const stamps = seconds.map((second, i) => ({ first: i + 1, timeMs: toMs(second) }));
  expect(selectRevisionAtTime(stamps, { atMs: toMs(at), nowMs: toMs(100), last: stamps.length })).toEqual(candidates);
});
