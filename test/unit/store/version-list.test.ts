import { expect, it } from 'vitest';
import { acquireVersionList, releaseVersionList } from '../../../src/store/version-list.ts';

it('acquireVersionList returns empty, unshared lists when it reuses released ones', () => {
  const lists = Array.from({ length: 20 }, acquireVersionList);
  expect(new Set(lists).size).toBe(20);
  for (const list of lists) {
    list.add(1, 2, 3, 4, 5);
    releaseVersionList(list);
  }
  const again = Array.from({ length: 20 }, acquireVersionList);
  expect(new Set(again).size).toBe(20);
  expect(again.every((list) => list.count === 0)).toBe(true);
  // The pool keeps at most eight released lists.
  expect(again.filter((list) => lists.includes(list))).toHaveLength(8);
  again[0]?.add(1, 2, 3, 4);
  expect([again[0]?.main[0], again[0]?.sub[0], again[0]?.position[0], again[0]?.size[0], again[0]?.segment[0]]).toEqual(
    [1, 2, 3, 4, 0],
  );
});
