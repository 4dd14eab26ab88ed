// Defines the workloads of `npm run bench`. A workload sends requests to one cluster, and returns the measured metrics.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { sleep } from '../support/wait.mjs';
import { authChanges } from './auth-change.mjs';
import { breadth } from './breadth/breadth.mjs';
import { catchUp } from './catch-up.mjs';
import { choresWorkload } from './commands/chores.mjs';
import { controlPlane } from './control-plane.mjs';
import { compaction, largeStore } from './large-store.mjs';
import { libraryGets } from './library-gets.mjs';
import { bench, etcdctl, last, median, ours, put, tool } from './loads.mjs';
import { bin, commandFor, node, top } from './members.mjs';
import { muchAtOnce } from './much-at-once.mjs';
import { backupCatchUp } from './backup-catch-up.mjs';
import { scriptWorkloads } from './commands/scripts.mjs';
import { mirror } from './mirror.mjs';
import { noisy } from './noisy.mjs';
import { outages } from './outages/faults.mjs';
import { latency } from './outages/topologies.mjs';
import { proxy } from './proxy.mjs';
import { putCost } from './put-cost.mjs';
import { leaderChange } from './leader-change.mjs';
import { scale } from './scale.mjs';
import { scheduler } from './scheduler.mjs';
import { secure } from './secure.mjs';
import { sidecars } from './sidecars.mjs';
import { snapshotSave } from './snapshot-save.mjs';
import { threeMembers } from './three-members.mjs';

/** Measures one client's first 1,200 puts of 1 kB on a member that has just started, and again after 5,000 puts. */
async function youngMember(members) {
  const puts = (total) =>
    bench(
      members,
      total,
      'put',
      '--clients=1',
      '--conns=1',
      `--total=${total}`,
      '--key-size=16',
      '--val-size=1000',
      '--key-space-size=100000',
    );
  const first = await puts(1200);
  await puts(3800);
  const later = await puts(1200);
  const named = (figures, prefix) =>
    Object.fromEntries(['meanMs', 'p50ms', 'p99ms', 'serverCpuUs'].map((name) => [`${prefix} ${name}`, figures[name]]));
  return { ...named(first, 'first'), ...named(later, 'later') };
}
/**
 * Measures puts by 1,000 clients before and after a warm-up. Also samples the member's memory at the start, after the
 * puts, and once it is idle.
 */
async function firstPuts(members) {
  const memory = () => members.memory().rssAnonMB;
  const freshMB = memory();
  const first = await put(members, 30_000, 1000, 100);
  await put(members, 170_000, 1000, 100);
  const warm = await put(members, 100_000, 1000, 100);
  const afterMB = memory();
  await sleep(idleMs);
  return { firstCpuUs: first.serverCpuUs, warmCpuUs: warm.serverCpuUs, freshMB, afterMB, idleMB: memory() };
}
/** Long enough for tsetcd to notice that it is idle, and to release memory. */
const idleMs = 35_000;
/** Runs `work` beside two busy-looping processes, which exit by themselves after a time limit. */
async function besideTwoLoops(work) {
  const loops = [0, 1].map(() =>
    spawn(process.execPath, ['-e', `for (const end = Date.now() + ${busyMsMax}; Date.now() < end; );`], {
      stdio: 'ignore',
    }),
  );
  try {
    return await work();
  } finally {
    for (const loop of loops) loop.kill();
  }
}
const busyMsMax = 120_000;
const range = (members, total, ...flags) =>
  bench(members, total, 'range', 'key', '--clients=1000', '--conns=100', `--total=${total}`, ...flags);
const txns = (members, total) =>
  ours(members, total, 'txn', '-total', String(total), '-clients', '500', '-conns', '50');
const oneKey = (members) => etcdctl(members, 'put', 'key', 'v'.repeat(256));
async function fanOut(members, watchers, puts) {
  const metrics = await bench(
    members,
    watchers * puts,
    'watch',
    '--streams=10',
    `--watch-per-stream=${watchers / 10}`,
    '--watched-key-total=1',
    `--put-total=${puts}`,
    '--put-rate=0',
  );
  // Drop the latencies. etcd's `benchmark` starts timing only after it has received an event, so they measure its
  // internal queue.
  for (const name of ['meanMs', 'p50ms', 'p99ms']) delete metrics[name];
  return metrics;
}

