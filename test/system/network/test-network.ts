/**
 * Three machines on a bridge, each in a network namespace, and two name servers. This process must be the first of new
 * user, network, mount and PID namespaces, so that no address leads to the real network, and all processes end with it.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { TestCA } from '../../support/certificates.ts';
import { DnsServer } from '../../support/net/dns.ts';
import { memberFlags, ServerProcess } from '../../support/server-process.mjs';
import { until } from '../../support/wait.mjs';

export interface Programs {
  /** The command that starts a member. */
  readonly server: readonly string[];
  /** The command that starts tsetcd. */
  readonly tool: readonly string[];
  /** Node, and the library that it loads. */
  readonly node: string;
  readonly library: string;
}

const ip = (line: string): void => void execFileSync('ip', line.split(' '));

export class Machine extends ServerProcess {
  readonly name: string;
  readonly logFile: string;
  readonly #network: TestNetwork;
  address: string;
  peerUrl: string;
  /** Whether the member should be running. */
  isStarted = false;

  constructor(network: TestNetwork, number: number) {
    super();
    this.#network = network;
    this.name = `m${number}`;
    this.logFile = `${this.name}.log`;
    this.address = `10.77.0.1${number}`;
    this.peerUrl = `${network.scheme}://${this.name}.test:2380`;
    ip(`netns add ${this.name}`);
    ip(`link add ${this.name} master lan up type veth peer name eth0 netns ${this.name}`);
    for (const line of [
      'link set lo up',
      `address add ${this.address}/24 dev eth0`,
      `address add fe80::${number}/64 dev eth0 nodad`,
      'link set eth0 addrgenmode none',
      'link set eth0 up',
    ])
      this.ip(line);
    network.setAddress(`${this.name}.test`, this.address);
  }

  get url(): string {
    return `${this.#network.scheme}://${this.address}:2379`;
  }

  ip(line: string): void {
    ip(`-n ${this.name} ${line}`);
  }

  start(...more: string[]): void {
    const { programs, machines, scheme, serverTlsFlags } = this.#network;
    const flags = memberFlags({
      name: this.name,
      dataDir: this.name,
      clientUrl: this.url,
      listenPeerUrl: `${scheme}://0.0.0.0:2380`,
      peerUrl: this.peerUrl,
      initialCluster: machines.flatMap((m) => m.peerUrl.split(',').map((url) => `${m.name}=${url}`)).join(),
    });
    // Without the strict check, members can be added during a cluster's first seconds.
    const words = [...programs.server, ...flags, ...serverTlsFlags, '--strict-reconfig-check=false', ...more];
    this.spawnCommand(['ip', 'netns', 'exec', this.name, ...words]);
    this.isStarted = true;
  }

  async kill(): Promise<void> {
    this.isStarted = false;
    await this.stop('SIGKILL');
  }

  async restart(...more: string[]): Promise<void> {
    await this.kill();
    this.start(...more);
  }

  /** Calls the JSON gateway; undefined without a response. */
  async call(path: string, body: object = {}, timeoutMs?: number) {
    const text = await this.#network.fetch(`${this.url}/v3/${path}`, JSON.stringify(body), {}, timeoutMs);
    return text?.startsWith('{') ? JSON.parse(text) : undefined;
  }

  async acceptsWrites(): Promise<boolean> {
    return (await this.call('kv/put', { key: 'aw==' }))?.header !== undefined;
  }

  async fetchId(): Promise<string> {
    return until('the member id', async () => (await this.call('maintenance/status'))?.header?.member_id);
  }

  /** Whether this member has opened a connection to another, given by its decimal id. */
  async reaches(id: string): Promise<boolean> {
    const metrics = (await this.#network.fetch(`${this.url}/metrics`)) ?? '';
    return new RegExp(`^etcd_network_active_peers.*Remote="${BigInt(id).toString(16)}"} 1`, 'm').test(metrics);
  }
}

export class TestNetwork {
  readonly programs: Programs;
  readonly scheme: string;
  readonly nameServers: readonly DnsServer[];
  readonly machines: readonly Machine[];
  readonly serverTlsFlags: readonly string[] = [];
  readonly #toolFlags: readonly string[] = [];
  readonly caFile: string | undefined;
  #console: Promise<URL> | undefined;

