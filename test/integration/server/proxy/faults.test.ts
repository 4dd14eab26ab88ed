// Tests the gRPC proxy when its member is down, frozen, lagging or restored, and when authentication is enabled.
import { describe, expect, it, type TestContext } from 'vitest';
import * as rpc from '../../../../src/api/gen/methods.ts';
import { noConnectionStatus, type Status } from '../../../../src/api/status.ts';
import type { Client } from '../../../../src/client/client.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import type { GrpcProxyOptions } from '../../../../src/server/proxy/grpc-proxy.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { Relay } from '../../../support/net/relay.ts';
import { sleep, until } from '../../../support/wait.mjs';
import { recordingLog } from '../../../unit/server/bootstrap/harness.ts';
import { startMember, startProxyFor } from './support.ts';

const serializable = { serializable: true };
const root = { username: 'root', password: 'secret' };

/** A real clock whose time a test can move forward. */
class SkippingClock extends RealClock {
  skippedMs = 0;
  override mono(): number {
    return super.mono() + this.skippedMs;
  }
}

/** Starts a member and a proxy, with a relay between them. */
async function start({ onTestFinished }: TestContext, options: Partial<GrpcProxyOptions> = {}, hasAuth = false) {
  const member = await startMember({ listen: true, flags: { 'bcrypt-cost': '4' } });
  if (hasAuth) await enableAuth(member.client);
  const relay = await Relay.start(member.endpoints[0]);
  const { log, lines } = recordingLog();
  const clock = new SkippingClock();
  const client = { endpoints: [relay.endpoint], connect: connectHttp2, failFast: true, ...options.client };
  const proxy = await startProxyFor(member, { log, clock, advertiseClientUrl: 'self:1', ...options, client });
  onTestFinished(async () => {
    relay.heal();
    await proxy.close();
    relay.close();
    await member.close();
  });
  const logged = (event: string) => lines.map(({ fields }) => fields).filter((fields) => fields?.event === event);
  return { member, relay, proxy, clock, logged, client: proxy.client() };
}

