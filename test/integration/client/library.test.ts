// Tests the library's guarantees: watches miss no events, locks are exclusive, and errors name the mistake.
// @module-tag builtin-transport
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Client,
  compare,
  connect,
  Election,
  type EtcdError,
  EventType,
  LeaseExpiredError,
  Mutex,
  op,
  Session,
  WatchCanceledError,
  withLock,
} from '../../../src/client/index.ts';
import { type EmbeddedMember, startMember } from '../../../src/server/embed.ts';
import { freePorts } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';
import { mentioning } from '../../support/error-reason.ts';

let member: EmbeddedMember;
let client: Client;
beforeAll(async () => {
  member = await startMember();
  client = member.client;
});
afterAll(() => member.close());

describe('a watch', () => {
  it('resolves `ready` once created, and throws WatchCanceledError at a compacted revision', async () => {
    const watcher = client.watch('ready');
    await watcher.ready;
    await member.client.put('ready', '1');
    for await (const { events } of watcher) {
      expect(events.map(({ type, kv }) => [type, String(kv.key), Buffer.isBuffer(kv.value)])).toEqual([
        [EventType.PUT, 'ready', true],
      ]);
      break;
    }
    const cancelled = client.watch('ready');
    cancelled.cancel();
    await cancelled.ready;
    const { header } = await client.get('ready');
    await client.compact(header.revision);
    const refused = client.watch('ready', { startRevision: 1 });
    const error = await refused[Symbol.asyncIterator]()
      .next()
      .catch((e: unknown) => e);
    expect(error).toBeInstanceOf(WatchCanceledError);
    expect(error).toMatchObject({ reason: 'compacted', compactRevision: header.revision });
  });

  it.each(['put', 'delete', 'txn', 'get'] as const)(
    "misses no event after the client's own %s when its stream opens late",
    async (call) => {
      // Delay the opening of streams, as with a distant member, but not unary calls.
      const channel = member.channel();
      const late = new Client({ endpoints: ['late'], connect: () => channel });
      const { stream } = late.connection;
      late.connection.stream = async (...args: unknown[]): Promise<never> => {
        await sleep(50);
        return (stream as (...a: unknown[]) => never).apply(late.connection, args);
      };
      await client.put('late', 'before');
      const watcher = late.watch('late');
      if (call === 'put') await late.put('late', '1');
      if (call === 'delete') await late.delete('late');
      if (call === 'txn') await late.txn().then(op.put('late', '1')).commit();
      if (call === 'get') {
        await late.get('late');
        await client.put('late', '1');
      }
      const first = await watcher[Symbol.asyncIterator]().next();
      const [event] = first.value?.events ?? [];
      expect([event?.type, String(event?.kv.value)]).toEqual(
        call === 'delete' ? [EventType.DELETE, ''] : [EventType.PUT, '1'],
      );
      watcher.cancel();
    },
  );
});

describe('within one Session', () => {
  it('a second Mutex of the same name cannot acquire or release the held lock', async () => {
    const session = await Session.create(client);
    const [a, b, c] = [1, 2, 3].map(() => new Mutex(session, 'shared')) as [Mutex, Mutex, Mutex];
    await a.lock();
    expect(await b.tryLock()).toBe(false);
    await expect(c.lock({ signal: AbortSignal.timeout(50) })).rejects.toThrow();
    for (const other of [b, c]) await other.unlock();
    let second = false;
    const waiting = b.lock().then(() => (second = true));
    await sleep(50);
    expect([second, (await client.get('shared/', { prefix: true })).count]).toEqual([false, 1]);
    await a.unlock();
    await waiting;
    // A holder whose key was deleted does not block the next waiter, even without calling unlock().
    const third = c.lock();
    await client.delete(b.key);
    await third;
    await c.unlock();
    await session.close();
  });

  it('a second campaign waits until the first candidate resigns', async () => {
    const session = await Session.create(client);
    const [a, b] = [new Election(session, 'office'), new Election(session, 'office')];
    await a.campaign('a');
    let second = false;
    const waiting = b.campaign('b').then(() => (second = true));
    await sleep(50);
    expect([second, String((await a.leader())?.value)]).toEqual([false, 'a']);
    await a.resign();
    await waiting;
    expect(String((await a.leader())?.value)).toBe('b');
    await session.close();
  });
});

