/**
 * The other members of the cluster: their addresses and connections, and the messages from them.
 */
import type { LookupFunction } from 'node:net';
import type { Clock, Timer } from '../../base/clock.ts';
import { DiskError, type DiskThread } from '../../base/disk.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { Log } from '../../base/log.ts';
import { errors, type Status } from '../../api/status.ts';
import { type MemberId, type Message, MessageType } from '../../raft/types.ts';
import type { LeaseInfo, MemberChangeCallback } from '../consensus/facade.ts';
import type {
  PeerAddress,
  PeerKvHash,
  PeerReachability,
  PeerTransport,
  PeerVersion,
  SnapshotTransferSource,
} from '../consensus/peer-transport.ts';
import type { BackendView, StoreCorruptError, Revision, StoreFiles } from '../../store/backend.ts';
import { BoltSnapshot } from '../../store/bbolt/bolt-snapshot.ts';
import { revlogFormatVersion } from '../../store/revlog/format.ts';
import type { HttpResponse } from '../../wire/http/http.ts';
import type { LocalMemberIdentity } from './compatibility.ts';
import { PeerClient, type PeerDialTls } from './peer-client.ts';
import type { FencingTransport, PartitionReport, PeerNewestWrite } from '../fencing/evidence.ts';
import type { PeerMetrics } from './peer-metrics.ts';
import { Peer, type PeerOptions, SendOnlyPeer, type RaftMessageTarget } from './peer.ts';
import {
  fetchPartitionReport,
  fetchPeerHashKv,
  fetchPeerStoreInventory,
  fetchPeerMembers,
  forwardMemberPromote,
  fetchPeerRevision,
  fetchPeerRevisionTimes,
  fetchPeerRow,
  fetchPeerVersion,
} from './peer-requests.ts';
import { RenewalBatcher } from './renewal-batches.ts';
import { createPeerDnsLookup } from './resolve.ts';
import { SnapshotSendRateLimiter } from './snapshot/send-rate.ts';
import { sendSnapshot } from './snapshot/snapshot-sender.ts';
import type { PeerStoreInventory } from './snapshot/store-transfer-format.ts';
import { sendStoreFiles } from './snapshot/store-sender.ts';
import type { PeerStreamKind } from './stream-writer.ts';
import { TimeToLiveQueue } from './time-to-live-queue.ts';
import type { PeerUpload, UploadResponse, UploadCallback } from './snapshot/upload.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** Maximum number of database snapshots sent concurrently. Further ones are refused, and raft retries them. */
const snapshotsMax = 16;
/**
 * Maximum number of remotes: senders that are not known as members yet, but get replies. A cluster adds only one member
 * at a time.
 */
const remotesMax = 16;
/** Delay before raft retries sending a store that the member cannot accept yet, ms. */
const storeRetryMs = 5000;

/** Callbacks to the member. */
export interface TransportEvents {
  /** Handles a message for this member whose sender was not removed. */
  step(m: Message): void;
  reportUnreachable(id: MemberId): void;
  /** See `RaftMachine.reportActive`. */
  reportActive?(id: MemberId): void;
  reportSnapshot(id: MemberId, ok: boolean): void;
  /**
   * Whether member `id` was permanently removed from the cluster. Only such a member may be sent a "removed" response.
   */
  isRemoved(id: MemberId): boolean;
  /** Called each time a peer reports that this member was removed from the cluster. */
  removed(from: MemberId): void;
  /** Called when a row could not be read while sending a snapshot. */
  reportCorruptRow(error: StoreCorruptError): boolean | undefined;
}

export interface HttpTransportOptions {
  readonly own: LocalMemberIdentity;
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: PeerMetrics;
  readonly dialMs: number;
  readonly readTimeoutMs: number;
  readonly writeTimeoutMs: number;
  /** Timeout of a request, ms. */
  readonly requestTimeoutMs: number;
  readonly tls?: PeerDialTls | undefined;
  /** Like `PeerClientOptions.localAddress`. */
  readonly localAddress?: string | undefined;
  /** Rate at which stores are sent to other members, bytes per second; 0: no limit. */
  readonly sendBytesPerSecond?: number;
  /** The thread that reads the store's files for a transfer. If absent, snapshots are always sent as bbolt files. */
  readonly storeThread?: (() => DiskThread) | undefined;
}

