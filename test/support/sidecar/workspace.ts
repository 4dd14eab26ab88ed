/** Runs long-lived commands as real processes, in a scratch directory. */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { atTestEnd } from '../teardown.ts';
import { command, scratch } from '../member.ts';
import { until } from '../wait.mjs';

export interface Job {
  readonly child: ChildProcessWithoutNullStreams;
  /** Resolves once the command and all children that share its output have exited, so no orphan is left. */
  readonly exit: Promise<number | null>;
  output(): string;
  waitForOutput(text: string): Promise<unknown>;
  stop(signal?: NodeJS.Signals): Promise<number | null>;
}

export class Workspace {
  readonly dir = scratch().dir;
  readonly env: NodeJS.ProcessEnv;

  constructor(endpoints: string) {
    this.env = { PATH: process.env['PATH'], HOME: this.dir, ETCDCTL_ENDPOINTS: endpoints };
  }

  path(name: string): string {
    return join(this.dir, name);
  }

  /** Returns the content of a file in the workspace, or '' if the file is missing. */
  read(name: string): string {
    return existsSync(this.path(name)) ? readFileSync(this.path(name), 'utf8') : '';
  }

  write(name: string, text = ''): void {
    writeFileSync(this.path(name), text);
  }

  /** Starts tsetcd. Its arguments are `line`, split at spaces, followed by `words` unchanged. */
  tsetcd(line: string, ...words: string[]): Job {
    return this.start(...command, ...line.split(' '), ...words);
  }

  start(...[file, ...args]: string[]): Job {
    const child = spawn(file!, args, { cwd: this.dir, env: this.env, detached: true });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
    const exit = new Promise<number | null>((resolve) => child.on('close', resolve));
    atTestEnd(() => (child.exitCode ?? child.signalCode) === null && process.kill(-child.pid!, 'SIGKILL'));
    return {
      child,
      exit,
      output: () => output,
      waitForOutput: (text) =>
        until(text, () => output.includes(text)).catch(() => Promise.reject(new Error(`no "${text}" in: ${output}`))),
      stop(signal) {
        child.kill(signal);
        return exit;
      },
    };
  }
}
