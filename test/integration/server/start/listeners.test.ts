// Tests binding a member's ports before its data is opened, and the ports' connection limits.
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import type { ProcessMetricsSource } from '../../../../src/server/observe/server-metrics.ts';
import type { ReservedPort } from '../../../../src/server/http/addresses.ts';
import { fdsPerExtraMember } from '../../../../src/server/start/file-descriptors.ts';
import {
  openPeerServer,
  openPeerTls,
  openClientTls,
  reservePorts,
  wireLimitsFromConfig,
} from '../../../../src/server/start/listeners.ts';
import type { CleanupStack } from '../../../../src/server/start/cleanup-stack.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { until } from '../../../support/wait.mjs';
import { configFromArgs as parsedConfig } from '../../../unit/server/bootstrap/harness.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import type { ServerOptions } from '../../../../src/server/server-types.ts';

const undo: CleanupStack = [];
const others: Server[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
  for (const server of others.splice(0)) server.close();
});

const base = parsedConfig();
/** Returns a configuration with no listen URLs other than those in `changes`. */
const configOf = (changes: Partial<ServerConfig>): ServerConfig => ({
  ...base,
  listenPeerUrls: [],
  listenClientUrls: [],
  listenClientHttpUrls: [],
  listenMetricsUrls: [],
  listenConsoleUrls: [],
  ...changes,
});

/** Binds a port, so that it is already in use. */
async function takenPort(): Promise<number> {
  const server = createServer();
  others.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return (server.address() as AddressInfo).port;
}

describe('reservePorts', () => {
  it('binds the peer, client, HTTP, metrics and console URLs', async () => {
    const url = 'http://127.0.0.1:0';
    const lists = [
      'listenPeerUrls',
      'listenClientUrls',
      'listenClientHttpUrls',
      'listenMetricsUrls',
      'listenConsoleUrls',
    ];
    const ports = await reservePorts(configOf(Object.fromEntries(lists.map((list) => [list, [url]]))), silentLog, undo);
    const numbers = Object.values(ports).flatMap((list: readonly { readonly number: number }[]) =>
      list.map((port) => port.number),
    );
    expect(new Set(numbers).size).toBe(5);
    expect(numbers).not.toContain(0);
    expect(undo).toHaveLength(5);
  });

  it('limits waiting connections according to the file descriptor limit', async () => {
    const config = configOf({ listenClientUrls: ['http://127.0.0.1:0'], listenMetricsUrls: ['http://127.0.0.1:0'] });
    const [port] = (await reservePorts(config, silentLog, undo, { maxFds: () => 40 } as ProcessMetricsSource)).client;
    let closed = 0;
    await new Promise<void>((resolve) => {
      for (let i = 0; i < 25; i++)
        connect(port?.number ?? 0, '127.0.0.1')
          .on('error', () => undefined)
          .on('close', () => ++closed === 5 && resolve());
    });
    let waited = 0;
    port?.serve((socket) => {
      waited++;
      socket.destroy();
    });
    expect(waited).toBe(20);
  });

  it('frees the slots of disconnected clients and keeps the data of waiting ones', async () => {
    const [port] = (await reservePorts(configOf({ listenClientUrls: ['http://127.0.0.1:0'] }), silentLog, undo))
      .client as [ReservedPort];
    const [gone, waiting] = [connect(port.number, '127.0.0.1'), connect(port.number, '127.0.0.1')];
    for (const socket of [gone, waiting]) socket.on('error', () => undefined).write('request');
    await until('two waiting clients', () => port.room.shared.open === 2);
    gone.end();
    await until('one waiting client', () => port.room.shared.open === 1);
    const received = await new Promise((resolve) => port.serve((socket) => socket.once('data', resolve).resume()));
    expect([String(received), port.room.shared.open]).toEqual(['request', 0]);
    waiting.destroy();
  });

  it('reserves file descriptors for each additional member in the process', async () => {
    const figures = { maxFds: () => 400 } as ProcessMetricsSource;
    const reserve = async (steps: CleanupStack): Promise<ReservedPort> =>
      (await reservePorts(configOf({ listenClientUrls: ['http://127.0.0.1:0'] }), silentLog, steps, figures))
        .client[0] as ReservedPort;
    const { shared } = (await reserve(undo)).room;
    const undoSecond: CleanupStack = [];
    expect((await reserve(undoSecond)).room.shared).toBe(shared);
    expect(shared.open).toBe(fdsPerExtraMember);
    for (const step of undoSecond) await step();
    expect(shared.open).toBe(0);
  });

  it('fails with EADDRINUSE and registers cleanup for ports already bound', async () => {
    const taken = await takenPort();
    const config = configOf({ listenClientUrls: ['http://127.0.0.1:0', `http://127.0.0.1:${taken}`] });
    await expect(reservePorts(config, silentLog, undo)).rejects.toMatchObject({ code: 'EADDRINUSE' });
    expect(undo).toHaveLength(1);
  });

  it('binds one port when http and https URLs have the same address', async () => {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    await new Promise((resolve) => server.close(resolve));
    const at = `127.0.0.1:${port}`;
    const { client } = await reservePorts(
      configOf({ listenClientUrls: [`http://${at}`, `https://${at}`, `http://${at}`] }),
      silentLog,
      undo,
    );
    expect(client.map((p) => [p.url, p.plainToo])).toEqual([[`https://${at}`, true]]);
    // Two URLs with port 0 get separate ports.
    const picked = await reservePorts(
      configOf({ listenClientUrls: ['http://127.0.0.1:0', 'https://127.0.0.1:0'] }),
      silentLog,
      undo,
    );
    expect(picked.client.map((p) => p.plainToo)).toEqual([false, false]);
  });
});

