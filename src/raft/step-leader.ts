/** Handles messages of the current term in the leader. */
import { emptyBytes } from '../base/bytes.ts';
import { decodeConfChangeEntry, isConfChangeEntry } from './confchange/codec.ts';
import { applyChangeToConfig } from './confchange/changer.ts';
import type { StepResult } from './machine.ts';
import { newRaftMessage } from './message.ts';
import type { Raft } from './raft.ts';
import { pendingReadIndexMax, type ReadIndexResult, type ReadIndexRequest } from './read-only.ts';
import { broadcastAppend, broadcastHeartbeat, maybeAdvanceCommit, sendAppendTo } from './replication.ts';
import type { Progress } from './tracker/progress.ts';
import { EntryType, MessageType, noMemberId, type ConfChangeV2, type Entry, type Message } from './types.ts';

export function stepLeader(r: Raft, m: Message): StepResult {
  if (m.type === MessageType.MsgProp) return proposeEntries(r, m.entries);
  if (m.type === MessageType.MsgReadIndex) {
    const request = m.entries[0];
    if (m.entries.length !== 1 || request === undefined) return 'dropped';
    return handleReadIndex(r, { from: m.from === noMemberId ? r.id : m.from, context: request.Data });
  }
  const member = r.tracker.get(m.from);
  if (member === undefined) return 'dropped';
  switch (m.type) {
    case MessageType.MsgAppResp:
      member.recentActive = true;
      return m.reject ? handleAppendReject(r, member, m) : handleAppendAck(r, member, m);
    case MessageType.MsgHeartbeatResp:
      handleHeartbeatResponse(r, member, m);
      return 'ok';
    case MessageType.MsgTransferLeader:
      return startTransfer(r, member);
    default:
      // A MsgApp, MsgHeartbeat or MsgSnap would mean that there is a second leader in this term,
      // which is impossible. Late votes need no response.
      return 'dropped';
  }
}

// --- proposals -----------------------------------------------------------------------------------

/** @param proposed  only type and data are used; they are copied to entries of our log */
export function proposeEntries(r: Raft, proposed: readonly Entry[]): StepResult {
  if (proposed.length === 0 || !proposed.every((entry) => isKnownType(entry.Type)) || !mayPropose(r)) return 'dropped';
  for (const entry of proposed) {
    if (isConfChangeEntry(entry)) pushConfChange(r, entry);
    else r.log.push(entry.Type, r.term, entry.Data);
  }
  broadcastAppend(r);
  return 'ok';
}

/** Adds normal entries that were proposed on this member. */
export function proposeLocalData(r: Raft, data: readonly Uint8Array[]): StepResult {
  if (data.length === 0 || !mayPropose(r)) return 'dropped';
  for (let i = 0; i < data.length; i++) r.log.push(EntryType.EntryNormal, r.term, data[i] ?? emptyBytes);
  broadcastAppend(r);
  return 'ok';
}

function mayPropose(r: Raft): boolean {
  return !r.isLeaving && r.leadTransferee === noMemberId;
}

/**
 * Appends a proposed configuration change to the log. If the change is not allowed now, appends an empty entry instead,
 * so that the indexes of later entries stay the same.
 */
function pushConfChange(r: Raft, entry: Entry): void {
  const change = decodeConfChangeEntry(entry);
  const refused = change === undefined ? 'it cannot be read' : confChangeRefusal(r, change);
  if (refused === undefined) {
    r.pendingConfIndex = r.log.lastIndex + 1;
    r.log.push(entry.Type, r.term, entry.Data);
    return;
  }
  r.config.log.info(`${r.name} refused a configuration change: ${refused}`);
  r.log.push(EntryType.EntryNormal, r.term, emptyBytes);
}

function confChangeRefusal(r: Raft, change: ConfChangeV2): string | undefined {
  if (r.pendingConfIndex > r.log.applied)
    return `the change at index ${r.pendingConfIndex} may still be pending; the applied index is ${r.log.applied}`;
  // Validate the change against the current configuration. No other change is pending, so the configuration will be the
  // same when this change is applied.
  return applyChangeToConfig(r.tracker.config, change).refused;
}

