// Tests sending a snapshot to a peer: the request body, aborts, and that the store's view is always released.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { MessageCodec } from '../../../../../src/api/gen/raftpb.ts';
import { newRaftMessage } from '../../../../../src/raft/message.ts';
import { MessageType } from '../../../../../src/raft/types.ts';
import { PeerClient } from '../../../../../src/server/peer/peer-client.ts';
import { sendSnapshot } from '../../../../../src/server/peer/snapshot/snapshot-sender.ts';
import type { PeerUpload } from '../../../../../src/server/peer/snapshot/upload.ts';
import type { BoltSnapshot } from '../../../../../src/store/bbolt/bolt-snapshot.ts';
import { unreachableEndpoint } from '../../../../support/unreachable-endpoint.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';
import { until } from '../../../../support/wait.mjs';

type Outcome = { readonly error: string | undefined; readonly bytes: number; readonly answer: unknown };

const message = { ...newRaftMessage(MessageType.MsgSnap, 2n), from: 1n };
const database = Buffer.alloc(300_000, 'd');
let clock: FakeClock;
let server: Server;
let client: PeerClient;
let answer: (request: IncomingMessage, response: ServerResponse) => void;
let received: { readonly request: IncomingMessage; body: Buffer }[];
let outcomes: Outcome[];
let connections: Set<Socket>;
let opened: number;
/** `lent` counts the snapshot chunks that the sender has not released yet. `closed` counts its calls of `close`. */
let lent: number;
let closed: number;

beforeEach(async () => {
  clock = new FakeClock();
  [received, outcomes, lent, closed] = [[], [], 0, 0];
  answer = (_request, response) => void response.writeHead(204).end();
  server = createServer((request, response) => {
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('error', () => undefined);
    request.on('end', () => {
      received.push({ request, body: Buffer.concat(parts) });
      answer(request, response);
    });
  });
  [connections, opened] = [new Set(), 0];
  server.on('connection', (socket: Socket) => {
    opened++;
    connections.add(socket);
    socket.on('close', () => connections.delete(socket));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`, `http://${unreachableEndpoint}`];
  client = new PeerClient({ urls, dialMs: 5000, lookup: () => undefined });
});
afterEach(() => {
  client.close();
  server.closeAllConnections();
  server.close();
});

function send(failsAt = Infinity, counted = Promise.resolve(database.length)): PeerUpload {
  let at = 0;
  const snapshot = {
    totalBytes: () => counted,
    next: () => {
      if (at >= failsAt) return Promise.reject(new Error('a damaged row'));
      const piece = database.subarray(at, (at += 100_000));
      if (piece.length === 0) return Promise.resolve(undefined);
      lent++;
      return Promise.resolve(piece);
    },
    giveBack: () => lent--,
    close: () => closed++,
  } as unknown as BoltSnapshot;
  const own = { memberId: 1n, clusterId: 0x9cn, serverVersion: '3.7.1', peerUrls: () => [] };
  return sendSnapshot({ own, client, clock, message, snapshot }, (error, bytes, answered) =>
    outcomes.push({ error: error?.message, bytes, answer: answered }),
  );
}
const over = (): Promise<unknown> => until('the end', () => outcomes.length > 0);

it('sendSnapshot sends the length-prefixed raft message, then the database', async () => {
  send();
  await over();
  const encoded = MessageCodec.encode(message);
  const bytes = 8 + encoded.length + database.length;
  expect(outcomes).toEqual([{ error: undefined, bytes, answer: { status: 204, text: '' } }]);
  const { request, body } = received[0] as (typeof received)[0];
  expect([request.method, request.url, request.headers['x-etcd-cluster-id']]).toEqual(['POST', '/raft/snapshot', '9c']);
  expect(body.readBigUInt64BE(0)).toBe(BigInt(encoded.length));
  expect(body.subarray(8).equals(Buffer.concat([encoded, database]))).toBe(true);
  await until('all pieces to come back', () => lent === 0);
  // The snapshot was closed once, and no timer is left.
  expect([closed, clock.step()]).toEqual([1, false]);
});

it("sendSnapshot reports a rejection's status and text without switching the peer URL", async () => {
  answer = (_request, response) => void response.writeHead(500).end('no room');
  const { url } = client;
  send();
  await over();
  expect(outcomes[0]).toMatchObject({ error: undefined, answer: { status: 500, text: 'no room' } });
  expect([closed, client.url]).toEqual([1, url]);
});

it('sendSnapshot reuses the connection after success and closes it after a rejection', async () => {
  for (let i = 1; i <= 2; i++) {
    send();
    await until('the end', () => outcomes.length === i);
  }
  expect([opened, connections.size]).toEqual([1, 1]);
  answer = (_request, response) => void response.writeHead(500).end('no room');
  send();
  await until('the refusal', () => outcomes.length === 3);
  await until('the connection to end', () => connections.size === 0);
});

it('sendSnapshot times out after a minute without a response and switches the peer URL', async () => {
  answer = () => undefined;
  const { url } = client;
  send();
  await until('it to arrive', () => received.length === 1);
  for (let i = 0; i < 4; i++) clock.step();
  expect([clock.now, outcomes]).toEqual([60_000, []]);
  clock.step();
  expect(outcomes).toMatchObject([{ error: 'i/o timeout' }]);
  expect([closed, client.url === url]).toEqual([1, false]);
});

it('sendSnapshot reports the status of an unfinished response after 5 s', async () => {
  answer = (_request, response) => void response.writeHead(500).write('half');
  send();
  await until('it to arrive', () => received.length === 1);
  await until('the answer to begin', () => {
    if (clock.now === 0 && outcomes.length === 0) clock.step(5000);
    return outcomes.length > 0;
  });
  expect([clock.now, outcomes[0]?.answer]).toEqual([5000, expect.objectContaining({ status: 500 })]);
});

it.each<[string, () => unknown, string]>([
  ['cancelled', () => send().cancel(), 'canceled'],
  [
    'interrupted by a disconnect',
    () => ((answer = (request) => void request.socket.destroy()), send()),
    'socket hang up',
  ],
  ['corrupt', () => send(200_000), 'a damaged row'],
])('sendSnapshot reports one error and closes the database when the snapshot is %s', async (_, begin, error) => {
  begin();
  await over();
  expect(outcomes).toMatchObject([{ error, answer: undefined }]);
  expect([closed, clock.step()]).toEqual([1, false]);
});

it('sendSnapshot does not time out while the database size is being computed', async () => {
  let counted: (bytes: number) => void = () => undefined;
  send(Infinity, new Promise((resolve) => (counted = resolve)));
  for (let i = 0; i < 8; i++) clock.step();
  expect([clock.now, received, outcomes]).toEqual([120_000, [], []]);
  counted(database.length);
  await over();
  expect(outcomes).toMatchObject([{ error: undefined, answer: { status: 204 } }]);
});

it('sendSnapshot opens no connection if cancelled while the size is being computed', async () => {
  let counted: (bytes: number) => void = () => undefined;
  const sending = send(Infinity, new Promise((resolve) => (counted = resolve)));
  sending.cancel();
  counted(database.length);
  await new Promise((resolve) => setImmediate(resolve));
  expect([opened, lent, closed, outcomes.length]).toEqual([0, 0, 1, 1]);
});

it('sendSnapshot fails asynchronously for an invalid URL', async () => {
  client.setUrls(['http://a b']);
  send();
  expect(outcomes).toEqual([]);
  await over();
  expect([outcomes.length, closed]).toEqual([1, 1]);
});
