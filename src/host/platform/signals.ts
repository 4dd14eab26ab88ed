/** Signals of this process and its parent. */
import { readFileSync } from 'node:fs';
import { isWindows } from './os.ts';

/**
 * Sends a signal to this process. Windows has none, and PID 1 has no default actions for them: there it exits with the
 * status that a Unix shell would show.
 */
export function raiseSignal(signal: 'SIGHUP' | 'SIGINT' | 'SIGTERM'): void {
  if (isWindows || process.pid === 1) process.exit(128 + { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 }[signal]);
  process.kill(process.pid, signal);
}

/** Stops the whole process group, as Ctrl-Z does outside raw mode. Returns when it continues. Windows has no job control. */
export function suspendJob(): void {
  if (!isWindows) process.kill(0, 'SIGTSTP');
}

/** Makes the standard streams read the terminal's size again. A stopped job is not notified of changes. */
export function refreshTerminalSize(): void {
  if (!isWindows) process.kill(process.pid, 'SIGWINCH');
}

/** Whether the parent is part of the same job and ignores SIGHUP, like a script started by `nohup`. Linux only. */
export function parentIgnoresHangup(): boolean {
  try {
    // After the process name in /proc/PID/stat, the third field is the process group, and the 31st is the mask of
    // ignored signals.
    const fields = (pid: number): string[] =>
      readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ').at(-1)?.split(' ') ?? [];
    const parent = fields(process.ppid);
    return (BigInt(parent[30] ?? 0) & 1n) === 1n && parent[2] === fields(process.pid)[2];
  } catch {
    return false;
  }
}
