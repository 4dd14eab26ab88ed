/**
 * A child process with all its descendants.
 *
 * The child normally leads a new session, which identifies its descendants even after their parents have exited. A new
 * session has no controlling terminal, however, which password prompts need. In the foreground of a terminal on Linux,
 * the child therefore stays in our process group, and an environment variable identifies its descendants.
 * Windows has neither sessions nor signals: `taskkill` ends the tree at once.
 */
import type { ChildProcess, StdioOptions } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import type { SpawnArguments } from './commands.ts';
import { isWindows } from './os.ts';

/** Signals whose meaning is up to the program that receives them. */
export const userSignals: readonly NodeJS.Signals[] = isWindows ? [] : ['SIGUSR1', 'SIGUSR2'];

const markerVariable = `TSETCD_SUPERVISOR_${process.pid}`;

export class ProcessTree {
  readonly child: ChildProcess;
  /** Whether the terminal sends Ctrl-C to the tree by itself. */
  readonly sharesTerminal: boolean;
  /** Our own entry; undefined without a process table, or with that of another PID namespace. */
  readonly #self: ProcessEntry | undefined;
  /** The start time of each descendant found so far, since process ids are reused. */
  readonly #known = new Map<number, number>();

  /** @throws some errors of `spawn`; `child` emits the others */
  constructor({ file, args, options }: SpawnArguments, stdio: StdioOptions, mayUseTerminal: boolean) {
    const self = readProcessEntry('self');
    this.#self = self?.pid === process.pid ? self : undefined;
    this.sharesTerminal = isWindows || (mayUseTerminal && this.#self?.isForeground === true);
    const env = this.sharesTerminal ? { ...options.env, [markerVariable]: '1' } : options.env;
    const { spawn } = process.getBuiltinModule('node:child_process');
    this.child = spawn(file, args, { ...options, env, stdio, detached: !this.sharesTerminal });
  }

  /** Sends a signal to every process, or none for 0. Returns whether any process is left. */
  signal(name: NodeJS.Signals | 0): boolean {
    const { pid, exitCode, signalCode } = this.child;
    if (pid === undefined) return false;
    const isChildRunning = exitCode === null && signalCode === null;
    if (isWindows) {
      if (isChildRunning && name !== 0) {
        const { spawnSync } = process.getBuiltinModule('node:child_process');
        spawnSync('taskkill', ['/T', '/F', '/PID', String(pid)], { stdio: 'ignore' });
        this.child.kill();
      }
      return isChildRunning;
    }
    if (this.#self === undefined) return sendSignal(-pid, name);
    // A signal to the group also reaches processes that were forked since the table was read.
    const targets = new Set(this.#findRunning(pid).map((entry) => (entry.group === pid ? -pid : entry.pid)));
    return [...targets].filter((target) => sendSignal(target, name)).length > 0;
  }

  /**
   * Kills the child, and its group if it has one, when this process dies, even by SIGKILL: a shell waits for the end of
   * a pipe. Returns a function that cancels this. On Windows, Node's job object has the same effect.
   */
  killWithParent(): () => void {
    const { pid } = this.child;
    if (isWindows || pid === undefined) return () => undefined;
    const { spawn } = process.getBuiltinModule('node:child_process');
    const script = `read line; kill -s KILL -- ${this.sharesTerminal ? pid : -pid}`;
    const guard = spawn('/bin/sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
    // A container image may have no shell. Its processes end with the container.
    guard.on('error', () => undefined);
    return () => void guard.kill('SIGKILL');
  }

  #findRunning(root: number): ProcessEntry[] {
    const table = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (readProcessEntry(name) ?? []) : []));
    const isMarked = ({ pid, session }: ProcessEntry): boolean =>
      session === this.#self?.session && readProcFile(`${pid}/environ`).includes(`${markerVariable}=`);
    const found = new Set(
      table.filter(
        (entry) =>
          (entry.pid === root && entry.parent === process.pid) ||
          this.#known.get(entry.pid) === entry.startTicks ||
          (this.sharesTerminal ? isMarked(entry) : entry.session === root),
      ),
    );
    for (const { pid, startTicks } of found) {
      this.#known.set(pid, startTicks);
      for (const entry of table) if (entry.parent === pid) found.add(entry);
    }
    return [...found].filter((entry) => !entry.hasExited);
  }
}

interface ProcessEntry {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  readonly startTicks: number;
  readonly isForeground: boolean;
  /** A zombie, which stays in the table for ever in a container without an init process. */
  readonly hasExited: boolean;
}

/** Source: proc_pid_stat(5). */
function readProcessEntry(name: string): ProcessEntry | undefined {
  const text = readProcFile(`${name}/stat`);
  if (text === '') return undefined;
  const fields = text.slice(text.lastIndexOf(') ') + 2).split(' ');
  const [state, parent, group, session, , foregroundGroup] = fields;
  const threads = Number(fields[17]);
  return {
    pid: Number.parseInt(text),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    startTicks: Number(fields[19]),
    isForeground: group === foregroundGroup,
    hasExited: state === 'Z' && threads <= 1,
  };
}

function readProcFile(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, 'latin1');
  } catch {
    return '';
  }
}

/** Returns false if the target has exited, or belongs to another user. */
function sendSignal(target: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, name);
  } catch {
    return false;
  }
}
