// Prints how the CPU time and memory of jobs grow: those of jobs.mjs and wide-jobs.mjs with ten times the data, and
// those of sparse-jobs.mjs with what they select. `--loads sparse,wide: locks` runs the jobs with such a part in their name.
// `--loads deployment --baseline PROGRAM` runs only the rows of deployment.mjs, and compares them with another build.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { library } from '../loads.mjs';
import { Cluster, commandFor, cpuSeconds, memoryMB } from '../members.mjs';
import { measureDeployment } from './deployment.mjs';
import { fillStore, jobs } from './jobs.mjs';
import { fillSparseStore, groupBytes, sparseJobs } from './sparse-jobs.mjs';
import { wideJobs, wideSetup } from './wide-jobs.mjs';

const usualKeys = 6000;
const usualUsers = 1000;
const sparseStoreBytes = 500e6;
const jobMsMax = 180_000;
const sampleMs = 10;
/** Shorter times are below the resolution of the system's counters. */
const cpuSecondsMin = 0.05;

function readEndedChildrenCpuSeconds() {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
}

const readLines = (stream, count) =>
  new Promise((resolve) =>
    stream.on('data', (bytes) => (count -= bytes.toString('latin1').split('\n').length - 1) <= 0 && resolve()),
  );

/** Gives the jobs their four interfaces. `processes` collects those whose memory counts. */
async function openInterfaces(cluster, processes) {
  const [member] = cluster.members;
  const tsetcd = [...commandFor(), ...cluster.toolFlags, '--command-timeout=120s'];
  const options = { cwd: cluster.dir, env: { ...process.env, HOME: cluster.dir, VISUAL: 'true', EDITOR: 'true' } };
  /** A program that does not exit by itself is stopped after it has printed `lines`, or once `during` has finished. */
  async function run([file, ...words], { input = '', lines, during, status = 0 } = {}) {
    const stdio = ['pipe', lines === undefined ? 'ignore' : 'pipe', 'pipe'];
    const child = spawn(file, words, { ...options, stdio, timeout: jobMsMax });
    let errors = '';
    child.stderr.on('data', (text) => (errors = (errors + text).slice(-500)));
    child.stdin.on('error', () => {}).end(input);
    processes.add(child.pid);
    const closed = once(child, 'close');
    const work = lines === undefined ? during?.(child) : readLines(child.stdout, lines);
    try {
      const [code] = await Promise.race([closed, work?.then(() => [0]) ?? closed]);
      if (code !== status) throw new Error(`exit status ${code}: ${errors}`);
    } finally {
      child.kill('SIGKILL');
      await closed;
      processes.delete(child.pid);
    }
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
    command: (line, how) => run([...(/^util|--endpoints/.test(line) ? commandFor() : tsetcd), ...line.split(' ')], how),
    /** Runs a script whose arguments are the words that start tsetcd. */
    bash: (text) => run(['env', `ETCDCTL_ENDPOINTS=${member.endpoint}`, 'bash', '-c', text, 'bash', ...commandFor()]),
    library: (name, size) => run([process.execPath, script, member.url, name, String(size)]),
    http: (path, body) =>
      send(member.pid, `${member.url}/${path}`, body && { method: 'POST', body: JSON.stringify(body) }),
    /** Reads a streamed response until it has had `count` keys. */
    async stream(path, body, count) {
      processes.add(member.pid);
      const response = await fetch(`${member.url}/${path}`, { method: 'POST', body: JSON.stringify(body) });
      let rest = '';
      for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
        const parts = (rest + text).split('"key"');
        if ((count -= parts.length - 1) <= 0) return;
        rest = parts.at(-1);
      }
      throw new Error(`${count} keys are missing`);
    },
    download: (path) => send(ui.pid, new URL(path, site), { headers }),
    console: (method, body) =>
      send(ui.pid, `${site}api/${method}`, { method: 'POST', headers, body: JSON.stringify(body) }),
  };
}

