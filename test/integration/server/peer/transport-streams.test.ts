// What the transport sends on streams, and that a removal or a stop leaves nothing open.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { errors } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { createPeerStreamDecoder } from '../../../../src/server/peer/framing.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { HttpTransport } from '../../../../src/server/peer/transport.ts';
import type { HttpResponse } from '../../../../src/wire/http.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';

const [self, other, third, stranger] = [1n, 2n, 3n, 4n];

/** A stream that a peer has asked for: what each write to it has, messages by type and index. */
class Stream {
  bufferedBytes = 0;
  aborted = false;
  readonly writes: string[][] = [];
  readonly #decoder = createPeerStreamDecoder('message', { local: other, remote: self });

  write(bytes: Uint8Array): boolean {
    const found: string[] = [];
    this.#decoder.push(bytes, (m) => found.push(`${m.type} ${m.index}`));
    this.writes.push(found);
    return true;
  }
  abort(): void {
    this.aborted = true;
  }
  get asHttp(): HttpResponse {
    return this as unknown as HttpResponse;
  }
}

let clock: FakeClock;
/** A peer port that answers nothing: what is open stays so until this side ends it. */
let server: Server;
let urls: string[];
/** Paths that were asked for, and receivers of messages that came by post. */
let paths: string[];
let posted: bigint[];
/** Paths of requests whose connection has ended. */
let ended: string[];
let transport: HttpTransport;

