// Tests that the client rejects invalid arguments with an error that names them, and that calls fail if no member is
// reachable.
// @module-tag builtin-transport
import { afterEach, expect, it } from 'vitest';
import * as library from '../../../src/client/index.ts';
import { freePorts } from '../../support/member.ts';
import { withReason } from '../../support/error-reason.ts';
import { typeError } from '../../unit/client/type-error.ts';

const { connect } = library;
type Client = library.Client;

const clients: Client[] = [];
const made = (...args: Parameters<typeof connect>): Client => {
  const client = connect(...args);
  clients.push(client);
  return client;
};
/** Returns an address on which no server listens. */
const nobody = async (): Promise<string> => `127.0.0.1:${(await freePorts(1))[0]}`;
afterEach(() => clients.splice(0).forEach((c) => c.close()));

it('connect defaults to port 2379 and 127.0.0.1, and rejects invalid endpoint options', () => {
  expect(made().endpoints).toEqual(['127.0.0.1:2379']);
  expect(made({ endpoints: ['localhost', 'https://a.example', '[::1]', 'b:1', 'unix:///x'] }).endpoints).toEqual([
    'localhost:2379',
    'https://a.example:2379',
    '[::1]:2379',
    'b:1',
    'unix:///x',
  ]);
  expect(made({ endpoints: 'a,b:1' as never }).endpoints).toEqual(['a:2379', 'b:1']);
  expect(() => connect({ hosts: 'a' } as never)).toThrow(typeError('"hosts"', 'endpoints'));
  expect(() => connect({ endpoints: [1] } as never)).toThrow(TypeError);
});

it('put and get throw a TypeError for a value or key that is neither string nor bytes', async () => {
  const client = made(await nobody());
  for (const wrong of [undefined, null, 5, {}, new Uint16Array(1)]) {
    await expect(client.put('n', wrong as never)).rejects.toThrow(typeError('value', 'string', 'bytes'));
    await expect(client.get(wrong as never)).rejects.toThrow(typeError('key', 'string', 'bytes'));
  }
});

it('the client throws a TypeError for an invalid number, lease id or txn operation', async () => {
  const client = made(await nobody());
  await expect(client.compact('x' as never)).rejects.toThrow(typeError('revision', 'number'));
  await expect(client.get('a', { limit: 'x' as never })).rejects.toThrow(typeError('limit', 'number'));
  for (const call of [
    client.revokeLease(5 as never),
    client.keepLeaseOnce('a' as never),
    client.leaseTimeToLive(undefined as never),
  ])
    await expect(call).rejects.toThrow(typeError('lease', 'bigint'));
  for (const wrong of ['x', undefined, null])
    expect(() => client.txn().then(wrong as never)).toThrow(typeError('compare', 'op'));
});

it('a call to an unreachable endpoint fails with the endpoint and the time waited', async () => {
  const endpoint = await nobody();
  const client = made({ endpoints: [endpoint], reachTimeoutMs: 200, connectTimeoutMs: 100 });
  await expect(client.put('a', 'b')).rejects.toThrow(withReason('unreachable', endpoint, '0.2 s'));
});

it('a watch ends when its signal aborts', async () => {
  const client = made(await nobody());
  const abort = new AbortController();
  const watcher = client.watch('a', { signal: abort.signal });
  abort.abort();
  for await (const _ of watcher) throw new Error('an event of an ended watch');
  expect(watcher.ended).toBe(true);
  expect(client.watch('a', { signal: abort.signal }).ended).toBe(true);
});

it('recipes throw a TypeError when given a Session instead of a Client, or the reverse', async () => {
  const client = made(await nobody());
  const session = { client, lease: 5n, lost: new AbortController().signal } as never;
  const task = (): undefined => undefined;
  const wantClient: Readonly<Record<string, () => unknown>> = {
    'a Queue': () => new library.Queue(session, 'q'),
    'a PriorityQueue': () => new library.PriorityQueue(session, 'q'),
    'a Barrier': () => new library.Barrier(session, 'b'),
    'a Topic': () => new library.Topic(session, 't'),
    'a Syncer': () => new library.Syncer(session),
    'a Session': () => library.Session.create(session),
    withLock: () => library.withLock(session, 'l', task),
    stm: () => library.stm(session, () => Promise.resolve()),
    observe: () => library.observe(session, Buffer.from('e/')),
    registerService: () => library.registerService(session, 's', 'a:1'),
    listService: () => library.listService(session, 's'),
    watchService: () => library.watchService(session, 's'),
    runPeriodically: () => library.runPeriodically(session, 'p', { everyMs: 1 }, task),
    registerGrpcResolver: () => library.registerGrpcResolver({} as never, session),
    withNamespace: () => library.withNamespace(session, 'n/'),
    withOrdering: () => library.withOrdering(session),
    withLeasing: () => library.withLeasing(session, 'l/'),
  };
  for (const [what, use] of Object.entries(wantClient))
    await expect((async () => use())(), what).rejects.toThrow(typeError(what, 'connect()', 'session.client'));
  const wantSession: Readonly<Record<string, () => unknown>> = {
    'a Mutex': () => new library.Mutex(client as never, 'm'),
    'an RWMutex': () => new library.RWMutex(client as never, 'm'),
    'an Election': () => new library.Election(client as never, 'e'),
    'a DoubleBarrier': () => new library.DoubleBarrier(client as never, 'b', 2),
    take: () => new library.Queue(client, 'q').take(client as never),
  };
  for (const [what, use] of Object.entries(wantSession))
    await expect((async () => use())(), what).rejects.toThrow(typeError(what, 'Session.create(client)'));
});

