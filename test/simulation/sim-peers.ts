/** The peer transport on the simulated network, with the responses and failure modes of the HTTP transport. */
import { MessageCodec } from '../../src/api/gen/raftpb.ts';
import { silentLog } from '../../src/base/log.ts';
import { errors, type Status } from '../../src/api/status.ts';
import { type MemberId, type Message, MessageType } from '../../src/raft/types.ts';
import type { RemoteClusterSource, RemoteClusterView } from '../../src/server/membership/remote-cluster.ts';
import type { LeaseInfo, MemberChangeCallback } from '../../src/server/consensus/facade.ts';
import {
  type PeerAddress,
  toPeerKvHash,
  type PeerKvHash,
  type PeerTransport,
  type PeerVersion,
  type SnapshotTransferSource,
} from '../../src/server/consensus/peer-transport.ts';
import { receiveSnapshot } from '../../src/server/peer/snapshot/snapshot-receiver.ts';
import { lengthPrefixedRaftMessage } from '../../src/server/peer/snapshot/snapshot-sender.ts';
import type { PeerStoreInventory } from '../../src/server/peer/snapshot/store-transfer-format.ts';
import { StoreTransferInbox } from '../../src/server/peer/snapshot/store-inbox.ts';
import { receiveStoreFiles } from '../../src/server/peer/snapshot/store-receiver.ts';
import { writeStoreTransferBody } from '../../src/server/peer/snapshot/store-sender.ts';
import type { UploadBodyWriter } from '../../src/server/peer/snapshot/upload.ts';
import { ensureReceivedStoreIndex } from '../../src/server/start/complete-index.ts';
import { etcdServerVersion } from '../../src/base/version.ts';
import { MemberRemovedError } from '../../src/server/server.ts';
import { type BackendView, StoreCorruptError, type Revision } from '../../src/store/backend.ts';
import { BoltSnapshot } from '../../src/store/bbolt/bolt-snapshot.ts';
import { StoreClosedError } from '../../src/store/backend.ts';
import type { LogBackend } from '../../src/store/revlog/log-backend.ts';
import { SnapshotExpiredError } from '../../src/store/revlog/recovery/log-scan.ts';
import { hex16 } from '../../src/server/wal/format.ts';
import type { Timer } from '../../src/base/clock.ts';
import { DiskError, type DiskThread } from '../../src/base/disk.ts';
import type { HttpRequest } from '../../src/wire/http/http.ts';
import type { Machine, Process } from './machine.ts';
import { RefusedSnapshots } from './refused-snapshots.ts';
import type { ClusterMember } from '../../src/server/membership/member-json.ts';
import type { RunningServer } from '../../src/server/server-types.ts';

const snapDir = 'data/member/snap';
/** The same timeout as in the real snapshot sender. */
const snapshotTimeoutMs = 60_000;
/** The delay before data dropped by a cut link is retransmitted, as with TCP. */
const resendMs = 1000;
const questionTimeoutMs = 7000;
/** The interval for redialling a stream that a peer has closed. The real one is shorter, which does not matter here. */
const redialMs = 500;
/** The retry delay after a snapshot is refused for lack of space. The real 5 s would last a whole simulation. */
const refusedRetryMs = 300;

export class SimPeers implements PeerTransport, RemoteClusterSource {
  readonly #process: Process;
  readonly #known = new Map<MemberId, readonly string[]>();
  /** The peers with open streams. `#known` also includes members that are reachable, but have no streams. */
  readonly #streams = new Set<MemberId>();
  #redial: Timer | undefined;
  #server: RunningServer | undefined;
  #stopped = false;
  /** Until raft starts, the peer port refuses everything. */
  isStarted = false;
  #thread: DiskThread | undefined;
  #uploads = 0;
  #inbox: StoreTransferInbox | undefined;
  readonly #refused: RefusedSnapshots;
  #reader: DiskThread | undefined;

  constructor(process: Process) {
    this.#process = process;
    this.#refused = new RefusedSnapshots(process);
  }

  bind(server: RunningServer): void {
    this.#server = server;
    const start = server.member.start.bind(server.member);
    server.member.start = (ready) => {
      this.isStarted = true;
      start(ready);
    };
  }

  /** The peers with open streams. */
  get peers(): ReadonlySet<MemberId> {
    return this.#streams;
  }

