/**
 * Decides the order in which raft's outputs are processed; no other code does. A Ready goes through these steps, under
 * the rules D-1 … D-9 of docs/internals/rules.md:
 *
 *   propose, step, tick ─▶ raft ─▶ Ready
 *     1. Messages are sent at once: the leader sends its MsgApp before its own sync (D-2).
 *     2. A received snapshot is saved: file, WAL record, hard state (D-8). An outdated snapshot never
 *        gets here (D-9).
 *     3. Entries and hard state are written to the WAL. Several Readys may be in progress; they finish in
 *        order.
 *     4. When they are durable, `appendDone` is called, since the leader counts its own entries only now
 *        (D-2). Then the messages that acknowledge them are sent (D-1).
 *     5. Committed entries, which raft returns only when they are also durable locally (D-3), are queued
 *        and applied in time slices. The consistent index advances with each entry (D-4), and the caller
 *        gets its response after that (D-5).
 *     6. Periodically, this member takes its own snapshot: backend commit, file, commit index,
 *        WAL record, release of old segments (D-7).
 *
 * After a restart, entries up to the backend's consistent index are not applied again (D-6).
 *
 * One turn of the event loop handles everything that arrived since the last one, so that requests which arrive together
 * share one write and one sync.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { failpoint, areFailpointsEnabled, failpointWithCallback } from '../../base/failpoint.ts';
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import { type RaftMachine, type ReadState, type Ready, type SoftState, StateType } from '../../raft/machine.ts';
import {
  type Entry,
  EntryType,
  type HardState,
  type MemberId,
  type Message,
  MessageType,
  noMemberId,
  type Snapshot,
} from '../../raft/types.ts';
import type { Backend, BackendView } from '../../store/backend.ts';
import { ApplyBacklog } from './apply-backlog.ts';
import type { DurableRaftLog, RaftSnapshotFiles } from './raft-storage.ts';
import { CatchUpLogRetention } from './log-retention.ts';
import { WalCatchUpSender } from './wal-catch-up-sender.ts';
import { ForwardedProposalQueue } from './forwarded-proposals.ts';
import type { PeerTransport, SnapshotTransferSource } from './peer-transport.ts';
import { type PendingWrite, PendingWrites } from './pending-writes.ts';
import type { RaftTraceSpans } from './raft-spans.ts';
import { RowRepairPendingError } from '../mvcc/errors.ts';

/**
 * Maximum time spent applying entries in one event-loop turn, ms. A leader whose event loop is blocked for longer could
 * lose its leadership.
 */
const applySliceMs = 5;
/** Number of entries applied between clock checks within a time slice. */
const applyClockEvery = 8;
/** Delay before retrying an entry that needs corrupt rows which are still being repaired from another member, ms. */
const awaitedRowPauseMs = 4;
/**
 * Maximum number of peer messages that wait for the next turn. Further ones are dropped, which raft
 * tolerates like a lossy network.
 */
const inboxMax = 4096;
/** A candidate waits at most this many additional election timeouts for voters whose disks are as slow as its own. */
const voteGraceElectionsMax = 3;
/**
 * The in-memory raft log is compacted after this many applied entries, after `logCompactBytes` bytes of them, and with
 * each raft snapshot. Each compaction copies the entries that remain.
 */
const logCompactEntriesDefault = 100;
const logCompactBytes = 4 * 1024 * 1024;
/**
 * Compacting the in-memory log copies all unapplied entries. To limit that cost, compaction is postponed until it can
 * remove at least one entry per `waitingPerCutEntry` entries copied.
 */
const waitingPerCutEntry = 8;
/**
 * Bytes of applied entries that the in-memory log keeps for slow followers; the second number is
 * for a member without peers. A limit on the number of entries alone would let entries of a
 * megabyte each hold gigabytes.
 */
const retainedLogBytesDefault = 64 * 1024 * 1024;
const retainedLogBytesSingle = 4 * 1024 * 1024;
/**
 * Factor by which the in-memory log's byte limit grows while a database snapshot is sent to a member, since that member
 * will need the entries written after the snapshot. Entries beyond the raised limit are read from the WAL, whose old
 * segments are kept meanwhile, using up to half of the free disk space.
 */
const retainedLogFactorWhileSending = 4;
/**
 * A lagging member gets entries from the WAL instead of a database snapshot if the store is at least `largeStoreBytes`
 * in size, and `storeToLogBytes` times as large as the missing entries. A small snapshot arrives within seconds, and
 * installing it is faster than applying the entries.
 */
const largeStoreBytes = 256 * 1024 * 1024;
const storeToLogBytes = 4;
/**
 * Bytes of applied entries after which a raft snapshot is taken, however few the entries are, since
 * a restart replays everything after the snapshot.
 */
