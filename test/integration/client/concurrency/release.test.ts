// Tests releasing locks, elections and barriers: which keys and pending calls a release affects, and how many requests
// it causes.
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { errors, RpcError } from '../../../../src/api/status.ts';
import {
  Barrier,
  type Client,
  Election,
  EtcdError,
  Mutex,
  Queue,
  RWMutex,
  Semaphore,
  Session,
} from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { until } from '../../../support/wait.mjs';

let client: Client;
let session: Session;
memberForEach(async (member) => {
  client = member.client;
  session = await Session.create(client);
});
const countKeys = async (): Promise<number> => (await client.list('job')).length;
const asLock = (object, acquire: string, release: string, ...args: unknown[]) => ({
  lock: (options?: object) => object[acquire](...args, options),
  unlock: (options?: object) => object[release](options),
});
const queued = {
  Mutex: (own = session) => new Mutex(own, 'job'),
  Semaphore: (own = session) => new Semaphore(own, 'job', 1),
  RWMutex: (own = session) => new RWMutex(own, 'job'),
  Election: (own = session) => asLock(new Election(own, 'job'), 'campaign', 'resign', 'me'),
};

describe.each(Object.entries(queued))('the next holder keeps its %s', (_, create) => {
  it.each(['session', 'lease'])(
    'after repeated and cancelled releases by an object with the same %s',
    async (shared) => {
      const first = create();
      const second = create(shared === 'lease' ? await Session.create(client, { lease: session.lease }) : session);
      await first.lock();
      await Promise.allSettled([first.unlock({ signal: AbortSignal.abort() }), first.unlock(), first.unlock()]);
      await Promise.all([first.unlock(), second.lock(), first.unlock()]);
      await Promise.allSettled([first.unlock(), first.unlock({ timeoutMs: 0 })]);
      expect(await countKeys()).toBe(1);
    },
  );

  it('after a release that times out, by an object whose key was deleted', async () => {
    const [first, second] = [create(), create()];
    await first.lock();
    await client.delete('job', { prefix: true });
    await second.lock();
    await Promise.allSettled([first.unlock({ timeoutMs: 0 })]);
    await first.unlock();
    expect(await countKeys()).toBe(1);
  });
});

it.each(Object.entries(queued))(
  'a %s that is released and aborted while it waits leaves the next waiter queued',
  async (_, create) => {
    const [holder, first, second] = [create(await Session.create(client)), create(), create()];
    await holder.lock();
    const abort = new AbortController();
    const aborted = first.lock({ signal: abort.signal }).catch(() => undefined);
    await until('the first waiter', async () => (await countKeys()) === 2);
    await first.unlock();
    const before = await countKeys();
    const waiting = second.lock();
    await until('the second waiter', async () => (await countKeys()) > before);
    abort.abort();
    await aborted;
    await holder.unlock();
    await waiting;
    expect(await countKeys()).toBe(1);
  },
);

describe.each(Object.entries(queued))('the release of a %s', (kind, create) => {
  it('cancels a call of the same tick, whose rejection needs no handler, but not a later call', async () => {
    const lock = create();
    const early = lock.lock();
    await lock.unlock();
    expect(await countKeys()).toBe(0);
    await lock.lock();
    await expect(early).rejects.toMatchObject({ name: 'LeaseExpiredError' });
    expect(await countKeys()).toBe(1);
  });

  it('cancels a call that waits for another object of its session', async () => {
    const [holder, waiter] = [create(), create()];
    await holder.lock();
    const watch = vi.spyOn(client, 'watchRange');
    const settled = vi.fn<() => void>();
    const waiting = waiter.lock().catch(String).finally(settled);
    const waitsInProcess = kind === 'Mutex' || kind === 'Election';
    await (waitsInProcess ? countKeys() : until('the waiter to watch', () => watch.mock.calls.length > 0));
    await waiter.unlock();
    expect(await countKeys()).toBe(1);
    expect(settled).not.toHaveBeenCalled();
    await holder.unlock();
    expect(await waiting).toMatch('LeaseExpiredError: the wait was cancelled');
    expect(await countKeys()).toBe(0);
  });
});

