/**
 * Runs tsetcd commands inside the test process, with prepared input and captured output. Only one command can run at a
 * time, since the process has only one standard output.
 */
import assert from 'node:assert/strict';
import child from 'node:child_process';
import fs from 'node:fs';
import tty from 'node:tty';
import type { Client } from '../../src/client/client.ts';
import { CommandInvocation } from '../../src/commands/cli/invocation.ts';
import { runProgram } from '../../src/commands/control.ts';
import type { EmbeddedMember, StartMemberOptions } from '../../src/server/embed.ts';
import { stdin } from '../../src/commands/process/input.ts';
import { atFileEnd, atTestEnd } from './teardown.ts';
import { parseFailure, jsonErrors, type Failure } from './error-reason.ts';
import { freePorts, type RunResult } from './member.ts';
import { until } from './wait.mjs';
import { stubModule } from './stub-module.ts';

export interface CliOptions {
  /** The name by which the program is called. */
  readonly program?: string;
  readonly stdin?: string | Uint8Array;
  readonly env?: NodeJS.ProcessEnv;
  readonly cwd?: string;
  /** Whether standard input, output and error are a terminal. */
  readonly terminal?: boolean;
}

export interface RunningCli {
  /** The standard output so far. */
  readonly stdout: string;
  readonly stderr: string;
  readonly done: Promise<CliResult>;
  /** Waits until standard output contains this text, or the command has ended. */
  waitForOutput(text: string | RegExp): Promise<void>;
  /** Sends Ctrl-C to a command that handles it. */
  interrupt(): void;
  /** Closes the command's connections permanently. */
  disconnect(): void;
}

export interface CliResult extends RunResult {
  readonly out: Buffer;
  readonly err: Buffer;
}

type Stdin = typeof stdin;
const methods = ['next', 'nextLine', 'buffered', 'rest', 'all', 'unread'] as const;

/** Replaces standard input by a fresh one, from which nothing was read yet. */
export function resetStdin(): Stdin {
  const fresh = new (stdin.constructor as new () => Stdin)();
  for (const name of methods)
    Object.defineProperty(stdin, name, { value: fresh[name].bind(fresh), configurable: true });
  Object.defineProperty(stdin, 'isText', {
    get: () => fresh.isText,
    set(isText: boolean): void {
      fresh.isText = isText;
    },
    configurable: true,
  });
  return fresh;
}

/**
 * Keeps the descriptors 0 to 2 in use. After a standard stream was closed, the next opened file
 * would get its descriptor.
 */
function holdStandardStreams(): void {
  let fd: number;
  do fd = fs.openSync('/dev/null', 'r');
  while (fd <= 2);
  fs.closeSync(fd);
}

/** Starts a command line. Await its `done` before you start another one. */
export function startCli(words: readonly string[], options: CliOptions = {}): RunningCli {
  holdStandardStreams();
  const written: Record<number, Buffer[]> = { 1: [], 2: [] };
  const text = (fd: number): string => Buffer.concat(written[fd] ?? []).toString('utf8');
  const take = (fd: number, bytes: Uint8Array): number => {
    written[fd]?.push(Buffer.from(bytes));
    return bytes.length;
  };
  let input = Buffer.from(options.stdin ?? '');
  const give = (chunk: Uint8Array): number => {
    const n = Math.min(chunk.length, input.length);
    chunk.set(input.subarray(0, n));
    input = input.subarray(n);
    return n;
  };
  const { writeSync, write, readSync, read } = fs;
  const restoreFiles = stubModule(fs, {
    writeSync: ((fd: number, bytes: Uint8Array, at: number = 0, ...rest: number[]) =>
      fd === 1 || fd === 2 ? take(fd, bytes.subarray(at)) : writeSync(fd, bytes, at, ...rest)) as typeof writeSync,
    write: ((fd: number, bytes: Uint8Array, ...rest: unknown[]) => {
      if (fd !== 1) return (write as (...args: unknown[]) => void)(fd, bytes, ...rest);
      const n = take(fd, bytes);
      setImmediate(() => (rest.at(-1) as (error: null, n: number) => void)(null, n));
    }) as unknown as typeof write,
    readSync: ((fd: number, chunk: Uint8Array, ...rest: unknown[]) =>
      fd === 0 ? give(chunk) : (readSync as (...args: unknown[]) => number)(fd, chunk, ...rest)) as typeof readSync,
    read: ((fd: number, chunk: Uint8Array, ...rest: unknown[]) => {
      if (fd !== 0) return (read as (...args: unknown[]) => void)(fd, chunk, ...rest);
      setImmediate(() => (rest.at(-1) as (error: null, n: number) => void)(null, give(chunk)));
    }) as unknown as typeof read,
  });
  const { spawn } = child;
  // Capture the output of child processes, too.
  const restoreChildren = stubModule(child, {
    spawn: ((file: string, args: string[], given: child.SpawnOptions) => {
      const stdio = Array.isArray(given.stdio)
        ? given.stdio.map((s, fd) => (fd > 0 && s === 'inherit' ? 'pipe' : s))
        : given.stdio;
      const started = spawn(file, args, { ...given, stdio });
      if (stdio !== given.stdio) {
        started.stdout?.on('data', (bytes: Buffer) => take(1, bytes));
        started.stderr?.on('data', (bytes: Buffer) => take(2, bytes));
      }
      return started;
    }) as typeof spawn,
  });
  const restoreTerminal = stubModule(tty, { isatty: () => options.terminal === true });
  const streams = [process.stdin, process.stdout, process.stderr];
  const wereTerminals = streams.map((s) => s.isTTY);
  for (const stream of streams) stream.isTTY = options.terminal === true;
  const clients = new Set<Client>();
  const connect = CommandInvocation.prototype.client;
  const restoreConnecting = stubModule(CommandInvocation.prototype, {
    async client(this: CommandInvocation) {
      const client = await connect.call(this);
      clients.add(client);
      return client;
    },
  });
  resetStdin();
  const signals = (['SIGINT', 'SIGTERM'] as const).map((name) => [name, process.listeners(name)] as const);
  const own = (name: NodeJS.Signals): NodeJS.SignalsListener[] =>
    process.listeners(name).filter((l) => !signals.some(([n, before]) => n === name && before.includes(l)));
  const folder = process.cwd();
  if (options.cwd !== undefined) process.chdir(options.cwd);
  let ended = false;
  const run = async (): Promise<CliResult> => {
    try {
      const code = await runProgram(options.program ?? 'tsetcd', words, {
        NO_COLOR: '1',
        TERM: 'dumb',
        ...options.env,
      });
      return {
        code,
        stdout: text(1),
        stderr: text(2),
        out: Buffer.concat(written[1] ?? []),
        err: Buffer.concat(written[2] ?? []),
      };
    } finally {
      ended = true;
      restoreConnecting();
      // Close the command's connections, as the exit of a real process would.
      for (const client of clients) void client.close();
      streams.forEach((stream, i) => (stream.isTTY = wereTerminals[i] ?? false));
      process.chdir(folder);
      restoreTerminal();
      restoreChildren();
      restoreFiles();
      for (const [name] of signals) for (const listener of own(name)) process.off(name, listener);
    }
  };
  const done = run();
  const line: RunningCli = {
    get stdout() {
      return text(1);
    },
    get stderr() {
      return text(2);
    },
    done,
    interrupt: () => {
      for (const listener of own('SIGINT')) listener('SIGINT');
    },
    disconnect: () => {
      for (const client of clients) void client.close();
    },
    waitForOutput: async (wanted) => {
      const found = (): boolean => (typeof wanted === 'string' ? text(1).includes(wanted) : wanted.test(text(1)));
      await until(`${words.join(' ')} to say ${String(wanted)}`, () => found() || ended);
    },
  };
  // Stop a command that is still running when its test ends, or it would write into the next test's store and output.
  atTestEnd(async () => {
    if (ended) return;
    line.interrupt();
    line.disconnect();
    await until(`${words.join(' ')} to end with its test`, () => ended);
  });
  return line;
}

