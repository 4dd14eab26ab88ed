// Starts the etcd or tsetcd processes of a benchmark, with or without TLS, and measures their resource use.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../support/free-ports.mjs';
import { httpGet, memberFlags, ServerProcess } from '../support/server-process.mjs';
import { sleep } from '../support/wait.mjs';

export const top = join(dirname(fileURLToPath(import.meta.url)), '../..');
export const bin = join(top, '.cache/reference/bin');
/** TSETCD_PROGRAM names a standalone tsetcd executable to measure instead of this checkout. */
const { TSETCD_PROGRAM: single } = process.env;
/** The Node executable used to run tsetcd from this checkout. */
export const node = process.env.TSETCD_NODE ?? process.execPath;

/** Returns the words that start a build of tsetcd. A file of more than 1 MiB is an executable with its own runtime. */
export function commandFor(program = single ?? join(top, 'bin/tsetcd'), nodeFlags = []) {
  return statSync(program).size > 2 ** 20 ? [resolve(program)] : [node, ...nodeFlags, program];
}

/** The allocator settings that a build ships: those in the systemd unit of its checkout, or else of this one. */
function readAllocatorSettings(program = single ?? join(top, 'bin/tsetcd')) {
  const unit = [join(program, '../..'), top].map((dir) => join(dir, 'deploy/tsetcd.service')).find(existsSync);
  const settings = readFileSync(unit, 'utf8').matchAll(/\b(MALLOC_\w+)=(\d+)/g);
  return Object.fromEntries(settings.map(([, name, value]) => [name, value]));
}

// With this variable, Node reads all CA certificates at each start. That takes 80 ms, twice as long as the start
// itself.
delete process.env.NODE_EXTRA_CA_CERTS;
const ticksPerSecond = 100;
/** The poll interval is short, because benchmarks measure a member's start-up time. */
const startLimits = { timeoutMs: 120_000, pollMsMax: 2 };
/** Interval at which a joining member's status is polled. */
const lookMs = 50;

const freePort = async () => (await freePorts(1))[0];

/** User and system CPU seconds of a process so far, all threads. */
export function cpuSeconds(pid) {
  const f = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1].split(' ');
  return (Number(f[11]) + Number(f[12])) / ticksPerSecond;
}

/** A memory field of a process's status, such as `RssAnon`, in MB. */
export function memoryMB(pid, field) {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1] ?? 0) / 1024);
}

export class Member extends ServerProcess {
  constructor(kind, name, dir, scheme, nodeFlags, program) {
    super();
    Object.assign(this, {
      kind,
      name,
      dir: join(dir, name),
      logFile: join(dir, `${name}.log`),
      scheme,
      nodeFlags,
      program,
    });
  }
  async takePorts() {
    this.endpoint = `127.0.0.1:${await freePort()}`;
    this.url = `${this.scheme}://${this.endpoint}`;
    this.peer = `${this.scheme}://127.0.0.1:${await freePort()}`;
  }
  /** Starts the member, and waits until it is healthy. */
  start(cluster, extra) {
    return this.run(this.command(cluster, extra));
  }
  command(cluster, extra) {
    const flags = [
      ...memberFlags({
        name: this.name,
        dataDir: this.dir,
        clientUrl: this.url,
        listenPeerUrl: this.listenPeer ?? this.peer,
        peerUrl: this.peer,
        initialCluster: cluster,
      }),
      ...(this.flags ?? []),
      ...['--log-level', 'warn', '--quota-backend-bytes', '68719476736', ...extra],
    ];
    const ours = commandFor(this.program, this.nodeFlags);
    const words = this.kind === 'etcd' ? [join(bin, 'etcd')] : [...ours, 'server'];
    return [...words, ...flags];
  }
  spawnCommand(words, env = process.env) {
    return super.spawnCommand(words, this.kind === 'tsetcd' ? { ...readAllocatorSettings(this.program), ...env } : env);
  }
  /** Calls the JSON gateway, which returns IDs and indexes as strings. */
  async ask(path, request = {}) {
    const response = await fetch(`${this.url}/v3/${path}`, { method: 'POST', body: JSON.stringify(request) });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
  }
  status() {
    return this.ask('maintenance/status');
  }
  async isHealthy() {
    return (await httpGet(`${this.url}/health`, 1000, this.clientTls).catch(() => undefined))?.status === 200;
  }
  run(command) {
    return this.spawnCommand(command).ready(startLimits);
  }
}

