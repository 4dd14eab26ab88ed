// Tests how the TCP gateway selects members and forwards data.
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { Random } from '../../../../src/base/random.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { silentLog, type Log } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { TcpGateway, type TcpGatewayTarget } from '../../../../src/server/proxy/tcp-gateway.ts';
import { TrackingClock } from '../../../support/resource-tracking.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { freePorts } from '../../../support/member.ts';
import { connectedTo, hasTcpTable, probedConnections } from '../../../support/net/tcp-table.ts';
import { until } from '../../../support/wait.mjs';

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** Starts a server that sends its name, echoes until the client half-closes, and then sends a goodbye. */
async function member(
  name: string,
  port = 0,
): Promise<{ port: number; server: Server; accepted: () => number; open: ReadonlySet<Socket> }> {
  let accepted = 0;
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    accepted++;
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
    socket.on('error', () => undefined);
    socket.write(name);
    socket.on('data', (d) => socket.write(d));
    socket.on('end', () => socket.end('bye'));
  });
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  ends.push(() => {
    for (const s of sockets) s.destroy();
    server.close();
  });
  return { port: (server.address() as { port: number }).port, server, accepted: () => accepted, open: sockets };
}

async function gatewayTo(
  targets: readonly Partial<TcpGatewayTarget>[],
  retryMs = 50,
  log: Log = silentLog,
  more: Partial<ConstructorParameters<typeof TcpGateway>[0]> = {},
): Promise<TcpGateway> {
  const gateway = new TcpGateway({
    targets: targets.map((t) => ({ host: '127.0.0.1', port: 0, priority: 0, weight: 0, ...t })),
    retryMs,
    clock: new RealClock(),
    random: new SeededRandom(7),
    log,
    ...more,
  });
  await gateway.listen('127.0.0.1', 0);
  ends.push(() => gateway.close());
  return gateway;
}

/**
 * Sends `text`, and returns everything received until the server closes. Returns '' if the connection is refused or
 * reset.
 */
function talk(port: number, text: string): Promise<string> {
  return new Promise((resolve) => {
    let got = '';
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true }, () => socket.end(text));
    socket.setEncoding('latin1').on('data', (d: string) => (got += d));
    socket.on('end', () => resolve(got));
    socket.on('close', () => resolve(got));
    socket.on('error', () => resolve(got));
  });
}

