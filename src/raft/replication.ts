/** Replication: the leader sends entries to each member, and a follower adds them to its log. */
import type { StepResult } from './machine.ts';
import { entriesPayloadBytes, newRaftMessage } from './message.ts';
import type { Raft } from './raft.ts';
import type { Progress } from './tracker/progress.ts';
import { MessageType, type Entry, type Message } from './types.ts';

// --- leader --------------------------------------------------------------------------------------

/**
 * Maximum number of bytes of entries in a message to a member in the probe state. A member that was down rejects the
 * first probe, unless its log happens to end at that index; a megabyte would then be encoded, sent and decoded for
 * nothing.
 */
const probeBytesMax = 64 * 1024;

/**
 * Sends the new entries to all members: one message to a member in the probe state, and as many as
 * allowed to the others.
 */
export function broadcastAppend(r: Raft): void {
  const members = r.tracker.members;
  if (members.length === 1) return;
  for (const member of members) {
    if (member.id === r.id || !sendAppendTo(r, member, true)) continue;
    while (sendAppendTo(r, member, false));
  }
}

/** Sends the new commit index to each member whose own commit index it would raise. */
export function broadcastCommit(r: Raft): void {
  const members = r.tracker.members;
  if (members.length === 1) return;
  for (const member of members)
    if (member.id !== r.id) sendAppendTo(r, member, member.canRaiseCommit(r.announceableCommit));
}

/**
 * Sends the next entries to a member, or the snapshot when they are no longer in the log.
 *
 * @param evenEmpty  send a message even without entries, for the commit index or as a probe.
 * @returns whether something was sent.
 */
export function sendAppendTo(r: Raft, to: Progress, evenEmpty: boolean): boolean {
  if (to.isPaused) return false;
  const logTerm = r.log.termAt(to.next - 1);
  if (logTerm === undefined) return sendSnapshotTo(r, to);
  const { maxSizePerMsgBytes } = r.config;
  const bytesMax = to.state === 'probe' ? Math.min(probeBytesMax, maxSizePerMsgBytes) : maxSizePerMsgBytes;
  let entries: Entry[] = to.hasRoom ? r.log.slice(to.next, r.log.lastIndex + 1, bytesMax) : [];
  if (entries.length === 0 && !evenEmpty) return false;
  // A probe is repeated after every heartbeat. On a slow link, copies of a large entry would pile up before the first
  // has arrived.
  if (to.state === 'probe' && entriesPayloadBytes(entries) > probeBytesMax) entries = [];
  const m = newRaftMessage(MessageType.MsgApp, to.id);
  m.index = to.next - 1;
  m.logTerm = logTerm;
  m.entries = entries;
  m.commit = r.announceableCommit;
  if (otherVoterMayGetAhead(r)) r.sendAfterAppend(m);
  else r.send(m);
  to.sent(entries.length, entriesPayloadBytes(entries));
  to.sentCommit = m.commit;
  return true;
}

/**
 * Whether the leader must sync entries to its own WAL before it sends them. This applies with two voters, while an
 * unapplied entry in the leader's log might remove the other voter. After an entry of the current term is applied, no
 * such entry remains.
 *
 * If the leader sent first and then crashed, the other voter could have the longer log. Once removed, that voter could
 * not win an election, and would not vote for this member's shorter log, so no leader could be elected.
 */
function otherVoterMayGetAhead(r: Raft): boolean {
  return r.tracker.hasTwoVoters && r.log.termAt(r.log.applied) !== r.term;
}

function sendSnapshotTo(r: Raft, to: Progress): boolean {
  // Do not send a snapshot to a member that does not answer.
  if (!to.recentActive) return false;
  const snapshot = r.snapshotSource?.();
  const meta = snapshot?.metadata;
  // There is no snapshot, or our log does not continue from its index: retry later.
  if (snapshot === undefined || meta === undefined || meta.index + 1 < r.log.firstIndex || meta.index > r.log.committed)
    return false;
  to.becomeSnapshot(meta.index);
  const m = newRaftMessage(MessageType.MsgSnap, to.id);
  m.snapshot = snapshot;
  r.send(m);
  r.config.log.info(
    `${r.name} sends a snapshot at index ${meta.index} to ${to.id.toString(16)}, its log begins at ${r.log.firstIndex}`,
  );
  return true;
}

