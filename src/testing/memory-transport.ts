/** Carries messages between members in one process: what `src/server/peer` does over HTTP. */
import { MessageCodec } from '../api/gen/raftpb.ts';
import { errors, type Status } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import type { Disk } from '../base/disk.ts';
import { etcdServerVersion } from '../base/version.ts';
import type { MemberId, Message } from '../raft/types.ts';
import type { LeaseInfo, MemberChangeCallback } from '../server/consensus/facade.ts';
import {
  type PeerKvHash,
  toPeerKvHash,
  type PeerTransport,
  type PeerVersion,
} from '../server/consensus/peer-transport.ts';
import { hex16 } from '../server/wal/format.ts';
import type { BackendView } from '../store/backend.ts';
import { BoltSnapshot } from '../store/bbolt/bolt-snapshot.ts';
import type { RunningServer } from '../server/server-types.ts';

export interface MemoryTransportPeer {
  readonly server: RunningServer;
  readonly disk: Disk;
  readonly snapDir: string;
}

export interface MemoryTransportOptions {
  readonly clock: Clock;
  /** The sender; undefined once it has stopped. */
  readonly own: () => RunningServer | undefined;
  /** Another member, if the sender can reach it now. */
  readonly reach: (id: MemberId) => MemoryTransportPeer | undefined;
}

export class MemoryTransport implements PeerTransport {
  readonly #options: MemoryTransportOptions;
  readonly #peers = new Set<MemberId>();

  constructor(options: MemoryTransportOptions) {
    this.#options = options;
  }

  send(messages: readonly Message[]): void {
    // Encode the messages immediately, since the sender may reuse the buffers of their entries.
    const encoded = messages.map((message) => MessageCodec.encode(message));
    this.#options.clock.defer(() => {
      for (const bytes of encoded) this.#deliver(MessageCodec.decode(bytes));
    });
  }

  sendSnapshot(message: Message, view: BackendView): void {
    const snapshot = new BoltSnapshot({ view, clock: this.#options.clock });
    void this.#copySnapshot(message, snapshot)
      .catch(() => false)
      .then((isDelivered) => {
        snapshot.close();
        this.#options.own()?.member.loop.reportSnapshot(message.to, isDelivered);
      });
  }

  addPeer(id: MemberId): void {
    this.#peers.add(id);
  }

  removePeer(id: MemberId): void {
    this.#peers.delete(id);
  }

  updatePeer(): void {}

  activeSince(id: MemberId): number | undefined {
    return this.#options.reach(id) === undefined ? undefined : -Infinity;
  }

  versions(done: (versions: ReadonlyMap<MemberId, PeerVersion | undefined>) => void): void {
    this.#callAllPeers(
      ({ member }, answer) => answer({ server: etcdServerVersion, cluster: member.cluster.version ?? 'not_decided' }),
      done,
    );
  }

  hashes(revision: number, done: (hashes: ReadonlyMap<MemberId, PeerKvHash | undefined>) => void): void {
    this.#callAllPeers(({ member: { kv } }, answer) => {
      kv.hashByRev(Math.max(revision, 0), (error, hash) =>
        answer(error === undefined && hash ? toPeerKvHash(hash, kv.currentRev) : undefined),
      );
    }, done);
  }

  /** Does nothing: in-memory disks have no corrupt rows to repair. */
  row(): number {
    return 0;
  }

  revisionTimes(id: MemberId, from: number, done: (times: Buffer | undefined) => void): void {
    this.#callPeer(id, (server) => done(server && Buffer.concat([...server.times.encoded(from)])));
  }

  renewLease(leader: MemberId, id: bigint, done: (error: Status | undefined, ttl: number) => void): void {
    this.#callPeer(leader, (server) =>
      server?.member.isLeader === true ? server.member.renewLease(id, done) : done(errors.noLeader, 0),
    );
  }

  leaseTimeToLive(
    leader: MemberId,
    id: bigint,
    withKeys: boolean,
    done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
  ): void {
    this.#callPeer(leader, (server) =>
      server?.member.isLeader === true
        ? server.member.leaseTimeToLive(id, withKeys, done)
        : done(errors.noLeader, undefined),
    );
  }

  promoteMember(leader: MemberId, id: MemberId, done: MemberChangeCallback): void {
    this.#callPeer(leader, (server) =>
      server === undefined ? done(errors.noLeader, undefined) : server.member.promoteMember(id, done),
    );
  }

  stop(): void {}

  #deliver(message: Message): boolean {
    const peer = this.#options.reach(message.to);
    if (peer === undefined) this.#options.own()?.member.loop.reportUnreachable(message.to);
    else peer.server.member.step(message);
    return peer !== undefined;
  }

  /** Writes the store to the receiver's disk, and then delivers the message. */
  async #copySnapshot(message: Message, snapshot: BoltSnapshot): Promise<boolean> {
    const chunks: Uint8Array[] = [];
    await snapshot.totalBytes();
    for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next())
      chunks.push(Buffer.from(chunk));
    const peer = this.#options.reach(message.to);
    if (peer === undefined) return false;
    const file = peer.disk.open(`${peer.snapDir}/${hex16(message.snapshot?.metadata?.index ?? 0)}.snap.db`, {
      write: true,
      create: true,
    });
    file.truncate(0);
    for (const chunk of chunks) file.write(chunk, file.size());
    file.close();
    return this.#deliver(message);
  }

  /**
   * Calls `handle` in a later event loop turn with the peer's server, or with undefined if the peer is unreachable
   * then. Does nothing if the sender has stopped.
   */
  #callPeer(id: MemberId, handle: (server: RunningServer | undefined) => void): void {
    this.#options.clock.defer(() => {
      if (this.#options.own() !== undefined) handle(this.#options.reach(id)?.server);
    });
  }

  #callAllPeers<T>(
    handle: (server: RunningServer, answer: (value: T | undefined) => void) => void,
    done: (answers: ReadonlyMap<MemberId, T | undefined>) => void,
  ): void {
    const answers = new Map<MemberId, T | undefined>();
    const ids = [...this.#peers];
    if (ids.length === 0) return done(answers);
    for (const id of ids) {
      const answer = (value: T | undefined): void => {
        if (answers.set(id, value).size === ids.length) done(answers);
      };
      this.#callPeer(id, (server) => (server === undefined ? answer(undefined) : handle(server, answer)));
    }
  }
}
