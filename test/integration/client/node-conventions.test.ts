// Tests that the library follows Node conventions: error causes, abort signals, early exit from iterators, and text or
// byte values.
// @module-tag builtin-transport
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  connect,
  Election,
  EtcdError,
  observe,
  Topic,
  watchService,
  EventType,
  LeaseExpiredError,
  Mutex,
  op,
  Session,
  stm,
  type Client,
} from '../../../src/client/index.ts';
import { startMember, type EmbeddedMember } from '../../../src/server/embed.ts';
import { freePorts } from '../../support/member.ts';
import { sleep, until } from '../../support/wait.mjs';
import { typeError } from '../../unit/client/type-error.ts';
import { withReason } from '../../support/error-reason.ts';

describe('Client with an unreachable endpoint', () => {
  let client: Client;
  let endpoint: string;
  beforeEach(async () => {
    endpoint = `127.0.0.1:${(await freePorts(1))[0]}`;
    client = connect({ endpoints: [endpoint], reachTimeoutMs: 200, connectTimeoutMs: 500 });
  });
  afterEach(() => client.close());

  it.each<[string, () => Promise<unknown>]>([
    ['a read', () => client.get('a')],
    ['a lease keepalive', () => client.keepLeaseOnce(1n)],
    ['a session', () => Session.create(client)],
    ['a watch', () => client.watch('a')[Symbol.asyncIterator]().next()],
  ])('%s fails with the endpoint and the connection error', async (_name, call) => {
    const error = await call().then(
      () => undefined,
      (e: unknown) => e as Error,
    );
    expect(error).toBeInstanceOf(EtcdError);
    expect(error).toEqual(withReason('unreachable', endpoint, '0.2 s', 'ECONNREFUSED'));
  });

  it('leaves no timer running when closed while connecting', async () => {
    const slow = connect({ endpoints: [endpoint], connectTimeoutMs: 3_600_000 });
    const call = slow.get('a');
    await sleep(50);
    slow.close();
    await expect(call).rejects.toMatchObject({ message: 'grpc: the client connection is closing' });
    await until('no timer of an hour', () => !process.getActiveResourcesInfo().includes('Timeout'));
  });

  it('includes the connection error as the cause of a deadline error', async () => {
    const patient = connect(endpoint);
    const error = await patient.get('a', { timeoutMs: 400 }).catch((e: unknown) => e as Error);
    patient.close();
    expect(error).toMatchObject({ reason: 'contextDeadlineExceeded' });
    const causes: string[] = [];
    for (let e: unknown = error; e instanceof Error; e = e.cause) causes.push(e.message);
    expect(causes.join('\n')).toContain(`connect ECONNREFUSED ${endpoint}`);
  });

  it('maps a timeout signal to deadline exceeded, and an abort to canceled', async () => {
    await expect(client.get('a', { signal: AbortSignal.timeout(20) })).rejects.toMatchObject({
      reason: 'contextDeadlineExceeded',
      cause: { name: 'TimeoutError' },
    });
    const why = new Error('no longer wanted');
    await expect(client.get('a', { signal: AbortSignal.abort(why) })).rejects.toMatchObject({
      reason: 'contextCanceled',
      cause: why,
    });
  });
});

