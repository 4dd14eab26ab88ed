/**
 * Watches that survive the loss of a member. All watches of a client share one stream. When it
 * breaks, each watch is opened again after the last event it delivered, so that no event is missed
 * or repeated.
 */
import { KV, Watch as WatchRpc } from '../api/gen/methods.ts';
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { Queue } from '../base/queue.ts';
import { Code, errors, RpcError, type Status } from '../api/status.ts';
import type { CallOptions, ClientStream } from '../wire/channel.ts';
import { isWebPageStatus } from '../wire/grpc-headers.ts';
import { isRefusedStream } from '../wire/client/reset-status.ts';
import { preferredEndpoint, type BalancerEndpoint } from './failover/balancer.ts';
import {
  EtcdError,
  isStaleToken,
  etcdErrorName,
  unreachableError,
  WatchCanceledError,
  parseWatchCancelReason,
  storeReplacedMessage,
} from './errors.ts';
import type { CallLayer, OpenedStream } from './layers/layer.ts';
import { sendsProgressAfterEvents, WatchProgressTracker, toleratesProgressRequests } from './progress-requests.ts';
import { decideRecovery } from './failover/retry.ts';
import { responseRevision } from './revision.ts';
import { clientClock, sleepOrCancel } from './timers.ts';
import { sleep } from '../base/sleep.ts';
import { reportRetry } from './diagnostics.ts';
import type { Timer } from '../base/clock.ts';
import { findBrokenWatches, isContinuityInDoubt } from './watch-continuity.ts';
import { Watcher } from './watcher.ts';
import { callListener } from './call-listener.ts';

/**
 * Pause before the stream is opened again, ms; doubled up to the maximum while no member answers.
 */
const resumeMs = 25;
const resumeMsMax = 1000;
/** The timeout of a read that tests whether a revision is compacted, ms. */
const compactionCheckMs = 5000;

/**
 * Maximum number of watches awaiting the server's confirmation; further create requests are held back. The limit exists
 * because each message on a stream costs more as the stream's backlog of unsent messages grows.
 */
const pendingCreatesMax = 256;

/** How long a member may take to report its version, ms. */
const versionTimeoutMs = 5000;

/** Maximum number of consecutive re-logins before a refused watch fails. */
const authRetriesMax = 10;

/**
 * The interval at which the watches are compared with the store, ms. A proxy hides a restore from its clients, and a
 * watch on quiet keys needs a recent progress notification to resume after a compaction.
 */
const checkIntervalMs = 4000;
/** The interval with several endpoints, ms. The check goes to the stream's member, and so replaces the member's probe. */
const probingCheckIntervalMs = 3400;
/** The shortest pause after a slow check, ms. */
const checkPauseMsMin = 3000;
/** Pause after a member has refused such a check, ms, since it logs each refusal. */
const refusedCheckDelayMs = 60_000;

const stuckStatus: Status = { code: Code.Unavailable, message: 'the member does not serve the watch stream' };

/**
 * With this metadata, a member without a leader cancels its watches. Otherwise a partitioned member keeps them open,
 * but delivers nothing.
 */
const requireLeader: CallOptions = { metadata: { hasleader: 'true' } };

/**
 * Whether a watch was refused because of its token. The server sends a text:
 * `rpc error: code = Unauthenticated desc = etcdserver: invalid auth token`.
 */
export function isStaleTokenCancelReason(cancelReason: string): boolean {
  return isStaleToken(parseWatchCancelReason(cancelReason));
}

const requestedRevision = ({ nextRevision, overlap }: Watcher): number =>
  overlap && nextRevision > 1 ? nextRevision - 1 : nextRevision;

/** What is known about the member of one stream, and about the progress requests sent to it. */
interface StreamProgress {
  readonly slot: BalancerEndpoint;
  /** The connection's number of logins when the stream was opened. */
  readonly logins: number | undefined;
  /** The raft term in which its first watch was confirmed. */
  term?: number | undefined;
  readonly requests: WatchProgressTracker;
  /**
   * Whether this member sends progress notifications only after the events that they cover. Determined from its version
   * before the first progress request.
   */
  order: 'unknown' | 'ordered' | 'unordered';
  /** The number of progress requests held back until the member's version, and thus `order`, is known. */
  waiting: number;
  /** The member's version, if it has reported one. */
  version?: string | undefined;
  /** The number of requests by the program that have had no response. */
  owed: number;
  /** Whether the next response is to this client's own request, and so is not delivered as a batch. */
  isSilent: boolean;
  /** How many checks have wanted a progress notification since the last one arrived. */
  wanted: number;
}

