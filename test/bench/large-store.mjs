// `npm run bench -- large-store`: routine operations on one member with 500,000 keys of a Kubernetes cluster, about 1 GB.
// In each row, `s` is the time until the client has its result. `CPU s` covers all of the member's
// threads, and includes the background work that follows. `MB` is the member's peak memory (RssAnon), which includes
// what earlier rows left. The client, test/reference/load/large-store.go, checks the keys and events that it receives.
// The other metrics are the waits of a light client (paced-client.mjs), during the row and its background work.
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../support/wait.mjs';
import { put, tool } from './loads.mjs';
import { commandFor, cpuSeconds, Member, memoryMB } from './members.mjs';
import { startPacedClient } from './paced-client.mjs';

const memorySampleMs = 20;
/**
 * A member has finished its background work when it uses less than `cpuSecondsMax` in one interval. That allows for the
 * light client's requests.
 */
const idle = { intervalMs: 500, cpuSecondsMax: 0.12, waitMsMax: 60_000 };
/** After this many entries, both servers have truncated their raft logs, so a new member needs a snapshot. */
const entriesBeforeJoin = 11_000;
const joinMsMax = 300_000;
/** About a third of what etcd sustains on two cores. */
const pacedWritesPerSecond = 1000;

/** @param count  scales an operation count down for quick runs */
export const largeStore = (count) => ({ run: (cluster) => runRows(cluster, count(500_000)) });

/** `npm run bench -- compaction`: only that row, with 200,000 keys, so that many rounds are practical. */
export const compaction = (count) => ({
  rounds: 5,
  async run({ members: [member] }) {
    for (const name of ['fill', 'rewrite']) await runStep(name, member, count(200_000));
    await waitUntilIdle([member]);
    return measure({ compaction: () => member }, () => compactHistory(member), member);
  },
});

const runStep = (name, { endpoint }, keys) =>
  tool('load', [
    `--endpoints=${endpoint}`,
    'large-store',
    `-keys=${keys}`,
    `-step=${name}`,
    `-rate=${pacedWritesPerSecond}`,
  ]);

const findRevision = async (member) => (await member.status()).header.revision;
const compactHistory = async (member) =>
  member.ask('kv/compaction', { revision: await findRevision(member), physical: true });

async function runRows(cluster, keys) {
  const [member] = cluster.members;
  const metrics = {};
  const row = async (name, work) => Object.assign(metrics, await measure({ [name]: () => member }, work, member));
  const step = (name, on = member) => runStep(name, on, keys);
  const hashKV = async (revision) => (await member.ask('maintenance/hashkv', { revision })).hash;

  await row('fill', () => step('fill'));
  metrics['fill disk MB'] = cluster.diskMB();
  await row('churn', () => step('churn'));
  await cluster.stop();
  await row('restart', () => cluster.start());
  // The reads follow the restart, so that their memory does not include what the writes left.
  for (const name of ['keys-only', 'list', 'resume']) await row(name, () => step(name));
  await row('hashkv', () => hashKV());

  // Overwrite half of the keys, so that the compaction has rows to remove throughout the store.
  await row('rewrite', () => step('rewrite'));
  await row('compaction', () => compactHistory(member));
  const revision = await findRevision(member);
  const hash = await hashKV(revision);
  await row('defrag', () => member.ask('maintenance/defragment'));
  // The size of the WAL depends on when its files were last purged.
  metrics['defrag store MB'] = cluster.diskMB('member/snap');
  if (hash === undefined || hash !== (await hashKV(revision)))
    throw new Error('the hash is missing, or defrag changed it');
  await step('count');
  await row('paced churn', () => step('paced-churn'));

  // The snapshot and the restored member are on the running member's disk.
  const snapshot = join(cluster.dir, 'snapshot.db');
  await row('save', () => runCommand(member, 'etcdctl', [...cluster.toolFlags, 'snapshot', 'save', snapshot]));
  const restored = new Member(member.kind, 'restored', cluster.dir, member.scheme, [], member.program);
  try {
    await row('restore', () => restoreAndStart(restored, snapshot));
    await step('count', restored);
  } finally {
    await restored.stop('SIGKILL');
  }
  for (const path of [snapshot, restored.dir]) rmSync(path, { recursive: true });

  await put(cluster, entriesBeforeJoin, 300, 10);
  await waitUntilIdle([member]);
  Object.assign(
    metrics,
    await measure({ join: () => cluster.learner, 'join leader': () => member }, () => joinInTime(cluster), member),
  );
  await step('count', cluster.learner);
  return metrics;
}

/** Runs one of etcd's tools for a member of etcd, and otherwise the member's own build. */
function runCommand({ kind, program }, etcdTool, args) {
  const [file, ...words] = kind === 'etcd' ? [etcdTool] : commandFor(program);
  return tool(file, [...words, ...args]);
}

/** etcd builds its index at the start, and tsetcd in the restore, so only their sum is comparable. */
async function restoreAndStart(member, snapshot) {
  await member.takePorts();
  const { name, dir, peer } = member;
  const flags = [`--name=${name}`, `--data-dir=${dir}`, `--initial-advertise-peer-urls=${peer}`];
  await runCommand(member, 'etcdutl', ['snapshot', 'restore', snapshot, ...flags, `--initial-cluster=${name}=${peer}`]);
  await member.start(`${name}=${peer}`, []);
}

/**
 * Adds a learner. It needs the light client's writes: without a write after its snapshot, etcd's learner keeps an
 * outdated applied index, refuses its own proposals with "too many requests", and never serves.
 */
function joinInTime(cluster) {
  let timer;
  return new Promise((resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`the learner did not catch up within ${joinMsMax} ms`)), joinMsMax);
    cluster.join().then(resolve, reject);
  }).finally(() => clearTimeout(timer));
}

/**
 * Runs `work`, and returns the metrics of each row.
 * @param rows  maps the name of a row to a function that returns its member, which `work` may have to start first
 * @param serving  the member for the light client, whose waits go into the first row. It has none if that is stopped
 */
async function measure(rows, work, serving) {
  const stopLightClient = serving.alive ? await startPacedClient(serving.url) : async () => ({});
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
    const waits = Object.entries(await stopLightClient());
    return Object.fromEntries([
      ...meters.flatMap(({ name, find, cpuBefore, peakMB }) => [
        [`${name} CPU s`, cpuSeconds(find().pid) - cpuBefore],
        [`${name} s`, seconds],
        [`${name} MB`, peakMB],
      ]),
      ...waits.map(([metric, value]) => [`${meters[0].name} ${metric}`, value]),
    ]);
  } catch (error) {
    await stopLightClient();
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
