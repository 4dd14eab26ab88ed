/**
 * The server side of one HTTP/2 connection (RFC 9113).
 *
 * Frames are parsed in the socket's data callback. All output of that callback is collected in one buffer and sent in
 * one `write` at its end; other output is sent at the end of the event loop turn (`flush`). DATA that exceeds the
 * peer's windows or the socket's buffer is queued on its stream, and streams are served round-robin. Every kind of
 * useless work that a peer can cause is limited (limits.ts).
 */
import type { Socket } from 'node:net';
import type { Timer } from '../../base/clock.ts';
import { IntMap } from '../../base/int-map.ts';
import { invariant } from '../../base/invariant.ts';
import type { ConnectionLoad, CallPeerInfo } from '../call.ts';
import type { HttpHandler } from '../http/http.ts';
import { KeepalivePolicy } from '../server/keepalive.ts';
import type { WireLimits } from '../server/limits.ts';
import type { GrpcServer } from '../server/server-call.ts';
import { createStalledReaderCheck, isBodyOverdue } from '../server/transfer-limits.ts';
import {
  Http2ErrorCode,
  Http2Flag,
  Http2FrameType,
  H2Error,
  initialFlowWindowBytes,
  readUint32,
  Http2Setting,
  TokenBucket,
  flowWindowBytesMax,
  writeGoaway,
  writePingFrame,
  writeRstStream,
  writeSettingsFrame,
  writeSettingsAck,
  writeWindowUpdate,
} from './frames.ts';
import { getHeaderTrace } from '../server/header-trace.ts';
import { RequestHeadCache } from './head-cache.ts';
import { HpackDecoder, type HpackEntry } from './hpack-decoder.ts';
import { areValidTrailers, readGrpcTimeoutMs } from './request-head.ts';
import { Http2Stream } from './stream.ts';
import { RecentStreamIds } from './recent-stream-ids.ts';
import { SendBacklog } from './send-backlog.ts';
import {
  grantThrottledWindows,
  shouldBeginThrottling,
  shouldEndThrottling,
  throttledProgressMin,
  throttledWindowBytes,
} from './upload-throttle.ts';
import type { OutputBufferPool } from './writer-pool.ts';
import { type FrameReceiver, FrameReader } from './frame-reader.ts';
import { type FrameWriterOwner, FrameWriter } from './frame-writer.ts';

/** What a connection needs from the `Http2Binding` that owns it. */
export interface Http2ConnectionHost {
  readonly grpc: GrpcServer;
  readonly http: HttpHandler;
  readonly writers: OutputBufferPool;
  /** Schedules `flush` for the end of this turn. */
  flushSoon(connection: Http2ServerConnection): void;
  closed(connection: Http2ServerConnection): void;
}

/**
 * The maximum number of write rounds in one `flush` before it yields to other connections. Each round fills the
 * socket's buffer up to its high-water mark.
 */
const flushRoundsMax = 8;
/**
 * After a fatal error the peer gets this time to read our GOAWAY before the socket is destroyed, in
 * ms.
 */
const lingerMs = 1_000;
/**
 * After a fatal error we read and discard at most this many bytes while our GOAWAY is being sent. Then we stop reading,
 * so that a flooding client costs no more time.
 */
const lingerBytesMax = 65_536;
/**
 * If handling one read from a connection takes longer than this many ms, other connections are read before it is read
 * again. Otherwise Node could deliver up to 32 consecutive reads from one connection.
 */
const chunkMsMax = 1;
/**
 * How long a ping ack may be delayed so that it can be sent together with other data, in ms. gRPC clients ping after
 * each response to measure the connection, and their next request usually follows soon. An ack sent on its own would
 * wake up both ends one extra time.
 */
const pingHeldMs = 5;
/**
 * A DATA frame smaller than this that carries only part of a message counts towards the rate limit for useless frames.
 */
const fragmentBytesMin = 8;
/**
 * A client's deadline may expire this much earlier than ours, in ms: its timer started with the call, ours when the
 * frame arrived.
 */
const deadlineEarlyMs = 50;
/**
 * A call that the client cancels at its deadline does not count towards the stream reset rate limit, provided that it
 * ran for at least this many ms. With shorter deadlines, a client could reset streams as fast as it can send.
 */
const legitimateDeadlineMsMin = 100;
/** A call that the client cancels after at least this many ms never counts towards the stream reset rate limit. */
const legitimateCancelMsMin = 1_000;
/** A request with oversized headers counts as this many stream resets towards the reset rate limit. */
const oversizedHeadersCost = 20;
/**
 * The connection stops reading when the socket's unsent output exceeds this multiple of its high-water mark. Only
 * replies to control frames can fill the socket that far.
 */
const readStopFactor = 4;

/**
 * After our first GOAWAY we send a ping. If the client does not acknowledge it within this time, in ms, we send the
 * final GOAWAY anyway.
 */
const drainPingTimeoutMs = 1_000;

const drainPing = Buffer.from('drain\0\0\0', 'latin1');
const keepalivePing = Buffer.from('alive\0\0\0', 'latin1');

export class Http2ServerConnection implements ConnectionLoad, FrameReceiver, FrameWriterOwner {
  readonly host: Http2ConnectionHost;
  readonly peer: CallPeerInfo;
  readonly secure: boolean;
  readonly limits: WireLimits;
  /** The monotonic clock's time in ms, cached for the current event loop turn. */
  nowMs: number;
  readonly #socket: Socket;
  readonly #streams = new IntMap<Http2Stream>();
  readonly #acceptedMs: number;

