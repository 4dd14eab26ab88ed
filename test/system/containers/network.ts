/**
 * Simulates hosts as network namespaces on one bridge. They are isolated from this machine's network, so programs can
 * use their default ports and listen on all interfaces.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atFileEnd, atTestEnd } from '../../support/teardown.ts';
import { scratch } from '../../support/scratch.ts';
import { sleep } from '../../support/wait.mjs';

export interface Result {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/**
 * Retries `probe` until it returns a result without throwing. It polls less often than `until`, because each attempt
 * may start a process.
 */
export async function eventually<T>(
  what: string,
  probe: () => Promise<T | false | undefined> | T | false | undefined,
  timeoutMs = 120_000,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    let cause: unknown;
    try {
      const value = await probe();
      if (value !== false && value !== undefined) return value;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > deadline) throw new Error(`waited ${timeoutMs} ms for ${what}`, { cause });
    await sleep(400);
  }
}

/** Returns the PIDs of a process and all its descendants, parents first. */
function listTree(pid: number): number[] {
  try {
    const children = execFileSync('sh', ['-c', `cat /proc/${pid}/task/*/children`], {
      encoding: 'utf8',
      stdio: 'pipe',
    });
    return [pid, ...(children.match(/\d+/g) ?? []).flatMap((child) => listTree(Number(child)))];
  } catch {
    return [pid];
  }
}

function isBuildah(pid: number): boolean {
  try {
    return /^buildah/.test(readFileSync(`/proc/${pid}/cmdline`, 'latin1'));
  } catch {
    return true;
  }
}

/** A child process that is killed when its test ends. If the test fails while it is running, its output is printed. */
export class Process {
  readonly exited: Promise<Result>;
  readonly #child: ChildProcess;
  #stdout = '';
  #stderr = '';
  #isRunning = true;

  constructor(words: readonly string[], env: NodeJS.ProcessEnv = {}, input = '') {
    this.#child = spawn(words[0]!, words.slice(1), { env: { PATH: process.env['PATH'], ...env } });
    this.#child.stdin?.on('error', () => undefined).end(input);
    this.#child.stdout?.setEncoding('utf8').on('data', (text: string) => (this.#stdout += text));
    this.#child.stderr?.setEncoding('utf8').on('data', (text: string) => (this.#stderr += text));
    this.exited = once(this.#child, 'close').then(([code]) => {
      this.#isRunning = false;
      return { code: code as number | null, stdout: this.#stdout, stderr: this.#stderr };
    });
    atTestEnd(async () => {
      if (!this.#isRunning) return;
      console.log(`--- ${words.join(' ').slice(-200)}\n${this.output.slice(-1500)}`);
      await this.stop('SIGKILL');
    });
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  get output(): string {
    return this.#stdout + this.#stderr;
  }

  /**
   * Stops the process. As in a container engine, SIGTERM goes to the contained program, not to its buildah wrapper.
   * SIGKILL goes to the whole process tree.
   */
  stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<Result> {
    const tree = this.#isRunning ? listTree(this.#child.pid!) : [];
    const program = tree.find((pid) => !isBuildah(pid));
    for (const pid of signal === 'SIGTERM' && program !== undefined ? [program] : tree.reverse()) {
      try {
        process.kill(pid, signal);
      } catch {
        // The process has already exited.
      }
    }
    return this.exited;
  }
}

/** Returns the PID of a process that keeps a new network namespace alive. It exits when the test process does. */
async function createNamespace(): Promise<number> {
  const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat'], { stdio: ['pipe', 'pipe', 'inherit'] });
  atFileEnd(() => holder.kill());
  await once(holder.stdout, 'data');
  return holder.pid!;
}

const enter = (namespace: number): string[] => ['nsenter', `--net=/proc/${namespace}/ns/net`];

function configure(namespace: number, ...commands: string[]): void {
  execFileSync('nsenter', [...enter(namespace).slice(1), 'ip', '-batch', '-'], { input: commands.join('\n') });
}

export class Host {
  readonly network: Network;
  readonly address: string;
  readonly #namespace: number;

  constructor(network: Network, address: string, namespace: number) {
    this.network = network;
    this.address = address;
    this.#namespace = namespace;
  }

  start(words: readonly string[], env?: NodeJS.ProcessEnv, input?: string): Process {
    return new Process([...enter(this.#namespace), ...words], env, input);
  }

  /** Runs a command on this host. Returns its standard output, or throws if it fails. */
  async run(words: readonly string[], env?: NodeJS.ProcessEnv, input?: string): Promise<string> {
    const { code, stdout, stderr } = await this.start(words, env, input).exited;
    if (code !== 0) throw new Error(`${words.join(' ')} exited with ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** Requests a URL from this host. Returns the response body, or throws if the request fails. */
  curl(url: string, flags: readonly string[] = [], input?: string): Promise<string> {
    return this.run(
      ['curl', '--silent', '--show-error', '--fail-with-body', '--max-time', '20', ...flags, url],
      {},
      input,
    );
  }
}

export class Network {
  readonly #dir = scratch().dir;
  /** Containers mount `hostsFile` and `resolverFile`, so that they can resolve names without a DNS server. */
  readonly hostsFile = join(this.#dir, 'hosts');
  readonly resolverFile = join(this.#dir, 'resolv.conf');
  #bridge: Promise<number> | undefined;
  #count = 1;

  constructor() {
    writeFileSync(this.resolverFile, 'nameserver 127.0.0.1\n');
    this.setNames([]);
  }

  async addHost(): Promise<Host> {
    const number = ++this.#count;
    this.#bridge ??= createNamespace().then((namespace) => {
      configure(
        namespace,
        'link add name switch type bridge',
        'address add 10.77.0.1/24 dev switch',
        'link set switch up',
      );
      return namespace;
    });
    const [bridge, namespace] = await Promise.all([this.#bridge, createNamespace()]);
    const address = `10.77.0.${number}`;
    configure(
      bridge,
      `link add name port${number} type veth peer name eth0 netns ${namespace}`,
      `link set port${number} master switch up`,
    );
    configure(
      namespace,
      'link set lo up',
      `address add ${address}/24 dev eth0`,
      'link set eth0 up',
      'route add default via 10.77.0.1',
    );
    return new Host(this, address, namespace);
  }

  /**
   * Replaces all entries of the hosts file. Containers have it mounted, so it is overwritten in place, and padded
   * instead of truncated.
   */
  setNames(names: readonly (readonly [name: string, address: string])[]): void {
    const text = ['127.0.0.1 localhost', ...names.map(([name, address]) => `${address} ${name}`)].join('\n');
    writeFileSync(this.hostsFile, `${text.padEnd(4095)}\n`, { flag: names.length === 0 ? 'w' : 'r+' });
  }
}
