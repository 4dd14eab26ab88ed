/**
 * A member without raft, for testing the gRPC services. It runs the real server modules on the in-memory ModelBackend,
 * and applies each proposal in the next event loop turn.
 */
import { StallMonitor } from '../../../../src/server/consensus/stall-monitor.ts';
import {
  DeleteRangeRequest,
  InternalRaftRequest,
  PutRequest,
  TxnRequest,
} from '../../../../src/api/gen/etcdserverpb.ts';
import { KV, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { errors, RpcError, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import type { RaftStatus } from '../../../../src/raft/machine.ts';
import type { MemberId } from '../../../../src/raft/types.ts';
import { AlarmStore } from '../../../../src/server/alarm/alarm-store.ts';
import { Applier } from '../../../../src/server/apply/applier.ts';
import { BackendQuota } from '../../../../src/server/apply/quota.ts';
import type { AuthInfo, ProposalCallback, RaftRequest } from '../../../../src/api/proposal.ts';
import type { AuthStore } from '../../../../src/server/auth/auth-store.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import type { LeaseInfo, MemberChangeCallback, MemberFacade } from '../../../../src/server/consensus/facade.ts';
import { Lessor } from '../../../../src/server/lease/lessor.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import { registerServices } from '../../../../src/server/services/services.ts';
import type { DbSnapshotReader, DbSnapshotSource } from '../../../../src/server/services/snapshot-source.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import type { ClientStream } from '../../../../src/wire/channel.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';

const expiryScanMs = 100;

export class RaftlessMember implements MemberFacade {
  readonly config: ServerConfig;
  readonly clock: Clock;
  readonly random = new SeededRandom(7);
  readonly log = silentLog;
  readonly memberId: MemberId = 0x1234n;
  readonly clusterId = 0xabcdn;
  readonly backend = new ModelBackend();
  readonly kv: WatchableStore;
  readonly lessor: Lessor;
  readonly auth: AuthStore;
  readonly alarms: AlarmStore;
  readonly cluster: ClusterMembership;
  readonly raftTerm = 2;
  committedIndex = 4;
  leader: MemberId = 0x1234n;
  isLearner = false;
  readonly #applier: Applier;
  readonly #stops = new Set<() => void>();
  readonly #losses = new Set<() => void>();
  #nextId = 1000n;

  constructor(options: { config?: Partial<ServerConfig>; auth?: AuthStore; clock?: Clock } = {}) {
    this.config = {
      maxTxnOps: 128,
      bufferBytes: 64 << 20,
      maxRequestBytes: 1_572_864,
      quotaPrefixBytes: new Map(),
      quotaBackendBytes: 0,
      watchProgressNotifyMs: 600_000,
      ...options.config,
    } as ServerConfig;
    this.clock = options.clock ?? new RealClock();
    const { backend } = this;
    this.kv = new WatchableStore({ backend, clock: this.clock, log: this.log });
    this.lessor = new Lessor({ clock: this.clock, backend, minTtl: 2 });
    this.lessor.promote(0);
    this.alarms = new AlarmStore(backend);
    this.auth = options.auth ?? noAuth;
    this.cluster = new ClusterMembership(backend, this.clusterId);
    this.cluster.add({
      id: this.memberId,
      peerUrls: ['http://127.0.0.1:1'],
      isLearner: false,
      name: 'default',
      clientUrls: ['http://127.0.0.1:2'],
    });
    this.cluster.setVersion('3.7.0');
    const quota = new BackendQuota(this.config.quotaBackendBytes, backend);
    this.#applier = new Applier({ ...this, quota });
    this.clock.every(expiryScanMs, () => {
      for (const id of this.lessor.due(100)) this.propose({ leaseRevoke: { ID: id } }, undefined, { complete() {} });
    });
  }

  get appliedIndex(): number {
    return this.committedIndex;
  }

  get isLeader(): boolean {
    return this.leader === this.memberId;
  }

  raftStatus(): RaftStatus {
    throw new Error('there is no raft here');
  }

  nextId(): bigint {
    return this.#nextId++;
  }

  propose(request: RaftRequest, auth: AuthInfo | undefined, completion: ProposalCallback): void {
    const body = InternalRaftRequest.encode({
      ...request,
      header: { ID: this.nextId(), username: auth?.username, authRevision: auth?.revision },
    });
    this.#apply(body, completion);
  }

  proposeEncoded(field: number, request: Uint8Array, auth: AuthInfo | undefined, completion: ProposalCallback): void {
    const name = field === 4 ? 'put' : field === 5 ? 'deleteRange' : 'txn';
    const inner = InternalRaftRequest.encode({
      header: { ID: this.nextId(), username: auth?.username, authRevision: auth?.revision },
    });
    const decoded = InternalRaftRequest.decode(inner);
    const codec = { put: PutRequest, deleteRange: DeleteRangeRequest, txn: TxnRequest }[name];
    Object.assign(decoded, { [name]: codec.decode(request) });
    this.#apply(InternalRaftRequest.encode(decoded), completion);
  }

  #apply(body: Uint8Array, completion: ProposalCallback): void {
    this.clock.defer(() => {
      if (body.length > this.config.maxRequestBytes) return completion.complete(errors.requestTooLarge, undefined);
      this.committedIndex++;
      completion.complete(undefined, this.#applier.apply(InternalRaftRequest.decode(body)));
    });
  }

  get readAgreedMs(): number {
    return this.clock.mono();
  }

  linearizableRead(done: (error: Status | undefined) => void): void {
    this.clock.defer(() => done(this.leader === 0n ? errors.noLeader : undefined));
  }

  addMember(peerUrls: readonly string[], isLearner: boolean, done: MemberChangeCallback): void {
    const member = { id: this.nextId(), peerUrls, isLearner, name: '', clientUrls: [] };
    this.cluster.add(member);
    done(undefined, { member, members: this.cluster.members() });
  }

  removeMember(id: MemberId, done: MemberChangeCallback): void {
    done(this.cluster.member(id) === undefined ? errors.memberNotFound : errors.memberNotEnoughStarted, undefined);
  }

  updateMember(id: MemberId, peerUrls: readonly string[], done: MemberChangeCallback): void {
    if (this.cluster.member(id) === undefined) return done(errors.memberNotFound, undefined);
    this.cluster.updatePeerUrls(id, peerUrls);
    done(undefined, { member: undefined, members: this.cluster.members() });
  }

  promoteMember(id: MemberId, done: MemberChangeCallback): void {
    done(this.cluster.member(id) === undefined ? errors.memberNotFound : errors.memberNotLearner, undefined);
  }

  moveLeader(to: MemberId, done: (error: Status | undefined) => void): void {
    done(to === this.memberId ? undefined : errors.badLeaderTransferee);
  }

  renewLease(id: bigint, done: (error: Status | undefined, ttl: number) => void): void {
    const ttl = this.lessor.renew(id);
    done(ttl === undefined ? errors.leaseNotFound : undefined, ttl ?? 0);
  }

  leaseTimeToLive(
    id: bigint,
    withKeys: boolean,
    done: (error: Status | undefined, info: LeaseInfo | undefined) => void,
  ): void {
    const lease = this.lessor.lookup(id);
    if (lease === undefined) return done(undefined, { ttl: -1, grantedTtl: 0, keys: [] });
    done(undefined, {
      ttl: this.lessor.remaining(id) ?? 0,
      grantedTtl: lease.ttl,
      keys: withKeys ? this.backend.leaseKeys(id) : [],
    });
  }

  readonly stall = new StallMonitor({ electionMs: 1000, requestTimeoutMs: 7000 }, silentLog);
  readonly stallRefusal = errors.noLeader;

  onLeaderLost(fn: () => void): () => void {
    this.#losses.add(fn);
    return () => this.#losses.delete(fn);
  }

  onStop(fn: () => void): () => void {
    this.#stops.add(fn);
    return () => this.#stops.delete(fn);
  }

  /** The number of registered listeners. Tests check that finished streams leave none. */
  get listeners(): number {
    return this.#stops.size + this.#losses.size;
  }

  loseLeader(): void {
    this.leader = 0n;
    for (const fn of [...this.#losses]) fn();
  }

  stopped = false;

  stop(): void {
    this.stopped = true;
    for (const fn of [...this.#stops]) fn();
  }
}

/** An auth store with authentication disabled, which permits everything. */
export const noAuth: AuthStore = {
  loginOf: () => undefined,
  isLoginValid: () => true,
  onChange: () => {},
  enabled: false,
  revision: 1,
  authInfo: () => ({ error: undefined, info: undefined }),
  check: () => undefined,
  checkRange: () => undefined,
  checkAdmin: () => undefined,
  checkUser: () => undefined,
  checkLease: () => undefined,
  findForbiddenLeaseKey: () => undefined,
  findOwnRoles: () => new Map(),
  rootInfo: () => undefined,
  tokenIndex: () => 0,
  hashLoggedPassword: (request) => ({ request }),
  apply: () => ({ error: errors.authNotEnabled, rev: 0, body: [], whenCompacted: undefined }),
  prepare: (request, done) => done(undefined, request),
  restore() {},
  close() {},
};

/** A snapshot source that consists of zeros, and counts its open readers. */
export class ZeroSnapshot implements DbSnapshotSource {
  readers = 0;
  readonly #bytes: number;

  constructor(bytes: number) {
    this.#bytes = bytes;
  }

  open(): DbSnapshotReader {
    let left = this.#bytes;
    this.readers++;
    return {
      totalBytes: () => Promise.resolve(this.#bytes),
      next: () => {
        const n = Math.min(left, 50_000);
        left -= n;
        return Promise.resolve(n === 0 ? undefined : new Uint8Array(n));
      },
      close: () => {
        this.readers--;
      },
    };
  }
}

/** A member with its gRPC services, which tests call in-process. */
export class ServicesFixture {
  readonly member: RaftlessMember;
  readonly table = new GrpcHandlerTable();
  readonly snapshots = new ZeroSnapshot(401_408);
  readonly channel: InProcessChannel;
  readonly errors: unknown[] = [];
  readonly endWaits: () => Promise<void>;

  constructor(options: ConstructorParameters<typeof RaftlessMember>[0] = {}) {
    this.member = new RaftlessMember(options);
    ({ endWaits: this.endWaits } = registerServices(this.table, this.member, { snapshots: this.snapshots }));
    this.channel = new InProcessChannel({
      table: this.table,
      clock: this.member.clock,
      onHandlerError: (e) => this.errors.push(e),
    });
  }

  async put(key: string, value = ''): Promise<number> {
    return (await this.channel.unary(KV.put, { key: utf8Bytes(key), value: utf8Bytes(value) })).header?.revision ?? 0;
  }

  /** Opens a stream that records the messages it receives. */
  stream<Req, Res>(method: MethodDef<Req, Res>, metadata?: Readonly<Record<string, string>>): RecordedStream<Req, Res> {
    return new RecordedStream(this.channel.stream(method, { metadata }));
  }
}

export class RecordedStream<Req, Res> {
  readonly stream: ClientStream<Req, Res>;
  readonly received: Res[] = [];
  end: Status | undefined;

  constructor(stream: ClientStream<Req, Res>) {
    this.stream = stream;
    stream.onMessage = (m) => this.received.push(m);
    stream.onEnd = (status) => {
      this.end = status;
    };
  }
}

/** The status that a promise is rejected with. */
export async function rejectionStatus(promise: Promise<unknown>): Promise<Status> {
  try {
    await promise;
  } catch (e) {
    if (e instanceof RpcError) return e.status;
    throw e;
  }
  throw new Error('it was not refused');
}