  // Input.
  readonly #reader = new FrameReader(this);
  #settingsSeen = false;
  #lastStreamId = 0;
  readonly #decoder: HpackDecoder;
  #recvWindow: number;
  #uncredited = 0;
  isThrottled = false;
  #mayThrottle = true;
  /** When throttling began or uploads last advanced by `throttledProgressMin`, and their bytes since then. */
  #uploadProgressMs = 0;
  #uploadedBytes = 0;
  #reading = false;
  #readStopped = false;
  readonly #recentResets = new RecentStreamIds();
  readonly #peerResets = new RecentStreamIds();
  // A header block that arrives in several frames.
  #blockStream = 0;
  #blockFlags = 0;
  #blockParts: Uint8Array[] = [];
  #blockBytes = 0;
  #blockSinceMs = Infinity;
  #blockSelfDependent = false;
  readonly #heads: RequestHeadCache;

  // Output.
  readonly writer: FrameWriter;
  #dirty = false;
  #sendWindow = initialFlowWindowBytes;
  #peerInitialWindow = initialFlowWindowBytes;
  /** Streams that have data to send, oldest first, starting at `#sendAt`. */
  #sendList: Http2Stream[] = [];
  #sendAt = 0;
  readonly backlog: SendBacklog;
  largeReads = 0;
  /** Calls deferred until the connection is no longer congested, oldest first. */
  readonly #deferred = new Set<Http2Stream>();
  readonly #isReaderStalled: (nowMs: number) => boolean;
  readonly #drained: Http2Stream[] = [];
  /** Whether HEADERS or DATA were sent since the last time a ping ack was delayed. */
  #answered = false;
  /** The payload of a ping whose acknowledgement is held back. */
  #heldPing: Buffer | undefined;
  #pingHeldSinceMs = 0;
  #pingTimer: Timer | undefined;

  // State of the connection.
  readonly #keepalive: KeepalivePolicy;
  readonly #control: TokenBucket;
  readonly #resets: TokenBucket;
  readonly #windowUpdates: TokenBucket;
  #draining = false;
  #drainTimer: Timer | undefined = undefined;
  /** Streams with higher ids were opened after our GOAWAY. */
  #goawayLast = Infinity;
  #closingMs = Infinity;
  /** Whether the connection was closed because of the peer's errors. Its pending calls then need no response. */
  #failed = false;
  /** Whether reading is suspended until the next event loop turn, so that other connections are served. */
  #resting = false;
  /** Bytes received after a fatal error. */
  #lateBytes = 0;
  #isClosed = false;

