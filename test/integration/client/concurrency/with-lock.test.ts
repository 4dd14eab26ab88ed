// Tests withLock, Semaphore, and the warning about a key that blocks a lock's waiters.
import { afterEach, beforeEach, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest';
import { countLockHolders, isLockKey } from '../../../../src/bulk/lock-key.ts';
import {
  type Client,
  LeaseExpiredError,
  Mutex,
  runAsLeader,
  Semaphore,
  Session,
  withLock,
} from '../../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { until } from '../../../support/wait.mjs';

let cluster: TestCluster;
let client: Client;
beforeEach(async () => {
  cluster = await startCluster({ members: 1 });
  ({ client } = cluster);
});
afterEach(() => cluster.close());

it('withLock returns the result of work that unlocks early', async () => {
  expect(await withLock(client, 'l', (lock) => lock.unlock().then(() => 7))).toBe(7);
});

it.each([false, true])(
  'withLock fails if synchronous work outlasts the TTL (unlocks afterwards: %s)',
  async (unlocks) => {
    const work = (lock: Mutex): unknown => {
      // Advance the lease clock without firing timers, as if the process had been suspended.
      Object.assign(client.connection.leaseClock!, { skippedMs: 11_000 });
      return unlocks && lock.unlock();
    };
    await expect(withLock(client, 'l', work)).rejects.toThrow(LeaseExpiredError);
  },
);

it('withLock fails if the key was deleted during the work', async () => {
  await expect(withLock(client, 'l', (lock) => client.delete(lock.key))).rejects.toThrow(LeaseExpiredError);
});

it('withLock with ifAvailable skips the work only if the lock is full, and leaves nothing behind', async () => {
  const attempt = (limit: number): Promise<string | undefined> =>
    withLock(client, 'l', () => 'ran', { ifAvailable: true, limit });
  expect(await withLock(client, 'l', () => attempt(1))).toBeUndefined();
  expect(await withLock(client, 'l', () => attempt(2))).toBeUndefined();
  expect(await withLock(client, 'l', () => attempt(2), { limit: 2 })).toBe('ran');
  expect(await attempt(1)).toBe('ran');
  expect(await client.leases()).toEqual([]);
});

it.each([0, 1])('a Semaphore admits exactly the next waiter when holder %i leaves', async (leaving) => {
  const session = await Session.create(client);
  const permits = Array.from({ length: 4 }, () => new Semaphore(session, 's', 2));
  const locked: Promise<void>[] = [];
  for (const permit of permits) {
    locked.push(permit.lock());
    await until('the key', () => client.getOne(permit.key));
  }
  await Promise.all(locked.slice(0, 2));
  expect((await client.list('s/')).every(isLockKey)).toBe(true);
  expect(await new Mutex(session, 's').tryLock()).toBe(false);
  expect(permits[2]!.revision).toBe(0);
  await permits[leaving]!.unlock();
  await locked[2];
  expect(await new Semaphore(session, 's', 2).tryLock()).toBe(false);
  expect(permits[3]!.revision).toBe(0);
  await permits[2]!.unlock();
  await locked[3];
  expect(() => new Semaphore(session, 's', 0)).toThrow(TypeError);
});

it.each([
  { limits: [1, 2, 2, 2], before: 1, after: 2 },
  { limits: [2, 2, 3, 3], before: 2, after: 2 },
  { limits: [2, 16, 16, 16], before: 2, after: 3 },
  { limits: [3, 1, 3], before: 1, after: 1 },
])('each waiter obeys the smallest limit up to its place in $limits', async ({ limits, before, after }) => {
  const session = await Session.create(client);
  const locks = limits.map((limit) => (limit === 1 ? new Mutex(session, 's') : new Semaphore(session, 's', limit)));
  const watch = vi.spyOn(client, 'watchRange');
  const locked: Promise<void>[] = [];
  for (const lock of locks) {
    watch.mockClear();
    locked.push(lock.lock());
    await until('it to hold or wait', () => lock.revision > 0 || watch.mock.calls.length > 0);
  }
  const settled = Promise.allSettled(locked);
  const countHolders = () => ({
    actual: locks.filter(({ revision }) => revision > 0).length,
    shown: countLockHolders(locks.map(({ key }) => key)),
  });
  expect(countHolders()).toEqual({ actual: before, shown: before });
  await locks.shift()!.unlock();
  await Promise.all(locked.slice(1, 1 + after));
  expect(countHolders()).toEqual({ actual: after, shown: after });
  await session.close();
  await settled;
});

it('a candidate warns about a key without a lease that blocks it', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  await client.put('reports/last', 'today');
  const led = runAsLeader(client, 'reports', () => undefined);
  await until('the warning', () => warn.mock.calls.length > 0);
  await client.delete('reports/last');
  await led;
  expect(warn.mock.calls).toEqual([[expect.stringContaining('"reports/last"'), { code: 'TSETCD_BLOCKED_BY_KEY' }]]);
});

it('withLock keeps its options optional and its result defined in derived types', () => {
  expectTypeOf<Parameters<typeof withLock>['length']>().toEqualTypeOf<3 | 4>();
  expectTypeOf<ReturnType<typeof withLock<number>>>().toEqualTypeOf<Promise<number>>();
});
