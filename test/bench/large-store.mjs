// `npm run bench -- large-store`: routine operations on one member with 500,000 keys of a Kubernetes cluster, about 1 GB.
// Each row has three metrics. `s` is the time until the client has its result. `CPU s` covers all of the member's
// threads, and includes the background work that follows. `MB` is the member's peak memory (RssAnon), which includes
// what earlier rows left. The client, test/reference/load/large-store.go, checks the keys and events that it receives.
import { sleep } from '../support/wait.mjs';
import { put, tool } from './loads.mjs';
import { cpuSeconds, memoryMB } from './members.mjs';

const memorySampleMs = 20;
/** A member has finished its background work when it uses less than `cpuSecondsMax` in one interval. */
const idle = { intervalMs: 500, cpuSecondsMax: 0.025, waitMsMax: 60_000 };
/** After this many entries, both servers have truncated their raft logs, so a new member needs a snapshot. */
const entriesBeforeJoin = 11_000;
const joinWriteIntervalMs = 100;
const joinMsMax = 300_000;

/** @param count  scales an operation count down for quick runs */
export const largeStore = (count) => ({ run: (cluster) => runRows(cluster, count(500_000)) });

async function runRows(cluster, keys) {
  const [member] = cluster.members;
  const metrics = {};
  const row = async (name, work) => Object.assign(metrics, await measure({ [name]: () => member }, work));
  const step = (name, { endpoint } = member) =>
    tool('load', [`--endpoints=${endpoint}`, 'large-store', `-keys=${keys}`, `-step=${name}`]);
  const hashKV = async () => (await member.ask('maintenance/hashkv')).hash;

  await row('fill', () => step('fill'));
  metrics['fill disk MB'] = cluster.diskMB();
  await row('churn', () => step('churn'));
  await cluster.stop();
  await row('restart', () => cluster.start());
  // The reads follow the restart, so that their memory does not include what the writes left.
  for (const name of ['keys-only', 'list', 'resume']) await row(name, () => step(name));
  await row('hashkv', hashKV);

  // Overwrite half of the keys, so that the compaction has rows to remove throughout the store.
  await row('rewrite', () => step('rewrite'));
  const { revision } = (await member.status()).header;
  await row('compaction', () => member.ask('kv/compaction', { revision, physical: true }));
  const hash = await hashKV();
  await row('defrag', () => member.ask('maintenance/defragment'));
  metrics['defrag disk MB'] = cluster.diskMB();
  if (hash === undefined || hash !== (await hashKV())) throw new Error('the hash is missing, or defrag changed it');
  await step('count');

  await put(cluster, entriesBeforeJoin, 300, 10);
  await waitUntilIdle([member]);
  Object.assign(
    metrics,
    await measure({ join: () => cluster.learner, 'join leader': () => member }, () => joinBesideWrites(cluster)),
  );
  await step('count', cluster.learner);
  return metrics;
}

/**
 * Adds a learner while a client writes. Without a write after its snapshot, etcd's learner keeps an outdated applied
 * index, refuses its own proposals with "too many requests", and never serves.
 */
async function joinBesideWrites(cluster) {
  let isOver = false;
  const write = async () => {
    for (const endMs = performance.now() + joinMsMax; !isOver; await sleep(joinWriteIntervalMs)) {
      if (performance.now() > endMs) throw new Error(`the learner did not catch up within ${joinMsMax} ms`);
      await cluster.members[0].ask('kv/put', { key: btoa('probe') });
    }
  };
  await Promise.all([cluster.join().finally(() => (isOver = true)), write()]);
}

/**
 * Runs `work`, and returns the metrics of each row.
 * @param rows  maps the name of a row to a function that returns its member, which `work` may have to start first
 */
async function measure(rows, work) {
  const meters = Object.entries(rows).map(([name, find]) => ({
    name,
    find,
    cpuBefore: find()?.alive ? cpuSeconds(find().pid) : 0,
    peakMB: 0,
  }));
  const sampler = setInterval(() => {
    for (const meter of meters)
      if (meter.find()?.alive) meter.peakMB = Math.max(meter.peakMB, memoryMB(meter.find().pid, 'RssAnon'));
  }, memorySampleMs);
  try {
    const startMs = performance.now();
    await work();
    const seconds = (performance.now() - startMs) / 1000;
    await waitUntilIdle(meters.map(({ find }) => find()));
    return Object.fromEntries(
      meters.flatMap(({ name, find, cpuBefore, peakMB }) => [
        [`${name} CPU s`, cpuSeconds(find().pid) - cpuBefore],
        [`${name} s`, seconds],
        [`${name} MB`, peakMB],
      ]),
    );
  } catch (error) {
    throw new Error(`${meters[0].name}: ${error.message}`, { cause: error });
  } finally {
    clearInterval(sampler);
  }
}

async function waitUntilIdle(members) {
  for (const endMs = performance.now() + idle.waitMsMax; performance.now() < endMs;) {
    const before = members.map(({ pid }) => cpuSeconds(pid));
    await sleep(idle.intervalMs);
    if (members.every(({ pid }, i) => cpuSeconds(pid) - before[i] < idle.cpuSecondsMax)) return;
  }
  console.error(`a member is still busy after ${idle.waitMsMax} ms; its further CPU time counts toward the next row`);
}