/** Runs a command line until it ends. */
export function runCli(words: readonly string[], options: CliOptions = {}): Promise<CliResult> {
  return startCli(words, options).done;
}

/** Starts an in-memory member, and runs commands against it. */
export class CliFixture {
  readonly member: EmbeddedMember;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(member: EmbeddedMember) {
    this.member = member;
    this.#env = { ETCDCTL_ENDPOINTS: member.endpoints.join(',') };
  }

  static async open(flags: StartMemberOptions['flags'] = {}): Promise<CliFixture> {
    // Files that only run commands need not load the server.
    const { startMember } = await import('../../src/server/embed.ts');
    const [port] = await freePorts(1);
    // Choose the port in advance, so that the member advertises an address at which it can be reached.
    return new CliFixture(await startMember({ listen: `http://127.0.0.1:${port}`, flags }));
  }

  /** Closes the member. Runs at the end of the test file unless it was called earlier. */
  readonly close = atFileEnd(() => this.member.close());

  start(words: readonly string[], options: CliOptions = {}): RunningCli {
    return startCli(words, { ...options, env: { ...this.#env, ...options.env } });
  }

  run(words: readonly string[], options: CliOptions = {}): Promise<CliResult> {
    return this.start(words, options).done;
  }

  /** Runs a command line that must succeed without a warning. Returns its output. */
  async ok(words: readonly string[], options: CliOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(words, options);
    assert.deepEqual({ code, stderr }, { code: 0, stderr: '' }, `${words.join(' ')}: exit ${code}, ${stderr}`);
    return stdout;
  }

  /** Runs a command line that must fail with one of tsetcd's own errors. Compare the result with `exitsWith`. */
  async failure(words: readonly string[], options: CliOptions = {}): Promise<Failure> {
    return parseFailure(await this.run([jsonErrors, ...words], options));
  }

  /** Runs a command line that must fail with one of etcd's messages. Returns the message without `Error: `. */
  async fails(
    words: readonly string[],
    options: CliOptions = {},
  ): Promise<{ readonly code: number | null; readonly error: string }> {
    const { code, stderr } = await this.run(words, options);
    return { code, error: stderr.replace(/^Error: /, '').trimEnd() };
  }

  /** Writes several keys. Returns the revision of the last one. */
  async put(pairs: Readonly<Record<string, string>>): Promise<number> {
    let revision = 0;
    for (const [key, value] of Object.entries(pairs))
      revision = (await this.member.client.put(key, value)).header?.revision ?? 0;
    return revision;
  }

  /** Reads the keys with a prefix, and their values, as text. */
  async pairs(prefix: string): Promise<Record<string, string>> {
    const { kvs } = await this.member.client.get(prefix, { prefix: true });
    return Object.fromEntries(kvs.map((kv) => [Buffer.from(kv.key).toString(), Buffer.from(kv.value).toString()]));
  }
}
