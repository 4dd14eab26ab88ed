// Tests detecting a member that has had no leader since its bootstrap or restore. Such a member may have lost earlier
// data.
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
  ['true for a newly bootstrapped member', { term: 1, entries: founded }, true],
  ['true for a member that only campaigned alone with --pre-vote=false', { term: 7, vote: 1n, entries: founded }, true],
  ['true for a restored member that only campaigned alone', { term: 7, vote: 1n, snapshotTerm: 1 }, true],
  ['false for a member that voted for a peer', { term: 2, vote: 2n, entries: founded }, false],
  [
    'false for a member with a leader’s entry, even its own',
    { term: 2, vote: 1n, entries: [...founded, entry(2, 3)] },
    false,
  ],
  ['false for a member with a snapshot from a later term', { term: 2, vote: 1n, snapshotTerm: 2 }, false],
  ['false for a member that joins a cluster', { term: 0 }, false],
])('hasNeverSeenLeader is %s', (_, { term, vote = 0n, entries = [], snapshotTerm = 0 }: Case, expected) => {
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