it.each(['Mutex', 'Semaphore'])('tasks that start together on one %s share its hold', async (kind) => {
  const lock = queued[kind]();
  await Promise.all([1, 2, 3].map(() => lock.lock().then(() => lock.unlock())));
  expect(await countKeys()).toBe(0);
});

it('tasks that start together on one RWMutex each get their turn', async () => {
  const lock = new RWMutex(session, 'job');
  await Promise.all(['lock', 'readLock', 'lock'].map((method) => lock[method]().then(() => lock.unlock())));
  expect(await countKeys()).toBe(0);
});

it.each(['Mutex', 'Semaphore', 'Election'])(
  'the release of a waiting %s deletes its key, and fails its calls only when their turn would have come',
  async (kind) => {
    const [holder, waiter] = [queued[kind](await Session.create(client)), queued[kind]()];
    await holder.lock();
    const watch = vi.spyOn(client, 'watchRange');
    const settled = vi.fn<() => void>();
    const calls = [waiter.lock(), waiter.lock()].map((call) => call.catch((error) => error.name).finally(settled));
    await until('the waiter to watch', () => watch.mock.calls.length > 0);
    await waiter.unlock();
    expect(await countKeys()).toBe(1);
    expect(settled).not.toHaveBeenCalled();
    const again = waiter.lock();
    await until('the new key', async () => (await countKeys()) === 2);
    await holder.unlock();
    expect(await Promise.all(calls)).toEqual(['LeaseExpiredError', 'LeaseExpiredError']);
    await again;
    expect(await countKeys()).toBe(1);
  },
);

it.each([
  ['lock', 'LeaseExpiredError'],
  ['tryLock', false],
])('an unlock also cancels a %s that waits for an earlier unlock', async (method, expected) => {
  const mutex = new Mutex(session, 'job');
  await mutex.lock();
  const calls = [mutex.unlock(), mutex[method]().catch((error: Error) => error.name), mutex.unlock()];
  expect((await Promise.all(calls))[1]).toBe(expected);
  expect(await countKeys()).toBe(0);
  const [, isLocked] = await Promise.all([mutex.unlock(), mutex.tryLock()]);
  expect(isLocked).toBe(true);
});

describe('a release while the key is being written', () => {
  /** Lets a request start by running only microtasks, so that its response cannot arrive yet. */
  async function letRequestStart(): Promise<void> {
    for (let i = 0; i < 100; i++) await Promise.resolve();
  }

  it('withdraws a campaign', async () => {
    const election = new Election(session, 'job');
    const elected = election.campaign('me');
    await letRequestStart();
    await election.resign();
    await expect(elected).rejects.toMatchObject({ name: 'LeaseExpiredError' });
    await until('the deletion', async () => (await countKeys()) === 0);
  });

  it.each([
    ['lock', 'LeaseExpiredError'],
    ['tryLock', false],
  ])('does not let %s succeed without a key', async (method, expected) => {
    const mutex = new Mutex(session, 'job');
    const result = mutex[method]().catch((error: Error) => error.name);
    await letRequestStart();
    await mutex.unlock();
    expect(await result).toBe(expected);
    await until('the deletion', async () => (await countKeys()) === 0);
  });
});

it('a new Mutex releases the lock that an earlier process left on its lease', async () => {
  await new Mutex(session, 'job').lock();
  await new Mutex(await Session.create(client, { lease: session.lease }), 'job').unlock();
  expect(await countKeys()).toBe(0);
});

it('a Semaphore waiter needs one watch, however many hold it', async () => {
  const holders = Array.from({ length: 10 }, () => new Semaphore(session, 'job', 10));
  for (const holder of holders) await holder.lock();
  const watch = vi.spyOn(client, 'watchRange');
  const waiting = new Semaphore(session, 'job', 10).lock();
  await until('the waiter to watch', () => watch.mock.calls.length > 0);
  expect(watch).toHaveBeenCalledOnce();
  await holders[3].unlock();
  await waiting;
});

