import { describe, expect, it } from 'vitest';
import {
  rewriteDeadShareThreshold,
  chooseNextRewrite,
  type RewriteCandidate,
  planRewriteGroups,
} from '../../../../../src/store/revlog/rewrite/rewrite-groups.ts';

const segmentBytes = 6400;
let next = 1;
const file = (end: number, deadBytes: number, more: Partial<RewriteCandidate> = {}): RewriteCandidate => {
  const first = next++;
  return { first, last: first, sealed: true, end: end + 100, rowBytes: end, deadBytes, ...more };
};
const limits = { segmentBytes, share: 0.5, before: Infinity };
const none = (): boolean => false;

describe('what is rewritten', () => {
  it('segments half dead, with small neighbours, up to a segment of live rows together', () => {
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

  it('all with dead bytes when somebody asks, and small ones when there are many', () => {
    const files = [file(6400, 1), file(6400, 0), file(6400, 6000)];
    expect(planRewriteGroups(files, { ...limits, share: 0 }, none)).toEqual([[files[0]], [files[2]]]);
    const small = Array.from({ length: 8 }, () => file(100, 0));
    expect(planRewriteGroups(small, limits, none)).toEqual([small]);
    expect(planRewriteGroups(small.slice(1), limits, none)).toEqual([]);
  });
});

describe('when a segment is worth it', () => {
  const dead = (...of: readonly number[]): RewriteCandidate[] => of.map((bytes) => file(6400, bytes));
  const equally = (count: number, bytes: number): RewriteCandidate[] =>
    dead(...Array.from({ length: count }, () => bytes));

  it('half of it is dead, as long as dead rows take up to 16 segments or a tenth of the log', () => {
    expect(rewriteDeadShareThreshold(equally(32, 3200), segmentBytes, none)).toBe(0.5);
    expect(rewriteDeadShareThreshold(equally(400, 640), segmentBytes, none)).toBe(0.5);
  });

  it('above that it is enough to have the most dead rows', () => {
    const files = [...equally(398, 650), ...dead(1300, 2600)];
    expect(rewriteDeadShareThreshold(files, segmentBytes, none)).toBe(2600 / 6500);
    expect(rewriteDeadShareThreshold([...files, ...dead(1950, 1950)], segmentBytes, none)).toBe(1950 / 6500);
    expect(rewriteDeadShareThreshold(files, segmentBytes, (f) => f.deadBytes > 650)).toBe(0.5);
  });
});

describe('the order', () => {
  const groups = [[file(6400, 3200), file(6400, 5400)], [file(6400, 6200)]];
  const spare = segmentBytes / 4;

  it('is that of the log while there is room', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 4200 + spare)).toEqual({ files: groups[0], needed: 4200 + spare });
  });
  it('begins with what takes least when the disk is nearly full', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 4199 + spare).files).toEqual(groups[1]);
    expect(chooseNextRewrite(groups, segmentBytes, 200 + spare).files).toEqual(groups[1]);
    expect(chooseNextRewrite(groups.slice(0, 1), segmentBytes, 1000 + spare).files).toEqual([groups[0]![1]]);
  });
  it('leaves room for commits', () => {
    expect(chooseNextRewrite(groups, segmentBytes, 199 + spare)).toEqual({ files: undefined, needed: 200 + spare });
  });
});