  get #cluster(): Machine['cluster'] {
    return this.#process.machine.cluster;
  }

  protected machineOf(id: MemberId): Machine | undefined {
    return this.#cluster.machineOf(id);
  }

  protected urlsOf(id: MemberId): readonly string[] {
    return this.#known.get(id) ?? [];
  }

  // The following methods send and receive raft messages.

  send(messages: readonly Message[]): void {
    if (this.#stopped || !this.#process.alive) return;
    for (const m of messages) {
      if (!this.#known.has(m.to)) continue;
      this.#cluster.oracle.sent(this.#process, m);
      this.#post(m);
    }
  }

  #post(m: Message): void {
    const cluster = this.#cluster;
    const from = this.#process.machine;
    const to = this.machineOf(m.to);
    if (to === undefined || to.process?.alive !== true) {
      // The peer is down, so the connection is refused at once, unless the link is cut.
      if (to !== undefined && cluster.network.isCut(from.number, to.number)) return;
      this.#later(() => this.#server?.member.loop.reportUnreachable(m.to));
      return;
    }
    const bytes = MessageCodec.encode(m);
    // The simulated network may duplicate any message except a proposal, which the real transport never repeats.
    const repeatable = m.type !== MessageType.MsgProp;
    const arrive = (): void => void to.process?.peers.receive(MessageCodec.decode(bytes), this.#process);
    const send = (): void => cluster.network.send(from.number, to.number, false, repeatable, arrive, true);
    // Only MsgApp waits for bandwidth. It has its own connection in the real transport, so it delays no heartbeats.
    if (m.type === MessageType.MsgApp) cluster.network.transmit(from.number, to.number, bytes.length, send);
    else send();
  }

  /** Handles an incoming message. @returns the reason if it is rejected */
  receive(m: Message, from: Process): string | undefined {
    const process = this.#process;
    const server = this.#server;
    if (server === undefined || !process.alive || this.#stopped || !this.isStarted) return 'raft is not running';
    const { member } = server;
    if (member.cluster.isDurablyRemoved(m.from)) {
      // Notify the sender of its removal, unless it is only forwarding a removed member's message.
      if (from.server?.member.memberId !== m.from) return 'cannot process message from removed member';
      this.#cluster.network.send(process.number, from.number, true, false, () => {
        if (from.alive) from.machine.ended(from, new MemberRemovedError('a peer says so'));
      });
      return 'cannot process message from removed member';
    }
    // Real connections carry the sender's id and URL, so a member can reply to a peer that is not in its log yet.
    this.addRemote(m.from, [from.machine.url]);
    if (m.to !== member.memberId) return 'cannot process message to mismatch member';
    this.#cluster.world.mix(m.type * 7919 + m.index);
    this.#cluster.world.as(process, () => (server.fence ?? member).step(m));
    return undefined;
  }

  #later(fn: () => void): void {
    this.#process.clock.after(1, fn);
  }

  // The following methods transfer snapshots.

  sendSnapshot(message: Message, view: BackendView): void {
    if (!this.#reaches(message.to)) {
      view.release();
      this.#later(() => this.#report(message.to, false));
      return;
    }
    const snapshot = new BoltSnapshot({
      view,
      clock: this.#process.clock,
      reportCorruptRow: (error) => (this.#server as RunningServer).member.reportCorruptTransfer(error),
    });
    const write = async (to: UploadBodyWriter): Promise<void> => {
      await snapshot.totalBytes();
      await to.write(lengthPrefixedRaftMessage(message));
      for (let piece = await snapshot.next(); piece !== undefined && !to.isOver; piece = await snapshot.next())
        await to.write(piece);
    };
    this.#deliver(message, { kind: 'rows', write, close: () => snapshot.close() });
  }

  /** Sends a snapshot by copying the store's files. A receiver that imitates an older release gets records instead. */
  sendStore(to: MemberId, source: SnapshotTransferSource): void {
    const target = this.machineOf(to);
    const isRefused = target?.refusesSnapshots === true && this.#reaches(to);
    this.#refused.sent(target?.number ?? -1, isRefused);
    if (isRefused) {
      this.#cluster.counts.snapshotsRefused++;
      return void this.#process.clock.after(refusedRetryMs, () => this.#report(to, false));
    }
    const isOld = this.#cluster.knobs.storeFiles !== true || target === undefined || target.number % 4 === 3;
    if (isOld || !this.#reaches(to) || this.#getRows.delete(to)) return source.asRows();
    const tellHeld = (_: RunningServer, answer: (held: PeerStoreInventory) => void): void => {
      if (target.process !== undefined) answer(target.process.peers.inbox.held);
    };
    this.request<PeerStoreInventory>(target, questionTimeoutMs, tellHeld, (held) => {
      if (this.#stopped || !this.#process.alive) return;
      if (held === undefined || held.isBusy) return this.#later(() => this.#report(to, false));
      const { disk } = this.#process.machine;
      this.#reader ??= disk.thread('snapshot-read');
      const thread = this.#reader;
      source.files().then(
        ({ message, files }) =>
          this.#deliver(message, {
            kind: 'files',
            write: (body) => writeStoreTransferBody(body, { message, files, held, thread }),
            close: () => files.release(),
          }),
        () => this.#report(to, false),
      );
    });
  }

  readonly #getRows = new Set<MemberId>();

  #reaches(id: MemberId): boolean {
    return !this.#stopped && this.machineOf(id) !== undefined && this.#known.has(id);
  }

  #report(to: MemberId, ok: boolean): void {
    if (!this.#process.alive || this.#stopped) return;
    const { loop } = (this.#server as RunningServer).member;
    if (!ok) loop.reportUnreachable(to);
    loop.reportSnapshot(to, ok);
  }

  #deliver(
    message: Message,
    what: { kind: 'rows' | 'files'; write: (to: UploadBodyWriter) => Promise<void>; close: () => void },
  ): void {
    const process = this.#process;
    const cluster = this.#cluster;
    const target = this.machineOf(message.to);
    if (target === undefined) {
      what.close();
      this.#report(message.to, false);
      return;
    }
    cluster.counts.snapshotsSent++;
    cluster.oracle.sent(process, message);
    let over = false;
    const finish = (ok: boolean): void => {
      if (over) return;
      over = true;
      timer.cancel();
      what.close();
      process.onDeath.delete(abort);
      if (ok) cluster.counts.snapshotsTaken++;
      if (ok && what.kind === 'files') cluster.counts.storesTaken++;
      // Like the real transport, send rows next time if the files are corrupt.
      if (!ok && what.kind === 'files' && cluster.knobs.fencing === true) this.#getRows.add(message.to);
      this.#report(message.to, ok);
    };
    const timer = process.clock.after(snapshotTimeoutMs, () => {
      upload?.abort();
      finish(false);
    });
    let upload: Upload | undefined;
    const abort = (): void => upload?.abort();
    process.onDeath.add(abort);
    const pieces: Uint8Array[] = [];
    const body: UploadBodyWriter = {
      get isOver() {
        return over;
      },
      write(piece, written) {
        // Copy each chunk of a file, since the sender may reuse its buffer.
        pieces.push(what.kind === 'files' ? Uint8Array.from(piece) : piece);
        written?.();
        return Promise.resolve();
      },
    };
    what.write(body).then(
      () => {
        if (over) return;
        upload = new Upload(process, target, pieces, what.kind, (ok) => {
          if (process.alive) finish(ok);
        });
        upload.step();
      },
      (error: unknown) => {
        if (!process.alive) return;
        // Like the real transport, report expected failures to raft, which retries.
        const isExpected =
          error instanceof SnapshotExpiredError ||
          error instanceof StoreClosedError ||
          error instanceof StoreCorruptError;
        if (isExpected || (what.kind === 'files' && error instanceof DiskError)) finish(false);
        else process.machine.ended(process, error);
      },
    );
  }

  /** Returns this process's receiver for snapshots that are sent as store files. */
  get inbox(): StoreTransferInbox {
    const { machine, clock } = this.#process;
    const disk = this.#cluster.bug?.disk?.(machine.disk, machine) ?? machine.disk;
    return (this.#inbox ??= new StoreTransferInbox({
      disk,
      clock,
      dir: snapDir,
      databasePath: (index) => `${snapDir}/${hex16(index)}.snap.db`,
      buildIndex: (dir) => ensureReceivedStoreIndex(dir, { disk, clock, log: silentLog }),
    }));
  }

  takeStore(from: Process, answer: (ok: boolean) => void): FakeRequest {
    const process = this.#process;
    const request = new FakeRequest();
    receiveStoreFiles(request, this.inbox, {
      begins: () => undefined,
      arrived: () => undefined,
      done: (refusal, message) => {
        if (!process.alive) return;
        answer(refusal === undefined && message !== undefined && this.receive(message, from) === undefined);
      },
    });
    return request;
  }

  /** Receives a snapshot by feeding chunks to the real transport's handler. */
  takeSnapshot(from: Process, answer: (ok: boolean) => void): FakeRequest {
    const process = this.#process;
    const { disk } = process.machine;
    this.#thread ??= (this.#cluster.bug?.disk?.(disk, process.machine) ?? disk).thread('snapshot');
    const request = new FakeRequest();
    receiveSnapshot(
      request,
      {
        disk,
        thread: this.#thread,
        dir: snapDir,
        temporary: `tmp-snapshot-${++this.#uploads}`,
        databasePath: (index) => `${snapDir}/${hex16(index)}.snap.db`,
        begins: () => undefined,
      },
      (error, message) => {
        if (!process.alive) return;
        if (error !== undefined || message === undefined) answer(false);
        else answer(this.receive(message, from) === undefined);
      },
    );
    return request;
  }

  // The following methods maintain the set of peers.

  addPeer(id: MemberId, peerUrls: readonly string[]): void {
    this.#known.set(id, peerUrls);
    this.#streams.add(id);
    this.#redial ??= this.#process.clock.every(redialMs, () => this.dialStreams());
  }

  /**
   * Simulates redialling the peers' streams. A peer that has removed this member responds with Gone, which is how an
   * idle member learns of a removal that it missed. Other responses are ignored, since simulated messages need no
   * streams.
   */
  protected dialStreams(): void {
    const process = this.#process;
    const { machine } = process;
    const { network, world } = this.#cluster;
    const own = this.#server?.member.memberId;
    if (this.#stopped || own === undefined) return;
    for (const id of this.#streams) {
      const there = this.machineOf(id)?.process;
      if (there?.alive !== true || there.server === undefined || there.machine.pausedUntil > world.now) continue;
      if (network.isCut(machine.number, there.number) || network.isCut(there.number, machine.number)) continue;
      if (there.server.member.cluster.isDurablyRemoved(own))
        return machine.ended(process, new MemberRemovedError('a peer closes its stream'));
    }
  }

  addRemote(id: MemberId, peerUrls: readonly string[]): void {
    if (!this.#known.has(id)) this.#known.set(id, peerUrls);
  }
  removePeer(id: MemberId): void {
    this.#known.delete(id);
    this.#streams.delete(id);
  }
  updatePeer(id: MemberId, peerUrls: readonly string[]): void {
    if (this.#known.has(id)) this.#known.set(id, peerUrls);
  }

  activeSince(id: MemberId): number | undefined {
    const { machine } = this.#process;
    const to = this.machineOf(id);
    if (to?.process?.server === undefined) return undefined;
    const since = this.#cluster.network.upSince(machine.number, to.number);
    if (since === undefined) return undefined;
    return 1000 + Math.max(since, to.process.startedAt, this.#process.startedAt) * machine.traits.rate;
  }

  // The following methods send requests to peers.

  /** Runs `handle` on the machine `to`. `done` gets the response, or undefined after a timeout. */
  protected request<T>(
    to: Machine | undefined,
    timeoutMs: number,
    handle: (server: RunningServer, answer: (value: T) => void) => void,
    done: (value: T | undefined) => void,
  ): void {
    const process = this.#process;
    const { network, world } = this.#cluster;
    let over = false;
    const finish = (value: T | undefined): void => {
      if (over) return;
      over = true;
      timer.cancel();
      if (process.alive) world.at(world.now, process, () => done(value));
    };
    const timer = process.clock.after(timeoutMs, () => finish(undefined));
    if (to === undefined || to.process?.alive !== true) {
      process.clock.after(1, () => finish(undefined));
      return;
    }
    const here = process.machine.number;
    network.send(here, to.number, true, false, () => {
      const there = to.process;
      if (there?.server === undefined || !there.alive || !there.peers.isStarted) {
        network.send(to.number, here, true, false, () => finish(undefined));
        return;
      }
      const { server } = there;
      world.at(world.now, there, () =>
        handle(server, (value) => {
          if (there.alive) network.send(to.number, here, true, false, () => finish(value));
        }),
      );
    });
  }

  #eachPeer<T>(
    handle: (server: RunningServer, answer: (value: T | undefined) => void) => void,
    done: (all: ReadonlyMap<MemberId, T | undefined>) => void,
    ids = [...this.#known.keys()],
  ): void {
    const all = new Map<MemberId, T | undefined>();
    let left = ids.length;
    if (left === 0) return done(all);
    for (const id of ids) {
      this.request<T | undefined>(this.machineOf(id), questionTimeoutMs, handle, (value) => {
        all.set(id, value);
        if (--left === 0 && !this.#stopped) done(all);
      });
    }
  }

  versions(done: (versions: ReadonlyMap<MemberId, PeerVersion | undefined>) => void): void {
    this.#eachPeer<PeerVersion>(
      (s, answer) =>
        answer({ server: etcdServerVersion, cluster: s.member.cluster.version ?? 'not_decided', appliesRaise: true }),
      done,
    );
  }

  hashes(
    rev: number,
    done: (hashes: ReadonlyMap<MemberId, PeerKvHash | undefined>) => void,
    members?: readonly PeerAddress[],
  ): void {
    this.#eachPeer<PeerKvHash>(
      (s, answer) => {
        s.member.kv.hashByRev(Math.max(rev, 0), (error, result) =>
          answer(
            error !== undefined || result === undefined ? undefined : toPeerKvHash(result, s.member.kv.currentRev),
          ),
        );
      },
      done,
      members?.map((m) => m.id),
    );
  }

  row(revision: Revision, each: (copy: Uint8Array | undefined) => void): number {
    for (const id of this.#known.keys())
      this.request<{ copy: Uint8Array | undefined }>(
        this.machineOf(id),
        questionTimeoutMs,
        (s, answer) => {
          try {
            answer({ copy: (s.member.backend as LogBackend).rowCopy(revision) });
          } catch (error) {
            if (!(error instanceof StoreCorruptError)) throw error;
            s.member.kv.reportCorruptRow(error);
            answer({ copy: undefined });
          }
        },
        (value) => {
          if (value !== undefined && !this.#stopped) each(value.copy);
        },
      );
    return this.#known.size;
  }

  revisionTimes(id: MemberId, from: number, done: (times: Buffer | undefined) => void): void {
    const answer = (s: RunningServer): Buffer => Buffer.concat([...s.times.encoded(from)]);
    this.request<Buffer>(this.machineOf(id), questionTimeoutMs, (s, tell) => tell(answer(s)), done);
  }

  renewLease(leader: MemberId, id: bigint, done: (error: Status | undefined, ttl: number) => void): void {
    this.request<{ error: Status | undefined; ttl: number }>(
      this.machineOf(leader),
      questionTimeoutMs,
      (s, answer) => {
        if (!s.member.isLeader) answer({ error: errors.noLeader, ttl: 0 });
        else s.member.renewLease(id, (error, ttl) => answer({ error, ttl }));
      },
      (value) => done(value === undefined ? errors.noLeader : value.error, value?.ttl ?? 0),
    );
  }

  leaseTimeToLive(
    leader: MemberId,
    id: bigint,
    withKeys: boolean,
    done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
  ): void {
    this.request<{ error: Status | undefined; info: LeaseInfo | undefined }>(
      this.machineOf(leader),
      questionTimeoutMs,
      (s, answer) => {
        if (!s.member.isLeader) answer({ error: errors.noLeader, info: undefined });
        else s.member.leaseTimeToLive(id, withKeys, (error, info) => answer({ error, info }));
      },
      (value) => done(value === undefined ? errors.noLeader : value.error, value?.info),
    );
  }

  promoteMember(leader: MemberId, id: MemberId, done: MemberChangeCallback): void {
    this.request<Parameters<MemberChangeCallback>>(
      this.machineOf(leader),
      questionTimeoutMs,
      (s, answer) => s.member.promoteMember(id, (...result) => answer(result)),
      (value) => {
        if (value === undefined) done(errors.noLeader, undefined);
        else done(...value);
      },
    );
  }

  // The following methods query a cluster that this member is joining.

  async #first<T>(
    urls: readonly string[],
    timeoutMs: number,
    handle: (s: RunningServer) => T | undefined,
  ): Promise<T | undefined> {
    for (const url of urls) {
      const to = this.#cluster.machines.find((m) => m.url === url && !m.retired);
      const value = await new Promise<T | undefined>((resolve) =>
        this.request<T | undefined>(to, timeoutMs, (s, answer) => answer(handle(s)), resolve),
      );
      if (value !== undefined) return value;
    }
    return undefined;
  }

  members(urls: readonly string[], timeoutMs: number): Promise<RemoteClusterView | undefined> {
    return this.#first(urls, timeoutMs, ({ member }) => {
      const members: readonly ClusterMember[] = member.cluster.members();
      return members.length === 0
        ? undefined
        : { clusterId: member.clusterId, members: members.map((m) => ({ ...m })) };
    });
  }

  version(
    urls: readonly string[],
    timeoutMs: number,
  ): Promise<{ readonly server: string; readonly cluster: string } | undefined> {
    return this.#first(urls, timeoutMs, ({ member }) => ({
      server: etcdServerVersion,
      cluster: member.cluster.version ?? 'not_decided',
    }));
  }

  async downgradeEnabled(): Promise<boolean> {
    return Promise.resolve(false);
  }

  stop(): void {
    this.#stopped = true;
    this.#redial?.cancel();
  }
}

