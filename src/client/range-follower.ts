/**
 * Follows keys through outages, compactions and restores. Everything that waits for a state is built on this.
 *
 * There is one rule: read, watch from the revision of that read, and read again whenever the watch ends or loses its
 * stream. After a reconnect the store may be a restored or a different one, in which the same revisions denote other
 * changes, so a watch is resumed only if its owner has verified that (`mayResume`).
 */
import type { RangeResponse } from '../api/gen/etcdserverpb.ts';
import { Event_EventType as EventType, type KeyValue } from '../api/gen/mvccpb.ts';
import { KV } from '../api/gen/methods.ts';
import { emptyBytes, equalBytes } from '../base/bytes.ts';
import { sleep } from '../base/sleep.ts';
import { reportRetry } from './diagnostics.ts';
import { clientClosedError, isHistoryLost } from './errors.ts';
import type { CallLayer } from './layers/layer.ts';
import type { KeyRange } from './pages.ts';
import { decideRecovery } from './failover/retry.ts';
import { clientClock } from './timers.ts';
import type { StorePosition } from './watch-continuity.ts';
import type { WatchBatch, Watcher } from './watcher.ts';

/** Pause after a failure, ms; doubled up to the maximum while failures follow each other. */
const pauseMsMin = 10;
const pauseMsMax = 1000;

/** One key, or a range of keys. */
export interface WatchedRange {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
  readonly only?: 'put' | 'delete' | undefined;
}

/** What a follower needs of a client. */
export interface FollowSource {
  readonly connection: CallLayer;
  watchRange(range: KeyRange, options: object): Watcher;
}

/** The result of a read, and what to watch after it. */
export interface RangeState {
  readonly header: StorePosition | undefined;
  /** The range whose events are yielded. */
  readonly watch?: WatchedRange;
  /** Ranges in which any event causes another read. */
  readonly rereadOn?: readonly WatchedRange[];
  /** Restricts `rereadOn` to the events of some keys. */
  readonly isRelevant?: (key: Uint8Array) => boolean;
}

export interface FollowOptions {
  /** The name under which retries are reported. */
  readonly operation: string;
  readonly signal?: AbortSignal | undefined;
  /**
   * Which errors are retried. By default, outages after the first successful read, so that a wrong endpoint is
   * reported. `outages`: also before it. `all`: also errors such as a missing permission.
   */
  readonly retries?: 'outages' | 'all' | undefined;
  /** Called when changes may be missed until the next read, and with the cause after each failure. */
  readonly onStale?: ((cause?: Error) => void) | undefined;
}

export interface RangeFollowerOptions<S> extends FollowOptions {
  /** @param cause  the error that ended the previous watch or read */
  readonly read: (cause: unknown) => Promise<S>;
  /** A state that the caller already has. It replaces the first read, and is not yielded. */
  readonly from?: RangeState | undefined;
  /** Called with the revision of each progress notification. */
  readonly onProgress?: ((revision: number) => void) | undefined;
  /** Whether the store at `revision` is what the caller has seen, so that missed events can be replayed. */
  readonly mayResume?: ((revision: number) => Promise<boolean>) | undefined;
}

/** Yields each state that it reads, and then the batches of its watch. Ends with the signal or the client. */
export class RangeFollower<S extends RangeState> {
  /** The revision up to which the caller has seen all changes. */
  revision = 0;
  readonly #source: FollowSource;
  readonly #options: RangeFollowerOptions<S>;
  #watchers: Watcher[] = [];
  /** Why the current watches were ended. */
  #ended: 'changed' | 'interrupted' | 'closed' | Error | undefined;

  constructor(source: FollowSource, options: RangeFollowerOptions<S>) {
    this.#source = source;
    this.#options = options;
  }

