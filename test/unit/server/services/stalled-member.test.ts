// What the services answer while the member's disk is stalled, and what they leave behind.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { Election, KV, Lease, Lock, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';
import { rejectionStatus, ServicesFixture } from './raftless-member.ts';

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
