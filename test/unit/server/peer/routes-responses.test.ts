// Tests the status and body of each peer port response, which etcd members depend on.
import { describe, expect, it } from 'vitest';
import { LeaseInternalRequest } from '../../../../src/api/gen/leasepb.ts';
import { LeaseKeepAliveRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import { peerIdentityHeaders } from '../../../../src/server/peer/compatibility.ts';
import { raftNotRunningMessage, removedSenderMessage } from '../../../../src/server/peer/transport.ts';
import { localIdentity, PeerPort } from './peer-port.ts';

const peer = peerIdentityHeaders({ ...localIdentity, memberId: 2n });
const clusterId = { 'X-Etcd-Cluster-Id': '9c' };

it('GET /members returns the member list with the cluster ID header', () => {
  const members = [1n, 2n].map((id) => ({
    id,
    name: `m${id}`,
    peerUrls: [`http://h${id}:1`],
    clientUrls: [],
    isLearner: id === 2n,
  }));
  const answer = new PeerPort({ cluster: { members: () => members } }).request('GET', '/members');
  expect(answer).toMatchObject({
    status: 200,
    headers: { 'content-type': 'application/json', ...clusterId },
    ended: true,
  });
  expect(JSON.parse(answer.text)).toMatchObject([
    { id: 1, name: 'm1', peerURLs: ['http://h1:1'] },
    { id: 2, isLearner: true },
  ]);
});

it.each([
  ['/raft', 'POST'],
  ['/raft/snapshot', 'POST'],
  ['/raft/stream/message/2', 'GET'],
  ['/version', 'GET'],
  ['/members', 'GET'],
  ['/members/hashkv', 'GET'],
  ['/members/own-id', 'GET'],
  ['/members/row', 'GET'],
  ['/members/promote/2', 'POST'],
  ['/leases', 'POST'],
  ['/leases/internal', 'POST'],
  ['/downgrade/enabled', 'GET'],
])('peer route %s allows only %s', (path, allow) => {
  const answer = new PeerPort({}).request(allow === 'GET' ? 'POST' : 'GET', path, peer, '');
  expect(answer).toMatchObject({ status: 405, headers: { allow }, text: 'Method Not Allowed\n', ended: true });
});

describe('GET /members/hashkv', () => {
  const ask = (code: string | undefined, headers = {}, body = '{"revision":5}'): ReturnType<PeerPort['request']> => {
    const result = code === undefined ? { hash: 1, hashRevision: 5, compactRevision: 3, bare: false } : undefined;
    const hashByRev = (_rev: number, done: (error: unknown, result: unknown) => void): void =>
      done(code === undefined ? undefined : { code }, result);
    return new PeerPort({ kv: { currentRev: 9, hashByRev } }).request('GET', '/members/hashkv', headers, body);
  };

  it('returns JSON when the cluster ID header matches or is absent', () => {
    for (const headers of [{}, { 'X-Etcd-Cluster-ID': '' }, { 'X-Etcd-Cluster-ID': '9c' }])
      expect(ask(undefined, headers)).toMatchObject({
        status: 200,
        headers: { 'content-type': 'application/json', ...clusterId },
      });
  });

  it("rejects a compacted revision, another cluster's ID and a malformed body", () => {
    expect([ask('compacted').status, ask(undefined, { 'X-Etcd-Cluster-ID': '9d' }).status]).toEqual([400, 412]);
    for (const body of ['5', '[', 'x'.repeat(70_000)]) expect(ask(undefined, {}, body).status).toBe(400);
    const port = new PeerPort({ kv: {} });
    const cutOff = port.request('GET', '/members/hashkv');
    cutOff.request.onAbort?.();
    expect(cutOff.status).toBe(0);
  });
});

it.each<[Status, number, string]>([
  [errors.memberNotFound, 404, 'membership: ID not found\n'],
  [errors.memberNotLearner, 412, 'membership: can only promote a learner member\n'],
  [errors.learnerNotReady, 412, 'etcdserver: can only promote a learner member which is in sync with leader\n'],
  [errors.timeout, 408, `${errors.timeout.message}\n`],
  [errors.timeoutDueToConnectionLost, 408, `${errors.timeoutDueToConnectionLost.message}\n`],
  [errors.timeoutDueToLeaderFail, 408, `${errors.timeoutDueToLeaderFail.message}\n`],
  [errors.noLeader, 500, '{"message":"Internal Server Error"}'],
])('POST /members/promote maps the error $message to status %i', (error, status, text) => {
  const promoteMember = (_id: bigint, done: (error: Status) => void): void => done(error);
  const answer = new PeerPort({ promoteMember }).request('POST', '/members/promote/2');
  expect(answer).toMatchObject({ status, headers: clusterId });
  expect(answer.text.trim()).toBe(text.trim());
});

describe('peer lease routes', () => {
  const paths = [
    ['/leases', LeaseKeepAliveRequest.encode({ ID: 7n })],
    ['/leases/internal', LeaseInternalRequest.encode({ LeaseTimeToLiveRequest: { ID: 7n, keys: false } })],
  ] as const;
  const portWith = (error: Status | undefined, isLeader = true): PeerPort =>
    new PeerPort({
      isLeader,
      renewLease: (_id: bigint, done: (error: unknown, ttl: number) => void) => done(error, 60),
      leaseTimeToLive: (_id: bigint, _keys: boolean, done: (error: unknown, info: unknown) => void) =>
        done(error, error === undefined ? { ttl: 0, grantedTtl: 60, keys: [] } : undefined),
    });

  it.each(paths)('POST %s succeeds on the leader and maps failures to HTTP errors', (path, body) => {
    expect(portWith(undefined).request('POST', path, {}, body)).toMatchObject({
      status: 200,
      headers: { 'content-type': 'application/protobuf' },
    });
    expect(portWith(undefined, false).request('POST', path, {}, body)).toMatchObject({
      status: 500,
      text: 'not a primary lessor\n',
    });
    expect(portWith(errors.leaseNotFound).request('POST', path, {}, body)).toMatchObject({
      status: 404,
      text: 'lease not found\n',
    });
    expect(portWith(errors.timeoutWaitAppliedIndex).request('POST', path, {}, body)).toMatchObject({ status: 408 });
    expect(portWith(errors.timeout).request('POST', path, {}, body)).toMatchObject({
      status: 500,
      text: `${errors.timeout.message}\n`,
    });
    const cutOff = portWith(undefined).request('POST', path);
    cutOff.request.onAbort?.();
    expect(cutOff.status).toBe(0);
  });
});

describe('POST /raft/snapshot', () => {
  const framed = (type: MessageType): Buffer => {
    const metadata = { index: 42, term: 2, confState: undefined };
    const encoded = MessageCodec.encode({
      ...newRaftMessage(type, 1n),
      snapshot: { data: new Uint8Array(0), metadata },
    });
    const head = Buffer.alloc(8);
    head.writeBigUInt64BE(BigInt(encoded.length));
    return Buffer.concat([head, encoded]);
  };
  const portWhose = (refused?: string): PeerPort =>
    new PeerPort({ cluster: { isRemoved: () => false } }, { knows: () => true, receive: () => refused });
  const send = (port: PeerPort, type: MessageType = MessageType.MsgSnap): ReturnType<PeerPort['request']> => {
    const answer = port.request('POST', '/raft/snapshot', peer, framed(type));
    while (port.clock.step());
    return answer;
  };

  it('fails when raft rejects the snapshot or the message has the wrong type', () => {
    expect(send(portWhose(raftNotRunningMessage))).toMatchObject({
      status: 500,
      text: `failed to process raft message (${raftNotRunningMessage})\n`,
    });
    expect(send(portWhose(removedSenderMessage))).toMatchObject({
      status: 403,
      headers: { 'content-type': 'application/json', ...clusterId },
    });
    expect(send(portWhose(), MessageType.MsgApp)).toMatchObject({ status: 400, text: 'wrong raft message type\n' });
  });

  it('does not count completed transfers against the concurrency limit', () => {
    const port = portWhose();
    for (let i = 0; i < 5; i++) expect(send(port).status).toBe(204);
  });

  it('shares one disk thread between transfers and releases it on close', () => {
    const port = portWhose();
    let [threads, closed] = [0, 0];
    const make = port.disk.thread.bind(port.disk);
    port.disk.thread = () => {
      const thread = make();
      threads++;
      return { submit: (...args) => thread.submit(...args), pending: 0, close: () => (closed++, thread.close()) };
    };
    send(port);
    send(port);
    port.close();
    port.close();
    expect([threads, closed]).toEqual([1, 1]);
    expect(send(port).status).toBe(204);
    expect(threads).toBe(2);
  });
});
