/** How operators type: at which members, with or without their login, and whether they are interrupted. */
import { spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandLine, type RanBytes } from '../../../support/command-line.ts';
import type { Ran } from '../../../support/member.ts';
import { rootPassword, type Seat, type Stage } from './stage.ts';

/** A whole number below `n`. */
export type Dice = (n: number) => number;

export interface Scene {
  readonly stage: Stage;
  readonly dice: Dice;
  /** Keys that were acknowledged so far. */
  readonly acknowledged: ReadonlySet<string>;
  /** Waits for so many more of them, if the cluster takes any. */
  readonly further: (n: number) => Promise<void>;
  /** Notes a step, for the report of a failure. */
  readonly note: (text: string) => void;
}

/** What a command leaves for the general checks. */
export interface Outcome {
  /** Members that the command was told to end. */
  readonly mayEnd?: readonly Seat[];
  /** The cluster may be left with fewer members to spare: the operator was told so and went on. */
  readonly mayCost?: boolean;
  /** What was wrong with the answer itself. */
  readonly fault?: string | undefined;
}

/** A command that is interrupted later than that has mostly ended. */
const interruptedMsMax = 8000;

export type Deed = (scene: Scene) => Promise<Outcome>;

export const pick = <T>(dice: Dice, from: readonly T[]): T => from[dice(from.length)] as T;
export const names = (seats: readonly Seat[]): string => seats.map((s) => s.name).join(',');
export const shuffled = <T>(dice: Dice, from: readonly T[]): T[] =>
  from
    .map((item) => ({ item, at: dice(1_000_000) }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item);

export interface LineOptions {
  readonly at?: readonly Seat[];
  /** The address that leads to them, in place of their own. */
  readonly through?: string | undefined;
  /** Answers a question at a terminal. */
  readonly answer?: string;
  readonly isProtected?: boolean;
  /** Without the login and the certificate that the cluster wants. */
  readonly nobody?: boolean;
  /** The password is not on the command line, but in a file. */
  readonly passwordFile?: boolean;
}

export function environment(
  { stage }: Scene,
  { at = stage.up, through, isProtected = false, nobody = false, passwordFile = false }: LineOptions,
): NodeJS.ProcessEnv {
  // Never none: a command would ask its default endpoint, which is not of this drill.
  const endpoints = through ?? (at.length === 0 ? stage.seats : at).map((s) => s.clientUrl).join(',');
  const home = join(stage.dir, 'home');
  if (isProtected) {
    mkdirSync(join(home, '.config/tsetcd'), { recursive: true });
    const contexts = { contexts: { prod: { protected: true, endpoints } } };
    writeFileSync(join(home, '.config/tsetcd/contexts.json'), JSON.stringify(contexts), { mode: 0o600 });
  }
  const file = join(stage.dir, 'password');
  if (passwordFile) writeFileSync(file, rootPassword, { mode: 0o600 });
  const named = passwordFile
    ? { ETCDCTL_USER: 'root', ETCDCTL_PASSWORD_FILE: file }
    : { ETCDCTL_USER: `root:${rootPassword}` };
  const login = stage.options.users && !nobody ? named : {};
  const files = stage.certificates;
  const own =
    nobody || files === undefined ? {} : { ETCDCTL_CERT: files.client.certFile, ETCDCTL_KEY: files.client.keyFile };
  const tls = files === undefined ? {} : { ETCDCTL_CACERT: files.caFile, ...own };
  return { HOME: isProtected ? home : join(stage.dir, 'stranger'), ETCDCTL_ENDPOINTS: endpoints, ...login, ...tls };
}

export async function type(scene: Scene, words: readonly string[], options: LineOptions = {}): Promise<RanBytes> {
  const env = environment(scene, options);
  const at = names(options.at ?? scene.stage.up);
  const way = options.through === undefined ? '' : ', through a load balancer';
  scene.note(
    `${words.join(' ')}${at === '' ? '' : `, asked: ${at}${way}`}${options.nobody === true ? ', without login and certificate' : ''}`,
  );
  const ran = await commandLine(words, {
    env,
    ...(options.answer === undefined ? {} : { terminal: true, stdin: `${options.answer}\n` }),
  });
  scene.note(
    `  exit ${ran.code}: ${`${ran.stdout.trimEnd()}\n${ran.stderr.trimEnd()}`.trim().replaceAll('\n', '\n    ')}`,
  );
  return ran;
}

/** The operator forgets the login now and then, and asks one member or all. */
export function habits({ stage, dice }: Scene): LineOptions {
  const up = shuffled(dice, stage.up);
  return { at: dice(3) === 0 ? up.slice(0, 1) : up, nobody: dice(6) === 0 };
}

/** A command under way. */
export interface Typed {
  readonly stdout: string;
  readonly stderr: string;
  readonly done: Promise<Ran>;
}

/** Types a line that is interrupted after some time, unless it has ended: by Ctrl-C, or by the end of its process. */
export function typeAndInterrupt(scene: Scene, words: readonly string[], options: LineOptions = {}): Typed {
  const signal = scene.dice(2) === 0 ? 'SIGINT' : 'SIGKILL';
  const ms = scene.dice(interruptedMsMax);
  scene.note(`${words.join(' ')}, ended with ${signal} after ${ms} ms`);
  const child = spawn(process.execPath, [process.argv[1] ?? '', ...words], {
    env: { PATH: process.env['PATH'], NO_COLOR: '1', TERM: 'dumb', ...environment(scene, options) },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const typed = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text: string) => (typed.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text: string) => (typed.stderr += text));
  const timer = setTimeout(() => child.kill(signal), ms);
  const done = new Promise<Ran>((resolve, reject) => {
    child.once('error', reject);
    child.once('close', (code) => {
      clearTimeout(timer);
      scene.note(
        `  ${code === null ? 'ended' : `exit ${code}`}: ${`${typed.stdout}${typed.stderr}`.trim().replaceAll('\n', '\n    ')}`,
      );
      resolve({ code, ...typed });
    });
  });
  return Object.assign(typed, { done });
}