describe('withLock', () => {
  it('runs callbacks one at a time, passes on their result or error, and leaves no key', async () => {
    let inside = 0;
    const done = await Promise.all(
      [1, 2, 3, 4].map((n) =>
        withLock(client, 'work', async (lock) => {
          expect([++inside, lock.lost.aborted, lock.revision > 0]).toEqual([1, false, true]);
          await sleep(5);
          inside--;
          return n;
        }),
      ),
    );
    expect(done).toEqual([1, 2, 3, 4]);
    await expect(withLock(client, 'work', () => Promise.reject(new Error('no luck')))).rejects.toThrow('no luck');
    expect((await client.get('work/', { prefix: true })).count).toBe(0);
  });

  it('rejects with LeaseExpiredError when the lock is lost during the callback', async () => {
    const lost = withLock(client, 'work', async (lock) => {
      await client.delete(lock.key);
      await until('it to be told', () => lock.lost.aborted);
    });
    await expect(lost).rejects.toBeInstanceOf(LeaseExpiredError);
  });

  it('does not fire `lost` listeners on a normal release', async () => {
    const fired: string[] = [];
    await withLock(client, 'work', (lock) => lock.lost.addEventListener('abort', () => fired.push('withLock')));
    const session = await Session.create(client);
    const mutex = new Mutex(session, 'm');
    await mutex.lock();
    const { lost } = mutex;
    lost.addEventListener('abort', () => fired.push('unlock'));
    await mutex.unlock();
    expect([lost.aborted, mutex.lost.aborted, lost.reason instanceof LeaseExpiredError]).toEqual([true, true, true]);
    expect(() => lost.throwIfAborted()).toThrow(LeaseExpiredError);
    await mutex.lock();
    mutex.lost.addEventListener('abort', () => fired.push('close'));
    await session.close();
    expect(fired).toEqual([]);
  });
});

it("list and listText return a prefix's values as bytes and as text", async () => {
  await client.put('list/a', 'ä');
  await client.put('list/b', Uint8Array.of(255));
  expect((await client.list('list/')).map((kv) => kv.value)).toEqual([Buffer.from('ä'), Buffer.of(255)]);
  expect(await client.listText('list/', { limit: 1 })).toEqual(new Map([['list/a', 'ä']]));
});

