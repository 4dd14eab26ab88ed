/**
 * Counts the output that waits on the streams of one connection, and decides whether new calls must wait for it.
 *
 * A stream is blocked while its own window is closed: its client is not reading it, but may wait for other streams
 * (RFC 9113 §5.2). So it is not counted, if its whole response fits within `connectionBlockedBytesMax` and
 * `blockedBytesMax`. Otherwise it counts like any other stream, which bounds the memory of a client that reads nothing.
 * It also counts while the connection's window (the parameter `sendWindow`) is closed, since it then waits for that too.
 */
import { invariant } from '../../base/invariant.ts';
import type { WireLimits } from '../server/limits.ts';

export interface BacklogStream {
  readonly sendWindow: number;
  readonly queuedBytes: number;
  /**
   * The rest of a message that is read from the store while it is sent, since a compaction may load all of it at once.
   * Infinity if the size of the response is unknown.
   */
  readonly promisedBytes: number;
  /** Belongs to `SendBacklog`: the stream's sizes, while it is blocked within the limits. */
  blocked: { readonly queuedBytes: number; readonly promisedBytes: number } | undefined;
}

/** The sums over all connections of a server. */
export interface BacklogTotals {
  queuedBytes: number;
  blockedBytes: number;
}

export class SendBacklog {
  readonly #limits: WireLimits;
  readonly #totals: BacklogTotals;
  /** Queued output, without that of blocked streams. */
  #queuedBytes = 0;
  /** The sums over the blocked streams. */
  readonly #blocked = { queuedBytes: 0, promisedBytes: 0, reads: 0 };

  constructor(limits: WireLimits, totals: BacklogTotals) {
    this.#limits = limits;
    this.#totals = totals;
  }

  /** The number of blocked streams whose response is still being read from the store. */
  countBlockedReads(sendWindow: number): number {
    return sendWindow > 0 ? this.#blocked.reads : 0;
  }

  isCongested(sendWindow: number): boolean {
    const limits = this.#limits;
    const isServerFull = this.#totals.queuedBytes > limits.queuedHighWaterBytes;
    return this.#count(sendWindow) > (isServerFull ? limits.streamHighWaterBytes : limits.connectionHighWaterBytes);
  }

  /** Whether calls that were deferred may begin. */
  isRelieved(sendWindow: number): boolean {
    return this.#count(sendWindow) * 2 <= this.#limits.connectionHighWaterBytes;
  }

  #count(sendWindow: number): number {
    return sendWindow > 0 ? this.#queuedBytes : this.#queuedBytes + this.#blocked.queuedBytes;
  }

  /** Must be called after a stream's window has changed, or its queue has grown by `bytes`, which may be negative. */
  update(stream: BacklogStream, bytes = 0): void {
    this.#unblock(stream);
    this.#addQueued(bytes);
    if (stream.sendWindow > 0 || stream.queuedBytes === 0) return;
    const { queuedBytes, promisedBytes } = stream;
    const { connectionBlockedBytesMax, blockedBytesMax } = this.#limits;
    const ownBytes = this.#blocked.queuedBytes + this.#blocked.promisedBytes;
    const space = Math.min(connectionBlockedBytesMax - ownBytes, blockedBytesMax - this.#totals.blockedBytes);
    if (queuedBytes + promisedBytes > space) return;
    stream.blocked = { queuedBytes, promisedBytes };
    this.#addBlocked(stream.blocked, 1);
  }

  /** Must be called when a stream is closed, before its queue is emptied. */
  remove(stream: BacklogStream): void {
    this.#unblock(stream);
    this.#addQueued(-stream.queuedBytes);
  }

  #unblock(stream: BacklogStream): void {
    if (stream.blocked === undefined) return;
    this.#addBlocked(stream.blocked, -1);
    stream.blocked = undefined;
  }

  #addBlocked({ queuedBytes, promisedBytes }: NonNullable<BacklogStream['blocked']>, sign: 1 | -1): void {
    this.#addQueued(-sign * queuedBytes);
    this.#blocked.queuedBytes += sign * queuedBytes;
    this.#blocked.promisedBytes += sign * promisedBytes;
    this.#totals.blockedBytes += sign * (queuedBytes + promisedBytes);
    if (promisedBytes > 0) this.#blocked.reads += sign;
    invariant(this.#totals.blockedBytes >= 0, 'connections release only the blocked bytes that they have counted');
  }

  #addQueued(bytes: number): void {
    this.#queuedBytes += bytes;
    this.#totals.queuedBytes += bytes;
    invariant(this.#queuedBytes >= 0, 'a connection releases only the queued bytes that it has counted');
  }
}
