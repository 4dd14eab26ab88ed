/**
 * One run of a row of `dial-table.ts`. Each kind of client writes its own key to the name `m4.test`, all at the same
 * time, and etcd's Go client does so too. The name's addresses are doors: relays that lead to the clients' own cluster,
 * to another cluster, or wherever an accident points them.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { sleep, until } from '../../support/wait.mjs';
import type { Machine, TestNetwork } from './test-network.ts';

export const clients = ['grpc-js', 'builtin', 'command', 'gateway', 'proxy'] as const;
const lasting = clients.filter((client) => client !== 'command');
export const judge = 'go';
export const doorPort = 12379;
export const gatewayPort = 23790;
const proxyPort = 23791;
/** How long a client may take to recover, ms: twice the limit of an attempt. */
const recoveryMs = 45_000;
/** Longer than the limit of an attempt, ms. */
const socketsEndMs = 25_000;

export interface DialPrograms {
  readonly goWriter: string;
  readonly libraryWriter: string;
}

export interface DialOutcome {
  /** The time from the accident to each client's first write to its own cluster, ms. Absent if it made none. */
  readonly recoveredMs: Record<string, number>;
  /** The clients that wrote to the other cluster. */
  readonly strayed: string[];
  /** Whatever else went wrong. */
  readonly problems: string[];
}

