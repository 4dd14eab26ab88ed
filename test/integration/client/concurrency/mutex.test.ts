// Locks by the rule that the oldest key owns: who gets one, who keeps it, and what is left of those who gave up.
import { describe, expect, it } from 'vitest';
import { type Client, LeaseExpiredError, Mutex, Session } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/own-member.ts';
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

describe('a lock', () => {
  it('goes by order of arrival, each owner with a higher revision', async () => {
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

  it('is had at once or not at all, when it is only tried', async () => {
    const [a, b] = locks as [Mutex, Mutex];
    expect([await a.tryLock(), await b.tryLock(), await waiting()]).toEqual([true, false, 1]);
    // Whose it is may ask again.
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

  it('that was given up while waiting, or before, leaves no key', async () => {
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

describe('whose place is gone', () => {
  it.each<[string, (i: number) => Promise<unknown>]>([
    ['with its session', (i) => client.revokeLease((sessions[i] as Session).lease)],
    ['since somebody deleted it', (i) => client.delete((locks[i] as Mutex).key)],
  ])('%s never has the lock', async (_, strike) => {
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

describe('a session', () => {
  it('that is left to run out loses what it had at once; its lease stays', async () => {
    const session = sessions[0] as Session;
    session.orphan();
    expect(session.lost.reason).toBeInstanceOf(LeaseExpiredError);
    expect((await client.leases()).includes(session.lease)).toBe(true);
    await session.close();
    expect((await client.leases()).includes(session.lease)).toBe(false);
    // What it wanted has come about.
    await session.close();
  });

  it('may stand on a lease that is there, and says when it is not', async () => {
    const { ID: lease } = await client.grantLease(60);
    const session = await Session.create(client, { lease });
    expect(session.lease).toBe(lease);
    await client.revokeLease(lease);
    await expect(session.close()).rejects.toMatchObject({ reason: 'leaseNotFound' });
    for (const ttlSeconds of [0, -1, 1.5])
      await expect(Session.create(client, { ttlSeconds })).rejects.toThrow(TypeError);
  });
});
