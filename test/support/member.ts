/**
 * Starts tsetcd members and the reference etcd as real processes, on free ports of 127.0.0.1 and in scratch
 * directories.
 */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { atFileEnd } from './teardown.ts';
import { freePorts } from './free-ports.mjs';
import { scratch } from './scratch.ts';
import { httpGet, memberFlags, ServerProcess, spawnServer } from './server-process.mjs';

export const repoRoot = join(import.meta.dirname, '../..');
/**
 * The program under test. TSETCD_PROGRAM selects another one, such as that of an installed package.
 */
export const program = resolve(repoRoot, process.env['TSETCD_PROGRAM'] ?? 'bin/tsetcd');
/** Whether the program is a standalone executable with an embedded runtime, which accepts no Node options. */
export const isExecutable = statSync(program).size > 2 ** 20;
/** Whether the program is the result of `npm run compile`. */
export const isCompiled = (): boolean =>
  isExecutable && execFileSync(program, ['--version']).includes('compiled with Bun');
/** The command that starts the program. */
export const command: readonly string[] = isExecutable ? [program] : [process.execPath, program];
/** The executable with which to start `program`, or a link to it, without an intermediate process. */
export const launcher = isExecutable ? '/usr/bin/env' : process.execPath;
export const referenceBin = join(repoRoot, '.cache/reference/bin');

/**
 * Returns the path of a third-party program such as etcd, or undefined if `node scripts/reference.mjs` has not
 * installed it.
 */
export function referenceProgram(name: string): string | undefined {
  const path = join(referenceBin, name);
  return existsSync(path) ? path : undefined;
}

export { freePorts, httpGet, scratch, spawnServer };

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface MemberOptions {
  readonly name?: string;
  /** With `etcd`, the real etcd server is started instead of tsetcd, with the same flags. */
  readonly kind?: 'tsetcd' | 'etcd';
  /** The path of a link named `etcd` that points to tsetcd. Under that name, tsetcd needs no `server` argument. */
  readonly link?: string;
  /** Overrides the server program and its leading arguments. */
  readonly command?: readonly string[];
  readonly dataDir: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** The peer port that the member advertises, if it differs from `peerPort`. */
  readonly advertisedPeerPort?: number;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** The value of `--initial-cluster`. An empty string omits the flag, for members that use discovery. */
  readonly initialCluster?: string;
  readonly logFile?: string;
}

/** A member in its own process. */
export class MemberProcess extends ServerProcess {
  readonly options: MemberOptions;

  constructor(options: MemberOptions) {
    super();
    this.options = options;
  }

  get endpoint(): string {
    return `127.0.0.1:${this.options.clientPort}`;
  }

  get url(): string {
    return `http://${this.endpoint}`;
  }

  get logFile(): string {
    return this.options.logFile ?? `${this.options.dataDir}.log`;
  }

  /** Starts the process without waiting for it. `env` applies only to this start. */
  spawn(env: Readonly<Record<string, string>> = {}): void {
    const o = this.options;
    const name = o.name ?? 'default';
    const peerUrl = `http://127.0.0.1:${o.advertisedPeerPort ?? o.peerPort}`;
    const flags = memberFlags({
      name,
      dataDir: o.dataDir,
      clientUrl: this.url,
      listenPeerUrl: `http://127.0.0.1:${o.peerPort}`,
      peerUrl,
      initialCluster: o.initialCluster ?? `${name}=${peerUrl}`,
    });
    const ours = o.link === undefined ? [...command, 'server'] : [...command.slice(0, -1), o.link];
    const words = o.command ?? (o.kind === 'etcd' ? [join(referenceBin, 'etcd')] : ours);
    this.spawnCommand([...words, ...flags, ...(o.args ?? [])], { ...process.env, ...o.env, ...env });
  }

  /** Starts the process, and waits until it serves clients. */
  async start(): Promise<this> {
    this.spawn();
    await this.ready();
    return this;
  }

  async isHealthy(): Promise<boolean> {
    const response = await httpGet(`${this.url}/health?exclude=NOSPACE&exclude=CORRUPT`).catch(() => undefined);
    return response?.status === 200;
  }

  /** Stops the process and clears `child`, which distinguishes a stopped member from a crashed one. */
  override async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<Exit> {
    if (this.exit === undefined) return { code: null, signal: null };
    const how = await super.stop(signal);
    this.child = undefined;
    this.exit = undefined;
    return how;
  }
}

/**
 * Starts one member in a scratch directory. `remove`, or the end of the test file, stops it and deletes the directory.
 */
export async function startSingleMember(
  options: Partial<MemberOptions> = {},
): Promise<MemberProcess & { remove(): Promise<void> }> {
  const temp = scratch();
  const [clientPort = 0, peerPort = 0] = await freePorts(2);
  const member = new MemberProcess({ dataDir: join(temp.dir, 'data'), clientPort, peerPort, ...options });
  const remove = atFileEnd(async () => {
    await member.stop('SIGKILL');
    temp.remove();
  });
  await member.start();
  return Object.assign(member, { remove });
}

export interface RunResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program until it ends. `onLine` receives each line of stdout, and may write to stdin. */
export function run(
  command: string,
  args: readonly string[],
  options: {
    readonly env?: Readonly<Record<string, string | undefined>>;
    readonly stdin?: string;
    readonly cwd?: string;
    readonly timeoutMs?: number;
    readonly onLine?: (line: string, child: ChildProcess) => void;
  } = {},
): Promise<RunResult> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { env: { ...process.env, ...options.env }, cwd: options.cwd, stdio: 'pipe' });
    let stdout = '';
    let stderr = '';
    let lines = 0;
    const timer = setTimeout(() => child.kill('SIGKILL'), options.timeoutMs ?? 120_000);
    child.stdout.setEncoding('utf8').on('data', (d: string) => {
      stdout += d;
      const all = stdout.split('\n');
      for (; lines < all.length - 1; lines++) options.onLine?.(all[lines] ?? '', child);
    });
    child.stderr.setEncoding('utf8').on('data', (d: string) => (stderr += d));
    child.stdin.on('error', () => undefined);
    if (options.onLine === undefined) child.stdin.end(options.stdin ?? '');
    child.on('error', reject);
    child.on('close', (code) => {
      clearTimeout(timer);
      resolve({ code, stdout, stderr });
    });
  });
}
