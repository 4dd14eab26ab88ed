/**
 * Tracks requests on their way through raft. Each is encoded once, and proposed in one batch with the other requests of
 * its event-loop turn. It can be looked up by id until it is applied or times out.
 */
import { varintSize, writeVarint, writeVarint64 } from '../../base/varint.ts';
import { InternalRaftRequest, RequestHeader } from '../../api/gen/etcdserverpb.ts';
import { Code, errors, type Status } from '../../api/status.ts';
import { IntMap } from '../../base/int-map.ts';
import { Queue } from '../../base/queue.ts';
import { type RaftMachine, type StepResult, StateType } from '../../raft/machine.ts';
import type { AuthInfo, ApplyResult, ProposalCallback, RaftRequest } from '../../api/proposal.ts';
import type { RaftTraceSpans } from './raft-spans.ts';
import type { RequestIdGenerator } from './request-id.ts';

/**
 * Field numbers in InternalRaftRequest of the requests that are proposed in the client's encoding, without re-encoding.
 */
export const raftRequestFieldNumber = { put: 4, deleteRange: 5, txn: 6 } as const;

/** Small entries are encoded into shared buffers of this size, so that a few hundred puts need only one allocation. */
const blockBytes = 64 << 10;
/** Larger entries get their own allocation. */
const blockShareMax = 4 << 10;

/** The tag of `RequestHeader.time`: field 2000, a varint. It takes two bytes. */
const timeTag = 2000 * 8;

const droppedStatus: Status = { code: Code.Unknown, message: 'raft proposal dropped' };

/** One proposal, from submission to completion. */
export class PendingProposal {
  readonly low: number;
  readonly startMs: number;
  /** The callback for the result; undefined once it has been called. */
  completion: ProposalCallback | undefined;
  /**
   * The entry's data. Undefined for configuration changes, whose entry raft builds, and after the
   * entry was applied.
   */
  data: Uint8Array | undefined;
  /** The proposal is valid only while this member is the leader of this term; 0 = no restriction. */
  readonly onlyInTerm: number;
  /**
   * For a request that is proposed in the client's encoding: its field number, and the message if the caller has
   * decoded it.
   */
  readonly field: number;
  message: unknown;
  /** The timestamp in the entry's header. */
  time = 0;

  constructor(
    low: number,
    startMs: number,
    completion: ProposalCallback,
    data: Uint8Array | undefined,
    onlyInTerm: number,
    field: number,
    message: unknown,
  ) {
    this.low = low;
    this.startMs = startMs;
    this.completion = completion;
    this.data = data;
    this.onlyInTerm = onlyInTerm;
    this.field = field;
    this.message = message;
  }
}

export interface ProposalTrackerOptions {
  readonly raft: RaftMachine;
  readonly ids: RequestIdGenerator;
  readonly maxRequestBytes: number;
  /** Proposals that wait for a leader may take this many bytes; default: 64 MiB. */
  readonly waitingBytesMax?: number;
  readonly timeoutMs: number;
  readonly mono: () => number;
  /** The timestamp for a request, Unix seconds; 0 if the time is unknown. */
  readonly time: () => number;
  readonly wake: () => void;
  readonly spans: RaftTraceSpans;
  /** Whether this member still acts as the leader, but may have been deposed. Proposals wait meanwhile. */
  readonly mayBeDeposed?: () => boolean;
  /** The timeout error for a request that began at `startMs`. */
  readonly timeoutStatus: (startMs: number) => Status;
}

export class ProposalTracker {
  readonly #options: ProposalTrackerOptions;
  /**
   * Proposals made while this member is the leader, in log order. An applied entry is matched by the object identity of
   * its data, so most proposals are found without decoding the id.
   */
  readonly #proposedAsLeader = new Queue<PendingProposal>();
  /**
   * All other proposals (forwarded to the leader, or left over from when this member was the leader), by the lower 48
   * bits of their id.
   */
  readonly #byId = new IntMap<PendingProposal>();
  /** All proposals, ordered by start time. A finished proposal stays in the queue until it reaches the head. */
  readonly #byStartTime = new Queue<PendingProposal>();
  /** Proposals not yet passed to raft: collected in this event-loop turn, or waiting for a leader. */
  readonly #notYetProposed = new Queue<PendingProposal>();
  #notYetProposedBytes = 0;
  #block = Buffer.allocUnsafeSlow(blockBytes);
  #blockUsed = 0;
  #stopped = false;
  #pending = 0;
  /** Time of the first proposal since proposals were last passed to raft (`feed`); −1 if there was none. */
  #nowMs = -1;
  failed = 0;

