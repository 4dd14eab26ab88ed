/** Fake members with canned responses and no store. Each serves gRPC and metrics on one port of 127.0.0.1. */
import type { Member, StatusResponse } from '../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, KV, Maintenance, type MethodDef } from '../../src/api/gen/methods.ts';
import type { MessageInit } from '../../src/api/proto-io.ts';
import { errors } from '../../src/api/status.ts';
import { RealClock } from '../../src/host/real-clock.ts';
import { GrpcHandlerTable } from '../../src/wire/call.ts';
import { defaultWireLimits } from '../../src/wire/server/limits.ts';
import { ClientListener, type ClientListenerOptions } from '../../src/wire/server/listener.ts';
import { GrpcServer } from '../../src/wire/server/server-call.ts';
import { unreachableEndpoint } from './unreachable-endpoint.ts';

export interface FakeMember {
  readonly name?: string;
  readonly status?: MessageInit<StatusResponse>;
  readonly member?: MessageInit<Member>;
  readonly clusterId?: bigint;
  readonly hash?: number;
  /** The member's metrics. A function is called for each scrape. */
  readonly metrics?: readonly string[] | (() => readonly string[]);
  /** The delay of a linearizable read, which simulates waiting for a quorum. */
  readonly majorityMs?: number;
  /** How far the `Date` header of the member's HTTP responses is ahead of the real time. */
  readonly clockAheadMs?: number;
  /** Whether the member refuses plain HTTP requests. */
  readonly grpcOnly?: boolean;
  readonly tls?: ClientListenerOptions['tls'];
}

export class FakeCluster {
  readonly endpoints: readonly string[];
  readonly #listeners: readonly ClientListener[];

  private constructor(listeners: readonly ClientListener[], endpoints: readonly string[]) {
    this.#listeners = listeners;
    this.endpoints = endpoints;
  }

  static async start(fakes: readonly FakeMember[]): Promise<FakeCluster> {
    const members: MessageInit<Member>[] = [];
    const listeners = fakes.map((fake, i) => new ClientListener(listening(fake, BigInt(i + 1), members)));
    for (const listener of listeners) await listener.listen({ host: '127.0.0.1', port: 0 });
    const endpoints = listeners.map(
      (l, i) => `${fakes[i]?.tls === undefined ? 'http' : 'https'}://127.0.0.1:${l.port}`,
    );
    fakes.forEach(({ name, member }, i) =>
      members.push({
        ID: BigInt(i + 1),
        name: name ?? `m${i + 1}`,
        peerURLs: [`http://${unreachableEndpoint}`],
        clientURLs: [endpoints[i] ?? ''],
        ...member,
      }),
    );
    return new FakeCluster(listeners, endpoints);
  }

  async close(): Promise<void> {
    await Promise.all(this.#listeners.map((l) => l.close(0)));
  }
}

function listening(fake: FakeMember, memberId: bigint, members: readonly MessageInit<Member>[]): ClientListenerOptions {
  const table = new GrpcHandlerTable();
  const answer = <Req, Res>(method: MethodDef<Req, Res>, response: () => MessageInit<Res>): void =>
    table.addUnary(method, (call) => call.replyEncoded([method.response.encode(response())]));
  const header = { clusterId: fake.clusterId ?? 7n, memberId, revision: 1000 };
  const size = { dbSize: 20_000, dbSizeInUse: 20_000, dbSizeQuota: 2 ** 31 };
  answer(Maintenance.status, () => ({
    header,
    version: '3.7.1',
    ...size,
    leader: 1n,
    raftIndex: 9,
    raftAppliedIndex: 9,
    ...fake.status,
  }));
  answer(Maintenance.alarm, () => ({ header }));
  answer(Maintenance.hashKV, () => ({ header, hash: fake.hash ?? 42, compactRevision: 5, hashRevision: 1000 }));
  answer(Cluster.memberList, () => ({ header, members }));
  table.addUnary(KV.range, (call) => {
    const reply = (): void => call.replyEncoded([KV.range.response.encode({ header })]);
    if (call.request.serializable) reply();
    else setTimeout(reply, fake.majorityMs ?? 0);
  });
  table.addUnary(Auth.authStatus, (call) => call.fail(errors.permissionDenied));
  const { metrics = [] } = fake;
  const page = (): string =>
    ['etcd_server_has_leader 1', ...(typeof metrics === 'function' ? metrics() : metrics)]
      .map((line) => `${line}\n`)
      .join('');
  return {
    grpc: new GrpcServer({ table, limits: defaultWireLimits, clock: new RealClock() }),
    http: (_request, response) => {
      response.head(200, { date: new Date(Date.now() + (fake.clockAheadMs ?? 0)).toUTCString() });
      response.end(page());
    },
    grpcOnly: fake.grpcOnly,
    tls: fake.tls,
  };
}