function isKnownType(type: number): boolean {
  return type === EntryType.EntryNormal || type === EntryType.EntryConfChange || type === EntryType.EntryConfChangeV2;
}

/**
 * Proposes to leave an auto-leave joint configuration, once the change that entered it is applied. If the proposal is
 * dropped, it is retried after the next apply.
 */
export function leaveJointIfDue(r: Raft): void {
  if (!r.isLeader() || !r.tracker.config.autoLeave || r.log.applied < r.pendingConfIndex) return;
  // Leaving the joint configuration is an empty ConfChangeV2, which encodes to zero bytes.
  proposeEntries(r, [{ Type: EntryType.EntryConfChangeV2, Term: 0, Index: 0, Data: emptyBytes }]);
}

// --- responses to MsgApp -------------------------------------------------------------------------

function handleAppendReject(r: Raft, member: Progress, m: Message): StepResult {
  // The follower's hint already skips its entries whose term is too high. Now also skip our own entries with a term
  // above the hint's. Finding the last matching entry then takes at most one round trip per term.
  const hint = m.logTerm > 0 ? r.log.lastWithTermUpTo(m.rejectHint, m.logTerm).index : m.rejectHint;
  if (!member.rejected(m.index, hint)) return 'ok';
  if (member.state === 'replicate') member.becomeProbe();
  sendAppendTo(r, member, true);
  return 'ok';
}

function handleAppendAck(r: Raft, member: Progress, m: Message): StepResult {
  // A follower cannot have entries that we never sent.
  if (m.index > r.log.lastIndex) return 'dropped';
  // A response to a probe ends the probe state even if it acknowledges no new entries.
  const answersProbe = member.state === 'probe' && member.match === m.index;
  if (!member.acknowledged(m.index) && !answersProbe) return 'ok';
  if (member.state === 'probe') member.becomeReplicate();
  else if (member.state === 'replicate') member.inflights.freeUpTo(m.index);
  // In the snapshot state, any acknowledgement lets replication resume, provided that our log still has the entries
  // after the acknowledged index. It does not matter whether it acknowledges this snapshot, another one, or entries.
  else if (member.match + 1 >= r.log.firstIndex) member.becomeReplicate();
  if (maybeAdvanceCommit(r)) r.onCommitAdvanced();
  else if (member.canRaiseCommit(r.announceableCommit)) sendAppendTo(r, member, true);
  // The acknowledgement has freed slots in the inflight window, so send more.
  while (sendAppendTo(r, member, false));
  if (member.id === r.leadTransferee && member.match === r.log.lastIndex) {
    r.config.log.info(`${r.name} sent MsgTimeoutNow to ${member.id.toString(16)} after received MsgAppResp`);
    sendTimeoutNow(r, member);
  }
  if (r.isLeaving) handOffLeadership(r);
  return 'ok';
}

function handleHeartbeatResponse(r: Raft, member: Progress, m: Message): void {
  member.recentActive = true;
  member.paused = false;
  // Send a MsgApp even if it is empty: all in-flight messages may have been lost, and the response reveals that. A
  // member in the probe state also needs one, since it gets more entries only after it has responded to a probe.
  if (member.match < r.log.lastIndex || member.state === 'probe') sendAppendTo(r, member, true);
  if (m.context.length > 0 && r.reads.answered(member.id, m.context)) releaseConfirmedReads(r);
}

// --- reads ---------------------------------------------------------------------------------------

export function handleReadIndex(r: Raft, request: ReadIndexRequest): StepResult {
  if (!r.hasCommittedInTerm) {
    if (r.earlyReads.length >= pendingReadIndexMax) return 'dropped';
    r.earlyReads.push(request);
    return 'ok';
  }
  // If this leader and the requester together are a quorum, respond without a heartbeat round. The requester drops a
  // response from an older term than its own. So by accepting the response, it confirms this leadership just as a
  // heartbeat response would.
  if (r.tracker.isQuorum(r.id, request.from)) {
    respondToReadIndex(r, { from: request.from, context: request.context, index: r.log.committed });
    return 'ok';
  }
  if (!r.reads.add(request, r.log.committed)) return 'dropped';
  broadcastHeartbeat(r);
  return 'ok';
}

