/**
 * Streams key changes to the page. Changes that arrive too fast to read are counted instead of sent, so that no queue
 * grows.
 */
import { sleep } from '../../base/sleep.ts';
import type { Event } from '../../api/gen/mvccpb.ts';
import type { Watcher } from '../../client/watcher.ts';
import { effectiveUserName } from '../access.ts';
import { mergeOverlappingRanges, idToHex, parseWireRange, rangesCover, type WireRange } from '../bytes.ts';
import { createFocusFilter, FeedChangeBuffer } from '../change-buffer.ts';
import type { FeedMessage, RunningBatch, ClusterProblem } from '../protocol.ts';
import { isStoreReplaced, createStoreIdentityProof } from '../cluster-identity.ts';
import { readRangeWithStaleFallback } from '../reads.ts';
import { requireArrayField, requireUintField, type ConsoleRequest, requireStringField } from './request.ts';
import { detectClusterProblem } from './cluster-health.ts';
import { KV } from '../../api/gen/methods.ts';
import { markOptional } from '../../api/optional-call.ts';
import { TxnSplitter } from '../../bulk/txn-splitter.ts';
import { errorToFailure } from '../failures.ts';

/**
 * How long key changes are collected before they are sent as one message, ms. A message contains up to `changesMax`
 * changes, plus up to `focusedMax` changes to the keys that the user is viewing.
 */
const batchWindowMs = 200;
const changesMax = 100;
const focusedMax = 1_000;
/** Idle time after which the feed sends a message without changes, so that no proxy closes the connection, ms. */
const keepAliveMs = 15_000;
/** Interval between cluster health checks, ms. */
const healthCheckMs = 2_000;
/**
 * Interval for renewing the store proof (the hash that identifies the cluster's history), ms. A compaction invalidates
 * older proofs, and clusters may compact every few minutes.
 */
const proofMs = 60_000;
/** Maximum number of ranges in one feed. A user's roles may grant that many. */
const rangesMax = 1_000;

export async function handleChangeFeed(question: ConsoleRequest<'feed'>): Promise<undefined> {
  const { signal, clock, send } = question;
  const following = new FeedSession(question);
  void following.checkClusterHealth();
  while (!following.ended) {
    if (!following.hasUpdates) await following.news(keepAliveMs);
    // Changes rarely come alone, so wait for more.
    if (following.hasChanges && !following.ended) await sleep(clock, batchWindowMs);
    if (following.hasChanges && effectiveUserName(question.access) !== '') await following.checkAccess();
    if (following.failure !== undefined && (!following.hasChanges || isAccessError(following.failure))) break;
    const line = await following.line();
    if (!signal.aborted) await send(line);
  }
  following.close();
  if (following.failure !== undefined && !signal.aborted) throw following.failure;
  return undefined;
}

function isAccessError(error: unknown): error is Error {
  const reason = errorToFailure(error, false)?.failure.reason;
  return reason === 'denied' || reason === 'login';
}

const idsOf = (runs: readonly RunningBatch[]): string => runs.map(({ id }) => id).join();

/**
 * The state of one change feed: the watch events received from the cluster, and what was already sent to the browser.
 */
class FeedSession {
  ended = false;
  failure: Error | undefined;
  readonly #question: ConsoleRequest<'feed'>;
  readonly #ranges: readonly WireRange[];
  readonly #splitter = new TxnSplitter();
  readonly #watchers: readonly Watcher[];
  readonly #focus: WireRange | undefined;
  readonly #isFocused: (event: Event) => boolean;
  readonly #all = new FeedChangeBuffer(changesMax);
  readonly #focused = new FeedChangeBuffer(focusedMax);
  /** Watches that no member has confirmed yet. */
  #unopened: number;
  #sentOpened = false;
  #revision = 0;
  #from = 0;
  #problem: ClusterProblem | undefined;
  #sentProblem: ClusterProblem | undefined;
  /**
   * Whether `#checkStore` still has to verify that the cluster was not restored or replaced. Set whenever a watch is
   * opened.
   */
  #isDoubtful = false;
  /**
   * Whether a member opened a watch at a revision lower than one already seen. The member may be lagging, or the
   * cluster may have been restored.
   */
  #isBehind = false;
  #isReplaced = false;
  /** A hash that identifies the cluster and its history (see `cluster-identity.ts`); empty while unknown. */
  #proof: string;
  #provenAt = -Infinity;
  #sentProof: string;
  #isChecking = false;
  #running: readonly RunningBatch[] = [];
  #sentRunning: readonly RunningBatch[] = [];
  #interrupted: readonly string[] = [];
  #sentInterrupted: readonly string[] = [];
  readonly #stopListening: () => void;
  /** The cluster ID; 0 while it is unknown. */
  #clusterId = 0n;
  #sentClusterId = 0n;
  #wake: (() => void) | undefined;

