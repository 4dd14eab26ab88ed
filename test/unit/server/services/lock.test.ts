// Tests the Lock service: acquiring and waiting, and what happens to a waiter's key if it loses its lease or
// disconnects.
import { beforeEach, describe, expect, it } from 'vitest';
import { KV, Lease, Lock } from '../../../../src/api/gen/methods.ts';
import { Code, errors } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { until } from '../../../support/wait.mjs';
import { rejectionStatus, ServicesFixture } from './raftless-member.ts';

const name = utf8Bytes('l');

let services: ServicesFixture;
beforeEach(async () => {
  services = new ServicesFixture();
  for (const ID of [0x1an, 0x1bn, 0x1cn]) await services.channel.unary(Lease.leaseGrant, { ID, TTL: 100 });
});

const lock = (lease: bigint, signal?: AbortSignal) => services.channel.unary(Lock.lock, { name, lease }, { signal });
const keys = async (): Promise<string[]> =>
  (await services.channel.unary(KV.range, { key: utf8Bytes('l/'), rangeEnd: utf8Bytes('l0') })).kvs.map(
    (kv) => `${bytesToLatin1(kv.key)} ${kv.lease}`,
  );
const waiting = (count: number) => until(() => services.member.kv.watchers.watcherCount === count);

it('Lock acquires a free lock with a leased key, and is idempotent for that lease', async () => {
  const first = await lock(0x1an);
  expect([bytesToLatin1(first.key), first.header?.revision]).toEqual(['l/1a', 2]);
  await services.put('other');
  const again = await lock(0x1an);
  expect([bytesToLatin1(again.key), again.header?.revision]).toEqual(['l/1a', 3]);
  expect(await keys()).toEqual([`l/1a ${0x1a}`]);
  expect(services.member.listeners).toBe(0);
});

it('Lock grants a 60 s lease when none is given', async () => {
  const { key } = await lock(0n);
  const id = BigInt(`0x${bytesToLatin1(key).slice(2)}`);
  expect(services.member.lessor.lookup(id)?.ttl).toBe(60);
});

it('Lock passes to the next waiter at the revision of the unlock', async () => {
  const { key } = await lock(0x1an);
  const second = lock(0x1bn);
  await waiting(1);
  // A second call with the same lease shares the first call's place in the queue.
  const twin = lock(0x1bn);
  await waiting(2);
  expect((await services.channel.unary(Lock.unlock, { key })).header?.revision).toBe(4);
  expect((await second).header?.revision).toBe(4);
  expect(bytesToLatin1((await twin).key)).toBe('l/1b');
  expect(await keys()).toEqual([`l/1b ${0x1b}`]);
  await waiting(0);
});

it('Lock fails with "session expired" when the waiter\'s lease is revoked', async () => {
  const { key } = await lock(0x1an);
  const second = rejectionStatus(lock(0x1bn));
  await waiting(1);
  await services.channel.unary(Lease.leaseRevoke, { ID: 0x1bn });
  const rev = services.member.kv.currentRev;
  await services.channel.unary(Lock.unlock, { key });
  expect(await second).toEqual(errors.sessionExpired);
  // Only the unlock added a revision, since the waiter's key was already deleted with its lease.
  expect(services.member.kv.currentRev).toBe(rev + 1);
});

it('Lock rejects a missing lease with status Unknown and "lease not found"', async () => {
  expect(await rejectionStatus(lock(77n))).toEqual({ code: Code.Unknown, message: errors.leaseNotFound.message });
  expect(services.member.listeners).toBe(0);
});

describe('a Lock call cancelled while acquiring a free lock', () => {
  /** Requests the lock, and cancels the call when the lock key is proposed. */
  const askAndLeave = async (lease: bigint): Promise<void> => {
    const abort = new AbortController();
    const { member } = services;
    const propose = member.proposeEncoded.bind(member);
    member.proposeEncoded = (...args) => {
      propose(...args);
      abort.abort();
    };
    expect((await rejectionStatus(lock(lease, abort.signal))).code).toBe(Code.Canceled);
    member.proposeEncoded = propose;
  };

  it('deletes its key if the server granted the lease', async () => {
    await askAndLeave(0n);
    await until(() => services.member.kv.currentRev === 3);
    expect(await keys()).toEqual([]);
  });

  it('keeps its key for a retry with the same lease', async () => {
    await askAndLeave(0x1an);
    const again = await lock(0x1an);
    expect(again.header?.revision).toBe(2);
    await until(() => services.member.listeners === 0);
    expect(await keys()).toEqual([`l/1a ${0x1a}`]);
  });

  it('keeps the lock that an earlier call took', async () => {
    await lock(0x1an);
    await askAndLeave(0x1an);
    await until(() => services.member.listeners === 0);
    expect(await keys()).toEqual([`l/1a ${0x1a}`]);
  });
});