/** Answers the confirmed reads, and starts those that waited for the first commit of the term. */
export function releaseConfirmedReads(r: Raft): void {
  if (r.earlyReads.length > 0 && r.hasCommittedInTerm) {
    const early = r.earlyReads;
    r.earlyReads = [];
    for (const request of early) handleReadIndex(r, request);
  }
  if (r.reads.size === 0) return;
  const confirmed = r.tracker.quorumIndex((member) => r.reads.ackedSequence(member.id, r.id));
  for (const read of r.reads.confirm(confirmed)) respondToReadIndex(r, read);
}

function respondToReadIndex(r: Raft, read: ReadIndexResult): void {
  if (read.from === r.id) {
    r.readStates.push({ index: read.index, context: read.context });
    return;
  }
  const m = newRaftMessage(MessageType.MsgReadIndexResp, read.from);
  m.index = read.index;
  m.entries = [{ Type: EntryType.EntryNormal, Term: 0, Index: 0, Data: read.context }];
  r.send(m);
}

// --- leadership ----------------------------------------------------------------------------------

/**
 * CheckQuorum: steps down if no quorum has responded since the last check. Unlike etcd's leader, it also asks a voter
 * to campaign (MsgTimeoutNow). The followers may still be receiving this leader's messages, and would otherwise wait
 * one or two election timeouts before electing a new leader. A late or lost MsgTimeoutNow does no harm, since it is
 * valid only in this term.
 */
export function stepDownIfQuorumInactive(r: Raft): void {
  const active = r.tracker.isQuorumActive();
  for (const member of r.tracker.members) if (member.id !== r.id) member.recentActive = false;
  if (active) return;
  r.config.log.warn(`${r.name} stepped down to follower since quorum is not active`);
  const heir = mostUpToDateVoter(r);
  if (heir !== undefined) sendTimeoutNow(r, heir);
  r.becomeFollower(r.term, noMemberId);
}

/** The voter with the longest known log, which the others are most likely to elect. */
function mostUpToDateVoter(r: Raft): Progress | undefined {
  let heir: Progress | undefined;
  for (const member of r.tracker.members) {
    if (member.id === r.id || !r.tracker.isVoter(member.id)) continue;
    if (heir === undefined || member.match > heir.match) heir = member;
  }
  return heir;
}

/**
 * For a leader that is no longer a voter: steps down when a voter has the whole log, and asks that
 * voter to campaign. If it stepped down earlier, its longer log could make it refuse every
 * candidate, although it cannot win an election itself.
 */
export function handOffLeadership(r: Raft): void {
  const heir = r.tracker.members.find(
    (m) => m.id !== r.id && r.tracker.config.voters.has(m.id) && m.match === r.log.lastIndex,
  );
  if (heir === undefined) return;
  sendTimeoutNow(r, heir);
  r.becomeFollower(r.term, noMemberId);
}

function startTransfer(r: Raft, to: Progress): StepResult {
  if (to.id === r.id || !r.tracker.isVoter(to.id)) return 'dropped';
  const name = to.id.toString(16);
  if (r.leadTransferee === to.id) {
    r.config.log.info(
      `${r.name} [term ${r.term}] transfer leadership to ${name} is in progress, ignores request to same node ${name}`,
    );
    return 'ok';
  }
  // A new request replaces an earlier one. The transfer should be done within an election timeout
  // from now.
  if (r.leadTransferee !== noMemberId) {
    r.config.log.info(
      `${r.name} [term ${r.term}] abort previous transferring leadership to ${r.leadTransferee.toString(16)}`,
    );
  }
  r.config.log.info(`${r.name} [term ${r.term}] starts to transfer leadership to ${name}`);
  r.electionElapsed = 0;
  r.leadTransferee = to.id;
  if (to.match === r.log.lastIndex) {
    sendTimeoutNow(r, to);
    r.config.log.info(`${r.name} sends MsgTimeoutNow to ${name} immediately as ${name} already has up-to-date log`);
  } else sendAppendTo(r, to, true);
  return 'ok';
}

function sendTimeoutNow(r: Raft, to: Progress): void {
  r.send(newRaftMessage(MessageType.MsgTimeoutNow, to.id));
}
