// Tests how `doctor` collects facts from clusters that cannot answer all its requests.
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { expect, it } from 'vitest';
import type { Member } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors } from '../../../../src/api/status.ts';
import { diagnoseCluster } from '../../../../src/ops/doctor/diagnose.ts';
import { collectFacts } from '../../../../src/ops/doctor/collect-facts.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { ClientListener } from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';
import { FakeCluster } from '../../../support/fake-member.ts';
import { processClock } from '../../../../src/host/process-clock.ts';

async function serving(table: GrpcHandlerTable): Promise<ClientListener> {
  const listener = new ClientListener({
    grpc: new GrpcServer({ table, limits: defaultWireLimits, clock: new RealClock() }),
    http: (_request, response) => response.abort(),
  });
  await listener.listen({ host: '127.0.0.1', port: 0 });
  return listener;
}

/** Fakes an etcd 3.4 member, which lacks the AuthStatus RPC. */
function old(authEnabled: boolean): Promise<ClientListener> {
  const table = new GrpcHandlerTable();
  table.addUnary(Maintenance.status, (call) =>
    call.replyEncoded([Maintenance.status.response.encode({ version: '3.4.23' })]),
  );
  table.addUnary(Cluster.memberList, (call) =>
    call.replyEncoded([Cluster.memberList.response.encode({ members: [] })]),
  );
  table.addUnary(Auth.userList, (call) =>
    authEnabled
      ? call.fail(errors.userEmpty)
      : call.replyEncoded([Auth.userList.response.encode({ users: ['root', 'ann'] })]),
  );
  return serving(table);
}

it.each([
  [false, { authEnabled: false, users: 2, hasRoot: true }],
  [true, { authEnabled: undefined, users: 0 }],
])('collectFacts infers the auth state of etcd 3.4 (auth enabled: %s)', async (authEnabled, seen) => {
  const member = await old(authEnabled);
  try {
    const client = { connect: connectHttp2, endpoints: [`http://127.0.0.1:${member.port}`] };
    expect(
      await collectFacts({
        client,
        clock: processClock,
        probeTimeoutMs: 20_000,
        deep: false,
        lookup: () => Promise.resolve(),
      }),
    ).toMatchObject(seen);
  } finally {
    await member.close(0);
  }
});

it('collectFacts takes alarms from Status when the Alarm RPC does not respond', async () => {
  const table = new GrpcHandlerTable();
  const errors = ['alarm:CORRUPT', 'memberID:7 alarm:NOSPACE ', 'etcdserver: no leader'];
  table.addUnary(Maintenance.status, (call) =>
    call.replyEncoded([
      Maintenance.status.response.encode({ header: { memberId: 1n }, version: '3.7.1', leader: 1n, errors }),
    ]),
  );
  table.addUnary(Cluster.memberList, (call) =>
    call.replyEncoded([Cluster.memberList.response.encode({ members: [] })]),
  );
  table.addUnary(Maintenance.alarm, () => undefined);
  const member = await serving(table);
  try {
    const client = { connect: connectHttp2, endpoints: [`http://127.0.0.1:${member.port}`] };
    const { alarms } = await collectFacts({
      client,
      clock: processClock,
      probeTimeoutMs: 1000,
      deep: false,
      lookup: () => Promise.resolve(),
    });
    expect(alarms).toEqual([
      { memberID: 0n, alarm: 2 },
      { memberID: 7n, alarm: 1 },
    ]);
  } finally {
    await member.close(0);
  }
});

