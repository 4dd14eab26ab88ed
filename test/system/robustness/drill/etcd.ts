/** A real etcd member in its own process, whose state the drill polls. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getSecure } from 'node:https';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import type { Client } from '../../../../src/client/client.ts';
import { referenceProgram, spawnServer } from '../../../support/member.ts';
import { sleep } from '../../../support/wait.mjs';

/** What the drill knows of a running member, whichever program it is. */
export interface RunningMember {
  readonly member: {
    readonly isLeader: boolean;
    /** 0 when it knows none. */
    readonly leader: bigint;
    readonly cluster: {
      members(): readonly { readonly id: bigint; readonly name: string; readonly isLearner: boolean }[];
    };
  };
  readonly metrics: { readonly registry: { text(): string } };
  stop(): Promise<void>;
  /** Asks it anew, where it does not live in this process. */
  refresh?(): Promise<void>;
}

export interface EtcdOptions {
  readonly flags: readonly string[];
  readonly logFile: string;
  readonly url: string;
  readonly client: Client;
  readonly tls: { readonly caFile: string; readonly certFile: string; readonly keyFile: string } | undefined;
  /** Is told how it is ended while it starts. */
  readonly onSpawn: (stop: () => Promise<void>) => void;
  /** Is told when it has ended by itself, with its last words. */
  readonly onEnd: (error: Error) => void;
}

export const etcdProgram = referenceProgram('etcd');
const pauseMs = 200;
const answerMs = 2000;
const startMs = 60_000;
const stopMs = 20_000;

export class EtcdMember implements RunningMember {
  readonly #options: EtcdOptions;
  readonly #child: ChildProcess;
  readonly #exit: Promise<void>;
  #state: 'runs' | 'stops' | 'ended' = 'runs';
  #id = 0n;
  #leader = 0n;
  #members: readonly { readonly id: bigint; readonly name: string; readonly isLearner: boolean }[] = [];
  #metrics = '';
  readonly member: RunningMember['member'];
  readonly metrics = { registry: { text: () => this.#metrics } };

  /** Starts it, and waits until it knows a leader. */
  static async start(options: EtcdOptions): Promise<EtcdMember> {
    const etcd = new EtcdMember(options);
    options.onSpawn(() => etcd.stop());
    for (const end = performance.now() + startMs; etcd.#leader === 0n || etcd.#metrics === ''; await sleep(pauseMs)) {
      if (etcd.#state === 'ended') throw new Error(etcd.#lastWords());
      if (performance.now() > end) {
        await etcd.stop();
        throw new Error(`etcd does not serve: ${etcd.#lastWords()}`);
      }
      await etcd.refresh();
    }
    void etcd.#watch();
    return etcd;
  }

  private constructor(options: EtcdOptions) {
    this.#options = options;
    const words = [etcdProgram ?? '', ...options.flags, '--unsafe-no-fsync', '--log-level=warn'];
    this.#child = spawnServer(words, { logFile: options.logFile }).child;
    const kill = (): void => void this.#child.kill('SIGKILL');
    process.once('exit', kill);
    this.#exit = new Promise((resolve) =>
      this.#child.once('exit', () => {
        process.off('exit', kill);
        const isMeant = this.#state === 'stops';
        const served = this.#leader !== 0n;
        this.#state = 'ended';
        if (!isMeant && served) options.onEnd(new Error(this.#lastWords()));
        resolve();
      }),
    );
    const own = (): bigint => this.#id;
    const leader = (): bigint => this.#leader;
    this.member = {
      get isLeader() {
        return own() !== 0n && own() === leader();
      },
      get leader() {
        return leader();
      },
      cluster: { members: () => this.#members },
    };
  }

  get id(): bigint {
    return this.#id;
  }

  #lastWords(): string {
    const lines = readFileSync(this.#options.logFile, 'utf8').trimEnd().split('\n');
    return (lines.findLast((l) => /removed|"level":"(fatal|panic|error)"/.test(l)) ?? lines.at(-1) ?? '').slice(0, 500);
  }

  async refresh(): Promise<void> {
    const { client } = this.#options;
    const [status, list, metrics] = await Promise.all([
      client.call(Maintenance.status, {}, { timeoutMs: answerMs }).catch(() => undefined),
      client.call(Cluster.memberList, { linearizable: false }, { timeoutMs: answerMs }).catch(() => undefined),
      this.#readMetrics().catch(() => undefined),
    ]);
    this.#id = status?.header?.memberId ?? this.#id;
    // Cut off from the others, and asked for a login, it gives no answer.
    this.#leader = status?.leader ?? 0n;
    // A learner does not tell its members.
    if (list !== undefined)
      this.#members = list.members.map(({ ID, name, isLearner }) => ({ id: ID, name, isLearner }));
    this.#metrics = metrics ?? this.#metrics;
  }

  async #watch(): Promise<void> {
    for (; this.#state === 'runs'; await sleep(pauseMs)) await this.refresh();
  }

  #readMetrics(): Promise<string> {
    const { url, tls } = this.#options;
    const files =
      tls === undefined
        ? {}
        : { ca: readFileSync(tls.caFile), cert: readFileSync(tls.certFile), key: readFileSync(tls.keyFile) };
    return new Promise((resolve, reject) => {
      const get = tls === undefined ? getPlain : getSecure;
      const request = get(
        `${url}/metrics`,
        { agent: false, signal: AbortSignal.timeout(answerMs), ...files },
        (response) => {
          let text = '';
          response.setEncoding('utf8').on('data', (part: string) => (text += part));
          response.on('end', () => resolve(text)).on('error', reject);
        },
      );
      request.on('error', reject);
    });
  }

  async stop(): Promise<void> {
    if (this.#state === 'runs') this.#state = 'stops';
    this.#child.kill('SIGTERM');
    const timer = setTimeout(() => this.#child.kill('SIGKILL'), stopMs);
    await this.#exit;
    clearTimeout(timer);
    await this.#options.client.close();
  }
}