describe('client arguments', () => {
  it.each<[string, () => unknown, string]>([
    [
      'a misspelt option',
      () => client.get('a', { prefx: true } as never),
      'get has no option "prefx": did you mean prefix?',
    ],
    ['`hosts` instead of `endpoints`', () => connect({ hosts: 'a' } as never), 'hosts is called endpoints here'],
    ['`user` instead of `username`', () => connect({ user: 'a' } as never), 'user is called username here'],
    ['`ca` outside `tls`', () => connect({ ca: 'a' } as never), 'ca is called tls: { ca } here'],
    [
      'an unknown TLS option',
      () => connect({ tls: { rejectUnauthorized: false } } as never),
      'tls has no option "rejectUnauthorized"',
    ],
    [
      '`timeout` instead of `requestTimeoutMs`',
      () => connect({ timeout: 5 } as never),
      'timeout is called requestTimeoutMs here',
    ],
    [
      '`timeout` instead of `timeoutMs`',
      () => client.put('a', 'b', { timeout: 5 } as never),
      'timeout is called timeoutMs here',
    ],
    [
      '`ttl` instead of `ttlSeconds`',
      () => Session.create(client, { ttl: 5 } as never),
      'ttl is called ttlSeconds here',
    ],
    [
      'a Client instead of a Session',
      () => new Mutex(client as never, 'x'),
      'a Mutex needs a session: const session = await Session.create(client)',
    ],
    [
      'new Session()',
      () => new (Session as never as new (c: Client) => Session)(client),
      'await Session.create(client)',
    ],
    ['Session.create() without a client', () => Session.create(undefined as never), 'a Session needs a client'],
    [
      'a string as timeoutMs',
      () => client.get('a', { timeoutMs: '5s' as never }),
      'the timeoutMs must be a number, not string',
    ],
    [
      'a string as requestTimeoutMs',
      () => connect({ requestTimeoutMs: '5s' as never }),
      'the requestTimeoutMs must be a number, not string',
    ],
    [
      'a string as timeoutMs of members()',
      () => client.members({ timeoutMs: '5s' as never }),
      'the timeoutMs must be a number, not string',
    ],
    [
      'an AbortController as signal',
      () => client.get('a', { signal: new AbortController() as never }),
      'the signal must be an AbortSignal',
    ],
    [
      'a string instead of a boolean',
      () => client.get('a', { prefix: 'true' as never }),
      'the prefix must be true or false, not string',
    ],
    [
      'a string instead of an options object',
      () => client.get('a', 'prefix' as never),
      'the options of get must be an object, not a string',
    ],
    [
      'a string as sort option',
      () => client.get('a', { sort: 'ASCEND' as never }),
      "sort must be an object such as { by: 'KEY'",
    ],
    [
      'an unknown comparison',
      () => compare.value('a', '==' as never, 'b'),
      'the comparison operator must be one of = != > <, not "=="',
    ],
    [
      'a port number instead of endpoints',
      () => connect(2379 as never),
      'connect takes endpoints or options, not a number',
    ],
    [
      'an unknown balancing policy',
      () => connect({ balance: 'best' as never }),
      'balance must be one of round-robin, random, least-pending',
    ],
    ['a file name as tls.ca', () => connect({ tls: { ca: '/etc/ca.crt' } }), 'to give a file name, use tls.caFile'],
    ['new Client() with a string', () => new Client('a' as never), 'create a client with connect({ endpoints })'],
  ])('throws a TypeError with advice for %s', async (_what, make, text) => {
    const error = await (async () => make())().catch((e: unknown) => e);
    expect(error).toBeInstanceOf(TypeError);
    expect((error as Error).message).toContain(text);
  });

  it('accepts null or undefined options, and the extra arguments of Array.map', async () => {
    for (const given of [
      null,
      undefined,
      ['127.0.0.1:1'],
      { endpoints: null, tls: null },
      { tls: false, requestTimeoutMs: null },
    ])
      connect(given as never).close();
    await client.put('left', 'out', { timeoutMs: null, ttl: undefined } as never);
    expect(await Promise.all(['left', 'none'].map(client.getText.bind(client) as (key: string) => unknown))).toEqual([
      'out',
      undefined,
    ]);
  });

  it('accepts timeouts above the maximum timer delay', async () => {
    const listening = await startMember({ listen: true });
    const far = connect({
      endpoints: listening.endpoints,
      requestTimeoutMs: Number.MAX_SAFE_INTEGER,
      connectTimeoutMs: 2 ** 40,
    });
    expect(await far.getText('a')).toBeUndefined();
    far.close();
    await listening.close();
  });

  it('names the unreachable endpoints when a request times out while connecting', async () => {
    const [port = 0, other = 0] = await freePorts(2);
    for (const endpoints of [[`127.0.0.1:${port}`], [`127.0.0.1:${port}`, `127.0.0.1:${other}`]]) {
      const lonely = connect({ endpoints, requestTimeoutMs: 300 });
      const error = (await lonely.put('a', '1').catch((e: unknown) => e)) as EtcdError;
      lonely.close();
      expect(error).toMatchObject({ code: 4, reason: 'contextDeadlineExceeded' });
      expect(error.message).toEqual(mentioning(endpoints.join(', '), '0.3 s'));
    }
    const lonely = connect({ endpoints: [`127.0.0.1:${port}`], reachTimeoutMs: 100, connectTimeoutMs: 50 });
    await expect(lonely.get('a')).rejects.toMatchObject({ reason: 'unreachable' });
    lonely.close();
    await expect(lonely.get('a')).rejects.toMatchObject({ reason: 'clientClosed' });
  });
});