/** A request body in transit, sent as one chunk per network message. */
class Upload {
  readonly #from: Process;
  readonly #to: Machine;
  readonly #pieces: readonly Uint8Array[];
  readonly #kind: 'rows' | 'files';
  readonly #done: (ok: boolean) => void;
  #receiver: Process | undefined;
  #request: FakeRequest | undefined;
  /** The number of chunks that have arrived. */
  #at = 0;
  #resend: Timer | undefined;
  #over = false;
  readonly #broken = (): void => this.abort();

  constructor(
    from: Process,
    to: Machine,
    pieces: readonly Uint8Array[],
    kind: 'rows' | 'files',
    done: (ok: boolean) => void,
  ) {
    this.#from = from;
    this.#to = to;
    this.#pieces = pieces;
    this.#kind = kind;
    this.#done = done;
  }

  step(): void {
    const { network, world } = this.#from.machine.cluster;
    const [here, there] = [this.#from.number, this.#to.number];
    const receiver = this.#to.process;
    if (
      this.#over ||
      network.isCut(here, there) ||
      receiver?.server === undefined ||
      (this.#receiver !== undefined && receiver !== this.#receiver)
    ) {
      this.abort();
      return;
    }
    const at = this.#at;
    network.send(here, there, true, false, () => {
      if (this.#over || at !== this.#at) return;
      if (!this.#from.alive || this.#to.process !== receiver) return this.abort();
      this.#at++;
      this.#resend?.cancel();
      this.#receiver = receiver;
      receiver.onDeath.add(this.#broken);
      world.at(world.now, receiver, () => {
        const answer = (ok: boolean): void => this.#answer(receiver, ok);
        this.#request ??=
          this.#kind === 'files'
            ? receiver.peers.takeStore(this.#from, answer)
            : receiver.peers.takeSnapshot(this.#from, answer);
        const piece = this.#pieces[at];
        if (piece === undefined) this.#request.onEnd?.();
        else {
          this.#request.onData?.(piece);
          world.at(world.now, this.#from, () => this.step());
        }
      });
    });
    this.#resend = world.at(world.now + resendMs, this.#from, () => this.step());
  }

  #answer(receiver: Process, ok: boolean): void {
    const { network, world } = receiver.machine.cluster;
    if (this.#over) return;
    network.send(receiver.number, this.#from.number, true, false, () => this.#finish(ok));
    this.#resend = world.at(world.now + resendMs, this.#from, () => this.#answer(receiver, ok));
  }

  abort(): void {
    if (this.#over) return;
    const request = this.#request;
    const receiver = this.#receiver;
    this.#finish(false);
    if (receiver?.alive === true) receiver.machine.cluster.world.at(0, receiver, () => request?.onAbort?.());
  }

  #finish(ok: boolean): void {
    if (this.#over) return;
    this.#over = true;
    this.#resend?.cancel();
    this.#receiver?.onDeath.delete(this.#broken);
    const { world } = this.#from.machine.cluster;
    world.at(world.now, this.#from, () => this.#done(ok));
  }
}

class FakeRequest implements HttpRequest {
  readonly method = 'POST';
  readonly path = '/raft/snapshot';
  readonly headers = new Map<string, string>();
  readonly host = 'sim';
  readonly protocol = '1.1';
  readonly secure = false;
  readonly peer = { address: 'sim', commonName: undefined, viaGateway: false };
  onData: ((chunk: Uint8Array) => void) | undefined;
  onEnd: (() => void) | undefined;
  onAbort: (() => void) | undefined;
  pause(): void {}
  resume(): void {}
}
