// Tests how HttpTransport tracks peers and sends them messages and snapshots, against a fake peer.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { errors } from '../../../../src/api/status.ts';
import { LeaseKeepAliveResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { HttpTransport } from '../../../../src/server/peer/transport.ts';
import type { BackendView } from '../../../../src/store/backend.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { until } from '../../../support/wait.mjs';

const [self, other, third, gone] = [1n, 2n, 3n, 5n];
let server: Server;
let urls: string[];
let answer: (request: IncomingMessage, response: ServerResponse) => void;
let streams: ServerResponse[];
let asked: string[];
let events: unknown[][];
let transport: HttpTransport;
/** The reason that the transport gave each time it marked a peer as inactive. */
let reasons: unknown[];

beforeEach(async () => {
  [asked, events, reasons, streams] = [[], [], [], []];
  answer = (_request, response) => void response.writeHead(204).end();
  server = createServer((request, response) => {
    const path = request.url ?? '';
    // Leave stream requests unanswered, so that messages use POST unless a test opens the streams.
    if (path.startsWith('/raft/stream/')) return void streams.push(response);
    request.resume();
    request.on('end', () => {
      asked.push(path);
      answer(request, response);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  transport = new HttpTransport({
    own: { memberId: self, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    clock: new RealClock(),
    log: {
      ...silentLog,
      warn: (message, fields) => void (message.startsWith('peer became inactive') && reasons.push(fields?.['error'])),
    },
    metrics: new PeerMetrics(new MetricsRegistry()),
    dialMs: 60_000,
    readTimeoutMs: 60_000,
    writeTimeoutMs: 60_000,
    requestTimeoutMs: 60_000,
  });
  transport.bind({
    step: () => undefined,
    reportUnreachable: (id) => events.push(['unreachable', id]),
    reportSnapshot: (id, ok) => events.push(['snapshot', id, ok]),
    isRemoved: (id) => id === gone,
    removed: () => events.push(['removed']),
    reportCorruptRow: () => undefined,
  });
  transport.addPeer(other, urls);
});
afterEach(() => {
  transport.stop();
  server.closeAllConnections();
  server.close();
});

it('HttpTransport marks a peer active again when stream data arrives after a failed POST', async () => {
  const posts: ServerResponse[] = [];
  answer = (request, response) => void (request.url === '/raft' && posts.push(response));
  transport.send([{ ...newRaftMessage(MessageType.MsgHeartbeat, other), from: self }]);
  await until('the requests', () => posts.length === 1 && streams.length === 2);
  const outgoing = { bufferedBytes: 0, write: () => true, abort() {}, end() {} } as unknown as HttpResponse;
  for (const kind of ['message', 'msgapp'] as const) transport.attach(other, kind, outgoing);
  for (const stream of streams) stream.writeHead(200, { 'x-server-version': '3.7.1' }).flushHeaders();
  await until('the streams', () => transport.linkWith(other).reaches);
  posts[0]!.writeHead(500).end();
  await until('the failure', () => transport.activeSince(other) === undefined);
  // Send only the first byte of a heartbeat.
  streams[0]!.write(Buffer.of(0));
  await expect.poll(() => transport.activeSince(other), { timeout: 10_000 }).toBeDefined();
});

describe('HttpTransport.sendSnapshot', () => {
  const message = { ...newRaftMessage(MessageType.MsgSnap, other), from: self };
  let released: number;
  /** Returns a view of an empty store. */
  const view = (): BackendView =>
    ({
      rows: () => ({ next: () => undefined, close: () => undefined }),
      entries: () => [],
      release: () => released++,
    }) as unknown as BackendView;
  beforeEach(() => {
    released = 0;
  });
  const told = (): unknown[][] => events.filter(([what]) => what !== 'unreachable');

  it('sends the snapshot and reports success to raft', async () => {
    transport.sendSnapshot(message, view());
    await until('the report', () => told().length > 0);
    expect([events, asked, released]).toEqual([[['snapshot', other, true]], ['/raft/snapshot'], 1]);
    expect(transport.activeSince(other)).toBeDefined();
  });

  it.each([
    [403, 'the member was removed: removed member', true],
    [403, 'another member', false],
    [500, 'removed member', false],
  ])(
    'reports failure on the response %i "%s" (treated as this member\'s removal: %s)',
    async (status, text, removed) => {
      answer = (_request, response) => void response.writeHead(status).end(text);
      transport.sendSnapshot(message, view());
      await until('the report', () => events.some(([what]) => what === 'snapshot'));
      expect(events).toEqual([...(removed ? [['removed']] : []), ['unreachable', other], ['snapshot', other, false]]);
      expect([released, transport.activeSince(other)]).toEqual([1, undefined]);
    },
  );

  it('runs at most 16 transfers at once and aborts them all on stop', async () => {
    let waiting = 0;
    answer = (request) => {
      if (request.url === '/raft/snapshot') waiting++;
    };
    for (let i = 0; i < 16; i++) transport.sendSnapshot(message, view());
    await until('all to wait for their answer', () => waiting === 16);
    // Each store view is released as soon as its data is sent, before the response arrives.
    expect([released, events]).toEqual([16, []]);
    transport.sendSnapshot(message, view());
    expect(released).toBe(17);
    await until('the report', () => events.length > 0);
    expect(events).toEqual([['snapshot', other, false]]);
    transport.stop();
    expect(told()).toHaveLength(17);
    transport.sendSnapshot(message, view());
    expect(released).toBe(18);
    await until('its report', () => told().length === 18);
  });

  it('marks an active peer inactive, with the reason, when a transfer fails', async () => {
    transport.sendSnapshot(message, view());
    await until('the report', () => told().length === 1);
    answer = (_request, response) => void response.writeHead(500).end('no room\n');
    transport.sendSnapshot(message, view());
    await until('the next report', () => told().length === 2);
    expect(reasons).toEqual(['failed to post (500 no room)']);
  });

  it('frees the concurrency slot of a failed transfer', async () => {
    answer = (_request, response) => void response.writeHead(500).end();
    for (let i = 1; i <= 17; i++) {
      transport.sendSnapshot(message, view());
      await until('the report', () => told().length === i);
    }
    expect(asked).toHaveLength(17);
  });
});

describe('HttpTransport peer queries', () => {
  it('collect versions and hashes from every peer', async () => {
    transport.addPeer(third, urls);
    answer = (request, response) => {
      const text =
        request.url === '/version'
          ? '{"etcdserver":"3.7.1","etcdcluster":"3.7.0"}'
          : '{"header":{"revision":9},"hash":5}';
      const isFirst = asked.length === 1;
      response.writeHead(isFirst ? 500 : 200).end(text);
    };
    const versions = await new Promise<ReadonlyMap<bigint, unknown>>((resolve) => transport.versions(resolve));
    expect([...versions.keys()].sort()).toEqual([other, third]);
    expect([...versions.values()].filter((v) => v !== undefined)).toEqual([{ server: '3.7.1', cluster: '3.7.0' }]);
    const hashes = await new Promise<ReadonlyMap<bigint, unknown>>((resolve) => transport.hashes(7, resolve));
    expect([...hashes.values()]).toEqual(Array(2).fill({ hash: 5, revision: 9, compactRevision: 0, hashRevision: 0 }));
  });

  it('ask peers for their latest revision one at a time', async () => {
    transport.addPeer(third, urls);
    for (const id of [other, third]) transport.send([{ ...newRaftMessage(MessageType.MsgVote, id), from: self }]);
    await until('the connections', () => [other, third].every((id) => transport.activeSince(id) !== undefined));
    asked.length = 0;
    const reading: ServerResponse[] = [];
    answer = (request, response) =>
      void (request.url === '/members/hashkv' ? reading.push(response) : response.writeHead(404).end());
    const found = new Promise<ReadonlyMap<bigint, unknown>>((resolve) => transport.revisions(() => 5, resolve));
    for (let i = 1; i <= 2; i++) {
      await until('an etcd to read', () => reading.length === i);
      expect(asked).toHaveLength(2 * i);
      reading[i - 1]?.end(`{"header":{"revision":${i + 6}}}`);
    }
    expect([...(await found)]).toEqual([
      [other, 7],
      [third, 8],
    ]);
  });

  it('forward lease and promotion requests to the leader', async () => {
    answer = (request, response) => {
      if (request.url === '/leases') response.end(LeaseKeepAliveResponse.encode({ ID: 7n, TTL: 60 }));
      else response.writeHead(404).end();
    };
    expect(await new Promise((resolve) => transport.renewLease(other, 7n, (...got) => resolve(got)))).toEqual([
      undefined,
      60,
    ]);
    expect(
      await new Promise((resolve) => transport.leaseTimeToLive(other, 7n, true, (...got) => resolve(got))),
    ).toEqual([undefined, { ttl: -1, grantedTtl: 0, keys: [] }]);
    expect(await new Promise((resolve) => transport.promoteMember(other, 5n, (error) => resolve(error)))).toBe(
      errors.memberNotFound,
    );
    expect(asked).toEqual(['/leases', '/leases/internal', '/members/promote/5']);
  });
});

describe('HttpTransport', () => {
  const send = (to: bigint): void => transport.send([{ ...newRaftMessage(MessageType.MsgVote, to), from: self }]);

  it("sends to a peer's new URL after it changes", async () => {
    transport.addPeer(third, [`http://${unreachableEndpoint}`]);
    send(third);
    await until('the failure', () => events.some(([, id]) => id === third));
    transport.addPeer(third, urls);
    send(third);
    await until('the message and a probe', () => asked.length >= 2);
    expect(new Set(asked)).toEqual(new Set(['/raft', '/raft/probing']));
    // Updating an unknown peer does not add it.
    transport.updatePeer(77n, urls);
    expect(transport.knows(77n)).toBe(false);
  });

  it('ignores addPeer for a forcibly removed member', () => {
    transport.addPeer(gone, urls);
    expect(transport.knows(gone)).toBe(false);
  });

  it('sends nothing to a removed peer, or to any peer after stop', async () => {
    transport.addPeer(third, urls);
    send(third);
    await until('the message and its answer', () => asked.length === 1 && transport.activeSince(third) !== undefined);
    transport.removePeer(third);
    transport.removePeer(third);
    send(third);
    send(other);
    await until('the next message', () => asked.length === 2);
    expect([transport.activeSince(third), reasons]).toEqual([undefined, ['failed to reach (the member was removed)']]);
    transport.stop();
    send(other);
    transport.addPeer(third, urls);
    transport.addRemote(4n, urls);
    send(third);
    send(4n);
    expect([transport.knows(third), asked.length]).toEqual([false, 2]);
  });
});
