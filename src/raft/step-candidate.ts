/** Handles messages of the current term in a candidate or pre-candidate. */
import { countVote } from './election.ts';
import { StateType, type StepResult } from './machine.ts';
import type { Raft } from './raft.ts';
import { stepFollower } from './step-follower.ts';
import { MessageType, type Message } from './types.ts';

export function stepCandidate(r: Raft, m: Message): StepResult {
  switch (m.type) {
    case MessageType.MsgApp:
    case MessageType.MsgHeartbeat:
    case MessageType.MsgSnap:
      // Another member has won this term.
      r.becomeFollower(r.term, m.from);
      return stepFollower(r, m);
    case MessageType.MsgVoteResp:
      if (r.state !== StateType.Candidate) return 'dropped';
      countVote(r, m.from, !m.reject);
      return 'ok';
    case MessageType.MsgPreVoteResp:
      // A granted pre-vote counts only if it is for the term that this member is currently campaigning for.
      if (r.state !== StateType.PreCandidate || (!m.reject && m.term !== r.term + 1)) return 'dropped';
      countVote(r, m.from, !m.reject);
      return 'ok';
    default:
      // Drop all other messages, including proposals and reads, since there is no leader to forward them to.
      return 'dropped';
  }
}
