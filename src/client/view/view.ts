/** A live, typed copy of a prefix. `synchronizer.ts` keeps it current. */
import { RpcError } from '../../api/status.ts';
import { channelClosedStatus } from '../../wire/client/channel-options.ts';
import { validateOptions, type OptionSchema, waitOptionSchema, checkOptions } from '../known-options.ts';
import { interruptibleGenerator } from '../interruptible-generator.ts';
import { allowManyAbortListeners, combineAbortSignals } from '../signals.ts';
import { ViewContents, type KeyChange, type ViewKeyUpdate } from './contents.ts';
import { ViewSynchronizer } from './synchronizer.ts';
import { type InvalidValueError, type ParseValue, createSchemaParser, type StandardSchema } from './parse.ts';
import type { FollowSource, RangeState } from '../range-follower.ts';
import type { KeyRange } from '../pages.ts';
import { callListener } from '../call-listener.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** The options of `Client.view`. Without `schema` or `parse`, values are strings. */
export interface ViewOptions<T> {
  /**
   * Parses values as JSON and validates them with this schema (zod, valibot, arktype or another Standard Schema
   * library).
   */
  readonly schema?: StandardSchema<T> | undefined;
  /** Instead of a schema: converts a value, or throws if it is invalid. */
  readonly parse?: ParseValue<T> | undefined;
  /** Called after each change, but not for the initial read. During the call, the view is at `change.revision`. */
  readonly onChange?: ((change: ViewChange<T>) => void) | undefined;
  /** Called for each invalid value, including during the initial read. Default: emits a process warning. */
  readonly onInvalid?: ((error: InvalidValueError) => void) | undefined;
  /** Called when `stale` changes, and with the cause after each failed attempt to recover. */
  readonly onStale?: ((stale: boolean, cause?: Error) => void) | undefined;
  /** Closes the view when aborted. */
  readonly signal?: AbortSignal | undefined;
}

const knownOptions = {
  ...waitOptionSchema,
  schema: true,
  parse: 'function',
  onChange: 'function',
  onInvalid: 'function',
  onStale: 'function',
} as const satisfies OptionSchema<ViewOptions<unknown>>;

/** A change to a view, caused by one or more complete transactions. */
export interface ViewChange<T> {
  /** The revision after the change. */
  readonly revision: number;
  /** The keys whose values changed, each once. */
  readonly changes: readonly KeyChange<T>[];
}

/**
 * An in-memory copy of a prefix, kept up to date by a watch. Create one with `Client.view`. Reads are synchronous, and
 * always reflect a single revision. A key whose value becomes invalid keeps its last valid value. The view recovers
 * automatically from lost connections and compactions.
 *
 *   const limits = await client.view('limits/', { schema: z.object({ max: z.number() }) });
 *   limits.get('limits/uploads')?.max;
 *   for await (const { changes } of limits.changes()) show(changes);
 */
export class View<T> implements Iterable<readonly [string, T]>, AsyncIterable<ViewChange<T>> {
  readonly #options: ViewOptions<T>;
  readonly #contents: ViewContents<T>;
  readonly #synchronizer: ViewSynchronizer<T>;
  readonly #closed = new AbortController();
  readonly #releaseSignal: () => void;
  /**
   * Callbacks that run whenever the view advances, and when it is closed. There is one for each pending `waitFor` call
   * and each async iterator.
   */
  readonly #subscribers = new Set<(changes: readonly KeyChange<T>[]) => void>();
  #waiters = 0;
  #isLoaded = false;
  #stale = false;

