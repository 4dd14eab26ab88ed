/**
 * Watches through the proxy: each client stream has its own watchers and ids, while watches on the members are shared
 * (`watch-group.ts`).
 *
 * A watcher's permission is checked first (`permission-checks.ts`). The response also gives the revision after which
 * "from now on" begins, so that the watcher can join an existing watch without missing anything.
 *
 * If a client stops reading, each of its watchers leaves its shared watch at the first event that it cannot take, and
 * resumes at that event once the client has read the buffered data. So a slow client uses bounded memory, delays no other
 * client, and still gets every event exactly once. A quiet watcher stays, and a compaction cannot end it.
 */
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../../api/gen/etcdserverpb.ts';
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import { Watch } from '../../api/gen/methods.ts';
import type { Event } from '../../api/gen/mvccpb.ts';
import { errors, type Status } from '../../api/status.ts';
import { compareBytes, copyBytes, emptyBytes, isUnboundedRangeEnd } from '../../base/bytes.ts';
import type { Log } from '../../base/log.ts';
import { etcdErrorName } from '../../client/errors.ts';
import type { GrpcHandlerTable, StreamCall } from '../../wire/call.ts';
import { encodeWatchControlMessage, type WireWatchId } from '../services/watch-encoder.ts';
import { encodeWatchHeader } from './event-batch.ts';
import { identityFromMetadata, type CallerIdentity } from './identity.ts';
import type { ProxyMetrics } from './metrics.ts';
import { ParkedWatches } from './parked-watches.ts';
import type { StreamKind } from './patience.ts';
import { type PermissionCheck, PermissionChecks } from './permission-checks.ts';
import { ProxyWatcher } from './proxy-watcher.ts';
import type { RangeCache } from './range-cache.ts';
import type { ProxyUpstream } from './upstream.ts';
import { broadcastForReceiver, type ProxyWatchGroup, ProxyWatchHub } from './watch-group.ts';

/** Maximum number of unsent bytes per client; above this, its watchers take no further events. */
const bufferedBytesMax = 4 * 1024 * 1024;
/**
 * Maximum number of unanswered watch requests per client stream. Above this, the proxy stops reading from the stream.
 */
const requestsMax = 1024;
/** Interval for repeating a progress request that a client is waiting for, ms. */
const progressRequestMs = 1000;
/** A batch of more events invalidates the whole watched range in the cache, instead of each key. */
const invalidatedKeysMax = 256;

const invalidWatchId = -1;
const zeroKey = new Uint8Array(1);

export class WatchProxy {
  readonly log: Log;
  readonly upstream: ProxyUpstream;
  readonly parked: ParkedWatches;
  readonly permissions: PermissionChecks;
  readonly #metrics: ProxyMetrics;
  readonly #cache: RangeCache;
  readonly #hubs = new Map<
    string,
    { readonly hub: ProxyWatchHub; readonly waiting: Set<WatchSession>; timer: boolean }
  >();

  constructor(options: {
    readonly upstream: ProxyUpstream;
    readonly metrics: ProxyMetrics;
    readonly cache: RangeCache;
    readonly log: Log;
  }) {
    this.upstream = options.upstream;
    this.parked = new ParkedWatches(options.upstream);
    this.permissions = new PermissionChecks(options.upstream);
    this.#metrics = options.metrics;
    this.#cache = options.cache;
    this.log = options.log;
  }

  register(table: GrpcHandlerTable): void {
    table.addStream(Watch.watch, (call) => {
      new WatchSession(this, call);
    });
  }

  hub(identity: CallerIdentity): ProxyWatchHub {
    let entry = this.#hubs.get(identity.key);
    if (entry === undefined) {
      const waiting = new Set<WatchSession>();
      const hub = new ProxyWatchHub({
        identity,
        layer: this.upstream.layer,
        clock: this.upstream.clock,
        metrics: this.#metrics,
        onEvents: (events, group) => this.#invalidate(events, group),
        onIdle: () => this.#hubs.delete(identity.key),
      });
      hub.onProgress = (revision, header) => {
        for (const session of waiting) if (session.forwardProgress(revision, header)) waiting.delete(session);
      };
      entry = { hub, waiting, timer: false };
      this.#hubs.set(identity.key, entry);
    }
    return entry.hub;
  }

