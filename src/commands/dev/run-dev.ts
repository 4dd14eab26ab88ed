/** Runs a local cluster until a signal arrives, and removes it. */
import { shellHints } from '../../host/platform/commands.ts';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { constants, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { pluralizeCount } from '../../base/text/plural.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { writeStderr } from '../process/output.ts';
import { programNameForHints } from '../process/program-name.ts';
import { type DevProcess, DevProcessGroup } from './dev-processes.ts';
import { chooseFreePorts } from './ports.ts';
import { sleep } from '../../base/sleep.ts';
import { processClock } from '../../host/process-clock.ts';

/** How long the cluster may take to become ready, and the interval between health checks, ms. */
const readyMsMax = 120_000;
const checkPauseMs = 50;

export interface DevClusterOptions {
  readonly members: number;
  readonly port: number;
  readonly isPortFixed: boolean;
  /** Where data is kept; undefined for a temporary directory. */
  readonly dir: string | undefined;
  readonly importFile: string | undefined;
  readonly proxy: boolean;
  readonly ui: boolean;
  readonly env: NodeJS.ProcessEnv;
  readonly printsJson: boolean;
  printResult(result: object, text: string): Promise<void>;
}

interface Service {
  readonly child: DevProcess;
  /** `HOST:PORT` for clients. */
  readonly address: string;
}

function isHealthy(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get(`http://${address}/health`, { agent: false, timeout: 1000 }, (response) =>
      resolve(response.resume().statusCode === 200),
    );
    request.on('error', () => resolve(false));
    request.on('timeout', () => request.destroy());
  });
}

class DevCluster {
  readonly #options: DevClusterOptions;
  readonly #dir: string;
  readonly #children: DevProcessGroup;
  readonly #members: Service[] = [];
  #proxy: Service | undefined;
  #consoleUrl: string | undefined;
  #isStopping = false;

  constructor(options: DevClusterOptions, dir: string) {
    this.#options = options;
    this.#dir = dir;
    this.#children = new DevProcessGroup(dir, options.env);
  }