/** The stream that all watches of a client share. */
export class WatchClient {
  /** Called with each answer to a progress request, after all watches have received it. */
  onProgress: ((response: WatchResponse) => void) | undefined;
  /** Whether to detect restores, and request progress for quiet watches. etcdctl does neither. */
  checksContinuity = true;
  readonly #connection: CallLayer;
  readonly #options: CallOptions;
  readonly #movesOn: boolean;
  readonly #watchers = new Set<Watcher>();
  readonly #beginning = new Set<Watcher>();
  /**
   * Watches that were sent and not yet confirmed, in order. The server confirms them in the same
   * order.
   */
  #creating = new Queue<Watcher>();
  /** Watches that are still to be sent. */
  #uncreated = new Queue<Watcher>();
  readonly #byId = new Map<number, Watcher>();
  #stream: ClientStream<WatchRequest, WatchResponse> | undefined;
  #recordDenial: OpenedStream<WatchRequest, WatchResponse>['recordDenial'];
  /** The watches that were denied without a token, and have not been confirmed since. */
  readonly #denied = new WeakSet<Watcher>();
  #progress: StreamProgress | undefined;
  #stopMonitor: (() => void) | undefined;
  /** The next continuity check; undefined while one runs. */
  #nextCheck: Timer | undefined;
  /** Aborted when the current stream ends. */
  #streamEnded = new AbortController();
  #opening = false;
  #pause = resumeMs;
  #refusals = 0;
  /** The endpoints that have answered with a web page since the last confirmed watch. */
  readonly #webPages = new Set<string>();
  readonly #seen: { revision: number };
  readonly #abort = new AbortController();

  /**
   * @param options  options of the shared stream, such as metadata with a token or `hasleader`. With `hasleader`,
   * watches fail when their member has no leader. By default they move to another member instead, unless the
   * connection's own metadata sets `hasleader`.
   */
  constructor(connection: CallLayer, options?: CallOptions) {
    this.#connection = connection;
    this.#seen = connection.seen ?? { revision: 0 };
    this.#movesOn = options === undefined && connection.choosesLeader !== true;
    this.#options = options ?? (this.#movesOn ? requireLeader : {});
  }

