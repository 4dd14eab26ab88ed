/** Creates and checks messages. */
import { emptyBytes, bytesToLatin1, utf8Bytes } from '../base/bytes.ts';
import { MessageType, noMemberId, type Entry, type MemberId, type Message } from './types.ts';

/**
 * The overhead added to each entry's data size when filling a message or a Ready up to a size limit, in bytes. Without
 * it, a million empty entries would fit. Type, Term, Index and the framing take about this much on the wire.
 */
export const entryOverheadBytes = 16;

/**
 * No real term or index exceeds this: it would take a new term every microsecond for 142 years. Messages with higher
 * values are dropped, so that incrementing a term or index cannot overflow a safe integer.
 */
export const termOrIndexMax = 2 ** 52;

/**
 * The context of a campaign for a leadership transfer. Voters respond to it even if they have recently heard from the
 * leader.
 */
export const leaderTransferContext: Uint8Array = utf8Bytes('CampaignTransfer');
const transferText = bytesToLatin1(leaderTransferContext);

export function isLeaderTransferContext(context: Uint8Array): boolean {
  return context.length === transferText.length && bytesToLatin1(context) === transferText;
}

export function newRaftMessage(type: MessageType, to: MemberId): Message {
  return {
    type,
    to,
    from: noMemberId,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: emptyBytes,
    vote: noMemberId,
    responses: [],
  };
}

/** Whether a message of this type may come from another member. */
export function isPeerMessageType(type: MessageType): boolean {
  return Number.isInteger(type) && type > MessageType.MsgHup && type < MessageType.MsgForgetLeader;
}

/** Messages that a member sends only to itself; they are refused from the network. */
export function isLocalMessage(type: MessageType): boolean {
  switch (type) {
    case MessageType.MsgHup:
    case MessageType.MsgBeat:
    case MessageType.MsgUnreachable:
    case MessageType.MsgSnapStatus:
    case MessageType.MsgCheckQuorum:
    case MessageType.MsgStorageAppend:
    case MessageType.MsgStorageAppendResp:
    case MessageType.MsgStorageApply:
    case MessageType.MsgStorageApplyResp:
      return true;
    default:
      return false;
  }
}

/** Whether a message type is a response. Raft ignores responses from senders outside the current configuration. */
export function isResponseMessage(type: MessageType): boolean {
  switch (type) {
    case MessageType.MsgAppResp:
    case MessageType.MsgVoteResp:
    case MessageType.MsgPreVoteResp:
    case MessageType.MsgHeartbeatResp:
    case MessageType.MsgReadIndexResp:
      return true;
    default:
      return false;
  }
}

/**
 * Requests that a follower forwards to the leader. They have no term, and their sender may not be a
 * member yet.
 */
export function isForwardedMessage(type: MessageType): boolean {
  return type === MessageType.MsgProp || type === MessageType.MsgReadIndex || type === MessageType.MsgTransferLeader;
}

/**
 * Whether all numbers in a message from the network are plausible and its entries are contiguous.
 */
export function isWellFormedMessage(m: Message): boolean {
  if (
    !isValidTermOrIndex(m.term) ||
    !isValidTermOrIndex(m.logTerm) ||
    !isValidTermOrIndex(m.index) ||
    !isValidTermOrIndex(m.commit) ||
    !isValidTermOrIndex(m.rejectHint)
  )
    return false;
  if (m.type === MessageType.MsgApp) return areContiguous(m);
  if (m.type === MessageType.MsgSnap) {
    const meta = m.snapshot?.metadata;
    return (
      meta !== undefined &&
      isValidTermOrIndex(meta.index) &&
      isValidTermOrIndex(meta.term) &&
      meta.index > 0 &&
      meta.term <= m.term
    );
  }
  return true;
}

/** Total payload size of these entries in bytes, as counted against size limits. */
export function entriesPayloadBytes(entries: readonly Entry[]): number {
  let bytes = 0;
  for (let i = 0; i < entries.length; i++) bytes += entries[i]?.Data.length ?? 0;
  return bytes;
}

function isValidTermOrIndex(value: number): boolean {
  return Number.isInteger(value) && value >= 0 && value <= termOrIndexMax;
}

function areContiguous(m: Message): boolean {
  let term = m.logTerm;
  let index = m.index;
  for (const entry of m.entries) {
    index++;
    if (entry.Index !== index || entry.Term < term || entry.Term > m.term || !Number.isInteger(entry.Term))
      return false;
    term = entry.Term;
  }
  return m.logTerm <= m.term;
}

const typeNames: ReadonlyMap<number, string> = new Map(Object.entries(MessageType).map(([name, type]) => [type, name]));

/** The name of a message type for the log. */
export function messageTypeName(type: number): string {
  return typeNames.get(type) ?? String(type);
}
