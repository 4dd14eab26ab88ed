// Tests recipes when a write is applied but its response is lost. No item may be skipped or stay claimed unnoticed.
import { expect, it } from 'vitest';
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from '../../../../src/api/gen/etcdserverpb.ts';
import { Maintenance, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import { EtcdError } from '../../../../src/client/errors.ts';
import {
  Barrier,
  Client,
  PriorityQueue,
  Queue,
  runPeriodically,
  Session,
  Topic,
} from '../../../../src/client/index.ts';
import { PassThroughLayer } from '../../../../src/client/layers/layer.ts';
import { isWriteRequest } from '../../../../src/client/failover/retry.ts';
import type { CallOptions } from '../../../../src/wire/channel.ts';
import { memberForEach } from '../../../support/member-hooks.ts';

/** Drops the response to the next transaction that writes a key matching `lose`. */
class Lossy extends PassThroughLayer {
  lose: RegExp | undefined;
  lost = 0;
  onLoss: (() => Promise<unknown>) | undefined;

  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: CallOptions,
  ): Promise<Res> {
    const answer = await super.call(method, request, options);
    const { success = [] } = request as {
      success?: { requestPut?: { key: Uint8Array }; requestDeleteRange?: { key: Uint8Array } }[];
    };
    const written = success.map(({ requestPut, requestDeleteRange }) =>
      String((requestPut ?? requestDeleteRange)?.key ?? ''),
    );
    const { lose } = this;
    if (lose === undefined || !written.some((key) => lose.test(key))) return answer;
    this.lose = undefined;
    this.lost++;
    await this.onLoss?.();
    throw new EtcdError(new RpcError({ code: Code.Unavailable, message: 'connection lost' }), 'a');
  }
}

let layer: Lossy;
let client: Client;
memberForEach((member) => {
  layer = new Lossy(member.client.connection);
  client = new Client(layer);
});

it('Queue take, done and putBack each take effect once when their response is lost', async () => {
  const session = await Session.create(client);
  const queue = new Queue(client, 'q');
  await queue.enqueue('a');
  await queue.enqueue('b');
  for (const end of ['putBack', 'done'] as const)
    for (const text of ['a', 'b']) {
      layer.lose = /taker/;
      const item = await queue.take(session);
      expect(item.text).toBe(text);
      layer.lose = /taker/;
      await item[end]();
    }
  expect(layer.lost).toBe(8);
  expect((await client.get('', { prefix: true })).kvs).toEqual([]);
  await session.close();
});

it('a Topic subscriber gets the next message when the response to its position write is lost', async () => {
  const topic = new Topic(client, 't');
  const news = topic.subscribe('s', { from: 'oldest' });
  layer.lose = /positions/;
  await topic.publish('1');
  await topic.publish('2');
  expect((await news.next()).value?.text).toBe('1');
  layer.lose = /positions/;
  expect((await news.next()).value?.text).toBe('2');
  await news.return();
  expect(layer.lost).toBe(2);
});

it('runPeriodically runs the task once when the response to its claim is lost', async () => {
  const stop = new AbortController();
  const runs: number[] = [];
  layer.lose = /^nightly$/;
  await runPeriodically(client, 'nightly', { everyMs: 24 * 60 * 60_000, signal: stop.signal }, ({ due }) => {
    runs.push(due.getTime());
    stop.abort();
  });
  expect([layer.lost, runs.length]).toEqual([1, 1]);
  expect(Number(await client.getText('nightly'))).toBe(runs[0]);
});

it('dequeue returns the item when its first removal is lost on the way to the cluster', async () => {
  const queue = new Queue(client, 'q');
  await queue.enqueue('a');
  loseNextRequest();
  expect((await queue.dequeue()).text).toBe('a');
});

it.each([Queue, PriorityQueue])(
  '%o dequeue returns the item when its response is lost, and leaves no key',
  async (Kind) => {
    const queue = new Kind(client, 'q');
    for (const text of 'ab') await (queue instanceof Queue ? queue.enqueue(text) : queue.enqueue(text, 1));
    layer.lose = /^q\//;
    expect([(await queue.dequeue()).text, (await queue.dequeue()).text]).toEqual(['a', 'b']);
    expect(layer.lost).toBe(1);
    expect((await client.get('__q/take', { prefix: true })).kvs).toEqual([]);
  },
);

it('dequeue does not mistake the removal by another process for its own', async () => {
  const queue = new Queue(client, 'q');
  for (const text of 'ab') await queue.enqueue(text);
  loseNextRequest(() => new Queue(new Client(client.connection), 'q').dequeue());
  expect((await queue.dequeue()).text).toBe('b');
});

it('dequeue throws if its response is lost and its claim may have expired', async () => {
  const queue = new Queue(client, 'q');
  for (const text of 'ab') await queue.enqueue(text);
  layer.lose = /^q\//;
  layer.onLoss = async () => client.revokeLease((await client.list('__q/taker/'))[0]!.lease);
  await expect(queue.dequeue()).rejects.toThrow('connection lost');
  expect((await queue.dequeue()).text).toBe('b');
});

it('dequeue returns the item whose removal has exceeded the quota', async () => {
  const queue = new Queue(client, 'q');
  for (const text of 'ab') await queue.enqueue(text);
  layer.lose = /^q\//;
  layer.onLoss = () => Promise.reject(new EtcdError(new RpcError(errors.noSpace), 'a'));
  expect([(await queue.dequeue()).text, layer.lost]).toEqual(['a', 1]);
});

it('dequeue drains a full cluster, also with a lease from before', async () => {
  const queue = new Queue(client, 'q');
  for (const text of 'abc') await queue.enqueue(text);
  await queue.dequeue();
  const memberID = (await client.status()).header!.memberId;
  await client.call(Maintenance.alarm, { memberID, alarm: AlarmType.NOSPACE, action: AlarmAction.ACTIVATE });
  expect([(await queue.dequeue()).text, (await queue.dequeue()).text]).toEqual(['b', 'c']);
  await client.call(Maintenance.alarm, { memberID, alarm: AlarmType.NOSPACE, action: AlarmAction.DEACTIVATE });
});

it.each([
  ['Barrier.hold', () => new Barrier(client, 'b').hold()],
  ['PriorityQueue.enqueue', () => new PriorityQueue(client, 'q').enqueue('a', 1)],
])('%s does not mistake the same write by another process for its own', async (_, write) => {
  loseNextRequest(write);
  await expect(write()).rejects.toThrow('connection lost');
});

function loseNextRequest(meanwhile?: () => Promise<unknown>): void {
  const call = layer.call.bind(layer);
  layer.call = async (method, request, options) => {
    if (method.name !== 'Txn' || !isWriteRequest(method, request)) return call(method, request, options);
    layer.call = call;
    await meanwhile?.();
    throw new EtcdError(new RpcError({ code: Code.Unavailable, message: 'connection lost' }), 'a');
  };
}