describe('TcpGateway', () => {
  it('forwards bytes in both directions, even on a half-closed connection', async () => {
    const a = await member('a');
    const gateway = await gatewayTo([{ port: a.port }]);
    const text = 'x'.repeat(1_000_000);
    expect(await talk(gateway.port, text)).toBe(`a${text}bye`);
    await until('the gateway to forget the connection', () => gateway.connections === 0);
  });

  it.runIf(hasTcpTable)('enables TCP keepalive on the client and member connections', async () => {
    const a = await member('a');
    const gateway = await gatewayTo([{ port: a.port }]);
    const client = connect(gateway.port, '127.0.0.1');
    ends.push(() => client.destroy());
    await new Promise((resolve) => client.once('data', resolve));
    await until('the probes of the client', () => probedConnections(gateway.port).join() === 'true');
    const out = connectedTo(a.port);
    expect(out).toHaveLength(1);
    await until('the probes of the member', () => probedConnections(out[0] as number).join() === 'true');
  });

  it('distributes connections round-robin', async () => {
    const [a, b] = [await member('a'), await member('b')];
    const gateway = await gatewayTo([{ port: a.port }, { port: b.port }]);
    const said = [];
    for (let i = 0; i < 4; i++) said.push((await talk(gateway.port, '')).charAt(0));
    expect(said.sort().join('')).toBe('aabb');
  });

  it('uses only members of the best SRV priority, according to their weights', async () => {
    const [a, b, c] = [await member('a'), await member('b'), await member('c')];
    const gateway = await gatewayTo([
      { port: a.port, priority: 1, weight: 90 },
      { port: b.port, priority: 1, weight: 10 },
      { port: c.port, priority: 2, weight: 100 },
    ]);
    for (let i = 0; i < 60; i++) await talk(gateway.port, '');
    expect(c.accepted()).toBe(0);
    expect(a.accepted()).toBeGreaterThan(b.accepted());
  });

  it('picks members randomly by weight, and a zero-weight one once in 100 times', async () => {
    const [a, b, c] = [await member('a'), await member('b'), await member('c')];
    const dice: number[] = [];
    const random = { float: () => dice.shift() ?? 0 } as Random;
    const weighted = [
      { port: a.port, weight: 3 },
      { port: b.port, weight: 1 },
    ];
    const both = await gatewayTo(weighted, 50, silentLog, { random });
    const said = async (gateway: TcpGateway, ...thrown: number[]): Promise<string> => {
      dice.push(...thrown);
      const name = (await talk(gateway.port, '')).charAt(0);
      expect(dice).toEqual([]);
      return name;
    };
    expect([await said(both, 0), await said(both, 0.74), await said(both, 0.75), await said(both, 0.99)]).toEqual([
      'a',
      'a',
      'b',
      'b',
    ]);
    const all = await gatewayTo([...weighted, { port: c.port }], 50, silentLog, { random });
    expect([await said(all, 0.0099), await said(all, 0.01, 0), await said(all, 0.99, 0.8)]).toEqual(['c', 'a', 'b']);
  });

  it('lists its endpoints and fails with EADDRINUSE on a port in use', async () => {
    const a = await member('a');
    const options = { retryMs: 50, clock: new RealClock(), random: new SeededRandom(7), log: silentLog };
    const record = { port: 5, priority: 0, weight: 0 };
    const gateway = new TcpGateway({
      ...options,
      targets: [
        { ...record, host: 'm.test' },
        { ...record, host: '::1' },
      ],
    });
    ends.push(() => gateway.close());
    expect([gateway.port, gateway.addresses]).toEqual([0, ['m.test:5', '[::1]:5']]);
    await expect(gateway.listen('127.0.0.1', a.port)).rejects.toMatchObject({ code: 'EADDRINUSE' });
    await gateway.listen('', 0);
    expect(gateway.port).toBeGreaterThan(0);
  });

  it('closes the other side when the client or the member disconnects', async () => {
    const a = await member('a');
    const gateway = await gatewayTo([{ port: a.port }]);
    const dial = async (): Promise<Socket> => {
      const client = connect(gateway.port, '127.0.0.1');
      client.on('error', () => undefined);
      await new Promise((resolve) => client.once('data', resolve));
      return client;
    };
    const [left, cut] = [await dial(), await dial()];
    expect([gateway.connections, a.open.size]).toEqual([2, 2]);
    left.resetAndDestroy();
    await until('the member to be told', () => a.open.size === 1);
    for (const socket of a.open) socket.resetAndDestroy();
    await new Promise((resolve) => cut.once('close', resolve));
    await until('the gateway to forget them', () => gateway.connections === 0);
  });

  it('keeps a member active that resets an established connection', async () => {
    const a = await member('a');
    const warnings: string[] = [];
    const log = { ...silentLog, warn: (message: string) => void warnings.push(message) };
    const gateway = await gatewayTo([{ port: a.port }], 50, log);
    const client = connect(gateway.port, '127.0.0.1').on('error', () => undefined);
    ends.push(() => client.destroy());
    await once(client, 'data');
    for (const socket of a.open) socket.resetAndDestroy();
    await until('the gateway to forget the connection', () => gateway.connections === 0);
    expect(warnings).toEqual([]);
  });

  it('closes open connections and cancels its retry timer on close', async () => {
    const [away = 0] = await freePorts(1);
    const a = await member('a');
    const clock = new TrackingClock();
    const gateway = await gatewayTo([{ port: away }, { port: a.port }], 20, silentLog, { clock });
    const client = connect(gateway.port, '127.0.0.1');
    client.on('error', () => undefined);
    await new Promise((resolve) => client.once('data', resolve));
    expect(clock.timers.size).toBe(1);
    const closed = new Promise((resolve) => client.once('close', resolve));
    await gateway.close();
    await closed;
    expect(clock.timers.size).toBe(0);
    expect(await talk(gateway.port, '')).toBe('');
  });

  it('skips a member that refuses connections and reactivates it once it listens', async () => {
    const [away = 0] = await freePorts(1);
    const a = await member('a');
    const lines: string[] = [];
    const log: Log = { ...silentLog, info: (m) => void lines.push(m), warn: (m) => void lines.push(m) };
    const gateway = await gatewayTo([{ port: away }, { port: a.port }], 50, log);
    for (let i = 0; i < 4; i++) expect(await talk(gateway.port, '')).toBe('abye');
    expect(lines).toContain('deactivated endpoint');
    await until('an attempt', () => lines.includes('failed to activate endpoint (stay inactive for another interval)'));
    await member('b', away);
    await until('the member to be back', () => lines.includes('activated'));
    await until('a connection to it', async () => (await talk(gateway.port, '')) === 'bbye');
  });

  it('tries the inactive members when no active one accepts, and then uses all that are up', async () => {
    const ports = await freePorts(3);
    const gateway = await gatewayTo(
      ports.map((port) => ({ port })),
      600_000,
    );
    expect(await talk(gateway.port, '')).toBe('');
    await member('a', ports[1]);
    await member('b', ports[2]);
    const first = await talk(gateway.port, '');
    expect(first).toMatch(/^[ab]bye$/);
    await until('the other member', async () => ![first, ''].includes(await talk(gateway.port, '')));
  });

  it.each([
    { first: 'PRI * HTTP/2.0', silentMs: 50_000, hasOther: true, answer: 'late', next: 'awake' },
    { first: '\x16\x03', silentMs: 50_000, hasOther: true, answer: 'late', next: 'awake' },
    { first: 'PRI * HTTP/2.0', silentMs: 2999, hasOther: true, answer: 'late', next: 'awake' },
    { first: 'PRI * HTTP/2.0', silentMs: 3000, hasOther: false, answer: 'late', next: 'awake' },
    { first: 'POST /v3/lock/lock', silentMs: 3000, hasOther: true, answer: 'late', next: 'awake' },
  ])('closes no connection that waits for a slow member: %j', async (row) => {
    const [a, b] = [await member('a'), await member('b')];
    const reached = new Promise<Socket>((resolve) =>
      a.server.removeAllListeners('connection').once('connection', (socket) => {
        socket.on('error', () => undefined).once('data', () => resolve(socket));
        a.server.on('connection', (next) => next.end('awake'));
      }),
    );
    const clock = new FakeClock();
    const others = row.hasOther ? [{ port: b.port, priority: 1 }] : [];
    const gateway = await gatewayTo([{ port: a.port }, ...others], 60_000, silentLog, { clock });
    const answer = talk(gateway.port, row.first);
    const socket = await reached;
    clock.advance(row.silentMs);
    socket.end('late');
    expect(await answer).toBe(row.answer);
    expect(await talk(gateway.port, '')).toBe(row.next);
  });

  describe.each([
    { protocol: 'HTTP/2', handshake: 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n', request: 'a write' },
    { protocol: 'TLS', handshake: '\x16\x03 hello', request: '' },
  ])('when a member ignores a $protocol handshake', ({ handshake, request }) => {
    /** Connects a client, and waits until both members, which stay silent, have its handshake. */
    async function startWaitingClient() {
      const members = [await member('a'), await member('b')];
      const links = [];
      for (const { server } of members)
        server.removeAllListeners('connection').on('connection', (socket) => {
          const link = { socket, port: socket.localPort, received: '' };
          socket.on('error', () => undefined).on('data', (data) => (link.received += data.toString('latin1')));
          links.push(link);
          ends.push(() => socket.destroy());
        });
      const clock = new FakeClock();
      const targets = members.map(({ port }, priority) => ({ port, priority }));
      const gateway = await gatewayTo(targets, 600_000, silentLog, { clock });
      const client = connect(gateway.port, '127.0.0.1').setEncoding('latin1');
      client.write(handshake + request, 'latin1');
      await until('the first handshake', () => links[0]?.received === handshake);
      clock.advance(1500);
      await until('the second handshake', () => links[1]?.received === handshake);
      return { client, clock, gateway, links };
    }

    it.each([0, 1])('gives the connection and its requests only to the member that answers first (%i)', async (i) => {
      const { client, clock, links } = await startWaitingClient();
      const [winner, loser] = [links[i], links[1 - i]];
      clock.advance(60_000);
      winner.socket.write('first');
      expect(await once(client, 'data')).toEqual(['first']);
      loser.socket.write('second');
      await once(loser.socket, 'end');
      client.write('more');
      await until('the requests', () => winner.received === `${handshake}${request}more`);
      winner.socket.write('response');
      expect(await once(client, 'data')).toEqual(['response']);
      expect(loser.received).toBe(handshake);
    });

    it('sends new connections to the other member', async () => {
      const { gateway, links } = await startWaitingClient();
      void talk(gateway.port, '');
      expect((await until('the next connection', () => links[2])).port).toBe(links[1].port);
    });

    it('keeps waiting for the other member if one hangs up', async () => {
      const { client, links } = await startWaitingClient();
      links[0].socket.end();
      await once(links[0].socket, 'close');
      links[1].socket.write('answer');
      expect(await once(client, 'data')).toEqual(['answer']);
    });

    it('closes the connections to both members when the client resets its own', async () => {
      const { client, gateway, links } = await startWaitingClient();
      client.resetAndDestroy();
      await Promise.all(links.map(({ socket }) => once(socket, 'end')));
      await until('the end of the connection', () => gateway.connections === 0);
    });
  });

  it('disconnects the client when no member is reachable', async () => {
    const [away = 0] = await freePorts(1);
    const gateway = await gatewayTo([{ port: away }], 60_000);
    expect(await talk(gateway.port, 'hello')).toBe('');
    await until('the gateway to forget the connection', () => gateway.connections === 0);
  });
});
