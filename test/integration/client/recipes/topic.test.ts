// Tests topics and periodic tasks: stored subscriber positions, compactions, and failover between runners.
import { describe, expect, it, vi } from 'vitest';
import { runPeriodically, SupersededError, Topic, type Client } from '../../../../src/client/index.ts';
import { memberForEach } from '../../../support/member-hooks.ts';
import { sleep, until } from '../../../support/wait.mjs';

let client: Client;
memberForEach((member) => (client = member.client));

describe('Topic', () => {
  /** Reads `n` messages. The last one is marked as processed only if `all` is set. */
  async function read(topic: Topic, name: string, n: number, all = true): Promise<string[]> {
    const got: string[] = [];
    const abort = new AbortController();
    for await (const message of topic.subscribe(name, { signal: abort.signal })) {
      got.push(message.text);
      if (got.length < n) continue;
      if (!all) break;
      abort.abort();
    }
    return got;
  }

  it('resumes a subscriber after its last processed message, across compactions', async () => {
    const topic = new Topic(client, 't');
    await topic.publish('before');
    const none = topic.subscribe('s');
    const first = none.next();
    await until('the position', async () => (await client.getText('t/positions/s')) !== undefined);
    await topic.publish('1');
    expect((await first).value?.text).toBe('1');
    await none.return();
    for (const m of ['2', '3', '4']) await topic.publish(m);
    // Message 1 was never marked as processed, so it is delivered again.
    expect(await read(topic, 's', 2, false)).toEqual(['1', '2']);
    const { header } = await client.put('x', '1');
    await client.compact(header?.revision ?? 0, { physical: true });
    expect(await read(topic, 's', 3)).toEqual(['2', '3', '4']);
    await topic.publish('5');
    expect(await read(topic, 's', 1)).toEqual(['5']);
    const old = topic.subscribe('new', { from: 'oldest' });
    expect((await old.next()).value?.text).toBe('before');
    await old.return();
  });

  it('trim() deletes only the messages that all subscribers have processed', async () => {
    const topic = new Topic(client, 't');
    expect(await topic.trim()).toBe(0);
    const ends = ['a', 'b'].map((name) => read(topic, name, 3));
    await until('two positions', async () => (await client.get('t/positions/', { prefix: true })).count === 2);
    for (const m of ['1', '2', '3']) await topic.publish(m);
    await Promise.all(ends);
    const slow = topic.subscribe('slow', { from: 'oldest' });
    expect((await slow.next()).value?.text).toBe('1');
    expect((await slow.next()).value?.text).toBe('2');
    expect(await topic.trim()).toBe(1);
    await slow.return();
    await topic.unsubscribe('slow');
    expect(await topic.trim()).toBe(2);
    expect((await client.get('t/messages/', { prefix: true })).count).toBe(0);
  });

  it('trim() deletes nothing while a subscriber is still processing the first message', async () => {
    const topic = new Topic(client, 't');
    // This is the store's first write, so it gets revision 2.
    await topic.publish('1');
    const slow = topic.subscribe('slow', { from: 'oldest' });
    expect((await slow.next()).value?.revision).toBe(2);
    expect([await topic.trim(), (await client.get('t/messages/', { prefix: true })).count]).toEqual([0, 1]);
    await slow.return();
  });

  it('does not read a new message again before it delivers it', async () => {
    const topic = new Topic(client, 't');
    const messages = topic.subscribe('s');
    const first = messages.next();
    await until('the subscriber', async () => (await client.get('t/', { prefix: true })).count > 0);
    const call = vi.spyOn(client.connection, 'call');
    await topic.publish('1', { ttl: 60 });
    expect((await first).value?.text).toBe('1');
    const reads = call.mock.calls.filter(([, request]) => 'minModRevision' in request && request.minModRevision === 1);
    expect(reads).toEqual([]);
    await messages.return();
  });

  it('fails a subscriber with SupersededError when another subscribes under its name', async () => {
    const topic = new Topic(client, 't');
    const one = topic.subscribe('s', { from: 'oldest' });
    await topic.publish('1', { ttl: 60 });
    await one.next();
    const two = topic.subscribe('s');
    expect((await two.next()).value?.text).toBe('1');
    await expect(one.next()).rejects.toBeInstanceOf(SupersededError);
    await two.return();
  });
});

describe('runPeriodically', () => {
  it('runs on one process at a time, and on another when that one dies', async () => {
    const stops = [new AbortController(), new AbortController()];
    const runs: [number, number][] = [];
    let running = 0;
    let died = false;
    const parts = stops.map((stop, i) =>
      runPeriodically(client, 'task', { everyMs: 20, signal: stop.signal }, async ({ due }) => {
        running++;
        // The task may run twice at once only after the simulated crash, when another process gets the lock early.
        if (!died) expect(running).toBe(1);
        runs.push([i, due.getTime()]);
        await sleep(5);
        running--;
      }),
    );
    await until('a few runs', () => runs.length >= 4);
    const first = runs[0]![0];
    expect(new Set(runs.map(([i]) => i)).size).toBe(1);
    const [lease] = (await client
      .getOne('task/', { prefix: true, sort: { by: 'CREATE', order: 'ASCEND' } })
      .then((kv) => [kv?.lease])) as [bigint];
    died = true;
    await client.revokeLease(lease);
    await until('the other to run', () => runs.some(([i]) => i !== first));
    for (const stop of stops) stop.abort();
    await Promise.all(parts);
    const dues = runs.map(([, due]) => due);
    expect(dues).toEqual([...dues].sort((a, b) => a - b));
    expect(new Set(dues).size).toBe(dues.length);
  });

  it("rejects with the task's error, or calls onError and runs the task again", async () => {
    const failure = new Error('no luck');
    const fail = (): never => {
      throw failure;
    };
    await expect(runPeriodically(client, 'a', { everyMs: 10 }, fail)).rejects.toBe(failure);
    const stop = new AbortController();
    const reported: unknown[] = [];
    const onError = (error: unknown): void => {
      if (reported.push(error) === 3) stop.abort();
    };
    await runPeriodically(client, 'b', { everyMs: 10, signal: stop.signal, onError }, fail);
    expect(reported).toEqual([failure, failure, failure]);
    await expect(runPeriodically(client, 'c', { everyMs: 0 }, fail)).rejects.toThrow(TypeError);
  });
});
