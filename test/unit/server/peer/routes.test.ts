// Tests that the peer port accepts only well-formed requests from members of this cluster that were not removed.
import { beforeEach, describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { peerIdentityHeaders } from '../../../../src/server/peer/compatibility.ts';
import {
  raftNotRunningMessage,
  wrongReceiverMessage,
  type RaftMessageRejection,
  removedSenderMessage,
} from '../../../../src/server/peer/transport.ts';
import { localIdentity, PeerPort } from './peer-port.ts';
import { createPeerRoutes, type PeerRoutesOptions } from '../../../../src/server/peer/routes.ts';
import type { HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';

// etcd members poll this route to check a peer's health, and treat the peer as down without a valid response.
it('the peer probing route returns OK and the current time', () => {
  const clock = { wall: () => Date.UTC(2026, 0, 2, 3, 4, 5, 6) };
  const { handler, close } = createPeerRoutes({ member: { clock } } as unknown as PeerRoutesOptions);
  const answer: unknown[] = [];
  const response = {
    head: (status: number, headers: unknown) => answer.push(status, headers),
    end: (body: string) => answer.push(body),
  };
  handler(
    { path: '/raft/probing', method: 'GET', headers: new Map() } as unknown as HttpRequest,
    response as unknown as HttpResponse,
  );
  expect(answer.slice(0, 2)).toEqual([200, { 'content-type': 'text/plain; charset=utf-8' }]);
  expect(JSON.parse(answer[2] as string)).toEqual({ OK: true, Now: '2026-01-02T03:04:05.006Z' });
  close();
});

const from = (memberId: bigint, more: object = {}): Record<string, string> => ({
  ...peerIdentityHeaders({ ...localIdentity, memberId }),
  ...more,
});

let received: Message[];
let refused: RaftMessageRejection | undefined;
let remotes: unknown[][];
let streams: unknown[][];
let port: PeerPort;

beforeEach(() => {
  [received, refused, remotes, streams] = [[], undefined, [], []];
  port = new PeerPort(
    { cluster: { isRemoved: (id: bigint) => id === 3n, isDurablyRemoved: (id: bigint) => id === 3n } },
    {
      knows: (id: bigint) => id === 2n,
      addRemote: (...args: unknown[]) => remotes.push(args),
      receive: (m: Message) => (received.push(m), refused),
      attach: (...args: unknown[]) => streams.push(['attach', ...args.slice(0, 2)]),
      detach: (...args: unknown[]) => streams.push(['detach', ...args.slice(0, 2)]),
    },
  );
});

describe('POST /raft', () => {
  const message = MessageCodec.encode({ ...newRaftMessage(MessageType.MsgHeartbeat, 1n), from: 2n });

  it('accepts a message from a member of this cluster', () => {
    expect(port.request('POST', '/raft', from(2n), message)).toMatchObject({
      status: 204,
      headers: { 'X-Etcd-Cluster-Id': '9c' },
      text: '',
    });
    expect(received).toMatchObject([{ from: 2n, type: MessageType.MsgHeartbeat }]);
  });

  it.each<[RaftMessageRejection, number, string]>([
    [raftNotRunningMessage, 500, 'error processing raft message\n'],
    [removedSenderMessage, 403, `{"message":"${removedSenderMessage}"}`],
    [wrongReceiverMessage, 403, `{"message":"${wrongReceiverMessage}"}`],
  ])('maps the transport rejection "%s" to status %i', (why, status, text) => {
    refused = why;
    const answer = port.request('POST', '/raft', from(2n), message);
    expect([answer.status, answer.text.trim()]).toEqual([status, text.trim()]);
  });

  it('responds with 204, not 403, to a message relayed for a removed member', () => {
    refused = removedSenderMessage;
    const passedOn = MessageCodec.encode({ ...newRaftMessage(MessageType.MsgReadIndex, 1n), from: 3n });
    expect(port.request('POST', '/raft', from(2n), passedOn)).toMatchObject({ status: 204, text: '' });
  });

  it('rejects a wrong cluster ID, a wrong method and a malformed body', () => {
    expect(port.request('POST', '/raft', from(2n, { 'X-Etcd-Cluster-ID': '9d' }), message).status).toBe(412);
    expect(port.request('GET', '/raft', from(2n), message)).toMatchObject({ status: 405, headers: { allow: 'POST' } });
    expect(port.request('POST', '/raft', from(2n), 'x')).toMatchObject({
      status: 400,
      text: 'error unmarshalling raft message\n',
    });
    const cutOff = port.request('POST', '/raft', from(2n));
    cutOff.request.onAbort?.();
    expect([cutOff.status, received]).toEqual([0, []]);
  });
});

describe('X-PeerURLs header', () => {
  const announce = (id: bigint, urls: string): unknown[][] => {
    remotes = [];
    port.request('POST', '/raft', from(id, { 'X-PeerURLs': urls }), '');
    return remotes;
  };

  it('registers an unknown sender at the URLs it announces', () => {
    expect(announce(4n, 'http://d:1,unixs:///d')).toEqual([[4n, ['http://d:1', 'unixs:///d']]]);
  });

  it('is ignored for removed or known members and for invalid URLs', () => {
    expect([
      announce(3n, 'http://c:1'),
      announce(2n, 'http://b:1'),
      announce(4n, ''),
      announce(4n, 'http://d:1,ftp://d'),
    ]).toEqual([[], [], [], []]);
  });
});

describe('GET /raft/stream', () => {
  const open = (path: string, headers: object = {}): ReturnType<PeerPort['request']> =>
    port.request('GET', path, from(2n, { 'X-Raft-To': '1', ...headers }));

  it.each(['message', 'msgapp'])('keeps a %s stream attached until the peer disconnects', (kind) => {
    const stream = open(`/raft/stream/${kind}/2`);
    expect(stream).toMatchObject({
      status: 200,
      headers: { 'X-Server-Version': '3.7.1', 'X-Etcd-Cluster-Id': '9c' },
      ended: false,
    });
    stream.request.onAbort?.();
    expect(streams).toEqual([
      ['attach', 2n, kind],
      ['detach', 2n, kind],
    ]);
  });

  it.each([
    ['/raft/stream/other/2', {}, 404, 'invalid path'],
    ['/raft/stream/message/x', {}, 404, 'invalid from'],
    ['/raft/stream/message/3', {}, 410, 'removed member'],
    ['/raft/stream/message/4', {}, 404, 'error sender not found'],
    ['/raft/stream/message/2', { 'X-Raft-To': '5' }, 412, 'to field mismatch'],
    ['/raft/stream/message/2', { 'X-Etcd-Cluster-ID': '5' }, 412, 'cluster ID mismatch'],
  ])('rejects %s with headers %j with status %i', (path, headers, status, text) => {
    expect(open(path, headers)).toMatchObject({ status, text: `${text}\n` });
    expect(streams).toEqual([]);
  });
});

describe('POST /raft/snapshot', () => {
  const encoded = MessageCodec.encode({
    ...newRaftMessage(MessageType.MsgSnap, 1n),
    snapshot: { data: new Uint8Array(0), metadata: { index: 42, term: 2, confState: undefined } },
  });
  const head = Buffer.alloc(8);
  head.writeBigUInt64BE(BigInt(encoded.length));
  const begin = (): ReturnType<PeerPort['request']> => {
    const exchange = port.request('POST', '/raft/snapshot', from(2n));
    exchange.request.onData?.(Buffer.concat([head, encoded, Buffer.from('database')]));
    return exchange;
  };
  const settle = (): void => {
    while (port.clock.step());
  };

  it('delivers the message to raft only after the database is saved', () => {
    const sending = begin();
    sending.request.onEnd?.();
    expect([sending.status, received]).toEqual([0, []]);
    settle();
    expect([sending.status, received.length, port.disk.list('snap')]).toEqual([204, 1, ['42.snap.db']]);
  });

  it('accepts at most four concurrent transfers', () => {
    const sendings = Array.from({ length: 4 }, begin);
    const refused = port.request('POST', '/raft/snapshot', from(2n));
    expect(refused.status).toBe(500);
    // The rejected request's body is read and discarded, so that the sender receives the response.
    expect(refused.request.onData).toBeDefined();
    sendings[0]?.request.onAbort?.();
    expect([begin().status, begin().status]).toEqual([0, 500]);
    settle();
  });

  it.each<[string, (exchange: ReturnType<PeerPort['request']>) => unknown, number, string]>([
    ['that ends early', (e) => e.request.onEnd?.(), 400, 'failed to decode raft message (unexpected EOF)'],
    [
      'that does not fit on the disk',
      (e) => (
        (port.disk.fault = (op) => (op === 'open' ? 'ENOSPC' : undefined)),
        e.request.onData?.(Buffer.concat([head, encoded]))
      ),
      500,
      'failed to save KV snapshot (open snap/tmp-snapshot-7: ENOSPC)',
    ],
  ])('rejects a snapshot %s', (_, go, status, text) => {
    const exchange = port.request('POST', '/raft/snapshot', from(2n));
    go(exchange);
    settle();
    expect(exchange).toMatchObject({ status, text: `${text}\n` });
    expect(received).toEqual([]);
  });
});

it('peer routes respond with 404 to unknown paths', () => {
  for (const path of ['/', '/raft/', '/members/promote', '/keys']) expect(port.request('GET', path).status).toBe(404);
  expect(port.request('GET', '/raft/probing?x=1').status).toBe(200);
});
