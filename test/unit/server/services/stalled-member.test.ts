// Tests how the services respond and clean up while the member's disk is stalled.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Auth, Cluster, Election, KV, Lease, Lock, type MethodDef, methods } from '../../../../src/api/gen/methods.ts';
import { diskStalledStatus, errors, noConnectionStatus } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';
import { noAuth, rejectionStatus, ServicesFixture } from './raftless-member.ts';

const name = utf8Bytes('l');
let clock: FakeClock;
let services: ServicesFixture;
beforeEach(async () => {
  clock = new FakeClock({ defer: setImmediate });
  services = new ServicesFixture({ clock });
  for (const ID of [1n, 2n]) await services.channel.unary(Lease.leaseGrant, { ID, TTL: 1e6 });
});

function stall() {
  const { member } = services;
  const read = vi.spyOn(member, 'linearizableRead').mockImplementation((done) => done(errors.noLeader));
  vi.spyOn(member, 'propose').mockImplementation((_r, _a, done) => done.complete(errors.noLeader, undefined));
  vi.spyOn(member, 'proposeEncoded').mockImplementation((_f, _r, _a, done) =>
    done.complete(errors.noLeader, undefined),
  );
  member.stall.update(3000, true);
  return read;
}
function recover(): void {
  vi.restoreAllMocks();
  services.member.stall.update(0, false);
}
const advanceUntil = (condition: () => boolean) =>
  until(() => {
    clock.advance(250);
    return condition();
  });
const isWaiting = (): boolean => services.member.kv.watchers.watcherCount === 1;

it.each<[string, MethodDef, object]>([
  ['a put', KV.put, { key: name }],
  ['a deletion', KV.deleteRange, { key: name }],
  ['a read-only transaction', KV.txn, { success: [{ requestRange: { key: name } }] }],
  ['a compaction', KV.compact, { revision: 1 }],
  ['a lease grant', Lease.leaseGrant, { TTL: 5 }],
  ['Lock', Lock.lock, { name, lease: 1n }],
  ['Campaign', Election.campaign, { name }],
])('a stalled member refuses %s with the status that each client retries elsewhere', async (_, method, request) => {
  stall();
  const call = (metadata: Record<string, string>) =>
    rejectionStatus(services.channel.unary(method, request, { metadata }));
  for (const metadata of [{}, { hasleader: 'true' }]) {
    expect(await call(metadata)).toEqual(errors.noLeader);
    expect(await call({ ...metadata, 'client-api-version': '3.7' })).toEqual({
      code: 14,
      message: 'there is no connection available',
    });
  }
});

describe("etcd's Go client at a stalled member", () => {
  const metadata = { 'client-api-version': '3.7' };
  const leader = { name, key: name, rev: 1, lease: 1n };
  const requests: Record<string, object> = {
    Txn: { success: [{ requestPut: { key: name } }] },
    MemberAdd: { peerURLs: ['http://127.0.0.1:1'] },
    MemberList: { linearizable: true },
    Proclaim: { leader },
    Resign: { leader },
  };
  /** These RPCs need neither the member's disk nor its latest data, or concern only this member. */
  const local = new Set(['Status', 'Hash', 'HashKV', 'MoveLeader', 'LeaseLeases', Cluster.memberPromote.name]);
  const etcdMethods = methods.filter(({ path }) => /^\/(etcdserverpb|v3lockpb|v3electionpb)\./.test(path));
  /** The status that makes the Go client try its next endpoint. For a Range, any `Unavailable` status does. */
  const movesOn = (method: MethodDef) => (method === KV.range ? errors.noLeader : noConnectionStatus);
  const unaryStatus = (method: MethodDef) =>
    rejectionStatus(services.channel.unary(method, { key: name, name, ...requests[method.name] }, { metadata }));

  it.each(etcdMethods.filter((method) => !method.responseStream && !local.has(method.name)))(
    'moves on from $name',
    async (method) => {
      stall();
      vi.spyOn(services.member, 'leaseTimeToLive').mockImplementation((_id, _keys, done) =>
        done(errors.noLeader, undefined),
      );
      const isAboutText = /^(User|Role|Authenticate)/.test(method.name);
      requests[method.name] ??= isAboutText ? { name: 'n' } : {};
      expect(await unaryStatus(method)).toEqual(method.name === 'Defragment' ? diskStalledStatus : movesOn(method));
    },
  );

  it('moves on from Authenticate if the member can read but not write', async () => {
    stall().mockImplementation((done) => done(undefined));
    expect(await rejectionStatus(services.channel.unary(Auth.authenticate, { name: 'n' }, { metadata }))).toEqual(
      noConnectionStatus,
    );
  });

  it.each(etcdMethods)('moves on from $name with a token that the member has not applied', async (method) => {
    services = new ServicesFixture({ clock, auth: { ...noAuth, enabled: true, tokenIndex: () => Infinity } });
    stall();
    const call = method.responseStream ? services.stream(method, metadata) : undefined;
    const status = call
      ? await until(() => call.end)
      : await rejectionStatus(services.channel.unary(method, {}, { metadata }));
    expect(status).toEqual(movesOn(method));
  });
});

