// Calls every public function with invalid arguments that TypeScript would reject. Each mistake must be a TypeError.
import { types } from 'node:util';
import { describe, expect, it } from 'vitest';
import * as lib from '../../../src/client/index.ts';
import { memberForAll } from '../../support/member-hooks.ts';

const { compare, op, rpc } = lib;
let client: lib.Client;
/** The objects whose methods are tested, by their name in `table`. Their client is closed, so that no call blocks. */
let owners: Record<string, object>;
let closed: lib.Client;
let session: lib.Session;
/** Options with which `connect` reaches only the test's member. */
let target: lib.ConnectOptions;

memberForAll(async (member) => {
  client = member.client;
  target = { endpoints: ['member'], connect: () => member.channel() };
  closed = lib.connect(target);
  session = await lib.Session.create(closed);
  const queue = new lib.Queue(closed, 'queue');
  await queue.enqueue('1');
  const item = await queue.take(session);
  owners = {
    lib,
    op,
    compare,
    'static Session': lib.Session,
    Client: closed,
    Session: session,
    Txn: closed.txn(),
    Queue: queue,
    TakenItem: item,
    Message: item,
    View: await closed.view('a'),
    Watcher: closed.watch('a'),
    KeptLease: closed.keepLease(session.lease, 60),
    Syncer: new lib.Syncer(closed, { revision: 1 }),
    Mutex: new lib.Mutex(session, 'a'),
    RWMutex: new lib.RWMutex(session, 'b'),
    Election: new lib.Election(session, 'c'),
    DoubleBarrier: new lib.DoubleBarrier(session, 'd', 2),
    Barrier: new lib.Barrier(closed, 'e'),
    PriorityQueue: new lib.PriorityQueue(closed, 'f'),
    Topic: new lib.Topic(closed, 'g'),
  };
  closed.close();
});

/** A placeholder that marks the position of the options argument in `table`. */
const options = {};
const work = async (): Promise<string> => '';
const key = Buffer.from('key');
const later = (value: unknown = { ttl: 60 }): Promise<unknown> => Promise.resolve(value);

/**
 * Each entry has a key of `owners`, a space-separated list of that object's functions, and valid arguments for them.
 */
const table: [string, string, () => unknown[]][] = [
  ['lib', 'connect Client', () => [target]],
  ['lib', 'clusterHealth', () => [{ ...target, endpoints: [] }, options]],
  ['lib', 'Mutex RWMutex Election', () => [session, 'name']],
  ['lib', 'Semaphore DoubleBarrier', () => [session, 'name', 2]],
  ['lib', 'Barrier Queue PriorityQueue Topic withLeasing', () => [closed, 'name']],
  ['lib', 'withOrdering', () => [closed]],
  ['lib', 'Syncer', () => [closed, options]],
  ['lib', 'withNamespace observe listService watchService discoverService', () => [closed, 'name', options]],
  ['lib', 'withLock runAsLeader', () => [closed, 'name', work, options]],
  ['lib', 'runPeriodically', () => [closed, 'name', { everyMs: 1 }, work]],
  ['lib', 'registerService', () => [closed, 'name', 'address', options]],
  ['lib', 'registerGrpcResolver', () => [{ experimental: { registerResolver: work } }, closed, 'etcd']],
  ['lib', 'stm', () => [closed, work, options]],
  ['op', 'put putJson', () => [key, 'value', options]],
  ['op', 'get delete', () => [key, options]],
  ['compare', 'version createRevision modRevision', () => [key, '=', 1]],
  ['compare', 'value', () => [key, '=', 'value']],
  ['compare', 'lease', () => [key, '=', 1n]],
  ['Txn', 'commit', () => [options]],
  [
    'Client',
    'get getOne getBytes getText getJson list listText listJson pages view delete watch',
    () => [key, options],
  ],
  ['Client', 'put putJson', () => [key, 'value', options]],
  ['Client', 'update updateJson', () => [key, work, options]],
  ['Client', 'sync leases members status alarms', () => [options]],
  ['Client', 'call', () => [rpc.KV.range, { key }, options]],
  ['Client', 'compact', () => [1, options]],
  ['Client', 'watchRange', () => [{ key, rangeEnd: key }, options]],
  ['Client', 'grantLease', () => [60, 1n, options]],
  ['Client', 'revokeLease leaseTimeToLive keepLeaseOnce', () => [1n, options]],
  ['Client', 'keepLease', () => [1n, 60]],
  ['Client', 'txn requestWatchProgress close', () => []],
  ['static Session', 'create', () => [closed, options]],
  ['Session', 'close', () => [options]],
  ['Session', 'orphan', () => []],
  ['KeptLease', 'stop', () => []],
  ['Watcher', 'cancel requestProgress', () => []],
  ['View', 'get', () => ['key']],
  ['View', 'waitFor', () => [1, options]],
  ['View', 'changes close', () => []],
  ['Syncer', 'base updates', () => []],
  ['Mutex', 'lock tryLock unlock', () => [options]],
  ['RWMutex', 'lock readLock unlock', () => [options]],
  ['Election', 'campaign proclaim', () => ['value', options]],
  ['Election', 'resign leader observe', () => [options]],
  ['Barrier', 'hold release wait', () => [options]],
  ['DoubleBarrier', 'enter leave', () => [options]],
  ['Queue', 'enqueue', () => ['value', options]],
  ['Queue', 'dequeue', () => [options]],
  ['Queue', 'take', () => [session, options]],
  ['PriorityQueue', 'enqueue', () => ['value', 1, options]],
  ['TakenItem', 'done putBack', () => []],
  ['Message', 'json', () => []],
  ['Topic', 'publish subscribe unsubscribe', () => ['name', options]],
  ['Topic', 'trim', () => [options]],
];
const rows = table.flatMap(([owner, names, args]) => names.split(' ').map((name) => [owner, name, args] as const));

