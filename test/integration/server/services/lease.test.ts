// Tests the Lease RPC behaviour that recordings of etcd do not cover: ids, limits, permission changes and keepalive
// flow control.
import { describe, expect, it } from 'vitest';
import { Lease } from '../../../../src/api/gen/methods.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import type { MemberFacade } from '../../../../src/server/consensus/facade.ts';
import { pickUnusedLeaseId } from '../../../../src/server/services/lease.ts';
import { registerServices } from '../../../../src/server/services/services.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { InProcessChannel } from '../../../../src/wire/in-process.ts';
import {
  RaftlessMember,
  noAuth,
  rejectionStatus,
  ServicesFixture,
  ZeroSnapshot,
} from '../../../unit/server/services/raftless-member.ts';

it('pickUnusedLeaseId returns a positive ID that is not in use', () => {
  const ids = [0n, 1n << 63n, 5n, (1n << 63n) | 6n];
  const member = { nextId: () => ids.shift(), lessor: { has: (id: bigint) => id === 5n } } as unknown as MemberFacade;
  expect(pickUnusedLeaseId(member)).toBe(6n);
});

it('LeaseGrant generates a missing ID, keeps a given one and rejects a duplicate', async () => {
  const { channel, member } = new ServicesFixture();
  const { ID } = await channel.unary(Lease.leaseGrant, { TTL: 60 });
  expect([ID > 0n, member.lessor.has(ID)]).toEqual([true, true]);
  expect((await channel.unary(Lease.leaseGrant, { ID: 7n, TTL: 60 })).ID).toBe(7n);
  expect(await rejectionStatus(channel.unary(Lease.leaseGrant, { ID: 7n, TTL: 60 }))).toEqual(errors.leaseExist);
  await channel.unary(Lease.leaseRevoke, { ID: 7n });
  expect(await rejectionStatus(channel.unary(Lease.leaseRevoke, { ID: 7n }))).toEqual(errors.leaseNotFound);
});

it('LeaseGrant fails at leasesMax until a lease is revoked', async () => {
  const member = new RaftlessMember();
  const table = new GrpcHandlerTable();
  const limits = { watchersPerStreamMax: 1, watchersMax: 1, leasesMax: 2 };
  registerServices(table, member, { snapshots: new ZeroSnapshot(0), limits });
  const channel = new InProcessChannel({ table, clock: member.clock });
  for (const ID of [1n, 2n]) await channel.unary(Lease.leaseGrant, { ID, TTL: 60 });
  expect(await rejectionStatus(channel.unary(Lease.leaseGrant, { ID: 3n, TTL: 60 }))).toEqual(
    errors.requestTooManyRequests,
  );
  await channel.unary(Lease.leaseRevoke, { ID: 1n });
  await channel.unary(Lease.leaseGrant, { ID: 3n, TTL: 60 });
});

describe('LeaseTimeToLive', () => {
  it('returns the remaining and granted TTL, and the keys on request', async () => {
    const services = new ServicesFixture();
    const { channel, member } = services;
    await channel.unary(Lease.leaseGrant, { ID: 5n, TTL: 60 });
    const txn = member.kv.write();
    txn.put(utf8Bytes('k'), utf8Bytes('v'), 5n);
    txn.end();
    const ask = member.leaseTimeToLive.bind(member);
    member.leaseTimeToLive = (id, keys, done) =>
      ask(id, keys, (error, lease) => done(error, lease && { ...lease, ttl: Math.min(lease.ttl, 41) }));
    const plain = await channel.unary(Lease.leaseTimeToLive, { ID: 5n });
    expect(plain).toMatchObject({ ID: 5n, TTL: 41, grantedTTL: 60, keys: [], header: { revision: 2 } });
    expect((await channel.unary(Lease.leaseTimeToLive, { ID: 5n, keys: true })).keys.map(bytesToLatin1)).toEqual(['k']);
    expect(await channel.unary(Lease.leaseTimeToLive, { ID: 6n })).toMatchObject({ ID: 6n, TTL: -1, grantedTTL: 0 });
    member.leaseTimeToLive = (_id, _keys, done) => done(errors.timeout, undefined);
    expect(await rejectionStatus(channel.unary(Lease.leaseTimeToLive, { ID: 5n }))).toEqual(errors.timeout);
  });

  it('denies the keys, but not the TTL, to a user without read permission', async () => {
    let denied: Status | undefined;
    const mayRead = (_info: unknown, _id: bigint, write: boolean): Status | undefined =>
      write ? errors.permissionDenied : denied;
    const info = { username: 'ann', revision: 1 };
    const auth = { ...noAuth, enabled: true, authInfo: () => ({ error: undefined, info }), checkLease: mayRead };
    const { channel, member } = new ServicesFixture({ auth });
    member.lessor.grant(5n, 60);
    const ask = member.leaseTimeToLive.bind(member);
    // Simulate a forbidden key being attached to the lease while the leader is queried.
    member.leaseTimeToLive = (id, keys, done) => {
      denied = errors.permissionDenied;
      ask(id, keys, done);
    };
    expect(await rejectionStatus(channel.unary(Lease.leaseTimeToLive, { ID: 5n, keys: true }))).toEqual(
      errors.permissionDenied,
    );
    expect((await channel.unary(Lease.leaseTimeToLive, { ID: 5n })).grantedTTL).toBe(60);
    denied = undefined;
    member.leaseTimeToLive = (id, keys, done) => {
      Object.assign(auth, { revision: 2 });
      ask(id, keys, done);
    };
    expect(await rejectionStatus(channel.unary(Lease.leaseTimeToLive, { ID: 5n, keys: true }))).toEqual(
      errors.authOldRevision,
    );
  });
});