async function enableAuth(client: Client): Promise<void> {
  await client.call(rpc.Auth.userAdd, { name: root.username, password: root.password });
  await client.call(rpc.Auth.userGrantRole, { user: root.username, role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
}

/** Opens a watch stream that does not recover by itself. */
async function openWatch(client: Client, metadata = {}, request = {}) {
  const { stream } = await client.connection.stream(rpc.Watch.watch, { metadata });
  const state = { messages: 0, status: undefined as Status | undefined };
  stream.onMessage = () => state.messages++;
  stream.onEnd = (status) => (state.status = status);
  stream.send({ createRequest: { key: Buffer.from('k'), ...request } });
  await until('the watch', () => state.messages === 1);
  return state;
}

const fails = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => false,
    () => true,
  );

describe.concurrent('a gRPC proxy without a member', () => {
  it('answers only a member list that is not linearizable', async (context) => {
    const { relay, client } = await start(context);
    expect(await client.members()).toMatchObject([{ clientURLs: ['self:1'] }]);
    relay.disconnect();
    expect(await fails(client.members({ timeoutMs: 500 }))).toBe(true);
    expect((await client.call(rpc.Cluster.memberList, {})).members).toHaveLength(1);
  });

  it.for(['disconnect', 'freeze'] as const)("ends a Go client's streams after a %s", async (fault, context) => {
    const { relay, client, clock } = await start(context);
    const metadata = { 'client-api-version': '3.7' };
    const watch = await openWatch(client, metadata, { progressNotify: true });
    const { stream } = await client.connection.stream(rpc.Lease.leaseKeepAlive, { metadata });
    const ended = new Promise((resolve) => (stream.onEnd = resolve));
    relay[fault]();
    expect(await ended).toEqual(noConnectionStatus);
    clock.skippedMs += 4000;
    await until('the end of the watch', () => watch.status);
    expect(watch.status).toEqual(noConnectionStatus);
  });

  it("keeps Go's quiet watches for two minutes, and the streams of plain clients without a limit", async (context) => {
    const { member, relay, client, clock, logged } = await start(context);
    const go = { 'client-api-version': '3.7', hasleader: 'true' };
    const [notified, quiet, plain] = [
      await openWatch(client, go, { progressNotify: true }),
      await openWatch(client, go),
      await openWatch(client),
    ];
    const { ID } = await client.grantLease(600);
    const { stream: keepAlive } = await client.connection.stream(rpc.Lease.leaseKeepAlive);
    const renewed = new Promise((resolve) => (keepAlive.onMessage = keepAlive.onEnd = resolve));
    relay.disconnect();
    await until('the outage', () => logged('proxyWithoutMember').length > 0);
    keepAlive.send({ ID });
    clock.skippedMs += 60_000;
    await until('the end of the watch with progress notifications', () => notified.status);
    await client.call(rpc.Cluster.memberList, {});
    expect(quiet).toEqual({ messages: 1, status: undefined });
    clock.skippedMs += 3_600_000;
    await until('the end of the quiet watch', () => quiet.status);
    expect(quiet).toEqual({ messages: 1, status: noConnectionStatus });
    await member.client.put('k', 'v');
    relay.heal();
    await until('the event', () => plain.messages === 2);
    expect(await renewed).toMatchObject({ TTL: 600 });
  });

  it('resumes a quiet watch that it ended, unless an event was compacted', async (context) => {
    const { member, relay, client, clock, logged } = await start(context);
    const before = (await client.put('k', 'old')).header.revision;
    const created = (await client.put('other', '')).header.revision;
    const watch = await openWatch(client, { hasleader: 'true' });
    await until('the upstream watch', () => /mvcc_watcher_total 1/.test(member.metrics()));
    for (let i = 0; i < 3; i++) await member.client.put('other', '');
    await member.client.compact(created + 3);
    relay.freeze();
    await until('the outage', () => logged('proxyWithoutMember').length > 0);
    clock.skippedMs += 15_000;
    await until('the end of the stream', () => watch.status);
    await member.client.put('k', 'new');
    relay.heal();
    const next = (startRevision: number) => client.watch('k', { startRevision })[Symbol.asyncIterator]().next();
    expect((await next(created)).value.events.map(({ kv }) => String(kv.value))).toEqual(['new']);
    await expect(next(before)).rejects.toMatchObject({ reason: 'compacted' });
  });

  it('holds writes and watches until the member is back, and drops a write whose deadline passes', async (context) => {
    const { member, relay, client, proxy } = await start(context);
    const watch = await openWatch(client);
    relay.disconnect();
    await fails(client.get('k', { timeoutMs: 300 }));
    const twice = proxy.client({ endpoints: [proxy.endpoint, `http://${proxy.endpoint}`] });
    const puts = Promise.all([client, twice].map((c) => fails(c.put('k', 'v', { timeoutMs: 60_000 }))));
    expect(await fails(client.put('k', 'late', { timeoutMs: 200 }))).toBe(true);
    // Outlast the proxy's own 100 attempts.
    await sleep(4000);
    relay.heal();
    expect(await puts).toEqual([false, false]);
    await until('an event', () => watch.messages > 1);
    expect(await member.client.getOne('k')).toMatchObject({ version: 2 });
  });

  it('sends the writes of a client to its other endpoint, or reports them as unsent', async (context) => {
    const { member, relay, proxy } = await start(context);
    relay.disconnect();
    for (const write of [(c, name) => c.put(name, ''), (c, name) => c.call(rpc.Auth.roleAdd, { name })]) {
      const client = proxy.client({ endpoints: [proxy.endpoint, member.endpoints[0]] });
      for (const name of 'abcd') await write(client, name);
    }
    const stranded = proxy.client({ endpoints: [proxy.endpoint, `http://${proxy.endpoint}`], reachTimeoutMs: 500 });
    await expect(stranded.put('k', 'v')).rejects.toMatchObject({ reason: 'unreachable', unsent: true });
  });

  it('never repeats a write that it has sent', async (context) => {
    const { member, relay, client } = await start(context);
    await client.get('k');
    relay.delayResponses(5000);
    const put = client.put('k', 'v').catch((error) => error);
    await until('the write', () => member.client.getOne('k'));
    relay.disconnect();
    relay.heal();
    expect(await put).toMatchObject({ unsent: false });
    expect(await client.getOne('k')).toMatchObject({ version: 1 });
  });

  it('fails a write at a frozen member with an unknown outcome, if it requires a leader', async (context) => {
    const { relay, client, clock, logged } = await start(context);
    await client.get('k');
    relay.freeze();
    const put = client.put('k', 'v', { metadata: { hasleader: 'true' } }).catch((error) => error);
    await until('the outage', () => logged('proxyWithoutMember').length > 0);
    clock.skippedMs += 15_000;
    expect(await put).toMatchObject({ reason: 'timeout', unsent: false });
  });

  it('serves leased keys for up to 30 s, but not to its health check', async (context) => {
    const { relay, client, proxy, clock } = await start(context, { leasingPrefix: 'leasing/' });
    await client.put('a', 'v');
    await client.get('a');
    relay.disconnect();
    expect(await fails(proxy.proxy.memberClient.get('a', { timeoutMs: 300 }))).toBe(true);
    expect(await client.getText('a')).toBe('v');
    clock.skippedMs += 26_000;
    await until('the cache to expire', () => fails(client.get('a', { ...serializable, timeoutMs: 500 })));
  });

  it('closes although it cannot revoke its leases', async (context) => {
    const options = { leasingPrefix: 'leasing/', resolverPrefix: 'p', resolverTtlSeconds: 60 };
    const { member, relay, client, proxy } = await start(context, options);
    await client.get('a');
    await until('the registration', () => member.client.getOne('p/self:1'));
    relay.freeze();
    await proxy.close();
    expect(await member.client.leases()).toHaveLength(2);
  });
});

describe.concurrent("the gRPC proxy's cache", () => {
  it("does not keep a lagging member's response", async (context) => {
    let isLagging = true;
    const connect: typeof connectHttp2 = (target, options) => {
      const channel = connectHttp2(target, options);
      const unary = channel.unary.bind(channel);
      channel.unary = async (method, request, call) =>
        isLagging && request.serializable
          ? method.response.decode(rpc.KV.range.response.encode({ header: { clusterId: 7n, revision: 1 } }))
          : unary(method, request, call);
      return channel;
    };
    const { client, proxy, logged } = await start(context, { client: { connect } });
    await client.put('k', 'v');
    expect(await client.getText('k', serializable)).toBeUndefined();
    isLagging = false;
    for (let i = 0; i < 2; i++) expect(await client.getText('k', serializable)).toBe('v');
    expect(proxy.metric('etcd_grpc_proxy_cache_hits_total')).toBe(1);
    expect(logged('proxySawRestore')).toEqual([]);
  });

  it.for([
    { serializableOrdering: true, serializable: false, writes: 1 },
    { serializableOrdering: true, serializable: true, writes: 1 },
    { serializableOrdering: false, serializable: true, writes: 1 },
    { serializableOrdering: false, serializable: true, writes: 20 },
  ])('forgets a replaced store, and caches the new one: %j', async (row, context) => {
    const { relay, client, proxy } = await start(context, { serializableOrdering: row.serializableOrdering });
    for (let i = 0; i < 10; i++) await client.put('k', 'old');
    await client.compact(10);
    await client.get('k');
    const restored = await startMember({ listen: true });
    context.onTestFinished(() => restored.close());
    for (let i = 0; i < row.writes; i++) await restored.client.put('k', 'new');
    relay.target = restored.endpoints[0];
    relay.disconnect();
    relay.heal();
    const read = () => client.getText('k', { serializable: row.serializable }).catch(String);
    await until('the new value', async () => (await read()) === 'new', 20_000);
    expect(await client.getText('k', { ...serializable, revision: 2 })).toBe('new');
    const hits = (): number => proxy.metric('etcd_grpc_proxy_cache_hits_total');
    const before = hits();
    await until('a cache hit', () => client.get('k', serializable).then(() => hits() > before));
  });

  it('forgets the keys of a bulk delete, which reaches a watcher in a namespace as one batch', async (context) => {
    const { member, client } = await start(context, { namespace: 'ns/' });
    const keys = Array.from({ length: 600 }, (_, i) => `${1000 + i}`.padEnd(40));
    await Promise.all(keys.map((key) => member.client.put(`ns/${key}`, 'v')));
    await client.get(keys[0]);
    const watcher = client.watch('', { prefix: true });
    await watcher.ready;
    await member.client.delete('ns/', { prefix: true });
    const { value } = await watcher[Symbol.asyncIterator]().next();
    expect(value.events.map(({ kv }) => String(kv.key))).toEqual(keys);
    expect(await client.getText(keys[0], serializable)).toBeUndefined();
  });
});

describe.concurrent('a gRPC proxy with authentication', () => {
  it('serves users and its member list, and names each flag that needs credentials once', async (context) => {
    const options = { leasingPrefix: 'l/', resolverPrefix: 'p', resolverTtlSeconds: 60, autoSyncMs: 20 };
    const { client, proxy, logged } = await start(context, { ...options, serializableOrdering: true }, true);
    await proxy.client(root).put('k', 'v');
    expect(await proxy.client(root).getText('k')).toBe('v');
    expect(await client.members()).toMatchObject([{ clientURLs: ['self:1'] }]);
    await until('the warnings', () => logged('proxyNeedsCredentials').length >= 4);
    expect(
      logged('proxyNeedsCredentials')
        .map(({ flag }) => flag)
        .sort(),
    ).toEqual([
      '--endpoints-auto-sync-interval',
      '--experimental-leasing-prefix',
      '--experimental-serializable-ordering',
      '--resolver-prefix',
    ]);
  });

  it.for(['proxy', 'member'])('serves no leased key anonymously after auth enable at the %s', async (at, context) => {
    const { member, client, proxy } = await start(context, { leasingPrefix: 'leasing/' });
    await client.put('k', 'v');
    await client.get('k');
    await enableAuth(at === 'proxy' ? client : member.client);
    if (at === 'member') await until('a refusal', () => fails(client.get('k')), 20_000);
    for (const options of [serializable, {}])
      await expect(client.get('k', options)).rejects.toMatchObject({ reason: 'userEmpty' });
    await proxy.client(root).put('k', 'new');
    expect(await proxy.client(root).getText('k')).toBe('new');
  });
});
