/** Finds the cheapest way to write small records to a shared standard stream so that each stays whole. */
import { fstatSync } from 'node:fs';
import { isLinux } from './os.ts';
import { reopenNonBlocking } from './shared-streams.ts';

export interface RecordStream {
  /** The largest write that is not mixed with those of other processes, if that is more than for a pipe. */
  readonly atomicBytes?: number;
  /** A second descriptor for the stream, on which a write never waits. */
  readonly nonBlockingFd?: number | undefined;
}

/** Linux locks a file during a write, and puts up to 32 KiB into one buffer of a Unix socket. */
const atomicBytes = { file: 64 * 1024, socket: 32 * 1024 } as const;

/** Call this once for a stream, since the second descriptor stays open. */
export function inspectRecordStream(fd: 1 | 2): RecordStream {
  if (!isLinux) return {};
  const stats = fstatSync(fd);
  if (stats.isFile()) return { atomicBytes: atomicBytes.file };
  if (stats.isSocket()) return { atomicBytes: atomicBytes.socket };
  return stats.isFIFO() ? { nonBlockingFd: reopenNonBlocking(fd) } : {};
}
