// Tests the POST pipeline to a peer: its concurrency limit, its bounded queue, and the handling of each response.
import { beforeEach, describe, expect, it } from 'vitest';
import { MessageCodec } from '../../../../src/api/gen/raftpb.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { newRaftMessage } from '../../../../src/raft/message.ts';
import { MessageType } from '../../../../src/raft/types.ts';
import type { PeerHttpResponse, PeerRequestOptions, PeerClient } from '../../../../src/server/peer/peer-client.ts';
import { PeerPostPipeline } from '../../../../src/server/peer/pipeline.ts';

type Done = (error: Error | undefined, answer: PeerHttpResponse | undefined) => void;

let posts: { readonly options: PeerRequestOptions; readonly done: Done; cancelled: boolean }[];
let reported: string[];
let pipeline: PeerPostPipeline;

beforeEach(() => {
  [posts, reported] = [[], []];
  const ask = (options: PeerRequestOptions, done: Done): { cancel(): void } => {
    const post = { options, done, cancelled: false };
    posts.push(post);
    return { cancel: () => (post.cancelled = true) };
  };
  pipeline = new PeerPostPipeline({
    own: { memberId: 1n, clusterId: 9n, serverVersion: '3.7.1', peerUrls: () => [] },
    peer: 2n,
    client: { request: ask } as unknown as PeerClient,
    log: silentLog,
    onUp: () => reported.push('up'),
    onDown: (what, error) => reported.push(`down: ${what} ${error}`),
    onSent: (bytes) => reported.push(`sent ${bytes > 0}`),
    onFailed: () => reported.push('failed'),
    onRemoved: () => reported.push('removed'),
  });
});

const message = (bytes = 1) => ({
  ...newRaftMessage(MessageType.MsgApp, 2n),
  from: 1n,
  context: new Uint8Array(bytes),
});
const answer = (status: number, text = ''): PeerHttpResponse => ({
  status,
  headers: {},
  body: Buffer.from(`${text}\n`),
});
const sendUntilFull = (bytes?: number): number => {
  for (let n = 0; ; n++) if (!pipeline.send(message(bytes))) return n;
};

it('PeerPostPipeline keeps four POSTs in flight and starts the next when one completes', () => {
  for (let i = 0; i < 6; i++) expect(pipeline.send(message())).toBe(true);
  expect(posts.length).toBe(4);
  expect(posts[0]?.options).toMatchObject({ method: 'POST', path: '/raft', timeoutMs: 30_000 });
  posts[0]?.done(undefined, answer(204));
  expect(posts.length).toBe(5);
  posts[1]?.done(new Error('away'), undefined);
  expect(posts.length).toBe(6);
  expect(reported).toEqual(['up', 'sent true', 'down: write away', 'failed']);
});

describe('PeerPostPipeline queue', () => {
  it('holds 64 messages in addition to the four in flight', () => {
    expect(sendUntilFull()).toBe(68);
    posts[0]?.done(undefined, answer(204));
    expect(sendUntilFull()).toBe(1);
  });

  it('rejects further messages once it holds more than 64 MiB', () => {
    const n = sendUntilFull(4 << 20);
    expect(n).toBe(4 + 16);
    posts[0]?.done(undefined, answer(204));
    expect(sendUntilFull(4 << 20)).toBe(1);
  });
});

it.each([
  [403, 'the member was removed: removed member', true],
  [403, 'somebody else’s refusal', false],
  [410, 'removed member', false],
  [412, 'cluster ID mismatch', false],
  [500, 'error processing raft message', false],
])('PeerPostPipeline treats %i "%s" as a failure (member removed: %s)', (status, text, removed) => {
  pipeline.send(message());
  posts[0]?.done(undefined, answer(status, text));
  expect(reported).toEqual([...(removed ? ['removed'] : []), `down: write ${text}`, 'failed']);
});

it('PeerPostPipeline does not report this member as removed on 403 for a relayed message', () => {
  pipeline.send({ ...message(), from: 3n });
  posts[0]?.done(undefined, answer(403, 'cannot process message from removed member'));
  expect(reported).toEqual(['down: write cannot process message from removed member', 'failed']);
});

it('PeerPostPipeline.stop cancels requests in flight and ignores late responses', () => {
  for (let i = 0; i < 6; i++) pipeline.send(message());
  pipeline.stop();
  expect(posts.map((p) => p.cancelled)).toEqual([true, true, true, true]);
  posts[0]?.done(undefined, answer(204));
  expect([pipeline.send(message()), posts.length, reported]).toEqual([false, 4, []]);
});

it('PeerPostPipeline accepts another message when exactly 64 MiB are queued', () => {
  const each = 4 << 20;
  const around = MessageCodec.encode(message(each)).length - each;
  expect(sendUntilFull(each - around)).toBe(4 + 17);
});
