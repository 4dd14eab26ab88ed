// Tests what HttpTransport sends on streams, and that removing a peer or stopping closes all connections.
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
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';

const [self, other, third, stranger] = [1n, 2n, 3n, 4n];

/** A fake outgoing stream that records the type and index of the messages in each write. */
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
/** A peer that never responds, so that connections stay open until the transport closes them. */
let server: Server;
let urls: string[];
/** `paths` lists the requested paths. `posted` lists the recipient id of each raft message sent by POST. */
let paths: string[];
let posted: bigint[];
/** Paths of requests whose connection has ended. */
let ended: string[];
let transport: HttpTransport;

beforeEach(async () => {
  clock = new FakeClock();
  // Use new arrays for each test, so that a late close event is not recorded in the next test's arrays.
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

describe('HttpTransport streams', () => {
  it('are both dialled, and send a heartbeat every third of the link timeout', async () => {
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

  it('send a batch of messages in one write', () => {
    const stream = streamOf(other);
    transport.send([to(other, { type: MessageType.MsgVote }), to(other, { type: MessageType.MsgVoteResp, index: 6 })]);
    expect(stream.writes).toEqual([[], [`${MessageType.MsgVote} 5`, `${MessageType.MsgVoteResp} 6`]]);
  });

  it('mark the peer inactive when detached, and are aborted when it is removed', () => {
    const stream = streamOf(other);
    expect(transport.activeSince(other)).toBe(0);
    transport.detach(other, 'message', stream.asHttp);
    expect([transport.activeSince(other), stream.aborted]).toEqual([undefined, false]);
    transport.attach(other, 'message', stream.asHttp);
    transport.removePeer(other);
    expect(stream.aborted).toBe(true);
  });
});

describe('HttpTransport with two consecutive acknowledgements (MsgAppResp)', () => {
  it.each<[string, Partial<Message>, Partial<Message>, number]>([
    ['drops the first when the second has the same index', {}, {}, 1],
    ['drops the first when the second has a higher index', {}, { index: 6 }, 1],
    ['sends both when the second has a lower index', {}, { index: 4 }, 2],
    ['sends both when their terms differ', {}, { index: 6, term: 5 }, 2],
    ['sends both when the second is a rejection', {}, { index: 6, reject: true }, 2],
    ['sends both when the first is a rejection', { reject: true }, { index: 6 }, 2],
    ['sends both when the second has another message type', {}, { index: 6, type: MessageType.MsgHeartbeatResp }, 2],
    ['sends both when the first has another message type', { type: MessageType.MsgHeartbeatResp }, { index: 6 }, 2],
  ])('%s', (_, first, second, count) => {
    const stream = streamOf(other);
    transport.send([to(other, first), to(other, second)]);
    expect(stream.writes[1]).toHaveLength(count);
  });

  it('sends both when they are for different peers', () => {
    const streams = [other, third].map(streamOf);
    transport.send([to(other), to(third, { index: 6 })]);
    expect(streams.map((s) => s.writes[1]?.length)).toEqual([1, 1]);
  });
});

describe('HttpTransport with a POST in flight to a remote (non-peer)', () => {
  it.each<[string, () => void]>([
    ['is removed', () => transport.removePeer(stranger)],
    ['becomes a peer', () => transport.addPeer(stranger, urls)],
    [
      'is evicted by newer remotes',
      () => {
        for (let id = 100n; id < 116n; id++) transport.addRemote(id, urls);
      },
    ],
    ['is closed by stop()', () => transport.stop()],
  ])('aborts the request when the remote %s', async (_, change) => {
    transport.addRemote(stranger, urls);
    transport.send([to(stranger)]);
    await until('the post', () => posted.length === 1);
    expect(ended).toEqual([]);
    change();
    await until('its end', () => ended.includes('/raft'));
  });
});

describe('HttpTransport.addRemote', () => {
  it('accepts a remote again after it was removed or evicted', async () => {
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

  it('does not count a remote that became a peer towards the limit of 16', async () => {
    transport.addRemote(third, urls);
    transport.addRemote(stranger, urls);
    transport.addPeer(stranger, urls);
    for (let id = 100n; id < 115n; id++) transport.addRemote(id, urls);
    transport.send([to(third)]);
    await until('a post to the oldest', () => posted.length === 1);
  });

  it("ignores this member's own ID", async () => {
    transport.addRemote(self, urls);
    transport.addRemote(other, urls);
    transport.send([to(self), to(other)]);
    await until('the post', () => posted.includes(other));
    await new Promise((resolve) => setImmediate(resolve));
    expect(posted).toEqual([other]);
  });
});

it('HttpTransport fails lease and promotion requests to an unknown leader with "no leader"', () => {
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

it('HttpTransport.stop aborts streams and leaves no timer', () => {
  const stream = streamOf(other);
  transport.stop();
  expect([stream.aborted, clock.step()]).toEqual([true, false]);
});