it('every client function and recipe throws a TypeError for an unknown option', async () => {
  const client = made(await nobody());
  const session = { client, lease: 5n, lost: new AbortController().signal } as never;
  const wrong = { nonsense: 1 } as never;
  const { Barrier, DoubleBarrier, Election, Mutex, PriorityQueue, Queue, RWMutex, Syncer, Topic } = library;
  const uses: Readonly<Record<string, () => unknown>> = {
    connect: () => connect(wrong),
    get: () => client.get('a', wrong),
    list: () => client.list('a', wrong),
    listText: () => client.listText('a', wrong),
    getOne: () => client.getOne('a', wrong),
    getBytes: () => client.getBytes('a', wrong),
    getText: () => client.getText('a', wrong),
    getJson: () => client.getJson('a', wrong),
    put: () => client.put('a', 'b', wrong),
    putJson: () => client.putJson('a', 1, wrong),
    delete: () => client.delete('a', wrong),
    compact: () => client.compact(1, wrong),
    commit: () => client.txn().commit(wrong),
    watch: () => client.watch('a', wrong),
    watchRange: () => client.watchRange({ key: Buffer.from('a'), rangeEnd: Buffer.alloc(0) }, wrong),
    sync: () => client.sync(wrong),
    grantLease: () => client.grantLease(5, undefined, wrong),
    revokeLease: () => client.revokeLease(5n, wrong),
    leaseTimeToLive: () => client.leaseTimeToLive(5n, wrong),
    keepLeaseOnce: () => client.keepLeaseOnce(5n, wrong),
    leases: () => client.leases(wrong),
    members: () => client.members(wrong),
    status: () => client.status(wrong),
    alarms: () => client.alarms(wrong),
    'Session.create': () => library.Session.create(client, wrong),
    withLock: () => library.withLock(client, 'l', () => undefined, wrong),
    stm: () => library.stm(client, () => Promise.resolve(), wrong),
    observe: () => library.observe(client, Buffer.from('e/'), wrong),
    'Syncer.new': () => new Syncer(client, wrong),
    registerService: () => library.registerService(client, 's', 'a:1', wrong),
    listService: () => library.listService(client, 's', wrong),
    watchService: () => library.watchService(client, 's', wrong),
    runPeriodically: () => library.runPeriodically(client, 'p', { everyMs: 1, ...(wrong as object) }, () => undefined),
    'Mutex.lock': () => new Mutex(session, 'm').lock(wrong),
    'Mutex.tryLock': () => new Mutex(session, 'm').tryLock(wrong),
    'Mutex.unlock': () => new Mutex(session, 'm').unlock(wrong),
    'RWMutex.lock': () => new RWMutex(session, 'm').lock(wrong),
    'RWMutex.readLock': () => new RWMutex(session, 'm').readLock(wrong),
    'RWMutex.unlock': () => new RWMutex(session, 'm').unlock(wrong),
    'Election.campaign': () => new Election(session, 'e').campaign('a', wrong),
    'Election.proclaim': () => new Election(session, 'e').proclaim('a', wrong),
    'Election.resign': () => new Election(session, 'e').resign(wrong),
    'Election.leader': () => new Election(session, 'e').leader(wrong),
    'Election.observe': () => new Election(session, 'e').observe(wrong),
    'Barrier.hold': () => new Barrier(client, 'b').hold(wrong),
    'Barrier.release': () => new Barrier(client, 'b').release(wrong),
    'Barrier.wait': () => new Barrier(client, 'b').wait(wrong),
    'DoubleBarrier.enter': () => new DoubleBarrier(session, 'b', 2).enter(wrong),
    'DoubleBarrier.leave': () => new DoubleBarrier(session, 'b', 2).leave(wrong),
    'Queue.enqueue': () => new Queue(client, 'q').enqueue('a', wrong),
    'Queue.dequeue': () => new Queue(client, 'q').dequeue(wrong),
    'Queue.take': () => new Queue(client, 'q').take(session, wrong),
    'PriorityQueue.enqueue': () => new PriorityQueue(client, 'q').enqueue('a', 1, wrong),
    'Topic.publish': () => new Topic(client, 't').publish('a', wrong),
    'Topic.subscribe': () => new Topic(client, 't').subscribe('me', wrong),
    'Topic.unsubscribe': () => new Topic(client, 't').unsubscribe('me', wrong),
    'Topic.trim': () => new Topic(client, 't').trim(wrong),
  };
  for (const [what, use] of Object.entries(uses))
    await expect((async () => use())(), what).rejects.toThrow(typeError('option', '"nonsense"'));
});
