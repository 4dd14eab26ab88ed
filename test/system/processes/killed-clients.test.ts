// Tests that a client killed while waiting for a lock or an election leaves the queue immediately, on every protocol,
// so that later waiters need not wait for its lease to expire.
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { Election, Lock } from '../../../src/api/gen/methods.ts';
import { Client } from '../../../src/client/client.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { TestCA } from '../../support/certificates.ts';
import { freePorts, startSingleMember, scratch } from '../../support/member.ts';
import { type ProxyProcess, startProxy } from '../../support/proxy.ts';
import { until } from '../../support/wait.mjs';

vi.setConfig({ testTimeout: 60_000 });

const temp = scratch();
const ca = new TestCA(join(temp.dir, 'ca'));
const { cert, key } = ca.issue('server', { san: 'IP:127.0.0.1' });
let member: Awaited<ReturnType<typeof startSingleMember>>;
let proxy: ProxyProcess;
let client: Client;
let plain = 0;
let secure = 0;

beforeAll(async () => {
  const [clientPort = 0, peerPort = 0, tlsPort = 0] = await freePorts(3);
  [plain, secure] = [clientPort, tlsPort];
  const urls = `http://127.0.0.1:${clientPort},https://127.0.0.1:${tlsPort}`;
  member = await startSingleMember({
    clientPort,
    peerPort,
    args: ['--listen-client-urls', urls, '--cert-file', cert, '--key-file', key],
  });
  proxy = await startProxy('grpc-proxy', [member.endpoint]);
  client = new Client({ endpoints: [member.endpoint], connect: connectHttp2 });
});
afterAll(async () => {
  client.close();
  await proxy.stop();
});

const base64 = (text: string): string => Buffer.from(text).toString('base64');
const killed =
  (child: ChildProcess): (() => void) =>
  () =>
    void child.kill('SIGKILL');

interface Question {
  readonly path: string;
  readonly body: string;
  /** The gRPC method and message for the same request. */
  readonly method: string;
  readonly message: Uint8Array;
}

/** For each protocol, a function that sends the request and returns a function that kills the client. */
const ways: Readonly<Record<string, (question: Question) => Promise<() => void>>> = {
  'HTTP/1.1': async ({ path, body }) => killed(spawn('curl', ['-s', '-d', body, `http://127.0.0.1:${plain}${path}`])),
  'HTTP/1.1 by TLS': async ({ path, body }) =>
    killed(spawn('curl', ['-sk', '--http1.1', '-d', body, `https://127.0.0.1:${secure}${path}`])),
  'HTTP/2 by TLS': async ({ path, body }) =>
    killed(spawn('curl', ['-sk', '--http2', '-d', body, `https://127.0.0.1:${secure}${path}`])),
  WebSocket: async ({ path, body }) => {
    const socket = connect(plain, '127.0.0.1');
    const key = randomBytes(16).toString('base64');
    socket.write(
      `GET ${path} HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n`,
    );
    socket.write(`Sec-WebSocket-Key: ${key}\r\n\r\n`);
    await new Promise((resolve) => socket.once('data', resolve));
    socket.write(Buffer.concat([Buffer.from([0x81, 0x80 | body.length, 0, 0, 0, 0]), Buffer.from(body)]));
    return () => socket.destroy();
  },
  'the gRPC proxy': async ({ method, message }) => {
    const headers = ['-H', 'content-type: application/grpc', '-H', 'te: trailers'];
    const child = spawn('curl', [
      ...['-s', '--http2-prior-knowledge', ...headers, '--data-binary', '@-'],
      `http://${proxy.endpoint}${method}`,
    ]);
    const length = Buffer.alloc(5);
    length.writeUInt32BE(message.length, 1);
    child.stdin.end(Buffer.concat([length, message]));
    return killed(child);
  },
};

describe.each(Object.entries(ways))('a client connected through %s', (way, ask) => {
  it.each(['lock', 'elect'])(
    'is removed from the %s queue when killed, without waiting for its lease',
    async (kind) => {
      const name = `${kind} ${way}`;
      const { ID: lease } = await client.grantLease(600);
      const question: Question =
        kind === 'lock'
          ? {
              path: '/v3/lock/lock',
              body: JSON.stringify({ name: base64(name) }),
              method: Lock.lock.path,
              message: Lock.lock.request.encode({ name: Buffer.from(name) }),
            }
          : {
              path: '/v3/election/campaign',
              body: JSON.stringify({ name: base64(name), value: base64('v'), lease: String(lease) }),
              method: Election.campaign.path,
              message: Election.campaign.request.encode({ name: Buffer.from(name), value: Buffer.from('v'), lease }),
            };
      // Create an earlier holder, so that the client has to wait.
      await client.put(`${name}/0`, 'first');
      const kill = await ask(question);
      const waiting = (): Promise<number> => client.get(`${name}/`, { prefix: true }).then(({ kvs }) => kvs.length);
      await until('the client to wait', async () => (await waiting()) === 2);
      kill();
      await until('the client to be gone', async () => (await waiting()) === 1);
      expect(await client.getText(`${name}/0`)).toBe('first');
    },
  );
});