  constructor(host: Http2ConnectionHost, socket: Socket, peer: CallPeerInfo, secure: boolean) {
    this.host = host;
    this.peer = peer;
    this.secure = secure;
    const { limits, clock } = host.grpc;
    this.limits = limits;
    this.#heads = new RequestHeadCache(host.grpc);
    this.#socket = socket;
    this.writer = new FrameWriter(this, host.writers);
    this.backlog = new SendBacklog(limits, host.grpc);
    this.nowMs = clock.mono();
    this.#acceptedMs = this.nowMs;
    this.#isReaderStalled = createStalledReaderCheck(socket, limits);
    this.#decoder = new HpackDecoder({
      tableBytes: limits.hpackTableBytes,
      listBytesMax: limits.headerListBytesMax,
      countMax: limits.headerCountMax,
      trace: getHeaderTrace(),
    });
    this.#recvWindow = Math.max(initialFlowWindowBytes, limits.connectionWindowBytes);
    this.#keepalive = new KeepalivePolicy(limits, this.nowMs);
    this.#control = new TokenBucket(limits.controlFramesBurst, limits.controlFramesPerSecond, this.nowMs);
    this.#resets = new TokenBucket(limits.resetsBurst, limits.resetsPerSecond, this.nowMs);
    this.#windowUpdates = new TokenBucket(limits.windowUpdatesBurst, limits.windowUpdatesPerSecond, this.nowMs);
  }

  /**
   * Sends our SETTINGS and begins to read. `head`: bytes that were already read from the socket.
   */
  start(head: Uint8Array | undefined): void {
    const { limits } = this;
    const w = this.writer.out();
    writeSettingsFrame(w, [
      [Http2Setting.headerTableSize, limits.hpackTableBytes],
      [Http2Setting.maxConcurrentStreams, limits.concurrentStreamsMax],
      [Http2Setting.initialWindowSize, limits.streamWindowBytes],
      [Http2Setting.maxHeaderListSize, limits.headerListBytesMax],
    ]);
    if (this.#recvWindow > initialFlowWindowBytes) writeWindowUpdate(w, 0, this.#recvWindow - initialFlowWindowBytes);
    const socket = this.#socket;
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('drain', () => this.#onDrain());
    socket.on('end', () => this.#onSocketLost());
    socket.on('close', () => this.#onSocketLost());
    socket.on('error', () => this.#onSocketLost());
    if (head !== undefined) this.#onData(head as Buffer);
    socket.resume();
  }

  get openStreams(): number {
    return this.#streams.size;
  }

  get blockedReads(): number {
    return this.backlog.countBlockedReads(this.#sendWindow);
  }

  /** Whether so much output is queued that new calls and large responses must wait. */
  get congested(): boolean {
    return this.backlog.isCongested(this.#sendWindow);
  }

  // ---- start, stop and timeouts

  /**
   * Asks the client to use another connection. The first GOAWAY still allows calls that are in flight; the second one
   * names the last accepted call.
   */
  drain(): void {
    if (this.#draining || this.closing) return;
    this.#draining = true;
    const w = this.writer.out();
    writeGoaway(w, flowWindowBytesMax, Http2ErrorCode.noError, 'graceful_stop');
    writePingFrame(w, drainPing, false);
    this.#drainTimer = this.host.grpc.clock.after(drainPingTimeoutMs, () => this.#finishDrain());
  }

  /**
   * While draining: whether a call that is not long-lived is still open, a response is not fully sent, or the client
   * has not received the final GOAWAY.
   */
  get busy(): boolean {
    if (this.#isClosed) return false;
    if (this.#socket.writableLength > 0) return true;
    if (this.closing) return false;
    if (this.#goawayLast === Infinity) return true;
    for (const stream of this.#streams.values()) if (!stream.lasting && !stream.localClosed) return true;
    return false;
  }

  /** Closes the connection at once: cancels its calls and sends nothing more. */
  destroy(): void {
    this.#socket.destroy();
    this.#onSocketLost();
  }

  /** Checks all timeouts; called about once a second. */
  sweep(nowMs: number): void {
    this.nowMs = nowMs;
    const { limits } = this;
    if (
      this.#isReaderStalled(nowMs) ||
      (nowMs - this.#closingMs > lingerMs && (this.#failed || this.#socket.writableLength === 0))
    ) {
      this.destroy();
      return;
    }
    if (this.closing) return;
    if (!this.#settingsSeen && nowMs - this.#acceptedMs > limits.handshakeMs) {
      this.destroy();
      return;
    }
    if (nowMs - this.#blockSinceMs > limits.headersMs) {
      this.#fatal(Http2ErrorCode.enhanceYourCalm, 'headers took too long');
      return;
    }
    // Deferred calls may have been waiting for other connections' output to drain, and uploads for a handler.
    if (this.#deferred.size > 0 || this.isThrottled) this.markDirty();
    for (const stream of this.#streams.values()) this.#sweepStream(stream, nowMs);
    switch (this.#keepalive.tick(nowMs)) {
      case 'ping':
        writePingFrame(this.writer.out(), keepalivePing, false);
        break;
      case 'dead':
        this.destroy();
        break;
    }
  }

  #sweepStream(stream: Http2Stream, nowMs: number): void {
    const { limits } = this;
    // The limits on blocked streams may have space for it by now.
    this.backlog.update(stream);
    // Waiting for a window is not the client's delay.
    if (this.isThrottled && stream.isReceiving && stream.grantedBytes <= 0) stream.bodyProgressMs = nowMs;
    if (isBodyOverdue(stream, limits, nowMs))
      return this.resetStream(stream, stream.localClosed ? Http2ErrorCode.noError : Http2ErrorCode.cancel);
    // A handler keeps the rest of a large response in memory until the queue is down to half the high-water mark.
    const unreadBytesMax = limits.streamHighWaterBytes / (stream.head.call?.entry?.lasting === true ? 1 : 2);
    if (stream.queuedBytes >= unreadBytesMax && nowMs - stream.progressMs > limits.stalledMs)
      this.resetStream(stream, Http2ErrorCode.enhanceYourCalm);
  }

  get closing(): boolean {
    return this.#closingMs !== Infinity || this.#isClosed;
  }

  #onSocketLost(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#pingTimer?.cancel();
    this.#drainTimer?.cancel();
    if (!this.#socket.destroyed) this.#socket.destroy();
    this.#abortStreams();
    this.writer.discard();
    this.#reader.discard();
    this.host.closed(this);
  }

  #abortStreams(): void {
    for (const stream of this.#streams.values()) {
      this.backlog.remove(stream);
      stream.abort();
    }
    this.host.grpc.openStreams -= this.#streams.size;
    this.#streams.clear();
    this.#sendList = [];
    this.#sendAt = 0;
    this.#deferred.clear();
  }

  /**
   * Ends the connection because of a peer's error: sends GOAWAY with the code, and handles no more
   * frames.
   */
  #fatal(code: Http2ErrorCode, reason: string): void {
    if (this.closing) return;
    this.#abortStreams();
    writeGoaway(this.writer.out(), this.#lastStreamId, code, reason);
    this.#closingMs = this.nowMs;
    this.#failed = true;
    this.flush();
    if (!this.#isClosed) this.#socket.end();
  }

  // ---- input

  #onData(chunk: Buffer): void {
    if (this.closing) {
      this.#lateBytes += chunk.length;
      if (this.#failed && this.#lateBytes > lingerBytesMax) this.#socket.pause();
      return;
    }
    this.nowMs = this.host.grpc.clock.mono();
    this.#keepalive.activity(this.nowMs);
    this.#reading = true;
    try {
      this.#reader.read(chunk);
    } catch (error) {
      if (error instanceof H2Error) this.#fatal(error.code, error.message);
      else {
        this.#fatal(Http2ErrorCode.internalError, '');
        this.host.grpc.handlerError(error);
      }
    } finally {
      this.#reading = false;
    }
    const endedMs = this.host.grpc.clock.mono();
    this.host.grpc.worked(endedMs - this.nowMs);
    if (endedMs - this.nowMs > chunkMsMax && !this.#resting) {
      this.#resting = true;
      this.#socket.pause();
      this.host.grpc.clock.defer(this.#resumeReading);
    }
    if (this.#dirty || this.isThrottled) this.flush();
    if (!this.#readStopped && this.#socket.writableLength > this.limits.socketHighWaterBytes * readStopFactor) {
      this.#readStopped = true;
      this.#socket.pause();
    }
  }

  onFrame(b: Buffer, at: number, start: number, end: number): void {
    const type = b[at + 3] as number;
    const flags = b[at + 4] as number;
    const id = readUint32(b, at + 5) & 0x7fffffff;
    if (this.#blockStream !== 0 && (type !== Http2FrameType.continuation || id !== this.#blockStream)) {
      throw new H2Error(Http2ErrorCode.protocolError, 'expected a CONTINUATION frame to complete the header block');
    }
    if (!this.#settingsSeen && type !== Http2FrameType.settings)
      throw new H2Error(Http2ErrorCode.protocolError, 'the first frame must be SETTINGS');
    switch (type) {
      case Http2FrameType.data:
        this.#onDataFrame(b, flags, id, start, end);
        return;
      case Http2FrameType.headers:
        this.#onHeaders(b, flags, id, start, end);
        return;
      case Http2FrameType.priority:
        this.#onPriority(b, id, start, end);
        return;
      case Http2FrameType.rstStream:
        this.#onRstStream(id, end - start);
        return;
      case Http2FrameType.settings:
        this.#onSettings(b, flags, id, start, end);
        return;
      case Http2FrameType.pushPromise:
        throw new H2Error(Http2ErrorCode.protocolError, 'clients do not push');
      case Http2FrameType.ping:
        this.#onPing(b, flags, id, start, end);
        return;
      case Http2FrameType.goaway:
        if (id !== 0) throw new H2Error(Http2ErrorCode.protocolError, 'GOAWAY on a stream');
        if (end - start < 8) throw new H2Error(Http2ErrorCode.frameSizeError, 'GOAWAY too short');
        this.#countUselessFrame();
        return;
      case Http2FrameType.windowUpdate:
        this.#onWindowUpdate(b, id, start, end);
        return;
      case Http2FrameType.continuation:
        this.#onContinuation(b, flags, id, start, end);
        return;
      default:
        this.#countUselessFrame();
    }
  }

  /**
   * Counts a frame that does no useful work, such as PRIORITY or empty DATA, towards the rate limit for such frames.
   * @throws H2Error if the client has exceeded the limit
   */
  #countUselessFrame(): void {
    if (!this.#control.take(this.nowMs)) throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'too many control frames');
  }

  #onDataFrame(b: Buffer, flags: number, id: number, start: number, end: number): void {
    if (id === 0) throw new H2Error(Http2ErrorCode.protocolError, 'DATA without a stream');
    const flowBytes = end - start;
    this.#recvWindow -= flowBytes;
    if (this.#recvWindow < 0) throw new H2Error(Http2ErrorCode.flowControlError, 'connection window exceeded');
    this.#uncredited += flowBytes;
    if (this.#uncredited * 2 >= this.limits.connectionWindowBytes) {
      this.windowUpdate(0, this.#uncredited);
      this.#recvWindow += this.#uncredited;
      this.#uncredited = 0;
    }
    const endStream = (flags & Http2Flag.endStream) !== 0;
    if (flowBytes === 0 && !endStream) this.#countUselessFrame();
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      this.#unknownStream(id, 'DATA');
      return;
    }
    if (stream.remoteClosed) {
      this.#streamError(stream, Http2ErrorCode.streamClosed);
      return;
    }
    stream.recvWindow -= flowBytes;
    if (stream.recvWindow < 0) {
      this.#streamError(stream, Http2ErrorCode.flowControlError);
      return;
    }
    if ((flags & Http2Flag.padded) !== 0) {
      if (flowBytes < 1) throw new H2Error(Http2ErrorCode.frameSizeError, 'no padding length');
      const padding = b[start] as number;
      start++;
      if (padding > end - start) throw new H2Error(Http2ErrorCode.protocolError, 'padding longer than its frame');
      end -= padding;
      if (start === end && !endStream) this.#countUselessFrame();
    }
    const before = stream.heldBytes;
    if (!stream.data(b, start, end, flowBytes, endStream)) {
      this.#streamError(stream, Http2ErrorCode.protocolError);
      return;
    }
    const held = stream.heldBytes - before;
    if (held <= 0) return;
    // The first frame may be a whole HTTP body, such as a short value for `/kv`.
    if (before > 0 && !endStream && end - start < fragmentBytesMin) this.#countUselessFrame();
    if (!this.isThrottled || (this.#uploadedBytes += held) >= throttledProgressMin.bytes) {
      this.#uploadProgressMs = this.nowMs;
      this.#uploadedBytes = 0;
    }
    const heldBytes = this.#heldBytes();
    if (heldBytes > this.limits.heldBytesMax) this.#streamError(stream, Http2ErrorCode.enhanceYourCalm);
    else if (
      !this.isThrottled &&
      this.#mayThrottle &&
      shouldBeginThrottling(heldBytes, this.#streams.size, this.limits)
    )
      this.#setThrottled(true);
  }

  get initialWindowBytes(): number {
    return this.isThrottled ? throttledWindowBytes(this.limits) : this.limits.streamWindowBytes;
  }

  /** `recvWindow` stays as it is, since data may be on its way. A client that ignores this meets `heldBytesMax`. */
  #setThrottled(isThrottled: boolean): void {
    this.isThrottled = isThrottled;
    writeSettingsFrame(this.writer.out(), [[Http2Setting.initialWindowSize, this.initialWindowBytes]]);
    // For the acknowledgement.
    this.#control.earn(1);
  }

  #throttle(): void {
    const streams = this.#streams.values();
    this.#mayThrottle = this.nowMs - this.#uploadProgressMs <= throttledProgressMin.ms;
    if (this.#mayThrottle && !shouldEndThrottling(this.#heldBytes(), this.limits))
      return grantThrottledWindows(streams, this.limits, this.nowMs);
    this.#setThrottled(false);
    for (const stream of streams) if (stream.isReceiving) stream.grant(this.limits.streamWindowBytes);
  }

  /**
   * Sums the buffered request bytes of all streams. Called only when a stream buffers a significant amount, never for a
   * message that fits in one frame.
   */
  #heldBytes(): number {
    let total = 0;
    this.#streams.forEach((stream) => (total += stream.heldBytes));
    return total;
  }

  /** Handles a frame on a stream that is not open. */
  #unknownStream(id: number, what: string): void {
    if (id > this.#lastStreamId || (id & 1) === 0)
      throw new H2Error(Http2ErrorCode.protocolError, `${what} on an idle stream`);
    // We have reset the stream, and the peer may not know it yet. Tolerate such frames for a while.
    if (this.#recentResets.has(id)) return;
    if (this.#peerResets.delete(id)) {
      // Reset only the stream, not the connection: Netty may send its cancellation ahead of DATA that it had already
      // queued.
      this.#resetId(id, Http2ErrorCode.streamClosed);
      return;
    }
    throw new H2Error(Http2ErrorCode.streamClosed, `${what} on a closed stream`);
  }

  #onHeaders(b: Buffer, flags: number, id: number, start: number, end: number): void {
    if (id === 0 || (id & 1) === 0) throw new H2Error(Http2ErrorCode.protocolError, 'HEADERS on a bad stream');
    let padding = 0;
    if ((flags & Http2Flag.padded) !== 0) {
      if (start >= end) throw new H2Error(Http2ErrorCode.frameSizeError, 'no padding length');
      padding = b[start++] as number;
    }
    let selfDependent = false;
    if ((flags & Http2Flag.priority) !== 0) {
      if (end - start < 5) throw new H2Error(Http2ErrorCode.frameSizeError, 'no priority fields');
      selfDependent = (readUint32(b, start) & 0x7fffffff) === id;
      start += 5;
    }
    if (padding > end - start) throw new H2Error(Http2ErrorCode.protocolError, 'padding longer than its frame');
    end -= padding;
    if ((flags & Http2Flag.endHeaders) !== 0) {
      this.#headerBlock(id, flags, selfDependent, b, start, end);
      return;
    }
    this.#blockStream = id;
    this.#blockFlags = flags;
    this.#blockSelfDependent = selfDependent;
    this.#blockParts = [b.subarray(start, end)];
    this.#blockBytes = end - start;
    this.#blockSinceMs = this.nowMs;
  }

  #onContinuation(b: Buffer, flags: number, id: number, start: number, end: number): void {
    if (this.#blockStream === 0) throw new H2Error(Http2ErrorCode.protocolError, 'CONTINUATION without HEADERS');
    this.#blockParts.push(b.subarray(start, end));
    this.#blockBytes += end - start;
    if (
      this.#blockParts.length > this.limits.continuationsMax ||
      this.#blockBytes > this.limits.headerListBytesMax * 2
    ) {
      throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'header block too large');
    }
    if ((flags & Http2Flag.endHeaders) === 0) return;
    const block = Buffer.concat(this.#blockParts);
    this.#blockParts = [];
    this.#blockStream = 0;
    this.#blockSinceMs = Infinity;
    this.#headerBlock(id, this.#blockFlags, this.#blockSelfDependent, block, 0, block.length);
  }

  #headerBlock(id: number, flags: number, selfDependent: boolean, b: Buffer, start: number, end: number): void {
    const endStream = (flags & Http2Flag.endStream) !== 0;
    const stream = this.#streams.get(id);
    if (stream === undefined && id > this.#lastStreamId) {
      this.#request(id, flags, selfDependent, b, start, end);
      return;
    }
    // Always decode the headers, to keep the HPACK table in sync.
    const entries: HpackEntry[] = [];
    this.#decoder.decode(b, start, end, entries);
    if (stream === undefined) {
      this.#countUselessFrame();
      this.#unknownStream(id, 'HEADERS');
    } else if (stream.remoteClosed) this.#streamError(stream, Http2ErrorCode.streamClosed);
    else if (!endStream || selfDependent || !areValidTrailers(entries) || stream.lengthMissing())
      this.#streamError(stream, Http2ErrorCode.protocolError);
    else {
      stream.remoteClosed = true;
      stream.ended();
    }
  }

  #request(id: number, flags: number, selfDependent: boolean, b: Buffer, start: number, end: number): void {
    const endStream = (flags & Http2Flag.endStream) !== 0;
    this.#lastStreamId = id;
    let head = this.#heads.lookupBlock(b, start, end, this.#decoder.version);
    let timeoutMs = head?.timeoutMs ?? Infinity;
    if (head === undefined) {
      const entries: HpackEntry[] = [];
      const { version } = this.#decoder;
      this.#decoder.decode(b, start, end, entries);
      if (this.#decoder.tooLarge) {
        // HPACK decoding can expand a frame a thousandfold. Count oversized headers as many stream resets, so that a
        // client that keeps sending them soon exceeds the reset rate limit and is disconnected.
        this.#chargeReset(oversizedHeadersCost);
        this.writer.headers(id, 431, [], true);
        this.#resetId(id, Http2ErrorCode.noError);
        return;
      }
      head = this.#heads.of(entries);
      if (head === undefined) {
        this.#chargeReset();
        this.#resetId(id, Http2ErrorCode.protocolError);
        return;
      }
      timeoutMs = readGrpcTimeoutMs(entries);
      if (Number.isNaN(timeoutMs)) {
        // `GrpcServer.head` also validates the request, and chooses the error text if it is invalid.
        const call = this.host.grpc.head(head.method, head.path, head.authority, entries);
        head = { ...head, call };
        timeoutMs = Infinity;
      } else if (version === this.#decoder.version) this.#heads.keep(b, start, end, version, head, timeoutMs);
    }
    if (selfDependent || (endStream && head.contentLength > 0)) {
      this.#chargeReset();
      this.#resetId(id, Http2ErrorCode.protocolError);
      return;
    }
    const { grpc } = this.host;
    if (id > this.#goawayLast || !grpc.admits(this.#streams.size)) {
      this.#chargeReset();
      this.#resetId(id, Http2ErrorCode.refusedStream);
      return;
    }
    // Defer the call if the connection is congested, unless its response is known to be short. Puts, watches and lease
    // renewals therefore do not wait behind large range reads.
    const defer = this.congested && head.call?.entry?.waits !== false;
    if (defer && this.#deferred.size >= this.limits.deferredCallsMax) {
      this.#resetId(id, Http2ErrorCode.refusedStream);
      return;
    }
    const stream = new Http2Stream(
      id,
      this,
      head,
      timeoutMs,
      this.#peerInitialWindow,
      this.limits.streamWindowBytes,
      this.nowMs,
    );
    this.#streams.set(id, stream);
    grpc.openStreams++;
    if (endStream) stream.remoteClosed = true;
    if (defer) this.#deferred.add(stream);
    stream.open(defer);
    if (endStream && !stream.localClosed) stream.ended();
  }

  #onPriority(b: Buffer, id: number, start: number, end: number): void {
    if (id === 0) throw new H2Error(Http2ErrorCode.protocolError, 'PRIORITY without a stream');
    this.#countUselessFrame();
    const stream = this.#streams.get(id);
    const code =
      end - start !== 5
        ? Http2ErrorCode.frameSizeError
        : (readUint32(b, start) & 0x7fffffff) === id
          ? Http2ErrorCode.protocolError
          : Http2ErrorCode.noError;
    if (code === Http2ErrorCode.noError) return;
    if (stream === undefined) throw new H2Error(code, 'bad PRIORITY');
    this.#streamError(stream, code);
  }

  #onRstStream(id: number, length: number): void {
    if (id === 0) throw new H2Error(Http2ErrorCode.protocolError, 'RST_STREAM without a stream');
    if (length !== 4) throw new H2Error(Http2ErrorCode.frameSizeError, 'RST_STREAM of a bad length');
    if (id > this.#lastStreamId || (id & 1) === 0)
      throw new H2Error(Http2ErrorCode.protocolError, 'RST_STREAM on an idle stream');
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      // Netty sends RST_STREAM for every DATA frame that still arrives on a stream it has cancelled, so tolerate these
      // up to a rate limit.
      if (!this.#windowUpdates.take(this.nowMs))
        throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'too many RST_STREAM frames');
      return;
    }
    this.#peerResets.add(id);
    // Count a cancellation towards the reset rate limit only if it wastes work. Three kinds do not count: calls that
    // already have their response; watches, which can only end by cancellation; and calls that ran for a while, whose
    // deadline passed or whose client exited. Behind a proxy, many clients share one connection and so one limit.
    const ranMs = this.nowMs - stream.startedMs;
    const timely =
      ranMs >= legitimateCancelMsMin ||
      (ranMs >= legitimateDeadlineMsMin && ranMs >= stream.timeoutMs - deadlineEarlyMs);
    if (!stream.localClosed && !timely && !(stream.headersSent && stream.lasting)) this.#chargeReset();
    this.#forget(stream);
    stream.abort();
  }

  #onSettings(b: Buffer, flags: number, id: number, start: number, end: number): void {
    if (id !== 0) throw new H2Error(Http2ErrorCode.protocolError, 'SETTINGS on a stream');
    if ((flags & Http2Flag.ack) !== 0) {
      if (end !== start) throw new H2Error(Http2ErrorCode.frameSizeError, 'SETTINGS acknowledgement with a payload');
      if (!this.#settingsSeen) throw new H2Error(Http2ErrorCode.protocolError, 'the first frame must be SETTINGS');
      this.#countUselessFrame();
      return;
    }
    if ((end - start) % 6 !== 0) throw new H2Error(Http2ErrorCode.frameSizeError, 'SETTINGS of a bad length');
    this.#countUselessFrame();
    this.#settingsSeen = true;
    for (let p = start; p < end; p += 6)
      this.#setting(((b[p] as number) << 8) | (b[p + 1] as number), readUint32(b, p + 2));
    writeSettingsAck(this.writer.out());
  }

  #setting(id: number, value: number): void {
    switch (id) {
      case Http2Setting.headerTableSize:
        this.writer.setHeaderTableSize(value);
        return;
      case Http2Setting.enablePush:
        if (value > 1) throw new H2Error(Http2ErrorCode.protocolError, 'bad ENABLE_PUSH');
        return;
      case Http2Setting.maxFrameSize:
        // Our frames never exceed the smallest allowed MAX_FRAME_SIZE, so the value itself is not needed.
        if (value < 16_384 || value > 16_777_215) throw new H2Error(Http2ErrorCode.protocolError, 'bad MAX_FRAME_SIZE');
        return;
      case Http2Setting.initialWindowSize: {
        if (value > flowWindowBytesMax) throw new H2Error(Http2ErrorCode.flowControlError, 'initial window too large');
        const change = value - this.#peerInitialWindow;
        this.#peerInitialWindow = value;
        this.#streams.forEach((stream) => {
          stream.sendWindow += change;
          if (stream.sendWindow > flowWindowBytesMax)
            throw new H2Error(Http2ErrorCode.flowControlError, 'window too large');
          this.#onStreamWindow(stream);
        });
      }
    }
  }

  #onPing(b: Buffer, flags: number, id: number, start: number, end: number): void {
    if (id !== 0) throw new H2Error(Http2ErrorCode.protocolError, 'PING on a stream');
    if (end - start !== 8) throw new H2Error(Http2ErrorCode.frameSizeError, 'PING of a bad length');
    if ((flags & Http2Flag.ack) !== 0) {
      if (this.#draining && this.#goawayLast === Infinity && b.compare(drainPing, 0, 8, start, end) === 0)
        this.#finishDrain();
      else this.#countUselessFrame();
      return;
    }
    if (!this.#keepalive.pingReceived(this.nowMs)) {
      throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'too_many_pings');
    }
    if (this.#answered && this.#heldPing === undefined) {
      this.#answered = false;
      this.#heldPing = Buffer.from(b.subarray(start, end));
      this.#pingHeldSinceMs = this.nowMs;
      this.#pingTimer ??= this.host.grpc.clock.after(pingHeldMs, this.#releasePing);
    } else writePingFrame(this.writer.out(), b.subarray(start, end), true);
  }

  readonly #releasePing = (): void => {
    this.#pingTimer = undefined;
    // Send nothing once the connection is closing.
    if (this.#heldPing === undefined || this.closing) return;
    // The timer may have been started for an earlier ping, so wait for the rest of this ping's delay. Starting a timer
    // for each ping would cost more than sending the ack.
    const left = this.#pingHeldSinceMs + pingHeldMs - this.host.grpc.clock.mono();
    if (left > 1) this.#pingTimer = this.host.grpc.clock.after(left, this.#releasePing);
    else this.writer.out();
  };

  #finishDrain(): void {
    if (this.closing || this.#goawayLast !== Infinity) return;
    this.#drainTimer?.cancel();
    this.#goawayLast = this.#lastStreamId;
    writeGoaway(this.writer.out(), this.#lastStreamId, Http2ErrorCode.noError, '');
    this.#closeWhenDrained();
  }

  #closeWhenDrained(): void {
    if (this.#goawayLast === Infinity || this.#streams.size > 0 || this.closing) return;
    this.#closingMs = this.nowMs;
    // End the socket in the next tick, after flushing whatever else is written until then.
    process.nextTick(() => {
      this.flush();
      if (!this.#isClosed) this.#socket.end();
    });
  }

  #onWindowUpdate(b: Buffer, id: number, start: number, end: number): void {
    if (end - start !== 4) throw new H2Error(Http2ErrorCode.frameSizeError, 'WINDOW_UPDATE of a bad length');
    if (!this.#windowUpdates.take(this.nowMs))
      throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'too many WINDOW_UPDATE frames');
    const increment = readUint32(b, start) & 0x7fffffff;
    if (id === 0) {
      if (increment === 0) throw new H2Error(Http2ErrorCode.protocolError, 'WINDOW_UPDATE with an increment of 0');
      this.#sendWindow += increment;
      if (this.#sendWindow > flowWindowBytesMax)
        throw new H2Error(Http2ErrorCode.flowControlError, 'connection window too large');
      if (this.#hasSendList || this.#deferred.size > 0) this.markDirty();
      return;
    }
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      // Updates for closed streams are allowed, those for streams that were never opened are not.
      if (id > this.#lastStreamId || (id & 1) === 0)
        throw new H2Error(Http2ErrorCode.protocolError, 'WINDOW_UPDATE on an idle stream');
      return;
    }
    if (increment === 0) {
      this.#streamError(stream, Http2ErrorCode.protocolError);
      return;
    }
    stream.sendWindow += increment;
    if (stream.sendWindow > flowWindowBytesMax) this.#streamError(stream, Http2ErrorCode.flowControlError);
    else this.#onStreamWindow(stream);
  }

  // ---- streams

  /** Resets a stream because of a peer's error; too many of these end the connection. */
  #streamError(stream: Http2Stream, code: Http2ErrorCode): void {
    this.#chargeReset();
    this.resetStream(stream, code);
  }

  #chargeReset(cost = 1): void {
    if (!this.#resets.take(this.nowMs, cost)) throw new H2Error(Http2ErrorCode.enhanceYourCalm, 'too many resets');
  }

  resetStream(stream: Http2Stream, code: Http2ErrorCode): void {
    this.#resetId(stream.id, code);
    this.#forget(stream);
    stream.abort();
    this.#closeWhenDrained();
  }

  #resetId(id: number, code: Http2ErrorCode): void {
    writeRstStream(this.writer.out(), id, code);
    this.#recentResets.add(id);
  }

  /** Called when both sides of the stream have ended. */
  removeStream(stream: Http2Stream): void {
    this.#forget(stream);
    this.#closeWhenDrained();
  }

  #forget(stream: Http2Stream): void {
    if (!this.#streams.delete(stream.id)) return;
    this.host.grpc.openStreams--;
    if (stream.queuedBytes > 0) this.backlog.remove(stream);
    if (this.#deferred.size === 0 && !this.isThrottled) return;
    this.#deferred.delete(stream);
    // Schedule a flush, which starts deferred calls and resumes uploads if there is space now.
    this.markDirty();
  }

  // ---- output

  /** Schedules a flush. */
  markDirty(): void {
    if (this.#dirty) return;
    this.#dirty = true;
    if (!this.#reading) this.host.flushSoon(this);
  }

  /** Called when HEADERS or DATA are sent. The client's next ping then does not count towards the ping rate limit. */
  sent(): void {
    this.#answered = true;
    this.#keepalive.sent();
  }

  windowUpdate(id: number, increment: number): void {
    writeWindowUpdate(this.writer.out(), id, increment);
  }

  /** Whether the connection's window and the socket allow sending this much DATA now. */
  maySend(length: number): boolean {
    return length <= this.#sendWindow && this.#sendAt === this.#sendList.length && this.#socketHasSpace;
  }

  get #socketHasSpace(): boolean {
    return this.#socket.writableLength + this.writer.pendingBytes < this.limits.socketHighWaterBytes;
  }

  consumeSendWindow(length: number): void {
    this.#sendWindow -= length;
    invariant(this.#sendWindow >= 0, "DATA stays within the connection's window");
    this.#windowUpdates.earn(4);
  }

  get #hasSendList(): boolean {
    return this.#sendAt < this.#sendList.length;
  }

  /** Adds a stream that has data to send to the round-robin send list, and schedules a flush. */
  wantSend(stream: Http2Stream): void {
    if (stream.inSendList || !stream.sendable) return;
    stream.inSendList = true;
    this.#sendList.push(stream);
    this.markDirty();
  }

  /** Called when the peer has changed a stream's window. */
  #onStreamWindow(stream: Http2Stream): void {
    if (stream.queuedBytes === 0) return;
    this.backlog.update(stream);
    this.wantSend(stream);
  }

  /**
   * Writes queued DATA round-robin, one frame per stream, as far as the windows and the socket allow. The loop
   * terminates because each step writes some bytes or removes a stream from the list; a stream returns to the list only
   * after it sent something or its window opened (`#onStreamWindow`).
   */
  #pump(): void {
    const list = this.#sendList;
    while (this.#sendAt < list.length && this.#socketHasSpace) {
      const stream = list[this.#sendAt] as Http2Stream;
      if (stream.sendable && this.#sendWindow <= 0) break;
      this.#sendAt++;
      stream.inSendList = false;
      const n = stream.sendable ? stream.writeSome(this.#sendWindow) : 0;
      if (n === 0) continue;
      this.consumeSendWindow(n);
      this.sent();
      if (stream.sendable) {
        stream.inSendList = true;
        list.push(stream);
      }
      if (!stream.localClosed) this.#drained.push(stream);
    }
    if (this.#sendAt === list.length || this.#sendAt > 4_096) {
      list.splice(0, this.#sendAt);
      this.#sendAt = 0;
    }
  }

  /** Sends the output of this turn. */
  flush(): void {
    if (this.isThrottled && !this.closing) this.#throttle();
    for (let round = 0; ; round++) {
      this.#dirty = false;
      if (this.#isClosed) return;
      if (this.#hasSendList) this.#pump();
      if (this.writer.hasOutput) this.#write();
      // Start deferred calls before notifying the streams, which would otherwise fill the output queue again.
      if (this.#deferred.size > 0) this.#beginDeferred();
      if (this.#drained.length > 0) for (const stream of this.#drained.splice(0)) stream.notifyDrained();
      const more = (this.#dirty || this.#hasSendList) && this.#socketHasSpace && (this.#dirty || this.#sendWindow > 0);
      if (!more) break;
      if (round === flushRoundsMax) {
        // Continue in the next event loop turn, after other connections have been served.
        this.#dirty = true;
        setImmediate(() => this.flush());
        return;
      }
    }
  }

  #beginDeferred(): void {
    for (const stream of this.#deferred) {
      if (!this.backlog.isRelieved(this.#sendWindow)) return;
      this.beginNow(stream);
    }
  }

  /** Starts a deferred call. */
  beginNow(stream: Http2Stream): void {
    this.#deferred.delete(stream);
    if (this.#streams.get(stream.id) === stream) stream.beginDeferred();
  }

  #write(): void {
    const ping = this.#heldPing;
    this.#heldPing = undefined;
    this.writer.writeTo(this.#socket, ping);
  }

  /** Resumes reading after yielding to other connections, unless backpressure, an error or a close has stopped it. */
  readonly #resumeReading = (): void => {
    this.#resting = false;
    if (!this.#readStopped && !this.#failed && !this.#isClosed) this.#socket.resume();
  };

  #onDrain(): void {
    if (this.#readStopped) {
      this.#readStopped = false;
      if (!this.#resting) this.#resumeReading();
    }
    this.nowMs = this.host.grpc.clock.mono();
    if (this.#hasSendList) this.markDirty();
  }
}
