/** Caches parsed request headers: a client repeats a handful of header blocks. */
import { isGrpcContentType, type GrpcServer } from '../server/server-call.ts';
import type { HpackEntry } from './hpack-decoder.ts';
import { parseRequestHeaders, headersEqualExceptTimeout, type RequestHead } from './request-head.ts';

/** Number of header blocks that are cached. */
const blocksMax = 8;
/**
 * The number of decoded header lists that are cached. This second cache serves requests that differ only in
 * `grpc-timeout`: each new timeout changes the HPACK table, and with it the bytes of the encoded block.
 */
const listsMax = 4;
/**
 * The longest header block that is cached, in bytes. A repeated block is short, since it consists of a few HPACK
 * indexes.
 */
const blockBytesMax = 256;

interface CachedBlock {
  readonly block: Uint8Array;
  /** The version of the compression table that the block refers to. */
  readonly version: number;
  readonly head: RequestHead;
}

interface CachedList {
  readonly entries: readonly HpackEntry[];
  readonly head: RequestHead;
}

export class RequestHeadCache {
  readonly #grpc: GrpcServer;
  readonly #blocks: CachedBlock[] = [];
  #nextBlock = 0;
  readonly #lists: CachedList[] = [];
  #nextList = 0;

  constructor(grpc: GrpcServer) {
    this.#grpc = grpc;
  }

  /** The cached parse result of a block, if the HPACK table has not changed since. */
  lookupBlock(b: Buffer, start: number, end: number, version: number): RequestHead | undefined {
    const length = end - start;
    const blocks = this.#blocks;
    next: for (let i = 0; i < blocks.length; i++) {
      const known = blocks[i] as CachedBlock;
      const { block } = known;
      if (block.length !== length || known.version !== version) continue;
      for (let j = 0; j < length; j++) if (block[j] !== b[start + j]) continue next;
      return known.head;
    }
    return undefined;
  }

  keep(b: Buffer, start: number, end: number, version: number, shared: RequestHead, timeoutMs: number): void {
    if (end - start > blockBytesMax) return;
    const head = shared.timeoutMs === timeoutMs ? shared : { ...shared, timeoutMs };
    const known = { block: new Uint8Array(b.subarray(start, end)), version, head };
    if (this.#blocks.length < blocksMax) this.#blocks.push(known);
    else {
      this.#blocks[this.#nextBlock] = known;
      this.#nextBlock = (this.#nextBlock + 1) % blocksMax;
    }
  }

  /** Parses a list of fields, using the cache; undefined if it is not a valid request. */
  of(entries: readonly HpackEntry[]): RequestHead | undefined {
    const lists = this.#lists;
    for (let i = 0; i < lists.length; i++) {
      const known = lists[i] as CachedList;
      if (headersEqualExceptTimeout(entries, known.entries)) return known.head;
    }
    const parsed = parseRequestHeaders(entries);
    if (parsed === undefined) return undefined;
    const { method, scheme, path, authority, fields, contentLength } = parsed;
    const call = isGrpcContentType(parsed.contentType) ? this.#grpc.head(method, path, authority, fields) : undefined;
    const head: RequestHead = {
      method,
      scheme,
      path,
      authority,
      call,
      timeoutMs: call?.timeoutMs ?? Infinity,
      fields,
      contentLength,
    };
    // Do not cache a rejected request: it may have been rejected only for an invalid `grpc-timeout`, which the cache
    // ignores.
    if (call?.entry === undefined) return head;
    if (lists.length < listsMax) lists.push({ entries, head });
    else {
      lists[this.#nextList] = { entries, head };
      this.#nextList = (this.#nextList + 1) % listsMax;
    }
    return head;
  }
}