it("a stalled member does not invite etcd's Go client to repeat a write that it has proposed", async () => {
  services.member.stall.update(3000, true);
  services.member.proposeEncoded = (_f, _r, _a, done) => done.complete(errors.timeout, undefined);
  const put = services.channel.unary(KV.put, { key: name }, { metadata: { 'client-api-version': '3.7' } });
  expect(await rejectionStatus(put)).toEqual(errors.timeout);
});

describe.each<MethodDef>([Lock.lock, Election.campaign])('$name', (method) => {
  const acquire = (lease: bigint, signal?: AbortSignal) => services.channel.unary(method, { name, lease }, { signal });
  const release = () => services.channel.unary(KV.deleteRange, { key: utf8Bytes('l/1') });
  beforeEach(() => acquire(1n));

  it('keeps waiting through a stall', async () => {
    const waiter = acquire(2n);
    await until(isWaiting);
    stall();
    recover();
    await release();
    await expect(waiter).resolves.toHaveProperty('header');
  });

  it('keeps waiting if its key was written although the write timed out', async () => {
    const { member } = services;
    const propose = member.proposeEncoded.bind(member);
    vi.spyOn(member, 'proposeEncoded').mockImplementationOnce((field, request, auth, done) =>
      propose(field, request, auth, { complete: () => done.complete(errors.timeout, undefined) }),
    );
    const waiter = acquire(2n);
    await advanceUntil(isWaiting);
    await release();
    await expect(waiter).resolves.toHaveProperty('header');
  });

  it('deletes the key of a caller that left during a stall, once the disk recovers', async () => {
    const leave = new AbortController();
    void rejectionStatus(acquire(2n, leave.signal));
    await until(isWaiting);
    const read = stall();
    leave.abort();
    await until(() => read.mock.calls.length > 0);
    recover();
    await advanceUntil(() => services.member.listeners === 0);
    expect(services.member.backend.leaseKeys(2n)).toEqual([]);
  });

  it('keeps the key and its place if the caller has repeated the call before the disk recovers', async () => {
    const leave = new AbortController();
    void rejectionStatus(acquire(2n, leave.signal));
    await until(isWaiting);
    const waiterKey = async () => (await services.channel.unary(KV.range, { key: utf8Bytes('l/2') })).kvs[0];
    const { createRevision } = (await waiterKey())!;
    const read = stall();
    leave.abort();
    await until(() => read.mock.calls.length > 0);
    // The deletion of the cancelled call's key is waiting for a timer. The repeated call therefore runs first, as it
    // would if it were sent to a healthy member.
    recover();
    const repeated = acquire(2n);
    await until(isWaiting);
    await advanceUntil(() => services.member.listeners === 2);
    expect(await waiterKey()).toMatchObject({ createRevision });
    await release();
    await expect(repeated).resolves.toHaveProperty('header');
  });

  it("keeps a later call's key if its own write timed out during a stall", async () => {
    let timeOut: (() => void) | undefined;
    vi.spyOn(services.member, 'proposeEncoded').mockImplementationOnce((_f, _r, _a, done) => {
      timeOut = () => done.complete(errors.timeout, undefined);
    });
    const leave = new AbortController();
    const first = rejectionStatus(acquire(2n, leave.signal));
    await until(() => timeOut);
    const read = stall();
    leave.abort();
    await first;
    timeOut!();
    await until(() => read.mock.calls.length > 0);
    recover();
    const repeated = acquire(2n);
    await until(isWaiting);
    await advanceUntil(() => services.member.listeners === 2);
    await release();
    await expect(repeated).resolves.toHaveProperty('header');
  });

  it.each(['lost quorum', 'stall'])('deletes the key of a write that timed out during a %s', async (outage) => {
    const { member } = services;
    const propose = member.proposeEncoded.bind(member);
    let timeOut: (() => void) | undefined;
    vi.spyOn(member, 'proposeEncoded').mockImplementationOnce((field, request, auth, done) =>
      propose(field, request, auth, { complete: () => (timeOut = () => done.complete(errors.timeout, undefined)) }),
    );
    const leave = new AbortController();
    const first = rejectionStatus(acquire(2n, leave.signal));
    await until(() => timeOut);
    const read =
      outage === 'stall'
        ? stall()
        : vi.spyOn(member, 'linearizableRead').mockImplementation((done) => done(errors.timeout));
    leave.abort();
    await first;
    timeOut!();
    await until(() => read.mock.calls.length > 0);
    recover();
    await advanceUntil(() => member.listeners === 0);
    expect(member.backend.leaseKeys(2n)).toEqual([]);
  });

  it.each(['fails', 'is cancelled'])('deletes the key of a timed-out write if the next call %s', async (outcome) => {
    const { member } = services;
    const propose = member.proposeEncoded.bind(member);
    const held: (() => void)[] = [];
    vi.spyOn(member, 'proposeEncoded')
      .mockImplementationOnce((field, request, auth, done) =>
        propose(field, request, auth, { complete: () => held.push(() => done.complete(errors.timeout, undefined)) }),
      )
      .mockImplementationOnce((field, request, auth, done) => {
        held.push(() =>
          outcome === 'fails' ? done.complete(errors.noLeader, undefined) : propose(field, request, auth, done),
        );
      });
    for (const count of [1, 2]) {
      const leave = new AbortController();
      const call = rejectionStatus(acquire(2n, leave.signal));
      await until(() => held.length === count);
      leave.abort();
      await call;
    }
    held[0]!();
    await advanceUntil(() => member.listeners === 1);
    held[1]!();
    await advanceUntil(() => member.listeners === 0);
    expect(member.backend.leaseKeys(2n)).toEqual([]);
  });

  it('deletes the key of two waiting calls only when both are cancelled', async () => {
    const callers = [new AbortController(), new AbortController()];
    for (const [i, { signal }] of callers.entries()) {
      void rejectionStatus(acquire(2n, signal));
      await until(() => services.member.kv.watchers.watcherCount === i + 1);
    }
    callers[0]!.abort();
    await until(() => services.member.listeners === 2);
    expect(services.member.backend.leaseKeys(2n)).toHaveLength(1);
    callers[1]!.abort();
    await until(() => services.member.listeners === 0);
    expect(services.member.backend.leaseKeys(2n)).toEqual([]);
  });
});

