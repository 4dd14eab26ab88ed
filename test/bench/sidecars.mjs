// Measures the latency and resource use of `tsetcd render` and `tsetcd register`, against an etcd or tsetcd server.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep, until } from '../support/wait.mjs';
import { median } from './loads.mjs';
import { cpuSeconds, node, top } from './members.mjs';

const settleMs = 200;
const render = `render web/ --decode json --template-file tmpl --to out --watch --settle ${settleMs}ms`;
const rssAnonMB = (pid) => Number(/RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1]) / 1024;

/** Calls `measure` with helper functions that change keys and start commands. Stops these commands afterwards. */
async function withWorkspace(members, measure) {
  const { connect } = await import(join(top, 'dist/client.js'));
  const client = connect({ endpoints: members.endpoints.split(',') });
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-bench-'));
  writeFileSync(join(dir, 'tmpl'), '{{range .kvs}}server {{.value.Addr}};\n{{end}}');
  const stops = [];
  let serial = 0;
  const change = (i) => client.putJson(`web/${i}`, { Op: 0, Addr: `host-${serial++}:80`, Metadata: null });
  try {
    return await measure({
      change,
      async changeMany(total, keys) {
        for (let at = 0; at < total; at += 100)
          await Promise.all(Array.from({ length: 100 }, (_, i) => change((at + i) % keys)));
      },
      writtenAt: () => statSync(join(dir, 'out'), { throwIfNoEntry: false })?.ctimeMs,
      start(line) {
        const args = [join(top, 'bin/tsetcd'), `--endpoints=${members.endpoints}`, ...line.split(' ')];
        const child = spawn(node, args, { cwd: dir, stdio: 'ignore' });
        const exit = once(child, 'exit');
        stops.push(() => child.kill() && exit);
        return child.pid;
      },
    });
  } finally {
    for (const stop of stops) await stop();
    client.close();
    rmSync(dir, { recursive: true });
  }
}

/**
 * Measures the time from a key change until `render` has rewritten its file, excluding the command's debounce delay.
 */
async function measureLatency({ change, changeMany, writtenAt, start }, keys) {
  await changeMany(keys, keys);
  const pid = start(render);
  await until('the first rendering', writtenAt, 120_000);
  const cpuBefore = cpuSeconds(pid);
  const times = [];
  for (let i = 0; i < 10; i++) {
    const [before, began] = [writtenAt(), performance.now()];
    await change(i);
    await until('the change', () => writtenAt() !== before);
    times.push(performance.now() - began - settleMs);
  }
  const cpuMsPerChange = ((cpuSeconds(pid) - cpuBefore) * 1000) / times.length;
  return {
    keys,
    afterSettleMs: median(times),
    afterSettleMsMax: Math.max(...times),
    cpuMsPerChange,
    renderMB: rssAnonMB(pid),
  };
}

/**
 * Measures both commands' idle resource use with 1,000 keys, and their memory after each of two batches of changes. The
 * first batch also serves as a warm-up.
 */
async function measureFootprint({ changeMany, writtenAt, start }, checkUrl, changes, seconds) {
  await changeMany(1000, 1000);
  const pids = { render: start(render), register: start(`register web host:80 --check ${checkUrl}`) };
  const sample = (suffix, read) =>
    Object.fromEntries(Object.entries(pids).map(([name, pid]) => [name + suffix, read(pid, name)]));
  await until('the first rendering', writtenAt);
  await sleep(2000);
  const before = sample('', cpuSeconds);
  await sleep(seconds * 1000);
  const metrics = {
    ...sample('IdleCpu%', (pid, name) => ((cpuSeconds(pid) - before[name]) / seconds) * 100),
    ...sample('IdleMB', rssAnonMB),
  };
  for (const round of [1, 2]) {
    await changeMany(changes, 1000);
    await sleep(1000);
    Object.assign(metrics, sample(`MB@${(round * changes) / 1000}k`, rssAnonMB));
  }
  return metrics;
}

export function sidecars(count) {
  const latency = (keys) => ({
    run: (members) => withWorkspace(members, (space) => measureLatency(space, count(keys))),
  });
  return {
    'sidecar-render-1k': latency(1000),
    'sidecar-render-10k': latency(10_000),
    'sidecar-render-100k': latency(100_000),
    'sidecar-footprint': {
      once: true,
      run: (members, { seconds = 30 }) => {
        const checkUrl = `http://${members.endpoints.replace('http://', '')}/version`;
        return withWorkspace(members, (space) => measureFootprint(space, checkUrl, count(100_000), seconds));
      },
    },
  };
}
