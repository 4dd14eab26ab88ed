// `node library-jobs.mjs URL JOB SIZE`: one job of `breadth` on the library's default transport, with the data of jobs.mjs
// or sparse-jobs.mjs.
import assert from 'node:assert/strict';
import { library } from '../loads.mjs';

const [url, job, sizeText] = process.argv.slice(2);
const size = Number(sizeText);
const lib = library();
const client = lib.connect(url);

async function repeat(total, work, callers = 20) {
  let next = 0;
  await Promise.all(
    Array.from({ length: Math.ceil(callers) }, async () => {
      while (next < total) await work(next++);
    }),
  );
}
/** Lets one participant for each 1,000 keys run at once, each with a session of its own. */
const participants = Math.ceil(size / 1000);
const compete = (work) => repeat(participants, async (i) => work(await lib.Session.create(client), i), participants);
async function lockOnce(lock) {
  await lock.lock();
  await lock.unlock();
}
async function consume(iterable, total, count) {
  let seen = 0;
  for await (const part of iterable) if ((seen += count(part)) >= total) return;
  assert.fail(`only ${seen} of ${total}`);
}
const readTwice = (layered) => repeat(size / 50, (i) => layered.get(`env/SETTING_${i % Math.ceil(size / 100)}`));
const countKeys = ({ kvs }) => kvs.length;
const sparsePrefix = size === 1 ? 'one/' : 'few/';

const jobs = {
  put: () => repeat(size / 10, (i) => client.put(`library/${i}`, 'value')),
  get: () => repeat(size / 10, (i) => client.getText(`env/SETTING_${i}`)),
  updateJson: () => repeat(size / 20, (i) => client.updateJson(`updated/${i}`, () => ({ i }))),
  listJson: async () => assert.equal((await client.listJson('shop/')).size, size),
  pages: () => consume(client.pages('shop/'), size, countKeys),
  view: async () => assert.equal((await client.view('shop/')).size, size),
  watch: () => consume(client.watch('shop/', { prefix: true, startRevision: 1 }), size, ({ events }) => events.length),
  Syncer: () => consume(new lib.Syncer(client, { prefix: 'shop/' }).base(), size, countKeys),
  async Queue() {
    const [queue, session] = [new lib.Queue(client, 'backlog'), await lib.Session.create(client)];
    await repeat(size / 100, async () => (await queue.take(session)).done(), 1);
  },
  async PriorityQueue() {
    const queue = new lib.PriorityQueue(client, 'urgent');
    await repeat(size / 100, (i) => queue.enqueue('item', i % 7), 1);
    await repeat(size / 100, () => queue.dequeue(), 1);
  },
  async Topic() {
    const topic = new lib.Topic(client, 'news');
    await repeat(size / 100, () => topic.publish('message'), 1);
    await consume(topic.subscribe('reader', { from: 'oldest' }), size / 100, () => 1);
  },
  Mutex: () => compete((session) => lockOnce(new lib.Mutex(session, 'mutex'))),
  Semaphore: () => compete((session) => lockOnce(new lib.Semaphore(session, 'semaphore', 3))),
  DoubleBarrier: () =>
    compete(async (session) => {
      const barrier = new lib.DoubleBarrier(session, 'barrier', participants);
      await barrier.enter();
      await barrier.leave();
    }),
  Election: () =>
    compete(async (session, i) => {
      const election = new lib.Election(session, 'election');
      await election.campaign(`candidate ${i}`);
      await election.resign();
    }),
  txn: () =>
    repeat(size / 20, (i) =>
      client
        .txn()
        .then(lib.op.get(`env/SETTING_${i}`), lib.op.put(`txn/${i}`, ''))
        .commit(),
    ),
  stm: () =>
    repeat(size / 100, (i) => lib.stm(client, async (tx) => tx.put(`stm/${i}`, `${await tx.get(`env/SETTING_${i}`)}`))),
  leases: () => repeat(size / 100, async () => (await lib.Session.create(client)).close()),
  RWMutex: () => compete((session) => lockOnce(new lib.RWMutex(session, 'rw'))),
  async Barrier() {
    const barrier = new lib.Barrier(client, 'gate');
    await barrier.hold();
    await Promise.all([repeat(participants, () => barrier.wait(), participants), barrier.release()]);
  },
  withLock: () => repeat(participants, () => lib.withLock(client, 'locked', () => {}), participants),
  runAsLeader: () => repeat(participants, () => lib.runAsLeader(client, 'leader', () => {}), participants),
  withNamespace: async () => assert.equal((await lib.withNamespace(client, 'shop/').list('region')).length, size),
  withOrdering: () => readTwice(lib.withOrdering(client)),
  withLeasing: () => readTwice(lib.withLeasing(client, 'owners/')),
  async services() {
    await repeat(size / 100, (i) => lib.registerService(client, 'services/web', `10.0.0.1:${1000 + i}`));
    assert.equal((await lib.listService(client, 'services/web')).length, size / 100);
  },
  'sparse list': async () => assert.equal((await client.list(sparsePrefix)).length, size),
  'sparse view': async () =>
    assert.equal((await client.view(sparsePrefix, { parse: (text, key, bytes) => bytes })).size, size),
  'sparse watch': () =>
    consume(client.watch(sparsePrefix, { prefix: true, startRevision: 1 }), size, ({ events }) => events.length),
  async 'sparse pages'() {
    const kept = [];
    for await (const { kvs } of client.pages('app/'))
      for (const { key, value } of kvs) if (kept.length < size && key.includes('wanted')) kept.push(String(value));
    assert.equal(kept.length, size);
  },
};

await jobs[job]();
process.exit(0);