  get #endpoints(): string {
    return this.#members.map(({ address }) => address).join(',');
  }

  /**
   * Starts the members, and the proxy and console if requested. Then prints how to connect, and reports each member
   * that exits.
   * @throws CommandError
   */
  async run(ports: readonly number[]): Promise<never> {
    const { importFile, proxy, ui } = this.#options;
    const addresses = ports.map((port) => `127.0.0.1:${port}`);
    this.#startMembers(addresses);
    await this.#untilHealthy(this.#members);
    if (importFile !== undefined) await this.#import(importFile);
    if (proxy) await this.#startProxy(addresses.at(-1) ?? '');
    if (ui) await this.#startConsole();
    const members = this.#members.map(({ child, address }) => ({ name: child.name, address, pid: child.process.pid }));
    await this.#options.printResult(
      { endpoints: this.#endpoints, members, dir: this.#dir, proxy: this.#proxy?.address, console: this.#consoleUrl },
      this.#instructions(),
    );
    await Promise.all(this.#members.map(({ child }) => this.#reportExit(child)));
    throw new CommandError(ExitCode.Error, 'all members have exited');
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    const isTemporary = this.#options.dir === undefined;
    await this.#children.stop(isTemporary ? 'SIGKILL' : 'SIGTERM');
    if (isTemporary) rmSync(this.#dir, { recursive: true, force: true });
  }

  #start(...args: Parameters<DevProcessGroup['start']>): DevProcess {
    if (this.#isStopping) throw new CommandError(ExitCode.Interrupted, '');
    return this.#children.start(...args);
  }

  #startMembers(addresses: readonly string[]): void {
    const members = Array.from({ length: this.#options.members }, (_, i) => ({
      name: `m${i + 1}`,
      address: addresses[2 * i] ?? '',
      peerUrl: `http://${addresses[2 * i + 1]}`,
    }));
    for (const { name, address, peerUrl } of members) {
      const child = this.#start(name, [
        'server',
        `--name=${name}`,
        `--data-dir=${join(this.#dir, name)}`,
        `--listen-client-urls=http://${address}`,
        `--advertise-client-urls=http://${address}`,
        `--listen-peer-urls=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=${members.map((member) => `${member.name}=${member.peerUrl}`).join(',')}`,
      ]);
      this.#members.push({ child, address });
    }
  }

  async #import(file: string): Promise<void> {
    const args = ['import', `--endpoints=${this.#endpoints}`, '--overwrite', '--yes', '--', file];
    const status = await this.#start('import', args, () => [
      'inherit',
      this.#options.printsJson ? 2 : 'inherit',
      'inherit',
    ]).exited;
    // The child process has already printed the reason, so the error has no message.
    if (status !== 0) throw new CommandError(typeof status === 'number' ? status : ExitCode.Error, '');
  }

  async #startProxy(address: string): Promise<void> {
    const flags = [`--endpoints=${this.#endpoints}`, `--listen-addr=${address}`, `--advertise-client-url=${address}`];
    this.#proxy = { child: this.#start('proxy', ['grpc-proxy', 'start', ...flags]), address };
    await this.#untilHealthy([this.#proxy]);
    void this.#reportExit(this.#proxy.child);
  }

  async #startConsole(): Promise<void> {
    const child = this.#start('ui', ['ui', `--endpoints=${this.#endpoints}`], (log) => ['ignore', 'pipe', log]);
    const url = new Promise<string>((resolve) =>
      child.process.stdout?.once('data', (line: Buffer) => resolve(line.toString().trim())),
    );
    this.#consoleUrl = await Promise.race([url, this.#failure(child)]);
    void this.#reportExit(child);
  }

  /**
   * Rejects when the process exits. The error includes the last line of the process's log, since the log file may be
   * deleted soon.
   */
  async #failure({ name, exited }: DevProcess): Promise<never> {
    const status = await exited;
    const last = this.#isStopping
      ? ''
      : readFileSync(this.#children.logFile(name), 'utf8').trimEnd().split('\n').at(-1);
    throw new CommandError(ExitCode.Error, `${name} did not start (${status}): ${last}`);
  }

  async #untilHealthy(services: readonly Service[]): Promise<void> {
    const deadline = performance.now() + readyMsMax;
    const check = async ({ child, address }: Service): Promise<void> => {
      while (!this.#isStopping && !(await isHealthy(address))) {
        if (performance.now() > deadline)
          throw new CommandError(ExitCode.Error, `${child.name} is not healthy after ${readyMsMax / 1000} s`);
        await sleep(processClock, checkPauseMs);
      }
    };
    await Promise.race([Promise.all(services.map(check)), ...services.map(({ child }) => this.#failure(child))]);
  }

  async #reportExit({ name, exited }: DevProcess): Promise<void> {
    const status = await exited;
    if (!this.#isStopping) writeStderr(`${name} exited (${status}); its log is ${this.#children.logFile(name)}\n`);
  }

  #instructions(): string {
    const { members, dir } = this.#options;
    const program = programNameForHints();
    const shell = shellHints();
    const services = [...this.#members, ...(this.#proxy === undefined ? [] : [this.#proxy])];
    const verb = services.length === 1 ? 'serves' : 'serve';
    return [
      `${pluralizeCount(members, 'member')}${this.#proxy === undefined ? '' : ' and a proxy'} ${verb}; data and logs are in ${this.#dir}`,
      '',
      ...services.map(({ child, address }) => `  ${child.name.padEnd(7)} ${address}  (pid ${child.process.pid})`),
      ...(this.#consoleUrl === undefined ? [] : [`  console ${this.#consoleUrl}`]),
      '',
      'In another terminal:',
      '',
      `  ${shell.setVariable('ETCDCTL_ENDPOINTS', this.#endpoints)}`,
      `  ${program} put greeting hello`,
      `  ${program} get --prefix`,
      `  ${program} endpoint status -w table`,
      '',
      ...(members < 3
        ? []
        : [`Kill a member and see the others continue: ${shell.kill(this.#members[0]?.child.process.pid)}`]),
      `Ctrl-C stops all of them and ${dir === undefined ? 'deletes' : 'keeps'} the data.`,
      '',
    ].join('\n');
  }
}

/** @throws CommandError */
function makeDirectory(dir: string | undefined): string {
  try {
    if (dir === undefined) return mkdtempSync(join(tmpdir(), 'tsetcd-dev-'));
    mkdirSync(dir, { recursive: true });
    return resolve(dir);
  } catch (error) {
    throw new CommandError(ExitCode.IO, formatIoError(error));
  }
}

/** Runs the cluster until a signal arrives. Resolves with 128 plus the signal's number. @throws CommandError */
export async function runDevCluster(options: DevClusterOptions): Promise<number> {
  const ports = await chooseFreePorts(2 * options.members + (options.proxy ? 1 : 0), {
    first: options.port,
    isFixed: options.isPortFixed,
  });
  // Under `nohup`, the program's loader already ignores SIGHUP.
  const stopSignals: readonly NodeJS.Signals[] = [
    'SIGINT',
    'SIGTERM',
    ...(process.listenerCount('SIGHUP') === 0 ? ['SIGHUP' as const] : []),
  ];
  const signaled = Promise.withResolvers<number>();
  const onSignal = (name: NodeJS.Signals): void => signaled.resolve(128 + constants.signals[name]);
  // Keep the signal handlers until the end, so that a second Ctrl-C cannot interrupt the cleanup and leave data behind.
  for (const name of stopSignals) process.on(name, onSignal);
  let cluster: DevCluster | undefined;
  try {
    cluster = new DevCluster(options, makeDirectory(options.dir));
    return await Promise.race([signaled.promise, cluster.run(ports)]);
  } finally {
    await cluster?.stop();
    for (const name of stopSignals) process.off(name, onSignal);
  }
}
