/** One watcher of one client: filters the events of a shared watch, and sends each wanted one exactly once. */
import type { WatchCreateRequest } from '../../api/gen/etcdserverpb.ts';
import type { Status } from '../../api/status.ts';
import { bytesToLatin1 } from '../../base/bytes.ts';
import { InvariantError } from '../../base/invariant.ts';
import { encodeWatchControlMessage, encodeWatchIdField, type WireWatchId } from '../services/watch-encoder.ts';
import type { EncodedEventBatch } from './event-batch.ts';
import type { ParkableWatcher, ParkedWatches } from './parked-watches.ts';
import { broadcastForReceiver, type ProxyWatchHub } from './watch-group.ts';

/**
 * Messages for clients that accept fragments are split at this size: etcd's default request limit
 * plus overhead.
 */
const fragmentBytes = 1_572_864 + 524_288;
const filterNoPut = 0;
const filterNoDelete = 1;
const fragmentField = Uint8Array.of(0x38, 1);

/** What a watcher needs from its client's stream. */
export interface WatcherStream {
  readonly host: string;
  readonly isLagging: boolean;
  readonly parked: ParkedWatches;
  send(parts: readonly Uint8Array[]): void;
  forget(id: WireWatchId): void;
  sendAway(status: Status): void;
  fail(status: Status): void;
}

export class ProxyWatcher implements ParkableWatcher {
  nextRevision: number;
  resumeRevision = 0;
  /** The revision in the latest header that its client got. A lagging member's progress must not undercut it. */
  headerRevision = 0;
  readonly wantsProgress: boolean;
  /** The store's revision when the watcher was created. Events up to it are history. */
  readonly #createdRevision: number;
  readonly #session: WatcherStream;
  readonly #hub: ProxyWatchHub;
  readonly #id: WireWatchId;
  readonly #idField: Uint8Array;
  readonly #key: Uint8Array;
  readonly #end: Uint8Array;
  readonly #prevKv: boolean;
  readonly #noPut: boolean;
  readonly #noDelete: boolean;
  readonly #fragment: boolean;

  constructor(
    session: WatcherStream,
    hub: ProxyWatchHub,
    id: WireWatchId,
    request: WatchCreateRequest,
    createdRevision: number,
  ) {
    this.#session = session;
    this.#hub = hub;
    this.#id = id;
    this.#idField = encodeWatchIdField(id);
    this.#key = request.key;
    this.#end = request.rangeEnd;
    this.#prevKv = request.prevKv;
    this.#noPut = request.filters.includes(filterNoPut);
    this.#noDelete = request.filters.includes(filterNoDelete);
    this.wantsProgress = request.progressNotify;
    this.#fragment = request.fragment;
    this.#createdRevision = createdRevision;
    this.nextRevision = request.startRevision || createdRevision + 1;
  }

  get parkingKey(): string {
    return JSON.stringify([
      this.#session.host,
      bytesToLatin1(this.#key),
      bytesToLatin1(this.#end),
      this.#noPut,
      this.#noDelete,
    ]);
  }

  /** @param storeRevision  the latest known revision of a member */
  join(fromNow: boolean, storeRevision: number): void {
    this.#hub.group(this.#key, this.#end, this.#prevKv).add(this, fromNow, storeRevision);
  }

  events(batch: EncodedEventBatch): void {
    if (batch.lastRevision < this.nextRevision) return;
    const from = this.nextRevision;
    this.nextRevision = batch.lastRevision + 1;
    if (this.#session.isLagging) {
      const missed = this.findWanted(batch, from);
      if (missed === undefined) return;
      this.nextRevision = missed;
      return broadcastForReceiver(this)?.remove(this);
    }
    // The usual case, which runs for every watcher.
    if (batch.firstRevision === batch.lastRevision) return this.#sendWanted(batch, from);
    for (const part of batch.split(this.#createdRevision)) this.#sendWanted(part, from);
  }

  #sendWanted(batch: EncodedEventBatch, from: number): void {
    const wantsAll = !this.#noPut && !this.#noDelete && batch.firstRevision >= from;
    const last = wantsAll ? batch.lastRevision : batch.revisions.findLast((_, i) => this.#wants(batch, i, from));
    if (last === undefined) return;
    const first = wantsAll ? batch.firstRevision : (this.findWanted(batch, from) as number);
    if (first < this.resumeRevision)
      throw new InvariantError('the revisions delivered to a watcher increase', { first, next: this.resumeRevision });
    this.resumeRevision = last + 1;
    this.headerRevision = Math.max(this.headerRevision, batch.lastRevision);
    const header = batch.encodeHeader(this.#createdRevision);
    if (wantsAll && (!this.#fragment || batch.whole.length < fragmentBytes))
      return this.#session.send([header, this.#idField, batch.whole]);
    const wanted = batch.encoded.filter((_, i) => this.#wants(batch, i, from));
    this.#sendEvents(header, wanted);
  }

  findWanted(batch: EncodedEventBatch, fromRevision: number): number | undefined {
    return batch.revisions.find((_, i) => this.#wants(batch, i, fromRevision));
  }

  #wants(batch: EncodedEventBatch, index: number, fromRevision: number): boolean {
    if ((batch.revisions[index] as number) < fromRevision) return false;
    return batch.events[index]?.type === 1 ? !this.#noDelete : !this.#noPut;
  }

  #sendEvents(header: Uint8Array, events: readonly Uint8Array[]): void {
    let parts: Uint8Array[] = [];
    let size = 0;
    for (const e of events) {
      if (this.#fragment && parts.length > 0 && size + e.length >= fragmentBytes) {
        this.#session.send([header, this.#idField, fragmentField, ...parts]);
        parts = [];
        size = 0;
      }
      parts.push(e);
      size += e.length;
    }
    this.#session.send([header, this.#idField, ...parts]);
  }

  progress(header: Uint8Array, revision: number): void {
    if (!this.wantsProgress || this.#session.isLagging || !this.acceptsProgress(revision)) return;
    this.headerRevision = revision;
    this.#session.send([header, this.#idField]);
  }

  /** A watcher that starts at a future revision gets no progress notifications yet. */
  acceptsProgress(revision: number): boolean {
    return revision >= this.nextRevision - 1 && revision >= this.headerRevision;
  }

  canceled(header: Uint8Array, compactRevision: number, reason: string): void {
    const position = compactRevision > this.nextRevision ? this.#session.parked.findPosition(this) : 0;
    if (position > 0 && position >= compactRevision) {
      this.nextRevision = position;
      return this.join(false, Math.max(compactRevision, position - 1));
    }
    this.#session.forget(this.#id);
    this.#session.send(
      encodeWatchControlMessage(header, this.#id, { canceled: true, compactRevision, cancelReason: reason }),
    );
  }

  failed(status: Status, isResumable = false): void {
    if (isResumable) this.#session.sendAway(status);
    else this.#session.fail(status);
  }
}
