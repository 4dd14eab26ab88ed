// Tests HttpTransport's merging of acknowledgements, and its handling of removed members and misaddressed messages.
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { errors } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MetricsRegistry } from '../../../../src/base/metrics.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { type Message, MessageType } from '../../../../src/raft/types.ts';
import { PeerMetrics } from '../../../../src/server/peer/peer-metrics.ts';
import { HttpTransport, wrongReceiverMessage, removedSenderMessage } from '../../../../src/server/peer/transport.ts';
import type { BackendView } from '../../../../src/store/backend.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';
import { until } from '../../../support/wait.mjs';

const [self, other, gone] = [1n, 2n, 3n];
let server: Server;
let transport: HttpTransport;
/** The type, index and reject flag of each message that the peer received. */
let got: string[];
let stepped: Message[];
/** The snapshot results that were reported to raft. */
let reported: unknown[][];

beforeEach(async () => {
  [got, stepped, reported] = [[], [], []];
  server = createServer((request, response) => {
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('end', () => {
      const m = MessageCodec.decode(Buffer.concat(parts));
      got.push(`${m.type} ${m.index}${m.reject ? ' rejected' : ''}`);
      response.writeHead(204).end();
    });
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  transport = new HttpTransport({
    own: { memberId: self, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    clock: new RealClock(),
    log: silentLog,
    metrics: new PeerMetrics(new MetricsRegistry()),
    dialMs: 5000,
    readTimeoutMs: 5000,
    writeTimeoutMs: 5000,
    requestTimeoutMs: 5000,
  });
  transport.bind({
    step: (m) => stepped.push(m),
    reportUnreachable: () => undefined,
    reportSnapshot: (...args) => reported.push(args),
    isRemoved: (id) => id === gone,
    removed: () => undefined,
    reportCorruptRow: () => undefined,
  });
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  for (const id of [other, gone]) transport.addRemote(id, urls);
});
afterEach(() => {
  transport.stop();
  server.closeAllConnections();
  server.close();
});

const message = (type: MessageType, to: bigint, more: Partial<Message>): Message => ({
  ...newRaftMessage(type, to),
  from: self,
  term: 4,
  ...more,
});
const { MsgAppResp, MsgHeartbeatResp } = MessageType;

it('HttpTransport merges consecutive acknowledgements in a batch but sends every rejection', async () => {
  transport.send([
    message(MsgAppResp, other, { index: 5 }),
    message(MsgAppResp, other, { index: 6 }),
    message(MsgAppResp, other, { index: 7, reject: true }),
    message(MsgAppResp, other, { index: 8 }),
    message(MsgAppResp, other, { index: 9, term: 5 }),
    message(MsgHeartbeatResp, other, { index: 10 }),
    message(MsgHeartbeatResp, other, { index: 11 }),
    message(MsgAppResp, gone, { index: 12 }),
    message(MsgAppResp, 77n, { index: 13 }),
    message(MsgAppResp, other, { index: 14 }),
  ]);
  const expected = ['6', '7 rejected', '8', '9', '14'].map((t) => `${MsgAppResp} ${t}`);
  expected.push(`${MsgHeartbeatResp} 10`, `${MsgHeartbeatResp} 11`);
  // POST requests run concurrently, so they may arrive in any order.
  await until(() => got.length >= expected.length);
  expect(got.sort()).toEqual(expected.sort());
});

it('HttpTransport.receive rejects messages from removed members, for others, or after stop', () => {
  const from = (id: bigint, to: bigint): Message => ({ ...message(MsgAppResp, to, {}), from: id });
  expect(transport.receive(from(other, self))).toBeUndefined();
  expect(transport.receive(from(gone, self))).toBe(removedSenderMessage);
  expect(transport.receive(from(other, 5n))).toBe(wrongReceiverMessage);
  expect(stepped.length).toBe(1);
  transport.stop();
  expect(transport.receive(from(other, self))).toBe('raft is not running');
});

describe('HttpTransport membership', () => {
  const urls = [`http://${unreachableEndpoint}`];

  it('knows a member only between addPeer and removePeer, and never itself', () => {
    expect(transport.knows(other)).toBe(false);
    transport.addPeer(other, urls);
    transport.addPeer(self, urls);
    expect([transport.knows(other), transport.knows(self), transport.activeSince(other)]).toEqual([
      true,
      false,
      undefined,
    ]);
    transport.removePeer(other);
    expect(transport.knows(other)).toBe(false);
    transport.stop();
    transport.addPeer(other, urls);
    expect(transport.knows(other)).toBe(false);
  });

  it('keeps at most 16 non-peer remotes and evicts the oldest', async () => {
    const { port } = server.address() as AddressInfo;
    const here = [`http://127.0.0.1:${port}`];
    // The transport already has two remotes, so 14 more reach the limit of 16.
    for (let id = 10n; id < 24n; id++) transport.addRemote(id, here);
    const send = (to: bigint, index: number): void => transport.send([message(MsgHeartbeatResp, to, { index })]);
    send(other, 1);
    await until(() => got.length === 1);
    transport.addRemote(24n, here);
    // Adding a remote that is already known must not evict another remote.
    transport.addRemote(24n, here);
    send(other, 2);
    send(10n, 3);
    await until(() => got.length === 2);
    expect(got.map((line) => line.split(' ')[1])).toEqual(['1', '3']);
  });
});

describe('HttpTransport without a matching peer', () => {
  it("releases a snapshot's view and reports the failure asynchronously", async () => {
    let released = 0;
    const view = { release: () => released++ } as unknown as BackendView;
    transport.sendSnapshot(message(MessageType.MsgSnap, 77n, {}), view);
    expect([released, reported]).toEqual([1, []]);
    await until(() => reported.length > 0);
    expect(reported).toEqual([[77n, false]]);
  });

  it('fails lease and promotion requests asynchronously with "no leader"', async () => {
    const answers: unknown[] = [];
    transport.renewLease(77n, 1n, (error) => answers.push(error));
    transport.leaseTimeToLive(77n, 1n, true, (error) => answers.push(error));
    transport.promoteMember(77n, 1n, (error) => answers.push(error));
    expect(answers).toEqual([]);
    await until(() => answers.length === 3);
    expect(answers).toEqual([errors.noLeader, errors.noLeader, errors.noLeader]);
  });

  it('returns empty version and hash results immediately', () => {
    const answers: unknown[] = [];
    transport.versions((versions) => answers.push(versions));
    transport.hashes(1, (hashes) => answers.push(hashes));
    expect(answers).toEqual([new Map(), new Map()]);
  });
});
