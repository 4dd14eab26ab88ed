/**
 * Shares watches on the members among the watchers of many clients.
 *
 * A group contains the watchers of one identity on one range. It usually has one broadcast: a watch on a member that
 * has delivered everything before `nextRevision`. A watcher that starts there or later joins it. A watcher that wants
 * older events gets its own broadcast, which catches up; when two broadcasts reach the same revision, they are merged.
 * While there are several, progress notifications are requested, which show how far a broadcast without events has
 * advanced.
 *
 *   watchers from now on      ─┐
 *   watcher from revision 90  ─┴▶ broadcast at 120 ─┐
 *   watcher from revision 3   ──▶ broadcast at 57  ─┴▶ streams to the members (`watch-streams.ts`)
 */
import type { ResponseHeader } from '../../api/gen/etcdserverpb.ts';
import type { Event } from '../../api/gen/mvccpb.ts';
import { Code, errors, noConnectionStatus, RpcError, type Status } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { parseWatchCancelReason } from '../../client/errors.ts';
import { isStaleTokenCancelReason, type WatchClient } from '../../client/watch.ts';
import type { WatchBatch, Watcher } from '../../client/watcher.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { responseRevision } from '../../client/revision.ts';
import { EncodedEventBatch, encodeWatchHeader } from './event-batch.ts';
import type { CallerIdentity } from './identity.ts';
import type { ProxyMetrics } from './metrics.ts';
import { type SideStreamPlace, UpstreamWatchStreams } from './watch-streams.ts';

/**
 * How long several upstream watches (broadcasts) on one range stay separate before progress notifications are requested
 * to merge them, ms. The time doubles with each request, up to the maximum.
 */
const mergeMs = 250;
const mergeMsMax = 8000;
/** How many revisions of another's history a watcher may have to wait for, in a shared broadcast or stream. */
const unwantedRevisionsMax = 100;

/** One watcher of one client, which receives the events of a group. */
export interface WatchReceiver {
  /** Events before this revision were already delivered or are not wanted. */
  nextRevision: number;
  /** Delivers a batch of events, and advances `nextRevision`. */
  events(batch: EncodedEventBatch): void;
  /** Delivers a progress notification. `header` is the encoded header field of the response. */
  progress(header: Uint8Array, revision: number): void;
  /** Called when the member has cancelled the upstream watch. The receiver gets no further calls. */
  canceled(header: Uint8Array, compactRevision: number, reason: string): void;
  /** Called when the watch cannot continue. If the client can resume it, the receiver is still attached. */
  failed(status: Status, isResumable?: boolean): void;
}

/** The upstream watches that are shared by all clients with the same credentials. */
export class ProxyWatchHub {
  readonly identity: CallerIdentity;
  readonly clock: Clock;
  readonly metrics: ProxyMetrics;
  readonly streams: UpstreamWatchStreams;
  /** The latest known revision of the store. The header of a watch that is behind may have an earlier one. */
  storeRevision = 0;
  /** Called with all events before the clients get them. */
  readonly onEvents: (events: readonly Event[], group: ProxyWatchGroup) => void;
  /** Called when a progress notification was delivered to all upstream watches (broadcasts). */
  onProgress: ((revision: number, header: ResponseHeader | undefined) => void) | undefined;
  readonly #groups = new Map<string, ProxyWatchGroup>();
  readonly #onIdle: () => void;
  #users = 0;

  constructor(options: {
    readonly identity: CallerIdentity;
    readonly layer: CallLayer;
    readonly clock: Clock;
    readonly metrics: ProxyMetrics;
    readonly onEvents: (events: readonly Event[], group: ProxyWatchGroup) => void;
    readonly onIdle: () => void;
  }) {
    this.identity = options.identity;
    this.clock = options.clock;
    this.metrics = options.metrics;
    this.streams = new UpstreamWatchStreams(
      options.layer,
      { metadata: options.identity.metadata },
      options.clock,
      (response) => this.onProgress?.(responseRevision(response), response.header),
    );
    this.onEvents = options.onEvents;
    this.#onIdle = options.onIdle;
  }

