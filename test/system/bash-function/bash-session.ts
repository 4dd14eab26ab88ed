/** A running bash script to which a test sends one line at a time, and a member behind a relay for it. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { command, type MemberOptions, run, scratch, startSingleMember } from '../../support/member.ts';
import { Relay } from '../../support/net/relay.ts';
import { atTestEnd } from '../../support/teardown.ts';

export interface LineResult {
  readonly status: number;
  /** As Latin-1, so that every byte counts. */
  readonly stdout: string;
  readonly stderr: string;
}

/** The program's words, quoted for a shell. */
export const tsetcd = command.map((word) => `'${word}'`).join(' ');
export const defineFunction = `eval "$(${tsetcd} shell --bash kv || echo exit 1)"`;
/** Gives `kv` the meaning that the function must have. */
export const defineProgram = `kv() { ${tsetcd} "$@"; }`;

/** The line that saves the session's endpoint in a context. */
export const addContext = (name: string, flags: string): string =>
  `env -u ETCDCTL_ENDPOINTS ${tsetcd} context add ${name} --endpoints "$ETCDCTL_ENDPOINTS" ${flags}`;

export class BashSession {
  readonly dir: string;
  readonly child: ChildProcessWithoutNullStreams;
  readonly #statuses: AsyncIterator<string>;

  /** Runs in a process group of its own, which ends with the test. */
  constructor(env: Readonly<Record<string, string>>) {
    const { dir } = scratch();
    this.dir = dir;
    const variables = { PATH: process.env['PATH'], HOME: dir, LANG: 'C.UTF-8', ...env };
    this.child = spawn('bash', ['--norc', '-s'], { cwd: dir, env: variables, detached: true });
    this.child.stderr.resume();
    this.child.stdin.on('error', () => undefined);
    this.#statuses = createInterface({ input: this.child.stdout })[Symbol.asyncIterator]();
    atTestEnd(() => signalIfAlive(-this.child.pid!, 'SIGKILL'));
  }

  async run(line: string): Promise<LineResult> {
    const [out, err] = [join(this.dir, '.out'), join(this.dir, '.err')];
    this.child.stdin.write(`{ ${line}\n} </dev/null >${out} 2>${err}; echo $?\n`);
    const { value } = await this.#statuses.next();
    return { status: Number(value), stdout: readFileSync(out, 'latin1'), stderr: readFileSync(err, 'latin1') };
  }

  /** Returns the output of a line that must succeed. */
  async ok(line: string): Promise<string> {
    const { status, stdout, stderr } = await this.run(line);
    if (status !== 0) throw new Error(`${line}: status ${status}: ${stderr}`);
    return stdout;
  }

  /** Defines the function `kv`, and returns its helper's process id. */
  async define(): Promise<number> {
    const pid = Number(await this.ok(`${defineFunction}; echo $_tsetcd_kv_pid`));
    // A signal to 0 would reach the test's own process group.
    if (!(pid > 0)) throw new Error('the helper has not started');
    return pid;
  }
}

export function signalIfAlive(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has ended.
  }
}

export function hasEnded(pid: number): boolean {
  try {
    return /\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'));
  } catch {
    return true;
  }
}

export async function startRelayedMember(options: Partial<MemberOptions> = {}) {
  const member = await startSingleMember({ ...options, args: ['--bcrypt-cost=4', ...(options.args ?? [])] });
  const relay = await Relay.start(member.endpoint);
  atTestEnd(() => (relay.close(), member.remove()));
  /** Runs lines of `tsetcd shell` beside the relay. */
  const admin = async (lines: string, ...flags: string[]): Promise<string> => {
    const args = [...command.slice(1), 'shell', `--endpoints=${member.endpoint}`, ...flags];
    const { code, stdout, stderr } = await run(command[0]!, args, { stdin: lines });
    if (code !== 0) throw new Error(`${lines}: ${stderr}`);
    return stdout;
  };
  return { member, relay, admin, bash: new BashSession({ ETCDCTL_ENDPOINTS: relay.endpoint }) };
}

/**
 * Counts the connections that `work` opens, without those that replace one after its five seconds. So the result does
 * not depend on the machine's speed.
 */
export async function countConnections(relay: Relay, work: () => Promise<unknown>): Promise<number> {
  const [before, beganMs] = [relay.connections, Date.now()];
  await work();
  return relay.connections - before - Math.floor((Date.now() - beganMs) / 5000);
}
