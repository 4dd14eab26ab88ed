/**
 * A watch of all keys that ends with its connection. The client library's watches reconnect automatically, but a backup
 * must first check that the next member has the same revisions.
 */
import type { WatchRequest } from '../../api/gen/etcdserverpb.ts';
import { watchBatchDelayMetadataKey } from '../../api/metadata.ts';
import { Code, RpcError, type Status } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { BalancerEndpoint } from '../../client/failover/balancer.ts';
import {
  EtcdError,
  isStaleToken,
  etcdErrorName,
  parseWatchCancelReason,
  WatchCanceledError,
} from '../../client/errors.ts';
import { probeEndpointLiveness } from '../../client/failover/hang-detection.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { isStaleTokenCancelReason } from '../../client/watch.ts';
import { WatchFragmentAssembler } from '../../client/revision-assembler.ts';
import type { ClientStream } from '../../wire/channel.ts';
import { type RowWatchResponse, type WatchedRow, storedRowsWatchMethod } from './stored-rows.ts';

const allKeys = new Uint8Array(1);
/** How long a tsetcd member may batch changes before sending them, ms. */
const memberGatherMs = 250;
/** With `hasleader`, a member that knows no leader refuses the watch, since it would deliver nothing. */
const metadata = { hasleader: 'true', [watchBatchDelayMetadataKey]: String(memberGatherMs) };
/** How long a member may take to confirm the watch, ms. */
const confirmMs = 10_000;
/**
 * After this long without data, the member is probed for liveness, ms. A suspended or powered-off member does not close
 * its connections, and pings take 16 s to detect that. All changes made in the meantime would be missing from the
 * backup.
 */
const quietMs = 1000;
const silence: Status = { code: Code.Unavailable, message: 'the member is not responding' };

export interface AllKeysRowWatchOptions {
  readonly clock: Clock;
  readonly connection: CallLayer;
  /** Connection timeout, ms. */
  readonly dialMs: number;
  /** The first revision to deliver. */
  readonly from: number;
  /** Whether the member may split large messages into fragments. */
  readonly isDivided: boolean;
  /** Called with the rows of complete revisions, in order. If it throws, the watch ends. */
  take(rows: readonly WatchedRow[]): void;
}

export class AllKeysRowWatch {
  /**
   * Resolves after `end`, or when the connection is lost. Rejects if no member confirms the watch, or if a member
   * cancels it. If `end` or `fail` is called with an error, rejects with that error.
   */
  readonly ended: Promise<void>;
  /** Whether a member has confirmed the watch. */
  isConfirmed = false;
  /** Why the connection of a confirmed watch was lost. */
  loss: EtcdError | undefined;
  readonly #options: AllKeysRowWatchOptions;
  readonly #timer: Timer;
  #settle: (error: Error | undefined) => void = () => undefined;
  #stream: ClientStream<WatchRequest, RowWatchResponse> | undefined;
  #slot: BalancerEndpoint | undefined;
  #bytesBefore = 0;
  #hasEnded = false;
  #quiet: Timer | undefined;
  #hasNewToken = false;
  readonly #whole = new WatchFragmentAssembler<WatchedRow>(({ main }) => main);

  constructor(options: AllKeysRowWatchOptions) {
    this.#options = options;
    this.ended = new Promise((resolve, reject) => {
      this.#settle = (error) => (error === undefined ? resolve() : reject(error));
    });
    const late: Status = {
      code: Code.Unavailable,
      message: `no member confirmed the watch within ${confirmMs / 1000} s`,
    };
    this.#timer = options.clock.after(options.dialMs + confirmMs, () => this.#onConnectionLost(late));
    void this.#open();
  }

  /** The endpoint that was tried last. */
  get endpoint(): string {
    return this.#slot?.endpoint.text ?? this.#options.connection.endpoints.join(', ');
  }