  watch(request: MessageInit<WatchCreateRequest>, options: { readonly overlap?: boolean } = {}): Watcher {
    const watcher = new Watcher(this, request, options.overlap === true);
    if (this.#abort.signal.aborted) {
      // The client is already closed, so end this watch in the same way that `close` ended the others.
      watcher.end(undefined);
      return watcher;
    }
    this.#watchers.add(watcher);
    if (watcher.nextRevision === 0) {
      watcher.revisionBefore = this.#seen.revision;
      this.#beginning.add(watcher);
      const stands = (): unknown => this.#beginning.delete(watcher);
      watcher.ready.then(stands, stands);
    }
    if (this.#stream !== undefined) this.#create(watcher);
    else void this.#open();
    return watcher;
  }

  /** Records a revision that the store has reached. No later watch needs to start at or before it. */
  observe(revision: number): void {
    if (revision > this.#seen.revision) this.#seen.revision = revision;
  }

  /** Returns the watches that have no start revision and that the server has not confirmed yet. */
  unconfirmed(): readonly Watcher[] {
    return this.#beginning.size === 0 ? [] : [...this.#beginning];
  }

  remove(watcher: Watcher): void {
    if (!this.#watchers.delete(watcher)) return;
    if (watcher.id >= 0) {
      this.#byId.delete(watcher.id);
      this.#stream?.send({ cancelRequest: { watchId: watcher.id } });
    }
    this.#dropUnused();
  }

  /**
   * Closes the stream if no watch needs it. A watch that was cancelled before its confirmation still needs the stream,
   * since it can be cancelled at the server only once it is confirmed.
   */
  #dropUnused(): void {
    if (this.#watchers.size === 0 && this.#creating.length === 0) this.#drop();
  }

  requestProgress(): void {
    const [stream, progress] = [this.#stream, this.#progress];
    if (stream === undefined || progress === undefined) return;
    const send = (): void => {
      progress.requests.sent++;
      progress.owed++;
      progress.isSilent = false;
      stream.send({ progressRequest: {} });
    };
    if (progress.order !== 'unknown') send();
    else if (progress.waiting++ === 0)
      void this.#checkOrder(progress).then((order) => {
        progress.order = order;
        for (; progress.waiting > 0; progress.waiting--) if (this.#stream === stream) send();
      });
  }

  /** Schedules a comparison of the watches with the store. An in-process member cannot be restored, and needs none. */
  #scheduleCheck(delayMs: number): void {
    if (!this.checksContinuity || this.#connection.monitor === undefined) return;
    const { signal } = this.#streamEnded;
    this.#nextCheck?.cancel();
    this.#nextCheck = clientClock.after(delayMs, () => {
      this.#nextCheck = undefined;
      const again = (ms: number): void => (signal.aborted ? undefined : this.#scheduleCheck(ms));
      const beganMs = clientClock.mono();
      this.#check(signal).then(
        () => again(Math.max(checkPauseMsMin, beganMs + this.#checkIntervalMs - clientClock.mono())),
        (error: unknown) => {
          // A failed check proves nothing. A token that the client could not replace stays invalid.
          const recovery = decideRecovery(error, 'stream');
          if (recovery !== 'login') again(recovery === 'retry' ? checkIntervalMs : refusedCheckDelayMs);
        },
      );
    });
  }

  get #checkIntervalMs(): number {
    return this.#connection.endpoints.length > 1 ? probingCheckIntervalMs : checkIntervalMs;
  }

  async #check(signal: AbortSignal): Promise<void> {
    // Include unconfirmed watches: etcd's proxy never confirms one that its member has refused.
    const watchers = [...new Set([...this.#byId.values(), ...this.#watchers])];
    if (watchers[0] === undefined) return;
    const { key } = watchers[0].request;
    const positions = new Map(
      watchers.map((w) => [w, { ...w.seen, revision: Math.min(w.seen.revision, w.nextRevision - 1) }]),
    );
    const options = { metadata: this.#options.metadata, signal, [preferredEndpoint]: this.#progress?.slot };
    const { revision, term, broken } = await findBrokenWatches(
      this.#connection,
      key?.length ? key : new Uint8Array(1),
      positions,
      options,
    );
    for (const watcher of broken) {
      this.remove(watcher);
      watcher.end(new WatchCanceledError(storeReplacedMessage, 0));
    }
    if (signal.aborted || this.#progress === undefined || watchers.every((w) => w.nextRevision > revision)) return;
    // etcd's proxy does not report that it has failed to resume a watch, as with an outdated token. So after a new
    // login or an election, a stream is trusted only if it answers progress requests.
    const { slot, logins, wanted, term: provenTerm = term } = this.#progress;
    if (wanted > 0 && (logins !== this.#connection.logins || term !== provenTerm)) this.#reopen(slot);
    else await this.#requestProgressSilently();
  }

  #reopen(slot: BalancerEndpoint): void {
    this.#drop();
    this.#onEnd(slot, stuckStatus);
  }

  async #requestProgressSilently(): Promise<void> {
    const [stream, progress] = [this.#stream, this.#progress];
    // Back off while there is no response: etcd's proxy never sends one, and logs each request.
    if (progress === undefined || !Number.isInteger(Math.log2(++progress.wanted))) return;
    if (progress.order === 'unknown') progress.order = await this.#checkOrder(progress);
    if (this.#stream !== stream || progress.order !== 'ordered') return;
    if (progress.version !== undefined && !toleratesProgressRequests(progress.version)) return;
    progress.requests.sent++;
    progress.isSilent = progress.owed === 0;
    stream?.send({ progressRequest: {} });
  }

  async #checkOrder(progress: StreamProgress): Promise<StreamProgress['order']> {
    try {
      const version = await this.#connection.versionOf?.(progress.slot, {
        metadata: this.#options.metadata,
        timeoutMs: versionTimeoutMs,
      });
      progress.version = version;
      return version === undefined || sendsProgressAfterEvents(version) ? 'ordered' : 'unordered';
    } catch (error) {
      // A member that rejects the version request is new enough to send progress notifications in order: the older etcd
      // releases that do not would have reported their version even without a login.
      return error instanceof RpcError && decideRecovery(error, 'task') !== 'retry' ? 'ordered' : 'unknown';
    }
  }

  /** Called by a watcher to pause: closes the watch at the server only. */
  rest(watcher: Watcher): void {
    if (watcher.id >= 0) {
      this.#byId.delete(watcher.id);
      this.#stream?.send({ cancelRequest: { watchId: watcher.id } });
    }
    watcher.interrupted();
  }

  /** Called by a watcher to continue: opens the watch at the server again. */
  goOn(watcher: Watcher): void {
    // If there is no stream now, do nothing: the watch is recreated when the next stream opens.
    if (this.#watchers.has(watcher) && this.#stream !== undefined) this.#create(watcher);
  }

  close(): void {
    this.#abort.abort();
    this.#drop();
    for (const w of [...this.#watchers]) w.end(undefined);
    this.#watchers.clear();
  }

  #drop(): void {
    const stream = this.#stream;
    this.#forgetStream();
    if (stream !== undefined) {
      stream.onEnd = undefined;
      stream.onMessage = undefined;
      stream.cancel();
    }
  }

  #forgetStream(): void {
    this.#stream = undefined;
    this.#stopMonitor?.();
    this.#nextCheck?.cancel();
    this.#streamEnded.abort();
    this.#byId.clear();
    this.#creating = new Queue();
    this.#uncreated = new Queue();
  }

  #create(watcher: Watcher): void {
    this.#uncreated.push(watcher);
    this.#createSome();
  }

  #createSome(): void {
    while (this.#creating.length < pendingCreatesMax) {
      const watcher = this.#uncreated.shift();
      if (watcher === undefined) return;
      if (!watcher.ended) this.#sendCreateRequest(watcher);
    }
  }

  #sendCreateRequest(watcher: Watcher): void {
    this.#creating.push(watcher);
    watcher.origin = { requestsBefore: this.#progress?.requests.sent ?? 0, confirmedAt: Infinity };
    // Without progress notifications, a watch on idle keys would resume from its original start revision, and fail if
    // that has been compacted.
    const more = { fragment: this.#connection.wantsFragments, ...watcher.request, progressNotify: true };
    this.#stream?.send({ createRequest: { ...more, startRevision: requestedRevision(watcher), watchId: 0 } });
  }

  async #open(): Promise<void> {
    if (this.#opening || this.#stream !== undefined) return;
    this.#opening = true;
    try {
      while (this.#watchers.size > 0 && !this.#abort.signal.aborted) {
        let opened: OpenedStream<WatchRequest, WatchResponse>;
        try {
          opened = await this.#connection.stream(WatchRpc.watch, this.#options);
        } catch (error) {
          // A new watch fails as a read would, so that a mistake is reported. An established one waits for longer.
          for (const w of [...this.#watchers]) {
            if (decideRecovery(error, w.confirmed ? 'stream' : 'read', this.#connection.endpoints.length) === 'retry')
              continue;
            this.#watchers.delete(w);
            w.end(error as Error);
          }
          if (error instanceof RpcError) this.#failUnconnectedWatches(error.status);
          if (this.#watchers.size === 0) continue;
          reportRetry('watch', error);
          await sleep(clientClock, this.#nextPause(), this.#abort.signal);
          continue;
        }
        const { stream, slot } = opened;
        if (this.#watchers.size === 0) {
          // All watches were cancelled meanwhile, or the client was closed.
          stream.cancel();
          return;
        }
        this.#stream = stream;
        this.#recordDenial = opened.recordDenial;
        const order = this.#connection.versionOf === undefined ? 'ordered' : 'unknown';
        this.#progress = {
          slot,
          logins: this.#connection.logins,
          requests: new WatchProgressTracker(),
          order,
          waiting: 0,
          owed: 0,
          isSilent: false,
          wanted: 0,
        };
        this.#streamEnded = new AbortController();
        this.#scheduleCheck(this.#checkIntervalMs);
        this.#stopMonitor = this.#connection.monitor?.(slot, () => this.#reopen(slot));
        stream.onMessage = (m) => this.#onMessage(m);
        stream.onEnd = (status) => this.#onEnd(slot, status);
        for (const w of this.#watchers) if (!w.paused) this.#create(w);
        return;
      }
    } finally {
      this.#opening = false;
    }
  }

  /**
   * Fails the watches that could not reach any member within `reachTimeoutMs`, as a unary call would fail. A watch that
   * the server has confirmed before keeps retrying.
   */
  #failUnconnectedWatches(status: Status): void {
    const { reachTimeoutMs = Infinity, endpoints } = this.#connection;
    for (const w of [...this.#watchers]) {
      if (w.confirmed || performance.now() - w.since < reachTimeoutMs) continue;
      this.#watchers.delete(w);
      w.end(unreachableError(endpoints, reachTimeoutMs, status));
    }
  }

  #nextPause(): number {
    const pause = this.#pause * (0.9 + 0.2 * Math.random());
    this.#pause = Math.min(this.#pause * 2, resumeMsMax);
    return pause;
  }

  #onMessage(m: WatchResponse): void {
    if (m.created) {
      const watcher = this.#creating.shift();
      if (watcher === undefined) return;
      this.#onCreated(watcher, m);
      this.#createSome();
      return;
    }
    if (m.watchId === -1) {
      this.#onProgress(m);
      return;
    }
    const watcher = this.#byId.get(m.watchId);
    if (watcher === undefined) return;
    if (m.canceled) {
      this.#fail(watcher, m);
      return;
    }
    watcher.observe(m.header);
    this.observe(m.events.at(-1)?.kv?.modRevision ?? 0);
    this.#progress?.requests.responded(watcher.origin);
    if (m.events.length === 0 && !m.fragment && watcher.request.progressNotify !== true)
      watcher.passed(responseRevision(m));
    else watcher.receive(m);
  }

  /** Delivers the response to a progress request to all watches of the stream. */
  #onProgress(m: WatchResponse): void {
    if (this.#progress === undefined) return;
    const { requests, order, isSilent, owed } = this.#progress;
    this.#progress.owed = Math.max(0, owed - 1);
    this.#progress.wanted = 0;
    const origins = [...this.#byId.values()].map(({ origin }) => origin);
    requests.notified(responseRevision(m), origins);
    for (const w of this.#byId.values()) {
      const isCovered = order === 'ordered' && requests.covers(w.origin);
      w.observe(m.header);
      if (!isSilent) w.receive(m, isCovered);
      else if (isCovered) w.passed(responseRevision(m));
    }
    if (!isSilent) callListener(() => this.onProgress?.(m));
  }

  #onCreated(watcher: Watcher, m: WatchResponse): void {
    if (m.canceled) {
      if (!this.#renew(watcher, m.cancelReason)) this.#fail(watcher, m);
      return;
    }
    this.#pause = resumeMs;
    this.#refusals = 0;
    this.#webPages.clear();
    this.#denied.delete(watcher);
    if (watcher.ended) {
      this.#stream?.send({ cancelRequest: { watchId: m.watchId } });
      this.#dropUnused();
      return;
    }
    // etcd's proxy confirms a shared watch with the requested revision, which the store may not have reached.
    const isEcho = responseRevision(m) === requestedRevision(watcher);
    // For a watch without a start revision, record a concrete revision as soon as one is known, so that a reconnect
    // misses no event.
    if (watcher.nextRevision === 0) {
      watcher.nextRevision = watcher.firstWantedRevision(responseRevision(m));
      if (watcher.nextRevision <= responseRevision(m)) {
        // The member confirmed the watch too late: it is already past a revision that the watch must deliver (see
        // `startNoLaterThan`). Reopen the watch from that revision.
        this.#stream?.send({ cancelRequest: { watchId: m.watchId } });
        if (watcher.nextRevision < watcher.firstRequiredRevision) void this.#createUncompacted(watcher);
        else this.#create(watcher);
        return;
      }
    }
    if (this.#progress !== undefined && m.header?.raftTerm) this.#progress.term ??= m.header.raftTerm;
    watcher.id = m.watchId;
    watcher.origin = { ...watcher.origin, confirmedAt: responseRevision(m) };
    watcher.repeatsBefore = watcher.nextRevision;
    this.#byId.set(m.watchId, watcher);
    if (this.#nextCheck !== undefined && isContinuityInDoubt(watcher.seen, m.header ?? watcher.seen))
      this.#scheduleCheck(0);
    watcher.observe(isEcho ? { ...m.header, revision: 0 } : m.header);
    watcher.confirm(m);
  }

  /**
   * Reopens a watch at the first of its optional revisions that is not compacted. It asks by reads, because behind etcd's
   * proxy, a watch at a compacted revision also ends or silences other clients' watches of that range.
   */
  async #createUncompacted(watcher: Watcher): Promise<void> {
    const stream = this.#stream;
    let [low, high] = [watcher.nextRevision, watcher.firstRequiredRevision];
    for (let start = low; low < high; start = Math.floor((low + high) / 2)) {
      const request = { key: watcher.request.key, revision: start - 1, countOnly: true };
      const isCompacted = await this.#connection
        .call(KV.range, request, { ...this.#options, timeoutMs: compactionCheckMs })
        .then(
          () => false,
          (error: unknown) => error instanceof RpcError && etcdErrorName(error.status) === 'compacted',
        );
      if (isCompacted) low = start + 1;
      else high = start;
    }
    // A new stream has reopened the watch already.
    if (this.#stream !== stream) return;
    watcher.nextRevision = low;
    this.#create(watcher);
    this.#dropUnused();
  }

  /**
   * Moves all watches to a new stream with a fresh token, after the server has rejected a new watch. A stream keeps the
   * token that it was opened with, which may expire within minutes. Returns false if a new login would not help.
   */
  #renew(watcher: Watcher, cancelReason: string): boolean {
    if (!this.#denied.has(watcher) && this.#recordDenial?.(parseWatchCancelReason(cancelReason)) === true)
      this.#denied.add(watcher);
    else if (
      !isStaleTokenCancelReason(cancelReason) ||
      this.#refusals >= authRetriesMax ||
      !this.#connection.forgetToken()
    )
      return false;
    this.#refusals++;
    reportRetry('watch', new WatchCanceledError(cancelReason, 0));
    this.#drop();
    for (const w of this.#watchers) w.interrupted();
    this.#resume(this.#refusals === 1 ? 0 : this.#nextPause());
    return true;
  }

  #resume(pauseMs: number): void {
    void sleepOrCancel(pauseMs, this.#abort.signal).then(
      () => this.#open(),
      () => undefined,
    );
  }

  #fail(watcher: Watcher, m: WatchResponse): void {
    this.#byId.delete(watcher.id);
    // Until the client cancels it, a watch that failed on a compaction prevents the server from answering progress
    // requests on this stream.
    if (m.compactRevision !== 0) this.#stream?.send({ cancelRequest: { watchId: m.watchId } });
    // The events of the extra revision that `overlap` requests would be dropped anyway.
    const isOverlapCompacted = watcher.overlap && m.compactRevision !== 0 && m.compactRevision <= watcher.nextRevision;
    if (isOverlapCompacted || watcher.skipCompacted(m.compactRevision)) {
      watcher.overlap = false;
      watcher.interrupted();
      this.#create(watcher);
      return;
    }
    this.#watchers.delete(watcher);
    const reason =
      m.compactRevision !== 0 ? errors.compacted.message : m.cancelReason || 'watch is canceled by the server';
    watcher.canceledBy = m;
    watcher.end(new WatchCanceledError(reason, m.compactRevision));
    this.#dropUnused();
  }

  #onEnd(slot: BalancerEndpoint, status: Status): void {
    this.#forgetStream();
    const error = new EtcdError(new RpcError(status), slot.endpoint.text);
    const recovery = decideRecovery(error, 'stream', this.#connection.endpoints.length);
    const stale = recovery === 'login' && ++this.#refusals <= authRetriesMax && this.#connection.forgetToken();
    const leaderless = etcdErrorName(status) === 'noLeader';
    const wanted = this.#options.signal?.aborted !== true && (!leaderless || this.#movesOn);
    const retry = stale || (recovery === 'retry' && wanted);
    const isWebPage = isWebPageStatus(status);
    if (isWebPage) this.#webPages.add(slot.endpoint.text);
    // A web page answers a mistaken endpoint forever. For an established watch, it is a proxy's passing state.
    const isMistaken = isWebPage && this.#webPages.size >= new Set(this.#connection.endpoints).size;
    if (isMistaken) this.#webPages.clear();
    for (const w of [...this.#watchers]) {
      w.interrupted();
      if (!retry || (!w.confirmed && isMistaken)) {
        this.#watchers.delete(w);
        w.end(error);
      }
    }
    if (status.code === Code.Unavailable && !leaderless && !isRefusedStream(status))
      this.#failUnconnectedWatches(status);
    if (this.#watchers.size === 0 || this.#abort.signal.aborted) return;
    reportRetry('watch', error);
    this.#connection.streamFailed(slot);
    this.#resume(this.#nextPause());
  }
}
