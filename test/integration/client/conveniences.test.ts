// Tests the client's update, updateJson, pages, listJson, op.putJson, discoverService and diagnostics channels.
// @module-tag builtin-transport
import { subscribe, tracingChannel, unsubscribe } from 'node:diagnostics_channel';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import {
  type CallTrace,
  type Client,
  connect,
  type ConnectionChange,
  discoverService,
  op,
  registerService,
  rpc,
  type BackgroundRetry,
  runAsLeader,
  withNamespace,
} from '../../../src/client/index.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { until } from '../../support/wait.mjs';

let cluster: TestCluster;
let client: Client;
beforeEach(async () => {
  cluster = await startCluster({ members: 1, listen: true });
  ({ client } = cluster);
});
afterEach(() => cluster.close());

it('update loses no concurrent change, and keeps the lease', async () => {
  const increment = (): Promise<string> => client.update('n', (old = '0') => String(Number(old) + 1));
  expect(new Set(await Promise.all(Array.from({ length: 10 }, increment))).size).toBe(10);
  expect(await client.getText('n')).toBe('10');
  const { ID: lease } = await client.grantLease(60);
  await client.put('n', '0', { lease });
  await increment();
  expect((await client.getOne('n'))?.lease).toBe(lease);
});

it('update retries when the key is deleted concurrently, and rejects an undefined result', async () => {
  await client.put('k', 'old');
  expect(await client.update('k', async (old) => (await client.delete('k'), `after ${old}`))).toBe('after undefined');
  await expect(client.update('k', () => undefined as never)).rejects.toThrow(TypeError);
  expect(await client.getText('k')).toBe('after undefined');
});

it('op.putJson writes JSON in a transaction, and listJson reads it back', async () => {
  await client
    .txn()
    .then(op.putJson('j/a', { n: 1 }), op.putJson('j/b', null))
    .commit();
  expect(Object.fromEntries(await client.listJson('j/'))).toEqual({ 'j/a': { n: 1 }, 'j/b': null });
  expect(() => op.putJson('j/c', undefined)).toThrow(TypeError);
  await client.put('j/broken', '{');
  await expect(client.listJson('j/')).rejects.toThrow('j/broken');
});

it('discoverService picks the registered endpoints round-robin', async () => {
  const web = await discoverService(client, 'web');
  expect(web.pick()).toBeUndefined();
  const [a] = await Promise.all(['a:1', 'b:1'].map((address) => registerService(client, 'web', address)));
  await until(() => web.endpoints.length === 2);
  expect([1, 2, 3, 4].map(() => web.pick()?.address).sort()).toEqual(['a:1', 'a:1', 'b:1', 'b:1']);
  await a?.close();
  await until(() => web.endpoints.length === 1);
  expect(web.pick()?.address).toBe('b:1');
});

it('the tracing channel publishes calls, omitting the requests of the Auth service', async () => {
  const calls: CallTrace[] = [];
  const ignore = (): void => {};
  const subscribers = {
    start: ignore,
    end: ignore,
    asyncStart: ignore,
    error: ignore,
    asyncEnd: (call: object) => calls.push(call as CallTrace),
  };
  tracingChannel('tsetcd.call').subscribe(subscribers);
  onTestFinished(() => void tracingChannel('tsetcd.call').unsubscribe(subscribers));
  await client.put('a', '1');
  await client.call(rpc.Auth.userChangePassword, { name: 'nobody', password: 'secret' }).catch(() => undefined);
  expect(calls).toMatchObject([
    {
      method: '/etcdserverpb.KV/Put',
      endpoint: 'm1',
      request: { key: Buffer.from('a') },
      result: { header: { revision: 2 } },
    },
    { method: '/etcdserverpb.Auth/UserChangePassword', request: undefined, error: { reason: 'userNotFound' } },
  ]);
});

