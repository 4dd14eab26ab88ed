/**
 * Limits how much freed memory the C library keeps for reuse, which by default can be megabytes. tsetcd's single
 * executable sets the limit itself, through Node's foreign function interface. In other installations, the systemd unit
 * sets it through the environment.
 */
import { isLinux } from './platform/os.ts';
import { readEmbeddedAsset } from './single-executable.ts';

/** Parameters for glibc's `mallopt`. */
const malloptParameter = { trimThreshold: -1, mmapThreshold: -3 } as const;
/**
 * Free memory above this size at the end of a pool is returned to the system. Blocks of at least
 * this size are allocated separately, and returned when they are freed.
 */
const trimThresholdBytes = 128 * 1024;

/** The parts of Node's foreign function interface that are used here. */
export interface MallocFfi {
  dlopen(
    path: string | null,
    functions: Readonly<Record<'mallopt' | 'malloc_trim', { return: string; arguments: readonly string[] }>>,
  ): { functions: { mallopt(parameter: number, value: number): number; malloc_trim(keep: bigint): number } };
}

/**
 * Configures `malloc` to keep little freed memory for reuse.
 * @returns a function that returns all currently free memory to the system, which takes about a millisecond
 */
export function limitMallocRetention(ffi: MallocFfi | undefined = loadExecutableFfi()): () => void {
  if (ffi === undefined) return () => {};
  const { mallopt, malloc_trim } = ffi.dlopen(null, {
    mallopt: { return: 'int32', arguments: ['int32', 'int32'] },
    malloc_trim: { return: 'int32', arguments: ['uint64'] },
  }).functions;
  mallopt(malloptParameter.trimThreshold, trimThresholdBytes);
  mallopt(malloptParameter.mmapThreshold, trimThresholdBytes);
  return () => void malloc_trim(0n);
}

function loadExecutableFfi(): MallocFfi | undefined {
  return !isLinux || readEmbeddedAsset('workers/disk.cjs') === undefined
    ? undefined
    : (process.getBuiltinModule('node:ffi') as unknown as MallocFfi);
}
