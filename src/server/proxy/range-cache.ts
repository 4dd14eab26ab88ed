/**
 * Caches ranges for serializable reads, as etcd's proxy does. A write through this proxy invalidates what it changes. A
 * write that bypasses the proxy is noticed only when a watch here reports it or the cached response expires; use
 * linearizable reads for current data. Permissions may change elsewhere, too, which is another reason for the expiry.
 *
 * A write invalidates the ranges it touches before it is sent and again after it returns, and reads that were in flight
 * meanwhile are not cached. So a read through this proxy always reflects the writes that this proxy acknowledged
 * before.
 */
import { compareBytes, isUnboundedRangeEnd, bytesToLatin1 } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import type { Gauge } from '../../base/metrics.ts';

/** Maximum number of entries, as in etcd's proxy. */
const entriesMax = 2048;
/** Maximum total size of all cached responses, in bytes, so that large ranges cannot exhaust memory. */
const bytesMax = 64 * 1024 * 1024;

/** Age at which a cached response expires, ms. */
const ageMsMax = 30_000;

interface CacheEntry {
  readonly id: string;
  readonly key: Uint8Array;
  /** The end of the cached key range; empty for a single key. */
  readonly end: Uint8Array;
  /** Whether the request specified a revision, in which case the response never changes. */
  readonly pinned: boolean;
  readonly body: Uint8Array;
  /** When the entry was cached, monotonic ms. */
  readonly addedMs: number;
}

/** A range that was requested and not yet answered. */
export interface PendingRange {
  readonly key: Uint8Array;
  readonly end: Uint8Array;
  /** Whether the request specified a revision, so that writes do not affect the response. */
  readonly pinned: boolean;
  /** Whether a key in the range or a permission has changed meanwhile. */
  touched: boolean;
}

export class RangeCache {
  /** In LRU order: the most recently used entry is last. */
  readonly #entries = new Map<string, CacheEntry>();
  /**
   * Entries for single keys. Most writes change one key, and should not have to search all entries.
   */
  readonly #points = new Map<string, Set<CacheEntry>>();
  readonly #ranges = new Set<CacheEntry>();
  readonly #pending = new Set<PendingRange>();
  readonly #keys: Gauge;
  readonly #clock: Pick<Clock, 'mono'>;
  #bytes = 0;
  #compactRevision = 0;

  constructor(keys: Gauge, clock: Pick<Clock, 'mono'>) {
    this.#keys = keys;
    this.#clock = clock;
  }

  get size(): number {
    return this.#entries.size;
  }

  /**
   * Builds the cache key of a Range request.
   * @param request  the encoded request, with `serializable` set
   * @param who  identifies the caller's credentials, so that users do not share responses
   */
  static cacheKey(request: Uint8Array, who: string): string {
    return `${who}\u0000${bytesToLatin1(request)}`;
  }

  /** Whether this revision was compacted by a call through this proxy. */
  isCompacted(revision: number): boolean {
    return revision > 0 && revision < this.#compactRevision;
  }

  get(id: string): Uint8Array | undefined {
    const entry = this.#entries.get(id);
    if (entry === undefined) return undefined;
    if (this.#clock.mono() - entry.addedMs > ageMsMax) {
      this.#drop(id);
      this.#keys.set(this.#entries.size);
      return undefined;
    }
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    return entry.body;
  }

  begin(key: Uint8Array, end: Uint8Array, revision = 0): PendingRange {
    const pending = { key, end, pinned: revision > 0, touched: false };
    this.#pending.add(pending);
    return pending;
  }

  abandon(pending: PendingRange): void {
    this.#pending.delete(pending);
  }

  /**
   * Caches a response, unless its range changed while it was pending. `body` is kept, so it must not be a view of a
   * larger buffer.
   */
  add(pending: PendingRange, id: string, revision: number, body: Uint8Array): void {
    this.#pending.delete(pending);
    if (pending.touched || this.isCompacted(revision)) return;
    // A single response must not evict all others.
    if (body.length > bytesMax / 16) return;
    this.#drop(id);
    const entry: CacheEntry = {
      id,
      key: pending.key,
      end: pending.end,
      pinned: revision > 0,
      body,
      addedMs: this.#clock.mono(),
    };
    this.#entries.set(id, entry);
    this.#bytes += body.length;
    if (!entry.pinned) this.#index(entry);
    for (const oldest of this.#entries.keys()) {
      if (this.#entries.size <= entriesMax && this.#bytes <= bytesMax) break;
      this.#drop(oldest);
    }
    this.#keys.set(this.#entries.size);
  }

  /** Removes all entries that overlap `[key, end)`, or that contain `key` when `end` is empty. */
  invalidate(key: Uint8Array, end: Uint8Array): void {
    for (const pending of this.#pending)
      if (!pending.pinned && rangesOverlap(pending.key, pending.end, key, end)) pending.touched = true;
    if (end.length === 0) for (const entry of [...(this.#points.get(bytesToLatin1(key)) ?? [])]) this.#drop(entry.id);
    else
      for (const same of [...this.#points.values()])
        for (const entry of [...same]) if (rangesOverlap(entry.key, entry.end, key, end)) this.#drop(entry.id);
    for (const entry of [...this.#ranges]) if (rangesOverlap(entry.key, entry.end, key, end)) this.#drop(entry.id);
    this.#keys.set(this.#entries.size);
  }

  /** Empties the cache after permissions have changed. Responses to pending requests will not be cached either. */
  clear(): void {
    for (const pending of this.#pending) pending.touched = true;
    for (const id of [...this.#entries.keys()]) this.#drop(id);
    this.#keys.set(0);
  }

  compacted(revision: number): void {
    this.#compactRevision = Math.max(this.#compactRevision, revision);
  }

  #drop(id: string): void {
    const entry = this.#entries.get(id);
    if (entry === undefined) return;
    this.#entries.delete(id);
    this.#bytes -= entry.body.length;
    this.#ranges.delete(entry);
    if (entry.pinned || entry.end.length > 0) return;
    const at = bytesToLatin1(entry.key);
    const same = this.#points.get(at);
    same?.delete(entry);
    if (same?.size === 0) this.#points.delete(at);
  }

  #index(entry: CacheEntry): void {
    if (entry.end.length > 0) {
      this.#ranges.add(entry);
      return;
    }
    const at = bytesToLatin1(entry.key);
    const same = this.#points.get(at);
    if (same === undefined) this.#points.set(at, new Set([entry]));
    else same.add(entry);
  }
}

/**
 * Whether two ranges have a key in common. An empty end means a single key; an end of one zero byte means no upper
 * bound.
 */
function rangesOverlap(aKey: Uint8Array, aEnd: Uint8Array, bKey: Uint8Array, bEnd: Uint8Array): boolean {
  return endsAfter(aKey, aEnd, bKey) && endsAfter(bKey, bEnd, aKey);
}

/** Whether `[key, end)` contains a key at or after `at`. */
function endsAfter(key: Uint8Array, end: Uint8Array, at: Uint8Array): boolean {
  if (end.length === 0) return compareBytes(key, at) >= 0;
  return isUnboundedRangeEnd(end) || compareBytes(end, at) > 0;
}