/** Returns the TypeError with which `call` fails, or undefined for any other outcome. */
async function findTypeError(call: () => unknown): Promise<TypeError | undefined> {
  try {
    const result = call();
    if (!(result instanceof lib.Txn)) await (result?.next?.() ?? result);
  } catch (error) {
    if (error instanceof TypeError) return error;
  }
  return undefined;
}

it.each(rows)('%s.%s refuses each argument that it cannot use', async (owner, name, getArguments) => {
  const call = (...args: unknown[]) =>
    findTypeError(() => (/^[A-Z]/.test(name) ? new lib[name](...args) : owners[owner][name](...args)));
  const valid = getArguments();
  const required = valid.filter((argument) => argument !== options);
  const usualError = await call(...valid);
  if (required.length > 0)
    expect(await call(...required, 0, required.slice(-1)), 'as the callback of map').toEqual(usualError);
  // `0n` must be accepted as options, since `kv.lease && { lease: kv.lease }` yields it for a key without a lease.
  if (valid.includes(options)) expect(await call(...required, 0n)).toEqual(usualError);

  const misplaced = valid.includes(options) ? [5000, 7n, true, later(), new Map()] : [];
  for (const args of [[...valid, { timeoutMs: 1 }], ...misplaced.map((slip) => [...required, slip])])
    expect((await call(...args))?.message, String(args.at(-1))).toContain(`${name}(`);

  const others = [
    [...valid, work],
    ...(valid.includes(options)
      ? [work, 'text', AbortSignal.abort(), { timeout: 1 }].map((slip) => [...required, slip])
      : []),
  ];
  for (const args of others) expect(await call(...args), String(args.at(-1))).toBeDefined();
});

it('the table has every exported function and method', () => {
  const names = Object.entries(lib).flatMap(([name, value]) => {
    if (name === 'op' || name === 'compare') return Object.keys(value).map((method) => `${name}.${method}`);
    if (typeof value !== 'function' || name.endsWith('Error')) return [];
    return Object.entries(Object.getOwnPropertyDescriptors(value.prototype ?? {}))
      .filter(([method, { value }]) => method !== 'constructor' && typeof value === 'function')
      .map(([method]) => `${name}.${method}`)
      .concat(`lib.${name}`);
  });
  const exempt = {
    testedBelow: ['Txn.if', 'Txn.then', 'Txn.else', 'op.txn'],
    internalConstructors: ['lib.Txn', 'lib.Session', 'lib.Message', 'lib.TakenItem'],
    withoutOptions: ['Mutex.isOwner', 'RWMutex.isOwner', 'lib.prefixEnd', 'lib.utf8Text'],
  };
  const covered = [...rows.map(([owner, name]) => `${owner}.${name}`), ...Object.values(exempt).flat()];
  expect(names.filter((name) => !covered.includes(name))).toEqual([]);
});

