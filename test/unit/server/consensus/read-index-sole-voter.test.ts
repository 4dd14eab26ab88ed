// Tests that a sole voter serves linearizable reads without a quorum check, since no other member can commit writes.
import { beforeEach, expect, it } from 'vitest';
import type { Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { type RaftMachine, StateType } from '../../../../src/raft/machine.ts';
import { ReadIndex } from '../../../../src/server/consensus/read-index.ts';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';

let applied: number;
let soleVoter: boolean;
let raft: { state: StateType; commit: number; term: number; committedTerm: number };
let wakes: number;
let rounds: number;
let answers: (Status | undefined)[];
let reads: ReadIndex;

beforeEach(() => {
  [applied, soleVoter, wakes, rounds, answers] = [5, true, 0, 0, []];
  raft = { state: StateType.Leader, commit: 5, term: 2, committedTerm: 2 };
  reads = new ReadIndex({
    raft: Object.assign(raft, {
      termAt: () => raft.committedTerm,
      readIndex: () => rounds++,
    }) as unknown as RaftMachine,
    ids: new RequestIdGenerator(1n, 0),
    timeoutMs: 7000,
    clock: { mono: () => 0, wall: () => 0 },
    logger: silentLog,
    wake: () => wakes++,
    applied: () => applied,
    soleVoter: () => soleVoter,
  });
});

/** Starts a read, and returns the number of ReadIndex requests made to raft. */
const read = (): number => {
  reads.read((error) => answers.push(error));
  reads.feed();
  return rounds;
};

it('ReadIndex on a sole voter answers immediately if all committed entries are applied', () => {
  expect([read(), answers, wakes]).toEqual([0, [undefined], 0]);
  raft.commit = applied = 0;
  expect([read(), answers.length]).toEqual([0, 2]);
});

it('ReadIndex on a sole voter answers each read once its commit index is applied', () => {
  raft.commit = 6;
  read();
  read();
  raft.commit = 8;
  read();
  reads.appliedTo(5);
  expect(answers).toHaveLength(0);
  reads.appliedTo(6);
  expect(answers).toHaveLength(2);
  reads.appliedTo(7);
  expect(answers).toHaveLength(2);
  reads.appliedTo(8);
  reads.appliedTo(9);
  expect([answers, rounds]).toEqual([[undefined, undefined, undefined], 0]);
});

it.each<[string, () => void]>([
  ['there are other voters', () => (soleVoter = false)],
  ['the member is no longer the leader', () => (raft.state = StateType.Follower)],
  ['the leader has committed nothing in its term', () => (raft.committedTerm = 1)],
])('ReadIndex does not use the sole-voter shortcut if %s', (_, change) => {
  change();
  expect([read(), answers, wakes]).toEqual([1, [], 1]);
});
