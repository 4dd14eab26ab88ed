// Tests Mutex, whose oldest key holds the lock: acquisition order, ownership, and cleanup after cancelled waits.
import { describe, expect, it } from 'vitest';
import { type Client, LeaseExpiredError, Mutex, Session } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

let client: Client;
let locks: Mutex[];
let sessions: Session[];

memberForEach(async (member) => {
  client = member.client;
  sessions = await Promise.all([1, 2, 3].map(() => Session.create(client)));
  locks = sessions.map((session) => new Mutex(session, 'm'));
});

const waiting = async (): Promise<number> => (await client.get('m/', { prefix: true, countOnly: true })).count;

describe('Mutex', () => {
  it('is granted in arrival order, with a higher revision for each owner', async () => {
    const order: number[] = [];
    const taken = locks.map(async (lock, i) => {
      await until('its turn to come', async () => (await waiting()) === i);
      await lock.lock();
      order.push(i);
    });
    await until('all to have come', async () => (await waiting()) === 3);
    const revisions: number[] = [];
    for (const [i, lock] of locks.entries()) {
      await taken[i];
      revisions.push(lock.revision);
      expect(order).toHaveLength(i + 1);
      await lock.unlock();
      expect(lock.revision).toBe(0);
    }
    expect(order).toEqual([0, 1, 2]);
    expect(revisions).toEqual([...revisions].sort((a, b) => a - b));
    expect(new Set(revisions).size).toBe(3);
  });

  it('tryLock succeeds only if the lock is free or already owned, and never queues', async () => {
    const [a, b] = locks as [Mutex, Mutex];
    expect([await a.tryLock(), await b.tryLock(), await waiting()]).toEqual([true, false, 1]);
    // The owner can lock again, which changes nothing.
    const { revision, lost } = a;
    expect(await a.tryLock()).toBe(true);
    await a.lock();
    expect([a.revision, a.lost, lost.aborted]).toEqual([revision, lost, false]);
    await a.unlock();
    expect([lost.aborted, await b.tryLock()]).toEqual([true, true]);
    const signal = AbortSignal.abort(new Error('enough'));
    await expect(locks[2]?.tryLock({ signal })).rejects.toThrow('enough');
    expect(await waiting()).toBe(1);
  });

  it('leaves no key when lock() is aborted before or during the wait', async () => {
    const [a, b, c] = locks as [Mutex, Mutex, Mutex];
    await a.lock();
    const abort = new AbortController();
    const given = b.lock({ signal: abort.signal });
    await until('it to wait', async () => (await waiting()) === 2);
    abort.abort(new Error('enough'));
    await expect(given).rejects.toThrow('enough');
    await expect(c.lock({ signal: abort.signal })).rejects.toThrow('enough');
    expect(await waiting()).toBe(1);
  });
});

describe('a Mutex waiter', () => {
  it.each<[string, (i: number) => Promise<unknown>]>([
    ['its lease is revoked', (i) => client.revokeLease((sessions[i] as Session).lease)],
    ['its key is deleted', (i) => client.delete((locks[i] as Mutex).key)],
  ])('fails with LeaseExpiredError when %s', async (_, strike) => {
    const [a, b, c] = locks as [Mutex, Mutex, Mutex];
    await a.lock();
    const second = expect(b.lock()).rejects.toBeInstanceOf(LeaseExpiredError);
    await until('it to wait', async () => (await waiting()) === 2);
    const third = c.lock();
    await until('all to wait', async () => (await waiting()) === 3);
    await strike(1);
    await a.unlock();
    await Promise.all([second, third]);
    expect(await waiting()).toBe(1);
  });
});

describe('Session', () => {
  it('orphan() aborts `lost` immediately, and keeps the lease until close()', async () => {
    const session = sessions[0] as Session;
    session.orphan();
    expect(session.lost.reason).toBeInstanceOf(LeaseExpiredError);
    expect((await client.leases()).includes(session.lease)).toBe(true);
    await session.close();
    expect((await client.leases()).includes(session.lease)).toBe(false);
    // A second close() succeeds, although the lease is already revoked.
    await session.close();
  });

  it('adopts an existing lease, and close() fails if that lease was revoked', async () => {
    const { ID: lease } = await client.grantLease(60);
    const session = await Session.create(client, { lease });
    expect(session.lease).toBe(lease);
    await client.revokeLease(lease);
    await expect(session.close()).rejects.toMatchObject({ reason: 'leaseNotFound' });
    for (const ttlSeconds of [0, -1, 1.5])
      await expect(Session.create(client, { ttlSeconds })).rejects.toThrow(TypeError);
  });
});
