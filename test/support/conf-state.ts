// Copies, compares and queries raft's ConfState.
import type { ConfState, MemberId } from '../../src/raft/types.ts';

/** Returns a deep copy of `state`. */
export function copyConfState(state: ConfState): ConfState {
  return {
    voters: [...state.voters],
    learners: [...state.learners],
    votersOutgoing: [...state.votersOutgoing],
    learnersNext: [...state.learnersNext],
    autoLeave: state.autoLeave,
  };
}

/** Whether `a` and `b` have the same members in the same roles, in any order. */
export function equalConfState(a: ConfState, b: ConfState): boolean {
  return (
    a.autoLeave === b.autoLeave &&
    sameIds(a.voters, b.voters) &&
    sameIds(a.learners, b.learners) &&
    sameIds(a.votersOutgoing, b.votersOutgoing) &&
    sameIds(a.learnersNext, b.learnersNext)
  );
}

/** Whether `id` is a voter in the incoming or outgoing half of a joint configuration. */
export function isVoterIn(state: ConfState, id: MemberId): boolean {
  return state.voters.includes(id) || state.votersOutgoing.includes(id);
}

/** Whether `id` has any role in the configuration. */
export function isMemberIn(state: ConfState, id: MemberId): boolean {
  return isVoterIn(state, id) || state.learners.includes(id) || state.learnersNext.includes(id);
}

function sameIds(a: readonly MemberId[], b: readonly MemberId[]): boolean {
  const left = new Set(a);
  const right = new Set(b);
  if (left.size !== right.size) return false;
  for (const id of left) if (!right.has(id)) return false;
  return true;
}