/**
 * The median wall time of each command line, in ms. Uses hyperfine if it is installed. Otherwise the commands take
 * turns, so that a change in the machine's speed affects all equally.
 */
function startTimes(commands, runs, dir) {
  if (spawnSync('hyperfine', ['--version']).status === 0) {
    const file = join(mkdtempSync(join(dir, 'tsetcd-hyperfine-')), 'times.json');
    const quoted = Object.values(commands).map((words) => words.map((w) => `'${w}'`).join(' '));
    execFileSync('hyperfine', ['-N', '--warmup', '5', '--runs', String(runs), '--export-json', file, ...quoted], {
      stdio: 'ignore',
    });
    const { results } = JSON.parse(readFileSync(file, 'utf8'));
    rmSync(dirname(file), { recursive: true });
    return Object.fromEntries(Object.keys(commands).map((name, i) => [name, results[i].median * 1000]));
  }
  const times = Object.fromEntries(Object.keys(commands).map((name) => [name, []]));
  for (let round = -5; round < runs; round++)
    for (const [name, [file, ...words]] of Object.entries(commands)) {
      const begun = performance.now();
      const { status } = spawnSync(file, words, { stdio: 'ignore' });
      if (status !== 0) throw new Error(`${words.join(' ')}: exit ${status}`);
      if (round >= 0) times[name].push(performance.now() - begun);
    }
  return Object.fromEntries(Object.entries(times).map(([name, list]) => [name, median(list)]));
}

/**
 * Returns the workloads that compare etcd, tsetcd and ZooKeeper, with 1,000 clients on 100 connections and 100,000 keys
 * of 256 bytes.
 */
function peers(count) {
  const [total, keys] = [count(200_000), count(100_000)];
  const calls = (m, op, n) => {
    const words = ['-op', op, '-clients', '1000', '-conns', '100', '-total', String(n), '-keys', String(keys)];
    return ours(m, n, 'calls', ...words, ...(m.kind === 'zookeeper' ? ['-zookeeper'] : []));
  };
  const workload = (op) => ({ beside: true, warm: (m) => calls(m, 'create', keys), run: (m) => calls(m, op, total) });
  return { 'peers-put': workload('put'), 'peers-get': workload('get'), 'peers-get-latest': workload('get-latest') };
}

/**
 * Returns the workloads by name. A workload's optional `warm` function warms up the members before `run` is measured.
 * @param count  scales an operation count down for quick runs
 */