  constructor(question: ConsoleRequest<'feed'>) {
    const { access, params, signal } = question;
    this.#question = question;
    this.#proof = this.#sentProof =
      params.proof === undefined ? '' : requireStringField(params.proof, 'the proof of the store');
    const user = effectiveUserName(access);
    const check = (): void => {
      this.#running = question.runs.of(user);
      this.#interrupted = question.runs.jobs.of(user).flatMap((job) => (job.isOffered ? [job.spec.id] : []));
      this.#wake?.();
    };
    check();
    this.#stopListening = question.runs.listen(check);
    this.#focus = params.focus === undefined ? undefined : parseWireRange(params.focus.range);
    this.#isFocused =
      this.#focus === undefined
        ? () => false
        : createFocusFilter(this.#focus, requireStringField(params.focus?.text, 'the text'));
    const ranges = mergeOverlappingRanges(requireArrayField(params.ranges, 'ranges', rangesMax).map(parseWireRange));
    this.#ranges = ranges;
    this.#unopened = ranges.length;
    this.ended = signal.aborted;
    signal.addEventListener('abort', () => this.#end(undefined), { once: true });
    // Start the watches at revision `since` rather than `since + 1`, which may be a future revision. A member sends no
    // progress notifications on a stream while one of its watches starts in the future, and all these watches share one
    // stream.
    const startRevision = params.since === undefined ? undefined : requireUintField(params.since, 'the revision');
    this.#watchers = ranges.map((range) => access.client.watchRange(range, { signal, startRevision }));
    for (const watcher of this.#watchers) this.#follow(watcher);
  }

  #follow(watcher: Watcher): void {
    let isNew = true;
    watcher.onCreated = (response) => {
      // A gRPC proxy may report cluster ID 0; keep the known ID then.
      this.#clusterId = response.header?.clusterId || this.#clusterId;
      this.#isBehind ||= (response.header?.revision ?? Infinity) < this.#seen;
      this.#isDoubtful = true;
      void this.#checkStore();
      // The watch delivers every change after revision `from`.
      const from = this.#question.params.since ?? response.header?.revision ?? 0;
      this.#revision = Math.max(this.#revision, from);
      if (isNew) {
        this.#unopened--;
        this.#from = Math.max(this.#from, from);
      }
      isNew = false;
      this.#wake?.();
    };
    watcher.onBatch = ({ events, revision }) => {
      // The page resumes after this revision, and the header of a batch of history may be ahead of its events.
      this.#revision = Math.max(this.#revision, events.at(-1)?.kv.modRevision ?? revision);
      for (const event of events) {
        if ((event.kv?.modRevision ?? 0) <= (this.#question.params.since ?? 0)) continue;
        this.#all.add(event);
        if (this.#isFocused(event)) this.#focused.add(event);
      }
      this.#wake?.();
    };
    watcher.onEnd = (error) => this.#end(error);
  }

  #end(error: Error | undefined): void {
    this.ended = true;
    this.failure ??= error;
    this.#wake?.();
  }

  close(): void {
    this.#stopListening();
    for (const watcher of this.#watchers) watcher.cancel();
  }

  get hasChanges(): boolean {
    return !this.#all.isEmpty;
  }

  get hasUpdates(): boolean {
    const opens = !this.#sentOpened && this.#unopened === 0;
    const moved = this.#sentOpened && (this.#clusterId !== this.#sentClusterId || this.#proof !== this.#sentProof);
    const runs =
      idsOf(this.#running) !== idsOf(this.#sentRunning) || this.#interrupted.join() !== this.#sentInterrupted.join();
    const isTroubled = this.#problem?.kind !== this.#sentProblem?.kind;
    return this.ended || this.#isReplaced || this.hasChanges || opens || moved || runs || isTroubled;
  }

  /** Resolves when there is something to send to the browser, or after `ms` milliseconds. */
  news(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#wake = undefined;
        resolve();
      };
      const timer = this.#question.clock.after(ms, finish);
      this.#wake = () => (this.hasUpdates ? finish() : undefined);
    });
  }

  async checkClusterHealth(): Promise<void> {
    const { access, clock, signal } = this.#question;
    let before = access.client.endpoints;
    while (!this.ended) {
      this.#problem = await detectClusterProblem(access, signal).catch(() => undefined);
      // An endpoint was excluded, but the watches would stay connected to it. So end this feed, and the page will open
      // a new one.
      const { endpoints } = access.client;
      if (before.some((endpoint) => !endpoints.includes(endpoint))) this.#end(undefined);
      before = endpoints;
      // Do not await the check, which takes seconds without a leader.
      void this.#checkStore();
      void this.checkAccess();
      this.#wake?.();
      await sleep(clock, healthCheckMs);
    }
  }

  /**
   * Ends the feed once its user may no longer read all of its ranges, since etcd's open watches continue. Members check
   * the permissions for both branches of a transaction, so this one reads nothing.
   */
  async checkAccess(): Promise<void> {
    const { access, signal } = this.#question;
    if (this.ended) return;
    try {
      await this.#splitter.each(this.#ranges, async (ranges) => {
        const failure = ranges.map((range) => ({ requestRange: { ...range, countOnly: true, serializable: true } }));
        await access.client.call(KV.txn, { failure }, markOptional({ timeoutMs: healthCheckMs, signal }));
      });
    } catch (error) {
      if (isAccessError(error)) this.#end(error);
    }
  }

  /** The newest revision that this feed or its page has seen. */
  get #seen(): number {
    const { seen, since } = this.#question.params;
    return Math.max(this.#revision, seen ?? 0, since ?? 0);
  }

  /**
   * Checks whether the cluster was restored or replaced since the page read its data. A watch that opens at an old
   * revision does not prove that, since the member may only be lagging. So this uses a linearizable read, which never
   * returns a revision older than one already seen.
   */
  async #checkStore(): Promise<void> {
    const { access, params, clock, signal } = this.#question;
    const [range] = params.ranges.map(parseWireRange);
    const isDue = this.#proof === '' || this.#isBehind || clock.mono() - this.#provenAt >= proofMs;
    if (range === undefined || this.ended || this.#isChecking || !(isDue || this.#isDoubtful)) return;
    const seen = this.#seen;
    const before = this.#proof;
    this.#isChecking = true;
    this.#isDoubtful = false;
    try {
      this.#isReplaced ||= await isStoreReplaced(access, before, signal);
      if (isDue && !this.#isReplaced) {
        const { proof, revision } = await createStoreIdentityProof(access, range, before, signal);
        this.#isReplaced = revision < seen;
        this.#isBehind = false;
        this.#proof = proof;
        this.#provenAt = clock.mono();
      }
    } catch {
      this.#isDoubtful = true;
    }
    this.#isChecking = false;
    this.#wake?.();
  }

  /** Returns everything that has not been sent yet as one message. */
  async line(): Promise<FeedMessage> {
    const opens = !this.#sentOpened && this.#unopened === 0;
    if (opens) await this.#addLastChange().catch(() => undefined);
    this.#sentOpened ||= opens;
    this.#sentProblem = this.#problem;
    this.#sentClusterId = this.#clusterId;
    const proof = this.#proof === this.#sentProof || this.#isReplaced ? undefined : this.#proof;
    this.#sentProof = this.#proof;
    this.#sentRunning = this.#running = this.#question.runs.of(effectiveUserName(this.#question.access));
    this.#sentInterrupted = this.#interrupted;
    if (this.#isReplaced) this.#end(undefined);
    return {
      revision: this.#revision,
      ...this.#all.take(),
      ...(opens ? { opened: true, from: this.#from } : {}),
      ...(this.#focus === undefined ? {} : { focused: this.#focused.take() }),
      ...(this.#problem === undefined ? {} : { trouble: this.#problem }),
      ...(this.#isReplaced ? { replaced: true } : {}),
      ...(this.#clusterId === 0n ? {} : { clusterId: idToHex(this.#clusterId) }),
      ...(proof === undefined ? {} : { proof }),
      ...(this.#running.length === 0 ? {} : { running: this.#running }),
      ...(this.#interrupted.length === 0 ? {} : { interrupted: this.#interrupted }),
    };
  }

  /**
   * If the user is viewing a single key, adds its last change, so that a change made just before the watch started is
   * not missed.
   */
  async #addLastChange(): Promise<void> {
    const { access, signal } = this.#question;
    if (this.#focus === undefined || this.#focus.rangeEnd.length > 0 || !rangesCover(this.#ranges, this.#focus)) return;
    const { key } = this.#focus;
    const { kvs, header } = await readRangeWithStaleFallback(access, { key, keysOnly: true }, signal);
    const gone = {
      key,
      value: new Uint8Array(),
      createRevision: 0,
      modRevision: header?.revision ?? 0,
      version: 0,
      lease: 0n,
    };
    this.#focused.add({ type: kvs[0] === undefined ? 1 : 0, kv: kvs[0] ?? gone, prevKv: undefined });
  }
}
