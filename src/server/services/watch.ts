/**
 * The Watch service: many watchers on one stream.
 *
 * `WatchHub` passes each watcher's events or progress (a "delivery") to the stream synchronously, and the stream
 * encodes and sends them at once. So a client receives messages in the right order: "created" before the first event,
 * and a progress notification after the events up to its revision.
 *
 * While the call's send buffer is full, the stream accepts no deliveries and reads no requests. `WatchHub` keeps the
 * events, or reads them again later. The same applies while a delivery of very many events is encoded, which takes
 * several event-loop turns.
 */
import {
  type WatchCancelRequest,
  type WatchCreateRequest,
  WatchRequest,
  type WatchResponse,
} from '../../api/gen/etcdserverpb.ts';
import { Watch, type MethodDef } from '../../api/gen/methods.ts';
import { createProtoCodec, ProtoReader, type ProtoCodec } from '../../api/proto-io.ts';
import { errors, formatGrpcStatus, noConnectionStatus } from '../../api/status.ts';
import type { Timer } from '../../base/clock.ts';
import { compareBytes } from '../../base/bytes.ts';
import { areFailpointsEnabled, failpointWithCallback } from '../../base/failpoint.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import type { WatchEvent } from '../mvcc/types.ts';
import { toWatchKeyRange } from '../../store/key-ranges.ts';
import type { ServiceContext } from './context.ts';
import { WatchAccess, WatchAccessGuard } from './watch-access.ts';
import { WatchEventBatcher, batchingWatchStreamsMax, parseWatchBatchDelayMs } from './watch-event-batcher.ts';
import { RequestPacer } from './request-pacer.ts';
import type { GuardedStreamRequest, StreamCallScope } from './stream-scope.ts';
import {
  encodeWatchControlMessage,
  WatchEventEncoder,
  largeDeliveryEventsMin,
  encodeLargeDelivery,
  type WireWatchId,
} from './watch-encoder.ts';
import { beginWatchSpan } from '../observe/request-spans.ts';
import type { WatchDelivery, WatchStream } from '../mvcc/watcher.ts';
import { connectionKey } from '../../wire/call.ts';

/**
 * etcd's id for "no watch": used in the response to a failed create request, and in progress notifications for the
 * whole stream.
 */
const invalidWatchId = -1;
/** Added to --max-request-bytes for framing and headers; fragments are split at the sum. */
const requestOverheadBytes = 512 * 1024;
/** Random jitter, as a fraction of the progress interval, so that the streams do not all send at once. */
const progressJitter = 0.1;
const filterNoPut = 0;
const filterNoDelete = 1;

export function registerWatchService(context: ServiceContext): void {
  const shared = {
    encoder: new WatchEventEncoder(),
    turns: new CooperativeScheduler(context.member.clock),
    pacer: new RequestPacer(context.member.clock),
    guard: new WatchAccessGuard(context.member.auth, context.member.clock),
    gathering: 0,
    compacted: 0,
  };
  context.stream(exactWatch, (scope) => {
    new WatchSession(context, scope, shared);
  });
}

/** What all watch streams of a member share. */
interface SharedWatchState {
  readonly encoder: WatchEventEncoder;
  readonly turns: CooperativeScheduler;
  readonly pacer: RequestPacer;
  readonly guard: WatchAccessGuard;
  /** Number of streams that batch their events with a `WatchEventBatcher`. */
  gathering: number;
  /** Number of watchers that were cancelled by a compaction and whose ids are still in use. */
  compacted: number;
}

/** Extra state for a watcher that uses progress notifications, fragmentation or an aliased ID. Others have none. */
interface WatcherExtras {
  progressNotify: boolean;
  /** Whether no event was sent since the last tick of the progress timer. */
  idle: boolean;
  readonly fragment: boolean;
  /** The watch ID that the client chose, if `WatchHub` uses a different ID internally. */
  readonly wireId: WireWatchId | undefined;
}