  /** Bytes received on the watch's connection since the watch was opened, including those of incomplete messages. */
  get receivedBytes(): number {
    return Math.max(0, (this.#slot?.channel.bytesRead ?? 0) - this.#bytesBefore);
  }

  /**
   * Ends the watch.
   * @param error  makes `ended` reject
   */
  end(error?: Error): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer.cancel();
    this.#quiet?.cancel();
    this.#drop();
    this.#settle(error);
  }

  /**
   * Ends the watch because its member failed. The next watch uses another endpoint, if there is one.
   * @param hangs  the member is unresponsive although its connection is still open
   */
  fail(error?: Error, hangs = false): void {
    if (!this.#hasEnded && this.#slot !== undefined) this.#options.connection.streamFailed(this.#slot, hangs);
    this.end(error);
  }

  /** Ends the watch if its member hangs and another endpoint is available. */
  #failOverIfSilent(slot: BalancerEndpoint): void {
    this.#quiet?.cancel();
    if (this.#options.connection.endpoints.length < 2) return;
    let { bytesRead } = slot.channel;
    let isRequested = false;
    this.#quiet = this.#options.clock.every(quietMs, () => {
      const before = bytesRead;
      ({ bytesRead } = slot.channel);
      // `bytesRead` is undefined if the connection is gone. No probe is needed then, since the stream ends by itself.
      if (isRequested || bytesRead === undefined || bytesRead !== before) return;
      isRequested = true;
      void probeEndpointLiveness(slot).then((alive) => {
        isRequested = false;
        if (!alive && !this.#hasEnded && this.#slot === slot) this.#onConnectionLost(silence, true);
      });
    });
  }

  #drop(): void {
    const stream = this.#stream;
    this.#stream = undefined;
    if (stream === undefined) return;
    stream.onMessage = undefined;
    stream.onEnd = undefined;
    stream.cancel();
  }

  async #open(): Promise<void> {
    const { connection, from, isDivided } = this.#options;
    try {
      const { stream, slot, recordDenial } = await connection.stream(storedRowsWatchMethod, { metadata });
      if (this.#hasEnded) return stream.cancel();
      [this.#stream, this.#slot] = [stream, slot];
      this.#bytesBefore = slot.channel.bytesRead ?? 0;
      stream.onMessage = (message) => {
        const lacksLogin = message.created && recordDenial?.(parseWatchCancelReason(message.cancelReason)) === true;
        if (!lacksLogin || !this.#login()) this.#receive(message);
      };
      stream.onEnd = (status) => this.#onConnectionLost(status);
      this.#failOverIfSilent(slot);
      stream.send({ createRequest: { key: allKeys, rangeEnd: allKeys, startRevision: from, fragment: isDivided } });
    } catch (error) {
      this.end(error as Error);
    }
  }

  #onConnectionLost(status: Status, hangs = false): void {
    if (isStaleToken(etcdErrorName(status)) && this.#login()) return;
    const error = new EtcdError(new RpcError(status), this.endpoint);
    if (this.isConfirmed) this.loss = error;
    this.fail(this.isConfirmed ? undefined : error, hangs);
  }

  /**
   * Opens the watch again with a new auth token.
   * @returns false if the client cannot log in, or if the token was already replaced
   */
  #login(): boolean {
    if (this.#hasNewToken || !this.#options.connection.forgetToken()) return false;
    this.#hasNewToken = true;
    this.#drop();
    void this.#open();
    return true;
  }

  #receive({ canceled, cancelReason, compactRevision, created, fragment, rows }: RowWatchResponse): void {
    if (canceled) {
      if (created && isStaleTokenCancelReason(cancelReason) && this.#login()) return;
      return this.end(new WatchCanceledError(cancelReason || 'the member canceled the watch', compactRevision));
    }
    if (created) {
      this.isConfirmed = true;
      this.#timer.cancel();
    }
    if (rows.length === 0) return;
    const whole = this.#whole.take(rows, fragment);
    if (whole.length === 0) return;
    try {
      this.#options.take(whole);
    } catch (error) {
      this.end(error as Error);
    }
  }
}
