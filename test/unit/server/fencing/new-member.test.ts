// Which members have had no leader since they founded or restored their cluster: they may have lost their data before.
import { expect, it } from 'vitest';
import { type Entry, EntryType } from '../../../../src/raft/types.ts';
import { hasNeverSeenLeader } from '../../../../src/server/fencing/raft-log.ts';

const entry = (Term: number, Index: number): Entry => ({
  Type: EntryType.EntryConfChange,
  Term,
  Index,
  Data: new Uint8Array(),
});
const founded = [entry(1, 1), entry(1, 2)];

it.each([
  ['has just started', { term: 1, entries: founded }, true],
  ['was alone with --pre-vote=false, and started again', { term: 7, vote: 1n, entries: founded }, true],
  ['was restored, and alone like that', { term: 7, vote: 1n, snapshotTerm: 1 }, true],
  ['has voted for another one', { term: 2, vote: 2n, entries: founded }, false],
  ['has the entry of a leader, even its own', { term: 2, vote: 1n, entries: [...founded, entry(2, 3)] }, false],
  ['has a snapshot of its cluster', { term: 2, vote: 1n, snapshotTerm: 2 }, false],
  ['joins a cluster', { term: 0 }, false],
])('a member that %s', (_, { term, vote = 0n, entries = [], snapshotTerm = 0 }: Case, expected) => {
  const confState = { voters: [], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  const initial = {
    hardState: { term, vote, commit: 2 },
    entries,
    snapshotTerm,
    snapshotIndex: 0,
    applied: 0,
    confState,
  };
  expect(hasNeverSeenLeader(initial, 1n)).toBe(expected);
});

interface Case {
  readonly term: number;
  readonly vote?: bigint;
  readonly entries?: readonly Entry[];
  readonly snapshotTerm?: number;
}