it.each([
  ['has since lost its leader', [1n, 0n], { leader: 0n, isStalled: false }],
  ['still has a leader', [1n, 1n], { leader: 1n, isStalled: true }],
])('collectFacts re-checks the status after a stalled call to a member that %s', async (_, leaders, seen) => {
  const table = new GrpcHandlerTable();
  const left = [...leaders];
  table.addUnary(Maintenance.status, (call) =>
    call.replyEncoded([
      Maintenance.status.response.encode({ header: { memberId: 1n }, version: '3.7.1', leader: left.shift() ?? 0n }),
    ]),
  );
  table.addUnary(Cluster.memberList, (call) =>
    call.replyEncoded([Cluster.memberList.response.encode({ members: [] })]),
  );
  table.addUnary(Auth.authStatus, (call) => call.replyEncoded([Auth.authStatus.response.encode({ enabled: true })]));
  // The Alarm RPC hangs, as it does without a quorum.
  table.addUnary(Maintenance.alarm, () => undefined);
  const member = await serving(table);
  try {
    const client = { connect: connectHttp2, endpoints: [`http://127.0.0.1:${member.port}`] };
    const { probes: visits, isStalled } = await collectFacts({
      client,
      clock: processClock,
      probeTimeoutMs: 1000,
      deep: false,
      lookup: () => Promise.resolve(),
    });
    expect({ leader: visits[0]?.status?.leader, isStalled }).toEqual(seen);
  } finally {
    await member.close(0);
  }
});

const listOf = (urls: readonly string[]): MessageInit<Member>[] =>
  urls.map((url, i) => ({ ID: BigInt(i + 1), name: `m${i + 1}`, clientURLs: [url], peerURLs: [] }));

it('collectFacts reads alarms and auth state from a member with a leader, not an isolated one', async () => {
  const tables = [new GrpcHandlerTable(), new GrpcHandlerTable()] as const;
  const urls: string[] = [];
  tables.forEach((table, i) => {
    const header = { memberId: BigInt(i + 1) };
    table.addUnary(Maintenance.status, (call) =>
      call.replyEncoded([Maintenance.status.response.encode({ header, version: '3.7.1', leader: BigInt(2 * i) })]),
    );
    table.addUnary(Cluster.memberList, (call) =>
      call.replyEncoded([Cluster.memberList.response.encode({ header, members: listOf(urls) })]),
    );
    table.addUnary(Auth.authStatus, (call) =>
      i === 0 ? undefined : call.replyEncoded([Auth.authStatus.response.encode({ enabled: true })]),
    );
    table.addUnary(Maintenance.alarm, (call) =>
      i === 0
        ? undefined
        : call.replyEncoded([Maintenance.alarm.response.encode({ alarms: [{ memberID: 2n, alarm: 2 }] })]),
    );
  });
  const members = await Promise.all(tables.map(serving));
  urls.push(...members.map((m) => `http://127.0.0.1:${m.port}`));
  try {
    const client = { connect: connectHttp2, endpoints: urls.slice(0, 1) };
    const facts = await collectFacts({
      client,
      clock: processClock,
      probeTimeoutMs: 1500,
      deep: false,
      lookup: () => Promise.resolve(),
    });
    expect(facts).toMatchObject({ alarms: [{ memberID: 2n }], authEnabled: true, isStalled: false });
  } finally {
    await Promise.all(members.map((m) => m.close(0)));
  }
});

it('doctor gives the verdict "unknown" when the endpoint is a gRPC proxy', async () => {
  const fake = await FakeCluster.start([{ member: { ID: 0n, clientURLs: ['127.0.0.1:9'] } }]);
  try {
    const client = { connect: connectHttp2, endpoints: fake.endpoints };
    const report = diagnoseCluster(
      await collectFacts({
        client,
        clock: processClock,
        probeTimeoutMs: 20_000,
        deep: false,
        lookup: () => Promise.resolve(),
      }),
      'tsetcd',
    );
    expect(report).toMatchObject({ verdict: 'unknown', members: 0, findings: [] });
    expect(report.unseen).toContainEqual(expect.stringContaining('a gRPC proxy answers'));
  } finally {
    await fake.close();
  }
});

