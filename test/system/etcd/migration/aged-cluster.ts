/**
 * A cluster whose members can run any etcd release or tsetcd. Peers talk over Unix sockets in the cluster's directory,
 * so that stored data directories start anywhere. Clients use the JSON gateway, which every release has.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { command, type Exit, freePorts, program, referenceBin, scratch, spawnServer } from '../../../support/member.ts';
import { memberFlags } from '../../../support/server-process.mjs';
import { atFileEnd } from '../../../support/teardown.ts';
import { until } from '../../../support/wait.mjs';

/** `as-etcd` is tsetcd under the name `etcd`, which converts a directory when it starts. */
export type Release = '3.4' | '3.5' | '3.6' | '3.7' | 'tsetcd' | 'as-etcd';
// oxlint-disable-next-line typescript/no-explicit-any -- the gateway's responses differ between releases
export type Json = Record<string, any>;

export const base64 = (text: string): string => Buffer.from(text, 'latin1').toString('base64');
export const peerUrl = (name: string): string => `unix://${name}:2380`;
export const rootPassword = 'root-password';

const timing = ['--heartbeat-interval=50', '--election-timeout=500', '--bcrypt-cost=4'];

interface Running {
  readonly url: string;
  readonly exit: Promise<Exit>;
  readonly stop: (signal: NodeJS.Signals) => void;
  hasExited: boolean;
}

export class AgedCluster {
  readonly dir = scratch().dir;
  readonly #running = new Map<string, Running>();

  constructor() {
    mkdirSync(join(this.dir, 'bin'));
    symlinkSync(program, join(this.dir, 'bin/etcd'));
    atFileEnd(() => this.stop(this.names, 'SIGKILL'));
  }

  /** The members that were started and not stopped. */
  get names(): string[] {
    return [...this.#running.keys()];
  }

  url(name: string): string {
    return this.#running.get(name)?.url ?? '';
  }

  log(name: string): string {
    return readFileSync(join(this.dir, `${name}.log`), 'utf8');
  }

  exited(name: string): Promise<Exit> | undefined {
    return this.#running.get(name)?.exit;
  }

  /** Starts a member without waiting for it. `cluster` matters only if it has no data. */
  async spawn(name: string, release: Release, cluster: readonly string[], args: readonly string[] = []): Promise<void> {
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const words = {
      tsetcd: [...command, 'server'],
      'as-etcd': [...command.slice(0, -1), join(this.dir, 'bin/etcd')],
      '3.7': [join(referenceBin, 'etcd')],
    }[release as string] ?? [join(referenceBin, `etcd-${release}`)];
    const flags = memberFlags({
      name,
      dataDir: name,
      clientUrl: url,
      listenPeerUrl: peerUrl(name),
      peerUrl: peerUrl(name),
      initialCluster: cluster.map((member) => `${member}=${peerUrl(member)}`).join(','),
    });
    const logFile = join(this.dir, `${name}.log`);
    const { child, exit } = spawnServer([...words, ...flags, ...timing, ...args], { logFile, cwd: this.dir });
    const running = { url, exit, stop: (signal: NodeJS.Signals) => void child.kill(signal), hasExited: false };
    void exit.then(() => (running.hasExited = true));
    this.#running.set(name, running);
  }

  /** Starts members, and waits until they serve. */
  async start(names: readonly string[], release: Release, args: readonly string[] = []): Promise<void> {
    for (const name of names) await this.spawn(name, release, names, args);
    for (const name of names) await this.ready(name);
  }

  /** Waits until a member serves. It does not ask /health, which etcd 3.4 writes to its log. */
  ready(name: string): Promise<unknown> {
    return this.waitFor(name, 'to serve', async () => {
      const answer = await this.post(name, 'kv/range', { key: base64('any') });
      return answer['header'] !== undefined || /user name is empty|learner/.test(String(answer['message']));
    });
  }

  async reachVersion(release: Release): Promise<void> {
    for (const name of this.names)
      await this.waitFor(name, `to reach version ${release}`, async () => {
        const { etcdcluster, storage = etcdcluster } = (await (
          await fetch(`${this.url(name)}/version`)
        ).json()) as Json;
        return [etcdcluster, storage].every((version: string) => version.startsWith(release));
      });
  }

  waitFor(name: string, what: string, probe: () => Promise<boolean>): Promise<unknown> {
    const check = (): Promise<boolean> => {
      if (this.#running.get(name)?.hasExited === true) throw new Error('it has exited');
      return probe().catch(() => false);
    };
    return until(`${name} ${what}`, check, 60_000).catch((error: Error) => {
      const log = this.log(name).replaceAll(/^.*rafthttp.*\n/gm, '');
      throw new Error(`waiting for ${name} ${what}: ${error.message}\n${log.slice(-4000)}`);
    });
  }

  /** Stops members one after the other, so that each leader can hand over at once. */
  async stop(names: readonly string[] = this.names, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    for (const name of names) {
      this.#running.get(name)?.stop(signal);
      await this.exited(name);
      this.#running.delete(name);
    }
  }

  /** Returns the response, which may be an error. Repeats a call that an election has interrupted. */
  async post(name: string, path: string, body: Json, token?: string): Promise<Json> {
    let answer: Json = {};
    await until(
      `a leader for ${path} on ${name}`,
      async () => {
        answer = await this.#postOnce(name, path, body, token);
        return !/no leader|leader changed|timed out/.test(String(answer['message']));
      },
      60_000,
    );
    return answer;
  }

  async #postOnce(name: string, path: string, body: Json, token?: string): Promise<Json> {
    const response = await fetch(`${this.url(name)}/v3/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
      headers: token === undefined ? {} : { authorization: token },
      signal: AbortSignal.timeout(20_000),
    });
    return (await response.json()) as Json;
  }

  /** Returns undefined if the login fails, or authentication is off. */
  async logIn(name: string, user: string, password: string): Promise<string | undefined> {
    return (await this.post(name, 'auth/authenticate', { name: user, password }))['token'] as string | undefined;
  }

  /** Returns a function that calls a member as root, and throws if a call fails. */
  async asRoot(name: string): Promise<(path: string, body?: Json) => Promise<Json>> {
    const token = await this.logIn(name, 'root', rootPassword);
    return async (path, body = {}) => {
      const answer = await this.post(name, path, body, token);
      if (answer['code'] !== undefined) throw new Error(`${path} on ${name}: ${JSON.stringify(answer)}`);
      return answer;
    };
  }

  /** Runs a program in the cluster's directory, and returns both of its outputs. Rejects if it fails. */
  async run([file = '', ...args]: readonly string[]): Promise<string> {
    const { stdout, stderr } = await promisify(execFile)(file, args, { cwd: this.dir });
    return stdout + stderr;
  }

  /** Replaces the directory of a stopped member by its conversion. Returns the command's output. */
  async convert(name: string, direction: 'from' | 'to', args: readonly string[] = []): Promise<string> {
    const words = ['util', `migrate-${direction}-etcd`, `--data-dir=${name}`, `--to=${name}.new`, ...args];
    const output = await this.run([...command, ...words]);
    rmSync(join(this.dir, name), { recursive: true });
    renameSync(join(this.dir, `${name}.new`), join(this.dir, name));
    return output;
  }
}
