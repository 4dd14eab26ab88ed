/**
 * Lets RangeStreams that request the same rows at the same revision share one read. Many clients list at the same time
 * after a restart, or when a compaction has cancelled their watches.
 *
 * Chunks are cached only while several such streams are open.
 */

/** Maximum total size of the cached chunks. Beyond it, each stream reads its own. */
export const sharedChunkBytesMax = 32 * 1024 * 1024;

export interface SharedRangeChunk {
  readonly chunk: RangeStreamChunk;
  /** The key at which reading resumes after this chunk. */
  readonly nextKey: Uint8Array;
}

/** One stream's handle to the shared chunk cache. Chunks are numbered from 0. */
export interface ChunkCacheHandle {
  get(number: number): SharedRangeChunk | undefined;
  offer(number: number, shared: SharedRangeChunk): void;
  /** Must be called once, when the stream ends. */
  readonly leave: () => void;
}

interface ChunkGroup {
  streams: number;
  bytes: number;
  readonly chunks: Map<number, SharedRangeChunk>;
}

export class RangeChunkCache {
  readonly #groups = new Map<string, ChunkGroup>();
  #bytes = 0;

  /** @param list  the cache key: equal for streams that produce the same chunks */
  join(list: string): ChunkCacheHandle {
    const group = this.#groups.get(list) ?? { streams: 0, bytes: 0, chunks: new Map() };
    this.#groups.set(list, group);
    group.streams++;
    return {
      get: (number) => group.chunks.get(number),
      offer: (number, shared) => {
        const { bytes } = shared.chunk;
        if (group.streams < 2 || group.chunks.has(number) || this.#bytes + bytes > sharedChunkBytesMax) return;
        group.chunks.set(number, shared);
        group.bytes += bytes;
        this.#bytes += bytes;
      },
      leave: () => {
        if (--group.streams > 0) return;
        this.#groups.delete(list);
        this.#bytes -= group.bytes;
      },
    };
  }
}

export interface RangeStreamChunk {
  /** The rows as fields of a RangeResponse. */
  readonly parts: readonly Uint8Array[];
  readonly rows: number;
  readonly bytes: number;
  readonly isLast: boolean;
}