export function broadcastHeartbeat(r: Raft): void {
  const context = r.reads.context();
  for (const member of r.tracker.members) {
    if (member.id === r.id) continue;
    const m = newRaftMessage(MessageType.MsgHeartbeat, member.id);
    // Limit the commit index to the acknowledged entries. After them, the member's log may still
    // differ from ours.
    m.commit = Math.min(member.match, r.announceableCommit);
    if (m.commit > member.sentCommit) member.sentCommit = m.commit;
    if (context !== undefined) m.context = context;
    r.send(m);
  }
}

/**
 * Raises the commit index to the highest index that a quorum has. Only entries of the current term
 * are committed by counting (thesis §3.6.2).
 */
export function maybeAdvanceCommit(r: Raft): boolean {
  const index = r.tracker.committedIndex();
  if (index <= r.log.committed || r.log.termAt(index) !== r.term) return false;
  if (r.heldChange === 0) r.heldChange = r.log.firstChange(r.log.committed + 1, index);
  r.log.commitTo(index);
  return true;
}

// --- follower ------------------------------------------------------------------------------------

export function handleAppendEntries(r: Raft, m: Message): void {
  const answer = newRaftMessage(MessageType.MsgAppResp, m.from);
  if (m.index < r.log.committed) {
    // The message is stale: our committed entries already match those of every leader.
    answer.index = r.log.committed;
  } else if (r.log.matches(m.index, m.logTerm)) {
    // All these entries come after the commit index, so no committed entry is replaced.
    r.log.merge(m.entries);
    answer.index = m.index + m.entries.length;
    const commit = Math.min(m.commit, answer.index);
    const isNotice = m.entries.length === 0 && commit > r.log.committed;
    r.log.commitTo(commit);
    if (isNotice && answer.index === r.notifiedIndex && r.config.quietCommits === true) return;
    r.notifiedIndex = answer.index;
  } else {
    // Include a hint that lets the leader skip back a whole term at a time when it searches for the last matching
    // entry.
    const hint = r.log.lastWithTermUpTo(m.index, m.logTerm);
    answer.index = m.index;
    answer.reject = true;
    answer.rejectHint = hint.index;
    answer.logTerm = hint.term;
  }
  r.sendAfterAppend(answer);
}

export function handleHeartbeat(r: Raft, m: Message): StepResult {
  // A heartbeat's commit index never exceeds what this member has acknowledged to the leader (see
  // `broadcastHeartbeat`). So if it is beyond the end of our log, the log has lost entries. The same check is not valid
  // for a MsgApp, whose commit index may legitimately be higher.
  if (m.commit > r.log.lastIndex) {
    r.config.log.warn(
      `${r.name} has lost entries: ${m.from.toString(16)} reports commit index ${m.commit}, but the log ends at ${r.log.lastIndex}`,
    );
    return 'log-lost';
  }
  r.log.commitTo(m.commit);
  const answer = newRaftMessage(MessageType.MsgHeartbeatResp, m.from);
  answer.context = m.context;
  r.send(answer);
  return 'ok';
}

export function handleSnapshotMessage(r: Raft, m: Message): void {
  const meta = m.snapshot?.metadata;
  if (m.snapshot === undefined || meta === undefined) return;
  const taken = r.restoreSnapshot(m.snapshot, meta.index, meta.term);
  const did = taken ? 'restored' : 'ignored';
  r.config.log.info(
    `${r.name} [commit: ${r.log.committed}] ${did} snapshot [index: ${meta.index}, term: ${meta.term}]`,
  );
  const answer = newRaftMessage(MessageType.MsgAppResp, m.from);
  answer.index = taken ? r.log.lastIndex : r.log.committed;
  r.sendAfterAppend(answer);
}
