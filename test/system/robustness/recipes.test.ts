// Kills the leader while clients wait for a lock, an election, a queue item, a barrier, a message and a service
// address. The waits must resume under the new leader, and held locks must stay held. etcd's Go recipes take part if
// installed.
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  Barrier,
  connect,
  DoubleBarrier,
  Election,
  Mutex,
  PriorityQueue,
  Queue,
  registerService,
  runPeriodically,
  RWMutex,
  Session,
  Topic,
  watchService,
  type Client,
} from '../../../src/client/index.ts';
import { ProcessCluster } from '../../support/cluster.ts';
import { goRecipes, GoRecipesProcess } from '../../support/go-recipes.ts';
import { until } from '../../support/wait.mjs';

let cluster: ProcessCluster;
let holds: Client;
let waits: Client;
beforeAll(async () => {
  cluster = await ProcessCluster.start({ kinds: ['tsetcd', 'tsetcd', 'tsetcd'] });
  const endpoints = cluster.members.map((m) => m.endpoint);
  [holds, waits] = [connect({ endpoints }), connect({ endpoints })];
}, 120_000);
afterAll(async () => {
  holds?.close();
  waits?.close();
});

it('recipes serve all waiters and keep held locks after the leader is killed', { timeout: 180_000 }, async () => {
  const count = async (prefix: string): Promise<number> =>
    (await holds.get(prefix, { prefix: true, countOnly: true })).count;
  const holder = await Session.create(holds, { ttlSeconds: 60 });
  const waiter = await Session.create(waits, { ttlSeconds: 60 });
  const go =
    goRecipes === undefined
      ? undefined
      : new GoRecipesProcess(goRecipes, cluster.members.map((m) => m.endpoint).join(','));

  const held = {
    lock: new Mutex(holder, 'lock'),
    office: new Election(holder, 'office'),
    files: new RWMutex(holder, 'files'),
  };
  const gate = new Barrier(holds, 'gate');
  await Promise.all([held.lock.lock(), held.office.campaign('first'), held.files.lock(), gate.hold()]);
  const registration = await registerService(holds, 'web', 'a:1');
  const next = {
    lock: new Mutex(waiter, 'lock'),
    office: new Election(waiter, 'office'),
    files: new RWMutex(waiter, 'files'),
  };
  const services = watchService(waits, 'web');
  expect((await services.next()).value).toMatchObject([{ address: 'a:1' }]);
  const news = new Topic(waits, 'news').subscribe('reader');
  const [inOurs, inTheirs] = [new DoubleBarrier(waiter, 'start', 2), new DoubleBarrier(holder, 'start', 2)];
  const runs: Date[] = [];
  const over = new AbortController();
  const periodic = [holds, waits].map((client) =>
    runPeriodically(client, 'task', { everyMs: 300, signal: over.signal }, ({ due }) => void runs.push(due)),
  );

  const served: string[] = [];
  const wait = async (what: string, done: Promise<unknown>): Promise<unknown> => {
    const value = await done;
    served.push(what);
    return value;
  };
  const waiting = {
    lock: wait('lock', next.lock.lock()),
    office: wait('office', next.office.campaign('second')),
    files: wait('files', next.files.readLock()),
    gate: wait('gate', new Barrier(waits, 'gate').wait()),
    item: wait('item', new Queue(waits, 'queue').dequeue()),
    urgent: wait('urgent', new PriorityQueue(waits, 'urgent').dequeue()),
    start: wait('start', inOurs.enter()),
    message: wait('message', news.next()),
    address: wait('address', services.next()),
  };
  const theirs = {
    gate: go?.run('wait', 'gate'),
    item: go?.run('dequeue', 'go-queue'),
    files: go?.run('read-lock', 'files'),
  };
  const readers = go === undefined ? 1 : 2;
  await until('all to stand in line', async () => {
    const lines = await Promise.all(
      ['lock/', 'office/', 'files/read/', 'start/waiters/', 'news/positions/'].map(count),
    );
    return lines.join() === [2, 2, readers, 1, 1].join() && runs.length > 0;
  });

  const leader = await cluster.leader();
  await leader.stop('SIGKILL');
  await cluster.leader();
  const before = runs.length;
  await until('the task to go on', () => runs.length > before + 1);
  expect(served).toEqual([]);
  expect([held.lock.lost, held.office.lost, held.files.lost, holder.lost, waiter.lost].map((s) => s.aborted)).toEqual(
    Array<boolean>(5).fill(false),
  );

  await held.lock.unlock();
  await held.office.resign();
  await held.files.unlock();
  await gate.release();
  await new Queue(holds, 'queue').enqueue('item');
  await new Queue(holds, 'go-queue').enqueue('for-go');
  await new PriorityQueue(holds, 'urgent').enqueue('now', 0);
  await new Topic(holds, 'news').publish('hello');
  await registration.close();
  await inTheirs.enter();
  const { item, urgent, message, address } = waiting;
  await Promise.all(Object.values(waiting));
  expect(await Promise.all([item, urgent])).toMatchObject([{ text: 'item' }, { text: 'now' }]);
  expect(await Promise.all([message, address])).toMatchObject([{ value: { text: 'hello' } }, { value: [] }]);
  if (go !== undefined) expect(await Promise.all([theirs.gate, theirs.item, theirs.files])).toEqual(['', 'for-go', '']);
  await Promise.all([inOurs.leave(), inTheirs.leave()]);
  // Each scheduled run of the periodic task was executed only once, across all clients.
  expect(new Set(runs.map(Number)).size).toBe(runs.length);

  over.abort();
  await Promise.all([...periodic, news.return(), services.return(), go?.end()]);
  await Promise.all([holder.close(), waiter.close()]);
});