describe('LeaseKeepAlive stream', () => {
  /** Opens a keepalive stream on which each renewal stays pending until the test completes it. */
  function keepAlive() {
    const services = new ServicesFixture();
    const renewals: { id: bigint; done: (error: Status | undefined, ttl: number) => void }[] = [];
    services.member.renewLease = (id, done) => renewals.push({ id, done });
    const said: (string | Status)[] = [];
    const call = {
      metadata: new Map(),
      peer: { address: '', commonName: undefined, viaGateway: false },
      room: true,
      onMessage: undefined as ((m: { ID: bigint }) => void) | undefined,
      onHalfClose: undefined as (() => void) | undefined,
      onDrain: undefined as (() => void) | undefined,
      onCancel: undefined as (() => void) | undefined,
      send(m: { ID: bigint; TTL: number; header: { revision: number } }): boolean {
        said.push(`${m.ID}: ${m.TTL} at ${m.header.revision}`);
        return this.room;
      },
      pause: () => said.push('pause'),
      resume: () => said.push('resume'),
      end: () => said.push('end'),
      fail: (status: Status) => said.push(status),
    };
    services.table.streams.get(Lease.leaseKeepAlive.path)!.handler(call as never);
    return { services, renewals, said, call };
  }

  it('renews concurrently, and responds in the order of the requests', async () => {
    const { services, renewals, said, call } = keepAlive();
    call.onMessage?.({ ID: 1n });
    await services.put('k');
    for (const ID of [2n, 3n]) call.onMessage?.({ ID });
    expect(renewals.map((r) => r.id)).toEqual([1n, 2n, 3n]);
    renewals[1]?.done(errors.leaseNotFound, 0);
    renewals[0]?.done(undefined, 30);
    call.onHalfClose?.();
    expect(said).toEqual(['1: 30 at 1', '2: 0 at 2']);
    renewals[2]?.done(undefined, 10);
    expect(said.slice(2)).toEqual(['3: 10 at 2', 'end']);
    expect(services.member.listeners).toBe(0);
  });

  it('ends with the error of a timed-out renewal and renews nothing more', () => {
    const { renewals, said, call, services } = keepAlive();
    call.onMessage?.({ ID: 1n });
    renewals[0]?.done(errors.timeout, 0);
    call.onMessage?.({ ID: 2n });
    expect([said, renewals.length, services.member.listeners]).toEqual([[errors.timeout], 1, 0]);
  });

  it('applies backpressure when the client does not read and too many renewals are queued', () => {
    const { renewals, said, call } = keepAlive();
    call.room = false;
    for (let ID = 0n; ID < 128n + 1025n; ID++) call.onMessage?.({ ID });
    // The server pauses the stream once 128 renewals are in progress and more than 1,024 are queued.
    expect(said).toEqual(['pause']);
    renewals[0]?.done(undefined, 1);
    expect([said.length, renewals.length]).toEqual([2, 128]);
    call.onDrain?.();
    expect(said.slice(2)).toEqual(['resume']);
    expect(renewals.length).toBe(129);
  });

  it('ends immediately on half-close when no renewal is pending', () => {
    const { said, call } = keepAlive();
    call.onHalfClose?.();
    expect(said).toEqual(['end']);
  });

  it('sends no response for a renewal that completes after the client cancelled', () => {
    const { renewals, said, call } = keepAlive();
    call.onMessage?.({ ID: 1n });
    call.onMessage?.({ ID: 2n });
    call.onCancel?.();
    renewals[0]?.done(undefined, 1);
    expect([said, renewals.length]).toEqual([[], 2]);
  });
});
