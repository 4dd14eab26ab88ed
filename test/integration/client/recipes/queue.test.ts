// Tests queues: ordering, concurrent consumers, consumers that die or cancel, and key compatibility with etcd's Go
// recipes.
import { describe, expect, it, vi } from 'vitest';
import {
  LeaseExpiredError,
  op,
  PriorityQueue,
  Queue,
  Session,
  utf8Text,
  type Client,
} from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';

let client: Client;
memberForEach((member) => (client = member.client));

const keys = async (prefix: string): Promise<string[]> =>
  (await client.get(prefix, { prefix: true })).kvs.map((kv) => utf8Text(kv.key));

it.each([Queue, PriorityQueue])('%o leaves settings and nested queues alone', async (Kind) => {
  const session = await Session.create(client);
  const enqueue = (name: string, text: string) =>
    Kind === Queue ? new Queue(client, name).enqueue(text) : new PriorityQueue(client, name).enqueue(text, 1);
  for (const name of ['config', '0-notes', '00000/x']) await client.put(`jobs/${name}`, 'setting');
  for (const name of ['jobs/failed', 'jobs/taken', ...Array(40).fill('jobs/0')]) await enqueue(name, 'nested');
  await new Kind(client, 'jobs/taken').take(session);
  const foreign = await keys('jobs/');
  const queue = new Kind(client, 'jobs');
  const waiting = queue.take(session);
  for (const text of ['first', 'second']) await enqueue('jobs', text);
  const item = await waiting;
  expect([item.text, (await queue.dequeue()).text]).toEqual(['first', 'second']);
  await item.putBack();
  expect((await queue.dequeue()).text).toBe('first');
  expect(await keys('jobs/')).toEqual(foreign);
  await session.close();
});

describe('Queue', () => {
  it('reads only the front of a long backlog, and keeps its order for several consumers', async () => {
    // Each batch has lower names than the previous one, as from a writer whose clock is behind.
    const values = [];
    for (let batch = 40; batch > 10; batch--) {
      const names = Array.from({ length: 100 }, (_, i) => `${batch}${100 + i}`);
      await client
        .txn()
        .then(...names.map((name) => op.put(`long/${name}`, name)))
        .commit();
      values.push(...names);
    }
    const [session, consumers] = [await Session.create(client), [new Queue(client, 'long'), new Queue(client, 'long')]];
    const calls = vi.spyOn(client, 'call');
    const item = await consumers[0].take(session);
    await item.putBack();
    const taken = [];
    while (taken.length < values.length) taken.push((await consumers[taken.length % 2].dequeue()).text);
    expect(taken.pop()).toBe(item.text);
    // Items of one revision have no order.
    expect(taken.map((text) => text.slice(0, 2))).toEqual(values.slice(1).map((text) => text.slice(0, 2)));
    expect(new Set([...taken, item.text]).size).toBe(values.length);
    const reads = calls.mock.calls.slice(0, 1000).flatMap(([, request]) => request.success?.[0]?.requestRange ?? []);
    expect(reads.length).toBeGreaterThan(100);
    expect(reads.filter((read) => !read.maxModRevision).length).toBeLessThan(10);
    await session.close();
  }, 300_000);

  it('delivers each item to exactly one consumer, and blocks while empty', async () => {
    const queue = new Queue(client, 'q');
    // Queue `q` must not deliver the items of `q2`, although their names share a prefix.
    await new Queue(client, 'q2').enqueue('elsewhere');
    const early = queue.dequeue();
    await queue.enqueue('0');
    expect((await early).text).toBe('0');
    for (let i = 1; i <= 20; i++) await queue.enqueue(String(i));
    expect((await keys('q/')).every((k) => /^q\/\d{19}$/.test(k))).toBe(true);
    const got = await Promise.all(Array.from({ length: 20 }, () => queue.dequeue()));
    expect(got.map((m) => Number(m.text)).sort((a, b) => a - b)).toEqual(Array.from({ length: 20 }, (_, i) => i + 1));
    expect(await keys('q/')).toEqual([]);
    await queue.enqueue(Uint8Array.from([0xff, 0]));
    expect([...(await queue.dequeue()).value]).toEqual([0xff, 0]);
  });

  it('loses no item when a waiting dequeue is aborted', async () => {
    const queue = new Queue(client, 'q');
    const why = new Error('enough');
    const abort = new AbortController();
    const waiting = queue.dequeue({ signal: abort.signal });
    abort.abort(why);
    await expect(waiting).rejects.toBe(why);
    await expect(queue.dequeue({ signal: AbortSignal.timeout(50) })).rejects.toBeDefined();
    await queue.enqueue('kept');
    expect((await queue.dequeue()).text).toBe('kept');
  });

  it("redelivers a taken item to a waiting consumer when the first consumer's session is lost", async () => {
    const queue = new Queue(client, 'q');
    const [dying, living] = [await Session.create(client, { ttlSeconds: 3 }), await Session.create(client)];
    await queue.enqueue('a');
    const first = await queue.take(dying);
    const next = queue.take(living);
    await client.revokeLease(dying.lease);
    const again = await next;
    expect([first.text, again.text]).toEqual(['a', 'a']);
    await expect(first.done()).rejects.toBeInstanceOf(LeaseExpiredError);
    await again.putBack();
    await (await queue.take(living)).done();
    expect([...(await keys('q/')), ...(await keys('__q'))]).toEqual([]);
    await expect(queue.take(dying)).rejects.toBeInstanceOf(LeaseExpiredError);
    await living.close();
  });
});

