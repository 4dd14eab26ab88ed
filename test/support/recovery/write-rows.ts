/** The client recovery test cases for late and lost responses. They cover every recipe operation that writes. */
import assert from 'node:assert/strict';
import * as lib from '../../../src/client/index.ts';
import type { Cell } from './rows.ts';

export interface WriteCell extends Pick<Cell, 'client' | 'session' | 'name'> {
  /** Runs an operation that is documented to reject if its response is lost. Returns undefined in that case. */
  readonly mayReject: <T>(step: () => Promise<T>) => Promise<T | undefined>;
}

/** A test case that uses a recipe from start to end, and asserts that each operation took effect exactly once. */
export type WriteRow = (cell: WriteCell) => Promise<unknown>;

async function assertKeys({ client, name }: WriteCell, count: number): Promise<void> {
  assert.equal((await client.list(name)).length, count);
}

const lockRow =
  (create: (cell: WriteCell) => lib.Mutex | lib.RWMutex, method = 'lock'): WriteRow =>
  async (cell) => {
    const mutex = create(cell);
    await mutex[method as 'lock']();
    assert((await cell.client.txn().if(mutex.isOwner()).commit()).succeeded);
    await mutex.unlock();
    await assertKeys(cell, 0);
  };

const counterRow =
  (increment: (cell: WriteCell) => Promise<unknown>): WriteRow =>
  async (cell) => {
    await cell.mayReject(() => increment(cell));
    assert.equal((await cell.client.getOne(cell.name))?.version, 1);
  };

const jobRow =
  (run: (cell: WriteCell, job: () => void, signal: AbortSignal) => Promise<unknown>): WriteRow =>
  async (cell) => {
    const stop = new AbortController();
    let runs = 0;
    const job = (): void => {
      runs++;
      stop.abort();
    };
    await run(cell, job, stop.signal);
    assert.equal(runs, 1);
    await assertKeys({ ...cell, name: `${cell.name}/` }, 0);
  };

export const writeRows: Readonly<Record<string, WriteRow>> = {
  'Client.put': counterRow(({ client, name }) => client.put(name, '1')),
  'Client.update': counterRow(({ client, name }) => client.update(name, (old = '') => `${old}1`)),
  stm: counterRow(({ client, name }) => lib.stm(client, async (view) => view.put(name, `${await view.get(name)}1`))),
  async Session({ client }) {
    const session = await lib.Session.create(client);
    assert((await client.leases()).includes(session.lease));
    await session.close();
    assert(!(await client.leases()).includes(session.lease));
  },
  Mutex: lockRow(({ session, name }) => new lib.Mutex(session, name)),
  'Mutex tryLock': lockRow(({ session, name }) => new lib.Mutex(session, name), 'tryLock'),
  Semaphore: lockRow(({ session, name }) => new lib.Semaphore(session, name, 2)),
  RWMutex: lockRow(({ session, name }) => new lib.RWMutex(session, name)),
  'RWMutex readLock': lockRow(({ session, name }) => new lib.RWMutex(session, name), 'readLock'),
  async Election(cell) {
    const election = new lib.Election(cell.session, cell.name);
    await election.campaign('first');
    await election.proclaim('second');
    assert.equal((await election.leader())?.version, 2);
    await election.resign();
    await assertKeys(cell, 0);
  },
  withLock: jobRow(({ client, name }, job) => lib.withLock(client, name, job, { ttlSeconds: 60 })),
  runAsLeader: jobRow(({ client, name }, job) => lib.runAsLeader(client, name, job, { ttlSeconds: 60 })),
  runPeriodically: jobRow(({ client, name }, job, signal) =>
    lib.runPeriodically(client, name, { ttlSeconds: 60, everyMs: 600_000, signal }, job),
  ),
  async registerService(cell) {
    const registration = await lib.registerService(cell.client, cell.name, 'a:1', { ttlSeconds: 60 });
    await assertKeys(cell, 1);
    await registration.close();
    await assertKeys(cell, 0);
  },
  async Barrier(cell) {
    const barrier = new lib.Barrier(cell.client, cell.name);
    await barrier.hold();
    await assertKeys(cell, 1);
    await barrier.release();
    await assertKeys(cell, 0);
  },
  async DoubleBarrier(cell) {
    const barrier = new lib.DoubleBarrier(cell.session, cell.name, 1);
    await barrier.enter();
    await assertKeys(cell, 2);
    await barrier.leave();
    await assertKeys(cell, 0);
  },
  async Queue(cell) {
    const queue = new lib.Queue(cell.client, cell.name);
    for (const text of 'ab') await queue.enqueue(text);
    assert.equal((await queue.dequeue()).text, 'a');
    await assertKeys(cell, 1);
    await assertKeys({ ...cell, name: `__${cell.name}/take` }, 0);
  },
  async 'PriorityQueue and TakenItem'(cell) {
    const queue = new lib.PriorityQueue(cell.client, cell.name);
    await queue.enqueue('a', 1);
    await (await queue.take(cell.session)).putBack();
    await (await queue.take(cell.session)).done();
    await assertKeys(cell, 0);
    await assertKeys({ ...cell, name: `__${cell.name}/take` }, 0);
  },
  async Topic(cell) {
    const topic = new lib.Topic(cell.client, cell.name);
    await topic.publish('a');
    await topic.publish('b', { ttl: 600 });
    const messages = topic.subscribe('s', { from: 'oldest' });
    for (const text of 'ab') assert.equal((await messages.next()).value?.text, text);
    await messages.return();
    assert.equal(await topic.trim(), 1);
    await topic.unsubscribe('s');
    await assertKeys(cell, 1);
  },
};
