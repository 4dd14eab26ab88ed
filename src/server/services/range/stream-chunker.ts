/**
 * Splits the rows of a RangeStream into chunks.
 *
 * The first chunk has ten keys, and later ones adapt to the size of the values. After a chunk smaller than half of
 * --max-request-bytes, the number of keys doubles; after one larger than twice that limit, it halves.
 */
import { RangeRowCollector } from '../../../store/range-row-collector.ts';
import type { ResumableRangeWalk } from '../../mvcc/row-walk.ts';
import type { ChunkCacheHandle, RangeStreamChunk } from './shared-chunks.ts';

const firstChunkKeys = 10;
/** Maximum number of keys per chunk when the request's `limit` is negative. */
const oneChunkKeysMax = 10_000;
/** Number of rows read between checks of the time budget. They take 0.05 ms, or 10 ms if each has the maximum size. */
const rowsPerStep = 16;

export interface RangeRowSource {
  /** Appends up to `rowsMax` rows, possibly none. @returns false when no rows are left */
  read(into: RangeRowCollector, rowsMax: number): boolean;
  /** Returns the chunk with this number if another stream has read it, and moves past its rows. */
  known?(number: number): RangeStreamChunk | undefined;
  /** Offers the chunk that was just read to other streams. */
  offer?(number: number, chunk: RangeStreamChunk): void;
}

export interface RangeStreamChunkerOptions {
  readonly rows: RangeRowSource;
  /** The number of rows to send. */
  readonly wanted: number;
  /** The `limit` of the request. A negative value means no limit, neither for the range nor for its chunks. */
  readonly limit: number;
  readonly targetBytes: number;
}

export class RangeStreamChunker {
  readonly #options: RangeStreamChunkerOptions;
  #gathered: RangeRowCollector | undefined;
  #number = 0;
  #keys: number;
  /** Number of rows that are not in a complete chunk yet. */
  rowsLeft: number;

  constructor(options: RangeStreamChunkerOptions) {
    const { wanted, limit } = options;
    this.#options = options;
    this.#keys = limit < 0 && wanted <= oneChunkKeysMax ? wanted : firstChunkKeys;
    this.rowsLeft = wanted;
  }

  /**
   * Reads a few more rows into the current chunk.
   * @returns the chunk once it is complete; otherwise undefined
   * @throws the same errors as `ResumableRangeWalk.next`
   */
  step(): RangeStreamChunk | undefined {
    const { rows, targetBytes } = this.#options;
    const chunk = (this.#gathered === undefined ? rows.known?.(this.#number) : undefined) ?? this.#read();
    if (chunk === undefined) return undefined;
    this.#number++;
    this.rowsLeft -= chunk.rows;
    if (chunk.bytes < targetBytes / 2) this.#keys *= 2;
    else if (chunk.bytes > targetBytes * 2) this.#keys = Math.max(1, Math.floor(this.#keys / 2));
    return chunk;
  }

  #read(): RangeStreamChunk | undefined {
    const { rows } = this.#options;
    const gathered = (this.#gathered ??= new RangeRowCollector());
    const keys = Math.min(this.#keys, this.rowsLeft);
    const isEnd = keys > 0 && !rows.read(gathered, Math.min(keys - gathered.count, rowsPerStep));
    if (!isEnd && gathered.count < keys) return undefined;
    this.#gathered = undefined;
    const chunk = {
      parts: gathered.take(),
      rows: gathered.count,
      bytes: gathered.bytes,
      isLast: isEnd || keys === this.rowsLeft,
    };
    rows.offer?.(this.#number, chunk);
    return chunk;
  }
}

/** The rows of the store, in the order of keys. */
export function storeRowSource(walk: ResumableRangeWalk, keysOnly: boolean, sharing: ChunkCacheHandle): RangeRowSource {
  const nextKey = (): Uint8Array | undefined => walk.next(true);
  return {
    read: (into, rowsMax) =>
      keysOnly ? appendRows(nextKey, into, rowsMax) || walk.isPaused : walk.gather(into, rowsMax),
    known(number) {
      const shared = sharing.get(number);
      if (shared !== undefined) walk.skipTo(shared.nextKey);
      return shared?.chunk;
    },
    offer: (number, chunk) => sharing.offer(number, { chunk, nextKey: walk.nextKey }),
  };
}

/** Rows that are in memory. */
export function arrayRowSource(list: readonly Uint8Array[]): RangeRowSource {
  const rows = list.values();
  return { read: (into, rowsMax) => appendRows(() => rows.next().value, into, rowsMax) };
}

/** Appends up to `rowsMax` rows from `next`. Returns false if `next` ran out of rows first. */
function appendRows(next: () => Uint8Array | undefined, into: RangeRowCollector, rowsMax: number): boolean {
  for (let i = 0; i < rowsMax; i++) {
    const row = next();
    if (row === undefined) return false;
    into.add(row, 0, row.length);
  }
  return true;
}