it('a keepalive stream renews a lease again if its confirmation waited behind another renewal', async () => {
  const renew = vi.spyOn(services.member, 'renewLease').mockImplementationOnce(() => {});
  const { stream, received } = services.stream(Lease.leaseKeepAlive);
  for (const ID of [9n, 2n]) stream.send({ ID });
  await until(() => renew.mock.calls.length === 2);
  clock.advance(5000);
  renew.mock.calls[0]![1](errors.leaseNotFound, 0);
  await until(() => received.length === 2);
  expect(received).toMatchObject([
    { ID: 9n, TTL: 0 },
    { ID: 2n, TTL: services.member.lessor.remaining(2n) },
  ]);
});

it('deletes the key of two cancelled campaigns if the later one changed its value and left first', async () => {
  await services.channel.unary(Election.campaign, { name, lease: 1n });
  const callers = [new AbortController(), new AbortController()];
  for (const [i, { signal }] of callers.entries()) {
    const request = { name, lease: 2n, value: Uint8Array.of(i) };
    void rejectionStatus(services.channel.unary(Election.campaign, request, { signal }));
    await until(() => services.member.kv.watchers.watcherCount === i + 1);
  }
  for (const i of [1, 0]) {
    callers[i]!.abort();
    await until(() => services.member.listeners === 2 * i);
  }
  expect(services.member.backend.leaseKeys(2n)).toEqual([]);
});

it('deletes the key of a cancelled campaign if a repeat with another value is cancelled before it finds the key', async () => {
  const { member, channel } = services;
  await channel.unary(Election.campaign, { name, lease: 1n });
  const callers = [new AbortController(), new AbortController()];
  const campaign = (i: number) =>
    rejectionStatus(
      channel.unary(Election.campaign, { name, lease: 2n, value: Uint8Array.of(i) }, { signal: callers[i]!.signal }),
    );
  void campaign(0);
  await until(isWaiting);
  const read = stall();
  callers[0]!.abort();
  await until(() => read.mock.calls.length > 0);
  recover();
  const propose = member.proposeEncoded.bind(member);
  let resume: (() => void) | undefined;
  vi.spyOn(member, 'proposeEncoded').mockImplementationOnce((...args) => void (resume = () => propose(...args)));
  const repeated = campaign(1);
  await until(() => resume);
  callers[1]!.abort();
  await repeated;
  resume!();
  await until(() => member.listeners === 1);
  await advanceUntil(() => member.listeners === 0);
  expect(member.backend.leaseKeys(2n)).toEqual([]);
});