const snapshotEveryBytes = 16 * 1024 * 1024;
/** Maximum number of entries for which `keepsLog` can postpone a raft snapshot, since startup reads all of them. */
const retainedEntriesMax = 1_000_000;

export interface ReadyLoopOptions {
  readonly raft: RaftMachine;
  readonly log: DurableRaftLog;
  readonly snapshots: RaftSnapshotFiles;
  readonly backend: () => Backend;
  readonly transport: PeerTransport;
  readonly clock: Clock;
  readonly spans: RaftTraceSpans;
  readonly logger: Log;
  readonly memberId: MemberId;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly snapshotCount: number;
  readonly snapshotCatchupEntries: number;
  /** Index of the newest raft snapshot on disk. */
  readonly snapshotIndex: number;
  /** Bytes of applied entries kept in memory for slow followers; absent: 64 MiB. */
  readonly retainedLogBytes?: number | undefined;
  /** Number of applied entries between compactions of the in-memory log. Default: 100. */
  readonly logCutEntries?: number | undefined;
  /**
   * Whether lagging members get entries from the WAL rather than a database snapshot. Default: whichever is cheaper.
   */
  readonly prefersLog?: boolean | undefined;
  /**
   * Postpones raft snapshots for as long as it returns true for every applied entry. Used after `cluster rescue`, when
   * the next startup needs to read entries that a snapshot would discard.
   */
  readonly keepsLog?: ((entry: Entry) => boolean) | undefined;
  readonly events: ReadyLoopHooks;
}

/** Calls that the loop makes to the rest of consensus, in the order of raft's outputs. */
export interface ReadyLoopHooks {
  /**
   * Called before the loop asks raft for a Ready: pass everything that was collected in this event-loop turn to raft.
   */
  feed(): void;
  softState(state: SoftState): void;
  readStates(states: readonly ReadState[]): void;
  /** Called when a turn begins to apply entries. */
  beginApplySlice(nowMs: number): void;
  /**
   * Applies one entry; the loop then sets the consistent index and raft's applied index.
   *
   * @returns false if the entry is not finished by `untilMs`: the loop passes the same entry again in a later
   * event-loop turn, before any other
   * @throws RowRepairPendingError if the entry has had no effect yet: the loop passes it again in this case too
   */
  applyNormal(entry: Entry, untilMs: number): boolean;
  applyConfChange(entry: Entry): void;
  /** Called after the consistent index was advanced to this entry, when the client that proposed it can be answered. */
  entryApplied(entry: Entry): void;
  /** Called at the end of a slice, with the index of the last applied entry. */
  appliedTo(index: number): void;
  /**
   * Replaces the backend's content by a received snapshot, reloads everything that was read from
   * it, and then runs `done`.
   */
  installSnapshot(snapshot: Snapshot, done: () => void): void;
  /**
   * Creates this member's own raft snapshot at `index`. The snapshot's data holds the member list, since etcd members
   * read it from there.
   */
  snapshotOf(index: number, term: number): Snapshot;
  heartbeatLate(to: MemberId, lateMs: number): void;
  /** Called when the process was suspended for longer than an election timeout (rule F-15). */
  suspended(ms: number): void;
  /**
   * Called on every tick, with the time for which the current WAL write has been in progress, and the time for which
   * applying has been waiting for the store, ms. Time in which the process was suspended does not count.
   */
  diskWait(walMs: number, storeMs: number): void;
  /**
   * Called instead of `applyConfChange` if the store already contains the effect of this configuration change, because
   * it came with a received snapshot. Only raft's configuration still has to be updated.
   */
  confChangeInStore(entry: Entry): void;
}

export class ReadyLoop {
  readonly #options: ReadyLoopOptions;
  readonly #raft: RaftMachine;
  readonly #clock: Clock;
  #scheduled = false;
  #draining = false;
  #stopped = false;
  #inbox: Message[] = [];
  #droppedMessages = 0;
  readonly #peerProposals: ForwardedProposalQueue;
  readonly #pending = new PendingWrites();
  /** True while a test failpoint pauses the loop: no Ready is processed, and raft gets no ticks. */
  #held = false;
  /**
   * True while a failpoint sleeps before the next entry. `#slept` is set when the sleep has ended, so that the entry
   * does not trigger the failpoint again.
   */
  #applyHeld = false;
  #slept = false;
  /** A partially applied entry. It must be finished before any other. */
  #unfinished: Entry | undefined;
  /**
   * A commit index that is not in the WAL yet. It needs no sync of its own, so it is written with the next batch or
   * snapshot, or at graceful shutdown.
   */
  #lazyHardState: HardState | undefined;
  /** True while a received snapshot is being made durable; raft's next Ready waits. */
  #savingSnapshot = false;