  requestProgress(): void {
    if (this.#ended === undefined) this.#watchers.at(-1)?.requestProgress();
  }

  /** Discards the current watch with its undelivered events, and reads again. */
  reread(): void {
    this.#ended = 'changed';
    this.#endWatches('changed');
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<{ readonly state: S } | { readonly batch: WatchBatch }, void, void> {
    const { read, from, mayResume, operation, onStale, retries, signal } = this.#options;
    const { connection } = this.#source;
    const isStopped = (): boolean => signal?.aborted === true || connection.closed;
    let [state, pauseMs] = [from, pauseMsMin];
    let next: 'watch' | 'resume' | 'read' = 'watch';
    let cause: unknown;
    this.revision = from?.header?.revision ?? 0;
    while (!isStopped()) {
      const beganMs = clientClock.mono();
      try {
        if (next === 'resume' && (await mayResume?.(this.revision)) !== true) next = 'read';
        if (next === 'read' || state === undefined) {
          const fresh = await read(cause);
          [state, cause] = [fresh, undefined];
          this.revision = fresh.header?.revision ?? 0;
          yield { state: fresh };
        }
        next = 'read';
        const ended = yield* this.#watch(state);
        if (ended === 'changed') continue;
        if (ended === 'interrupted') next = 'resume';
      } catch (error) {
        if (isStopped()) return;
        const isOutage = decideRecovery(error, 'stream', connection.endpoints.length) === 'retry';
        if (isHistoryLost(error)) next = 'read';
        else if (retries !== 'all' && !(isOutage && (state !== undefined || retries === 'outages'))) throw error;
        cause = error;
        reportRetry(operation, error);
        onStale?.(error as Error);
      }
      pauseMs = clientClock.mono() - beganMs > pauseMsMax ? pauseMsMin : Math.min(2 * pauseMs, pauseMsMax);
      if (!isStopped()) await sleep(clientClock, pauseMs, signal);
    }
  }

  async *#watch(state: RangeState): AsyncGenerator<{ readonly batch: WatchBatch }, unknown> {
    const { header, watch, rereadOn = [], isRelevant } = state;
    this.#ended = undefined;
    this.#watchers = [];
    const open = (range: WatchedRange): Watcher => this.#open(range, header?.clusterId);
    const triggers = rereadOn.map(async (range) => {
      try {
        for await (const { events } of open(range))
          if (events.some(({ kv }) => isRelevant?.(kv.key) ?? true)) this.#endWatches('changed');
      } catch (error) {
        this.#endWatches(error as Error);
      }
    });
    try {
      for await (const batch of watch === undefined ? [] : open(watch)) {
        if (this.#ended === 'changed') break;
        const last = batch.events.at(-1);
        if (last === undefined) {
          this.#options.onProgress?.(batch.revision);
          continue;
        }
        yield { batch };
        this.revision = Math.max(this.revision, last.kv.modRevision);
      }
      await Promise.all(triggers);
    } finally {
      this.#endWatches('closed');
    }
    if (typeof this.#ended === 'object') throw this.#ended;
    return this.#ended;
  }

  #open({ key, rangeEnd = emptyBytes, only }: WatchedRange, clusterId: bigint | undefined): Watcher {
    const { signal, onStale } = this.#options;
    const options = { startRevision: this.revision + 1, noPut: only === 'delete', noDelete: only === 'put', signal };
    const watcher = this.#source.watchRange({ key, rangeEnd }, options);
    watcher.observe({ revision: this.revision, clusterId });
    watcher.onInterrupted = () => {
      onStale?.();
      // Defer the cancellation, so that the client can first record that the watch's member failed.
      queueMicrotask(() => this.#endWatches('interrupted'));
    };
    this.#watchers.push(watcher);
    return watcher;
  }

  #endWatches(why: 'changed' | 'interrupted' | 'closed' | Error): void {
    this.#ended ??= why;
    for (const watcher of this.#watchers) watcher.cancel();
  }
}

/**
 * Calls `check` until it returns a result. Otherwise it returns the ranges in which a change may alter its answer.
 * @throws the signal's reason, or EtcdError
 */
export async function waitForState<T>(
  source: FollowSource,
  options: FollowOptions,
  check: () => Promise<{ readonly result: T } | RangeState>,
): Promise<T> {
  const read = async (): Promise<RangeState & { readonly result?: T }> => ({ header: undefined, ...(await check()) });
  for await (const step of new RangeFollower(source, { ...options, read }))
    if ('state' in step && 'result' in step.state) return step.state.result as T;
  options.signal?.throwIfAborted();
  throw clientClosedError();
}

/** Yields a key each time that it is read or changed; undefined while it does not exist. */
export async function* followKey(
  source: FollowSource,
  watch: WatchedRange,
  options: FollowOptions & {
    /** A revision at which the caller knows the key. It replaces the first read. */
    readonly revision?: number | undefined;
    /** Also yields the changes made during a reconnect, as long as the store has them. */
    readonly replays?: boolean;
  },
): AsyncGenerator<KeyValue | undefined, void, void> {
  const { revision, replays = false, signal } = options;
  const readAt = (at: number): Promise<RangeResponse> =>
    source.connection.call(KV.range, { key: watch.key, revision: at }, { signal });
  let last: KeyValue | undefined;
  const follower = new RangeFollower(source, {
    ...options,
    from: revision === undefined ? undefined : { header: { revision }, watch },
    read: async () => ({ ...(await readAt(0)), watch }),
    mayResume: async (at) => replays && isSameKeyValue((await readAt(at)).kvs[0], last),
  });
  for await (const step of follower) {
    if ('state' in step) yield (last = step.state.kvs[0]);
    else for (const { type, kv } of step.batch.events) yield (last = type === EventType.DELETE ? undefined : kv);
  }
}

export function isSameKeyValue(a: KeyValue | undefined, b: KeyValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.modRevision === b.modRevision && equalBytes(a.key, b.key) && equalBytes(a.value, b.value);
}
