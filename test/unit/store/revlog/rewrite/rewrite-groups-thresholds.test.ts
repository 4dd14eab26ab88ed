// Tests the thresholds at which segments are chosen for a rewrite.
import { expect, it } from 'vitest';
import {
  chooseNextRewrite,
  type RewriteCandidate,
  planRewriteGroups,
} from '../../../../../src/store/revlog/rewrite/rewrite-groups.ts';

const segmentBytes = 6400;
/** Describes segments from [total bytes, reclaimable bytes] pairs. */
const files = (...sizes: readonly (readonly [end: number, dead: number])[]): RewriteCandidate[] =>
  sizes.map(([end, deadBytes], i) => ({
    first: i + 1,
    last: i + 1,
    sealed: true,
    original: true,
    end,
    rowBytes: end,
    deadBytes,
  }));
/** Returns the segment numbers in each planned rewrite group. */
const groupsOf = (list: readonly RewriteCandidate[], share = 0.5, before = Infinity): number[][] =>
  planRewriteGroups(list, { segmentBytes, share, before }, () => false).map((group) => group.map((f) => f.first));

it.each<[string, readonly (readonly [number, number])[], number[][]]>([
  ['half of a segment is dead', [[6400, 3200]], [[1]]],
  ['a byte less than half is dead', [[6400, 3199]], []],
  ['a 64th of a segment is dead, and half of a small one', [[200, 100]], [[1]]],
  ['a byte less than a 64th of a segment is dead', [[198, 99]], []],
  [
    'a neighbour has an eighth of a segment',
    [
      [6400, 3200],
      [800, 0],
    ],
    [[1, 2]],
  ],
  [
    'a neighbour has a byte more than an eighth of a segment',
    [
      [6400, 3200],
      [801, 0],
    ],
    [[1]],
  ],
  [
    'live data fills exactly one segment',
    [
      [6400, 3200],
      [6400, 3200],
    ],
    [[1, 2]],
  ],
  [
    'live data exceeds one segment by a byte',
    [
      [6400, 3200],
      [6401, 3200.5],
    ],
    [[1], [2]],
  ],
  [
    'a fully live segment lies between candidates',
    [
      [6400, 3200],
      [6400, 0],
      [6400, 3200],
    ],
    [[1], [3]],
  ],
  ['seven segments are small', Array.from({ length: 7 }, () => [800, 0] as const), []],
  ['eight segments are small', Array.from({ length: 8 }, () => [800, 0] as const), [[1, 2, 3, 4, 5, 6, 7, 8]]],
  // Eight 800-byte segments merge into one full segment of 6,400 bytes. The ninth is left over, and is not rewritten.
  ['nine segments are small', Array.from({ length: 9 }, () => [800, 0] as const), [[1, 2, 3, 4, 5, 6, 7, 8]]],
])('planRewriteGroups applies its thresholds when %s', (_, sizes, groups) =>
  expect(groupsOf(files(...sizes))).toEqual(groups),
);

it('planRewriteGroups stops before the given segment, and takes any dead byte at threshold 0', () => {
  const list = files([6400, 6400], [6400, 6400], [6400, 6400]);
  expect([1, 2, 3, 4].map((before) => groupsOf(list, 0.5, before))).toEqual([[], [[1]], [[1, 2]], [[1, 2, 3]]]);
  expect(groupsOf(files([6400, 1], [6400, 0]), 0)).toEqual([[1]]);
});

it('chooseNextRewrite rewrites no log segment that has nothing to reclaim, even on a nearly full disk', () => {
  const small = files([300, 0], [400, 100], [500, 300]);
  const spare = segmentBytes / 4;
  expect(chooseNextRewrite([small], segmentBytes, 800 + spare)).toEqual({ files: small, needed: 800 + spare });
  // If the disk lacks the space to rewrite the whole group, one segment is chosen: of those with reclaimable space, the
  // one with the least data to copy.
  expect(chooseNextRewrite([small], segmentBytes, 799 + spare)).toEqual({ files: [small[2]], needed: 200 + spare });
  expect(chooseNextRewrite([small], segmentBytes, 200 + spare).files).toEqual([small[2]]);
  expect(chooseNextRewrite([small], segmentBytes, 199 + spare)).toEqual({ files: undefined, needed: 200 + spare });
  expect(chooseNextRewrite([small.slice(0, 1)], segmentBytes, 0)).toEqual({ files: undefined, needed: 300 + spare });
  expect(chooseNextRewrite([], segmentBytes, spare)).toEqual({ files: [], needed: spare });
});