  #applyQueue: (readonly Entry[] | Snapshot)[] = [];
  #applyAt = 0;
  #installing = false;
  /** Whether an entry waits for rows from another member. */
  #applyPaused = false;
  /** Whether applying is paused until the store has written its backlog to disk. The store then calls back. */
  #waiting = false;
  #storeWaitTicks = 0;
  #applied: number;
  #appliedTerm: number;

  #snapshotIndex: number;
  #snapshotRequested = false;
  #savingOwnSnapshot = false;
  #keepsLogAfter: ReadyLoopOptions['keepsLog'];
  #compactedFrom: number;
  /** Total bytes of applied entries: now, at the newest snapshot, and at the last compaction of the in-memory log. */
  #appliedBytes = 0;
  readonly #backlog = new ApplyBacklog();
  #snapshotAtBytes = 0;
  #compactedAtBytes = 0;
  /**
   * Points at which the in-memory log may be compacted, oldest first: an applied index and the value of `#appliedBytes`
   * at that index.
   */
  readonly #cuts: { readonly index: number; readonly bytes: number }[] = [];
  readonly #retention = new CatchUpLogRetention();
  readonly #logSender: WalCatchUpSender;
  /**
   * Members that are being sent a snapshot as a bbolt file rather than store files: etcd members and older releases.
   */
  readonly #rowsSentTo = new Set<MemberId>();
  /** The applied index when this process started. */
  readonly #appliedFrom: number;

  #ticker: Timer | undefined;
  #lastTick: number;
  /** Time of raft's last tick. Raft gets no ticks while a failpoint holds the loop. */
  #raftTick: number;
  /** The remaining time for which this candidate's election timer is paused, ms. */
  #voteGraceMs = 0;
  readonly #heartbeatSent = new Map<MemberId, number>();

  constructor(options: ReadyLoopOptions) {
    this.#options = options;
    this.#raft = options.raft;
    this.#peerProposals = new ForwardedProposalQueue(options.raft, options.electionMs);
    this.#clock = options.clock;
    this.#applied = options.backend().consistentIndex;
    this.#appliedFrom = this.#applied;
    this.#appliedTerm = options.backend().consistentTerm;
    this.#logSender = new WalCatchUpSender(options);
    this.#snapshotIndex = options.snapshotIndex;
    this.#keepsLogAfter = options.keepsLog;
    this.#compactedFrom = this.#applied;
    this.#cuts.push({ index: this.#applied, bytes: 0 });
    this.#lastTick = this.#raftTick = options.clock.mono();
  }

  get applied(): number {
    return this.#applied;
  }

  /** Bytes of entries that are committed, but not applied yet. */
  get unappliedBytes(): number {
    return this.#backlog.bytes(this.#raft.commit);
  }

  /** Whether a failpoint blocks the loop. */
  get held(): boolean {
    return this.#held;
  }

  /** Time of raft's last tick, monotonic ms. */
  get lastTickMs(): number {
    return this.#raftTick;
  }

  /** Number of received snapshots that are being installed: 0 or 1. */
  get installing(): number {
    return this.#installing ? 1 : 0;
  }

  /** Index of the newest raft snapshot on disk. */
  get snapshotIndex(): number {
    return this.#snapshotIndex;
  }

  start(): void {
    this.#lastTick = this.#raftTick = this.#clock.mono();
    this.#ticker = this.#clock.every(this.#options.heartbeatMs, () => this.#tick());
    this.wake();
  }

  /** Stops the loop at once, without waiting for writes in progress. */
  stop(): void {
    if (this.#stopped) return;
    // The caller closes the store next, which must contain only whole entries.
    while (this.#unfinished !== undefined) this.#applyEntry(this.#unfinished, Infinity);
    this.#flushCommit();
    this.#stopped = true;
    this.#ticker?.cancel();
    this.#logSender.stop();
  }

  /** Schedules an iteration of the ready loop. */
  wake(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    this.#clock.defer(() => {
      this.#scheduled = false;
      this.#turn();
    });
  }

