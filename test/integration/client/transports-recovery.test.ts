// Tests that both transports recover from the same network faults, using small HTTP/2 servers.
import dns from 'node:dns';
import { once } from 'node:events';
import { constants, createServer, type ServerHttp2Stream } from 'node:http2';
import { createServer as createTcpServer, type Server } from 'node:net';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { MemberProbe } from '../../../src/client/failover/hang-detection.ts';
import { connect, type ConnectOptions, rpc } from '../../../src/client/index.ts';
import { until } from '../../support/wait.mjs';

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

async function listen(server: Server, port = 0, host = '127.0.0.1'): Promise<number> {
  const sockets = [];
  server.on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  server.on('stream', (stream) => stream.on('error', () => {}).resume());
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(port, host), 'listening');
  return server.address().port;
}

function respond(stream: ServerHttp2Stream): void {
  if (stream.destroyed) return;
  stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(Buffer.alloc(5));
}

/** Makes every name resolve to the current contents of `addresses`. */
function resolveTo(addresses: string[]): void {
  const list = () => addresses.map((address) => ({ address, family: 4 }));
  vi.spyOn(dns.promises, 'lookup').mockImplementation(async () => list());
  vi.spyOn(dns, 'lookup').mockImplementation((_host, _options, done) => setImmediate(done, null, list()));
}

describe.each(['grpc-js', 'builtin'] as const)('the %s transport', (transport) => {
  function open(endpoints: string, options: ConnectOptions = {}) {
    const client = connect({ transport, endpoints, ...options });
    onTestFinished(() => client.close());
    return client;
  }

  it('sends queued writes once, through GOAWAYs that continue beyond reachTimeoutMs', async () => {
    let applied = 0;
    const server = createServer({ settings: { maxConcurrentStreams: 1 } }).on('stream', (stream) => {
      applied++;
      setTimeout(() => {
        stream.session.goaway(0, stream.id);
        respond(stream);
      }, 100);
    });
    const client = open(`127.0.0.1:${await listen(server)}`, { reachTimeoutMs: 150, connectTimeoutMs: 30_000 });
    await Promise.all(Array.from({ length: 5 }, () => client.put('k', 'v')));
    expect(applied).toBe(5);
  });

  it('does not repeat a write that was sent before a GOAWAY with an error', async () => {
    let received = 0;
    const server = createServer({ settings: { maxConcurrentStreams: 1 } }).on('stream', (stream) => {
      if (++received === 2) setTimeout(() => stream.session.goaway(constants.NGHTTP2_INTERNAL_ERROR, stream.id), 50);
      else respond(stream);
    });
    const client = open(`127.0.0.1:${await listen(server)}`);
    await client.put('k', 'v');
    expect(await Promise.allSettled([client.put('k', 'v'), client.put('k', 'v')])).toMatchObject([
      { reason: { code: 14, unsent: false } },
      // Only the builtin transport retries the second write. grpc-js does not reveal that it was never sent.
      { status: transport === 'builtin' ? 'fulfilled' : 'rejected' },
    ]);
    expect(received).toBe(transport === 'builtin' ? 3 : 2);
  });

  it('is served by a server without a header table', async () => {
    const port = await listen(createServer({ settings: { headerTableSize: 0 } }).on('stream', respond));
    const client = open(`127.0.0.1:${port}`);
    for (let i = 0; i < 2; i++) await expect(client.put('k', 'v')).resolves.toBeDefined();
  });

  // Only Linux has several loopback addresses.
  describe.runIf(process.platform === 'linux')('with a host name', () => {
    it('uses the second address if the first is frozen', async () => {
      const port = await listen(createServer().on('stream', respond));
      await listen(createTcpServer(), port, '127.0.0.2');
      resolveTo(['127.0.0.2', '127.0.0.1']);
      await expect(open(`etcd.test:${port}`, { connectTimeoutMs: 500 }).put('k', 'v')).resolves.toBeDefined();
    });

    it.each(['refuses connections', 'is silent'])('follows a changed address if the former one %s', async (fault) => {
      const port = await listen(createServer().on('stream', respond));
      if (fault === 'is silent') await listen(createTcpServer(), port, '127.0.0.2');
      const addresses = ['127.0.0.2'];
      resolveTo(addresses);
      const writing = open(`etcd.test:${port}`, { connectTimeoutMs: 500 }).put('k', 'v');
      await until('the first lookup', () => dns.lookup.mock.calls.length + dns.promises.lookup.mock.calls.length > 0);
      addresses[0] = '127.0.0.1';
      await expect(writing).resolves.toBeDefined();
    });
  });

  it.each([
    ['NO_PROXY', 'etcd.test'],
    ['no_proxy', 'other.test, etcd.test:PORT'],
    ['no_proxy', '*'],
    ['NO_PROXY', '*.TEST'],
  ])('connects directly with %s=%s', async (variable, list) => {
    const port = await listen(createServer().on('stream', respond));
    vi.stubEnv('https_proxy', `http://127.0.0.1:${await listen(createTcpServer((socket) => socket.destroy()))}`);
    vi.stubEnv(variable, list.replace('PORT', String(port)));
    resolveTo(['127.0.0.1']);
    await expect(open(`etcd.test:${port}`).put('k', 'v')).resolves.toBeDefined();
  });

  it('does not blame a member for a blocked event loop during its probe', async () => {
    const client = open(`127.0.0.1:${await listen(createServer().on('stream', respond))}`);
    await client.put('k', 'v');
    const { slot } = await client.connection.stream(rpc.Watch.watch);
    const serves = new MemberProbe(slot.channel).serves(undefined);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1600);
    expect(await serves).toBe(true);
  });
});
