// Tests clients and the gateway while the system's resolver is slow or fails. Its lookups end when a test says so.
import dns from 'node:dns';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { connect as connectTcp, createServer as createTcpServer, isIP } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { connect } from '../../../../src/client/index.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { TcpGateway } from '../../../../src/server/proxy/tcp-gateway.ts';
import { findHostAddresses } from '../../../../src/wire/dial/host-lookup.ts';
import { freePorts } from '../../../support/free-ports.mjs';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { sleep, until } from '../../../support/wait.mjs';

const systemLookup = dns.lookup;
let count = 0;
/** A name that no other test has looked up. */
let host: string;
/** An address, an error code, or undefined for no answer. */
let answer: string | undefined;
let waiting: (() => void)[];
let hints: number[];

function answerWith(value: string): void {
  answer = value;
  for (const end of waiting.splice(0)) end();
}

beforeEach(() => {
  count += 1;
  [host, answer, waiting, hints] = [`name-${count}.test`, '127.0.0.1', [], []];
  const lookup = async (_host: string, options: dns.LookupOptions) => {
    hints.push(options.hints);
    if (answer === undefined) await new Promise<void>((resolve) => waiting.push(resolve));
    if (answer.startsWith('E')) throw Object.assign(new Error(`getaddrinfo ${answer}`), { code: answer });
    return [{ address: answer, family: 4 }];
  };
  for (const query of ['resolve4', 'resolve6']) vi.spyOn(dns.promises.Resolver.prototype, query).mockResolvedValue([]);
  vi.spyOn(dns.promises, 'lookup').mockImplementation(lookup);
  vi.spyOn(dns, 'lookup').mockImplementation((name, options, done) =>
    // `listen` looks up IP addresses too.
    isIP(name) === 0
      ? void lookup(name, options).then((all) => done(null, all), done)
      : systemLookup(name, options, done),
  );
});
afterEach(() => {
  answerWith('ENOTFOUND');
  vi.restoreAllMocks();
});

/** Starts a gRPC server that answers every call with an empty message. */
async function serve(address = '127.0.0.1', port = 0) {
  const sockets = [];
  const server = createServer().on('connection', (socket) => sockets.push(socket.on('error', () => {})));
  server.on('stream', (stream) => {
    stream
      .on('error', () => {})
      .resume()
      .respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(Buffer.alloc(5));
  });
  const close = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(close);
  await once(server.listen(port, address), 'listening');
  return { port: server.address().port, close, sockets };
}

describe.each(['grpc-js', 'builtin'] as const)('the %s transport', (transport) => {
  async function put(port: number, reachTimeoutMs = 20_000): Promise<void> {
    const client = connect({
      transport,
      endpoints: `${host}:${port}`,
      reachTimeoutMs,
      connectTimeoutMs: reachTimeoutMs,
    });
    await client.put('k', 'v').finally(() => client.close());
  }

  it('shares one overdue lookup between clients', async () => {
    const { port } = await serve();
    answer = undefined;
    const writes = Promise.all([put(port), put(port)]);
    await until('the lookup', () => waiting.length > 0);
    await sleep(1200);
    expect(waiting).toHaveLength(1);
    answerWith('127.0.0.1');
    await writes;
  });

  it.each(['EAI_AGAIN', 'ENOTFOUND', undefined])(
    'does not dial the address that another client found, if the lookup gives %s',
    async (failure) => {
      const { port, sockets } = await serve();
      await put(port);
      answer = failure;
      await expect(put(port, 1500)).rejects.toThrow();
      expect(sockets).toHaveLength(1);
    },
  );

  /** A client that has written once, and whose server has then closed the connection. */
  async function connectOnce() {
    const server = await serve();
    const client = connect({ transport, endpoints: `${host}:${server.port}` });
    onTestFinished(() => client.close());
    await client.put('k', 'v');
    return { ...server, client, disconnect: () => server.sockets[0].destroy() };
  }

  it.each(['EAI_AGAIN', 'ENOTFOUND', undefined])(
    'keeps its connection, but dials no remembered address, if the lookup gives %s',
    { timeout: 30_000 },
    async (failure) => {
      const { client, sockets, disconnect } = await connectOnce();
      answer = failure;
      await client.get('k');
      disconnect();
      await expect(client.get('k', { timeoutMs: 3500 })).rejects.toThrow();
      expect(sockets).toHaveLength(1);
      answerWith('127.0.0.1');
      await client.get('k', { timeoutMs: 20_000 });
    },
  );

  it.runIf(process.platform === 'linux')('waits for a slow answer, although the former address accepts', async () => {
    const { client, port, sockets, disconnect } = await connectOnce();
    const moved = await serve('127.0.0.2', port);
    answer = undefined;
    disconnect();
    setTimeout(answerWith, 700, '127.0.0.2');
    await client.get('k');
    expect({ former: sockets.length, moved: moved.sockets.length }).toEqual({ former: 1, moved: 1 });
  });

  it.runIf(process.platform === 'linux')('follows a move while the former address is silent', async () => {
    const { port } = await serve('127.0.0.2');
    const silent = createTcpServer((socket) => socket.on('error', () => {}).resume());
    onTestFinished(() => void silent.close());
    await once(silent.listen(port, '127.0.0.1'), 'listening');
    const writing = put(port, 600_000);
    const [former] = await once(silent, 'connection');
    answer = '127.0.0.2';
    await writing;
    await until('the end of the first attempt', () => former.closed);
  });
});