describe('peer port connection limit', () => {
  /** Opens `count` connections to each of two ports in turn. Returns how many connections get a response on each. */
  async function answered(
    descriptors: number,
    count: number,
    before?: (client: number) => Promise<void>,
  ): Promise<number[]> {
    const config = configOf({
      listenPeerUrls: ['http://127.0.0.1:0', 'http://127.0.0.1:00'],
      listenClientUrls: ['http://127.0.0.1:0'],
    });
    const options = {
      config,
      clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
      log: silentLog,
      processMetrics: { maxFds: () => descriptors },
    };
    const serve = await openPeerServer(options as unknown as ServerOptions, undefined, (_request, response) =>
      response.end('here'),
    );
    const counts = [];
    const ports = await reservePorts(config, silentLog, undo, options.processMetrics as ProcessMetricsSource);
    await before?.(ports.client[0]?.number ?? 0);
    for (const port of ports.peer) {
      undo.push(serve(port));
      const ask = (): Promise<boolean> =>
        new Promise((resolve) => {
          const socket = connect(port.number, '127.0.0.1');
          socket.on('data', () => resolve(true)).on('close', () => resolve(false));
          socket.on('error', () => socket.destroy()).write('GET / HTTP/1.1\r\nHost: peer\r\n\r\n');
        });
      counts.push((await Promise.all(Array.from({ length: count }, ask))).filter(Boolean).length);
    }
    return counts;
  }

  it('shrinks when file descriptors are scarce, but not below 64 per port', async () => {
    expect(await answered(288, 90)).toEqual([80, 64]);
  });

  it('counts client connections that wait for the member to be ready', async () => {
    const fill = (port: number): Promise<void> =>
      new Promise((resolve) => {
        for (let i = 0; i < 81; i++)
          connect(port, '127.0.0.1')
            .on('error', () => undefined)
            .on('close', () => resolve());
      });
    expect(await answered(288, 90, fill)).toEqual([64, 64]);
  });

  it('admits all connections when file descriptors are plentiful', async () => {
    expect(await answered(1 << 20, 90)).toEqual([90, 90]);
  });
});

it('openClientTls and openPeerTls load certificates only when TLS is in use', async () => {
  const plain = 'http://127.0.0.1:1';
  expect(
    await openClientTls(configOf({ listenClientUrls: [plain], listenMetricsUrls: [plain] }), silentLog),
  ).toBeUndefined();
  expect(await openPeerTls(configOf({ listenPeerUrls: [plain] }), silentLog)).toBeUndefined();
  const clientTls = { ...base.clientTls, certFile: '/none', keyFile: '/none' };
  for (const list of ['listenClientUrls', 'listenClientHttpUrls', 'listenMetricsUrls', 'listenConsoleUrls'])
    await expect(
      openClientTls(configOf({ [list]: [plain, 'https://127.0.0.1:2'], clientTls }), silentLog),
    ).rejects.toThrow('/none');
  for (const given of [{ certFile: '/none' }, { keyFile: '/none' }])
    await expect(openPeerTls(configOf({ peerTls: { ...base.peerTls, ...given } }), silentLog)).rejects.toThrow();
});

describe('wireLimitsFromConfig', () => {
  const limits = (...args: readonly string[]): ReturnType<typeof wireLimitsFromConfig> =>
    wireLimitsFromConfig(parsedConfig(args));

  it('allows messages 512 KiB larger than --max-request-bytes', () => {
    expect(limits('--max-request-bytes=1000')).toMatchObject({ recvMessageBytesMax: 525_288 });
  });

  it('bounds concurrent streams by default and follows --max-concurrent-streams', () => {
    const { concurrentStreamsMax, streamsMax } = defaultWireLimits;
    expect(limits()).toMatchObject({ concurrentStreamsMax, streamsMax });
    expect(limits('--max-concurrent-streams=0')).toMatchObject({ concurrentStreamsMax, streamsMax });
    expect(limits('--max-concurrent-streams=7')).toMatchObject({ concurrentStreamsMax: 7, streamsMax });
    const many = streamsMax + 1;
    expect(limits(`--max-concurrent-streams=${many}`)).toMatchObject({ concurrentStreamsMax: many, streamsMax: many });
  });

  it.each([
    [[], 7_200_000, 20_000],
    [['--grpc-keepalive-interval=1ms', '--grpc-keepalive-timeout=2ms'], 1, 2],
    // Zero disables keepalive.
    [['--grpc-keepalive-interval=0', '--grpc-keepalive-timeout=0'], Infinity, Infinity],
  ])(
    'maps flags %j to a keepalive interval of %d ms and a timeout of %d ms',
    (args, keepaliveIntervalMs, keepaliveTimeoutMs) => {
      expect(limits(...args)).toMatchObject({ keepaliveIntervalMs, keepaliveTimeoutMs });
    },
  );

  it('limits connections according to the file descriptor limit', () => {
    const figures = { maxFds: () => 1024 } as ProcessMetricsSource;
    expect(wireLimitsFromConfig(parsedConfig(), figures).connectionsMax).toBe(874);
    expect(limits().connectionsMax).toBe(defaultWireLimits.connectionsMax);
  });
});