  /**
   * Takes a message from another member. The caller has checked that it is addressed to this member
   * and from the same cluster.
   */
  step(message: Message): void {
    if (message.type === MessageType.MsgApp && this.#pending.isFull) return;
    if (this.#inbox.length >= inboxMax) {
      this.#droppedMessages++;
      return;
    }
    this.#inbox.push(message);
    this.wake();
  }

  /** Writes a raft snapshot now, or after the one that is being written. */
  snapshotNow(): void {
    this.#snapshotRequested = this.#savingOwnSnapshot;
    if (!this.#savingOwnSnapshot && !this.#installing) this.#saveOwnSnapshot();
  }

  reportUnreachable(id: MemberId): void {
    this.#raft.reportUnreachable(id);
    this.wake();
  }

  reportActive(id: MemberId): void {
    this.#raft.reportActive(id);
  }

  /** Called when the transport has delivered a MsgSnap, or failed to. */
  reportSnapshot(id: MemberId, ok: boolean): void {
    this.#retention.end(id, { ok, nowMs: this.#clock.mono() });
    // After an etcd member has received a snapshot, propose an empty entry. etcd counts the snapshot's entries as
    // applied only when the next entry arrives, which in an idle cluster would never happen. Until then, a member that
    // was over 5000 entries behind cannot publish its client URLs (`too many requests`), and serves no clients.
    if (this.#rowsSentTo.delete(id) && ok && this.#raft.state === StateType.Leader) this.#raft.propose(emptyBytes);
    this.#raft.reportSnapshot(id, ok);
    this.wake();
  }

  #tick(): void {
    const now = this.#clock.mono();
    const gap = now - this.#lastTick;
    this.#lastTick = now;
    const { electionMs, heartbeatMs, events } = this.#options;
    if (gap > electionMs) events.suspended(gap);
    if (this.#held) return;
    this.#raftTick = now;
    this.#pending.tick();
    if (this.#waiting) this.#storeWaitTicks++;
    if (!this.#pausesElectionTimer()) this.#raft.tick();
    events.diskWait(this.#pending.waitTicks * heartbeatMs, this.#storeWaitTicks * heartbeatMs);
    if (this.#droppedMessages > 0) {
      this.#options.logger.warn('dropped raft messages: too many arrived at once', {
        dropped: this.#droppedMessages,
        max: inboxMax,
      });
      this.#droppedMessages = 0;
    }
    this.#peerProposals.retry(now, true);
    const dropped = this.#peerProposals.takeDropped();
    if (dropped > 0)
      this.#options.logger.warn('dropped proposals forwarded by other members: no leader accepted them', { dropped });
    this.#turn();
  }

  /**
   * Whether this tick is withheld from raft. An election takes two syncs in a row, the candidate's and a voter's, so
   * with slow disks every election would time out. The timer therefore pauses while this member syncs, and for a
   * candidate as long again.
   */
  #pausesElectionTimer(): boolean {
    const { electionMs, heartbeatMs } = this.#options;
    const isSyncing = this.#pending.waitTicks > 1 && this.#raft.lead === noMemberId;
    const graceMs = this.#voteGraceMs + (isSyncing ? heartbeatMs : -heartbeatMs);
    const graceMsMax = this.#raft.state === StateType.Candidate ? voteGraceElectionsMax * electionMs : 0;
    this.#voteGraceMs = Math.max(0, Math.min(graceMs, graceMsMax));
    return isSyncing || this.#voteGraceMs > 0;
  }

  #turn(): void {
    if (this.#stopped) return;
    const inbox = this.#inbox;
    this.#inbox = [];
    for (const message of inbox) {
      if (message.type === MessageType.MsgProp) this.#peerProposals.offer(message, this.#lastTick);
      else if (this.#raft.step(message) === 'log-lost') return this.#handleLostLog(message);
    }
    if (inbox.length > 0) this.#logSender.check();
    this.#peerProposals.retry(this.#lastTick, false);
    this.#options.events.feed();
    this.#drain();
  }

  /**
   * Stops the loop after a message from the leader has shown that this member's log has lost acknowledged entries. The
   * member must not send any further message, especially not a vote.
   */
  #handleLostLog(message: Message): void {
    this.#stopped = true;
    this.#ticker?.cancel();
    this.#options.log.lost(message.commit);
  }

  /** Handles Readys and applies committed entries until none is left, or the time slice has run out. */
  #drain(): void {
    // Applying an entry can run a callback that immediately proposes again. Do not re-enter: that proposal waits for
    // the next event-loop turn.
    if (this.#draining || this.#stopped) return;
    this.#draining = true;
    try {
      const now = this.#clock.mono();
      const deadline = now + applySliceMs;
      this.#options.events.beginApplySlice(now);
      for (;;) {
        while (!this.#savingSnapshot && !this.#held && this.#raft.hasReady()) this.#handle(this.#raft.ready());
        if (!this.#canApply()) break;
        if (!this.#applySome(deadline)) {
          this.wake();
          break;
        }
      }
    } finally {
      this.#draining = false;
    }
  }

  /** Pauses applying entries briefly. The loop still handles raft messages, ticks and WAL writes meanwhile. */
  #pauseApply(): void {
    this.#applyPaused = true;
    this.#clock.after(awaitedRowPauseMs, () => {
      this.#applyPaused = false;
      this.wake();
    });
  }

  /**
   * Whether the next item can be applied. A received snapshot is installed only when it is durable,
   * and the entries after it wait for that.
   */
  #canApply(): boolean {
    const head = this.#applyQueue[0];
    if (head === undefined || this.#installing || this.#applyHeld || this.#applyPaused || this.#stopped) return false;
    return isEntries(head) ? !this.#waitsForStore() : !this.#savingSnapshot;
  }

  /**
   * Backpressure: nothing is applied while the store has too many bytes waiting to be written to disk. Once enough
   * entries are queued here, new requests are rejected.
   */
  #waitsForStore(): boolean {
    const backend = this.#options.backend();
    if (!backend.isBehind) return false;
    if (!this.#waiting) {
      this.#waiting = true;
      backend.onCaughtUp(() => {
        this.#waiting = false;
        this.#storeWaitTicks = 0;
        this.wake();
      });
    }
    return true;
  }

  #handle(rd: Ready): void {
    const { events } = this.#options;
    if (rd.softState !== undefined) events.softState(rd.softState);
    if (rd.readStates.length > 0) events.readStates(rd.readStates);

    // Step 1: send the messages that need not wait for the disk.
    if (rd.messages.length > 0) this.#send(rd.messages);
    if (!areFailpointsEnabled()) return this.#handleDurable(rd);
    // A failpoint that sleeps holds the whole loop, ticks included, as it does in etcd.
    this.#held = true;
    failpointWithCallback('raftBeforeSave', () => {
      this.#held = false;
      if (this.#stopped) return;
      this.#handleDurable(rd);
      this.wake();
    });
  }

  #handleDurable(rd: Ready): void {
    this.#backlog.log(rd.entries);
    const writesNothing = rd.entries.length === 0 && !rd.mustSync && rd.snapshot === undefined;
    const pending: PendingWrite = { token: rd.token, messages: rd.messagesAfterAppend, isDurable: writesNothing };
    this.#pending.add(pending);
    if (rd.snapshot !== undefined) {
      // Step 2 (see the top of this file): save the received snapshot.
      this.#saveReceivedSnapshot(rd, rd.snapshot, pending);
    } else {
      // Step 3: write entries and hard state to the WAL.
      this.#save(rd, pending);
    }
    // Step 5: queue the committed entries for applying, behind any received snapshot that is not installed yet.
    if (rd.committedEntries.length === 0) return;
    if (!this.#options.spans.idle) this.#options.spans.committed(rd.committedEntries, this.#clock.mono());
    this.#applyQueue.push(rd.committedEntries);
  }

  #save(rd: Ready, pending: PendingWrite): void {
    if (pending.isDurable) {
      if (rd.hardState !== undefined) this.#lazyHardState = rd.hardState;
      this.#durable(pending);
      return;
    }
    const hardState = rd.hardState ?? this.#lazyHardState;
    this.#lazyHardState = undefined;
    const { spans } = this.#options;
    const saved = spans.idle ? undefined : spans.saving(rd.entries);
    this.#options.log.save(rd.entries, hardState, rd.mustSync, () => {
      saved?.();
      failpointWithCallback('raftAfterSave', () => {
        this.#durable(pending);
        this.#drain();
      });
    });
  }

  /** Step 4: reports durable Readys to raft in the order in which they were taken. */
  #durable(pending: PendingWrite): void {
    pending.isDurable = true;
    while (!this.#stopped) {
      const first = this.#pending.takeDurable();
      if (first === undefined) return;
      failpoint('raftBeforeAdvance');
      this.#raft.appendDone(first.token);
      if (first.messages.length > 0) this.#send(first.messages);
    }
  }

  /** Writes the commit index that was deferred to the next batch. */
  #flushCommit(): void {
    const hardState = this.#lazyHardState;
    if (hardState === undefined) return;
    this.#lazyHardState = undefined;
    this.#options.log.save([], hardState, false, () => {});
  }

  #send(messages: readonly Message[]): void {
    const { transport, memberId } = this.#options;
    failpoint(this.#raft.state === StateType.Leader ? 'raftBeforeLeaderSend' : 'raftBeforeFollowerSend');
    let out: Message[] | undefined;
    for (const m of messages) {
      invariant(m.to !== memberId, 'raft sends no message to its own member', { type: m.type });
      if (m.type === MessageType.MsgSnap) {
        this.#sendSnapshot(m);
        continue;
      }
      if (m.type === MessageType.MsgHeartbeat) this.#watchHeartbeat(m.to);
      (out ??= []).push(m);
    }
    if (out !== undefined) transport.send(out);
  }

  /** Sends the entries that the member lacks, or a database snapshot if that is cheaper. */
  #sendSnapshot(message: Message): void {
    const { to } = message;
    const after = this.#options.log.history === undefined ? 0 : (this.#raft.status().progress.get(to)?.endsAt ?? 0);
    this.#retention.begin(to, { after, appliedBytes: this.#appliedBytes, nowMs: this.#clock.mono() });
    if (after === 0 || !(this.#retention.hasRecentStore(to, after) || this.#isLogShorter(after)))
      return this.#sendStore(message);
    void this.#logSender.send(to, after).then((isDone) => {
      if (this.#stopped) return;
      if (isDone) this.reportSnapshot(to, true);
      else this.#sendStore(message);
    });
  }

  #isLogShorter(after: number): boolean {
    const { prefersLog, backend } = this.#options;
    if (prefersLog !== undefined) return prefersLog;
    const storeBytes = backend().sizeInUseBytes;
    const entryBytes = this.#appliedBytes / Math.max(1, this.#applied - this.#appliedFrom);
    return storeBytes >= largeStoreBytes && (this.#applied - after) * entryBytes * storeToLogBytes <= storeBytes;
  }

  /**
   * Sends a member a snapshot of the current store. The transport chooses the format that the member can read: tsetcd
   * store files or a bbolt file.
   */
  #sendStore(message: Message): void {
    const { transport } = this.#options;
    this.#retention.recordStoreTransfer(message.to, {
      index: message.snapshot?.metadata?.index ?? 0,
      appliedBytes: this.#appliedBytes,
    });
    const asRows = (): void => {
      this.#rowsSentTo.add(message.to);
      const view = this.#options.backend().view();
      transport.sendSnapshot(
        this.#snapshotMessage(message, view, this.#dataOf(view.consistentIndex, view.consistentTerm)),
        view,
      );
    };
    if (transport.sendStore === undefined || this.#options.backend().files === undefined) asRows();
    else transport.sendStore(message.to, { files: () => this.#storeFiles(message), asRows });
  }

  async #storeFiles(message: Message): ReturnType<SnapshotTransferSource['files']> {
    let data: Uint8Array = emptyBytes;
    const files = await this.#options.backend().files?.((index, term) => (data = this.#dataOf(index, term)));
    invariant(files !== undefined, 'the store consists of files');
    return { message: this.#snapshotMessage(message, files, data), files };
  }

  #dataOf(index: number, term: number): Uint8Array {
    return this.#options.events.snapshotOf(index, term).data;
  }

  /**
   * Builds the MsgSnap with the backend's own index and term, which are at or past the position that raft asked for.
   */
  #snapshotMessage(
    message: Message,
    {
      consistentIndex,
      consistentTerm,
      confState,
    }: Pick<BackendView, 'consistentIndex' | 'consistentTerm' | 'confState'>,
    data: Uint8Array,
  ): Message {
    invariant(
      consistentIndex >= (message.snapshot?.metadata?.index ?? 0),
      'a snapshot that is sent reaches what raft asked for',
    );
    return { ...message, snapshot: { data, metadata: { index: consistentIndex, term: consistentTerm, confState } } };
  }

  #watchHeartbeat(to: MemberId): void {
    const now = this.#clock.mono();
    const last = this.#heartbeatSent.get(to);
    this.#heartbeatSent.set(to, now);
    if (last !== undefined && now - last > 2 * this.#options.heartbeatMs)
      this.#options.events.heartbeatLate(to, now - last - 2 * this.#options.heartbeatMs);
  }

  /**
   * Step 2: saves a received snapshot (rule D-8): file, then WAL record, then hard state. Nothing else is written to
   * the WAL meanwhile. The database file was already made durable when it arrived.
   */
  #saveReceivedSnapshot(rd: Ready, snapshot: Snapshot, pending: PendingWrite): void {
    const { log, snapshots, logger } = this.#options;
    const index = snapshot.metadata?.index ?? 0;
    invariant(index > this.#applied, 'a received snapshot is newer than what is applied', {
      index,
      applied: this.#applied,
    });
    this.#savingSnapshot = true;
    failpoint('raftBeforeSaveSnap');
    snapshots.save(snapshot, () => {
      failpoint('raftBeforeWALSaveSnaphot');
      log.saveSnapshot(snapshot, () => {
        failpoint('raftAfterSaveSnap');
        const hardState = rd.hardState ?? this.#lazyHardState;
        this.#lazyHardState = undefined;
        log.save(rd.entries, hardState, true, () => {
          snapshots.recorded(index);
          logger.info('applied snapshot to raft storage', { 'snapshot-index': index });
          this.#savingSnapshot = false;
          this.#durable(pending);
          this.#drain();
        });
      });
    });
    this.#applyQueue.push(snapshot);
  }

  /** Step 5: applies queued entries. Returns false if the time slice runs out before the queue is empty. */
  #applySome(deadline: number): boolean {
    const batch = this.#applyQueue[0] as readonly Entry[] | Snapshot;
    if (!isEntries(batch)) {
      this.#install(batch);
      return true;
    }
    const { events } = this.#options;
    let i = this.#applyAt;
    let timeUp = false;
    while (i < batch.length && !this.#stopped) {
      if (areFailpointsEnabled() && this.#unfinished === undefined && !this.#mayApply(batch[i] as Entry)) break;
      if (!this.#applyEntry(batch[i] as Entry, deadline)) {
        timeUp = true;
        break;
      }
      i++;
      if (i % applyClockEvery === 0 && (this.#clock.mono() > deadline || this.#options.backend().isBehind)) {
        timeUp = i < batch.length || this.#applyQueue.length > 1;
        break;
      }
    }
    if (i === batch.length) {
      this.#applyQueue.shift();
      this.#applyAt = 0;
    } else {
      this.#applyAt = i;
    }
    this.#raft.applied(this.#applied);
    events.appliedTo(this.#applied);
    const snapshotDue =
      !this.#savingOwnSnapshot &&
      (this.#keepsLogAfter === undefined || this.#applied - this.#snapshotIndex > retainedEntriesMax) &&
      (this.#snapshotRequested ||
        this.#applied - this.#snapshotIndex > this.#options.snapshotCount ||
        this.#appliedBytes - this.#snapshotAtBytes > snapshotEveryBytes);
    this.#compactLog(snapshotDue);
    if (snapshotDue) this.#saveOwnSnapshot();
    return !timeUp;
  }

  /**
   * Runs the failpoints before an entry. Returns false when one sleeps; nothing is applied until it
   * ends.
   */
  #mayApply(entry: Entry): boolean {
    if (this.#slept) {
      this.#slept = false;
      return true;
    }
    if (entry.Index <= this.#options.backend().consistentIndex) return true;
    let asleep = false;
    let over = false;
    failpointWithCallback(
      entry.Type === EntryType.EntryNormal ? 'beforeApplyOneEntryNormal' : 'beforeApplyOneConfChange',
      () => {
        over = true;
        if (!asleep) return;
        this.#applyHeld = false;
        this.#slept = true;
        this.wake();
      },
    );
    asleep = !over;
    this.#applyHeld = asleep;
    return over;
  }

  /** Returns false when the entry needs more time; it is passed again in a later turn. */
  #applyEntry(entry: Entry, deadline: number): boolean {
    const { events } = this.#options;
    const backend = this.#options.backend();
    invariant(entry.Index === this.#applied + 1, 'entries are applied one after the other', {
      index: entry.Index,
      applied: this.#applied,
    });
    // After a received snapshot was installed, the backend may already contain the effect of this entry (rule D-6).
    if (entry.Index > backend.consistentIndex) {
      if (entry.Type === EntryType.EntryNormal) {
        this.#unfinished = undefined;
        try {
          if (!events.applyNormal(entry, deadline)) {
            backend.openEntry();
            this.#unfinished = entry;
            return false;
          }
        } catch (error) {
          if (!(error instanceof RowRepairPendingError)) throw error;
          this.#pauseApply();
          return false;
        }
      } else {
        events.applyConfChange(entry);
      }
      // Set the consistent index in the same event-loop turn as the entry's effect, so that a backend commit contains
      // both or neither (rule D-4). Failed entries advance the index, too.
      backend.setConsistentIndex(entry.Index, entry.Term);
    } else if (entry.Type !== EntryType.EntryNormal) {
      events.confChangeInStore(entry);
    }
    this.#applied = entry.Index;
    this.#appliedTerm = entry.Term;
    this.#appliedBytes += entry.Data.length;
    this.#backlog.applied(entry, this.#raft.lastIndex);
    if (this.#keepsLogAfter?.(entry) === false) this.#keepsLogAfter = undefined;
    events.entryApplied(entry);
    return true;
  }

  #install(snapshot: Snapshot): void {
    const { events } = this.#options;
    const metadata = snapshot.metadata;
    invariant(metadata !== undefined, 'a received snapshot has a position');
    this.#installing = true;
    failpoint('raftBeforeApplySnap');
    events.installSnapshot(snapshot, () => {
      failpoint('raftAfterApplySnap');
      this.#installing = false;
      this.#applyQueue.shift();
      this.#applied = metadata.index;
      this.#appliedTerm = metadata.term;
      this.#snapshotIndex = metadata.index;
      this.#compactedFrom = metadata.index;
      this.#backlog.reset();
      this.#raft.applied(metadata.index);
      this.#options.log.release(metadata.index);
      failpoint('raftAfterWALRelease');
      events.appliedTo(metadata.index);
      this.wake();
    });
  }

  /**
   * Step 6: saves a snapshot of this member (rule D-7). Only one is written at a time; applying continues meanwhile.
   */
  #saveOwnSnapshot(): void {
    if (this.#savingOwnSnapshot || this.#applied <= this.#snapshotIndex) return;
    this.#savingOwnSnapshot = true;
    this.#snapshotRequested = false;
    this.#snapshotAtBytes = this.#appliedBytes;
    const { backend, snapshots, log, logger, events, memberId } = this.#options;
    const index = this.#applied;
    const snapshot = events.snapshotOf(index, this.#appliedTerm);
    logger.info('triggering snapshot', {
      'local-member-id': memberId,
      'local-member-applied-index': index,
      'local-member-snapshot-index': this.#snapshotIndex,
      'local-member-snapshot-count': this.#options.snapshotCount,
      'snapshot-forced': false,
    });
    backend().commit(() => {
      if (this.#stopped) return;
      const durable = backend().durableIndex;
      invariant(durable >= index, 'a raft snapshot stands on a durable backend', { durable, index });
      snapshots.save(snapshot, () => {
        // Write the commit index before the snapshot record, since startup ignores snapshots above the log's commit
        // index.
        this.#flushCommit();
        log.saveSnapshot(snapshot, () => {
          snapshots.recorded(index);
          this.#snapshotIndex = Math.max(this.#snapshotIndex, index);
          this.#savingOwnSnapshot = false;
          logger.info('saved snapshot to disk', { 'snapshot-index': index });
          // Release old WAL segments, except those that lagging members need. The entries kept for those members may
          // take up at most as much space as is still free on the disk.
          const sinceBytes = this.#appliedBytes - (log.freeBytes?.() ?? 0);
          log.release(Math.min(index, this.#retention.neededAfter(this.#clock.mono(), sinceBytes)));
        });
      });
    });
  }

  /**
   * Compacts the in-memory log. Retains some entries for slow followers, and more while a database snapshot is being
   * sent.
   */
  #compactLog(now: boolean): void {
    // Each compaction copies the unapplied entries, so a member that is far behind compacts less often.
    const every = Math.max(
      this.#options.logCutEntries ?? logCompactEntriesDefault,
      (this.#raft.lastIndex - this.#applied) / waitingPerCutEntry,
    );
    const due =
      now ||
      this.#applied - this.#compactedFrom >= every ||
      this.#appliedBytes - this.#compactedAtBytes >= logCompactBytes;
    if (!due) return;
    this.#compactedFrom = this.#applied;
    this.#compactedAtBytes = this.#appliedBytes;
    const cuts = this.#cuts;
    cuts.push({ index: this.#applied, bytes: this.#appliedBytes });
    const neededAfter = this.#retention.neededAfter(this.#clock.mono());
    const alone = this.#raft.isLone;
    // A member without peers keeps applied entries only while its log still starts at index 1, so that a second member
    // can catch up from the log. After that, a new member needs a snapshot anyway.
    let upTo = Math.min(
      neededAfter,
      this.#applied - (alone && this.#raft.firstIndex > 1 ? 0 : this.#options.snapshotCatchupEntries),
    );
    const { retainedLogBytes = retainedLogBytesDefault } = this.#options;
    const kept =
      neededAfter < Infinity
        ? retainedLogFactorWhileSending * retainedLogBytes
        : alone
          ? retainedLogBytesSingle
          : retainedLogBytes;
    let passed = 0;
    while (passed < cuts.length && this.#appliedBytes - (cuts[passed] as { bytes: number }).bytes >= kept) passed++;
    if (passed > 0) upTo = Math.max(upTo, (cuts[passed - 1] as { index: number }).index);
    while (passed < cuts.length && (cuts[passed] as { index: number }).index <= upTo) passed++;
    cuts.splice(0, passed);
    if (upTo < this.#raft.firstIndex) return;
    this.#raft.compactLog(upTo);
    if (this.#options.logger.debugEnabled) this.#options.logger.debug('compacted Raft logs', { 'compact-index': upTo });
  }
}

function isEntries(item: readonly Entry[] | Snapshot): item is readonly Entry[] {
  return Array.isArray(item);
}