it('the tsetcd.connection channel publishes state changes of a client that only watches', async () => {
  const states: string[] = [];
  const note = (change: unknown): unknown => states.push((change as ConnectionChange).state);
  subscribe('tsetcd.connection', note);
  const outside = connect(cluster.endpoints);
  onTestFinished(() => void (outside.close(), unsubscribe('tsetcd.connection', note)));
  await outside.watch('a').ready;
  await cluster.stop('m1');
  await until(() => states.length === 2);
  await cluster.start('m1');
  await until(() => states.length === 3);
  expect(states).toEqual(['connected', 'disconnected', 'connected']);
});

it('update keeps a binary value intact, or refuses to change it', async () => {
  const bytes = Buffer.from([0xff, 0xfe, 1]);
  await client.put('a', bytes);
  await client.update('a', (old = '') => old);
  await expect(client.update('a', (old) => `${old}x`)).rejects.toThrow(TypeError);
  expect(await client.getBytes('a')).toEqual(bytes);
});

it('updateJson loses no concurrent change, and can skip the write or delete the key', async () => {
  await Promise.all([1, 2, 3].map((n) => client.updateJson<number>('a', (old = 0) => old + n)));
  expect(await client.updateJson('a', (_, { skip }) => skip)).toBe(6);
  await expect(client.updateJson('a', () => undefined)).rejects.toThrow(TypeError);
  expect(await client.getOne('a')).toMatchObject({ version: 3 });
  expect(await client.updateJson('a', (_, { remove }) => remove)).toBeUndefined();
  expect(await client.getOne('a')).toBeUndefined();
});

it('pages() reads all pages at one revision while the prefix changes', async () => {
  for (const key of ['p/a', 'p/b', 'p/c', 'q']) await client.put(key, '');
  const seen: string[] = [];
  for await (const { kvs, header } of client.pages('p/', { pageSize: 2 })) {
    seen.push(`${kvs.map(({ key }) => String(key)).join()} at ${header.revision}`);
    await client.delete('p/c');
  }
  expect(seen).toEqual(['p/a,p/b at 5', 'p/c at 5']);
  expect(() => client.pages('p/', { pageSize: 0 })).toThrow(TypeError);
});

it('a namespace with closeParent: false closes only itself', async () => {
  const inside = withNamespace(client, 'n/', { closeParent: false });
  const view = await inside.view('');
  await inside.put('a', '1');
  inside.close();
  await until('the view to close', () => view.stale);
  await expect(inside.get('a')).rejects.toMatchObject({ reason: 'clientClosed' });
  expect(await client.getText('n/a')).toBe('1');
});

it('the tsetcd.retry channel publishes background retries with their reasons', async () => {
  const seen = new Set<string>();
  const record = (retry: unknown): unknown =>
    seen.add(`${(retry as BackgroundRetry).operation} ${(retry as BackgroundRetry).reason}`);
  subscribe('tsetcd.retry', record);
  onTestFinished(() => void unsubscribe('tsetcd.retry', record));
  let lookups = 0;
  const password = (): Promise<string> => (lookups++ === 0 ? Promise.reject(new Error('busy')) : Promise.resolve('pw'));
  await runAsLeader(cluster.connect({ username: 'app', password }), 'job', () => undefined);
  await registerService(client, 'web', 'a:1');
  await client.watch('a').ready;
  await cluster.dropConnections();
  await expect
    .poll(() => [...seen])
    .toEqual(
      expect.arrayContaining(['runAsLeader passwordFailed', 'watch connectionLost', 'keepLease connectionLost']),
    );
});

it('an idle watch resumes after a compaction, and hides its internal progress notifications', async () => {
  const watcher = client.watch('quiet');
  await watcher.ready;
  await client.put('other', '1');
  const { header } = await client.put('other', '2');
  await until('a progress notification', () => watcher.nextRevision > header.revision);
  await cluster.compact();
  await cluster.dropConnections();
  await client.put('quiet', '1');
  expect((await watcher[Symbol.asyncIterator]().next()).value?.events).toHaveLength(1);
});

it('the timeout of update leaves out the time that its function takes', async () => {
  const change = (): Promise<string> => new Promise((resolve) => setTimeout(resolve, 1100, 'new'));
  expect(await client.update('slow', change, { timeoutMs: 1000 })).toBe('new');
});