it.runIf(process.platform === 'linux')('an overdue lookup is also sent to the name servers directly', async () => {
  answer = undefined;
  vi.mocked(dns.promises.Resolver.prototype.resolve4).mockResolvedValue(['127.0.0.7']);
  expect(await findHostAddresses(host)).toEqual(['127.0.0.7']);
  expect(waiting).toHaveLength(1);
});

it('the builtin transport looks up every address family for localhost, and only for that name', async () => {
  const { port } = await serve();
  for (const name of ['localhost', host]) {
    const client = connect({ transport: 'builtin', endpoints: `${name}:${port}` });
    await client.put('k', 'v').finally(() => client.close());
  }
  expect(hints).toEqual([0, process.platform === 'win32' ? 0 : dns.ADDRCONFIG]);
});

it.runIf(process.platform === 'linux')('the error for a name whose addresses all refuse names them', async () => {
  const [port] = await freePorts(1);
  const addresses = ['127.0.0.1', '127.0.0.2'].map((address) => ({ address, family: 4 }));
  vi.mocked(dns.lookup).mockImplementation((_name, _options, done) => setImmediate(done, null, addresses));
  const client = connect({ transport: 'builtin', endpoints: `${host}:${port}`, failFast: true, reachTimeoutMs: 100 });
  await expect(client.put('k', 'v').finally(() => client.close())).rejects.toThrow(`ECONNREFUSED 127.0.0.2:${port}`);
});

describe('TcpGateway', () => {
  async function startGateway(port: number, hosts = [host]): Promise<() => Promise<boolean>> {
    const targets = hosts.map((name) => ({ host: name, port, priority: 0, weight: 0 }));
    const gateway = new TcpGateway({
      targets,
      retryMs: 60_000,
      clock: new RealClock(),
      random: new SeededRandom(1),
      log: silentLog,
    });
    await gateway.listen('127.0.0.1', 0);
    onTestFinished(() => gateway.close());
    // An HTTP/2 server speaks first.
    return () =>
      new Promise((resolve) => {
        const socket = connectTcp(gateway.port, '127.0.0.1').on('error', () => {});
        socket.on('close', () => resolve(false)).once('data', () => (resolve(true), socket.destroy()));
      });
  }

  it('serves all clients through the other endpoint while a name is silent, with one lookup', async () => {
    answer = undefined;
    const isServed = await startGateway((await serve()).port, [host, '127.0.0.1']);
    expect(await Promise.all(Array.from({ length: 20 }, isServed))).not.toContain(false);
    expect(waiting).toHaveLength(1);
  });

  it('does not dial a former address while the lookup fails', async () => {
    const isServed = await startGateway((await serve()).port);
    expect(await isServed()).toBe(true);
    answer = 'EAI_AGAIN';
    expect(await isServed()).toBe(false);
  });

  it.runIf(process.platform === 'linux')('serves a waiting client at the address of an overdue answer', async () => {
    const { port, sockets } = await serve();
    const isServed = await startGateway(port);
    await isServed();
    await serve('127.0.0.2', port);
    answer = undefined;
    setTimeout(answerWith, 1700, '127.0.0.2');
    expect({ isServed: await isServed(), former: sockets.length }).toEqual({ isServed: true, former: 1 });
  });
});
