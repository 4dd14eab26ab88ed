import { describe, expect, it } from 'vitest';
import {
  rewriteDeadShareThreshold,
  chooseNextRewrite,
  type RewriteCandidate,
  planRewriteGroups,
  rewriteMarginBytes,
} from '../../../../../src/store/revlog/rewrite/rewrite-groups.ts';

const segmentBytes = 6400;
let next = 1;
const file = (end: number, deadBytes: number, more: Partial<RewriteCandidate> = {}): RewriteCandidate => {
  const first = next++;
  return { first, last: first, sealed: true, original: true, end: end + 100, rowBytes: end, deadBytes, ...more };
};
const limits = { segmentBytes, share: 0.5, before: Infinity };
const none = (): boolean => false;

describe('planRewriteGroups', () => {
  it('groups half-dead segments with small neighbours, up to one segment of live data', () => {
    const files = [
      file(6400, 3300),
      file(6400, 3300),
      file(500, 0),
      file(6400, 100),
      file(6400, 6400),
      file(6400, 6400, { sealed: false }),
    ];
    expect(planRewriteGroups(files, limits, none)).toEqual([[files[0], files[1]], [files[4]]]);
    expect(planRewriteGroups(files, { ...limits, before: files[1]!.last }, none)).toEqual([[files[0]]]);
    expect(planRewriteGroups(files, limits, (f) => f === files[0])).toEqual([[files[1], files[2]], [files[4]]]);
  });

  it('rewrites a segment of replaced records once, although it has no dead rows', () => {
    const size = 64 * 2 ** 20;
    const plan = (one: RewriteCandidate) => planRewriteGroups([one], { ...limits, segmentBytes: size }, none);
    expect(plan(file(size, 0, { rowBytes: 1000 }))).toHaveLength(1);
    expect(plan(file(1000, 0))).toEqual([]);
    expect(plan(file(size, 0, { rowBytes: 1000, original: false }))).toEqual([]);
    expect(plan(file(size, 0, { rowBytes: size / 2 }))).toEqual([]);
  });

  it('selects any segment with dead bytes at threshold 0, and merges eight small ones', () => {
    const files = [file(6400, 1), file(6400, 0), file(6400, 6000)];
    expect(planRewriteGroups(files, { ...limits, share: 0 }, none)).toEqual([[files[0]], [files[2]]]);
    const small = Array.from({ length: 8 }, () => file(100, 0));
    expect(planRewriteGroups(small, limits, none)).toEqual([small]);
    expect(planRewriteGroups(small.slice(1), limits, none)).toEqual([]);
  });
});

describe('rewriteDeadShareThreshold', () => {
  const dead = (...of: readonly number[]): RewriteCandidate[] => of.map((bytes) => file(6400, bytes));
  const equally = (count: number, bytes: number): RewriteCandidate[] =>
    dead(...Array.from({ length: count }, () => bytes));

  it('is 0.5 while dead rows take at most 16 segments or a tenth of the log', () => {
    expect(rewriteDeadShareThreshold(equally(32, 3200), segmentBytes, none)).toBe(0.5);
    expect(rewriteDeadShareThreshold(equally(400, 640), segmentBytes, none)).toBe(0.5);
  });

  it('drops to select the segments with the most dead bytes when too much of the log is dead', () => {
    const files = [...equally(398, 650), ...dead(1300, 2600)];
    expect(rewriteDeadShareThreshold(files, segmentBytes, none)).toBe(2600 / 6500);
    expect(rewriteDeadShareThreshold([...files, ...dead(1950, 1950)], segmentBytes, none)).toBe(1950 / 6500);
    expect(rewriteDeadShareThreshold(files, segmentBytes, (f) => f.deadBytes > 650)).toBe(0.5);
  });
});

describe('chooseNextRewrite', () => {
  const groups = [[file(6400, 3200), file(6400, 5400)], [file(6400, 6200)]];
  const spare = segmentBytes / 4;

  it('follows log order when there is enough free space', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 4200 + spare)).toEqual({ files: groups[0], needed: 4200 + spare });
  });
  it('picks the rewrite that needs the least space when the disk is nearly full', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 4199 + spare).files).toEqual(groups[1]);
    expect(chooseNextRewrite(groups, segmentBytes, 200 + spare).files).toEqual(groups[1]);
    expect(chooseNextRewrite(groups.slice(0, 1), segmentBytes, 1000 + spare).files).toEqual([groups[0]![1]]);
  });
  it.each([
    { copyMib: 0.5, neededMib: 1.5 },
    { copyMib: 8, neededMib: 12 },
    { copyMib: 60, neededMib: 76 },
  ])('needs $neededMib MiB to copy $copyMib MiB of a full segment', ({ copyMib, neededMib }) => {
    const full = 64 * 2 ** 20;
    expect(chooseNextRewrite([[file(full, full - copyMib * 2 ** 20)]], full, 0).needed).toBe(neededMib * 2 ** 20);
  });
  it('picks nothing if it would use the space reserved for commits', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 199 + spare)).toEqual({ files: undefined, needed: 200 + spare });
  });
});

it.each([
  { copyMiB: 0, marginMiB: 1 },
  { copyMiB: 10, marginMiB: 5 },
  { copyMiB: 60, marginMiB: 16 },
])('a rewrite that copies $copyMiB MiB needs a margin of $marginMiB MiB', ({ copyMiB, marginMiB }) => {
  expect(rewriteMarginBytes(copyMiB * 2 ** 20, 64 * 2 ** 20)).toBe(marginMiB * 2 ** 20);
});
