// Times each job of jobs.mjs at its usual size and at ten times that, and prints how its CPU time and memory grow.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { library } from '../loads.mjs';
import { Cluster, commandFor, cpuSeconds, memoryMB } from '../members.mjs';
import { fillStore, jobs } from './jobs.mjs';

const usualKeys = 6000;
const jobMsMax = 60_000;
const sampleMs = 10;
/** Shorter times are below the resolution of the system's counters. */
const cpuSecondsMin = 0.05;

function readEndedChildrenCpuSeconds() {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

/** Gives the jobs their four interfaces. `processes` collects those whose memory counts. */
async function openInterfaces(cluster, processes) {
  const [member] = cluster.members;
  const tsetcd = [...commandFor(), ...cluster.toolFlags, '--command-timeout=120s'];
  const options = { cwd: cluster.dir, env: { ...process.env, HOME: cluster.dir } };
  async function run([file, ...words]) {
    const child = spawn(file, words, { ...options, stdio: ['ignore', 'ignore', 'pipe'], timeout: jobMsMax });
    let errors = '';
    child.stderr.on('data', (text) => (errors = (errors + text).slice(-500)));
    processes.add(child.pid);
    const [code] = await once(child, 'close');
    processes.delete(child.pid);
    if (code !== 0) throw new Error(`exit status ${code}: ${errors}`);
  }
  async function send(pid, url, init) {
    processes.add(pid);
    const response = await fetch(url, init);
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    return text;
  }
  const ui = spawn(tsetcd[0], [...tsetcd.slice(1), 'ui'], { ...options, stdio: ['ignore', 'pipe', 'ignore'] });
  const [site, token] = (await once(createInterface(ui.stdout), 'line'))[0].split('#token=');
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
  const script = new URL('library-jobs.mjs', import.meta.url).pathname;
  return {
    ui,
    dir: cluster.dir,
    endpoint: member.endpoint,
    command: (line) => run([...(line.startsWith('util') ? commandFor() : tsetcd), ...line.split(' ')]),
    library: (name, size) => run([process.execPath, script, member.url, name, String(size)]),
    http: (path, body) =>
      send(member.pid, `${member.url}/${path}`, body && { method: 'POST', body: JSON.stringify(body) }),
    console: (method, body) =>
      send(ui.pid, `${site}api/${method}`, { method: 'POST', headers, body: JSON.stringify(body) }),
  };
}

/** Returns the CPU seconds of the client and the member, and the peak memory of the process that does the job. */
async function measureJobs(dir, size, names) {
  const cluster = new Cluster('tsetcd', { dir });
  const processes = new Set();
  const costs = new Map();
  let [via, client] = [];
  try {
    await cluster.start();
    via = await openInterfaces(cluster, processes);
    client = library().connect({ endpoints: cluster.endpoints, transport: 'builtin' });
    const store = await fillStore(client, via.dir, size);
    const readCpu = () => cluster.cpu() + cpuSeconds(via.ui.pid) + readEndedChildrenCpuSeconds();
    for (const name of names) {
      let mb = 0;
      const sample = () => {
        for (const pid of processes) mb = Math.max(mb, tryReadMemory(pid));
      };
      const [before, timer] = [readCpu(), setInterval(sample, sampleMs)];
      try {
        await jobs[name](via, store);
        sample();
        costs.set(name, { cpu: Math.max(readCpu() - before, cpuSecondsMin), mb });
      } catch (error) {
        console.error(`${name}: ${error.message}`);
        process.exitCode = 1;
      }
      clearInterval(timer);
      processes.clear();
    }
  } finally {
    via?.ui.kill('SIGKILL');
    client?.close();
    await cluster.remove();
  }
  return costs;
}

function tryReadMemory(pid) {
  try {
    return memoryMB(pid, 'RssAnon');
  } catch {
    return 0;
  }
}

export const breadth = (count) => ({
  bare: true,
  once: true,
  only: 'tsetcd',
  async run({ dir }, { loads }) {
    const names = Object.keys(jobs).filter((name) => loads?.some((part) => name.includes(part)) ?? true);
    const usual = await measureJobs(dir, count(usualKeys), names);
    const large = await measureJobs(dir, 10 * count(usualKeys), names);
    const rows = [...large].flatMap(([name, { cpu, mb }]) => {
      const small = usual.get(name);
      return small === undefined ? [] : [{ name, cpu, cpuGrowth: cpu / small.cpu, mb, memoryGrowth: mb / small.mb }];
    });
    rows.sort((a, b) => b.cpuGrowth - a.cpuGrowth);
    const print = (name, cells) => console.log(name.padEnd(44) + cells.map((cell) => cell.padStart(10)).join(''));
    print('at ten times the usual size', ['CPU s', 'growth', 'MB', 'growth']);
    for (const { name, ...figures } of rows)
      print(
        name,
        Object.values(figures).map((figure) => figure.toFixed(1)),
      );
    const findWorst = (field) => Math.max(...rows.map((row) => row[field]));
    return { worstCpuGrowth: findWorst('cpuGrowth'), worstMemoryGrowth: findWorst('memoryGrowth') };
  },
});
