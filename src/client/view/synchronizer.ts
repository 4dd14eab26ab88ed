/**
 * Keeps a view in sync with the store: reads the prefix once, then applies watch events one revision at a time.
 *
 * A watch does not report writes outside the prefix, so it cannot prove that the view is current. A single read can: if
 * no key in the prefix was modified after the view's revision, and the key count is the same, the contents are also
 * valid at the read's revision. This works with every etcd version, and through proxies. It is used after each
 * reconnect, and while a caller waits for a revision.
 *
 * After a reconnect, the cluster may have been restored from a backup, so that the same revisions denote different
 * changes. The view therefore resumes its watch only if the store's contents at the view's revision still match.
 *
 * All other failures (a compaction, a restored cluster, a refused watch) are handled in one way: read the prefix again,
 * and apply the differences as one change.
 */
import { KV } from '../../api/gen/methods.ts';
import { Event_EventType as EventType } from '../../api/gen/mvccpb.ts';
import { keyAfter } from '../../base/bytes.ts';
import type { Event, ClientGetResponse } from '../responses.ts';
import { EtcdError } from '../errors.ts';
import type { CallLayer } from '../layers/layer.ts';
import type { Watcher } from '../watch.ts';
import { type ViewContents, decodeKeyLossless, type ViewKeyUpdate } from './contents.ts';
import { isPromise } from './parse.ts';
import { clientClock } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';

/** Keys per page. Parsing a page takes a few milliseconds. */
const pageKeys = 1000;
/**
 * The initial pause between attempts to read the prefix, and between checks that the view is current, in ms. It doubles
 * up to `pauseMsMax`.
 */
const pauseMs = 10;
const pauseMsMax = 1000;
/**
 * How long to wait for the watch to deliver a change that is already in the store, in ms. After that, assume that the
 * change will never arrive, as happens after a restore.
 */
const watchLagMsMax = 5000;
/** With this metadata, a member without a leader rejects the read immediately, and the next member is tried. */
const requireLeader = { hasleader: 'true' };

export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** What a view needs of its client. */
export interface ViewSource {
  readonly connection: CallLayer;
  watchRange(range: KeyRange, options: { readonly startRevision: number; readonly signal: AbortSignal }): Watcher;
}

export interface ViewSyncCallbacks<T> {
  /** Applies the updates that bring the view to `revision`. With no updates, only the view's revision advances. */
  advance(updates: readonly ViewKeyUpdate<T>[], revision: number): void;
  setStale(stale: boolean, cause?: Error): void;
  /** Whether a caller is waiting for the view to reach a later revision. */
  isAwaited(): boolean;
}

export class ViewSynchronizer<T> {
  revision = 0;
  readonly #source: ViewSource;
  readonly #range: KeyRange;
  readonly #contents: ViewContents<T>;
  readonly #events: ViewSyncCallbacks<T>;
  readonly #signal: AbortSignal;
  /** The current watch; undefined while the prefix is being loaded. */
  #watcher: Watcher | undefined;
  /** The mod revision of each key. */
  #modRevisions = new Map<string, number>();
  /**
   * The view is stale until it reaches this revision. After the watch is lost, this is Infinity until the store's
   * revision is known.
   */
  #currentAt = 0;
  #isChecking = false;

  constructor(
    source: ViewSource,
    range: KeyRange,
    contents: ViewContents<T>,
    events: ViewSyncCallbacks<T>,
    signal: AbortSignal,
  ) {
    this.#source = source;
    this.#range = range;
    this.#contents = contents;
    this.#events = events;
    this.#signal = signal;
  }

  /** Reads the prefix at one revision, and applies the differences. @throws EtcdError */
  async load(): Promise<void> {
    for (;;) {
      try {
        const { updates, modRevisions, revision } = await this.#readAll();
        this.#modRevisions = modRevisions;
        this.#currentAt = 0;
        return this.#advance(updates, revision);
      } catch (error) {
        if (!(error instanceof EtcdError) || error.reason !== 'compacted') throw error;
      }
    }
  }

