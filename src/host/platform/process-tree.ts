/**
 * A child process with all its descendants.
 *
 * The child normally leads a new session, which identifies its descendants even after their parents have exited. A new
 * session has no controlling terminal, however, which password prompts need. In the foreground of a terminal on Linux,
 * the child therefore stays in our process group, and an environment variable identifies its descendants.
 * Windows has neither sessions nor signals: `taskkill` ends the tree at once.
 */
import type { ChildProcess, StdioOptions } from 'node:child_process';
import { setTimeout as pause } from 'node:timers/promises';
import type { SpawnArguments } from './commands.ts';
import { isWindows } from './os.ts';
import {
  findTreeProcesses,
  killTree,
  readProcessEntry,
  sendSignal,
  signalProcesses,
  type ProcessEntry,
  type TreeDefinition,
} from './process-table.ts';
import { spawnProgram } from './spawn-program.ts';
import { TreeGuard } from './tree-guard.ts';

/** Signals whose meaning is up to the program that receives them. */
export const userSignals: readonly NodeJS.Signals[] = isWindows ? [] : ['SIGUSR1', 'SIGUSR2'];

const markerVariable = `TSETCD_SUPERVISOR_${process.pid}`;
/** As PID 1, `kill` gives this many generations of a tree `reapMs` each to reap their children. */
const generationsMax = 20;
const reapMs = 50;

type TreeProcess = Pick<ProcessEntry, 'pid' | 'parent' | 'group' | 'name'>;

export class ProcessTree {
  readonly child: ChildProcess;
  /** Whether the child was started in our process group, on our terminal. */
  readonly sharesTerminal: boolean;
  /** Undefined without a process table, or with that of another PID namespace. */
  readonly #definition: TreeDefinition | undefined;
  readonly #guard: TreeGuard | undefined;

  /**
   * @param role  a `job` may use the terminal, and until `release` it is killed if this process dies
   * @throws some errors of `spawn`; `child` emits the others
   */
  constructor({ file, args, options }: SpawnArguments, stdio: StdioOptions, role: 'job' | 'hook') {
    const self = readProcessEntry('self');
    const hasTable = self?.pid === process.pid;
    this.sharesTerminal = isWindows || (role === 'job' && hasTable && self.isForeground);
    const env = this.sharesTerminal ? { ...options.env, [markerVariable]: '1' } : options.env;
    if (role === 'job' && !isWindows) this.#guard = new TreeGuard();
    try {
      this.child = spawnProgram(file, args, { ...options, env, stdio, detached: !this.sharesTerminal });
    } catch (error) {
      this.release();
      throw error;
    }
    const root = this.child.pid;
    if (root === undefined) return;
    if (hasTable)
      this.#definition = {
        root,
        session: this.sharesTerminal ? self.session : root,
        marker: this.sharesTerminal ? markerVariable : undefined,
        known: { [root]: readProcessEntry(String(root))?.startTicks ?? 0 },
      };
    this.#updateGuard(root);
  }

  /** Whether Ctrl-C reaches both the child and this process right now. */
  get sharesForeground(): boolean {
    return (
      this.sharesTerminal && ['self', String(this.child.pid)].every((name) => readProcessEntry(name)?.isForeground)
    );
  }

  get #isChildRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  /** The running processes. Without a process table, one entry stands for the child's group. */
  list(): TreeProcess[] {
    const { pid, spawnfile: name } = this.child;
    if (pid === undefined) return [];
    if (this.#definition === undefined) {
      const isRunning = isWindows ? this.#isChildRunning : sendSignal(-pid, 0) !== 'exited';
      return isRunning ? [{ pid: -pid, parent: process.pid, group: pid, name }] : [];
    }
    const found = findTreeProcesses(this.#definition);
    this.#updateGuard(pid);
    return found;
  }

  /** Describes the running processes that we may not signal. */
  listUnstoppable(): string[] {
    return this.list().flatMap(({ pid, name }) =>
      !isWindows && sendSignal(pid, 0) === 'denied' ? `${name} (pid ${pid})` : [],
    );
  }

  /** Sends a signal to every process. */
  signal(name: NodeJS.Signals): void {
    const { pid } = this.child;
    if (pid === undefined) return;
    if (!isWindows) signalProcesses(this.list(), pid, name);
    else if (this.#isChildRunning) {
      const { spawnSync } = process.getBuiltinModule('node:child_process');
      spawnSync('taskkill', ['/T', '/F', '/PID', String(pid)], { stdio: 'ignore' });
      this.child.kill();
    }
  }

  /** Sends a signal to the child alone, except on Windows. */
  signalChild(name: NodeJS.Signals): void {
    if (isWindows) return this.signal(name);
    // Some descendants can be found only while their parent is alive.
    this.list();
    if (this.child.pid !== undefined && this.#isChildRunning) sendSignal(this.child.pid, name);
  }

  /** Kills every process. PID 1 inherits orphans, which Node cannot reap, so it kills children before their parents. */
  async kill(): Promise<void> {
    if (this.#definition === undefined) return this.signal('SIGKILL');
    for (let i = 0; process.pid === 1 && i < generationsMax; i++) {
      const all = this.list();
      if (all.length <= 1) break;
      for (const { pid } of all) if (!all.some(({ parent }) => parent === pid)) sendSignal(pid, 'SIGKILL');
      await pause(reapMs);
    }
    killTree(this.#definition);
  }

  release(): void {
    this.#guard?.cancel();
  }

  #updateGuard(root: number): void {
    this.#guard?.update(this.sharesTerminal ? root : -root, this.#definition);
  }
}
