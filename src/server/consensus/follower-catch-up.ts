/**
 * Chooses how a follower catches up when raft's in-memory log no longer has the entries that it needs: from the WAL, or
 * from a database snapshot.
 */
import { emptyBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import { type RaftMachine, StateType } from '../../raft/machine.ts';
import type { MemberId, Message, Snapshot } from '../../raft/types.ts';
import type { Backend, BackendView } from '../../store/backend.ts';
import type { CatchUpLogRetention } from './log-retention.ts';
import { WalCatchUpSender, type WalCatchUpSenderOptions } from './wal-catch-up-sender.ts';
import type { PeerTransport, SnapshotTransferSource } from './peer-transport.ts';
import type { AppliedPosition } from './applied-position.ts';

/**
 * A lagging member gets entries from the WAL instead of a database snapshot if the store is at least `largeStoreBytes`
 * in size, and `storeToLogBytes` times as large as the missing entries. A small snapshot arrives within seconds, and
 * installing it is faster than applying the entries.
 */
const largeStoreBytes = 256 * 1024 * 1024;
const storeToLogBytes = 4;

export interface FollowerCatchUpOptions extends WalCatchUpSenderOptions {
  readonly backend: () => Backend;
  readonly transport: PeerTransport;
  /**
   * Whether lagging members get entries from the WAL rather than a database snapshot. Default: whichever is cheaper.
   */
  readonly prefersLog?: boolean | undefined;
}

/** What `FollowerCatchUp` needs from the ready loop. */
export interface FollowerCatchUpHost {
  readonly applied: AppliedPosition;
  readonly retention: CatchUpLogRetention;
  snapshotOf(index: number, term: number): Snapshot;
  isStopped(): boolean;
  wake(): void;
}

export class FollowerCatchUp {
  readonly #options: FollowerCatchUpOptions;
  readonly #host: FollowerCatchUpHost;
  readonly #raft: RaftMachine;
  readonly #applied: AppliedPosition;
  readonly #retention: CatchUpLogRetention;
  readonly #logSender: WalCatchUpSender;
  /**
   * Members that are being sent a snapshot as a bbolt file rather than store files: etcd members and older releases.
   */
  readonly #rowsSentTo = new Set<MemberId>();
  /** The applied index when this process started. */
  readonly #appliedFrom: number;

  constructor(options: FollowerCatchUpOptions, host: FollowerCatchUpHost) {
    this.#options = options;
    this.#host = host;
    this.#raft = options.raft;
    this.#applied = host.applied;
    this.#retention = host.retention;
    this.#appliedFrom = this.#applied.index;
    this.#logSender = new WalCatchUpSender(options);
  }

  /** Handles raft's MsgSnap: sends the entries that the member lacks, or a database snapshot if that is cheaper. */
  begin(message: Message): void {
    const { to } = message;
    const after = this.#options.log.history === undefined ? 0 : (this.#raft.status().progress.get(to)?.endsAt ?? 0);
    this.#retention.begin(to, { after, appliedBytes: this.#applied.bytes, nowMs: this.#options.clock.mono() });
    if (after === 0 || !(this.#retention.hasRecentStore(to, after) || this.#isLogShorter(after)))
      return this.#sendStore(message);
    void this.#logSender.send(to, after).then((isDone) => {
      if (this.#host.isStopped()) return;
      if (isDone) this.finish(to, true);
      else this.#sendStore(message);
    });
  }

  /** Reports the end of a transfer to raft. */
  finish(id: MemberId, ok: boolean): void {
    this.#retention.end(id, { ok, nowMs: this.#options.clock.mono() });
    // After an etcd member has received a snapshot, propose an empty entry. etcd counts the snapshot's entries as
    // applied only when the next entry arrives, which in an idle cluster would never happen. Until then, a member that
    // was over 5000 entries behind cannot publish its client URLs (`too many requests`), and serves no clients.
    if (this.#rowsSentTo.delete(id) && ok && this.#raft.state === StateType.Leader) this.#raft.propose(emptyBytes);
    this.#raft.reportSnapshot(id, ok);
    this.#host.wake();
  }

  /** Resumes the WAL transfers that wait for an acknowledgement. Call this after raft has handled peer messages. */
  checkProgress(): void {
    this.#logSender.check();
  }

  stop(): void {
    this.#logSender.stop();
  }

  #isLogShorter(after: number): boolean {
    const { prefersLog, backend } = this.#options;
    if (prefersLog !== undefined) return prefersLog;
    const storeBytes = backend().sizeInUseBytes;
    const entryBytes = this.#applied.bytes / Math.max(1, this.#applied.index - this.#appliedFrom);
    return storeBytes >= largeStoreBytes && (this.#applied.index - after) * entryBytes * storeToLogBytes <= storeBytes;
  }

  /**
   * Sends a member a snapshot of the current store. The transport chooses the format that the member can read: tsetcd
   * store files or a bbolt file.
   */
  #sendStore(message: Message): void {
    const { transport } = this.#options;
    this.#retention.recordStoreTransfer(message.to, {
      index: message.snapshot?.metadata?.index ?? 0,
      appliedBytes: this.#applied.bytes,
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
    return this.#host.snapshotOf(index, term).data;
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
}