  static async create(programs: Programs, scheme: string): Promise<TestNetwork> {
    execFileSync('mount', ['-t', 'tmpfs', 'none', '/run']);
    for (const line of ['link set lo up', 'link add lan up type bridge']) ip(line);
    const addresses = ['10.77.0.1', '10.77.0.2'];
    for (const address of addresses) ip(`address add ${address}/24 dev lan`);
    const files = {
      'resolv.conf': addresses.map((address) => `nameserver ${address}\n`).join(''),
      hosts: '127.0.0.1 localhost\n::1 localhost\n',
      'nsswitch.conf': 'hosts: files dns\n',
    };
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(name, text);
      execFileSync('mount', ['--bind', name, `/etc/${name}`]);
    }
    return new TestNetwork(programs, scheme, await Promise.all(addresses.map((at) => DnsServer.start(at, 53))));
  }

  private constructor(programs: Programs, scheme: string, nameServers: readonly DnsServer[]) {
    this.programs = programs;
    this.scheme = scheme;
    this.nameServers = nameServers;
    this.machines = [1, 2, 3].map((number) => new Machine(this, number));
    if (scheme === 'http') return;
    const ca = new TestCA(resolve('ca'));
    const hosts = [1, 2, 3, 4].flatMap((n) => [`DNS:m${n}.test`, `IP:10.77.0.1${n}`, `IP:fe80::${n}`, `IP:fd77::${n}`]);
    const { cert, key } = ca.issue('member', { san: [...hosts, 'DNS:*.etcd', 'DNS:localhost'].join() });
    this.serverTlsFlags = [
      ...['', 'peer-'].flatMap((side) => [`--${side}cert-file=${cert}`, `--${side}key-file=${key}`]),
      `--peer-trusted-ca-file=${ca.ca}`,
    ];
    this.caFile = ca.ca;
    this.#toolFlags = [`--cacert=${ca.ca}`];
  }

  setAddress(name: string, address: string): void {
    for (const server of this.nameServers) server.addresses.set(name, [address]);
  }

  /** Sends a POST with a body, or else a GET. Undefined without a complete response. */
  fetch(url: string, body?: string, headers = {}, timeout = 2000): Promise<string | undefined> {
    const { request } = url.startsWith('https') ? https : http;
    const ca = this.caFile && readFileSync(this.caFile);
    return new Promise((resolve) => {
      const sent = request(url, { method: body ? 'POST' : 'GET', agent: false, ca, headers, timeout }, (response) => {
        let text = '';
        response.setEncoding('utf8').on('data', (part) => (text += part));
        response.on('end', () => resolve(text)).on('error', () => resolve(undefined));
      });
      sent.on('timeout', () => sent.destroy()).on('error', () => resolve(undefined));
      sent.end(body);
    });
  }

  /** The command line of a tsetcd command that connects to members. */
  commandLine(words: readonly string[], endpoints = this.machines[0].url): string[] {
    return [...this.programs.tool, ...this.#toolFlags, `--endpoints=${endpoints}`, ...words];
  }

  /** Runs a program, and returns both of its output streams. */
  async run([file, ...args]: readonly string[]): Promise<{ isOk: boolean; output: string }> {
    return new Promise((resolve) => {
      execFile(file, args, { timeout: 60_000 }, (error, out, err) => resolve({ isOk: !error, output: out + err }));
    });
  }

  /** Starts a program, and collects the lines of both its output streams. */
  spawn([file, ...args]: readonly string[]): string[] {
    const lines: string[] = [];
    const child = spawn(file, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on('line', (l) => lines.push(l));
    return lines;
  }

  /** The result of the library's `clusterHealth`, in a process that must then exit by itself with status 0. */
  async checkHealth() {
    const options = { endpoints: this.machines[0].url, tls: this.caFile && { caFile: this.caFile } };
    const script = `require(${JSON.stringify(this.programs.library)}).clusterHealth(${JSON.stringify(options)})
      .then(({ members }) => console.log(JSON.stringify(members, (_, v) => (typeof v === 'bigint' ? String(v) : v))))`;
    const { isOk, output } = await this.run([this.programs.node, '-e', script]);
    console.error(`clusterHealth: ${output.slice(-600)}`);
    return isOk ? JSON.parse(output.split('\n').find((line) => line.startsWith('[')) ?? '[]') : [];
  }

  /** The findings of the console's cluster view. All calls use one console process, which must survive them. */
  async readConsoleFindings() {
    const { origin, hash } = await (this.#console ??= this.#startConsole());
    const headers = { 'content-type': 'application/json', 'x-console-token': hash.replace('#token=', '') };
    return JSON.parse((await this.fetch(`${origin}/api/cluster`, '{}', headers, 30_000)) ?? '{}').findings ?? [];
  }

  async #startConsole(): Promise<URL> {
    const [file, ...args] = this.commandLine(['ui', '--listen=127.0.0.1:8379']);
    const [printed] = await once(spawn(file, args, { stdio: ['ignore', 'pipe', 'inherit'] }).stdout, 'data');
    return new URL(/http\S+/.exec(String(printed))[0]);
  }
}
