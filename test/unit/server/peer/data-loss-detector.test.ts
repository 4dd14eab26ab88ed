// Whose vote could cost acknowledged writes: a member's that came back without its data, while others may have more than this one.
import { expect, it } from 'vitest';
import { PeerDataLossDetector } from '../../../../src/server/peer/data-loss-detector.ts';
import type { ClusterMember } from '../../../../src/server/membership/member-json.ts';

/** Members 1 to `count`; those in `served` have served clients. */
const list = (count: number, served: readonly number[]): ClusterMember[] =>
  Array.from({ length: count }, (_, i) => i + 1).map((id) => ({
    id: BigInt(id),
    name: `m${id}`,
    peerUrls: [`http://m${id}:2380`],
    clientUrls: served.includes(id) ? [`http://m${id}:2379`] : [],
    isLearner: false,
  }));
const all = [1, 2, 3, 4, 5];

/** Judges each peer, in order, by the members of its list that have served. */
function harmful(
  count: number,
  lists: readonly (readonly [peer: number, served: readonly number[]])[],
  known = all,
): boolean[] {
  const emptied = new PeerDataLossDetector({ memberId: 1n, members: () => list(count, known) });
  return lists.map(([peer, served]) => emptied.isHarmful(BigInt(peer), list(count, served)));
}

it('that of one that knows nobody who has served, though it has served itself', () => {
  expect(harmful(3, [[2, []]])).toEqual([true]);
  expect(
    harmful(5, [
      [2, []],
      [3, []],
    ]),
  ).toEqual([true, true]);
});

it('not that of one with its data, also if it missed a start, nor of one that never served', () => {
  expect(harmful(3, [[2, all]])).toEqual([false]);
  expect(harmful(3, [[2, [2]]])).toEqual([false]);
  expect(harmful(3, [[2, []]], [1, 3])).toEqual([false]);
});

it('not when nobody else has data, or when most have lost theirs', () => {
  expect(harmful(2, [[2, []]])).toEqual([false]);
  expect(
    harmful(3, [
      [2, []],
      [3, []],
      [2, []],
    ]),
  ).toEqual([true, false, false]);
  expect(
    harmful(5, [
      [2, []],
      [3, []],
      [4, []],
    ]),
  ).toEqual([true, true, false]);
  expect(
    harmful(4, [
      [2, []],
      [3, []],
    ]),
  ).toEqual([true, true]);
});

it('no longer that of one that has its data again', () => {
  expect(
    harmful(3, [
      [3, []],
      [3, all],
      [2, []],
    ]),
  ).toEqual([true, false, true]);
});