  constructor(options: ProposalTrackerOptions) {
    this.#options = options;
  }

  get pending(): number {
    return this.#pending;
  }

  /**
   * See `MemberFacade.propose`. `onlyInTerm`: the only term in which this member may propose the
   * request; 0 for any.
   */
  propose(request: RaftRequest, auth: AuthInfo | undefined, completion: ProposalCallback, onlyInTerm = 0): void {
    const low = this.#options.ids.nextLow();
    const time = this.#options.time();
    const data = InternalRaftRequest.encode({ ...request, header: this.#makeHeader(low, time, auth) });
    this.#take(data, low, time, onlyInTerm, completion, 0, undefined);
  }

  #makeHeader(low: number, time: number, auth: AuthInfo | undefined): RequestHeader {
    return { ID: this.#options.ids.id(low), username: auth?.username ?? '', authRevision: auth?.revision ?? 0, time };
  }

  /**
   * See `MemberFacade.proposeEncoded`. The entry consists of the request under its field number,
   * then `header` (field 100) with the id and the time.
   */
  proposeEncoded(
    field: number,
    request: Uint8Array,
    auth: AuthInfo | undefined,
    completion: ProposalCallback,
    message?: unknown,
  ): void {
    const low = this.#options.ids.nextLow();
    const time = this.#options.time();
    const header =
      auth === undefined || auth.username === '' ? undefined : RequestHeader.encode(this.#makeHeader(low, time, auth));
    // Two tags of at most two bytes, two lengths of at most five, an id of at most eleven, and a time of at most ten.
    const capacity = request.length + 14 + (header?.length ?? 21);
    const share = capacity <= blockShareMax;
    if (share && this.#blockUsed + capacity > blockBytes) {
      this.#block = Buffer.allocUnsafeSlow(blockBytes);
      this.#blockUsed = 0;
    }
    const out = share ? this.#block : Buffer.allocUnsafeSlow(capacity);
    const start = share ? this.#blockUsed : 0;
    let at = writeVarint(out, start, field * 8 + 2);
    at = writeVarint(out, at, request.length);
    out.set(request, at);
    at += request.length;
    // The tag of field 100, type bytes: 802 as a varint.
    out[at++] = 0xa2;
    out[at++] = 0x06;
    if (header !== undefined) {
      at = writeVarint(out, at, header.length);
      out.set(header, at);
      at += header.length;
    } else {
      const lengthAt = at++;
      out[at++] = 0x08;
      at = writeVarint64(out, at, low % 4294967296, this.#options.ids.high(low));
      if (time > 0) at = writeVarint(out, writeVarint(out, at, timeTag), time);
      out[lengthAt] = at - lengthAt - 1;
    }
    if (share) this.#blockUsed = at;
    this.#take(out.subarray(start, at), low, time, 0, completion, header === undefined ? field : 0, message);
  }

  /**
   * Registers a callback for a configuration change, under the lower 48 bits of its request id. Nothing is proposed
   * here: the caller passes the change to raft itself.
   */
  wait(low: number, completion: ProposalCallback): void {
    if (this.#stopped) {
      completion.complete(errors.stopped, undefined);
      return;
    }
    const proposal = new PendingProposal(low, this.#options.mono(), completion, undefined, 0, 0, undefined);
    this.#byId.set(low, proposal);
    this.#byStartTime.push(proposal);
    this.#pending++;
  }

  /** Whether a local caller is waiting for this id. */
  has(id: bigint): boolean {
    return this.#byId.has(this.#options.ids.lowOf(id));
  }

  /**
   * Removes and returns the proposal for an entry that this member proposed as the leader, matched by the object
   * identity of `data`. Returns undefined for any other entry; look that up by its id with `claim`.
   */
  claimLed(data: Uint8Array): PendingProposal | undefined {
    const { head } = this.#proposedAsLeader;
    if (head === undefined || head.data !== data) return undefined;
    this.#proposedAsLeader.shift();
    return head;
  }

  /**
   * Removes and returns the completion of an applied request; undefined if another member proposed
   * it or it has timed out.
   */
  claim(id: bigint): ProposalCallback | undefined {
    if (this.#byId.size === 0) return undefined;
    const proposal = this.#byId.get(this.#options.ids.lowOf(id));
    if (proposal === undefined) return undefined;
    this.#byId.delete(proposal.low);
    return this.take(proposal);
  }

  /** Detaches and returns a proposal's callback, which the caller must then call; undefined if it was already taken. */
  take(proposal: PendingProposal): ProposalCallback | undefined {
    const { completion } = proposal;
    if (completion === undefined) return undefined;
    proposal.completion = undefined;
    this.#pending--;
    return completion;
  }

  /** Fails a proposal that will never be applied. */
  abandon(low: number, error: Status): void {
    const proposal = this.#byId.get(low);
    if (proposal !== undefined) this.#fail(proposal, error);
  }

  #fail(proposal: PendingProposal, error: Status): void {
    this.#byId.delete(proposal.low);
    const completion = this.take(proposal);
    if (completion === undefined) return;
    // Free the decoded request now. If the entry is applied after all, it is decoded again from its bytes.
    proposal.message = undefined;
    if (completion.span !== undefined && proposal.data !== undefined) this.#options.spans.dropped(proposal.data);
    this.failed++;
    completion.complete(error, undefined);
  }

  /** Call this when this member loses leadership. The next leader may or may not commit its proposals. */
  leadershipLost(): void {
    for (const proposal of this.#proposedAsLeader.takeAll())
      if (proposal.completion !== undefined) this.#byId.set(proposal.low, proposal);
  }

  /**
   * Passes the proposals of this event-loop turn to raft in one batch. Without a leader they wait until they time out,
   * as in etcd.
   */
  feed(): void {
    this.#nowMs = -1;
    if (this.#notYetProposed.length === 0) return;
    const { raft } = this.#options;
    if (raft.lead === 0n) return;
    const leads = raft.state === StateType.Leader;
    // Hold proposals back while this leader may have been replaced: the new leader would discard the entries, and their
    // callers would wait until the timeout.
    if (leads && this.#options.mayBeDeposed?.() === true) return;
    // Raft would drop them during a leadership transfer, which ends within an election timeout.
    if (raft.isTransferring) return;
    // Allocate the batch once: an array that grows leaves several times its size as garbage.
    const held = new Array<PendingProposal>(this.#notYetProposed.length);
    let count = 0;
    while (this.#notYetProposed.length > 0) {
      const proposal = this.#notYetProposed.shift() as PendingProposal;
      // The proposal timed out before raft received it, and must not take effect later.
      if (proposal.completion === undefined || proposal.data === undefined) continue;
      if (proposal.onlyInTerm !== 0 && !(leads && raft.term === proposal.onlyInTerm)) {
        this.#fail(proposal, errors.notLeader);
        continue;
      }
      held[count++] = proposal;
      const { span } = proposal.completion;
      if (span !== undefined) this.#options.spans.proposed(proposal.data, span);
    }
    this.#notYetProposedBytes = 0;
    if (count === 0) return;
    held.length = count;
    const data = held.map((proposal) => proposal.data as Uint8Array);
    const result = data.length === 1 ? raft.propose(data[0] as Uint8Array) : raft.proposeBatch(data);
    if (result === 'ok') held.forEach((proposal) => this.#proposed(proposal, leads));
    else this.#dropped(held, leads, result);
  }

  #proposed(proposal: PendingProposal, leads: boolean): void {
    if (leads) this.#proposedAsLeader.push(proposal);
    else this.#byId.set(proposal.low, proposal);
  }

  /**
   * Handles a batch of proposals that raft has dropped. Raft accepts or drops a batch as a whole, so they are retried
   * one by one: raft may still have space for some.
   */
  #dropped(held: readonly PendingProposal[], leads: boolean, result: StepResult): void {
    for (const proposal of held) {
      const again = held.length === 1 ? result : this.#options.raft.propose(proposal.data as Uint8Array);
      if (again === 'ok') this.#proposed(proposal, leads);
      else this.#fail(proposal, again === 'dropped' ? droppedStatus : { code: Code.Unknown, message: again });
    }
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs;
  }

  /** Fails the proposals that have timed out. Called on every tick. */
  expire(): void {
    if (this.#options.raft.lead === 0n || this.#options.raft.isTransferring) this.#dropAbandoned();
    const before = this.#options.mono() - this.#options.timeoutMs;
    for (;;) {
      const { head } = this.#byStartTime;
      if (head === undefined || (head.completion !== undefined && head.startMs > before)) return;
      this.#byStartTime.shift();
      if (head.completion !== undefined) this.#fail(head, this.#options.timeoutStatus(head.startMs));
    }
  }

  /** Frees the proposals that wait for a leader although they were cancelled or have timed out. */
  #dropAbandoned(): void {
    const abandoned: PendingProposal[] = [];
    for (const proposal of this.#notYetProposed.takeAll())
      if (proposal.completion === undefined || proposal.completion.cancelled === true) abandoned.push(proposal);
      else this.#notYetProposed.push(proposal);
    // Only now, since a callback may propose again, and must not overtake those that wait.
    for (const proposal of abandoned) {
      this.#fail(proposal, errors.canceled);
      this.#notYetProposedBytes -= proposal.data?.length ?? 0;
      proposal.data = undefined;
    }
  }

  /** Removes finished proposals from the head of the queue, so that it does not grow much beyond the pending ones. */
  #dropSettled(): void {
    for (let n = 0; n < 2; n++) {
      const { head } = this.#byStartTime;
      if (head === undefined || head.completion !== undefined) return;
      this.#byStartTime.shift();
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#notYetProposed.takeAll();
    this.#proposedAsLeader.takeAll();
    for (const proposal of this.#byStartTime.takeAll()) this.#fail(proposal, errors.stopped);
  }

  #take(
    data: Uint8Array,
    low: number,
    time: number,
    onlyInTerm: number,
    completion: ProposalCallback,
    field: number,
    message: unknown,
  ): void {
    if (this.#stopped) {
      completion.complete(errors.stopped, undefined);
      return;
    }
    // Exclude tsetcd's timestamp field from the size, so that the maximum request size is the same as in etcd.
    const { maxRequestBytes, waitingBytesMax = 64 << 20 } = this.#options;
    if (data.length > maxRequestBytes && data.length - timeFieldBytes(time) > maxRequestBytes) {
      completion.complete(errors.requestTooLarge, undefined);
      return;
    }
    if (this.#notYetProposedBytes + data.length > waitingBytesMax) {
      this.failed++;
      completion.complete(errors.tooManyRequestsUnknown, undefined);
      return;
    }
    if (this.#nowMs < 0) this.#nowMs = this.#options.mono();
    const proposal = new PendingProposal(low, this.#nowMs, completion, data, onlyInTerm, field, message);
    proposal.time = time;
    this.#dropSettled();
    this.#byStartTime.push(proposal);
    this.#pending++;
    this.#notYetProposed.push(proposal);
    this.#notYetProposedBytes += data.length;
    this.#options.wake();
  }
}

const timeFieldBytes = (time: number): number => (time > 0 ? varintSize(timeTag) + varintSize(time) : 0);

/** Wraps a function as a `ProposalCallback`. */
export function completionFromCallback(
  fn: (error: Status | undefined, result: ApplyResult | undefined) => void,
): ProposalCallback {
  return { complete: fn };
}