describe('Client', () => {
  let member: EmbeddedMember;
  let client: Client;
  beforeEach(async () => {
    member = await startMember({ listen: true });
    client = connect({ endpoints: [...member.endpoints] });
  });
  afterEach(async () => {
    client.close();
    await member.close();
  });

  it('shares one AbortSignal among many calls without a process warning', async () => {
    const warnings: Error[] = [];
    const warn = (w: Error): number => warnings.push(w);
    process.on('warning', warn);
    const { signal } = new AbortController();
    await Promise.all(Array.from({ length: 30 }, (_, i) => client.get(`k${i}`, { signal })));
    const watchers = Array.from({ length: 30 }, () => client.watch('a', { signal }));
    await new Promise((resolve) => setImmediate(resolve));
    process.off('warning', warn);
    watchers.forEach((w) => w.cancel());
    expect(warnings).toEqual([]);
  });

  it('return() on a watch iterator resolves a pending next()', async () => {
    const loop = client.watch('quiet')[Symbol.asyncIterator]();
    const next = loop.next();
    expect(await loop.return()).toEqual({ done: true, value: undefined });
    expect(await next).toEqual({ done: true, value: undefined });
  });

  it('return() on an election, service or topic iterator resolves a pending next()', async () => {
    const loops = [
      observe(client, Buffer.from('e/')),
      watchService(client, 's'),
      new Topic(client, 't').subscribe('a'),
    ];
    await loops[1]!.next();
    const waiting = loops.map((loop) => loop.next());
    await until('the subscriber', async () => (await client.getOne('t/positions/a')) !== undefined);
    for (const loop of loops) expect(await loop.return()).toEqual({ done: true, value: undefined });
    for (const next of waiting) expect(await next).toEqual({ done: true, value: undefined });
  });

  it('rejects calls after close() with "the client connection is closing"', async () => {
    client.close();
    await expect(client.get('a')).rejects.toMatchObject({
      name: 'EtcdError',
      message: 'grpc: the client connection is closing',
    });
  });

  it('two iterators of one watch split its events, and both end on cancel', async () => {
    const watcher = client.watch('w');
    const seen: string[] = [];
    const read = async (): Promise<void> => {
      for await (const { events } of { [Symbol.asyncIterator]: () => watcher[Symbol.asyncIterator]() })
        for (const e of events) seen.push(`${e.type === EventType.PUT ? 'put' : 'delete'} ${String(e.kv?.value)}`);
    };
    const loops = [read(), read()];
    await until('the watch to be there', () => watcher.id >= 0);
    for (const v of ['1', '2', '3']) await client.put('w', v);
    await until('three events', () => seen.length === 3);
    watcher.cancel();
    await Promise.all(loops);
    expect(seen.sort()).toEqual(['put 1', 'put 2', 'put 3']);
  });

  it('reads and writes values as bytes or JSON, and rejects invalid JSON', async () => {
    const bytes = Uint8Array.from([0xff, 0, 0xfe]);
    await client.put('b', bytes);
    expect(await client.getBytes('b')).toEqual(Buffer.from(bytes));
    expect(await client.getBytes('none')).toBeUndefined();
    await client.putJson('j', { port: 80, hosts: ['a', 'ü'] });
    expect(await client.getJson('j')).toEqual({ port: 80, hosts: ['a', 'ü'] });
    expect(await client.getJson('none')).toBeUndefined();
    await expect(client.getJson('b')).rejects.toThrow(SyntaxError);
    await expect(client.putJson('j', undefined)).rejects.toThrow(TypeError);
  });

  it('stm preserves non-UTF-8 bytes copied as text, or throws if they are ambiguous', async () => {
    await client.put('b', Uint8Array.from([0xff, 1]));
    await client.put('c', Uint8Array.from([0xfe, 1]));
    await stm(client, async (view) => view.put('copy', (await view.get('b')) ?? ''));
    expect(await client.getBytes('copy')).toEqual(Buffer.from([0xff, 1]));
    // The values of `b` and `c` decode to the same text, so `stm` cannot know which bytes to write.
    const both = stm(client, async (view) => {
      await view.get('c');
      view.put('copy', (await view.get('b')) ?? '');
    });
    await expect(both).rejects.toThrow(TypeError);
  });

  it('put with ttl grants a lease, and revokes it if the put fails', async () => {
    await client.put('t', '1', { ttl: 60 });
    const kv = await client.getOne('t');
    expect((await client.leaseTimeToLive(kv?.lease ?? 0n)).grantedTTL).toBe(60);
    await client.revokeLease(kv?.lease ?? 0n);
    expect(await client.getOne('t')).toBeUndefined();
    await expect(client.put('', '1', { ttl: 60 })).rejects.toMatchObject({ reason: 'emptyKey' });
    expect(await client.leases()).toEqual([]);
    for (const ttl of [0, -1, 1.5, Number.NaN, '5'])
      await expect(client.put('t', '1', { ttl: ttl as number })).rejects.toThrow(TypeError);
    expect(() => op.put('t', '1', { ttl: 1 })).toThrow(TypeError);
  });

  it('sessions, locks, elections and stm throw a TypeError for invalid arguments', async () => {
    await expect(Session.create(client, { ttlSeconds: '5' as never })).rejects.toThrow(TypeError);
    const session = await Session.create(client);
    expect(() => new Mutex(session, undefined as never)).toThrow(typeError('name', 'string', 'bytes'));
    expect(() => new Election(session, 5 as never)).toThrow(TypeError);
    await expect(new Election(session, 'e').campaign(undefined as never)).rejects.toThrow(
      typeError('value', 'string', 'bytes'),
    );
    await expect(stm(client, async (view) => view.put('a', undefined as never))).rejects.toThrow(TypeError);
    await session.close();
  });

  it('Mutex.lost aborts when the lock key is deleted or the session is lost', async () => {
    const session = await Session.create(client, { ttlSeconds: 3 });
    const mutex = new Mutex(session, 'm');
    expect(mutex.lost.aborted).toBe(true);
    await mutex.lock();
    const first = mutex.lost;
    expect(first.aborted).toBe(false);
    await member.client.delete(mutex.key);
    await until('the lock to be lost', () => first.aborted);
    expect(first.reason).toBeInstanceOf(LeaseExpiredError);
    await mutex.unlock();
    await mutex.lock();
    const second = mutex.lost;
    await member.client.revokeLease(session.lease);
    await until('the session to be lost', () => second.aborted && session.lost.aborted);
    await expect(new Mutex(session, 'm').lock()).rejects.toBeInstanceOf(LeaseExpiredError);
    await session.close();
  });

  it("Election.lost aborts when the leader's key is deleted", async () => {
    const session = await Session.create(client);
    const ballot = new Election(session, 'e');
    expect(ballot.lost.aborted).toBe(true);
    await ballot.campaign('me');
    const { lost } = ballot;
    expect(lost.aborted).toBe(false);
    await member.client.delete(ballot.key!);
    await until('the leader to be told', () => lost.aborted);
    await session.close();
  });

  it('a txn guarded by Mutex.isOwner() fails when the lock is not held', async () => {
    const session = await Session.create(client);
    const { succeeded } = await client.txn().if(new Mutex(session, 'm').isOwner()).then(op.put('a', '1')).commit();
    expect(succeeded).toBe(false);
    await session.close();
  });

  it('an aborted Mutex.lock() rejects with the abort reason and leaves no key', async () => {
    const [one, two] = [await Session.create(client), await Session.create(client)];
    await new Mutex(one, 'm').lock();
    const why = new Error('enough');
    const abort = new AbortController();
    const waiting = new Mutex(two, 'm').lock({ signal: abort.signal });
    abort.abort(why);
    await expect(waiting).rejects.toBe(why);
    expect((await client.get('m/', { prefix: true })).count).toBe(1);
    await one.close();
    await two.close();
  });
});