class WatchSession {
  readonly #context: ServiceContext;
  readonly #scope: StreamCallScope<WatchRequest, WatchResponse>;
  readonly #shared: SharedWatchState;
  readonly #stream: WatchStream;
  readonly #access: WatchAccess;
  readonly #watcherExtras = new Map<number, WatcherExtras>();
  /** Maps client watch IDs that `WatchHub` cannot use (negative, or beyond 2^53) to the IDs that it uses instead. */
  #aliases: Map<bigint, number> | undefined;
  #nextAlias = -2;
  /** Number of this stream's watchers that were cancelled by a compaction and whose IDs are still in use. */
  #compacted = 0;
  #progressTimer: Timer | undefined;
  /** Undefined if the client wants each event at once. */
  readonly #batcher: WatchEventBatcher | undefined;
  #full = false;
  /** Whether the stream's further requests wait for their turn. */
  #isPaced = false;
  /** Messages held back by a failpoint. */
  readonly #held: (readonly Uint8Array[])[] = [];
  /** Messages that must wait until a large batch of events has been encoded; undefined while none is being encoded. */
  #behind: (readonly Uint8Array[])[] | undefined;

  constructor(context: ServiceContext, scope: StreamCallScope<WatchRequest, WatchResponse>, shared: SharedWatchState) {
    this.#context = context;
    this.#scope = scope;
    this.#shared = shared;
    this.#stream = context.member.kv.watchers.open((d) => this.#deliver(d));
    const { call } = scope;
    this.#access = new WatchAccess(call, this.#stream, () => this.#endForLostAccess());
    shared.guard.add(this.#access);
    this.#stream.owner = connectionKey(call.peer);
    this.#stream.onScanned = (rows) => context.clients.countScanned(call, rows);
    const listed = context.clients.watchStreams.add({ caller: call, stream: this.#stream });
    const gatherMs = parseWatchBatchDelayMs(call.metadata);
    if (gatherMs > 0 && shared.gathering < batchingWatchStreamsMax) {
      const gathered = new WatchEventBatcher({
        clock: context.member.clock,
        gatherMs,
        send: (delivery) => this.#writeTimed(delivery),
      });
      this.#batcher = gathered;
      shared.gathering++;
      scope.onStreamEnd(() => {
        shared.gathering--;
        gathered.flush();
      });
    }
    scope.onRequest = (request) => this.#request(request);
    // No onHalfClose: watchers continue after the client has closed its sending side.
    call.onDrain = () => this.#drained();
    scope.onStreamEnd(() => {
      this.#progressTimer?.cancel();
      this.#countCompacted(-this.#compacted);
      context.clients.watchStreams.delete(listed);
      shared.guard.delete(this.#access);
      this.#stream.close();
    });
  }

  #request(guarded: GuardedStreamRequest<WatchRequest>): void {
    const { clock } = this.#context.member;
    const start = clock.mono();
    this.#batcher?.flush();
    this.#serve(guarded);
    const ms = clock.mono() - start;
    this.#context.watchTimes.control.observe(ms / 1000);
    if (this.#shared.pacer.spend(ms, this.#resumeRequests)) return;
    this.#isPaced = true;
    this.#scope.call.pause();
  }

  readonly #resumeRequests = (): void => {
    this.#isPaced = false;
    if (!this.#full) this.#scope.call.resume();
  };

  #serve(guarded: GuardedStreamRequest<WatchRequest>): void {
    if (guarded.shape(({ createRequest: r }) => r !== undefined && r.startRevision < 0))
      return this.#refuse(errors.compacted.message);
    const request = guarded.open((denied) => this.#refuse(formatGrpcStatus(denied)));
    if (request === undefined) return;
    if (request.createRequest !== undefined) this.#create(request.createRequest);
    else if (request.cancelRequest !== undefined) this.#cancel(request.cancelRequest);
    else if (request.progressRequest !== undefined)
      this.#stream.hub.requestStreamProgress(this.#stream, this.#progress);
  }

  #create(request: WatchCreateRequest): void {
    const { member } = this.#context;
    this.#shared.guard.identify(this.#access);
    // Interpret the range exactly as the permission check did.
    const { key, end } = toWatchKeyRange(request.key, request.rangeEnd);
    if (end !== undefined && end.length > 0 && compareBytes(key, end) >= 0)
      return this.#refuse('mvcc: watcher range is empty');

    if (this.#hasTooMany) return this.#refuse(tooManyWatchersReason);
    const wanted = exactWatchId(request);
    let hubId: number;
    if (typeof wanted === 'number' && wanted >= 0) hubId = wanted;
    else {
      const big = BigInt(wanted);
      if (this.#aliases?.has(big) === true) return this.#refuse(duplicateIdReason);
      hubId = this.#nextAlias--;
    }
    const { span } = this.#scope.call;
    if (span !== undefined) beginWatchSpan(span, request);
    const watcher = this.#stream.watch(
      {
        key,
        end,
        startRev: request.startRevision,
        filterPut: request.filters.includes(filterNoPut),
        filterDelete: request.filters.includes(filterNoDelete),
        prevKv: request.prevKv,
      },
      hubId,
    );
    if (watcher === undefined) return this.#refuse(duplicateIdReason);
    let wireId: WireWatchId | undefined;
    if (hubId < 0) {
      wireId = wanted;
      (this.#aliases ??= new Map()).set(BigInt(wanted), hubId);
    }
    if (request.progressNotify || request.fragment || wireId !== undefined)
      this.#watcherExtras.set(watcher.id, {
        progressNotify: request.progressNotify,
        idle: true,
        fragment: request.fragment,
        wireId,
      });
    if (request.progressNotify) this.#startProgressTimer();
    this.#send(
      encodeWatchControlMessage(this.#context.header(member.kv.currentRev), wireId ?? watcher.id, { created: true }),
    );
  }

  /** Watchers cancelled by a compaction count too, since their ids take memory until the client cancels them. */
  get #hasTooMany(): boolean {
    const { limits, member } = this.#context;
    return (
      this.#stream.size + this.#compacted >= limits.watchersPerStreamMax ||
      member.kv.watchers.watcherCount + this.#shared.compacted >= limits.watchersMax
    );
  }

  #countCompacted(more: number): void {
    this.#compacted += more;
    this.#shared.compacted += more;
  }

  #refuse(reason: string): void {
    const header = this.#context.header(this.#context.member.kv.currentRev);
    this.#send(
      encodeWatchControlMessage(header, invalidWatchId, { created: true, canceled: true, cancelReason: reason }),
    );
  }

  #cancel(request: WatchCancelRequest): void {
    const wireId = exactWatchId(request);
    const aliased = this.#aliases?.get(BigInt(wireId));
    // Never pass a client's negative ID to `WatchHub` directly: there, negative IDs are aliases for other watch IDs.
    const hubId = aliased ?? (typeof wireId === 'number' && wireId >= 0 ? wireId : undefined);
    if (hubId === undefined) return;
    if (this.#stream.compacted.has(hubId)) this.#countCompacted(-1);
    if (!this.#stream.cancel(hubId)) return;
    this.#watcherExtras.delete(hubId);
    this.#aliases?.delete(BigInt(wireId));
    this.#send(
      encodeWatchControlMessage(this.#context.header(this.#context.member.kv.currentRev), wireId, { canceled: true }),
    );
  }

  /** Answers a progress request, possibly in a later turn than the request. */
  readonly #progress = (rev: number): void => {
    this.#batcher?.flush();
    this.#send(encodeWatchControlMessage(this.#context.header(rev), invalidWatchId, {}));
  };

  #startProgressTimer(): void {
    if (this.#progressTimer !== undefined) return;
    const { clock, config, random } = this.#context.member;
    const interval = config.watchProgressNotifyMs * (1 + random.float() * progressJitter);
    this.#progressTimer = clock.every(interval, () => {
      for (const [id, special] of this.#watcherExtras) {
        if (!special.progressNotify) continue;
        if (special.idle) this.#stream.requestProgress(id);
        special.idle = true;
      }
    });
  }

  /**
   * Ends the stream, so that the client resumes the watches that it still may have. One without events would resume at
   * its start, so if that is compacted, it first gets a progress notification.
   */
  #endForLostAccess(): void {
    const { compactRev } = this.#context.member.kv;
    this.#batcher?.flush();
    for (const watcher of this.#stream.watchers.values()) {
      if ((watcher.startRev || watcher.createdRev) >= compactRev) continue;
      const rev = this.#stream.deliveredRev(watcher);
      if (rev > 0 && rev + 1 >= compactRev) this.#write({ watcher, events: [], rev, compactRev: 0 });
    }
    this.#scope.fail(noConnectionStatus);
  }

  #deliver(d: WatchDelivery): boolean {
    if (this.#scope.over) return true;
    if (this.#full || !this.#shared.guard.admits(this.#access, d.watcher)) return false;
    if (this.#batcher?.take(d) !== true) this.#writeTimed(d);
    return true;
  }

  #writeTimed(d: WatchDelivery): void {
    const { clock } = this.#context.member;
    const start = clock.mono();
    this.#write(d);
    // A large batch of events is encoded asynchronously, and its duration is recorded when that finishes.
    if (d.events.length >= largeDeliveryEventsMin) return;
    const ms = clock.mono() - start;
    const { watchTimes } = this.#context;
    if (d.events.length > 0) watchTimes.delivered(d.events.length, ms);
    else if (d.compactRev === 0) watchTimes.progress.observe(ms / 1000);
    else watchTimes.control.observe(ms / 1000);
  }

  #write(d: WatchDelivery): void {
    const { id } = d.watcher;
    const special = this.#watcherExtras.size === 0 ? undefined : this.#watcherExtras.get(id);
    const wireId = special?.wireId ?? id;
    if (d.compactRev !== 0) {
      // Keep the watch ID's entry in `#aliases`, since the ID is in use until the client cancels it.
      this.#watcherExtras.delete(id);
      this.#countCompacted(1);
      // As in etcd, this header has no revision.
      this.#send(
        encodeWatchControlMessage(this.#context.header(0), wireId, { canceled: true, compactRevision: d.compactRev }),
      );
    } else if (d.events.length === 0) this.#send(encodeWatchControlMessage(this.#context.header(d.rev), wireId, {}));
    else {
      if (special !== undefined) special.idle = false;
      const fragmentBytes =
        special?.fragment === true ? this.#context.member.config.maxRequestBytes + requestOverheadBytes : 0;
      const header = this.#context.header(d.rev);
      if (d.events.length >= largeDeliveryEventsMin) return this.#writeLong(header, wireId, d.events, fragmentBytes);
      for (const parts of this.#shared.encoder.messages(header, wireId, d.events, fragmentBytes)) this.#send(parts);
    }
  }

  /** Encodes and sends a large batch of events over several event-loop turns. All other messages wait meanwhile. */
  #writeLong(header: Uint8Array, wireId: WireWatchId, events: readonly WatchEvent[], fragmentBytes: number): void {
    const { clock } = this.#context.member;
    const start = clock.mono();
    this.#behind = [];
    this.#shared.turns.run(
      this.#whileOpen(
        encodeLargeDelivery(header, wireId, events, fragmentBytes, (messages) => {
          const behind = this.#behind ?? [];
          this.#behind = undefined;
          if (this.#scope.over) return;
          const paused = this.#full;
          this.#full = false;
          for (const parts of messages) this.#send(parts);
          for (const parts of behind) this.#send(parts);
          this.#context.watchTimes.delivered(events.length, clock.mono() - start);
          if (paused && !this.#full) this.#drained();
        }),
      ),
    );
    if (this.#behind !== undefined) this.#fill();
  }

  *#whileOpen(work: CooperativeTask): CooperativeTask {
    while (!this.#scope.over && work.next().done !== true) yield;
  }

  #send(parts: readonly Uint8Array[]): void {
    if (this.#behind !== undefined) this.#behind.push(parts);
    else if (areFailpointsEnabled()) {
      this.#held.push(parts);
      if (this.#held.length === 1) this.#sendHeld();
    } else this.#sendNow(parts);
  }

  /** Returns false when the call's buffer is full. */
  #sendNow(parts: readonly Uint8Array[]): boolean {
    const canSendMore = this.#scope.call.sendEncoded(parts);
    if (!canSendMore) this.#fill();
    return canSendMore;
  }

  #fill(): void {
    if (this.#full) return;
    this.#full = true;
    // Stop reading requests, so that their responses do not pile up.
    this.#scope.call.pause();
  }

  #drained(): void {
    if (this.#held.length > 0 || this.#behind !== undefined) return;
    this.#full = false;
    this.#stream.resume();
    if (!this.#full && !this.#isPaced) this.#scope.call.resume();
  }

  /**
   * Sends the messages that a test failpoint held back. The failpoint delays only this stream, like a client that does
   * not read.
   */
  #sendHeld(): void {
    let inTurn = true;
    failpointWithCallback('beforeSendWatchResponse', () => {
      if (this.#scope.over) return;
      const parts = this.#held.shift();
      const canSendMore = parts === undefined || this.#sendNow(parts);
      if (this.#held.length > 0) this.#sendHeld();
      else if (!inTurn && canSendMore) this.#drained();
    });
    inTurn = false;
    if (this.#held.length > 0) this.#fill();
  }
}

const tooManyWatchersReason = 'etcdserver: too many watchers';
const duplicateIdReason = 'mvcc: duplicate watch ID provided on the WatchStream';

/**
 * The exact watch ID of a request. The codec decodes it as a JavaScript number, which cannot hold all 64-bit values, so
 * IDs beyond 2^53 are decoded again.
 */
function exactWatchId(request: WatchCreateRequest | WatchCancelRequest): WireWatchId {
  return exactIds.get(request) ?? request.watchId;
}
const exactIds = new WeakMap<object, bigint>();

const exactWatchRequest: ProtoCodec<WatchRequest> = createProtoCodec<WatchRequest>({
  ...WatchRequest,
  read(r, end) {
    const start = r.pos;
    const message = WatchRequest.read(r, end);
    const inner = message.createRequest ?? message.cancelRequest;
    if (inner !== undefined && !Number.isSafeInteger(Math.abs(inner.watchId) + 1)) {
      const id = findWatchId(r.buf.subarray(start, end), message.createRequest === undefined);
      if (id !== undefined) exactIds.set(inner, id);
    }
    return message;
  },
});

/**
 * Extracts the 64-bit `watch_id` from an encoded WatchRequest. It is field 7 of `create_request` (field 1), or field 1
 * of `cancel_request` (field 2). If a field is repeated, the last value counts. The body needs no validation, since it
 * has already been decoded once.
 */
function findWatchId(body: Uint8Array, isCancel: boolean): bigint | undefined {
  const r = new ProtoReader(body);
  const outer = isCancel ? 0x12 : 0x0a;
  const wanted = isCancel ? 0x08 : 0x38;
  let found: bigint | undefined;
  while (r.pos < body.length) {
    const tag = r.varint32();
    if (tag !== outer) {
      r.skip(tag);
      continue;
    }
    const end = r.messageEnd();
    while (r.pos < end) {
      const field = r.varint32();
      if (field === wanted) found = r.bigInt64();
      else r.skip(field);
    }
  }
  return found;
}

const exactWatch: MethodDef<WatchRequest, WatchResponse> = { ...Watch.watch, request: exactWatchRequest };