export function workloadsFor(count) {
  const many = count(200_000);
  const bare = join(top, 'test/bench/bare-put.mjs');
  const library = (...words) =>
    JSON.parse(
      execFileSync(node, ['--expose-gc', join(top, 'test/bench/library.mjs'), ...words.map(String)]).toString(),
    );
  const watchLatency = {
    warm: (m) => ours(m, count(5000), 'watch-latency', '-total', String(count(5000)), '-rate', '2000'),
    run: (m) => ours(m, count(3000), 'watch-latency', '-total', String(count(3000)), '-rate', '500'),
  };
  const kubernetes = (pods, compactRevisions) => ({
    async run(m) {
      const before = m.cpu();
      const size = [`-pods=${count(pods)}`, `-compact=${compactRevisions}`, '-watchers=100'];
      // With `-saturated`, kubeload counts watch events that lack their previous value as `lostPrevKv` instead of
      // failing, so the other metrics are still reported.
      const { out, cpu } = await tool('kubeload', ['-endpoints', m.endpoints, ...size, '-saturated']);
      const seen = JSON.parse(out.slice(out.indexOf('{')));
      return { ...seen, serverCpuSeconds: m.cpu() - before, loadCpuSeconds: cpu };
    },
  });
  return {
    'put-1': { warm: (m) => put(m, count(15_000), 1, 1), run: (m) => put(m, count(10_000), 1, 1) },
    'put-1-cold': { run: (m) => put(m, count(5000), 1, 1) },
    young: { run: youngMember },
    'three-young': { members: 3, run: youngMember },
    // The `node-alone` workloads show the best that Node can do, using a stub server that only writes, syncs and
    // responds.
    'young-node-alone': { program: bare, run: youngMember },
    'three-young-node-alone': { program: bare, members: 3, run: youngMember },
    busy: { run: (m) => besideTwoLoops(() => youngMember(m)) },
    'three-busy': { members: 3, run: (m) => besideTwoLoops(() => youngMember(m)) },
    'busy-node-alone': { program: bare, run: (m) => besideTwoLoops(() => youngMember(m)) },
    'three-busy-node-alone': { program: bare, members: 3, run: (m) => besideTwoLoops(() => youngMember(m)) },
    'put-1000': { run: (m) => put(m, many, 1000, 100) },
    'first-puts': { run: firstPuts },
    'range-linear-1000': { setup: oneKey, run: (m) => range(m, many) },
    'range-serial-1000': { setup: oneKey, run: (m) => range(m, many, '--consistency=s') },
    'txn-4': { warm: (m) => txns(m, count(50_000)), run: (m) => txns(m, count(50_000)) },
    'watch-latency': watchLatency,
    'watch-latency-node-alone': { program: bare, ...watchLatency },
    'watch-1000': { run: (m) => fanOut(m, 1000, count(1000)) },
    'watch-10000': { run: (m) => fanOut(m, 10_000, count(100)) },
    keepalive: { run: (m) => bench(m, many, 'lease-keepalive', '--clients=100', '--conns=10', `--total=${many}`) },
    'tls-put-1000': { tls: true, run: (m) => put(m, many, 1000, 100) },
    'tls-range-linear-1000': { tls: true, setup: oneKey, run: (m) => range(m, many) },
    'tls-range-serial-1000': { tls: true, setup: oneKey, run: (m) => range(m, many, '--consistency=s') },
    ...threeMembers(count),
    'leader-change': leaderChange(count),
    secure: secure(count),
    'put-cost': putCost(count),
    ...authChanges(count),
    breadth: breadth(count),
    chores: choresWorkload(count),
    ...scriptWorkloads,
    ...controlPlane(count),
    ...muchAtOnce(count),
    ...catchUp(count),
    ...peers(count),
    ...scale,
    'large-store': largeStore(count),
    compaction: compaction(count),
    'snapshot-save': snapshotSave(count),
    // Measures puts from 1,000 concurrent callers inside the member's own process, without a network.
    'in-process': {
      bare: true,
      only: 'tsetcd',
      run(m) {
        const words = [join(top, 'test/bench/in-process.mjs'), join(m.dir, 'data'), String(count(500_000)), '1000'];
        return JSON.parse(execFileSync(process.execPath, words).toString());
      },
    },
    // These workloads measure the client library. `test-cluster` starts 1,000 three-member test clusters, and `view`
    // keeps a local copy of 100,000 keys.
    'test-cluster': { bare: true, only: 'tsetcd', run: () => library('cluster', count(1000)) },
    'library-gets': { setup: oneKey, warm: (m) => range(m, count(20_000)), run: libraryGets },
    view: { run: (m) => library('view', m.endpoints, count(100_000)) },
    // Simulates a Kubernetes control plane (test/reference/kubeload): pods are written in transactions, and clients
    // list them with RangeStream and then watch. Leases and compactions are included.
    kubernetes: kubernetes(5000, 5000),
    'kubernetes-compactions': kubernetes(2000, 1000),
    // The `kubernetes` workload, after V8 has optimized the code for transactions.
    'kubernetes-warm': { warm: (m) => txns(m, count(50_000)), ...kubernetes(5000, 5000) },
    // The duration of a command, in ms and as a multiple of an empty Node program's. To measure an executable, set
    // TSETCD_PROGRAM to it, and TSETCD_NODE to the Node to compare with.
    'cli-start': {
      async run(m) {
        const ctl = m.kind === 'etcd' ? [join(bin, 'etcdctl')] : commandFor(m.members[0].program);
        const socketOnly = join(top, 'test/bench/socket-only.cjs');
        const times = startTimes(
          {
            node: [node, '-e', '0'],
            socket: [node, socketOnly, m.members[0].endpoint],
            put: [...ctl, 'put', 'a', 'b', ...m.toolFlags],
            get: [...ctl, 'get', 'a', ...m.toolFlags],
            putAfterFlag: [...ctl, '--endpoints', m.endpoints, 'put', 'a', 'b'],
            memberList: [...ctl, 'member', 'list', ...m.toolFlags],
            endpointHealth: [...ctl, 'endpoint', 'health', ...m.toolFlags],
            alarmList: [...ctl, 'alarm', 'list', ...m.toolFlags],
            help: [...ctl, '--help'],
            version: [...ctl, 'version'],
            completion: [...ctl, 'completion', 'bash'],
          },
          count(60),
          m.dir,
        );
        const out = {};
        const began = performance.now();
        execFileSync('xargs', ['-I{}', ...ctl, 'put', 'a', '{}', ...m.toolFlags], {
          input: 'b\n'.repeat(count(200)),
          stdio: ['pipe', 'ignore', 'inherit'],
        });
        out.putsByXargsMs = performance.now() - began;
        for (const [name, ms] of Object.entries(times)) out[`${name}Ms`] = ms;
        for (const [name, ms] of Object.entries(times)) if (name !== 'node') out[`${name}PerNode`] = ms / times.node;
        for (const name of ['put', 'putAfterFlag', 'memberList', 'endpointHealth', 'alarmList'])
          out[`${name}PerSocket`] = times[name] / times.socket;
        return out;
      },
    },
    'cold-start': {
      bare: true,
      async run(m) {
        const ms = await m.start();
        await m.stop();
        await m.dropData();
        return { ms };
      },
    },
    // The cost of filling, listing and reopening a store of 1,000,000 keys. `--keys` sets another number.
    restart: {
      once: true,
      async run(m, { keys }) {
        const cpuBefore = m.cpu();
        const filled = await tool('load', [
          ...m.toolFlags,
          'fill',
          '-keys',
          String(keys),
          '-leases',
          String(Math.round(keys / 10)),
        ]);
        const fillCpuUs = ((m.cpu() - cpuBefore) / keys) * 1e6;
        const writtenBytesPerPut = (m.writtenMB() * 1e6) / keys;
        const filledMemory = m.memory();
        const paging = await tool('load', [...m.toolFlags, 'page', '-limit', '500']);
        const big = await tool('load', [
          ...m.toolFlags,
          'bigrange',
          '-keys',
          String(Math.min(100_000, Math.round(keys / 10))),
        ]);
        await m.stop();
        const cleanMs = await firstRead(m);
        const cleanCpuMs = m.cpu() * 1000;
        await sleep(1000);
        const memory = m.memory();
        await put(m, count(20_000), 100, 10);
        await m.stop('SIGKILL');
        const killMs = await firstRead(m);
        return {
          cleanMs,
          cleanCpuMs,
          killMs,
          killCpuMs: m.cpu() * 1000,
          ...memory,
          fillSeconds: last(/seconds ([\d.]+)/, filled.out),
          fillCpuUs,
          fillRssAnonMB: filledMemory.rssAnonMB,
          writtenBytesPerPut,
          pageSeconds: last(/seconds ([\d.]+)/, paging.out),
          bigRangeSeconds: last(/median ([\d.]+)/, big.out),
          diskMB: m.diskMB(),
        };
      },
    },
    ...backupCatchUp,
    ...mirror,
    ...proxy(count),
    ...sidecars(count),
    ...noisy,
    ...scheduler,
    ...latency,
    ...outages,
  };
}

/**
 * Starts the members, and returns the time in ms until they pass a health check, which includes a linearizable read.
 */
const firstRead = (members) => members.start();