beforeEach(async () => {
  clock = new FakeClock();
  // What is cut after a test is heard of late, and is nothing of the next one.
  const [asked, got, over]: [string[], bigint[], string[]] = [[], [], []];
  [paths, posted, ended] = [asked, got, over];
  server = createServer((request) => {
    const path = request.url ?? '';
    asked.push(path);
    request.socket.once('close', () => over.push(path));
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('end', () => path === '/raft' && got.push(MessageCodec.decode(Buffer.concat(parts)).to));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  transport = new HttpTransport({
    own: { memberId: self, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    clock,
    log: silentLog,
    metrics: new PeerMetrics(new MetricsRegistry()),
    dialMs: 60_000,
    readTimeoutMs: 3000,
    writeTimeoutMs: 60_000,
    requestTimeoutMs: 60_000,
  });
  transport.bind({
    step: () => undefined,
    reportUnreachable: () => undefined,
    reportSnapshot: () => undefined,
    isRemoved: () => false,
    removed: () => undefined,
    reportCorruptRow: () => undefined,
  });
});
afterEach(() => {
  transport.stop();
  server.closeAllConnections();
  server.close();
});

const to = (id: bigint, more: Partial<Message> = {}): Message => ({
  ...newRaftMessage(MessageType.MsgAppResp, id),
  from: self,
  term: 4,
  index: 5,
  ...more,
});
const streamOf = (id: bigint): Stream => {
  const stream = new Stream();
  transport.addPeer(id, urls);
  transport.attach(id, 'message', stream.asHttp);
  return stream;
};

describe('a peer', () => {
  it('is asked for both streams, and hears every third of the time after which a link counts as dead', async () => {
    const stream = streamOf(other);
    await until('both questions and the probe', () => paths.length === 3);
    expect(paths.sort()).toEqual(['/raft/probing', '/raft/stream/message/1', '/raft/stream/msgapp/1']);
    const beats = [999, 1000, 1999, 2000].map((ms) => {
      while (clock.step(ms - clock.now));
      clock.now = ms;
      return stream.writes.length;
    });
    expect(beats).toEqual([1, 2, 2, 3]);
  });

  it('gets all of one turn in one write', () => {
    const stream = streamOf(other);
    transport.send([to(other, { type: MessageType.MsgVote }), to(other, { type: MessageType.MsgVoteResp, index: 6 })]);
    expect(stream.writes).toEqual([[], [`${MessageType.MsgVote} 5`, `${MessageType.MsgVoteResp} 6`]]);
  });

  it('whose stream ended is not active any more; one that was removed loses its streams', () => {
    const stream = streamOf(other);
    expect(transport.activeSince(other)).toBe(0);
    transport.detach(other, 'message', stream.asHttp);
    expect([transport.activeSince(other), stream.aborted]).toEqual([undefined, false]);
    transport.attach(other, 'message', stream.asHttp);
    transport.removePeer(other);
    expect(stream.aborted).toBe(true);
  });
});

describe('of two acknowledgements in a row the first is left out', () => {
  it.each<[string, Partial<Message>, Partial<Message>, number]>([
    ['when the second says as much', {}, {}, 1],
    ['when it says more', {}, { index: 6 }, 1],
    ['but not when it says less', {}, { index: 4 }, 2],
    ['nor when it is of another term', {}, { index: 6, term: 5 }, 2],
    ['nor when it rejects', {}, { index: 6, reject: true }, 2],
    ['nor when the first rejects', { reject: true }, { index: 6 }, 2],
    ['nor when it is something else', {}, { index: 6, type: MessageType.MsgHeartbeatResp }, 2],
    ['nor when the first is something else', { type: MessageType.MsgHeartbeatResp }, { index: 6 }, 2],
  ])('%s', (_, first, second, count) => {
    const stream = streamOf(other);
    transport.send([to(other, first), to(other, second)]);
    expect(stream.writes[1]).toHaveLength(count);
  });

  it('nor when it is for somebody else', () => {
    const streams = [other, third].map(streamOf);
    transport.send([to(other), to(third, { index: 6 })]);
    expect(streams.map((s) => s.writes[1]?.length)).toEqual([1, 1]);
  });
});

describe('what is on its way to a stranger', () => {
  it.each<[string, () => void]>([
    ['is removed', () => transport.removePeer(stranger)],
    ['is known by now', () => transport.addPeer(stranger, urls)],
    [
      'made place for others',
      () => {
        for (let id = 100n; id < 116n; id++) transport.addRemote(id, urls);
      },
    ],
    ['is there at the stop', () => transport.stop()],
  ])('ends when it %s', async (_, change) => {
    transport.addRemote(stranger, urls);
    transport.send([to(stranger)]);
    await until('the post', () => posted.length === 1);
    expect(ended).toEqual([]);
    change();
    await until('its end', () => ended.includes('/raft'));
  });
});

describe('a stranger', () => {
  it('that went may come again', async () => {
    transport.addRemote(stranger, urls);
    transport.removePeer(stranger);
    transport.addRemote(stranger, urls);
    transport.send([to(stranger)]);
    await until('the post', () => posted.length === 1);
    for (let id = 100n; id < 116n; id++) transport.addRemote(id, urls);
    transport.addRemote(stranger, urls);
    transport.send([to(stranger)]);
    await until('the next one', () => posted.length === 2);
  });

  it('that became a peer leaves its place to another', async () => {
    transport.addRemote(third, urls);
    transport.addRemote(stranger, urls);
    transport.addPeer(stranger, urls);
    for (let id = 100n; id < 115n; id++) transport.addRemote(id, urls);
    transport.send([to(third)]);
    await until('a post to the oldest', () => posted.length === 1);
  });

  it('is not this member itself', async () => {
    transport.addRemote(self, urls);
    transport.addRemote(other, urls);
    transport.send([to(self), to(other)]);
    await until('the post', () => posted.includes(other));
    await new Promise((resolve) => setImmediate(resolve));
    expect(posted).toEqual([other]);
  });
});

it('without a leader to ask nobody renews, finds or promotes anything', () => {
  const answers: unknown[][] = [];
  transport.renewLease(77n, 1n, (...answer) => answers.push(answer));
  transport.leaseTimeToLive(77n, 1n, true, (...answer) => answers.push(answer));
  transport.promoteMember(77n, 1n, (...answer) => answers.push(answer));
  clock.step(0);
  expect(answers).toEqual([
    [errors.noLeader, 0],
    [errors.noLeader, undefined],
    [errors.noLeader, undefined],
  ]);
});

it('a stop leaves no timer', () => {
  const stream = streamOf(other);
  transport.stop();
  expect([stream.aborted, clock.step()]).toEqual([true, false]);
});
