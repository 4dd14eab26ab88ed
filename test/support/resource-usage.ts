/** Measures the CPU time, memory and file descriptors of processes, and the disk usage of directories. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The CPU time that this thread has used. Unlike wall time, it does not grow while other processes run. */
export function readThreadCpuMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}

/** Returns the anonymous (`rssAnon`) and total (`vmRss`) resident memory of a process, in bytes. */
export function readMemoryUsage(pid: number): { readonly rssAnon: number; readonly vmRss: number } {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const kb = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+) kB`, 'm').exec(status)?.[1] ?? 0);
  return { rssAnon: kb('RssAnon') * 1024, vmRss: kb('VmRSS') * 1024 };
}

export function countOpenFiles(pid: number): number {
  return readdirSync(`/proc/${pid}/fd`).length;
}

/**
 * Disk space of all files below a directory, in bytes (the system counts blocks of 512). Ignores
 * files that disappear meanwhile.
 */
export function measureDiskBytes(dir: string): number {
  let sum = 0;
  for (const name of readdirSync(dir, { recursive: true, encoding: 'utf8' })) {
    const stat = statSync(join(dir, name), { throwIfNoEntry: false });
    if (stat?.isFile() === true) sum += stat.blocks * 512;
  }
  return sum;
}

export const mb = (bytes: number): number => Math.round(bytes / 1e5) / 10;