export class Door {
  readonly address: string;
  /** Handles each new connection. */
  serve: (socket: Socket) => void = (socket) => socket.destroy();
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((socket) => this.serve(this.#track(socket)));

  constructor(address: string) {
    this.address = address;
    execFileSync('ip', ['address', 'add', `${address}/24`, 'dev', 'lan']);
    this.open();
  }

  open(): void {
    this.#server.listen(doorPort, this.address);
  }

  /** Refuses new connections. */
  shut(): void {
    this.#server.close();
  }

  leadTo({ address }: { readonly address: string }, delayMs = 0): void {
    this.serve = (near) =>
      setTimeout(() => {
        const far = this.#track(connect(2379, address));
        near.pipe(far).on('close', () => near.destroy());
        far.pipe(near).on('close', () => far.destroy());
        if (near.destroyed) far.destroy();
      }, delayMs);
  }

  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #track(socket: Socket): Socket {
    this.#sockets.add(socket.setNoDelay());
    return socket.on('error', () => {}).on('close', () => this.#sockets.delete(socket));
  }
}

const encode = (key: string): string => Buffer.from(key).toString('base64');
const everything = { key: encode('\0'), range_end: encode('\0') };

/** Starts a member as a cluster of its own. */
export async function startAlone(member: Machine): Promise<void> {
  member.start(`--initial-cluster=${member.name}=${member.peerUrl}`, '--unsafe-no-fsync');
  await until('a cluster', () => member.acceptsWrites(), recoveryMs, 100);
}

export class DialTrial {
  readonly network: TestNetwork;
  readonly own: Machine;
  readonly other: Machine;
  /** Both lead to the clients' own cluster at first, and the name has the address of the first. */
  readonly doors = [new Door('10.77.0.101'), new Door('10.77.0.102')] as const;
  readonly outcome: DialOutcome = { recoveredMs: {}, strayed: [], problems: [] };
  readonly #programs: DialPrograms;
  readonly #processes: Record<string, ChildProcess> = {};
  #struckMs = 0;

  constructor(network: TestNetwork, programs: DialPrograms) {
    this.network = network;
    this.#programs = programs;
    [this.own, this.other] = network.machines;
    for (const door of this.doors) door.leadTo(this.own);
    network.setAddress('m4.test', this.doors[0].address);
  }

  /** Starts both clusters and all clients, and waits for their first writes. */
  async start(hosts = ['m4.test']): Promise<void> {
    const { network, own, other } = this;
    await Promise.all([own, other].map(startAlone));
    const endpoints = hosts.map((host) => `${network.scheme}://${host}:${doorPort}`);
    const { tool, node, library } = network.programs;
    const tls = network.caFile && { caFile: network.caFile };
    const serve = (port: number): string[] => ['start', `--endpoints=${endpoints}`, `--listen-addr=127.0.0.1:${port}`];
    const write = (options: object): string[] => [
      ...[node, '--expose-gc', this.#programs.libraryWriter, library],
      JSON.stringify(options),
    ];
    this.#spawn(judge, [this.#programs.goWriter, judge, ...endpoints], { SSL_CERT_FILE: network.caFile });
    this.#spawn('gateway', [...tool, 'gateway', ...serve(gatewayPort)]);
    this.#spawn('proxy', [...tool, 'grpc-proxy', ...serve(proxyPort), ...(tls ? [`--cacert=${network.caFile}`] : [])]);
    for (const transport of ['grpc-js', 'builtin'])
      this.#spawn(transport, write({ [transport]: { transport, endpoints, tls } }));
    this.#spawn(
      'users of the gateway and the proxy',
      write({
        gateway: { transport: 'builtin', endpoints: `localhost:${gatewayPort}`, tls },
        proxy: { transport: 'builtin', endpoints: `127.0.0.1:${proxyPort}` },
      }),
    );
    // It waits for its value, so that the time of its start does not count.
    this.#spawn('command', network.commandLine(['put', 'command', '--command-timeout=2m'], endpoints.join()));
    const hasWritten = async (): Promise<boolean> => {
      const keys = await this.#listKeys(own);
      return [judge, ...clients].every((key) => key === 'command' || keys.includes(key));
    };
    await until('the first writes', hasWritten, recoveryMs, 100);
  }

  /**
   * Cuts all connections and lets the command write. `heal` runs after `ms`. Resolves when the clients have recovered, or
   * have had their time.
   */
  async strike(ms = 0, heal = (): unknown => undefined): Promise<void> {
    for (const door of this.doors) door.cut();
    this.#struckMs = performance.now();
    // A write that was sent before the cut must not count as a recovery.
    await sleep(100);
    await this.own.call('kv/deleterange', everything, recoveryMs);
    this.#processes['command'].stdin.end('value');
    const healed = sleep(ms).then(heal);
    void this.#noteRecoveries();
    await this.#waitForRecovery(clients, ms + recoveryMs);
    await healed;
  }

  async #noteRecoveries(): Promise<void> {
    for (; ; await sleep(100))
      for (const key of await this.#listKeys(this.own))
        this.outcome.recoveredMs[key] ??= Math.round(performance.now() - this.#struckMs);
  }

  async #waitForRecovery(keys: readonly string[], ms: number): Promise<void> {
    await until(() => keys.every((key) => key in this.outcome.recoveredMs), ms, 100).catch(() => undefined);
  }

  /** Notes a problem unless the condition comes to hold. */
  async require(what: string, condition: () => boolean | Promise<boolean>, ms = socketsEndMs): Promise<void> {
    await until(what, condition, ms, 200).catch(() => this.outcome.problems.push(`not met: ${what}`));
  }

  /** The sockets that a client has open to the doors, in any state. */
  listSockets(client: string): string[] {
    const directory = `/proc/${this.#processes[client].pid}/fd`;
    const readLink = (fd: string): string => {
      try {
        return readlinkSync(`${directory}/${fd}`);
      } catch {
        return 'closed';
      }
    };
    const open = new Set(readdirSync(directory).map(readLink));
    const rows = readFileSync('/proc/net/tcp', 'latin1').split('\n');
    const port = `:${doorPort.toString(16).toUpperCase()}`;
    return rows
      .map((line) => line.trim().split(/\s+/))
      .filter((row) => row[2]?.endsWith(port) && open.has(`socket:[${row[9]}]`))
      .map((row) => row[9]);
  }

  async requireOneSocketEach(): Promise<void> {
    await Promise.all(
      lasting.map((c) => this.require(`${c} keeps one socket`, () => this.listSockets(c).length === 1)),
    );
  }

  /** Checks what every row requires in the end. */
  async finish(waitsForJudge: boolean): Promise<void> {
    const watches = lasting.map((client) =>
      this.require(`the watch of ${client} is at its own cluster`, async () => {
        await this.own.call('kv/put', { key: encode('probe') });
        return `${client}/seen` in this.outcome.recoveredMs;
      }),
    );
    await Promise.all([...watches, this.requireOneSocketEach(), this.#requireExit('command')]);
    if (waitsForJudge) await this.#waitForRecovery([judge], socketsEndMs);
    const stray = await this.#listKeys(this.other);
    this.outcome.strayed.push(...[judge, ...clients].filter((key) => stray.includes(key)));
    await Promise.all(['grpc-js', 'builtin'].map((transport) => this.#closeLibrary(transport)));
  }

  async #closeLibrary(transport: string): Promise<void> {
    const { stdin, stdout } = this.#processes[transport];
    await this.require(`${transport} has no closed socket in memory`, async () => {
      stdin.write('\n');
      return Number(await once(stdout, 'data')) === 0;
    });
    stdin.end();
    await this.#requireExit(transport);
  }

  #requireExit(client: string): Promise<void> {
    return this.require(`${client} exits with status 0`, () => this.#processes[client].exitCode === 0);
  }

  #spawn(name: string, [file, ...args]: readonly string[], env = {}): void {
    const child = spawn(file, args, { env: { ...process.env, ...env } });
    child.stderr.on('data', (text) => process.stderr.write(`${name}: ${text}`));
    this.#processes[name] = child;
  }

  async #listKeys(member: Machine): Promise<string[]> {
    const { kvs = [] } = await member.call('kv/range', everything, recoveryMs);
    return kvs.map(({ key }) => Buffer.from(key, 'base64').toString());
  }
}
