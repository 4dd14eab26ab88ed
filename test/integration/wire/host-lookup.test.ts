// Tests clients and the gateway while the system's resolver is slow or fails. Its lookups end when a test says so.
import dns from 'node:dns';
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { connect as connectTcp, isIP } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../src/base/log.ts';
import { connect } from '../../../src/client/index.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { TcpGateway } from '../../../src/server/proxy/tcp-gateway.ts';
import { findHostAddresses } from '../../../src/wire/host-lookup.ts';
import { freePorts } from '../../support/free-ports.mjs';
import { SeededRandom } from '../../support/seeded-random.ts';
import { until } from '../../support/wait.mjs';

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

  it('shares one overdue lookup between clients, which dial the last known address', async () => {
    const { port } = await serve();
    await put(port);
    answer = undefined;
    await Promise.all([put(port), put(port)]);
    await put(port);
    expect(waiting).toHaveLength(1);
  });

  it('dials the last known address if the name servers fail, but not after NXDOMAIN', async () => {
    const { port } = await serve();
    await put(port);
    answer = 'EAI_AGAIN';
    await put(port);
    for (answer of ['ENOTFOUND', 'EAI_AGAIN']) await expect(put(port, 300)).rejects.toThrow();
  });

  it.runIf(process.platform === 'linux')(
    'leaves a former address that still answers, once the lookup ends',
    async () => {
      const { port } = await serve();
      await put(port);
      const moved = await serve('127.0.0.2', port);
      answer = undefined;
      const client = connect({ transport, endpoints: `${host}:${port}` });
      onTestFinished(() => client.close());
      await client.put('k', 'v');
      answerWith('127.0.0.2');
      await until('a connection to the new address', async () => {
        await client.put('k', 'v').catch(() => undefined);
        return moved.sockets.length > 0;
      });
    },
  );

  it.runIf(process.platform === 'linux')('follows a move that an overdue lookup reports', async () => {
    const { port, close } = await serve();
    await put(port);
    close();
    await serve('127.0.0.2', port);
    answer = undefined;
    const writing = put(port);
    setTimeout(answerWith, 1300, '127.0.0.2');
    await expect(writing).resolves.toBeUndefined();
  });
});

it('a lookup is not overdue if the previous one was as slow', async () => {
  for (const address of ['127.0.0.1', '127.0.0.2']) {
    answer = undefined;
    setTimeout(answerWith, 1200, address);
    expect(await findHostAddresses(host)).toEqual({ addresses: [{ address, family: 4 }] });
  }
});

it.runIf(process.platform === 'linux')(
  'an overdue first lookup is also sent to the name servers directly',
  async () => {
    answer = undefined;
    vi.mocked(dns.promises.Resolver.prototype.resolve4).mockResolvedValue(['127.0.0.7']);
    expect(await findHostAddresses(host)).toMatchObject({ addresses: [{ address: '127.0.0.7', family: 4 }] });
    expect(waiting).toHaveLength(1);
  },
);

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
  async function startGateway(port: number): Promise<() => Promise<boolean>> {
    const targets = [{ host, port, priority: 0, weight: 0 }];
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

  it('serves all clients with one overdue lookup', async () => {
    const isServed = await startGateway((await serve()).port);
    expect(await isServed()).toBe(true);
    answer = undefined;
    expect(await Promise.all(Array.from({ length: 20 }, isServed))).not.toContain(false);
    expect(waiting).toHaveLength(1);
  });

  it.runIf(process.platform === 'linux').each([
    ['serves a waiting client at the new address', '127.0.0.2', true],
    ['drops a waiting client if the address is unchanged', '127.0.0.1', false],
  ])('%s, when the last known one refuses', async (_what, address, expected) => {
    const { port, close } = await serve();
    const isServed = await startGateway(port);
    await isServed();
    close();
    await serve('127.0.0.2', port);
    answer = undefined;
    const served = isServed();
    await until('the lookup', () => waiting.length > 0);
    setTimeout(answerWith, 1300, address);
    expect(await served).toBe(expected);
  });
});