  /** Keeps the view up to date; call this after `load`. Resolves when the signal fires or the client is closed. */
  async follow(): Promise<void> {
    let pause = pauseMs;
    let next: 'watch' | 'resume' | 'load' = 'watch';
    while (!this.#isStopped) {
      const began = performance.now();
      try {
        if (next === 'resume' && !(await this.#tryResume())) next = 'load';
        if (next === 'load') await this.load();
        next = 'load';
        if ((await this.#applyWatch()) === 'interrupted') next = 'resume';
        if (!this.#isStopped) this.#events.setStale(true);
      } catch (error) {
        if (!this.#isStopped) this.#events.setStale(true, error as Error);
      }
      pause = performance.now() - began > pauseMsMax ? pauseMs : Math.min(2 * pause, pauseMsMax);
      if (!this.#isStopped) await sleep(clientClock, pause, this.#signal);
    }
  }

  /** Compares the view with the store repeatedly, until the view is up to date and no `waitFor` call is pending. */
  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    let lag = { revision: -1, sinceMs: 0 };
    for (let pause = pauseMs; this.#needsCheck; pause = Math.min(2 * pause, pauseMsMax)) {
      // Pause before querying the store: the watch usually delivers the awaited write in the meantime.
      await sleep(clientClock, pause, this.#signal);
      const watcher = this.#watcher;
      if (!this.#needsCheck || watcher === undefined) break;
      const { revision } = this;
      const result = await this.#compare().catch(() => 'unknown');
      if (result !== 'behind' || lag.revision !== revision) lag = { revision, sinceMs: performance.now() };
      if (result === 'restored' || performance.now() - lag.sinceMs > watchLagMsMax) watcher.cancel();
    }
    this.#isChecking = false;
  }

  get #isStopped(): boolean {
    return this.#signal.aborted || this.#source.connection.closed;
  }

  get #needsCheck(): boolean {
    if (this.#isStopped || this.#watcher === undefined || this.#currentAt === Infinity) return false;
    return this.revision < this.#currentAt || this.#events.isAwaited();
  }

  /**
   * Whether the store matches the view at the view's revision, judging by the key count and the highest mod revision.
   */
  async #tryResume(): Promise<boolean> {
    let newest = 0;
    for (const modRevision of this.#modRevisions.values()) newest = Math.max(newest, modRevision);
    let answer: ClientGetResponse;
    try {
      answer = await this.#read({ revision: this.revision, minModRevision: newest, limit: pageKeys });
    } catch (error) {
      if (error instanceof EtcdError && (error.reason === 'compacted' || error.reason === 'futureRev')) return false;
      throw error;
    }
    const { kvs, count, header } = answer;
    const { stored } = this.#contents;
    const isKnown = ({ key, value, modRevision }: ClientGetResponse['kvs'][number]): boolean =>
      this.#modRevisions.get(decodeKeyLossless(key)) === modRevision &&
      stored.get(decodeKeyLossless(key)) === value.toString('latin1');
    if (count !== stored.size || (count > 0 && kvs.length === 0) || !kvs.every(isKnown)) return false;
    this.#currentAt = header.revision;
    this.#advance([], this.revision);
    return true;
  }

  async #compare(): Promise<'equal' | 'behind' | 'restored'> {
    const [revision, watcher, count] = [this.revision, this.#watcher, this.#contents.stored.size];
    const answer = await this.#read({ minModRevision: revision + 1, limit: 1, keysOnly: true });
    const storeRevision = answer.header.revision;
    if (storeRevision < revision) return 'restored';
    if (this.#watcher !== watcher) return 'behind';
    const isEqual = answer.kvs.length === 0 && answer.count === count && this.revision === revision;
    this.#advance([], isEqual ? storeRevision : this.revision);
    return isEqual ? 'equal' : 'behind';
  }

  async #readAll(): Promise<{
    readonly updates: ViewKeyUpdate<T>[];
    readonly modRevisions: Map<string, number>;
    readonly revision: number;
  }> {
    const updates: ViewKeyUpdate<T>[] = [];
    const modRevisions = new Map<string, number>();
    let revision = 0;
    for (let key: Uint8Array | undefined = this.#range.key; key !== undefined;) {
      const { kvs, more, header }: ClientGetResponse = await this.#read({ key, revision, limit: pageKeys });
      revision ||= header.revision;
      for (const kv of kvs) {
        const name = decodeKeyLossless(kv.key);
        modRevisions.set(name, kv.modRevision);
        const update = this.#contents.parse(name, kv.value);
        if (update !== undefined) updates.push(isPromise(update) ? await update : update);
      }
      const last = kvs.at(-1);
      key = more && last !== undefined ? keyAfter(last.key) : undefined;
    }
    for (const key of this.#contents.stored.keys()) if (!modRevisions.has(key)) updates.push({ kind: 'delete', key });
    return { updates, modRevisions, revision };
  }

  #read(request: object): Promise<ClientGetResponse> {
    const options = { signal: this.#signal, metadata: requireLeader };
    return this.#source.connection.call(
      KV.range,
      { ...this.#range, ...request },
      options,
    ) as Promise<ClientGetResponse>;
  }

  /**
   * Opens a watch and applies its events. Resolves when the watch is cancelled or loses its stream.
   * @throws the watch's error
   */
  async #applyWatch(): Promise<'cancelled' | 'interrupted'> {
    const watcher = this.#source.watchRange(this.#range, { startRevision: this.revision + 1, signal: this.#signal });
    watcher.onInterrupted = () => {
      this.#currentAt = Infinity;
      this.#events.setStale(true);
      // Defer the cancellation to a microtask, so that the client can first record that the watch's member failed.
      queueMicrotask(() => watcher.cancel());
    };
    watcher.onCreated = () => void this.check();
    this.#watcher = watcher;
    try {
      for await (const { events } of watcher) await this.#applyEvents(events);
      return this.#currentAt === Infinity ? 'interrupted' : 'cancelled';
    } finally {
      this.#watcher = undefined;
    }
  }

  /** @param events  whole revisions, in order */
  async #applyEvents(events: readonly Event[]): Promise<void> {
    let updates: ViewKeyUpdate<T>[] = [];
    for (const [i, { type, kv }] of events.entries()) {
      const key = decodeKeyLossless(kv.key);
      if (type === EventType.DELETE) this.#modRevisions.delete(key);
      else this.#modRevisions.set(key, kv.modRevision);
      const update =
        type === EventType.DELETE ? ({ kind: 'delete', key } as const) : this.#contents.parse(key, kv.value);
      if (update !== undefined) updates.push(isPromise(update) ? await update : update);
      if (events[i + 1]?.kv.modRevision === kv.modRevision) continue;
      // Skip this revision if `check` has already moved the view past it. That happens when a key was created and
      // deleted again before `check` compared the view with the store.
      if (kv.modRevision > this.revision) this.#advance(updates, kv.modRevision);
      updates = [];
    }
  }

  #advance(updates: readonly ViewKeyUpdate<T>[], revision: number): void {
    if (this.#signal.aborted) return;
    this.revision = revision;
    this.#events.advance(updates, revision);
    if (revision >= this.#currentAt) this.#events.setStale(false);
  }
}