it('a Lock call cancelled before its lease is granted writes no key', async () => {
  const abort = new AbortController();
  const asked = rejectionStatus(lock(0n, abort.signal));
  abort.abort();
  expect((await asked).code).toBe(Code.Canceled);
  await until(() => services.member.listeners === 0);
  expect(services.member.kv.currentRev).toBe(1);
});

describe('a Lock call cancelled just as the lock is released', () => {
  const leave = async (lease: bigint): Promise<void> => {
    const { key } = await lock(0x1an);
    const abort = new AbortController();
    const second = rejectionStatus(lock(lease, abort.signal));
    await waiting(1);
    const { member } = services;
    const read = member.linearizableRead.bind(member);
    let reads = 0;
    member.linearizableRead = (done) => {
      // The first read checks for earlier waiters, and the second that the caller's key still exists.
      if (++reads === 2) abort.abort();
      read(done);
    };
    await services.channel.unary(Lock.unlock, { key });
    expect((await second).code).toBe(Code.Canceled);
    await until(() => member.listeners === 0);
  };

  it('deletes its key if the server granted the lease', async () => {
    await leave(0n);
    expect(await keys()).toEqual([]);
  });

  it('keeps its key for a retry if the caller supplied the lease', async () => {
    await leave(0x1bn);
    expect(await keys()).toEqual([`l/1b ${0x1b}`]);
    expect((await lock(0x1bn)).header?.revision).toBe(4);
  });
});

it('shutdown fails waiting Lock calls and deletes their keys', async () => {
  await lock(0x1an);
  const waiters = [rejectionStatus(lock(0x1bn)), rejectionStatus(lock(0n))];
  await waiting(2);
  await services.endWaits();
  expect(await Promise.all(waiters)).toEqual([errors.stopped, errors.stopped]);
  expect(await keys()).toEqual([`l/1a ${0x1a}`]);
  expect(services.member.listeners).toBe(0);
});

it('shutdown does not hang on lock keys that cannot be deleted without a quorum', async () => {
  await lock(0x1an);
  void rejectionStatus(lock(0x1bn));
  await waiting(1);
  const { member } = services;
  // Reads never complete, as in a cluster without a quorum.
  member.linearizableRead = () => {};
  await services.endWaits();
  expect(member.listeners).toBe(1);
});

it('Lock passes to the next waiter when an earlier waiter cancels', async () => {
  const { key } = await lock(0x1an);
  const abort = new AbortController();
  const second = rejectionStatus(lock(0x1bn, abort.signal));
  await waiting(1);
  const third = lock(0x1cn);
  await waiting(2);
  abort.abort();
  await second;
  await until(() => services.member.kv.currentRev === 5);
  expect(await keys()).toEqual([`l/1a ${0x1a}`, `l/1c ${0x1c}`]);
  await services.channel.unary(Lock.unlock, { key });
  expect(bytesToLatin1((await third).key)).toBe('l/1c');
  expect(services.member.listeners).toBe(0);
});

it('Lock queues a waiter last when its key is deleted and recreated', async () => {
  const { key } = await lock(0x1an);
  const second = rejectionStatus(lock(0x1bn));
  await waiting(1);
  await services.channel.unary(Lock.unlock, { key: utf8Bytes('l/1b') });
  const third = lock(0x1cn);
  await waiting(2);
  const again = lock(0x1bn);
  await waiting(3);
  await services.channel.unary(Lock.unlock, { key });
  expect(await second).toEqual(errors.sessionExpired);
  await services.channel.unary(Lock.unlock, await third);
  expect(bytesToLatin1((await again).key)).toBe('l/1b');
});

it('Lock keeps waiting through a leader loss, even with require-leader set', async () => {
  const { key } = await lock(0x1an);
  const second = services.channel.unary(Lock.lock, { name, lease: 0x1bn }, { metadata: { hasleader: 'true' } });
  await waiting(1);
  const { member } = services;
  const { leader } = member;
  member.loseLeader();
  member.leader = leader;
  await services.channel.unary(Lock.unlock, { key });
  expect(bytesToLatin1((await second).key)).toBe('l/1b');
});
