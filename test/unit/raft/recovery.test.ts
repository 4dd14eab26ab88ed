// Tests restoring raft's state from disk. The HardState may lag behind the log, but must never be ahead of it.
import { expect, test } from 'vitest';
import type { RaftConfig } from '../../../src/raft/machine.ts';
import { RaftStateError, recoverRaftState } from '../../../src/raft/recovery.ts';
import type { Entry, HardState } from '../../../src/raft/types.ts';
import { createConfig } from './test-node.ts';
import { confStateWith, entries, entry, voters } from './support.ts';
import { withReason } from '../../support/error-reason.ts';

const hardState = (term: number, vote: bigint, commit: number): HardState => ({ term, vote, commit });
const change = (index: number, term = 1): Entry => entry(index, term, new Uint8Array(0), 1);

function recovered(initial: Partial<RaftConfig['initial']>): object {
  const { term, vote, log } = recoverRaftState(createConfig(voters(1, 2, 3), { initial }));
  return { term, vote, last: log.snapshotIndex + log.entries.length, committed: log.committed, applied: log.applied };
}

test.each<[string, Partial<RaftConfig['initial']>, object]>([
  [
    'keeps a consistent stored state unchanged',
    { hardState: hardState(4, 2n, 4), entries: entries(1, 1, 1, 3, 3), applied: 2 },
    { term: 4, vote: 2n, last: 4, committed: 4, applied: 2 },
  ],
  [
    'keeps a vote from the term of the last entry',
    { hardState: hardState(3, 2n, 0), entries: entries(1, 1, 3) },
    { term: 3, vote: 2n, last: 2, committed: 0, applied: 0 },
  ],
  [
    'discards a vote from a term before the last entry',
    { hardState: hardState(2, 2n, 1), entries: entries(1, 1, 3) },
    { term: 3, vote: 0n, last: 2, committed: 1, applied: 0 },
  ],
  [
    'raises the commit index to the applied index',
    { hardState: hardState(1, 0n, 1), entries: entries(1, 1, 1, 1), applied: 3 },
    { term: 1, vote: 0n, last: 3, committed: 3, applied: 3 },
  ],
  [
    'raises the commit and applied indexes to the snapshot index',
    { hardState: hardState(2, 0n, 3), snapshotIndex: 5, snapshotTerm: 2, entries: entries(6, 2) },
    { term: 2, vote: 0n, last: 6, committed: 5, applied: 5 },
  ],
  [
    'adopts the snapshot’s term if the log is empty',
    { hardState: hardState(3, 2n, 5), snapshotIndex: 5, snapshotTerm: 4 },
    { term: 4, vote: 0n, last: 5, committed: 5, applied: 5 },
  ],
  [
    'truncates the log where the term decreases',
    { hardState: hardState(3, 2n, 5), snapshotIndex: 5, snapshotTerm: 3, entries: entries(6, 3, 3, 2, 4) },
    { term: 3, vote: 2n, last: 7, committed: 5, applied: 5 },
  ],
])('raft recovery %s', (_, initial, expected) => {
  expect(recovered(initial)).toEqual(expected);
});

test.each<[string, Entry[], number]>([
  ['the second of three ConfChanges is committed', [change(1), entry(2, 1), change(3), entry(4, 1), change(5)], 3],
  ['the first of two ConfChanges is committed', [change(1), change(2)], 1],
  ['a single ConfChange may be uncommitted', [entry(1, 1), change(2)], 0],
])('raft recovery infers from the log that %s', (_, log, committed) => {
  const initial = { hardState: hardState(1, 0n, 0), entries: log };
  expect(recovered(initial)).toMatchObject({ committed });
});

test.each<[string, Partial<RaftConfig['initial']>, Error]>([
  ['a committed entry is missing', { hardState: hardState(1, 0n, 3) }, withReason('commitBeyondLog', 3, 2)],
  ['an applied entry is missing', { applied: 3 }, withReason('appliedBeyondLog', 3, 2)],
  ['the log has a gap', { entries: [entry(1, 1), entry(3, 1)] }, withReason('entryOutOfSequence', 'entry 3', 2)],
  [
    'the log does not start right after the snapshot',
    { snapshotIndex: 1 },
    withReason('entryOutOfSequence', 'entry 1', 2),
  ],
  [
    'the ConfState has learners but no voters',
    { confState: confStateWith({ learners: [1n] }) },
    withReason('invalidConfState', 'no voters'),
  ],
])('raft recovery throws RaftStateError if %s', (_, initial, problem) => {
  const start = (): object => recovered({ hardState: hardState(1, 0n, 2), entries: entries(1, 1, 1), ...initial });
  expect(start).toThrow(RaftStateError);
  expect(start).toThrow(problem);
});
