// Tests that a leader sends a snapshot by copying its store files if the receiver supports that, and otherwise record
// by record.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { HttpTransport } from '../../../../src/server/peer/transport.ts';
import { Leader, snapshotOf } from '../../../unit/server/peer/store-delivery.ts';
import { until } from '../../../support/wait.mjs';

const [self, other] = [1n, 2n];
const nothing = '{"format":1,"isBusy":false,"files":{}}';
let server: Server;
let answer: (request: IncomingMessage, response: ServerResponse, body: Buffer) => void;
let asked: string[];
let events: string[];
let transport: HttpTransport;
let leader: Leader;
/** A real clock whose timers the tests can shorten. */
const clock = new RealClock();
const after = clock.after.bind(clock);

beforeEach(async () => {
  [asked, events, leader] = [[], [], new Leader()];
  clock.after = (ms, fn) => after(ms / 1000, fn);
  server = createServer((request, response) => {
    if (request.url?.startsWith('/raft/stream/') === true) return;
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('error', () => undefined);
    request.on('end', () => {
      asked.push(`${request.method} ${request.url}`);
      answer(request, response, Buffer.concat(parts));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  transport = new HttpTransport({
    own: { memberId: self, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    clock,
    log: silentLog,
    metrics: new PeerMetrics(new MetricsRegistry()),
    dialMs: 60_000,
    readTimeoutMs: 60_000,
    writeTimeoutMs: 60_000,
    requestTimeoutMs: 60_000,
    storeThread: () => leader.disk.thread(),
  });
  transport.bind({
    step: () => undefined,
    reportUnreachable: () => undefined,
    reportSnapshot: (_id, ok) => events.push(ok ? 'arrived' : 'failed'),
    isRemoved: () => false,
    removed: () => undefined,
    reportCorruptRow: () => undefined,
  });
  transport.addPeer(other, [`http://127.0.0.1:${(server.address() as AddressInfo).port}`]);
});
afterEach(() => {
  transport.stop();
  server.closeAllConnections();
  server.close();
});

/** Sends the store's files. Waits until raft gets the result, or the transport falls back to sending records. */
async function send(): Promise<string | undefined> {
  const known = events.length;
  transport.sendStore(other, {
    files: async () => {
      const files = await leader.files();
      const release = files.release.bind(files);
      files.release = () => (events.push('released'), release());
      return { message: snapshotOf(files.consistentIndex), files };
    },
    asRows: () => events.push('as rows'),
  });
  await until('an outcome', () => {
    // Run the pending jobs of the leader's disk threads.
    while (leader.clock.step(0));
    return events.slice(known).some((e) => e !== 'released');
  });
  return events.slice(known).join(', ');
}

/** Builds a fake member that answers the initial GET with `text`, and the upload with `status` and the body `taken`. */
const member =
  (text: string, status: number, taken: string) =>
  ({ method }: IncomingMessage, response: ServerResponse): void =>
    void (method === 'GET' ? response.end(text) : response.writeHead(status).end(taken));

it('HttpTransport sends a snapshot as store files to a member that supports them', async () => {
  const bodies: number[] = [];
  answer = (request, response, body) => {
    if (request.method === 'POST') bodies.push(body.length);
    member(nothing, 200, '\n\n\ntaken\n')(request, response);
  };
  expect(await send()).toBe('released, arrived');
  expect(asked).toEqual(['GET /members/store', 'POST /members/store']);
  expect(bodies[0]).toBeGreaterThan(50_000);
});

it.each<[string, (request: IncomingMessage, response: ServerResponse) => void]>([
  ['an etcd or an older release', (_, response) => void response.writeHead(404).end('404 page not found\n')],
  ['a release with an older format', (_, response) => void response.end('{"format":0,"files":{}}')],
  ['a peer with an unexpected response', (_, response) => void response.end('<html>')],
])('HttpTransport falls back to a row-based snapshot for %s', async (_, how) => {
  answer = how;
  expect(await send()).toBe('as rows');
  expect(asked).toEqual(['GET /members/store']);
});

it('HttpTransport falls back to a row-based snapshot once after store files are rejected', async () => {
  answer = member(nothing, 200, '\nrow 7.0 with a wrong checksum\n');
  expect(await send()).toBe('released, failed');
  expect(await send()).toBe('as rows');
  answer = member(nothing, 200, 'taken\n');
  expect(await send()).toBe('released, arrived');
});

it.each(['.pages', '.seg'])(
  'HttpTransport falls back to a row-based snapshot after a read error in a %s file',
  async (end) => {
    answer = member('{"format":1,"index":5,"files":{}}', 200, 'taken\n');
    const thread = leader.disk.thread.bind(leader.disk);
    leader.disk.thread = () => {
      const made = thread();
      const submit = made.submit.bind(made);
      made.submit = (ops, done) => {
        const path = ops.flatMap((op) => (op.kind === 'read' ? [op.file.path] : [])).find((read) => read.endsWith(end));
        if (path === undefined) submit(ops, done);
        else done(new DiskError({ code: 'EIO', op: 'read', path }), 0);
      };
      return made;
    };
    expect(await send()).toBe('released, failed');
    expect(await send()).toBe('as rows');
    leader.disk.thread = thread;
    expect(await send()).toBe('released, arrived');
  },
);

it.each([
  [507, 'no room'],
  [503, 'another store is being received'],
])('HttpTransport retries with store files after the temporary HTTP error %i', async (status, text) => {
  answer = member(nothing, status, text);
  expect(await send()).toBe('released, failed');
  expect(await send()).toBe('released, failed');
});

it('HttpTransport fails a snapshot without uploading if the member is busy or disconnects', async () => {
  answer = member('{"format":1,"isBusy":true,"files":{}}', 200, '');
  expect(await send()).toBe('failed');
  answer = (request) => void request.socket.destroy();
  expect(await send()).toBe('failed');
  expect(asked.filter((a) => a.startsWith('POST'))).toEqual([]);
});
