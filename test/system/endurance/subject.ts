/** A program under test, in a process of its own with `probe.cjs` preloaded. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { atTestEnd } from '../../support/teardown.ts';

export interface Sample {
  /** On the program's simulated clock. */
  readonly atMs: number;
  readonly objects: Readonly<Record<string, number>>;
  readonly heapBytes: number;
  readonly rssAnonBytes: number;
  readonly descriptors: number;
  /** These three count from the program's start. */
  readonly dials: number;
  readonly calls: number;
  readonly logBytes: number;
}

export interface SubjectOptions {
  readonly name: string;
  readonly dir: string;
  /** The script and its arguments. */
  readonly words: readonly string[];
  readonly needsTerminal?: boolean;
}

/** Small heaps and arenas, which return freed memory at once, keep `RssAnon` steady. */
const nodeFlags = ['--expose-gc', '--max-semi-space-size=1', '--require', join(import.meta.dirname, 'probe.cjs')];
const mallocSettings = { MALLOC_ARENA_MAX: '1', MALLOC_TRIM_THRESHOLD_: '131072' };
/** Lines that tell of the machine's load, and not of the fault. */
const reportsSlowness = /took too long|"msg":"(trace|request stats)"/;

export class Subject {
  readonly name: string;
  readonly #logFile: string;
  readonly #control: Socket;
  readonly #responses: AsyncIterator<string>;
  readonly stop: () => Promise<unknown>;

  private constructor(name: string, logFile: string, control: Socket, stop: () => Promise<unknown>) {
    this.name = name;
    this.#logFile = logFile;
    this.#control = control;
    this.#responses = createInterface(control)
      .on('error', () => undefined)
      [Symbol.asyncIterator]();
    this.stop = stop;
  }

  static async start({ name, dir, words, needsTerminal = false }: SubjectOptions): Promise<Subject> {
    const path = join(dir, randomUUID().slice(0, 8));
    const server = createServer().listen(path);
    const direct = [process.execPath, ...nodeFlags, ...words];
    const quoted = direct.map((word) => `'${word}'`).join(' ');
    const [file, ...args] = needsTerminal ? ['script', '-qefc', `exec ${quoted}`, '/dev/null'] : direct;
    const env = { ...process.env, ...mallocSettings, SHELL: '/bin/sh', ENDURANCE_CONTROL: path };
    const log = openSync(`${path}.log`, 'a');
    const child = spawn(file!, args, { cwd: dir, env, stdio: ['pipe', log, log] });
    closeSync(log);
    const exit = once(child, 'exit');
    const stop = () => {
      child.kill('SIGKILL');
      return exit;
    };
    atTestEnd(stop);
    const failed = exit.then(() => Promise.reject(new Error(`${name}: ${readFileSync(`${path}.log`, 'utf8')}`)));
    const [control] = await Promise.race([once(server, 'connection'), failed]).finally(() => server.close());
    atTestEnd(() => control.destroy());
    return new Subject(name, `${path}.log`, control, stop);
  }

  get log(): string {
    return readFileSync(this.#logFile, 'utf8');
  }

  /** Lets `ms` of simulated time pass, and then measures the program. Undefined if it has exited. */
  async sampleAfter(ms: number): Promise<Sample | undefined> {
    if (!this.#control.writable) return undefined;
    this.#control.write(`${ms}\n`);
    const { value } = await this.#responses.next().catch(() => ({ value: undefined }));
    const lines = this.log.split('\n').filter((line) => !reportsSlowness.test(line));
    return value && { ...JSON.parse(value), logBytes: Buffer.byteLength(lines.join('\n')) };
  }
}
