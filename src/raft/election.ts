/** Elections: requests votes, and counts them. */
import { isConfChangeEntry } from './confchange/codec.ts';
import { StateType } from './machine.ts';
import { newRaftMessage, leaderTransferContext, messageTypeName } from './message.ts';
import type { Raft } from './raft.ts';
import { MessageType, noMemberId } from './types.ts';

/**
 * `transfer`: the leader requested the campaign (a leadership transfer), so there is no pre-vote, and voters respond
 * even if they have recently heard from the leader.
 */
export type CampaignKind = 'pre-vote' | 'election' | 'transfer';

/** Batch size, in bytes, for scanning committed entries for configuration changes. */
const scanBytes = 1 << 20;

export function campaignIfDue(r: Raft): void {
  if (r.electionElapsed < r.randomizedElectionTicks) return;
  // A learner cannot campaign, but must not report a leader that it no longer hears.
  if (r.tracker.get(r.id)?.isLearner === true) r.lead = noMemberId;
  if (!r.isPromotable) return;
  r.electionElapsed = 0;
  r.campaign();
}

export function startCampaign(r: Raft, kind: CampaignKind): void {
  if (r.state === StateType.Leader) return;
  if (!r.isPromotable) {
    r.config.log.warn(`${r.name} is unpromotable and can not campaign`);
    return;
  }
  if (hasUnappliedConfChange(r)) {
    // A leadership transfer to a new voter often arrives together with the commit of the change that made it a voter.
    // Campaign once that change is applied.
    if (kind === 'transfer') r.campaignWhenApplied = true;
    else
      r.config.log.warn(
        `${r.name} cannot campaign at term ${r.term} since there are still pending configuration changes to apply`,
      );
    return;
  }
  r.config.log.info(`${r.name} is starting a new election at term ${r.term}`);
  if (kind === 'pre-vote') requestPreVotes(r);
  else requestVotes(r, kind);
}

/** Counts a vote. */
export function countVote(r: Raft, from: bigint, granted: boolean): void {
  r.tracker.recordVote(from, granted);
  const kind = r.state === StateType.PreCandidate ? 'MsgPreVoteResp' : 'MsgVoteResp';
  r.config.log.info(
    `${r.name} received ${kind}${granted ? '' : ' rejection'} from ${from.toString(16)} at term ${r.term}`,
  );
  const { granted: yes, refused: no } = r.tracker.votes();
  r.config.log.info(`${r.name} has received ${yes} ${kind} votes and ${no} vote rejections`);
  switch (r.tracker.voteResult()) {
    case 'won':
      if (r.state === StateType.PreCandidate) requestVotes(r, 'election');
      else r.becomeLeader();
      break;
    case 'lost':
      // A lost pre-vote does not change the term.
      r.becomeFollower(r.term, 0n);
      break;
    case 'pending':
  }
}

function requestPreVotes(r: Raft): void {
  r.becomePreCandidate();
  // This member's own pre-vote changes no durable state, so it counts immediately.
  countVote(r, r.id, true);
  if (r.state === StateType.PreCandidate) sendVoteRequests(r, MessageType.MsgPreVote, r.term + 1, 'pre-vote');
}

function requestVotes(r: Raft, kind: CampaignKind): void {
  r.becomeCandidate();
  sendVoteRequests(r, MessageType.MsgVote, r.term, kind);
}

function sendVoteRequests(r: Raft, type: number, term: number, kind: CampaignKind): void {
  for (const member of r.tracker.members) {
    if (member.id === r.id || !r.tracker.isVoter(member.id)) continue;
    const m = newRaftMessage(type, member.id);
    m.term = term;
    m.index = r.log.lastIndex;
    m.logTerm = r.log.lastTerm;
    r.config.log.info(
      `${r.name} ${r.logEnd} sent ${messageTypeName(type)} request to ${member.id.toString(16)} at term ${r.term}`,
    );
    if (kind === 'transfer') m.context = leaderTransferContext;
    // Send vote requests only when this member's own vote is durable. Otherwise the others could
    // elect it, and after a crash it could vote for another member in the same term.
    if (type === MessageType.MsgVote) r.sendAfterAppend(m);
    else r.send(m);
  }
}

/**
 * Whether a committed configuration change is not applied yet. Such a change may remove this member from the voters, or
 * change which members must be asked for votes.
 */
function hasUnappliedConfChange(r: Raft): boolean {
  for (let next = Math.max(r.log.applied + 1, r.log.firstIndex); next <= r.log.committed;) {
    const entries = r.log.slice(next, r.log.committed + 1, scanBytes);
    if (entries.some(isConfChangeEntry)) return true;
    if (entries.length === 0) return false;
    next += entries.length;
  }
  return false;
}