it.each([2, 8])('a release of a Semaphore with limit %i wakes only the waiters that it blocked', async (limit) => {
  const queue = Array.from({ length: 40 }, () => new Semaphore(session, 'job', limit));
  const watch = vi.spyOn(client, 'watchRange');
  const locked: Promise<void>[] = [];
  for (const [i, semaphore] of queue.entries()) {
    watch.mockClear();
    locked.push(semaphore.lock());
    await (i < limit ? locked[i] : until('the waiter to watch', () => watch.mock.calls.length > 0));
  }
  watch.mockClear();
  for (const [i, semaphore] of queue.entries()) await locked[i].then(() => semaphore.unlock());
  // The holders release in queue order, so each waiter acquires on its first wake-up. It then opens only one more
  // watch, on its own key.
  expect(watch.mock.calls.length).toBeLessThanOrEqual(queue.length);
});

it('a Barrier that has held without a session still releases the hold of another process', async () => {
  const [first, second] = [new Barrier(client, 'job'), new Barrier(client, 'job')];
  await first.hold();
  await second.release();
  await second.hold();
  await first.release();
  expect(await countKeys()).toBe(0);
});

describe('a Barrier that has held with a session', () => {
  let first: Barrier;
  let second: Barrier;
  beforeEach(async () => {
    [first, second] = [new Barrier(client, 'job'), new Barrier(client, 'job')];
    await first.hold({ session });
  });

  it.each(['first', 'second'])('releases the next hold after the %s object has released its own', async (releaser) => {
    await (releaser === 'first' ? first : second).release();
    await second.hold({ session: await Session.create(client) });
    await first.release();
    expect(await countKeys()).toBe(0);
  });

  it('leaves the barrier of the next holder closed when it retries a release after a lost response', async () => {
    const [send, abort] = [client.connection.call.bind(client.connection), new AbortController()];
    const call = vi.spyOn(client.connection, 'call').mockImplementation(async (method, request, options) => {
      const response = await send(method, request, options);
      if (!('compare' in request)) return response;
      abort.abort();
      throw abort.signal.reason;
    });
    await expect(first.release({ signal: abort.signal })).rejects.toMatchObject({ name: 'AbortError' });
    call.mockRestore();
    await second.hold({ session: await Session.create(client) });
    await first.release();
    expect(await countKeys()).toBe(1);
    await first.release();
    expect(await countKeys()).toBe(0);
  });

  it('spares the next hold when two of its releases overlap', async () => {
    const send = client.connection.call.bind(client.connection);
    const early = first.release();
    vi.spyOn(client.connection, 'call').mockImplementationOnce(async (method, request, options) => {
      await early;
      await second.hold();
      return send(method, request, options);
    });
    await first.release();
    expect(await countKeys()).toBe(1);
  });

  it('spares the next hold if it found the barrier open after its session had ended', async () => {
    await session.close();
    await first.release();
    await second.hold();
    await first.release();
    expect(await countKeys()).toBe(1);
  });

  it('keeps sparing the next hold after a failed release, if its session has ended', async () => {
    await expect(first.release({ signal: AbortSignal.abort() })).rejects.toThrow('canceled');
    await session.close();
    await second.hold();
    await first.release();
    await first.release();
    expect(await countKeys()).toBe(1);
  });

  it('releases its own hold with one request', async () => {
    const call = vi.spyOn(client.connection, 'call');
    await first.release();
    expect(call).toHaveBeenCalledOnce();
    expect(await countKeys()).toBe(0);
  });

  it.each(['closed', 'revoked unnoticed'])("spares only its successor's hold if that session was %s", async (end) => {
    await (end === 'closed' ? session.close() : client.revokeLease(session.lease));
    await second.hold();
    await first.release();
    await first.release();
    expect(await countKeys()).toBe(1);
    await second.release();
    await second.hold();
    await first.release();
    expect(await countKeys()).toBe(0);
  });
});

it('unlock() of a new Mutex warns if another object of its session holds the lock', async () => {
  await new Mutex(session, 'job').lock();
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  await new Mutex(session, 'job').unlock();
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.any(String), { code: 'TSETCD_NOT_HOLDER' });
  expect(await countKeys()).toBe(1);
});

it('one of two simultaneous calls of tryLock() with one session returns false', async () => {
  const results = await Promise.all([1, 2].map(() => new Mutex(session, 'job').tryLock()));
  expect(results).toEqual([true, false]);
});

