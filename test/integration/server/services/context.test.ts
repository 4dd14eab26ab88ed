// Tests behaviour shared by all RPCs: response headers, tokens newer than the applied index, and assembling responses.
import { expect, it } from 'vitest';
import { ResponseHeader } from '../../../../src/api/gen/etcdserverpb.ts';
import { Cluster, KV, Maintenance, Watch } from '../../../../src/api/gen/methods.ts';
import type { ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { failCallOnError, ServiceContext, type EncodedUnaryCall } from '../../../../src/server/services/context.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import {
  RaftlessMember,
  noAuth,
  rejectionStatus,
  ServicesFixture,
  ZeroSnapshot,
} from '../../../unit/server/services/raftless-member.ts';
import { until } from '../../../support/wait.mjs';

const contextOf = (of: object): ServiceContext =>
  new ServiceContext(new GrpcHandlerTable(), Object.assign(Object.create(new RaftlessMember()) as RaftlessMember, of), {
    snapshots: new ZeroSnapshot(0),
  });

it.each([
  { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 },
  { clusterId: 2n ** 64n - 1n, memberId: 0n, revision: 1, raftTerm: 0 },
  { clusterId: 0n, memberId: 1n, revision: 0, raftTerm: 128 },
  {
    clusterId: 2n ** 64n - 1n,
    memberId: 2n ** 64n - 1n,
    revision: Number.MAX_SAFE_INTEGER,
    raftTerm: Number.MAX_SAFE_INTEGER,
  },
])('ServiceContext.header encodes %o like ResponseHeader.encode', (header) => {
  const { revision, ...member } = header;
  const context = contextOf(member);
  const bytes = context.header(revision);
  const wanted = ResponseHeader.encode(header);
  expect(Buffer.from(bytes)).toEqual(Buffer.concat([Buffer.of(0x0a, wanted.length), wanted]));
  expect(context.headerMessage(revision)).toEqual(header);
});

it('ServiceContext.header reflects changes of revision and raft term', () => {
  const member = { raftTerm: 5 };
  const context = contextOf(member);
  const decoded = (rev: number): unknown[] => {
    const { revision, raftTerm } = ResponseHeader.decode(context.header(rev).subarray(2));
    return [revision, raftTerm];
  };
  expect([decoded(1), decoded(2), decoded(2)]).toEqual([
    [1, 5],
    [2, 5],
    [2, 5],
  ]);
  Object.assign(context.member, { raftTerm: 6 });
  expect(decoded(2)).toEqual([2, 6]);
});

it('a proposed call gets one response: header and body, or the error', () => {
  let proposal!: ProposalCallback;
  const context = contextOf({
    propose: (_request: unknown, _auth: unknown, done: ProposalCallback) => (proposal = done),
  });
  const said: unknown[] = [];
  const call = {
    peer: { address: '127.0.0.1:1' },
    requestBytes: new Uint8Array(0),
    fail: (s: Status) => said.push(s),
    replyEncoded: (parts: readonly Uint8Array[]) => said.push(parts.slice(1)),
  };
  context.propose(call as unknown as EncodedUnaryCall, undefined, {});
  const [a, b] = [utf8Bytes('a'), utf8Bytes('b')];
  const result = { error: undefined, rev: 1, whenCompacted: undefined };
  for (const body of [[], [a], [a, b]]) proposal.complete(undefined, { ...result, body });
  proposal.complete(undefined, { ...result, error: errors.noSpace, body: [] });
  proposal.complete(errors.timeout, undefined);
  expect(said).toEqual([[], [a], [a, b], errors.noSpace, errors.timeout]);
  expect(failCallOnError(call, undefined)).toBe(true);
  expect(failCallOnError(call, errors.noLeader)).toBe(false);
  expect(said.at(-1)).toBe(errors.noLeader);
});

it('a unary call waits for the member to catch up if its token is ahead of the applied index', async () => {
  let index = 4;
  const auth = { ...noAuth, enabled: true, tokenIndex: () => index };
  const { channel, member } = new ServicesFixture({ auth });
  let rounds = 0;
  let answer: ((error: Status | undefined) => void) | undefined;
  member.linearizableRead = (done) => {
    rounds++;
    answer = done;
  };
  await channel.unary(Maintenance.status, {});
  expect(rounds).toBe(0);
  index = 5;
  const waits = channel.unary(Maintenance.status, {});
  expect(rounds).toBe(1);
  answer?.(undefined);
  await waits;
  const fails = rejectionStatus(channel.unary(Maintenance.status, {}));
  answer?.(errors.noLeader);
  expect(await fails).toEqual(errors.noLeader);
  // If the call is cancelled while it waits, its handler never runs.
  const abort = new AbortController();
  let served = 0;
  Object.defineProperty(member.cluster, 'members', { value: () => (served++, []) });
  const gone = rejectionStatus(channel.unary(Cluster.memberList, {}, { signal: abort.signal }));
  abort.abort();
  await gone;
  answer?.(undefined);
  expect(served).toBe(0);
  Object.assign(auth, { enabled: false });
  await channel.unary(Maintenance.status, {});
  expect(rounds).toBe(3);
});

it('a stream buffers its requests until the member has applied its auth token', async () => {
  const auth = { ...noAuth, enabled: true, tokenIndex: () => 5 };
  const { channel, member } = new ServicesFixture({ auth });
  const answers: ((error: Status | undefined) => void)[] = [];
  member.linearizableRead = (done) => void answers.push(done);
  const open = (): { readonly reported: unknown[]; readonly cancel: () => void } => {
    const reported: unknown[] = [];
    const stream = channel.stream(Watch.watch, {});
    stream.onMessage = (m) => reported.push(m.created);
    stream.onEnd = (status) => reported.push(status.message);
    stream.send({ createRequest: { key: utf8Bytes('k') } });
    return { reported, cancel: () => stream.cancel() };
  };
  const [known, refused, gone] = [open(), open(), open()];
  await until(() => answers.length === 3);
  expect(known.reported).toEqual([]);
  gone.cancel();
  answers[0]?.(undefined);
  answers[1]?.(errors.noLeader);
  answers[2]?.(undefined);
  await until(() => known.reported.length > 0 && refused.reported.length > 0);
  expect([known.reported, refused.reported, member.kv.watchers.watcherCount]).toEqual([
    [true],
    [errors.noLeader.message],
    1,
  ]);
  known.cancel();
});

it('a Range that is cancelled while waiting for ReadIndex does not read the store', async () => {
  const { channel, member } = new ServicesFixture();
  const reads: (() => void)[] = [];
  member.linearizableRead = (done) => reads.push(() => done(undefined));
  let read = 0;
  const range = member.kv.range.bind(member.kv);
  member.kv.range = (query) => (read++, range(query));
  const abort = new AbortController();
  const [kept, gone] = [
    channel.unary(KV.range, { key: utf8Bytes('k') }),
    rejectionStatus(channel.unary(KV.range, { key: utf8Bytes('k') }, { signal: abort.signal })),
  ];
  abort.abort();
  await gone;
  await until(() => reads.length === 2);
  for (const done of reads) done();
  await kept;
  expect(read).toBe(1);
});
