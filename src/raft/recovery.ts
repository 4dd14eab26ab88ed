/** Computes a member's initial raft state from its persisted state. */
import { ErrorWithReason } from '../base/error-with-reason.ts';
import { isConfChangeEntry } from './confchange/codec.ts';
import { configFromConfState } from './confchange/restore.ts';
import type { MembershipConfig } from './confchange/config.ts';
import type { RaftLogInitialState } from './log.ts';
import type { RaftConfig } from './machine.ts';
import { noMemberId, type Entry, type MemberId } from './types.ts';

/**
 * The recovered state is inconsistent: committed or applied entries are missing. The member must
 * not start.
 */
export class RaftStateError extends ErrorWithReason {
  readonly code = 'raft-state';
}

export interface RecoveredRaftState {
  readonly term: number;
  readonly vote: MemberId;
  readonly config: MembershipConfig;
  readonly log: RaftLogInitialState;
}

/**
 * Determines the initial term and commit index. The HardState may lag behind the log: a change of only the commit index
 * is not synced, and a crash may persist entries of a new term without that term's HardState. In the latter case, the
 * term is raised to that of the last entry. A commit index beyond the log means that entries were lost.
 *
 * @throws RaftStateError if the log has a gap, or ends before what is committed or applied
 */
export function recoverRaftState(config: RaftConfig): RecoveredRaftState {
  const { hardState, confState, snapshotIndex, snapshotTerm } = config.initial;
  const entries = dropStaleTail(config.initial.entries, snapshotIndex, snapshotTerm);
  const last = entries[entries.length - 1];
  const lastIndex = last?.Index ?? snapshotIndex;
  const lastTerm = last?.Term ?? snapshotTerm;
  if (hardState.commit > lastIndex)
    throw new RaftStateError(`committed up to ${hardState.commit}, but the log ends at ${lastIndex}`, {
      reason: 'commitBeyondLog',
    });
  if (config.initial.applied > lastIndex)
    throw new RaftStateError(`applied up to ${config.initial.applied}, but the log ends at ${lastIndex}`, {
      reason: 'appliedBeyondLog',
    });
  const restored = configFromConfState(confState);
  if (restored.config === undefined)
    throw new RaftStateError(`bad configuration: ${restored.refused}`, { reason: 'invalidConfState' });
  const applied = Math.max(config.initial.applied, snapshotIndex);
  const behind = hardState.term < lastTerm;
  if (behind) config.log.warn(`term ${hardState.term} raised to ${lastTerm}, the term of the last entry`);
  return {
    term: behind ? lastTerm : hardState.term,
    // This member cannot have voted in a term that it never recorded.
    vote: behind ? noMemberId : hardState.vote,
    config: restored.config,
    log: {
      entries,
      snapshotIndex,
      snapshotTerm,
      // Applied entries were always committed.
      committed: Math.max(hardState.commit, applied, commitImpliedByConfChange(entries)),
      applied,
      maxCommittedBytes: config.maxCommittedBytes,
    },
  };
}

/**
 * Finds a configuration change that must be committed, whatever the HardState says. A leader accepts a change only
 * after it has applied the previous one, so if the log contains two, the first one is committed. This matters after a
 * crash in the middle of a write: the log may have the second change without the commit index that came with it. A
 * candidate that counted votes using a configuration two changes old could win without overlapping the real quorum.
 *
 * @returns the index of the second-to-last change, or 0
 */
function commitImpliedByConfChange(entries: readonly Entry[]): number {
  let changes = 0;
  for (let i = entries.length - 1; i >= 0; i--) {
    const entry = entries[i];
    if (entry !== undefined && isConfChangeEntry(entry) && ++changes === 2) return entry.Index;
  }
  return 0;
}

/**
 * Truncates the entries after a snapshot at the first one whose term is lower than that of the snapshot or of the
 * previous entry. Such entries are left over from an overwritten log, since terms never decrease in a leader's log.
 */
function dropStaleTail(entries: readonly Entry[], snapshotIndex: number, snapshotTerm: number): readonly Entry[] {
  let index = snapshotIndex;
  let term = snapshotTerm;
  for (const entry of entries) {
    index++;
    if (entry.Index !== index)
      throw new RaftStateError(`entry ${entry.Index} stands where ${index} belongs`, { reason: 'entryOutOfSequence' });
    if (entry.Term < term) return entries.slice(0, index - snapshotIndex - 1);
    term = entry.Term;
  }
  return entries;
}
