// Runs the load generators, and parses their results.
import { spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { isAbsolute, join } from 'node:path';
import { sleep } from '../support/wait.mjs';
import { bin, cpuSeconds, top } from './members.mjs';

export const median = (values) => values.slice().sort((a, b) => a - b)[Math.floor(values.length / 2)];

/** Loads the client library from dist/. */
export const library = () => createRequire(import.meta.url)(join(top, 'dist/client.cjs'));

/** Runs a program, by default from `bin`, and resolves with its output and CPU time. Aborting `signal` kills the program. */
export function tool(name, argv, signal) {
  return new Promise((resolve, reject) => {
    const child = spawn(isAbsolute(name) ? name : join(bin, name), argv, { stdio: ['ignore', 'pipe', 'pipe'] });
    signal?.addEventListener('abort', () => child.kill('SIGKILL'));
    let out = '';
    child.stdout.on('data', (d) => (out += d));
    child.stderr.on('data', (d) => (out += d));
    let cpu = 0;
    const poll = setInterval(() => {
      try {
        cpu = cpuSeconds(child.pid);
      } catch {
        // The process has just exited.
      }
    }, 50);
    child.on('close', (code) => {
      clearInterval(poll);
      if (code !== 0 && signal?.aborted !== true)
        reject(new Error(`${name} ${argv.join(' ')}: exit ${code}\n${out.slice(-2000)}`));
      else resolve({ out, cpu });
    });
  });
}

/**
 * Returns the number captured by the last match of `re`. Earlier matches may come from a load generator's set-up phase.
 */
export const last = (re, text) => Number([...text.matchAll(new RegExp(re, 'g'))].at(-1)?.[1] ?? NaN);
/** Runs a load once. Returns its rate, its latencies in ms, and the CPU time of the members and the load generator. */
export async function load(members, ops, name, argv) {
  const [before, mainBefore] = [members.cpu(), members.mainThreadCpu()];
  const t = performance.now();
  const { out, cpu } = await tool(name, argv);
  const seconds = (performance.now() - t) / 1000;
  const rate = last(/Requests\/sec:\s+([\d.e+-]+)/, out);
  return {
    rate: Number.isNaN(rate) ? ops / seconds : rate,
    meanMs: last(/Average:\s+([\d.e+-]+) secs/, out) * 1000,
    p50ms: last(/50% in ([\d.e+-]+) secs/, out) * 1000,
    p99ms: last(/\b99% in ([\d.e+-]+) secs/, out) * 1000,
    serverCpuUs: ((members.cpu() - before) / ops) * 1e6,
    // Report the CPU time of the busiest main thread, which would be the bottleneck on a machine with more cores.
    mainThreadUs: (Math.max(...members.mainThreadCpu().map((after, i) => after - mainBefore[i])) / ops) * 1e6,
    loadCpuUs: (cpu / ops) * 1e6,
  };
}

/** Runs `benchmark`, etcd's own load generator. */
export const bench = (members, ops, ...argv) =>
  load(members, ops, 'benchmark', [argv[0], '--precise', ...members.toolFlags, ...argv.slice(1)]);
/** Runs the load generator in test/reference/load. */
export const ours = (members, ops, ...argv) => load(members, ops, 'load', [...members.toolFlags, ...argv]);
export const etcdctl = (members, ...argv) => tool('etcdctl', [...members.toolFlags, ...argv]);

export const put = (members, total, clients, conns) =>
  bench(
    members,
    total,
    'put',
    `--clients=${clients}`,
    `--conns=${conns}`,
    `--total=${total}`,
    '--key-size=8',
    '--val-size=256',
    '--key-space-size=100000',
  );

export const quantile = (list, q) => list.toSorted((a, b) => a - b)[Math.floor((list.length - 1) * q)] ?? NaN;

/**
 * Runs `work` while timing a put and a get every `probeMs`. Returns the metrics from `work`, its duration in seconds
 * (`s`), and the p99 latencies in ms (`put`, `get`).
 */
export async function beside(client, probeMs, work) {
  let isOver = false;
  const follow = async (call) => {
    const times = [];
    while (!isOver) {
      const begun = performance.now();
      await call();
      times.push(performance.now() - begun);
      await sleep(Math.max(0, probeMs - times.at(-1)));
    }
    return quantile(times, 0.99);
  };
  const probes = [follow(() => client.put('probe', 'x')), follow(() => client.get('probe'))];
  for (const probe of probes) probe.catch(() => undefined);
  const begun = performance.now();
  let figures;
  try {
    figures = await work();
  } finally {
    isOver = true;
  }
  const seconds = (performance.now() - begun) / 1000;
  const [put, get] = await Promise.all(probes);
  return { s: seconds, ...figures, put, get };
}
