/** Ties this process's life to another one's program. It needs Linux. */
import { readFileSync } from 'node:fs';

/** A process's start time, and the addresses of its code and stack, which `exec` and its exit change: see proc(5). */
function identifyProgram(stat: string): string {
  const fields = stat.slice(stat.lastIndexOf(') ') + 2).split(' ');
  return [22, 26, 27, 28].map((number) => fields[number - 3]).join(' ');
}

/** @param stat  an earlier content of the process's /proc/PID/stat */
export function isStillRunning(stat: string): boolean {
  try {
    return identifyProgram(readFileSync(`/proc/${parseInt(stat)}/stat`, 'latin1')) === identifyProgram(stat);
  } catch {
    return false;
  }
}

/** Ends this process at once. `process.exit` would wait for threads that are reading a pipe. */
export const killSelf = (): void => void process.kill(process.pid, 'SIGKILL');
