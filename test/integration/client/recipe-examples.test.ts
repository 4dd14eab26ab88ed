// Runs the examples for queues, barriers, topics, tasks and services unmodified against an in-process member.
import * as grpc from '@grpc/grpc-js';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { announce, follow, tidy } from '../../../examples/durable-subscriber.ts';
import { callerOf, findByName, serve } from '../../../examples/grpc-service.ts';
import { maintain, pass } from '../../../examples/maintenance-gate.ts';
import { reports } from '../../../examples/periodic-task.ts';
import { withTable } from '../../../examples/read-write-lock.ts';
import { together } from '../../../examples/start-together.ts';
import { order, work } from '../../../examples/work-queue.ts';
import { type Client, errors, EtcdError, PriorityQueue, Queue, RpcError, Session } from '../../../src/client/index.ts';
import { memberForEach } from '../../support/member-hooks.ts';
import { until } from '../../support/wait.mjs';

let client: Client;
memberForEach((member) => (client = member.client));

describe('the work queue example', () => {
  beforeEach(() => {
    const log = vi.spyOn(console, 'error').mockImplementation(() => undefined);
    return () => log.mockRestore();
  });

  it('the example queue runs jobs by priority, retries them, and moves one that keeps failing to failed-jobs', async () => {
    for (const name of ['flaky', 'good']) await order(client, { name });
    await order(client, { name: 'bad' }, true);
    const [tried, stop] = [[] as string[], new AbortController()];
    const handle = async ({ name }) => {
      const isFirst = !tried.includes(name);
      tried.push(name);
      if (name === 'bad' || (name === 'flaky' && isFirst)) throw new Error('out of paper');
      if (name === 'good') stop.abort();
    };
    await work(client, handle, stop.signal);
    expect(tried).toEqual(['bad', 'bad', 'bad', 'flaky', 'flaky', 'good']);
    expect((await new Queue(client, 'failed-jobs').dequeue()).json()).toEqual({ name: 'bad' });
    for (const prefix of ['jobs/', '__jobs/taken/', 'failed-jobs/']) expect(await client.list(prefix)).toEqual([]);
  });

  it('outlasts an outage and a lost session, and does not park a job that a shutdown interrupts', async () => {
    await order(client, { name: 'a' });
    vi.spyOn(client, 'grantLease').mockRejectedValueOnce(
      new EtcdError(new RpcError(errors.noLeader, { unsent: true }), ''),
    );
    const stop = new AbortController();
    const handle = vi
      .fn()
      .mockImplementationOnce(async () => client.revokeLease((await client.leases())[0]))
      .mockImplementationOnce(async () => {
        stop.abort();
        throw new Error('interrupted');
      });
    await work(client, handle, stop.signal);
    expect(handle).toHaveBeenCalledTimes(2);
    expect(await client.list('failed-jobs/')).toEqual([]);
    await using session = await Session.create(client);
    expect((await new PriorityQueue(client, 'jobs').take(session)).json()).toEqual({ name: 'a' });
  });

  it('throws an error that is not an outage', async () => {
    const denied = new EtcdError(new RpcError(errors.permissionDenied), '');
    vi.spyOn(client, 'grantLease').mockRejectedValueOnce(denied);
    await expect(work(client, vi.fn(), new AbortController().signal)).rejects.toBe(denied);
  });
});

it('the maintenance gate example blocks callers only during maintenance', async () => {
  await maintain(client, 'gate', async () => {
    await expect(pass(client, 'gate', 50)).rejects.toMatchObject({ name: 'TimeoutError' });
  });
  await pass(client, 'gate', 10_000);
});

it('the start-together example runs all three participants at the same time', async () => {
  let [running, most] = [0, 0];
  const run = async (): Promise<number> => {
    most = Math.max(most, ++running);
    await until('the others', () => running === 3);
    return running;
  };
  expect(await Promise.all([1, 2, 3].map(() => together(client, 'load', 3, run)))).toEqual([3, 3, 3]);
  expect(most).toBe(3);
});

it('the read-write lock example allows concurrent readers but only one writer', async () => {
  let readers = 0;
  const read = (): Promise<void> =>
    withTable(client, 'read', async () => {
      readers++;
      await until('the other reader', () => readers === 2);
    });
  await Promise.all([read(), read()]);
  let writing = 0;
  const write = (): Promise<void> =>
    withTable(client, 'write', async () => {
      expect(++writing).toBe(1);
      await new Promise((resolve) => setImmediate(resolve));
      writing--;
    });
  await Promise.all([write(), write()]);
});

it('the durable subscriber example receives messages published while it was stopped', async () => {
  const got: string[] = [];
  const handle = async (text: string): Promise<void> => void got.push(text);
  const first = new AbortController();
  const here = follow(client, 'billing', handle, first.signal);
  await until('the subscriber', async () => (await client.get('news/positions/', { prefix: true })).count === 1);
  await announce(client, '1');
  await until('the first', async () => got.length === 1 && (await tidy(client)) === 1);
  first.abort();
  await here;
  await announce(client, '2');
  const second = new AbortController();
  const back = follow(client, 'billing', handle, second.signal);
  await until('the second', () => got.length === 2);
  second.abort();
  await back;
  expect(got).toEqual(['1', '2']);
});

it('the periodic task example writes one report per period with two runners', async () => {
  const stop = new AbortController();
  const parts = [1, 2].map(() => reports(client, 30, async (due) => String(due.getTime()), stop.signal));
  await until('three reports', async () => (await client.get('report-texts/', { prefix: true })).count >= 3);
  stop.abort();
  await Promise.all(parts);
  const { kvs } = await client.get('report-texts/', { prefix: true });
  expect(kvs.every((kv) => kv.version === 1)).toBe(true);
});

it('the gRPC service example balances calls over the registered instances only', async () => {
  const method = {
    path: '/test/Who',
    requestStream: false,
    responseStream: false,
    requestSerialize: (b: Buffer) => b,
    requestDeserialize: (b: Buffer) => b,
    responseSerialize: (b: Buffer) => b,
    responseDeserialize: (b: Buffer) => b,
  } as const;
  const servers = ['a', 'b'].map((name) => {
    const server = new grpc.Server();
    server.addService(
      { who: method },
      { who: (_call: unknown, answer: grpc.sendUnaryData<Buffer>) => answer(null, Buffer.from(name)) },
    );
    return server;
  });
  findByName(client);
  const caller = callerOf('who');
  const who = (): Promise<string> =>
    new Promise((resolve, reject) =>
      caller.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        Buffer.alloc(0),
        new grpc.Metadata({ waitForReady: true }),
        { deadline: Date.now() + 30_000 },
        (error, body) => (error === null ? resolve(String(body)) : reject(error)),
      ),
    );
  const [a, b] = [await serve(client, 'who', servers[0]!), await serve(client, 'who', servers[1]!)];
  const seen = new Set<string>();
  await until('both to answer', async () => seen.add(await who()).size === 2);
  await a.close();
  await until('only one to answer', async () => new Set([await who(), await who(), await who()]).size === 1);
  await b.close();
  caller.close();
  for (const server of servers) server.forceShutdown();
});