export class HttpTransport implements PeerTransport, FencingTransport {
  readonly own: LocalMemberIdentity;
  readonly #options: HttpTransportOptions;
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #lookup: LookupFunction;
  readonly #peers = new Map<MemberId, Peer>();
  readonly #renewals = new WeakMap<PeerClient, RenewalBatcher>();
  readonly #timeToLiveQueues = new WeakMap<PeerClient, TimeToLiveQueue>();
  readonly #remotes = new Map<MemberId, SendOnlyPeer>();
  /** Removed members whose messages were refused, so that each is logged once. */
  readonly #refusedSenders = new Set<MemberId>();
  readonly #snapshots = new Set<PeerUpload>();
  /** Members that have rejected the store's files. They get a bbolt file next time. */
  readonly #getRows = new Set<MemberId>();
  readonly #rate: SnapshotSendRateLimiter;
  readonly #heartbeat: Timer;
  readonly #touched = new Set<RaftMessageTarget>();
  #events: TransportEvents | undefined;
  #stopped = false;

  constructor(options: HttpTransportOptions) {
    this.#options = options;
    this.own = options.own;
    this.#log = options.log;
    this.#clock = options.clock;
    this.#rate = new SnapshotSendRateLimiter(options.clock, options.sendBytesPerSecond ?? 0);
    this.#lookup = createPeerDnsLookup(() => options.clock.mono());
    this.#heartbeat = options.clock.every(options.readTimeoutMs / 3, () => {
      for (const p of this.#peers.values()) p.heartbeat();
    });
  }

  /** Sets the callbacks; must be called first. */
  bind(events: TransportEvents): void {
    this.#events = events;
  }

  send(messages: readonly Message[]): void {
    if (this.#stopped) return;
    for (let i = 0; i < messages.length; i++) {
      const m = messages[i] as Message;
      if (m.to === 0n || isSuperseded(messages, i)) continue;
      const target = this.#peers.get(m.to) ?? this.#remotes.get(m.to);
      if (target === undefined) {
        if (this.#log.debugEnabled)
          this.#log.debug('ignored message send request; unknown remote peer target', {
            type: m.type,
            'unknown-target-peer-id': m.to,
          });
        continue;
      }
      if (this.#events?.isRemoved(m.to) === true) continue;
      target.send(m);
      this.#touched.add(target);
    }
    for (const t of this.#touched) t.flush();
    this.#touched.clear();
  }

  sendSnapshot(message: Message, view: BackendView): void {
    const { own } = this;
    const clock = this.#clock;
    const peer = this.#peerReadyForSnapshot(message.to);
    if (peer === undefined) {
      view.release();
      this.#refuseSnapshot(message.to);
      return;
    }
    const snapshot = new BoltSnapshot({
      view,
      clock,
      reportCorruptRow: (error) => this.#events?.reportCorruptRow(error),
    });
    const { client } = peer;
    this.#track(peer, message, (done) =>
      sendSnapshot({ own, client, clock, rate: this.#rate, message, snapshot }, done),
    );
  }

  /**
   * Sends the store's files if the member can read them. An etcd member or an older release gets a bbolt file instead,
   * as does a member that has rejected the files.
   */
  sendStore(to: MemberId, source: SnapshotTransferSource): void {
    const { own } = this;
    const peer = this.#peerReadyForSnapshot(to);
    const thread = this.#options.storeThread?.();
    if (peer === undefined) return this.#refuseSnapshot(to);
    if (thread === undefined || this.#getRows.delete(to)) return source.asRows();
    fetchPeerStoreInventory(peer.client, { own, timeoutMs: this.#options.requestTimeoutMs }, (held) => {
      if (this.#stopped) return;
      if (held === 'unknown' || (held !== undefined && held.format < revlogFormatVersion)) return source.asRows();
      if (held === undefined || held.isBusy) return this.#refuseSnapshot(to, storeRetryMs);
      source.files().then(
        ({ message, files }) => this.#sendFiles(message, files, held, thread),
        (error: unknown) => {
          this.#log.warn('failed to read the store in order to send it to another member', {
            'remote-peer-id': to,
            error: String(error),
          });
          this.#refuseSnapshot(to, storeRetryMs);
        },
      );
    });
  }

  #sendFiles(message: Message, files: StoreFiles, held: PeerStoreInventory, thread: DiskThread): void {
    const { to } = message;
    const peer = this.#peerReadyForSnapshot(to);
    if (peer === undefined) {
      files.release();
      return this.#refuseSnapshot(to);
    }
    const common = { own: this.own, client: peer.client, clock: this.#clock, rate: this.#rate };
    this.#track(peer, message, (done) =>
      sendStoreFiles({ ...common, message, files, held, thread }, (error, bytes, answer) => {
        // Fall back to a bbolt file next time if the receiver cannot use the store's files, or if one is unreadable
        // here. Do not fall back if the receiver is only out of space or busy, since a bbolt file would fail, too.
        if (
          error instanceof DiskError ||
          (answer !== undefined && !isSnapshotAccepted(answer) && !isRetryLater(answer))
        )
          this.#getRows.add(to);
        done(error, bytes, answer);
      }),
    );
  }

  /** The peer, if it can get a snapshot now. */
  #peerReadyForSnapshot(id: MemberId): Peer | undefined {
    return this.#stopped || this.#snapshots.size >= snapshotsMax ? undefined : this.#peers.get(id);
  }

  /** Reports a failed snapshot, so that raft retries. Deferred, since raft may be the caller. */
  #refuseSnapshot(to: MemberId, afterMs = 0): void {
    const report = (): void => this.#events?.reportSnapshot(to, false);
    if (afterMs === 0) this.#clock.defer(report);
    else this.#clock.after(afterMs, report);
  }

  /** Starts sending a snapshot, and reports its outcome to the log, the metrics and raft. */
  #track(peer: Peer, message: Message, begin: (done: UploadCallback) => PeerUpload): void {
    const clock = this.#clock;
    const metrics = this.#options.metrics.snapshot('send');
    const start = clock.mono();
    const fields = { 'snapshot-index': message.snapshot?.metadata?.index, 'remote-peer-id': message.to };
    this.#log.info('sending database snapshot', fields);
    metrics.begins(message.to);
    const sending = begin((error, bytes, answer) => {
      this.#snapshots.delete(sending);
      const ok = answer !== undefined && isSnapshotAccepted(answer);
      metrics.ends(message.to, ok, (clock.mono() - start) / 1000);
      if (ok) {
        this.#options.metrics.sent(message.to, bytes);
        peer.status.up();
        this.#log.info('sent database snapshot', { ...fields, bytes, size: humanBytes(bytes) });
      } else {
        const reason = error?.message ?? `${answer?.status ?? 0} ${answer?.text.trim() ?? ''}`;
        if (!this.#stopped) {
          peer.status.down('post', reason);
          this.#log.warn('failed to send database snapshot', { ...fields, bytes, error: reason });
        }
        if (answer?.status === 403 && answer.text.includes('removed member')) this.#removed(message.to);
        this.#events?.reportUnreachable(message.to);
      }
      if (answer !== undefined && isRetryLater(answer)) this.#refuseSnapshot(message.to, storeRetryMs);
      else this.#events?.reportSnapshot(message.to, ok);
    });
    this.#snapshots.add(sending);
  }

  addPeer(id: MemberId, peerUrls: readonly string[]): void {
    if (this.#stopped || id === this.own.memberId || this.#events?.isRemoved(id) === true) return;
    if (this.#peers.has(id)) return this.updatePeer(id, peerUrls);
    this.#remotes.get(id)?.stop();
    this.#remotes.delete(id);
    this.#log.info('starting remote peer', { 'remote-peer-id': id });
    const peer = new Peer(this.#peerOptions(id, peerUrls));
    this.#peers.set(id, peer);
    peer.start();
    this.#log.info('started remote peer', { 'remote-peer-id': id });
    this.#log.info('added remote peer', {
      'local-member-id': this.own.memberId,
      'remote-peer-id': id,
      'remote-peer-urls': peerUrls,
    });
  }

  /**
   * Adds a temporary, send-only peer, so that this member can reply to a sender that it does not know as a member yet.
   */
  addRemote(id: MemberId, peerUrls: readonly string[]): void {
    if (this.#stopped || id === this.own.memberId || this.#peers.has(id) || this.#remotes.has(id)) return;
    if (this.#remotes.size >= remotesMax) {
      const [oldest] = this.#remotes.keys();
      if (oldest !== undefined) {
        this.#remotes.get(oldest)?.stop();
        this.#remotes.delete(oldest);
      }
    }
    this.#remotes.set(id, new SendOnlyPeer(this.#peerOptions(id, peerUrls)));
    this.#log.info('added new remote peer', {
      'local-member-id': this.own.memberId,
      'remote-peer-id': id,
      'remote-peer-urls': peerUrls,
    });
  }

  removePeer(id: MemberId): void {
    const peer = this.#peers.get(id);
    this.#remotes.get(id)?.stop();
    this.#remotes.delete(id);
    if (peer === undefined) return;
    this.#peers.delete(id);
    peer.status.down('reach', 'the member was removed');
    peer.stop();
    this.#log.info('removed remote peer', { 'local-member-id': this.own.memberId, 'removed-remote-peer-id': id });
  }

  updatePeer(id: MemberId, peerUrls: readonly string[]): void {
    const peer = this.#peers.get(id);
    if (peer === undefined || peer.client.urls.join(',') === peerUrls.join(',')) return;
    peer.setUrls(peerUrls);
    this.#log.info('updated remote peer', {
      'local-member-id': this.own.memberId,
      'updated-remote-peer-id': id,
      'updated-remote-peer-urls': peerUrls,
    });
  }

  activeSince(id: MemberId): number | undefined {
    return this.#peers.get(id)?.status.since;
  }

  linkWith(id: MemberId): PeerReachability {
    return this.#peers.get(id)?.link ?? { reaches: false, isReached: false };
  }

  /** Whether the peer could be reached since this member started, or since the peer was added. */
  hasEverConnected(id: MemberId): boolean {
    return this.#peers.get(id)?.status.wasUp === true;
  }

  knows(id: MemberId): boolean {
    return this.#peers.has(id);
  }

  /** Connects a stream that a peer has requested; its headers have already been sent. */
  attach(id: MemberId, kind: PeerStreamKind, response: HttpResponse): void {
    this.#peers.get(id)?.attach(kind, response);
  }

  detach(id: MemberId, kind: PeerStreamKind, response: HttpResponse): void {
    this.#peers.get(id)?.detach(kind, response, 'the peer closed the stream');
  }

  versions(
    done: (versions: ReadonlyMap<MemberId, PeerVersion | undefined>) => void,
    timeoutMs = this.#options.writeTimeoutMs,
  ): void {
    const fetchVersion = (peer: Peer, answer: (version: PeerVersion | undefined) => void): void =>
      fetchPeerVersion(peer.client, timeoutMs, (version, error) => {
        if (version === undefined && !this.#stopped) {
          const address = `${peer.client.urls[0] ?? ''}/version`;
          this.#log.warn('failed to reach the peer URL', { address, 'remote-member-id': peer.id, error });
          this.#log.warn('failed to get version', { 'remote-member-id': peer.id, error });
        }
        answer(version);
      });
    this.#queryEach(this.#peers, fetchVersion, done);
  }

  hashes(
    rev: number,
    done: (hashes: ReadonlyMap<MemberId, PeerKvHash | undefined>) => void,
    members?: readonly PeerAddress[],
  ): void {
    if (members === undefined)
      return this.#queryEach(this.#peers, (peer, answer) => this.#requestHash(peer, rev, answer), done);
    const fetchVersion = (urls: readonly string[], answer: (hash: PeerKvHash | undefined) => void): void => {
      const client = this.#clientFor(urls);
      this.#requestHash({ client }, rev, (hash) => {
        client.close();
        answer(hash);
      });
    };
    this.#queryEach(new Map(members.map((m) => [m.id, m.peerUrls])), fetchVersion, done);
  }

  hashAt(id: MemberId, rev: number, done: (hash: PeerKvHash | undefined) => void): void {
    const peer = this.#peers.get(id);
    if (peer === undefined) this.#clock.defer(() => done(undefined));
    else this.#requestHash(peer, rev, done);
  }

  #requestHash({ client }: Pick<Peer, 'client'>, rev: number, done: (hash: PeerKvHash | undefined) => void): void {
    fetchPeerHashKv(client, { rev, clusterId: this.own.clusterId, timeoutMs: this.#options.requestTimeoutMs }, done);
  }

  revisions(
    from: (id: MemberId) => number,
    done: (revisions: ReadonlyMap<MemberId, number | undefined>) => void,
    readTimeoutMs = this.#options.requestTimeoutMs,
  ): void {
    const options = { clusterId: this.own.clusterId, timeoutMs: this.#options.requestTimeoutMs, readTimeoutMs };
    const found = new Map<MemberId, number | undefined>();
    const left = [...this.#peers.values()];
    const next = (): void => {
      const peer = left.shift();
      if (this.#stopped) return;
      if (peer === undefined) return done(found);
      const answered = (revision: number | undefined): void => {
        found.set(peer.id, revision);
        next();
      };
      if (peer.status.since === undefined) answered(undefined);
      else fetchPeerRevision(peer.client, { ...options, from: from(peer.id) }, answered);
    };
    next();
  }

  row(revision: Revision, each: (copy: Uint8Array | undefined) => void): number {
    const options = { own: this.own, revision, timeoutMs: this.#options.requestTimeoutMs };
    for (const peer of this.#peers.values())
      fetchPeerRow(peer.client, options, (copy) => {
        if (!this.#stopped && copy !== undefined) each(copy || undefined);
      });
    return this.#peers.size;
  }

  peerClocks(): readonly number[] {
    return [...this.#peers.values()].flatMap((peer) => peer.wallMs ?? []);
  }

  revisionTimes(id: MemberId, from: number, done: (times: Buffer | 'unknown' | undefined) => void): void {
    const client = this.#peers.get(id)?.client;
    if (client === undefined) this.#clock.defer(() => done(undefined));
    else
      fetchPeerRevisionTimes(
        client,
        { from, clusterId: this.own.clusterId, timeoutMs: this.#options.requestTimeoutMs },
        done,
      );
  }

  /**
   * Asks a peer for its newest revision and that revision's first row. `done` gets undefined if it does not answer.
   *
   * @param from  the lowest revision that must be reported exactly; see `PeerTransport.revisions`
   */
  newestWrite(id: MemberId, from: number, done: (newest: PeerNewestWrite | undefined) => void): void {
    const client = this.#peers.get(id)?.client;
    if (client === undefined) return this.#clock.defer(() => done(undefined));
    const options = { clusterId: this.own.clusterId, timeoutMs: this.#options.requestTimeoutMs };
    fetchPeerRevision(client, { ...options, from }, (revision) => {
      if (revision === undefined) return done(undefined);
      const first = { ...options, own: this.own, revision: { main: revision, sub: 0 } };
      fetchPeerRow(client, first, (row) => done({ revision, row: row || undefined }));
    });
  }

  #queryEach<P, T>(
    peers: ReadonlyMap<MemberId, P>,
    fetchVersion: (peer: P, answer: (value: T | undefined) => void) => void,
    done: (all: ReadonlyMap<MemberId, T | undefined>) => void,
  ): void {
    const all = new Map<MemberId, T | undefined>();
    let left = peers.size;
    if (left === 0) return done(all);
    for (const [id, peer] of [...peers]) {
      fetchVersion(peer, (value) => {
        all.set(id, value);
        if (--left === 0 && !this.#stopped) done(all);
      });
    }
  }

  /** Fetches a peer's member list. */
  requestMembers(id: MemberId, done: (members: readonly ClusterMember[] | undefined) => void): void {
    const client = this.#peers.get(id)?.client;
    if (client === undefined) this.#clock.defer(() => done(undefined));
    else fetchPeerMembers(client, this.#options.writeTimeoutMs, done);
  }

  /** See `fetchPartitionReport`. */
  requestPartitionReport(id: MemberId, done: (report: PartitionReport | undefined) => void): void {
    const client = this.#peers.get(id)?.client;
    if (client === undefined) this.#clock.defer(() => done(undefined));
    else fetchPartitionReport(client, this.#options.writeTimeoutMs, done);
  }

  renewLease(leader: MemberId, id: bigint, done: (error: Status | undefined, ttl: number) => void): void {
    const client = this.#peers.get(leader)?.client;
    if (client === undefined) return this.#clock.defer(() => done(errors.noLeader, 0));
    let batcher = this.#renewals.get(client);
    if (batcher === undefined) {
      batcher = new RenewalBatcher(client, this.#clock, this.#options.requestTimeoutMs);
      this.#renewals.set(client, batcher);
    }
    batcher.renew(id, done);
  }

  leaseTimeToLive(
    leader: MemberId,
    id: bigint,
    withKeys: boolean,
    done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
  ): void {
    const client = this.#peers.get(leader)?.client;
    if (client === undefined) return this.#clock.defer(() => done(errors.noLeader, undefined));
    let queue = this.#timeToLiveQueues.get(client);
    if (queue === undefined) {
      queue = new TimeToLiveQueue(client, this.#clock, this.#options.requestTimeoutMs);
      this.#timeToLiveQueues.set(client, queue);
    }
    queue.forward(id, withKeys, done);
  }

  promoteMember(leader: MemberId, id: MemberId, done: MemberChangeCallback): void {
    const client = this.#peers.get(leader)?.client;
    if (client === undefined) this.#clock.defer(() => done(errors.noLeader, undefined));
    else forwardMemberPromote(client, { id, timeoutMs: this.#options.requestTimeoutMs }, done);
  }

  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#heartbeat.cancel();
    for (const s of this.#snapshots) s.cancel();
    for (const p of this.#peers.values()) p.stop();
    for (const r of this.#remotes.values()) r.stop();
  }

  /** Handles a received message; returns why it was refused, or undefined. */
  receive(m: Message): RaftMessageRejection | undefined {
    const events = this.#events;
    if (events === undefined || this.#stopped) return raftNotRunningMessage;
    if (events.isRemoved(m.from)) {
      if (!this.#refusedSenders.has(m.from))
        this.#log.warn('rejected Raft message from removed member', {
          'local-member-id': this.own.memberId,
          'removed-member-id': m.from,
        });
      this.#refusedSenders.add(m.from);
      return removedSenderMessage;
    }
    if (m.to !== this.own.memberId) {
      this.#log.warn('rejected Raft message to mismatch member', {
        'local-member-id': this.own.memberId,
        'mismatch-member-id': m.to,
      });
      return wrongReceiverMessage;
    }
    events.step(m);
    return undefined;
  }

  #removed(from: MemberId): void {
    if (this.#stopped) return;
    this.#events?.removed(from);
  }

  #clientFor(urls: readonly string[]): PeerClient {
    const { dialMs, tls, localAddress } = this.#options;
    return new PeerClient({ urls, dialMs, lookup: this.#lookup, tls, localAddress });
  }

  #peerOptions(id: MemberId, urls: readonly string[]): PeerOptions {
    const { clock, log, metrics, readTimeoutMs, writeTimeoutMs } = this.#options;
    return {
      id,
      own: this.own,
      client: this.#clientFor(urls),
      clock,
      log,
      metrics,
      readTimeoutMs,
      writeTimeoutMs,
      receive: (m, from) => {
        if (this.receive(m) !== undefined) metrics.receiveFailed(from);
      },
      unreachable: (peer) => {
        // Defer the report, since raft is currently emitting messages and must not be re-entered.
        this.#clock.defer(() => this.#events?.reportUnreachable(peer));
      },
      active: (peer) => this.#events?.reportActive?.(peer),
      onRemoved: () => this.#removed(id),
    };
  }
}

/** Whether the member has received the complete snapshot. */
function isSnapshotAccepted({ status }: UploadResponse): boolean {
  return status === 204;
}

/** Whether the member cannot accept a store yet: it is busy with another one, or has no space left. */
function isRetryLater({ status }: UploadResponse): boolean {
  return status === 503 || status === 507;
}

export const raftNotRunningMessage = 'raft is not running';
export const removedSenderMessage = 'cannot process message from removed member';
export const wrongReceiverMessage = 'cannot process message to mismatch member';
/** Why a message was refused. */
export type RaftMessageRejection =
  | typeof raftNotRunningMessage
  | typeof removedSenderMessage
  | typeof wrongReceiverMessage;

/**
 * Whether a later message in the same batch makes this one unnecessary: of several acknowledgements, only the last one
 * matters. A rejection asks the leader to act, so it is always kept.
 */
function isSuperseded(messages: readonly Message[], at: number): boolean {
  const m = messages[at] as Message;
  if (m.type !== MessageType.MsgAppResp || m.reject) return false;
  const next = messages[at + 1];
  return (
    next !== undefined &&
    next.type === MessageType.MsgAppResp &&
    !next.reject &&
    next.to === m.to &&
    next.term === m.term &&
    next.index >= m.index
  );
}
