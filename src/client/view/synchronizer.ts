/**
 * Keeps a view in sync with the store: reads the prefix once, then applies watch events one revision at a time.
 *
 * A watch does not report writes outside the prefix, so it cannot prove that the view is current. A single read can: if
 * no key in the prefix was modified after the view's revision, and the key count is the same, the contents are also
 * valid at the read's revision. This works with every etcd version, and through proxies. It is used after each
 * reconnect, and while a caller waits for a revision.
 *
 * `RangeFollower` handles all failures. When it reads the prefix again, the differences are applied as one change.
 */
import { KV } from '../../api/gen/methods.ts';
import { Event_EventType as EventType } from '../../api/gen/mvccpb.ts';
import type { Event, ClientGetResponse } from '../responses.ts';
import { isHistoryLost } from '../errors.ts';
import { type ViewContents, decodeKeyLossless, type ViewKeyUpdate } from './contents.ts';
import { isPromise } from './parse.ts';
import { clientClock } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';
import { type FollowSource, RangeFollower, type RangeState } from '../range-follower.ts';
import { type KeyRange, pageKeys, readPages } from '../pages.ts';

/** The initial pause between checks that the view is current, in ms. It doubles up to `pauseMsMax`. */
const pauseMs = 10;
const pauseMsMax = 1000;
/**
 * How long to wait for the watch to deliver a change that is already in the store, in ms. After that, assume that the
 * change will never arrive, as happens after a restore.
 */
const watchLagMsMax = 5000;
/** With this metadata, a member without a leader rejects the read immediately, and the next member is tried. */
const requireLeader = { hasleader: 'true' };

export interface ViewSyncCallbacks<T> {
  /** Applies the updates that bring the view to `revision`. With no updates, only the view's revision advances. */
  advance(updates: readonly ViewKeyUpdate<T>[], revision: number): void;
  setStale(stale: boolean, cause?: Error): void;
  /** Whether a caller is waiting for the view to reach a later revision. */
  isAwaited(): boolean;
}

export class ViewSynchronizer<T> {
  revision = 0;
  readonly #source: FollowSource;
  readonly #range: KeyRange;
  readonly #contents: ViewContents<T>;
  readonly #events: ViewSyncCallbacks<T>;
  readonly #signal: AbortSignal;
  #follower: RangeFollower<RangeState> | undefined;
  /** How often the view has become stale. A comparison that began before the last time is void. */
  #interruptions = 0;
  /** The mod revision of each key. */
  #modRevisions = new Map<string, number>();
  /**
   * The view is stale until it reaches this revision. After the watch is lost, this is Infinity until the store's
   * revision is known.
   */
  #currentAt = 0;
  #isChecking = false;

  constructor(
    source: FollowSource,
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
  async load(): Promise<RangeState> {
    for (;;) {
      try {
        return await this.#readAll();
      } catch (error) {
        if (!isHistoryLost(error)) throw error;
      }
    }
  }

  /** Keeps the view up to date after `load`. Resolves when the signal fires or the client is closed. */
  async follow(from: RangeState): Promise<void> {
    this.#follower = new RangeFollower(this.#source, {
      operation: 'view',
      signal: this.#signal,
      retries: 'all',
      from,
      read: () => this.#readAll(),
      mayResume: () => this.#tryResume(),
      onStale: (cause) => this.#markStale(cause),
    });
    for await (const step of this.#follower) {
      if ('batch' in step) await this.#applyEvents(step.batch.events);
      else void this.check();
    }
  }

  #markStale(cause?: Error): void {
    this.#interruptions++;
    this.#currentAt = Infinity;
    this.#events.setStale(true, cause);
  }

  /** Compares the view with the store repeatedly, until the view is up to date and no `waitFor` call is pending. */
  async check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    let lag = { revision: -1, sinceMs: 0 };
    for (let pause = pauseMs; this.#needsCheck; pause = Math.min(2 * pause, pauseMsMax)) {
      // Pause before querying the store: the watch usually delivers the awaited write in the meantime.
      await sleep(clientClock, pause, this.#signal);
      if (!this.#needsCheck) break;
      const { revision } = this;
      const result = await this.#compare().catch(() => 'unknown');
      if (result !== 'behind' || lag.revision !== revision) lag = { revision, sinceMs: performance.now() };
      if (result === 'restored' || performance.now() - lag.sinceMs > watchLagMsMax) {
        this.#markStale();
        this.#follower?.reread();
      }
    }
    this.#isChecking = false;
  }

  get #needsCheck(): boolean {
    if (this.#signal.aborted || this.#source.connection.closed || this.#currentAt === Infinity) return false;
    return this.revision < this.#currentAt || this.#events.isAwaited();
  }

  /**
   * Whether the store matches the view at the view's revision, judging by the key count and the highest mod revision.
   */
  async #tryResume(): Promise<boolean> {
    let newest = 0;
    for (const modRevision of this.#modRevisions.values()) newest = Math.max(newest, modRevision);
    const { kvs, count, header } = await this.#read({
      revision: this.revision,
      minModRevision: newest,
      limit: pageKeys,
    });
    const { stored } = this.#contents;
    const isKnown = ({ key, value, modRevision }: ClientGetResponse['kvs'][number]): boolean =>
      this.#modRevisions.get(decodeKeyLossless(key)) === modRevision &&
      stored.get(decodeKeyLossless(key)) === value.toString('latin1');
    if (count !== stored.size || (count > 0 && kvs.length === 0) || !kvs.every(isKnown)) return false;
    this.#currentAt = header.revision;
    this.#advance([], this.revision);
    void this.check();
    return true;
  }

  async #compare(): Promise<'equal' | 'behind' | 'restored' | 'unknown'> {
    const [revision, interruptions, count] = [this.revision, this.#interruptions, this.#contents.stored.size];
    const answer = await this.#read({ minModRevision: revision + 1, limit: 1, keysOnly: true });
    const storeRevision = answer.header.revision;
    if (this.#interruptions !== interruptions) return 'unknown';
    if (storeRevision < revision) return 'restored';
    const isEqual = answer.kvs.length === 0 && answer.count === count && this.revision === revision;
    this.#advance([], isEqual ? storeRevision : this.revision);
    return isEqual ? 'equal' : 'behind';
  }

  async #readAll(): Promise<RangeState> {
    const updates: ViewKeyUpdate<T>[] = [];
    const modRevisions = new Map<string, number>();
    let header = { revision: 0 };
    for await (const page of readPages(this.#source.connection, this.#range, {
      signal: this.#signal,
      metadata: requireLeader,
    })) {
      header = page.header;
      for (const kv of page.kvs) {
        const name = decodeKeyLossless(kv.key);
        modRevisions.set(name, kv.modRevision);
        const update = this.#contents.parse(name, kv.value);
        if (update !== undefined) updates.push(isPromise(update) ? await update : update);
      }
    }
    for (const key of this.#contents.stored.keys()) if (!modRevisions.has(key)) updates.push({ kind: 'delete', key });
    this.#modRevisions = modRevisions;
    this.#currentAt = 0;
    this.#advance(updates, header.revision);
    return { header, watch: this.#range };
  }

  #read(request: object): Promise<ClientGetResponse> {
    const options = { signal: this.#signal, metadata: requireLeader };
    return this.#source.connection.call(
      KV.range,
      { ...this.#range, ...request },
      options,
    ) as Promise<ClientGetResponse>;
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
    if (this.#follower !== undefined) this.#follower.revision = revision;
    this.#events.advance(updates, revision);
    if (revision >= this.#currentAt) this.#events.setStale(false);
  }
}
