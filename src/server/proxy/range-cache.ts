/**
 * Caches ranges for serializable reads, as etcd's proxy does. A write through this proxy invalidates what it changes. A
 * write that bypasses the proxy is noticed only when a watch here reports it or the cached response expires; use
 * linearizable reads for current data. Permissions may change elsewhere, too, which is another reason for the expiry.
 *
 * A write invalidates the ranges it touches before it is sent and again after it returns, and reads that were in flight
 * meanwhile are not cached. Neither is the response of a member that lags behind a revision that the proxy had seen. So
 * the cache never hides a write that this proxy acknowledged.
 */
import { isUnboundedRangeEnd, bytesToLatin1 } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import type { Gauge } from '../../base/metrics.ts';
import { IntervalTree, type KeyInterval } from '../mvcc/interval-tree.ts';

/** Maximum number of entries, as in etcd's proxy. */
const entriesMax = 2048;
/** Maximum total size of all cached responses, in bytes, so that large ranges cannot exhaust memory. */
const bytesMax = 64 * 1024 * 1024;

/** Age at which a cached response expires, ms. */
export const cacheAgeMsMax = 30_000;
/** How long a write with an unknown outcome keeps its keys out of the cache, ms: longer than a member works on it. */
const distrustMs = 10_000;
/** Maximum number of ranges of such writes. More are replaced by the range of all keys. */
const distrustedMax = 64;

interface CacheEntry extends KeyInterval {
  readonly id: string;
  /** Whether the request specified a revision, in which case the response never changes. */
  readonly pinned: boolean;
  body: Uint8Array;
  /** When the entry was cached, monotonic ms. */
  addedMs: number;
}

/** A range that was requested and not yet answered. */
export interface PendingRange extends KeyInterval {
  /** Whether the request specified a revision, so that writes do not affect the response. */
  readonly pinned: boolean;
  /** The highest revision that the proxy had seen before the request. */
  readonly storeRevision: number;
  /** Whether a key in the range or a permission has changed meanwhile. */
  touched: boolean;
}

const allKeys: KeyInterval = { keyText: '', endText: '' };

export class RangeCache {
  /** In LRU order: the most recently used entry is last. */
  readonly #entries = new Map<string, CacheEntry>();
  /** The entries that are not pinned, by key range. */
  #index = new IntervalTree<CacheEntry>();
  /** The pending ranges that are not touched. */
  #pending = new IntervalTree<PendingRange>();
  #distrusted: (KeyInterval & { readonly untilMs: number })[] = [];
  readonly #keys: Gauge;
  readonly #clock: Pick<Clock, 'mono'>;
  #bytes = 0;
  #storeRevision = 0;
  #compaction = { revision: 0, atMs: 0 };

