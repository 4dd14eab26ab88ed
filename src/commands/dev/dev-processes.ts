/** Starts and stops the child processes of a local cluster. Each one runs this same program. */
import { type ChildProcess, spawn, type StdioOptions } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { findProgramScript } from '../../host/platform/runtime.ts';

/** How long a process may take for a graceful shutdown before it is killed, ms. */
const stopMsMax = 30_000;

export interface DevProcess {
  readonly name: string;
  readonly process: ChildProcess;
  /** Resolves with the exit status, or the name of the signal. */
  readonly exited: Promise<number | string>;
}

export class DevProcessGroup {
  readonly #dir: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #running = new Set<DevProcess>();

  /** @param dir  where the logs are written */
  constructor(dir: string, env: NodeJS.ProcessEnv) {
    this.#dir = dir;
    // Drop the user's environment settings, which are meant for other clusters.
    this.#env = Object.fromEntries(
      Object.entries(env).filter(([name]) => !/^(ETCD|ETCDCTL|TSETCD)_|^NOTIFY_SOCKET$/.test(name)),
    );
  }

  logFile(name: string): string {
    return join(this.#dir, `${name}.log`);
  }

  /** Runs this program with the arguments. Its output goes to its log, unless `stdio` is given. */
  start(name: string, args: readonly string[], stdio?: (log: number) => StdioOptions): DevProcess {
    const script = findProgramScript();
    const log = openSync(this.logFile(name), 'a');
    try {
      const started = spawn(process.execPath, script === undefined ? args : [script, ...args], {
        stdio: stdio?.(log) ?? ['ignore', log, log],
        env: this.#env,
      });
      const exited = new Promise<number | string>((resolve) => {
        started.once('error', (error) => resolve(error.message));
        started.once('exit', (code, signal) => resolve(code ?? signal ?? ''));
      });
      const child = { name, process: started, exited };
      this.#running.add(child);
      void exited.then(() => this.#running.delete(child));
      return child;
    } finally {
      closeSync(log);
    }
  }

  /** Sends a signal to all processes; resolves when they have exited. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const all = [...this.#running];
    const send = (name: NodeJS.Signals): void => all.forEach((child) => child.process.kill(name));
    send(signal);
    const timer = setTimeout(() => send('SIGKILL'), stopMsMax);
    await Promise.all(all.map(({ exited }) => exited));
    clearTimeout(timer);
  }
}