  private constructor(source: FollowSource, range: KeyRange, options: ViewOptions<T>) {
    const { schema, parse = (text) => text as T } = options;
    this.#options = options;
    this.#contents = new ViewContents(schema === undefined ? parse : createSchemaParser(schema));
    const { signal, release } = combineAbortSignals(options.signal, this.#closed.signal);
    allowManyAbortListeners(signal);
    this.#releaseSignal = release;
    const events = {
      advance: (updates: readonly ViewKeyUpdate<T>[], revision: number) => this.#advance(updates, revision),
      setStale: (stale: boolean, cause?: Error) => this.#setStale(stale, cause),
      isAwaited: () => this.#waiters > 0,
    };
    this.#synchronizer = new ViewSynchronizer(source, range, this.#contents, events, signal);
  }

  /** Called by `Client.view`. @internal */
  static async open<T>(source: FollowSource, range: KeyRange, options: ViewOptions<T>): Promise<View<T>> {
    validateOptions(options, knownOptions, 'view');
    if (options.schema !== undefined && options.parse !== undefined)
      throw new TypeError('give a view either a schema or a parse function, not both');
    const view = new View(source, range, options);
    let loaded: RangeState;
    try {
      loaded = await view.#synchronizer.load();
      options.signal?.throwIfAborted();
    } catch (error) {
      view.close();
      options.signal?.throwIfAborted();
      throw error;
    }
    view.#isLoaded = true;
    void view.#synchronizer.follow(loaded).then(() => view.close());
    return view;
  }

  /** The revision that the view shows. */
  get revision(): number {
    return this.#synchronizer.revision;
  }

  /**
   * Whether the view may be missing changes. True from the loss of its connection until it has caught up, and after
   * `close`.
   */
  get stale(): boolean {
    return this.#stale;
  }

  /** The number of keys that have a valid value. */
  get size(): number {
    return this.#contents.values.size;
  }

  /** The keys whose stored value is invalid now, with the reasons. */
  get invalid(): ReadonlyMap<string, InvalidValueError> {
    return this.#contents.invalid;
  }

  /**
   * Returns the last valid value of a key, or undefined if the key does not exist or has never been valid. Pass the
   * full key, including the prefix.
   */
  get(key: string): T | undefined {
    checkArgumentCount(arguments, 1, 'view.get(key)');
    if (typeof key !== 'string') throw new TypeError(`the key must be a string, not ${typeof key}`);
    return this.#contents.values.get(key);
  }

  /** Keys and values, sorted by key. An iteration stays at the revision at which it began. */
  [Symbol.iterator](): Iterator<readonly [string, T]> {
    return this.#contents.sorted[Symbol.iterator]();
  }

  /**
   * Resolves when the view shows this revision or a later one, also if that revision changed no key of the prefix.
   *
   *   const { header } = await client.putJson('limits/uploads', { max: 5 });
   *   await limits.waitFor(header.revision); // read your own write
   *
   * @throws the signal's reason; RpcError with the code Canceled when the view is closed
   */
  async waitFor(revision: number, options: { readonly signal?: AbortSignal | undefined } = {}): Promise<void> {
    options = checkOptions(options, arguments, 1, 'view.waitFor(revision, { signal })');
    if (!Number.isSafeInteger(revision))
      throw new TypeError(`the revision must be a whole number, not ${String(revision)}`);
    validateOptions(options, waitOptionSchema, 'waitFor');
    if (this.revision >= revision) return;
    this.#waiters++;
    void this.#synchronizer.check();
    await this.#until(() => this.revision >= revision, options.signal).finally(() => this.#waiters--);
    if (this.revision >= revision) return;
    options.signal?.throwIfAborted();
    throw new RpcError({ ...channelClosedStatus, message: 'the view is closed' });
  }

  /**
   * Yields changes from now on, until the view is closed. Changes that arrive while the loop's body runs are merged
   * into one, so a slow loop needs no more memory than the view. Leaving the loop does not close the view.
   */
  changes(): AsyncGenerator<ViewChange<T>, void, void> {
    checkArgumentCount(arguments, 0, 'view.changes()');
    const pending = new Map<string, KeyChange<T>>();
    const merge = (changes: readonly KeyChange<T>[]): void => {
      for (const change of changes) {
        const { previous } = pending.get(change.key) ?? change;
        if (previous === undefined && change.value === undefined) pending.delete(change.key);
        else pending.set(change.key, { ...change, previous });
      }
    };
    return interruptibleGenerator(undefined, (left) => {
      this.#subscribers.add(merge);
      left.addEventListener('abort', () => this.#subscribers.delete(merge));
      return this.#drain(pending, left);
    });
  }

  /** The same as `changes`, which TypeScript 5 needs in a program that also iterates over the keys. */
  [Symbol.asyncIterator](): AsyncGenerator<ViewChange<T>, void, void> {
    return this.changes();
  }

  /** Stops updating the view. The values remain readable. */
  close(): void {
    checkArgumentCount(arguments, 0, 'view.close()');
    this.#closed.abort();
    this.#releaseSignal();
    this.#stale = true;
    for (const notify of this.#subscribers) notify([]);
    this.#subscribers.clear();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async *#drain(pending: Map<string, KeyChange<T>>, left: AbortSignal): AsyncGenerator<ViewChange<T>, void, void> {
    for (;;) {
      await this.#until(() => pending.size > 0, left);
      if (left.aborted || (pending.size === 0 && this.#closed.signal.aborted)) return;
      // The pending changes may be gone by now, if a later change restored the previous values.
      if (pending.size === 0) continue;
      const changes = [...pending.values()];
      pending.clear();
      yield { revision: this.revision, changes };
    }
  }

  /** Resolves when the condition holds, the signal fires or the view is closed. */
  #until(holds: () => boolean, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (!holds() && signal?.aborted !== true && !this.#closed.signal.aborted) return;
        this.#subscribers.delete(check);
        signal?.removeEventListener('abort', check);
        resolve();
      };
      this.#subscribers.add(check);
      if (signal !== undefined) allowManyAbortListeners(signal);
      signal?.addEventListener('abort', check);
      check();
    });
  }

  #advance(updates: readonly ViewKeyUpdate<T>[], revision: number): void {
    const { changes, rejected } = this.#contents.apply(updates);
    const { onChange, onInvalid = (error) => process.emitWarning(error) } = this.#options;
    for (const notify of this.#subscribers) notify(changes);
    for (const error of rejected) callListener(() => onInvalid(error));
    if (this.#isLoaded && changes.length > 0) callListener(() => onChange?.({ revision, changes }));
  }

  #setStale(stale: boolean, cause: Error | undefined): void {
    if (this.#closed.signal.aborted || (stale === this.#stale && cause === undefined)) return;
    this.#stale = stale;
    callListener(() => this.#options.onStale?.(stale, cause));
  }
}
