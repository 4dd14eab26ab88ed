/** A real etcd member in its own process, whose state the drill polls. */
import type { ChildProcess } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { get as getSecure } from 'node:https';
import { Cluster, Maintenance } from '../../../../src/api/gen/methods.ts';
import type { Client } from '../../../../src/client/client.ts';
import { referenceProgram, spawnServer } from '../../../support/member.ts';
import { sleep } from '../../../support/wait.mjs';

/** The drill's common interface to a running tsetcd or etcd member. */
export interface RunningMember {
  readonly member: {
    readonly isLeader: boolean;
    /** The leader's ID, or 0 if the member knows no leader. */
    readonly leader: bigint;
    readonly cluster: {
      members(): readonly { readonly id: bigint; readonly name: string; readonly isLearner: boolean }[];
    };
  };
  readonly metrics: { readonly registry: { text(): string } };
  stop(): Promise<void>;
  /** Polls the member's state. Only members in another process need this. */
  refresh?(): Promise<void>;
}

export interface EtcdOptions {
  readonly flags: readonly string[];
  readonly logFile: string;
  readonly url: string;
  readonly client: Client;
  readonly tls: { readonly caFile: string; readonly certFile: string; readonly keyFile: string } | undefined;
  /** Called after the spawn with a function that can stop the member during start-up. */
  readonly onSpawn: (stop: () => Promise<void>) => void;
  /** Called if the process exits unexpectedly. The error contains the end of its log. */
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

  /** Starts etcd, and waits until it knows a leader. */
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
    // A partitioned member cannot process a login, so it may return no status.
    this.#leader = status?.leader ?? 0n;
    // A learner rejects MemberList, so keep the previous list.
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