describe('PriorityQueue', () => {
  it('dequeues the lowest priority number first, then in arrival order', async () => {
    const queue = new PriorityQueue(client, 'p');
    await Promise.all([3, 1, 2, 1, 3, 1].map((p) => queue.enqueue(String(p), p)));
    expect(await keys('p/')).toEqual([
      ...['p/00001/0000000000000000', 'p/00001/0000000000000001', 'p/00001/0000000000000002'],
      ...['p/00002/0000000000000000', 'p/00003/0000000000000000', 'p/00003/0000000000000001'],
    ]);
    const got: string[] = [];
    for (let i = 0; i < 6; i++) got.push((await queue.dequeue()).text);
    expect(got).toEqual(['1', '1', '1', '2', '3', '3']);
    const waiting = queue.dequeue();
    await queue.enqueue('late', 65_535);
    expect((await waiting).text).toBe('late');
    for (const wrong of [-1, 65_536, 1.5, '1'])
      await expect(queue.enqueue('x', wrong as number)).rejects.toThrow(TypeError);
  });

  it('keeps the position of an item that is put back', async () => {
    const queue = new PriorityQueue(client, 'p');
    const session = await Session.create(client);
    await queue.enqueue('first', 1);
    await queue.enqueue('second', 1);
    const item = await queue.take(session);
    await item.putBack();
    expect((await queue.dequeue()).text).toBe('first');
    await session.close();
  });
});

it('two concurrent Queue.take() calls get different items', async () => {
  const queue = new Queue(client, 'q');
  for (const text of ['1', '2']) await queue.enqueue(text);
  const sessions = await Promise.all([Session.create(client), Session.create(client)]);
  const items = await Promise.all(sessions.map((session) => queue.take(session)));
  expect(items.map((item) => item.text).sort()).toEqual(['1', '2']);
  await Promise.all(items.map((item) => item.done()));
  expect([...(await keys('q/')), ...(await keys('__q'))]).toEqual([]);
});

it('PriorityQueue accepts priority 0 and dequeues it first', async () => {
  const queue = new PriorityQueue(client, 'p');
  await queue.enqueue('second', 1);
  await queue.enqueue('first', 0);
  expect((await queue.dequeue()).text).toBe('first');
});
