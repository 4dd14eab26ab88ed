/** Runs operator commands with varying endpoints, credentials and interruptions. */
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { runCli, type CliResult } from '../../../support/command-line.ts';
import type { RunResult } from '../../../support/member.ts';
import { rootPassword, type Machine, type DrillCluster } from './drill-cluster.ts';

/** Returns a random integer in [0, n). */
export type RandomInt = (n: number) => number;

export interface DrillContext {
  readonly cluster: DrillCluster;
  readonly randomInt: RandomInt;
  /** The keys whose puts have been acknowledged so far. */
  readonly acknowledged: ReadonlySet<string>;
  /** Waits for `n` more acknowledged writes, unless the cluster has no quorum. */
  readonly waitForWrites: (n: number) => Promise<void>;
  /** Records a step, to be printed if the test fails. */
  readonly note: (text: string) => void;
}

/** The result of an operator action. drill.ts uses it in the safety checks that follow every action. */
export interface Outcome {
  /** The members that the command was meant to stop. */
  readonly mayStop?: readonly Machine[];
  /** Set if the operator accepted a warning that fault tolerance would drop. */
  readonly mayReduceTolerance?: boolean;
  /** A description of what the command did wrong, if anything. */
  readonly fault?: string | undefined;
}

/** The longest delay before an interruption. Most commands have finished by then. */
const interruptedMsMax = 8000;

export type OperatorAction = (context: DrillContext) => Promise<Outcome>;

export const pick = <T>(randomInt: RandomInt, from: readonly T[]): T => from[randomInt(from.length)] as T;
export const names = (machines: readonly Machine[]): string => machines.map((s) => s.name).join(',');
export const shuffled = <T>(randomInt: RandomInt, from: readonly T[]): T[] =>
  from
    .map((item) => ({ item, at: randomInt(1_000_000) }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item);

export interface CommandOptions {
  readonly at?: readonly Machine[];
  /** A load balancer's address, used instead of the members' endpoints. */
  readonly through?: string | undefined;
  /** The answer to type at a confirmation prompt. */
  readonly answer?: string;
  readonly isProtected?: boolean;
  /** Omits the credentials and the client certificate. */
  readonly anonymous?: boolean;
  /** If true, the password is passed in a file instead of on the command line. */
  readonly passwordFile?: boolean;
}

export function environment(
  { cluster }: DrillContext,
  { at = cluster.up, through, isProtected = false, anonymous = false, passwordFile = false }: CommandOptions,
): NodeJS.ProcessEnv {
  // Always set endpoints. Otherwise the command would use its default endpoint, which is outside this drill.
  const endpoints = through ?? (at.length === 0 ? cluster.machines : at).map((s) => s.clientUrl).join(',');
  const home = join(cluster.dir, 'home');
  if (isProtected) {
    mkdirSync(join(home, '.config/tsetcd'), { recursive: true });
    const contexts = { contexts: { prod: { protected: true, endpoints } } };
    writeFileSync(join(home, '.config/tsetcd/contexts.json'), JSON.stringify(contexts), { mode: 0o600 });
  }
  const file = join(cluster.dir, 'password');
  if (passwordFile) writeFileSync(file, rootPassword, { mode: 0o600 });
  const named = passwordFile
    ? { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD_FILE: file }
    : { ETCDCTL_USER: `root:${rootPassword}` };
  const login = cluster.options.users && !anonymous ? named : {};
  const files = cluster.certificates;
  const own =
    anonymous || files === undefined ? {} : { ETCDCTL_CERT: files.client.certFile, ETCDCTL_KEY: files.client.keyFile };
  const tls = files === undefined ? {} : { ETCDCTL_CACERT: files.caFile, ...own };
  return { HOME: isProtected ? home : join(cluster.dir, 'stranger'), ETCDCTL_ENDPOINTS: endpoints, ...login, ...tls };
}

export async function runCommand(
  context: DrillContext,
  words: readonly string[],
  options: CommandOptions = {},
): Promise<CliResult> {
  const env = environment(context, options);
  const at = names(options.at ?? context.cluster.up);
  const way = options.through === undefined ? '' : ', through a load balancer';
  context.note(
    `${words.join(' ')}${at === '' ? '' : `, asked: ${at}${way}`}${options.anonymous === true ? ', without login and certificate' : ''}`,
  );
  const result = await runCli(words, {
    env,
    ...(options.answer === undefined ? {} : { terminal: true, stdin: `${options.answer}\n` }),
  });
  context.note(
    `  exit ${result.code}: ${`${result.stdout.trimEnd()}\n${result.stderr.trimEnd()}`.trim().replaceAll('\n', '\n    ')}`,
  );
  return result;
}

/** Randomly chooses one endpoint or all, and occasionally omits the credentials. */
export function randomCommandOptions({ cluster, randomInt }: DrillContext): CommandOptions {
  const up = shuffled(randomInt, cluster.up);
  return { at: randomInt(3) === 0 ? up.slice(0, 1) : up, anonymous: randomInt(6) === 0 };
}

export interface RunningCommand {
  readonly stdout: string;
  readonly stderr: string;
  readonly done: Promise<RunResult>;
}

/** Runs a command, and after a random delay interrupts it with Ctrl-C or kills it, unless it has finished. */
export function runAndInterrupt(
  context: DrillContext,
  words: readonly string[],
  options: CommandOptions = {},
): RunningCommand {
  const signal = context.randomInt(2) === 0 ? 'SIGINT' : 'SIGKILL';
  const ms = context.randomInt(interruptedMsMax);
  context.note(`${words.join(' ')}, ended with ${signal} after ${ms} ms`);
  const child = spawn(process.execPath, [process.argv[1] ?? '', ...words], {
    env: { PATH: process.env['PATH'], NO_COLOR: '1', TERM: 'dumb', ...environment(context, options) },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const typed = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (typed.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (typed.stderr += text));
  const timer = setTimeout(() => child.kill(signal), ms);
  const done = new Promise<RunResult>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code) => {
      clearTimeout(timer);
      context.note(
        `  ${code === null ? 'ended' : `exit ${code}`}: ${`${typed.stdout}${typed.stderr}`.trim().replaceAll('\n', '\n    ')}`,
      );
      resolve({ code, ...typed });
    });
  });
  return Object.assign(typed, { done });
}
