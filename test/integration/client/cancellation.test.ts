// Tests that cancelling a call or closing a client promptly frees its streams and connections, on both transports.
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { rpc } from '../../../src/client/index.ts';
import { Client } from '../../../src/client/client.ts';
import type { EtcdError } from '../../../src/client/errors.ts';
import { Election, observe } from '../../../src/client/concurrency/election.ts';
import { Mutex } from '../../../src/client/concurrency/mutex.ts';
import { Session } from '../../../src/client/concurrency/session.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import { type EmbeddedMember, startMember } from '../../../src/server/embed.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { until } from '../../support/wait.mjs';

let member: EmbeddedMember;
beforeAll(async () => {
  member = await startMember({ listen: true });
});
afterAll(() => member.close());

/** Returns the number of gRPC calls in progress on the member. */
function openCalls(): number {
  let open = 0;
  for (const [, what, count] of member.metrics().matchAll(/^grpc_server_(started|handled)_total\{.*\} (\d+)$/gm))
    open += Number(count) * (what === 'started' ? 1 : -1);
  return open;
}

const turns = async (n: number): Promise<void> => {
  for (let i = 0; i < n; i++) await Promise.resolve();
};

describe.each([
  ['@grpc/grpc-js', connectGrpcJs],
  ['the http2 channel', connectHttp2],
])('cancellation over %s', (_name, connect) => {
  const made = (): Client => new Client({ endpoints: member.endpoints, connect });

  it.each<[string, (client: Client, session: Session, after: number) => Promise<unknown>]>([
    [
      'a watch',
      async (client, _s, after) => {
        const watcher = client.watch('k');
        await turns(after);
        watcher.cancel();
      },
    ],
    [
      'a lease keepalive',
      async (client, session, after) => {
        const kept = client.keepLease(session.lease, 60);
        await turns(after);
        kept.stop();
      },
    ],
    [
      'a call that waits',
      async (client, session, after) => {
        const gone = new AbortController();
        const call = client.call(
          rpc.Lock.lock,
          { name: utf8Bytes('taken'), lease: session.lease },
          { signal: gone.signal },
        );
        await turns(after);
        gone.abort();
        await expect(call).rejects.toThrow('context canceled');
      },
    ],
    [
      'a Snapshot stream',
      async (client, _s, after) => {
        const { stream } = await client.connection.stream(rpc.Maintenance.snapshot);
        stream.send({});
        await turns(after);
        stream.cancel();
      },
    ],
    [
      'an observer',
      async (client, _s, after) => {
        const leaders = observe(client, utf8Bytes('nobody/'));
        const first = leaders.next();
        await turns(after);
        await leaders.return();
        expect(await first).toEqual({ done: true, value: undefined });
      },
    ],
    [
      'an election',
      async (client, session) => {
        const election = new Election(session, 'job');
        await election.campaign('me');
        expect(election.lost.aborted).toBe(false);
        await election.resign();
        await client.get('k');
      },
    ],
    [
      'a lock',
      async (_c, session) => {
        const mutex = new Mutex(session, 'm');
        await mutex.lock();
        expect(mutex.lost.aborted).toBe(false);
        await mutex.unlock();
      },
    ],
    ['a session', async (client) => (await Session.create(client)).close()],
  ])('cancelling %s leaves no call open on the server', async (_what, use) => {
    const client = made();
    const holder = await Session.create(member.client);
    await new Mutex(holder, 'taken').lock();
    const session = await Session.create(client);
    // Three streams stay open: the keepalives of both sessions, and the lock holder's watch on its key.
    await until('the session is renewed', () => Promise.resolve(openCalls() >= 3));
    const before = openCalls();
    for (let after = 0; after < 12; after++) await use(client, session, after);
    await until(`calls are over: ${openCalls()} instead of ${before}`, () => Promise.resolve(openCalls() === before));
    await session.close();
    await holder.close();
    client.close();
    await until(`all calls are over: ${openCalls()}`, () => Promise.resolve(openCalls() === 0));
  });

  it('a client closed while connecting stops dialing', async () => {
    // This server accepts connections, but never responds.
    const ports: (number | undefined)[] = [];
    const server = createServer((socket) => {
      ports.push(socket.remotePort);
      socket.on('error', () => undefined);
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const client = new Client({ endpoints: [`127.0.0.1:${port}`], connect });
    const call = client.get('k').catch((error: EtcdError) => error.reason);
    await until('a connection', () => ports.length === 1);
    client.close();
    expect(await call).toBe('clientClosed');
    for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
    // Open one more connection. The server accepts in order, so any further dial by the client would arrive first.
    const last = createConnection(port, '127.0.0.1');
    await until('the last connection', () => ports.includes(last.localPort));
    expect(ports.length).toBe(2);
    last.destroy();
    server.close();
  });

  it('closing a client right after starting calls ends them all', async () => {
    for (let after = 0; after < 12; after++) {
      const client = made();
      await client.get('k');
      const calls = [client.get('k'), Session.create(client)];
      const batches = client.watch('k')[Symbol.asyncIterator]().next();
      await turns(after);
      client.close();
      await Promise.allSettled(calls);
      expect(await batches).toEqual({ done: true, value: undefined });
    }
    await until(`all calls are over: ${openCalls()}`, () => Promise.resolve(openCalls() === 0));
  });
});