  constructor(keys: Gauge, clock: Pick<Clock, 'mono'>) {
    this.#keys = keys;
    this.#clock = clock;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The highest revision that the proxy has seen since the last restore. */
  get storeRevision(): number {
    return this.#storeRevision;
  }

  /** Whether this revision was recently compacted by a call through this proxy. */
  isCompacted(revision: number): boolean {
    const { revision: compacted, atMs } = this.#compaction;
    return revision > 0 && revision < compacted && this.#clock.mono() - atMs <= cacheAgeMsMax;
  }

  get(id: string): Uint8Array | undefined {
    const entry = this.#entries.get(id);
    if (entry === undefined) return undefined;
    if (this.#clock.mono() - entry.addedMs > cacheAgeMsMax) {
      this.#drop(entry);
      this.#keys.set(this.#entries.size);
      return undefined;
    }
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    return entry.body;
  }

  begin(key: Uint8Array, end: Uint8Array, revision = 0): PendingRange {
    const { keyText, endText } = toInterval(key, end);
    const pending = { keyText, endText, pinned: revision > 0, storeRevision: this.#storeRevision, touched: false };
    this.#pending.add(pending);
    return pending;
  }

  abandon(pending: PendingRange): void {
    this.#pending.delete(pending);
  }

  /**
   * Caches a response, unless its range changed while it was pending. `body` is kept, so it must not be a view of a
   * larger buffer.
   * @param servedAt  the revision of the member that responded
   */
  add(pending: PendingRange, id: string, revision: number, body: Uint8Array, servedAt = Infinity): void {
    this.#pending.delete(pending);
    const { keyText, endText, pinned } = pending;
    if (pending.touched || this.isCompacted(revision)) return;
    if (!pinned && (servedAt < pending.storeRevision || this.#isDistrusted(pending))) return;
    // A single response must not evict all others.
    if (body.length > bytesMax / 16) return;
    const addedMs = this.#clock.mono();
    let entry = this.#entries.get(id);
    this.#bytes += body.length - (entry?.body.length ?? 0);
    if (entry === undefined) {
      entry = { id, keyText, endText, pinned, body, addedMs };
      if (!pinned) this.#index.add(entry);
    } else {
      entry.body = body;
      entry.addedMs = addedMs;
      this.#entries.delete(id);
    }
    this.#entries.set(id, entry);
    while (this.#entries.size > entriesMax || this.#bytes > bytesMax)
      this.#drop(this.#entries.values().next().value as CacheEntry);
    this.#keys.set(this.#entries.size);
  }

  /** Removes all entries that overlap `[key, end)`, or that contain `key` when `end` is empty. */
  invalidate(key: Uint8Array, end: Uint8Array): void {
    if (this.#pending.empty && this.#index.empty) return;
    const written = toInterval(key, end);
    for (const pending of this.#pending.findOverlapping(written)) {
      if (pending.pinned) continue;
      pending.touched = true;
      this.#pending.delete(pending);
    }
    for (const entry of this.#index.findOverlapping(written)) this.#drop(entry);
    this.#keys.set(this.#entries.size);
  }

  /** Caches nothing in this range for a while, since a write with an unknown outcome may still change it. */
  distrust(key: Uint8Array, end: Uint8Array): void {
    const untilMs = this.#clock.mono() + distrustMs;
    this.#expireDistrust();
    if (this.#distrusted.length < distrustedMax) this.#distrusted.push({ ...toInterval(key, end), untilMs });
    else this.#distrusted = [{ ...allKeys, untilMs }];
  }

  /** Empties the cache. Responses to pending requests will not be cached either. */
  clear(): void {
    for (const pending of this.#pending.findOverlapping(allKeys)) pending.touched = true;
    this.#pending = new IntervalTree();
    this.#index = new IntervalTree();
    this.#entries.clear();
    this.#bytes = 0;
    this.#keys.set(0);
  }

  /**
   * Forgets everything that a restore may have made wrong.
   * @param storeRevision  the store's new revision, if it is known to have gone back
   */
  reset(storeRevision = this.#storeRevision): void {
    this.clear();
    this.#storeRevision = storeRevision;
    this.#compaction = { revision: 0, atMs: 0 };
  }

  /** Records that the store has reached this revision. */
  observe(revision: number): void {
    if (revision > this.#storeRevision) this.#storeRevision = revision;
  }

  compacted(revision: number): void {
    if (!this.isCompacted(revision)) this.#compaction = { revision, atMs: this.#clock.mono() };
  }

  #isDistrusted(range: KeyInterval): boolean {
    if (this.#distrusted.length === 0) return false;
    this.#expireDistrust();
    return this.#distrusted.some((written) => endsAfter(written, range.keyText) && endsAfter(range, written.keyText));
  }

  #expireDistrust(): void {
    const now = this.#clock.mono();
    while ((this.#distrusted[0]?.untilMs ?? Infinity) <= now) this.#distrusted.shift();
  }

  #drop(entry: CacheEntry): void {
    this.#entries.delete(entry.id);
    this.#bytes -= entry.body.length;
    if (!entry.pinned) this.#index.delete(entry);
  }
}

/** Converts a request's range. An empty end means a single key; an end of one zero byte means no upper bound. */
function toInterval(key: Uint8Array, end: Uint8Array): KeyInterval {
  const keyText = bytesToLatin1(key);
  if (end.length === 0) return { keyText, endText: `${keyText}\u0000` };
  return { keyText, endText: isUnboundedRangeEnd(end) ? '' : bytesToLatin1(end) };
}

const endsAfter = ({ endText }: KeyInterval, key: string): boolean => endText === '' || endText > key;
