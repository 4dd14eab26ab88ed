/** Sizes a member's caches and buffers from its memory limit. */
import type { ServerConfig } from './config.ts';

const mebibyte = 1024 * 1024;
/** At or above this limit, caches and buffers have their full size. Below it, they shrink proportionally. */
const fullSizeLimitBytes = 1024 * mebibyte;
/** The smallest memory limit under which a member was measured to work. Sizes stop shrinking at this limit. */
export const memoryLimitBytesMin = 128 * mebibyte;

export interface MemoryBudget {
  /** The default of `--backend-cache-bytes`. */
  readonly cacheBytes: number;
  /**
   * Size of each large buffer: raft entries kept for slow followers, entries waiting to be applied,
   * rows waiting for the disk, and rows being sorted for an index.
   */
  readonly bufferBytes: number;
}

const fullBudget: MemoryBudget = { cacheBytes: 96 * mebibyte, bufferBytes: 64 * mebibyte };

/**
 * The cache and buffer sizes to use for building a store under a low memory limit. Undefined if the limit allows the
 * full sizes.
 */
export function reducedStoreMemory({
  backendCacheBytes,
  bufferBytes,
}: Pick<ServerConfig, 'backendCacheBytes' | 'bufferBytes'>): MemoryBudget | undefined {
  return bufferBytes < fullBudget.bufferBytes ? { cacheBytes: backendCacheBytes, bufferBytes } : undefined;
}

/** The limit on writes that have no result yet, in bytes: a quarter of the memory limit, and at most 256 MiB. */
export const pendingWriteBytesMax = ({ bufferBytes }: Pick<ServerConfig, 'bufferBytes'>): number => 4 * bufferBytes;

/** @param limitBytes  may be Infinity */
export function planMemoryBudget(limitBytes: number): MemoryBudget {
  const share = Math.min(1, Math.max(limitBytes, memoryLimitBytesMin) / fullSizeLimitBytes);
  const scale = (bytes: number): number => Math.floor((bytes * share) / mebibyte) * mebibyte;
  return { cacheBytes: scale(fullBudget.cacheBytes), bufferBytes: scale(fullBudget.bufferBytes) };
}