/** Returns the CPU seconds of the client and the member, and the peak memory of the process that does the job. */
async function measureJobs(dir, fill, selected) {
  const cluster = new Cluster('tsetcd', { dir });
  const standby = new Cluster('tsetcd', { dir });
  const processes = new Set();
  const costs = new Map();
  let [via, client] = [];
  try {
    await Promise.all([cluster.start(), standby.start()]);
    via = await openInterfaces(cluster, processes);
    client = library().connect({ endpoints: cluster.endpoints, transport: 'builtin' });
    const store = { ...(await fill(client, via)), client, standby: standby.members[0] };
    const readCpu = () => cluster.cpu() + standby.cpu() + cpuSeconds(via.ui.pid) + readEndedChildrenCpuSeconds();
    for (const [name, job] of selected) {
      let mb = 0;
      const sample = () => {
        for (const pid of processes) mb = Math.max(mb, tryReadMemory(pid));
      };
      const [before, timer] = [readCpu(), setInterval(sample, sampleMs)];
      try {
        await job(via, store);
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
    await Promise.all([cluster.remove(), standby.remove()]);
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

function printTable(title, columns, rows) {
  const print = (name, cells) => console.log(name.padEnd(68) + cells.map((cell) => cell.padStart(10)).join(''));
  if (rows.length > 0) print(title, columns);
  for (const { name, ...figures } of rows)
    print(
      name,
      Object.values(figures).map((figure) => figure.toFixed(1)),
    );
}

/** @param fill  takes the size after the arguments that `measureJobs` passes */
async function measureGrowth(dir, size, fill, selected) {
  const usual = await measureJobs(dir, (client, via) => fill(client, via, size), selected);
  const large = await measureJobs(dir, (client, via) => fill(client, via, 10 * size), selected);
  const rows = [...large].flatMap(([name, { cpu, mb }]) => {
    const small = usual.get(name);
    if (small === undefined) return [];
    return [{ name, cpu, cpuGrowth: cpu / small.cpu, mb, memoryGrowth: mb / Math.max(1, small.mb) }];
  });
  rows.sort((a, b) => b.cpuGrowth - a.cpuGrowth);
  printTable('at ten times the usual size', ['CPU s', 'growth', 'MB', 'growth'], rows);
  return rows;
}

async function measureSparse(dir, groups, selected) {
  const costs = await measureJobs(dir, (client, via) => fillSparseStore(client, via, groups), selected);
  const rows = [...costs].flatMap(([name, { cpu, mb }]) => {
    const one = name.endsWith('(all)') ? costs.get(name.replace('(all)', '(one)')) : undefined;
    return one === undefined ? [] : [{ name: name.replace(' (all)', ''), cpu, mb, extraMB: mb - one.mb }];
  });
  rows.sort((a, b) => b.extraMB - a.extraMB);
  printTable(`1 % of ${Math.round((groups * groupBytes) / 1e6)} MB`, ['CPU s', 'MB', 'over one'], rows);
  return rows;
}

const nameJobs = (group, table) => Object.entries(table).map(([name, job]) => [`${group}: ${name}`, job]);

export const breadth = (count) => ({
  bare: true,
  once: true,
  only: 'tsetcd',
  runsBaselines: true,
  async run({ dir }, { loads, baselines }) {
    const isSelected = (name) => loads?.some((part) => name.includes(part)) ?? true;
    const [usual, sparse, wide] = [
      nameJobs('usual', jobs),
      nameJobs('sparse', sparseJobs),
      nameJobs('wide', wideJobs),
    ].map((all) => all.filter(([name]) => isSelected(name)));
    const rows = [];
    if (usual.length > 0)
      rows.push(
        ...(await measureGrowth(dir, count(usualKeys), (client, via, size) => fillStore(client, via.dir, size), usual)),
      );
    if (sparse.length > 0)
      rows.push(...(await measureSparse(dir, count(Math.round(sparseStoreBytes / groupBytes)), sparse)));
    if (wide.length > 0)
      rows.push(
        ...(await measureGrowth(dir, count(usualUsers), (client, via, size) => ({ size }), [
          ...nameJobs('wide', wideSetup),
          ...wide,
        ])),
      );
    if (isSelected('deployment'))
      printTable(
        "apply of 4,000 keys, and a light client's p99 beside it",
        ['apply ms', 'min', 'max', 'p99 ms', 'min', 'max'],
        await measureDeployment(dir, baselines),
      );
    if (rows.length === 0) return {};
    const findWorst = (field) => Math.max(0, ...rows.map((row) => row[field] ?? 0));
    return {
      worstCpuGrowth: findWorst('cpuGrowth'),
      worstMemoryGrowth: findWorst('memoryGrowth'),
      worstSparseExtraMB: findWorst('extraMB'),
    };
  },
});
