// Tests quorum calculations against brute-force counting. test/datadriven has the hand-written examples.
import { expect, test } from 'vitest';
import { jointCommittedIndex, jointVoteResult } from '../../../../src/raft/quorum/joint.ts';
import { majorityCommittedIndex, majorityVoteResult, type VoteResult } from '../../../../src/raft/quorum/majority.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { majoritySize } from '../../../../src/base/majority.ts';

/** Returns the highest index in `acked` that a majority of the voters has reached. */
function indexByCounting(acked: readonly number[]): number {
  if (acked.length === 0) return Infinity;
  const reached = (index: number): number => acked.filter((a) => a >= index).length;
  return Math.max(0, ...acked.filter((index) => reached(index) * 2 > acked.length));
}

/** A vote is won or lost once the missing votes can no longer change the result. */
function voteByCounting(votes: readonly (boolean | undefined)[]): VoteResult {
  if (votes.length === 0) return 'won';
  const yes = votes.filter((v) => v === true).length;
  const open = votes.filter((v) => v === undefined).length;
  if (yes * 2 > votes.length) return 'won';
  return (yes + open) * 2 > votes.length ? 'pending' : 'lost';
}

test('majoritySize returns the smallest number above half of the voters', () => {
  expect([1, 2, 3, 4, 5, 6, 7].map(majoritySize)).toEqual([1, 2, 2, 3, 3, 4, 4]);
});

test('majorityCommittedIndex matches a brute-force count for up to 20 voters', () => {
  const random = new SeededRandom(7);
  for (let round = 0; round < 800; round++) {
    const acked = Array.from({ length: random.u32() % 21 }, () => random.u32() % 6);
    const before = [...acked];
    expect(majorityCommittedIndex(acked)).toBe(indexByCounting(acked));
    expect(acked).toEqual(before);
  }
});

test('majorityVoteResult matches a brute-force count for all votes of up to 7 voters', () => {
  for (let n = 0; n <= 7; n++) {
    for (let code = 0; code < 3 ** n; code++) {
      const votes = Array.from({ length: n }, (_, i) => [undefined, true, false][Math.floor(code / 3 ** i) % 3]);
      if (majorityVoteResult(votes) !== voteByCounting(votes))
        expect.fail(`${votes.join(' ')} is ${majorityVoteResult(votes)}`);
    }
  }
});

test('a joint quorum needs both majorities to commit an index or win a vote', () => {
  const random = new SeededRandom(8);
  for (let round = 0; round < 800; round++) {
    const list = <T>(of: () => T): T[] => Array.from({ length: random.u32() % 8 }, of);
    const [a, b] = [list(() => random.u32() % 6), list(() => random.u32() % 6)];
    expect(jointCommittedIndex(a, b)).toBe(Math.min(indexByCounting(a), indexByCounting(b)));
    const vote = () => [undefined, true, false][random.u32() % 3];
    const [va, vb] = [list(vote), list(vote)];
    const results = [voteByCounting(va), voteByCounting(vb)];
    const expected = results.includes('lost') ? 'lost' : results.includes('pending') ? 'pending' : 'won';
    expect(jointVoteResult(va, vb)).toBe(expected);
  }
});