describe.each(['', 'team/'])('a transaction in the namespace "%s"', (prefix) => {
  const [isFree, take] = [compare.version('owner', '=', 0), op.put('owner', 'B')];
  it.each<[string, (c: lib.Client) => unknown]>([
    ['an array of conditions', (c) => c.txn().if([isFree])],
    ['an array of operations', (c) => c.txn().then([take])],
    ['an array in else', (c) => c.txn().else([take])],
    ['the promise of a condition', (c) => c.txn().if(later(isFree))],
    ['the promise of an operation', (c) => c.txn().then(later(take))],
    ['an operation as a condition', (c) => c.txn().if(take)],
    ['a condition as an operation', (c) => c.txn().then(isFree)],
    ['two operations in one object', (c) => c.txn().then({ ...take, ...op.delete('a') })],
    ['a nested transaction without op.txn', (c) => c.txn().then(c.txn())],
    ['a request for op.txn', () => op.txn({ compare: [isFree] })],
    ['two transactions for op.txn', (c) => op.txn(c.txn(), c.txn())],
    ['a target by name', (c) => c.txn().if({ key, target: 'VALUE', value: key })],
    ['a revision with a target by name', (c) => c.txn().if({ key, target: 'MOD', modRevision: 5 })],
    ['a value without a target', (c) => c.txn().if({ key, value: key })],
    ['a field in snake case', (c) => c.txn().if({ key, target: 2, mod_revision: 5 })],
    ['a request for txn', (c) => c.txn({ compare: [isFree], success: [take] })],
    ['lists for txn', (c) => c.txn([isFree], [take])],
    ['a condition for txn', (c) => c.txn(isFree)],
    ['a function for txn', (c) => c.txn(work)],
    ['an operation for commit', (c) => c.txn().commit(take)],
    ['a request with other names', (c) => c.call(rpc.KV.txn, { if: [isFree], success: [take] })],
    ['a request without arrays', (c) => c.call(rpc.KV.txn, { compare: isFree, success: [take] })],
    ['a request with nested arrays', (c) => c.call(rpc.KV.txn, { compare: [[isFree]], success: [take] })],
    ['a Txn as a request', (c) => c.call(rpc.KV.txn, c.txn().if(isFree))],
    ['a write after the end of stm', async (c) => (await lib.stm(c, async (view) => view)).put('a', '1')],
  ])('throws a TypeError for %s', async (_, slip) => {
    expect((await findTypeError(() => slip(lib.withNamespace(client, prefix))))?.message).toMatch(
      /txn|transaction|compare|commit|stm/,
    );
  });

  it('accepts conditions and operations that are written by hand', async () => {
    const txn = lib
      .withNamespace(client, prefix)
      .txn()
      .if({ key, version: 0, label: 'new' }, { ...isFree, rangeEnd: Buffer.from('p') })
      .if({ key, target: 'Create', result: 'Equal', createRevision: 0 }, { key, target: 1, create_revision: 0 })
      .then({ requestTxn: { success: [{ requestRange: { key }, requestPut: undefined }] } });
    expect((await txn.commit()).succeeded).toBe(true);
  });
});