  /** Watch events reveal writes that bypassed this proxy. */
  #invalidate(events: readonly Event[], { key, end }: ProxyWatchGroup): void {
    this.#cache.observe(events.at(-1)?.kv?.modRevision ?? 0);
    if (events.length > invalidatedKeysMax) this.#cache.invalidate(key, end);
    else for (const { kv } of events) if (kv !== undefined) this.#cache.invalidate(kv.key, emptyBytes);
  }

  /**
   * Asks the member for a progress notification on behalf of a client's stream (`session`). Repeats the request until
   * the client has been sent a notification, or its stream has ended.
   */
  requestProgressNotify(identity: CallerIdentity, session: WatchSession): void {
    const entry = this.#hubs.get(identity.key);
    if (entry === undefined) return;
    entry.waiting.add(session);
    entry.hub.streams.requestProgress();
    if (entry.timer) return;
    entry.timer = true;
    const again = (): void => {
      for (const s of entry.waiting) if (s.over) entry.waiting.delete(s);
      entry.timer = entry.waiting.size > 0;
      if (!entry.timer) return;
      entry.hub.streams.requestProgress();
      this.upstream.clock.after(progressRequestMs, again);
    };
    this.upstream.clock.after(progressRequestMs, again);
  }
}

type WatchCall = StreamCall<WatchRequest, WatchResponse>;

/**
 * A queued request. A new watch waits for its permission check, and later requests wait with it, so
 * that answers stay in order.
 */
interface QueuedRequest {
  readonly request: WatchRequest;
  admission: PermissionCheck | undefined;
  withdraw?: () => void;
}

/** One client's watch stream. */
class WatchSession {
  over = false;
  readonly #proxy: WatchProxy;
  readonly #call: WatchCall;
  readonly #identity: CallerIdentity;
  readonly #hub: ProxyWatchHub;
  readonly #watchers = new Map<WireWatchId, ProxyWatcher>();
  readonly #stopMonitor: (() => void) | undefined;
  #requestQueue: QueuedRequest[] = [];
  #nextId = 0;
  /** The number of watchers without progress notifications. */
  #quietWatchers = 0;
  /** Whether too much is buffered for this client, in which case none of its watchers gets events. */
  #lagging = false;
  #held = false;
  #lastHeader: ResponseHeader | undefined;

