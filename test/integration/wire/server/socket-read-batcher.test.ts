// Tests batched socket reads over TCP and TLS. All data must arrive in order, and in few chunks.
import { readFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { connect as connectTls, createServer as createTlsServer, type ConnectionOptions } from 'node:tls';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { SocketReadBatcher } from '../../../../src/wire/server/socket-read-batcher.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { nextTurn } from '../../../support/wait.mjs';

const ends: (() => unknown)[] = [];
afterEach(() => {
  for (const end of ends.splice(0).reverse()) end();
});

describe.each(['TCP', 'TLS'])('SocketReadBatcher over %s', (kind) => {
  /** Reads everything that a server sends until it closes the connection. */
  async function read(pauseMsMax: number, send: (socket: Socket) => Promise<void>): Promise<Buffer[]> {
    const serve = (socket: Socket): void => void send(socket).then(() => socket.end());
    let server: Server;
    const tls: ConnectionOptions = {};
    if (kind === 'TCP') server = createServer(serve);
    else {
      const folder = scratch();
      ends.push(() => folder.remove());
      const ca = new TestCA(`${folder.dir}/ca`);
      const { cert, key } = ca.issue('m', { san: 'IP:127.0.0.1' });
      tls.ca = readFileSync(ca.ca);
      server = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, serve);
    }
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    ends.push(() => server.close());
    const reads = new SocketReadBatcher(pauseMsMax);
    const to = { host: '127.0.0.1', port: (server.address() as AddressInfo).port, onread: reads.onread };
    const socket = kind === 'TCP' ? connect(to) : connectTls({ ...to, ...tls });
    ends.push(() => socket.destroy());
    // Data that arrives before `begin` is called must not be lost.
    if (kind === 'TLS') await new Promise((resolve) => socket.once('secureConnect', resolve));
    const pieces: Buffer[] = [];
    reads.begin(socket, (bytes) => pieces.push(bytes));
    await new Promise<void>((resolve, reject) => {
      socket.on('end', resolve);
      socket.on('error', reject);
    });
    return pieces;
  }

  it('combines many small messages into few reads', async () => {
    const messages = Array.from({ length: 200 }, (_, i) => `message ${i};`);
    const pieces = await read(250, async (socket) => {
      for (const message of messages) {
        socket.write(message);
        await nextTurn();
      }
    });
    expect(Buffer.concat(pieces).toString()).toBe(messages.join(''));
    expect(pieces.length).toBeLessThan(messages.length / 4);
  });

  it('delivers all data that arrives together with the end of the stream', async () => {
    const messages = Array.from({ length: 5000 }, (_, i) => `message ${i};`);
    const pieces = await read(5, (socket) => {
      for (const message of messages) socket.write(message);
      return Promise.resolve();
    });
    expect(Buffer.concat(pieces).toString()).toBe(messages.join(''));
  });

  it('does not pause between batches of a large transfer', async () => {
    const much = Buffer.alloc(16 * 1024 * 1024, 'much ');
    // 16 MiB is 64 batches of 256 KiB, so a 2 s pause after each would exceed the test's timeout. An occasional pause
    // is allowed, since the sender may fall behind.
    const pieces = await read(2000, (socket) => new Promise((resolve) => socket.write(much, () => resolve())));
    expect(Buffer.concat(pieces).equals(much)).toBe(true);
  });
});

it.each([
  { pausesCheaply: true, bytes: 32 * 1024, pauses: [true, true, true] },
  { pausesCheaply: false, bytes: 100, pauses: [true, true, true] },
  { pausesCheaply: false, bytes: 32 * 1024, pauses: [false, false, true] },
])('SocketReadBatcher suspends only costly pauses of a busy socket: %j', ({ pausesCheaply, bytes, pauses }) => {
  vi.useFakeTimers();
  ends.push(() => vi.useRealTimers());
  const socket = { on() {}, pause: vi.fn(), resume() {} };
  const reads = new SocketReadBatcher(250, pausesCheaply);
  reads.begin(socket, () => {});
  const isPausedAfter = (idleMs: number, received: number): boolean => {
    vi.advanceTimersByTime(idleMs);
    socket.pause.mockClear();
    reads.onread.callback(received);
    vi.advanceTimersByTime(0);
    return socket.pause.mock.calls.length > 0;
  };
  expect([isPausedAfter(1000, bytes), isPausedAfter(4000, 100), isPausedAfter(1000, 100)]).toEqual(pauses);
});