it.each<[string, string, () => unknown]>([
  [
    'the promise of a session for a barrier',
    'await',
    () => new lib.Barrier(client, 'gate').hold({ session: later(session) }),
  ],
  ['the promise of TLS options', 'await', () => lib.connect({ ...target, tls: later({}) }).close()],
  ['metadata in a Map', 'fromEntries', () => client.get('a', { metadata: new Map([['a', 'b']]) })],
  ['a request field in snake case', 'rangeEnd', () => client.call(rpc.KV.range, { key, range_end: key })],
  ['an option in a request', 'lease', () => client.call(rpc.KV.put, { key: Buffer.from('a'), ttl: 60 })],
  ['a range for list', 'get(', () => client.list('a', { end: 'b' })],
  ['a range in another shape', 'rangeEnd', () => client.watchRange({ key, end: key }).cancel()],
  ['keepLease without a TTL', 'ttlSeconds', () => client.keepLease(1n).stop()],
  [
    'an unknown start of a subscription',
    'oldest',
    () => new lib.Topic(client, 'a').subscribe('me', { from: 'earliest' }),
  ],
  ['options for a put in stm', 'put(', () => lib.stm(client, async (view) => view.put('a', '1', { ttl: 60 }))],
])('%s is a TypeError that shows the right form', async (_, form, slip) => {
  expect((await findTypeError(slip))?.message).toContain(form);
});

it.each<[string, () => unknown]>([
  ['options in place of the id of a lease', () => client.grantLease(60, { timeoutMs: 1000 })],
  ['a session as a lease', () => client.put('a', '1', { lease: session })],
  ['the promise of a key', () => client.get(later('a'))],
  ['an array of keys', () => client.delete(['a', 'b'])],
  ['the promise of a value', () => client.put('a', later('1'))],
  ['the promise of a session', () => new lib.Mutex(later(session), 'a')],
  ['the promise of a subscriber', () => new lib.Topic(client, 'a').unsubscribe(later('me'))],
  ['the promise of an item', () => new lib.Queue(client, 'a').enqueue(later('1'))],
  ['the promise of a service name', () => lib.listService(client, later('a'))],
])('%s is a TypeError', async (_, slip) => {
  expect(await findTypeError(slip)).toBeDefined();
});

it('put with a bare TTL stores nothing, whatever came before', async () => {
  for (const ttl of [0, 1, 60]) await expect(client.put('code', '1234', ttl)).rejects.toThrow('{ ttl, lease }');
  expect(await client.getOne('code')).toBeUndefined();
});

it('the in operator tells a session, a kept lease and a granted one apart', async () => {
  const holders = [session, owners.KeptLease, await client.grantLease(60)];
  expect(holders.map((holder) => ['lease', 'ID'].filter((name) => name in holder))).toEqual([['lease'], [], ['ID']]);
});

it('a granted lease and the promises of leases have no hidden properties', async () => {
  const promises = [client.grantLease(60), lib.Session.create(client)];
  expect(promises.flatMap(Object.getOwnPropertyNames)).toEqual([]);
  const [granted] = await Promise.all(promises);
  expect(Object.getOwnPropertyNames(granted)).toEqual(Object.keys(granted));
});

it('no object has a proxy in its prototype chain', () => {
  const hasProxy = (value: object | null): boolean =>
    value !== null && (types.isProxy(value) || hasProxy(Object.getPrototypeOf(value)));
  expect(Object.keys(owners).filter((name) => hasProxy(owners[name]))).toEqual([]);
});

it('a number in place of the options is refused, whatever calls came before', async () => {
  for (const revision of [0, 1, 2])
    await expect(async () => client.getText('k', revision)).rejects.toThrow('cannot use argument 2, a number');
});

it('common idioms are accepted', async () => {
  const [keys, getText] = [['x', 'y', 'z'], client.getText.bind(client)];
  for (const name of keys) await client.put(name, name, keys.length > 5 && { ttl: 60 });
  expect(await Promise.all(keys.map(getText))).toEqual(keys);
  expect(await Promise.all(Array.from(keys, (key) => getText(key)))).toEqual(keys);
  await client
    .txn()
    .then(...keys.map(op.delete))
    .commit();
  const lease = await client.grantLease(60);
  expect({ ...lease }).toEqual({ header: lease.header, ID: lease.ID, TTL: 60, error: '' });
  expect(Object.assign(lease, { id: 1 }).id).toBe(1);
  await client.call(rpc.Lease.leaseRevoke, lease);
  closed.close('SIGINT', 2);
  closed.close(new Event('abort'));
});
