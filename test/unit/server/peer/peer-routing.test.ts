// Tests whether a message goes to a peer by stream or by POST, and that stopping closes all connections.
import { EventEmitter } from 'node:events';
import { beforeEach, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { createPeerStreamDecoder } from '../../../../src/server/peer/framing.ts';
import type { PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { Peer, type PeerOptions, SendOnlyPeer } from '../../../../src/server/peer/peer.ts';
import type { PeerStreamKind } from '../../../../src/server/peer/stream-writer.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

class Stream {
  readonly kind: PeerStreamKind;
  readonly got: number[] = [];
  bufferedBytes = 0;
  beats = 0;
  aborted = false;
  readonly #decoder;

  constructor(kind: PeerStreamKind) {
    this.kind = kind;
    this.#decoder = createPeerStreamDecoder(kind, { local: 2n, remote: 1n });
  }
  write(bytes: Uint8Array): boolean {
    const before = this.got.length;
    this.#decoder.push(bytes, (m) => this.got.push(m.index));
    if (this.got.length === before) this.beats++;
    return true;
  }
  abort(): void {
    this.aborted = true;
  }
}

let clock: FakeClock;
let posts: { readonly path: string; cancelled: boolean; done: (error: Error | undefined, answer: unknown) => void }[];
/** The health probes sent to the peer, recorded in the same form as `posts`. */
let probes: typeof posts;
let dials: { readonly path: string; destroyed: boolean; readonly request: EventEmitter }[];
let closed: number;
let unreachable: bigint[];
let received: unknown[][];
let options: PeerOptions;

beforeEach(() => {
  clock = new FakeClock();
  [posts, probes, dials, closed, unreachable, received] = [[], [], [], 0, [], []];
  const client = {
    url: 'http://b:1',
    urls: ['http://b:1'],
    request: ({ path }: { path: string }, done: (typeof posts)[0]['done']) => {
      const post = { path, cancelled: false, done };
      (path === '/raft/probing' ? probes : posts).push(post);
      return { cancel: () => (post.cancelled = true) };
    },
    open: (_url: string, { path }: { path: string }) => {
      const request = new EventEmitter();
      const dial = { path, destroyed: false, request };
      dials.push(dial);
      return Object.assign(request, { destroy: () => (dial.destroyed = true), end: () => undefined });
    },
    failed: () => undefined,
    close: () => closed++,
  };
  options = {
    id: 2n,
    own: { memberId: 1n, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    client: client as unknown as PeerClient,
    clock,
    log: silentLog,
    metrics: new PeerMetrics(new MetricsRegistry()),
    readTimeoutMs: 5000,
    writeTimeoutMs: 5000,
    receive: (m, from) => received.push([m.index, from]),
    unreachable: (id) => unreachable.push(id),
    onRemoved: () => undefined,
  };
});

const append = (index: number): Message => ({
  ...newRaftMessage(MessageType.MsgApp, 2n),
  from: 1n,
  term: 3,
  logTerm: 3,
  index,
});
const vote = (index: number): Message => ({ ...newRaftMessage(MessageType.MsgVote, 2n), from: 1n, index });
const attach = (peer: Peer, kind: PeerStreamKind): Stream => {
  const stream = new Stream(kind);
  peer.attach(kind, stream as unknown as HttpResponse);
  return stream;
};

it('Peer sends appends on msgapp, other messages on the message stream, or falls back to POST', () => {
  const peer = new Peer(options);
  const send = (...messages: Message[]): void => {
    for (const m of messages) peer.send(m);
    peer.flush();
  };
  send(append(1), vote(2));
  expect(posts.map((p) => p.path)).toEqual(['/raft', '/raft']);
  const message = attach(peer, 'message');
  send(append(3), vote(4));
  const msgapp = attach(peer, 'msgapp');
  send(append(5), vote(6));
  expect([posts.length, message.got, msgapp.got]).toEqual([2, [3, 4, 6], [5]]);
  // Each stream also sent a heartbeat when it was attached, so the count is two.
  peer.heartbeat();
  expect([message.beats, msgapp.beats, unreachable]).toEqual([2, 2, []]);
  peer.stop();
});

it('Peer drops a message and reports the peer unreachable when the send buffer is full', () => {
  const peer = new Peer(options);
  const message = attach(peer, 'message');
  message.bufferedBytes = 2 ** 30;
  peer.send(vote(1));
  expect([unreachable, posts.length]).toEqual([[2n], 0]);
  peer.stop();
});

it('Peer dials both streams and delivers received messages with the sender ID', () => {
  const peer = new Peer(options);
  expect(dials).toEqual([]);
  peer.start();
  expect(dials.map((d) => d.path)).toEqual(['/raft/stream/message/1', '/raft/stream/msgapp/1']);
  const response = Object.assign(new EventEmitter(), { statusCode: 200, headers: { 'x-server-version': '3.7.1' } });
  dials[1]?.request.emit('response', response);
  expect(peer.status.since).toBe(0);
  // These bytes encode a MsgApp with no entries and commit index 7. Its term and index are implied, and are 0 on a new
  // stream.
  response.emit('data', Buffer.from('0100000000000000000000000000000007', 'hex'));
  expect(received).toEqual([[0, 2n]]);
  response.emit('end');
  expect(peer.status.since).toBeUndefined();
  peer.stop();
});

it('Peer becomes active after a successful POST and unreachable after a failed one', () => {
  const peer = new Peer(options);
  peer.send(vote(1));
  peer.send(vote(2));
  clock.now = 70;
  posts[0]?.done(undefined, { status: 204, headers: {}, body: Buffer.alloc(0) });
  expect([peer.status.since, unreachable]).toEqual([70, []]);
  clock.now = 80;
  posts[1]?.done(new Error('away'), undefined);
  expect([peer.status.since, unreachable]).toEqual([undefined, [2n]]);
  peer.stop();
});

it('Peer.stop closes all streams, requests and connections, and is idempotent', () => {
  const peer = new Peer(options);
  peer.start();
  peer.send(vote(1));
  const streams = (['message', 'msgapp'] as const).map((kind) => attach(peer, kind));
  peer.stop();
  peer.stop();
  expect([dials.map((d) => d.destroyed), posts.map((p) => p.cancelled), streams.map((s) => s.aborted)]).toEqual([
    [true, true],
    [true],
    [true, true],
  ]);
  // Attaching the peer's first stream started a health probe, which `stop` cancels too.
  expect(probes.map((p) => p.cancelled)).toEqual([true]);
  expect([closed, unreachable, clock.step()]).toEqual([1, [], false]);
});

it('SendOnlyPeer sends only by POST and cancels pending requests when stopped', () => {
  const remote = new SendOnlyPeer(options);
  remote.send(append(1));
  remote.flush();
  expect([posts.map((p) => p.path), dials, clock.step()]).toEqual([['/raft'], [], false]);
  remote.send(vote(2));
  posts[1]?.done(new Error('away'), undefined);
  expect(unreachable).toEqual([2n]);
  remote.stop();
  expect([posts[0]?.cancelled, closed]).toEqual([true, 1]);
});

it('Peer sends a large forwarded proposal by POST, so that it does not delay heartbeats', () => {
  const peer = new Peer(options);
  const stream = new Stream('message');
  peer.attach('message', stream as unknown as HttpResponse);
  for (const bytes of [100, 500_000]) {
    const entries = [{ Type: 0, Term: 0, Index: 0, Data: new Uint8Array(bytes) }];
    peer.send({ ...newRaftMessage(MessageType.MsgProp, 2n), from: 1n, index: bytes, entries });
  }
  peer.flush();
  expect({ streamed: stream.got, posted: posts.length }).toEqual({ streamed: [100], posted: 1 });
});