  group(key: Uint8Array, end: Uint8Array, prevKv: boolean): ProxyWatchGroup {
    const id = `${prevKv ? 'p' : ''}${key.length}:${Buffer.from(key).toString('latin1')}${Buffer.from(end).toString('latin1')}`;
    let group = this.#groups.get(id);
    if (group === undefined) {
      group = new ProxyWatchGroup(this, key, end, prevKv, () => this.#groups.delete(id));
      this.#groups.set(id, group);
    }
    return group;
  }

  /** Registers a client stream as a user of this hub. The hub stays open until all users have called `leave`. */
  enter(): void {
    this.#users++;
  }

  leave(): void {
    if (--this.#users > 0) return;
    this.streams.close();
    this.#onIdle();
  }
}

export class ProxyWatchGroup {
  readonly hub: ProxyWatchHub;
  readonly key: Uint8Array;
  readonly end: Uint8Array;
  readonly prevKv: boolean;
  readonly #onEmpty: () => void;
  /** The upstream watches of this group, oldest first. */
  #broadcasts: WatchBroadcast[] = [];
  #merging: Timer | undefined;
  #pauseMs = mergeMs;

  constructor(hub: ProxyWatchHub, key: Uint8Array, end: Uint8Array, prevKv: boolean, onEmpty: () => void) {
    this.hub = hub;
    this.key = key;
    this.end = end;
    this.prevKv = prevKv;
    this.#onEmpty = onEmpty;
  }

  /**
   * Attaches a client's watcher to a suitable upstream watch, or opens a new one for it.
   * @param fromNow  true if the watcher wants only new events. Its `nextRevision` is then only a lower bound, so it may
   * join the most advanced upstream watch
   * @param storeRevision  the latest known revision of a member
   */
  add(receiver: WatchReceiver, fromNow: boolean, storeRevision: number): WatchBroadcast {
    let best: WatchBroadcast | undefined;
    for (const b of this.#broadcasts) {
      if (
        fromNow
          ? !b.acceptsCurrentWatcher(receiver.nextRevision)
          : !b.acceptsWatcherFrom(receiver.nextRevision, storeRevision)
      )
        continue;
      if (best === undefined || b.nextRevision > best.nextRevision) best = b;
    }
    if (best === undefined) {
      best = new WatchBroadcast(this, receiver.nextRevision, storeRevision);
      this.#broadcasts.push(best);
      if (this.#broadcasts.length > 1) this.#mergeSoon();
    } else if (fromNow) receiver.nextRevision = Math.max(receiver.nextRevision, best.nextRevision);
    best.add(receiver);
    return best;
  }

  // ---- called by the upstream watches (`WatchBroadcast`)

  /**
   * Called when an upstream watch (broadcast) has advanced. Merges it with another one that is at the same revision, if
   * any.
   */
  advanced(moved: WatchBroadcast): void {
    if (this.#broadcasts.length < 2) return;
    const into = this.#broadcasts.find((b) => b !== moved && b.nextRevision === moved.nextRevision);
    if (into === undefined) return;
    const [older, newer] =
      this.#broadcasts.indexOf(into) < this.#broadcasts.indexOf(moved) ? [into, moved] : [moved, into];
    const [stays, goes] = older.isOnSideStream ? [newer, older] : [older, newer];
    goes.moveTo(stays);
  }

  remove(broadcast: WatchBroadcast): void {
    this.#broadcasts = this.#broadcasts.filter((b) => b !== broadcast);
    if (this.#broadcasts.length < 2) {
      this.#merging?.cancel();
      this.#merging = undefined;
      this.#pauseMs = mergeMs;
    }
    if (this.#broadcasts.length === 0) this.#onEmpty();
  }

  #mergeSoon(): void {
    this.#merging ??= this.hub.clock.after(this.#pauseMs, () => {
      this.#merging = undefined;
      if (this.#broadcasts.length < 2) return;
      this.#pauseMs = Math.min(this.#pauseMs * 2, mergeMsMax);
      this.hub.streams.requestProgress();
      this.#mergeSoon();
    });
  }
}

/** One watch on a member, and the watchers that it serves. */
export class WatchBroadcast {
  readonly group: ProxyWatchGroup;
  /** All events before this revision have been delivered to the receivers. */
  nextRevision: number;
  /**
   * The position of this watch relative to the store's revision. `past`: it may still be catching up. `future`: it
   * begins at a revision that the store has not reached.
   */
  #position: 'past' | 'present' | 'future';
  /**
   * The watch on the main stream, and the one on a side stream. Both run until the first has delivered something, so
   * that a compaction during the move ends nothing. The receivers drop repeated events.
   */
  #main: Watcher | undefined;
  #side: { readonly watcher: Watcher; readonly place: SideStreamPlace } | undefined;
  readonly #receivers = new Set<WatchReceiver>();
  #isClosed = false;

  constructor(group: ProxyWatchGroup, startRevision: number, storeRevision: number) {
    this.group = group;
    this.nextRevision = startRevision;
    this.#position = startRevision <= storeRevision ? 'past' : startRevision > storeRevision + 1 ? 'future' : 'present';
    // A member answers no progress request while any watch of the stream starts in the future. The receivers drop the
    // events before their start.
    const from = Math.min(startRevision, storeRevision + 1);
    const { streams } = group.hub;
    if (Math.max(storeRevision, group.hub.storeRevision) - from <= unwantedRevisionsMax)
      this.#main = this.#watch(streams.main, from);
    else {
      const place = streams.takeSide();
      this.#side = { watcher: this.#watch(place.client, from), place };
    }
  }

  /** A revision of the store up to which all events were delivered, if one is known. */
  get confirmedRevision(): number | undefined {
    return this.#position === 'present' ? this.nextRevision - 1 : undefined;
  }

  get isOnSideStream(): boolean {
    return this.#side !== undefined;
  }

  /**
   * Whether a watcher that wants only new events can join this upstream watch. If the watch is far behind, the watcher
   * would have to wait; if it begins in the future, the watcher would miss events.
   */
  acceptsCurrentWatcher(revision: number): boolean {
    return this.#position === 'present' || (this.#position === 'past' && this.nextRevision >= revision);
  }

  /** Whether a watcher with a start revision can join, without missing events or waiting for another's history. */
  acceptsWatcherFrom(revision: number, storeRevision: number): boolean {
    const unwanted = revision - this.nextRevision;
    return (
      unwanted >= 0 && (this.#position !== 'past' || unwanted <= (revision > storeRevision ? 0 : unwantedRevisionsMax))
    );
  }

  add(receiver: WatchReceiver): void {
    this.#receivers.add(receiver);
    receiverBroadcast.set(receiver, this);
    if (this.#receivers.size > 1) this.group.hub.metrics.watchersCoalescing.add(1);
  }

  remove(receiver: WatchReceiver): void {
    if (!this.#receivers.delete(receiver)) return;
    receiverBroadcast.delete(receiver);
    if (this.#receivers.size > 0) this.group.hub.metrics.watchersCoalescing.add(-1);
    else this.#stop();
  }

  moveTo(other: WatchBroadcast): void {
    if (this.#receivers.size > 1) this.group.hub.metrics.watchersCoalescing.add(1 - this.#receivers.size);
    for (const r of this.#receivers) other.add(r);
    this.#stop();
  }

  #stop(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#main?.cancel();
    this.#leaveSideStream();
    this.group.remove(this);
  }

  #watch(client: WatchClient, startRevision: number): Watcher {
    const { key, end, prevKv } = this.group;
    const watcher = client.watch(
      { key, rangeEnd: end, startRevision, prevKv, progressNotify: true },
      { overlap: true },
    );
    watcher.onBatch = (batch) => {
      this.#deliver(batch);
      if (this.#side !== undefined) this.#moveToMainStream(watcher, batch);
    };
    watcher.onEnd = (error) => {
      if (watcher === this.#main && this.#side !== undefined) this.#main = undefined;
      else this.#onWatchEnd(watcher, error);
    };
    return watcher;
  }

  /** Takes the next step of the move, after `watcher` has delivered a batch. */
  #moveToMainStream(watcher: Watcher, batch: WatchBatch): void {
    const behind = this.group.hub.storeRevision + 1 - watcher.nextRevision;
    if (watcher === this.#main) {
      if (batch.events.length > 0 || behind <= 0) this.#leaveSideStream();
    } else if (behind <= unwantedRevisionsMax)
      this.#main ??= this.#watch(this.group.hub.streams.main, watcher.nextRevision);
  }

  #leaveSideStream(): void {
    if (this.#side === undefined) return;
    const { watcher, place } = this.#side;
    this.#side = undefined;
    watcher.onEnd = undefined;
    watcher.cancel();
    place.release();
  }

  #deliver(batch: WatchBatch): void {
    if (this.#isClosed) return;
    const { hub } = this.group;
    if (batch.events.length > 0) {
      hub.storeRevision = Math.max(hub.storeRevision, responseRevision(batch.raw));
      hub.onEvents(batch.events, this.group);
      const encoded = new EncodedEventBatch(batch.events, batch.raw.header);
      if (this.#position === 'future' && encoded.lastRevision + 1 >= this.nextRevision) this.#position = 'present';
      this.nextRevision = Math.max(this.nextRevision, encoded.lastRevision + 1);
      hub.metrics.eventsCoalescing.inc(this.#receivers.size - 1);
      // Copy the list, since a receiver may leave while it is served.
      for (const r of [...this.#receivers]) r.events(encoded);
    } else {
      hub.storeRevision = responseRevision(batch.raw);
      // A progress notification shows that this watch has caught up only if `batch.revision` equals the member's
      // revision in the response header. If the notification does not apply to this watch, `batch.revision` is lower.
      const hasCaughtUp = batch.revision === responseRevision(batch.raw);
      if (hasCaughtUp && (this.#position === 'past' || batch.revision + 1 >= this.nextRevision))
        this.#position = 'present';
      this.nextRevision = Math.max(this.nextRevision, batch.revision + 1);
      if (batch.raw.watchId !== -1) {
        const header = encodeWatchHeader(batch.raw.header);
        for (const r of [...this.#receivers]) r.progress(header, batch.revision);
      }
    }
    if (!this.#isClosed) this.group.advanced(this);
  }

  /** Ends the clients' streams while their positions are known, and then removes the watches that they have parked. */
  #sendClientsAway(watcher: Watcher, status: Status): void {
    // The watcher also knows of the progress notifications that it requested by itself.
    this.nextRevision = Math.max(this.nextRevision, watcher.nextRevision);
    for (const r of [...this.#receivers]) r.failed(status, true);
    for (const r of [...this.#receivers]) this.remove(r);
  }

  #onWatchEnd(watcher: Watcher, error: Error | undefined): void {
    if (this.#isClosed) return;
    const by = watcher.canceledBy;
    const reason = by?.cancelReason ?? (error instanceof RpcError ? error.status.message : '');
    if (isStaleTokenCancelReason(reason)) return this.#sendClientsAway(watcher, tokenExpiredStatus);
    // As at a member, the whole stream ends: some clients report a refused watch, but not a cancelled one.
    if (by !== undefined && parseWatchCancelReason(reason) === 'permissionDenied')
      return this.#sendClientsAway(watcher, noConnectionStatus);
    this.#stop();
    const receivers = [...this.#receivers];
    this.#receivers.clear();
    if (receivers.length > 1) this.group.hub.metrics.watchersCoalescing.add(1 - receivers.length);
    for (const r of receivers) receiverBroadcast.delete(r);
    const header = encodeWatchHeader(by?.header);
    const { hub, key, end, prevKv } = this.group;
    const compactRevision = by?.compactRevision ?? 0;
    for (const r of receivers) {
      // Only another watcher needed the compacted revisions.
      if (compactRevision > watcher.nextRevision && r.nextRevision >= compactRevision)
        hub.group(key, end, prevKv).add(r, false, Math.max(compactRevision, watcher.seen.revision));
      else if (by !== undefined) r.canceled(header, by.compactRevision, by.cancelReason);
      else if (error instanceof RpcError) r.failed(error.status);
      else r.canceled(header, 0, error?.message ?? '');
    }
  }
}

/**
 * The status for a token that has expired when the proxy reconnects to a member. Only the client can log in again. This
 * status makes it reopen its stream with a new token and resume after the last event, whereas a cancelled watch would
 * end permanently.
 */
const tokenExpiredStatus: Status = Object.freeze({ code: Code.Unavailable, message: errors.invalidAuthToken.message });

/** The upstream watch (broadcast) that serves each receiver. It changes when two watches are merged. */
const receiverBroadcast = new WeakMap<WatchReceiver, WatchBroadcast>();

export function broadcastForReceiver(receiver: WatchReceiver): WatchBroadcast | undefined {
  return receiverBroadcast.get(receiver);
}