/** A cluster whose members all run the same program. */
export class Cluster {
  /**
   * Options: `members` is 1 or 3. `tls` applies to clients and peers. `dir` is the parent of the cluster's directory.
   * `program` replaces this checkout's tsetcd. `Kind` is the member class for other servers, such as ZooKeeper. `users`
   * get client certificates, which the members then require.
   */
  constructor(kind, { members = 1, tls = false, users = [], dir, nodeFlags = [], program, Kind = Member }) {
    this.kind = kind;
    this.dir = mkdtempSync(join(dir, 'tsetcd-bench-'));
    this.tls = tls;
    this.users = users;
    const names = members === 1 ? ['default'] : Array.from({ length: members }, (_, i) => `m${i + 1}`);
    this.members = names.map((name) => new Kind(kind, name, this.dir, tls ? 'https' : 'http', nodeFlags, program));
  }
  /** Starts all members, and returns the time in ms until all of them were healthy. */
  async start() {
    const pki = join(this.dir, 'pki');
    if (this.members[0].endpoint === undefined) {
      for (const m of this.members) await m.takePorts();
      if (this.tls) {
        const cert = (...words) =>
          execFileSync(join(top, 'bin/tsetcd'), ['cert', ...words, '--dir', pki], { stdio: 'ignore' });
        cert('init');
        for (const role of ['server', 'peer']) cert('issue', role, '--host', '127.0.0.1,localhost');
        for (const user of this.users) cert('issue', user, '--for', 'client');
        if (this.users.length > 0) for (const m of this.members) m.clientTls = this.tlsOptions(this.users[0]);
      }
    }
    const cluster = this.members.map((m) => `${m.name}=${m.peer}`).join(',');
    const extra = this.tls
      ? [
          ...['--cert-file', join(pki, 'server.crt'), '--key-file', join(pki, 'server.key')],
          ...['--peer-cert-file', join(pki, 'peer.crt'), '--peer-key-file', join(pki, 'peer.key')],
          ...['--peer-trusted-ca-file', join(pki, 'ca.crt'), '--peer-client-cert-auth'],
          ...(this.users.length > 0 ? ['--trusted-ca-file', join(pki, 'ca.crt'), '--client-cert-auth'] : []),
        ]
      : [];
    const begun = performance.now();
    this.spawnOne = (m) => m.spawnCommand(m.command(cluster, extra));
    this.startOne = (m) => m.start(cluster, extra);
    await Promise.all(this.members.map(this.startOne));
    return performance.now() - begun;
  }
  /** Adds an empty learner and starts its process. */
  async addLearner() {
    const [first] = this.members;
    const learner = new Member(this.kind, 'learner', this.dir, first.scheme, [], first.program);
    await learner.takePorts();
    const { member } = await first.ask('cluster/member/add', { peerURLs: [learner.peer], isLearner: true });
    const all = [...this.members, learner].map((m) => `${m.name}=${m.peer}`).join(',');
    this.learner = learner.spawnCommand(learner.command(all, ['--initial-cluster-state=existing']));
    return { learner, id: member.ID };
  }
  /** Adds an empty learner, and waits until it has caught up. Returns a function that removes it. */
  async join() {
    const [first] = this.members;
    const { raftAppliedIndex: wanted } = await first.status();
    const { learner, id } = await this.addLearner();
    // Poll the applied index. A learner never passes the health check, because it serves no linearizable reads.
    for (let there = 0; there < Number(wanted); await sleep(lookMs)) {
      try {
        there = Number((await learner.status()).raftAppliedIndex);
      } catch (error) {
        if (!learner.alive) throw error;
      }
    }
    return async () => {
      await first.ask('cluster/member/remove', { ID: id });
      await learner.stop('SIGKILL');
      rmSync(learner.dir, { recursive: true, force: true });
    };
  }
  async findLeader() {
    const statuses = await Promise.all(this.members.map((m) => m.status()));
    return this.members[statuses.findIndex((s) => s.leader === s.header.member_id)];
  }
  get endpoints() {
    return this.members.map((m) => (this.tls ? m.url : m.endpoint)).join(',');
  }
  /** The connection flags for etcd's tools. */
  get toolFlags() {
    return [`--endpoints=${this.endpoints}`, ...(this.tls ? [`--cacert=${join(this.dir, 'pki/ca.crt')}`] : [])];
  }
  /** Returns the flags that make etcd's tools connect with this user's client certificate. */
  tlsFlags(user) {
    const pki = join(this.dir, 'pki');
    return [`--cacert=${pki}/ca.crt`, `--cert=${pki}/${user}.crt`, `--key=${pki}/${user}.key`];
  }
  /** Returns Node's TLS options for connecting with this user's client certificate. */
  tlsOptions(user) {
    const read = (name) => readFileSync(join(this.dir, 'pki', name));
    return { ca: read('ca.crt'), cert: read(`${user}.crt`), key: read(`${user}.key`) };
  }
  cpu() {
    return this.memberCpu().reduce((sum, seconds) => sum + seconds, 0);
  }
  /** Returns the CPU seconds of each member, with all its threads. */
  memberCpu() {
    return this.members.map(({ pid }) => cpuSeconds(pid));
  }
  /**
   * Returns the CPU seconds of each tsetcd member's main thread. The list is empty for etcd and ZooKeeper, which have
   * no single event loop.
   */
  mainThreadCpu() {
    return this.kind === 'tsetcd' ? this.members.map(({ pid }) => cpuSeconds(`${pid}/task/${pid}`)) : [];
  }
  /** Returns the highest memory use among the members, in MB. */
  memory() {
    const of = (field) => Math.max(...this.members.map((m) => memoryMB(m.pid, field)));
    return { rssAnonMB: of('RssAnon'), vmRssMB: of('VmRSS') };
  }
  /**
   * Returns the MB that all members passed to write system calls, including responses to clients. Linux's `write_bytes`
   * counter would overstate small writes, because it counts whole multi-page blocks (folios) of the page cache.
   */
  writtenMB() {
    const bytes = this.members.map((m) =>
      Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${m.pid}/io`, 'utf8'))?.[1] ?? 0),
    );
    return bytes.reduce((a, b) => a + b) / 1e6;
  }
  diskMB(subdirectory = '') {
    const walk = (p) =>
      statSync(p).isDirectory() ? readdirSync(p).reduce((a, n) => a + walk(join(p, n)), 0) : statSync(p).blocks * 512;
    return Math.round(walk(join(this.members[0].dir, subdirectory)) / 1e6);
  }
  async stop(signal = 'SIGTERM') {
    await Promise.all(this.members.map((m) => m.stop(signal)));
  }
  async dropData() {
    for (const m of this.members) rmSync(m.dir, { recursive: true, force: true });
  }
  async remove() {
    await this.learner?.stop('SIGKILL');
    await this.stop('SIGKILL');
    rmSync(this.dir, { recursive: true, force: true });
  }
}