it('doctor retries through a load balancer and reports a hung member behind it', async () => {
  const table = new GrpcHandlerTable();
  const header = { clusterId: 7n, memberId: 1n };
  const urls: string[] = [];
  table.addUnary(Maintenance.status, (call) =>
    call.replyEncoded([Maintenance.status.response.encode({ header, version: '3.7.1', leader: 1n })]),
  );
  table.addUnary(Cluster.memberList, (call) =>
    call.replyEncoded([Cluster.memberList.response.encode({ header, members: listOf(urls) })]),
  );
  const member = await serving(table);
  const held = new Set<Socket>();
  let hangs = true;
  const balancer = createServer((socket) => {
    held.add(socket);
    socket.on('error', () => undefined);
    // Route connections to a hung backend until doctor closes one.
    if (hangs) return void socket.on('close', () => (hangs = false)).resume();
    const to = connect(member.port, '127.0.0.1');
    held.add(to);
    to.on('error', () => undefined);
    socket.pipe(to).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(balancer, 'listening');
  const url = `http://127.0.0.1:${(balancer.address() as AddressInfo).port}`;
  urls.push(url, url, url);
  try {
    const client = { connect: connectHttp2, endpoints: [url] };
    const report = diagnoseCluster(
      await collectFacts({
        client,
        clock: processClock,
        probeTimeoutMs: 1500,
        deep: false,
        lookup: () => Promise.resolve(),
      }),
      'tsetcd',
    );
    expect(report.members).toBe(3);
    expect(report.findings.map((f) => f.what)).toContainEqual(
      expect.stringContaining(
        'is a load balancer for several members, and one of them accepts connections, but does not answer',
      ),
    );
  } finally {
    balancer.close();
    for (const socket of held) socket.destroy();
    await member.close(0);
  }
});

it('doctor reports not-etcd for an HTTP server that responds only on a retry', async () => {
  const other = createHttpServer((_request, response) => response.end('no etcd')).listen(0, '127.0.0.1');
  const held = new Set<Socket>();
  let isBusy = true;
  const busy = createServer((socket) => {
    held.add(socket);
    socket.on('error', () => undefined);
    if (isBusy) socket.on('close', () => (isBusy = false)).resume();
    else other.emit('connection', socket);
  }).listen(0, '127.0.0.1');
  await once(busy, 'listening');
  try {
    const client = { connect: connectHttp2, endpoints: [`http://127.0.0.1:${(busy.address() as AddressInfo).port}`] };
    const { findings } = diagnoseCluster(
      await collectFacts({
        client,
        clock: processClock,
        probeTimeoutMs: 1000,
        deep: false,
        lookup: () => Promise.resolve(),
      }),
      'tsetcd',
    );
    expect(findings.map((f) => f.id)).toEqual(['not-etcd']);
  } finally {
    busy.close();
    other.close();
    for (const socket of held) socket.destroy();
  }
});

it('doctor does not report a member as down if it responds on a retry', async () => {
  const members = listOf(['', '']);
  const tables = members.map(({ ID: memberId = 0n }) => {
    const table = new GrpcHandlerTable();
    const header = { clusterId: 7n, memberId };
    table.addUnary(Maintenance.status, (call) =>
      call.replyEncoded([Maintenance.status.response.encode({ header, version: '3.7.1', leader: 1n })]),
    );
    table.addUnary(Cluster.memberList, (call) =>
      call.replyEncoded([Cluster.memberList.response.encode({ header, members })]),
    );
    return table;
  });
  const [one, two] = await Promise.all(tables.map(serving));
  const held = new Set<Socket>();
  let isBusy = true;
  const busy = createServer((socket) => {
    held.add(socket);
    socket.on('error', () => undefined);
    if (isBusy) return void socket.on('close', () => (isBusy = false)).resume();
    const to = connect(two?.port ?? 0, '127.0.0.1');
    held.add(to);
    to.on('error', () => undefined);
    socket.pipe(to).pipe(socket);
  }).listen(0, '127.0.0.1');
  await once(busy, 'listening');
  const urls = [one?.port, (busy.address() as AddressInfo).port].map((port) => `http://127.0.0.1:${port}`);
  members.splice(0, 2, ...listOf(urls));
  try {
    const client = { connect: connectHttp2, endpoints: urls.slice(0, 1) };
    const report = diagnoseCluster(
      await collectFacts({
        client,
        clock: processClock,
        probeTimeoutMs: 1500,
        deep: false,
        lookup: () => Promise.resolve(),
      }),
      'tsetcd',
    );
    expect([isBusy, report.findings.filter((f) => f.severity === 'critical')]).toEqual([false, []]);
  } finally {
    busy.close();
    for (const socket of held) socket.destroy();
    await Promise.all([one?.close(0), two?.close(0)]);
  }
});

it('collectFacts retries a MemberList call that hangs behind a load balancer', async () => {
  const table = new GrpcHandlerTable();
  const header = { clusterId: 7n, memberId: 1n };
  const urls: string[] = [];
  let asked = 0;
  table.addUnary(Maintenance.status, (call) =>
    call.replyEncoded([Maintenance.status.response.encode({ header, version: '3.7.1', leader: 1n })]),
  );
  table.addUnary(Cluster.memberList, (call) => {
    if (asked++ > 0) call.replyEncoded([Cluster.memberList.response.encode({ header, members: listOf(urls) })]);
  });
  const member = await serving(table);
  const url = `http://127.0.0.1:${member.port}`;
  urls.push(url, url, url);
  try {
    const client = { connect: connectHttp2, endpoints: [url] };
    expect(
      (
        await collectFacts({
          client,
          clock: processClock,
          probeTimeoutMs: 1500,
          deep: false,
          lookup: () => Promise.resolve(),
        })
      ).members,
    ).toHaveLength(3);
  } finally {
    await member.close(0);
  }
});

it('collectFacts re-reads the applied index so that concurrent writes do not look like lag', async () => {
  // The applied index advances by thousands between two Status responses.
  const entries = [[1000, 9000], [9000]] as const;
  const members = await Promise.all(
    entries.map((left, i) => {
      const table = new GrpcHandlerTable();
      let asked = 0;
      table.addUnary(Maintenance.status, (call) => {
        const at = left[asked++] ?? 9000;
        const status = {
          header: { memberId: BigInt(i + 1) },
          version: '3.7.1',
          leader: 1n,
          raftIndex: at,
          raftAppliedIndex: at,
        };
        call.replyEncoded([Maintenance.status.response.encode(status)]);
      });
      return serving(table);
    }),
  );
  try {
    const client = { connect: connectHttp2, endpoints: members.map((m) => `http://127.0.0.1:${m.port}`) };
    const { probes: visits } = await collectFacts({
      client,
      clock: processClock,
      probeTimeoutMs: 20_000,
      deep: false,
      lookup: () => Promise.resolve(),
    });
    expect(visits.map((v) => v.status?.raftAppliedIndex)).toEqual([9000, 9000]);
  } finally {
    await Promise.all(members.map((m) => m.close(0)));
  }
});

it.each([
  ['twice when no fsync is slow', [0, 0, 0], 2],
  ['four times when slow fsyncs keep occurring', [0, 1, 2, 3, 4], 4],
])('collectFacts samples the metrics %s', async (_, slow, readings) => {
  const times = [...slow];
  let read = 0;
  const metrics = (): string[] => {
    read++;
    const name = 'etcd_disk_wal_fsync_duration_seconds_bucket';
    return [`${name}{le="0.128"} 7`, `${name}{le="+Inf"} ${7 + (times.shift() ?? 0)}`];
  };
  const fake = await FakeCluster.start([{ metrics }]);
  try {
    const client = { connect: connectHttp2, endpoints: fake.endpoints };
    const { latencies: paces } = await collectFacts({
      client,
      clock: processClock,
      probeTimeoutMs: 20_000,
      deep: false,
      lookup: () => Promise.resolve(),
    });
    expect(paces?.[0]?.metrics?.all('etcd_disk_wal_fsync_duration_seconds_bucket')[1]?.value).toBe(
      7 + (slow[readings - 1] ?? 0),
    );
    expect(read).toBe(readings);
  } finally {
    await fake.close();
  }
});