it('takes a free lock with tryLock while the lease of an orphaned session lives', async () => {
  session.orphan();
  expect(await new Mutex(session, 'job').tryLock()).toBe(true);
  expect(await new Mutex(await Session.create(client), 'job').tryLock()).toBe(false);
});

it.each([
  ['resolves', 'lives', undefined],
  ['rejects', 'was revoked', 'LeaseExpiredError'],
])('%s a done that is sent twice if the lease %s', async (_, lease, errorName) => {
  const queue = new Queue(client, 'job');
  await queue.enqueue('item');
  const item = await queue.take(session);
  if (lease !== 'lives') await client.revokeLease(session.lease);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const done = item.done();
  vi.advanceTimersByTime(3000);
  vi.useRealTimers();
  expect(await done.catch((error: Error) => error.name)).toBe(errorName);
});

it.each([
  [10, 2],
  [1_000_000, 1],
])('sends the putBack of %i bytes %i times if its response takes 3 s', async (bytes, sends) => {
  const queue = new Queue(client, 'job');
  await queue.enqueue(new Uint8Array(bytes));
  const item = await queue.take(session);
  const call = vi.spyOn(client.connection, 'call');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const back = item.putBack();
  vi.advanceTimersByTime(3000);
  vi.useRealTimers();
  expect(call).toHaveBeenCalledTimes(sends);
  await back;
});

it('sends only 8 KiB of items again, since more copies would compete for a slow link', async () => {
  const queue = new Queue(client, 'job');
  const items = [];
  for (let i = 0; i < 4; i++) {
    await queue.enqueue(new Uint8Array(4000));
    items.push(await queue.take(session));
  }
  const call = vi.spyOn(client.connection, 'call');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const back = Promise.all(items.map((item) => item.putBack()));
  const sends = [2999, 1].map((ms) => (vi.advanceTimersByTime(ms), call.mock.calls.length));
  vi.useRealTimers();
  expect(sends).toEqual([4, 6]);
  await back;
});

it.each(['Mutex', 'Election'])('a cancelled wait for a %s deletes its key if every response is late', async (kind) => {
  await client.put('job/1', '');
  const watch = vi.spyOn(client, 'watchRange');
  const cancel = new AbortController();
  const waiting = queued[kind]().lock({ signal: cancel.signal });
  await until('the waiter to watch', () => watch.mock.calls.length > 0);
  const send = client.connection.call.bind(client.connection);
  const call = vi.spyOn(client.connection, 'call').mockImplementation(async (method, request, options) => {
    const response = await send(method, request, options);
    if (options?.timeoutMs === undefined) return response;
    throw new EtcdError(new RpcError(errors.contextDeadlineExceeded), '');
  });
  onTestFinished(() => call.mockRestore());
  cancel.abort();
  await expect(waiting).rejects.toBe(cancel.signal.reason);
  expect(await countKeys()).toBe(1);
});

it.each([
  [10, 2],
  [1_000_000, 1],
])('sends a campaign of %i bytes %i times if its response takes 3 s', async (bytes, sends) => {
  const txn = vi.spyOn(client, 'txn');
  onTestFinished(() => txn.mockRestore());
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const elected = new Election(session, 'job').campaign(new Uint8Array(bytes));
  // Let the request start by running only microtasks, so that its response cannot arrive yet.
  for (let i = 0; i < 100; i++) await Promise.resolve();
  vi.advanceTimersByTime(3000);
  vi.useRealTimers();
  expect(txn).toHaveBeenCalledTimes(sends);
  await elected;
});

it('tryLock fails while its session is being closed, and does not keep the holder from unlocking', async () => {
  const closing = await Session.create(client);
  const holder = new Mutex(closing, 'job');
  await holder.lock();
  // Stub the lease revocation, as if it had not reached the cluster yet.
  vi.spyOn(client, 'revokeLease').mockResolvedValueOnce({});
  await closing.close();
  await expect(new Mutex(closing, 'job').tryLock()).rejects.toMatchObject({ name: 'LeaseExpiredError' });
  await holder.unlock();
  expect(await countKeys()).toBe(0);
});
