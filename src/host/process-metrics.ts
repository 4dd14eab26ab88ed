/** Process metrics, computed only when they are read. */
import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { isLinux, isWindows } from './platform/os.ts';

/** Reads `status` rather than `statm`, which counts pages: on arm64, a page may have 4, 16 or 64 KiB. */
function readStatusBytes(field: 'VmRSS' | 'VmSize'): number {
  try {
    const [, value = ''] = readFileSync('/proc/self/status', 'latin1').split(`\n${field}:`);
    return Number.parseInt(value, 10) * 1024;
  } catch {
    return readMemoryUsage().rss;
  }
}

/**
 * Wraps `process.memoryUsage()`, which throws on Linux without `/proc`. The peak resident size is then reported as the
 * current one.
 */
export function readMemoryUsage(): NodeJS.MemoryUsage {
  try {
    return process.memoryUsage();
  } catch {
    const heap = process.getBuiltinModule('node:v8').getHeapStatistics();
    return {
      rss: process.resourceUsage().maxRSS * 1024,
      heapTotal: heap.total_heap_size,
      heapUsed: heap.used_heap_size,
      external: heap.external_memory,
      arrayBuffers: 0,
    };
  }
}

let reportedFdLimit: number | undefined;

/**
 * The file descriptor limit on systems without `/proc`, such as macOS; 0 if there is none. Cached, since a process
 * report is slow.
 */
function readReportedFdLimit(): number {
  if (reportedFdLimit !== undefined || isWindows) return reportedFdLimit ?? 0;
  const report = process.report as NodeJS.ProcessReport & { excludeNetwork?: boolean };
  const { excludeNetwork } = report;
  // Exclude network data, or the report would do a reverse DNS lookup for every socket.
  report.excludeNetwork = true;
  try {
    const limit = (report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } }).userLimits?.open_files
      ?.soft;
    return (reportedFdLimit = typeof limit === 'number' ? limit : 0);
  } finally {
    report.excludeNetwork = excludeNetwork ?? false;
  }
}

export const processMetricReaders = {
  cpuSeconds(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  },
  residentBytes: (): number => readStatusBytes('VmRSS'),
  virtualBytes: (): number => readStatusBytes('VmSize'),
  openFds(): number {
    try {
      return readdirSync(isLinux ? '/proc/self/fd' : '/dev/fd').length;
    } catch {
      return 0;
    }
  },
  virtualBytesMax(): number {
    try {
      const limit = /Max address space\s+(\S+)/.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
      // Prometheus' own client reports 2^64 for "unlimited".
      return limit === undefined || limit === 'unlimited' ? 2 ** 64 : Number(limit);
    } catch {
      return 0;
    }
  },
  maxFds(): number {
    try {
      return Number(/Max open files\s+(\d+)/.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1] ?? 0);
    } catch {
      return readReportedFdLimit();
    }
  },
  /**
   * Counts all IP traffic in this process's network namespace, including loopback, as Prometheus'
   * Go client does.
   */
  networkBytes(): { received: number; sent: number } {
    try {
      const [names = [], values = []] = readFileSync('/proc/self/net/netstat', 'latin1')
        .split('\n')
        .filter((line) => line.startsWith('IpExt:'))
        .map((line) => line.split(' '));
      const value = (name: string): number => Number(values[names.indexOf(name)] ?? 0);
      return { received: value('InOctets'), sent: value('OutOctets') };
    } catch {
      // The system has no such file, so the values are unknown.
      return { received: 0, sent: 0 };
    }
  },
  threads(): number {
    try {
      return readdirSync('/proc/self/task').length;
    } catch {
      return 1;
    }
  },
  resources: (): number => process.getActiveResourcesInfo().length,
  cpus: (): number => availableParallelism(),
  startSeconds: (): number => Math.round((performance.timeOrigin / 1000) * 100) / 100,
};