  constructor(proxy: WatchProxy, call: WatchCall) {
    this.#proxy = proxy;
    this.#call = call;
    this.#identity = identityFromMetadata(call.metadata);
    this.#hub = proxy.hub(this.#identity);
    this.#hub.enter();
    const kind = (): StreamKind => (this.#quietWatchers > 0 ? 'quietWatch' : 'watch');
    this.#stopMonitor = proxy.upstream.monitorStream(call, kind, (status) => this.sendAway(status));
    call.onMessage = (m) => this.#request(m);
    call.onDrain = () => this.#drained();
    call.onCancel = () => this.#close();
  }

  get isLagging(): boolean {
    return this.#lagging;
  }

  /** The client's address without its port, which changes when it reconnects. */
  get host(): string {
    return this.#call.peer.address.replace(/:\d+$/, '');
  }

  get parked(): ParkedWatches {
    return this.#proxy.parked;
  }

  /** Ends the stream for lack of a member or of a valid token, so that the client can resume here or elsewhere. */
  sendAway(status: Status): void {
    for (const w of this.#watchers.values()) {
      this.parked.park(w);
      const revision = broadcastForReceiver(w)?.confirmedRevision;
      if (revision !== undefined) w.progress(encodeWatchHeader(this.#lastHeader, revision), revision);
    }
    this.fail(status);
  }

  #close(): void {
    if (this.over) return;
    this.over = true;
    this.#stopMonitor?.();
    for (const w of this.#watchers.values()) broadcastForReceiver(w)?.remove(w);
    this.#watchers.clear();
    for (const turn of this.#requestQueue) turn.withdraw?.();
    this.#requestQueue = [];
    this.#hub.leave();
  }

  fail(status: Status): void {
    if (this.over) return;
    this.#call.fail(status);
    this.#close();
  }

  #request(request: WatchRequest): void {
    const turn: QueuedRequest = { request, admission: undefined };
    this.#requestQueue.push(turn);
    const create = request.createRequest;
    if (create === undefined || create.startRevision < 0 || isEmptyRange(create)) turn.admission = {};
    else {
      // Copy the keys, so that the socket's buffer can be freed.
      create.key = copyBytes(create.key.length === 0 ? zeroKey : create.key);
      create.rangeEnd = copyBytes(create.rangeEnd);
      turn.withdraw = this.#proxy.permissions.request(this.#identity, create.key, create.rangeEnd, (admission) => {
        turn.admission = admission;
        this.#processQueue();
      });
    }
    this.#applyBackpressure();
    this.#processQueue();
  }

  #processQueue(): void {
    while (!this.over) {
      const admission = this.#requestQueue[0]?.admission;
      if (admission === undefined) break;
      const request = (this.#requestQueue.shift() as QueuedRequest).request;
      if (request.createRequest !== undefined) this.#create(request.createRequest, admission);
      else if (request.cancelRequest !== undefined) this.#cancel(toWireWatchId(request.cancelRequest.watchId));
      else if (request.progressRequest !== undefined && this.#watchers.size > 0)
        this.#proxy.requestProgressNotify(this.#identity, this);
    }
    if (!this.over) this.#applyBackpressure();
  }

  /** Stops reading requests while too many are pending or too much is buffered. */
  #applyBackpressure(): void {
    const hold = this.#lagging || this.#requestQueue.length >= requestsMax;
    if (hold === this.#held) return;
    this.#held = hold;
    if (hold) this.#call.pause();
    else this.#call.resume();
  }

  #create(request: WatchCreateRequest, admission: PermissionCheck): void {
    if (request.startRevision < 0) return this.#refuse(errors.compacted.message);
    if (isEmptyRange(request)) return this.#refuse('mvcc: watcher range is empty');
    if (admission.error !== undefined) {
      if (etcdErrorName(admission.error) === 'noLeader') return this.fail(admission.error);
      return this.#refuse(admission.error.message);
    }
    this.#lastHeader = admission.header;
    let id = toWireWatchId(request.watchId);
    if (id === 0) {
      while (this.#watchers.has(this.#nextId)) this.#nextId++;
      id = this.#nextId++;
    } else if (this.#watchers.has(id)) return this.#refuse('mvcc: duplicate watch ID provided on the WatchStream');
    const revision = admission.header?.revision ?? 0;
    const fromNow = request.startRevision === 0;
    const watcher = new ProxyWatcher(this, this.#hub, id, request, revision);
    this.#watchers.set(id, watcher);
    if (!watcher.wantsProgress) this.#quietWatchers++;
    if (!this.#lagging || watcher.nextRevision > revision) watcher.join(fromNow, revision);
    const reported = fromNow ? watcher.nextRevision - 1 : revision;
    // etcd's Go client resumes at the revision of the confirmation.
    watcher.resumeRevision = fromNow ? reported : request.startRevision;
    watcher.headerRevision = reported;
    this.send(encodeWatchControlMessage(encodeWatchHeader(admission.header, reported), id, { created: true }));
    this.#proxy.log.debug('create watcher', {
      key: Buffer.from(request.key).toString(),
      end: Buffer.from(request.rangeEnd).toString(),
    });
  }

  #refuse(reason: string): void {
    this.send(
      encodeWatchControlMessage(encodeWatchHeader(this.#lastHeader ?? {}), invalidWatchId, {
        created: true,
        canceled: true,
        cancelReason: reason,
      }),
    );
  }

  #cancel(id: WireWatchId): void {
    const watcher = this.#watchers.get(id);
    if (watcher === undefined) return;
    broadcastForReceiver(watcher)?.remove(watcher);
    this.forget(id);
    const revision = Math.max(this.#lastHeader?.revision ?? 0, watcher.headerRevision);
    this.send(encodeWatchControlMessage(encodeWatchHeader(this.#lastHeader, revision), id, { canceled: true }));
  }

  forget(id: WireWatchId): void {
    if (this.#watchers.get(id)?.wantsProgress === false) this.#quietWatchers--;
    this.#watchers.delete(id);
  }

  /**
   * Forwards a progress notification if all watchers of this stream have received every event up to its revision and
   * none is beyond it, since a client resumes after that revision. Returns whether it was forwarded.
   */
  forwardProgress(revision: number, header: ResponseHeader | undefined): boolean {
    if (this.over) return true;
    if (this.#lagging) return false;
    for (const w of this.#watchers.values())
      if ((broadcastForReceiver(w)?.nextRevision ?? 0) <= revision || !w.acceptsProgress(revision)) return false;
    for (const w of this.#watchers.values()) w.headerRevision = revision;
    this.send(encodeWatchControlMessage(encodeWatchHeader(header, revision), invalidWatchId, {}));
    return true;
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.over || this.#call.sendEncoded(parts) || this.#lagging) return;
    if (this.#call.bufferedBytes <= bufferedBytesMax) return;
    this.#lagging = true;
    this.#applyBackpressure();
  }

  #drained(): void {
    if (!this.#lagging) return;
    this.#lagging = false;
    for (const w of [...this.#watchers.values()]) {
      if (this.#lagging) break;
      // A detached watcher resumes at a revision that the store has reached.
      if (broadcastForReceiver(w) === undefined)
        w.join(false, Math.max(w.nextRevision, this.#lastHeader?.revision ?? 0));
    }
    this.#processQueue();
  }
}

/** Converts a watch ID for encoding. Clients may choose negative IDs, which the encoder takes as bigint. */
function toWireWatchId(id: number): WireWatchId {
  return id < 0 ? BigInt(id) : id;
}

function isEmptyRange({ key, rangeEnd }: WatchCreateRequest): boolean {
  if (rangeEnd.length === 0 || isUnboundedRangeEnd(rangeEnd)) return false;
  return compareBytes(key.length === 0 ? zeroKey : key, rangeEnd) >= 0;
}
