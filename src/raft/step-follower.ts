/** Handles messages of the current term in a follower or learner. */
import { startCampaign } from './election.ts';
import type { StepResult } from './machine.ts';
import type { Raft } from './raft.ts';
import { handleAppendEntries, handleHeartbeat, handleSnapshotMessage } from './replication.ts';
import { MessageType, noMemberId, type Message } from './types.ts';

export function stepFollower(r: Raft, m: Message): StepResult {
  switch (m.type) {
    case MessageType.MsgApp:
      recordLeaderContact(r, m);
      handleAppendEntries(r, m);
      return 'ok';
    case MessageType.MsgHeartbeat:
      recordLeaderContact(r, m);
      return handleHeartbeat(r, m);
    case MessageType.MsgSnap:
      recordLeaderContact(r, m);
      handleSnapshotMessage(r, m);
      return 'ok';
    case MessageType.MsgProp:
    case MessageType.MsgReadIndex:
    case MessageType.MsgTransferLeader:
      return forwardToLeader(r, m);
    case MessageType.MsgReadIndexResp: {
      const request = m.entries[0];
      if (m.entries.length !== 1 || request === undefined) return 'dropped';
      r.readStates.push({ index: m.index, context: request.Data });
      return 'ok';
    }
    case MessageType.MsgTimeoutNow:
      r.config.log.info(
        `${r.name} [term ${r.term}] received MsgTimeoutNow from ${m.from.toString(16)} and starts an election to get leadership.`,
      );
      startCampaign(r, 'transfer');
      return 'ok';
    default:
      return 'dropped';
  }
}

function recordLeaderContact(r: Raft, m: Message): void {
  r.electionElapsed = 0;
  r.lead = m.from;
}

/**
 * Forwards a request to the leader, with this member as the sender. A proposal may return to its original sender if
 * that member has become the leader meanwhile. It cannot circulate forever, since each further hop leads to the leader
 * of a later term: a former leader learns of another leader only in a later term.
 */
function forwardToLeader(r: Raft, m: Message): StepResult {
  if (r.lead === noMemberId) return 'dropped';
  if (m.type === MessageType.MsgProp) r.send({ ...m, from: r.id, to: r.lead });
  else if (r.lead === m.from) return 'dropped';
  else r.send({ ...m, to: r.lead });
  return 'ok';
}
