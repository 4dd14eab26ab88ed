/**
 * The gRPC part of a server, independent of the HTTP/2 binding: finds the handler for a request, and handles messages,
 * deadlines, cancellation and statuses. A binding passes in headers and body bytes, and a `CallTransport` for the
 * response.
 *
 * Error texts are grpc-go's, as in etcd.
 */
import { gunzip, gunzipSync, gzipSync, constants as zlibConstants } from 'node:zlib';
import type { Clock } from '../../base/clock.ts';
import { invariant, InvariantError } from '../../base/invariant.ts';
import type { MethodDef } from '../../api/gen/methods.ts';
import { ProtoDecodeError, type ProtoCodec } from '../../api/proto-io.ts';
import { Code, RpcError, errors, type Status } from '../../api/status.ts';
import type { CallSpan, CallTracer } from '../../base/trace.ts';
import {
  type ConnectionLoad,
  type GrpcHandlerTable,
  isLongLivedMethod,
  type CallMetadata,
  type CallPeerInfo,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  type UnaryHandler,
} from '../call.ts';
import { DeadlineWheel, type DeadlineEntry } from './deadline-wheel.ts';
import { parseGrpcTimeout } from '../grpc-headers.ts';
import type { WireLimits } from './limits.ts';
import { GrpcMessageReader } from '../message-reader.ts';
import { BinaryMetadataError, parseRequestMetadata, type HeaderField } from './metadata.ts';
import { noopCallObserver, type CompletedCallInfo, type MethodObserver, type GrpcCallObserver } from './observer.ts';

/** Sends a call's response on its stream. After `last`, `sendStatus` or `abortMidMessage`, nothing else is called. */
export interface CallTransport {
  /**
   * Sends a message, preceded by the response headers if they were not sent yet. If `last` is set, also sends the
   * trailers with status OK.
   * @returns the message's length in bytes
   */
  sendMessage(codec: ProtoCodec<unknown>, message: unknown, last: boolean): number;
  /**
   * Like `sendMessage`, for an encoded message with a total length of `bytes`. `compressed` sets
   * the flag in its prefix.
   */
  sendParts(parts: readonly Uint8Array[], bytes: number, compressed: boolean, last: boolean): void;
  /**
   * Begins a message with a total length of `bytes`. `sendMore` sends its parts; the last one also
   * sends the trailers for OK.
   */
  sendBegin(bytes: number): void;
  sendMore(parts: readonly Uint8Array[], last: boolean): void;
  /** Ends the stream in the middle of a message. */
  abortMidMessage(status: Status): void;
  /** Sends the trailers; together with the headers if nothing was sent before. */
  sendStatus(status: Status): void;
  readonly bufferedBytes: number;
  /** Whether the stream has buffered bytes that its own flow-control window allows it to send. */
  readonly sendable?: boolean;
  /** Whether too much output waits on the connection. */
  readonly congested?: boolean;
  readonly connectionLoad?: ConnectionLoad | undefined;
  /** Stops or continues to renew the stream's flow-control window. */
  setPaused(paused: boolean): void;
}

export interface GrpcMethodEntry {
  readonly method: MethodDef;
  readonly unary: UnaryHandler<unknown, unknown> | undefined;
  readonly stream: StreamHandler<unknown, unknown> | undefined;
  readonly observer: MethodObserver;
  /**
   * Whether the call must wait while its connection is congested, because its response may be large. Streaming calls do
   * not wait, since they apply backpressure themselves.
   */
  readonly waits: boolean;
  /** Identifies requests that need not wait, since their responses are short. */
  readonly isShort?: ((request: unknown) => boolean) | undefined;
  /** Whether the call is long-lived: it may last until its client ends it, so shutdown does not wait for it. */
  readonly lasting: boolean;
}

/**
 * The parsed headers of a gRPC request. Immutable, since requests with the same header block share
 * it.
 */
export class GrpcRequestHead {
  readonly entry: GrpcMethodEntry | undefined;
  /** The status with which the request is refused; set when `entry` (the method's handler) is undefined. */
  readonly refusal: Status | undefined;
  readonly httpStatus: number;
  readonly metadata: CallMetadata;
  /** The request's `grpc-timeout` in ms; Infinity if it has none. */
  readonly timeoutMs: number;
  /** Whether the client uses gzip; responses may then be compressed, too, as in grpc-go. */
  readonly gzip: boolean;
  readonly contentType: string;

  constructor(init: Partial<GrpcRequestHead> & { readonly metadata: CallMetadata }) {
    this.entry = init.entry;
    this.refusal = init.refusal;
    this.httpStatus = init.httpStatus ?? 200;
    this.metadata = init.metadata;
    this.timeoutMs = init.timeoutMs ?? Infinity;
    this.gzip = init.gzip ?? false;
    this.contentType = init.contentType ?? grpcContentType;
  }
}

export const grpcContentType = 'application/grpc';
const noMetadata: CallMetadata = new Map();

/**
 * Whether etcd would pass a request with this content type to gRPC. All others go to the HTTP
 * handler.
 */
export function isGrpcContentType(contentType: string | undefined): boolean {
  return contentType !== undefined && contentType.startsWith(grpcContentType);
}

export interface GrpcServerOptions {
  readonly table: GrpcHandlerTable;
  readonly limits: WireLimits;
  readonly clock: Clock;
  readonly observer?: GrpcCallObserver | undefined;
  /** Called for each call, if given. */
  readonly tracer?: CallTracer | undefined;
  /** Reports how long handling one connection's input blocked the event loop. */
  readonly onWorked?: ((ms: number) => void) | undefined;
  /**
   * Called with errors that handlers threw, and with violated invariants. By default, they are rethrown outside the
   * connection, which terminates the process.
   */
  readonly onHandlerError?: ((error: unknown) => void) | undefined;
}

/** Handlers, limits and clocks of a server, shared by all its bindings. */
export class GrpcServer {
  readonly limits: WireLimits;
  readonly clock: Clock;
  readonly wheel: DeadlineWheel;
  readonly tracer: CallTracer | undefined;
  readonly worked: (ms: number) => void;
  readonly #entries = new Map<string, GrpcMethodEntry>();
  readonly #services = new Set<string>();
  readonly #onHandlerError: (error: unknown) => void;
  /** Number of open calls. */
  openCalls = 0;
  /** Number of open streams on all connections, including those without a call. */
  openStreams = 0;
  /** Bytes of waiting output on all connections, and apart from those, of blocked streams; see h2/send-backlog.ts. */
  queuedBytes = 0;
  blockedBytes = 0;

  constructor(options: GrpcServerOptions) {
    this.limits = options.limits;
    this.clock = options.clock;
    this.wheel = new DeadlineWheel(options.clock);
    this.tracer = options.tracer;
    this.worked = options.onWorked ?? ((): void => undefined);
    this.#onHandlerError = options.onHandlerError ?? rethrowOutside;
    const observer = options.observer ?? noopCallObserver;
    for (const [path, { method, handler, short }] of options.table.unary) {
      this.#add(path, {
        method,
        unary: handler,
        stream: undefined,
        observer: observer.method(method),
        waits: short !== true,
        isShort: typeof short === 'function' ? (short as (request: unknown) => boolean) : undefined,
        lasting: isLongLivedMethod(method),
      });
    }
    for (const [path, { method, handler }] of options.table.streams) {
      this.#add(path, {
        method,
        unary: undefined,
        stream: handler,
        observer: observer.method(method),
        waits: false,
        lasting: isLongLivedMethod(method),
      });
    }
  }

  #add(path: string, entry: GrpcMethodEntry): void {
    this.#entries.set(path, entry);
    this.#services.add(path.slice(1, path.lastIndexOf('/')));
  }

  /**
   * Checks the headers of a gRPC request. `fields` are the regular ones, with names in lower case.
   */
  head(method: string, path: string, authority: string, fields: readonly HeaderField[]): GrpcRequestHead {
    let timeout: string | undefined;
    let encoding: string | undefined;
    let contentType = '';
    for (const { name, value } of fields) {
      if (name === 'content-type') contentType = value;
      else if (name === 'grpc-timeout') timeout = value;
      else if (name === 'grpc-encoding') encoding = value;
    }
    const refuse = (httpStatus: number, code: Code, message: string): GrpcRequestHead =>
      new GrpcRequestHead({ metadata: noMetadata, httpStatus, refusal: { code, message } });
    const next = contentType.charAt(grpcContentType.length);
    if (next !== '' && next !== '+' && next !== ';') {
      return refuse(415, Code.InvalidArgument, `invalid gRPC request content-type ${JSON.stringify(contentType)}`);
    }
    if (method !== 'POST') {
      return refuse(
        405,
        Code.Internal,
        `Received a HEADERS frame with :method ${JSON.stringify(method)} which should be POST`,
      );
    }
    let timeoutMs = Infinity;
    if (timeout !== undefined) {
      const parsed = parseGrpcTimeout(timeout);
      if (typeof parsed === 'string') return refuse(400, Code.Internal, `malformed grpc-timeout: ${parsed}`);
      timeoutMs = parsed;
    }
    let metadata: CallMetadata;
    try {
      metadata = parseRequestMetadata(authority, fields);
    } catch (error) {
      if (!(error instanceof BinaryMetadataError)) throw error;
      return refuse(400, Code.Internal, error.message);
    }
    const entry = this.#entries.get(path);
    if (entry === undefined) return refuse(200, Code.Unimplemented, this.#unknown(path));
    const gzip = encoding === 'gzip';
    if (encoding !== undefined && encoding !== '' && !gzip && encoding !== 'identity') {
      return refuse(
        200,
        Code.Unimplemented,
        `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(encoding)}`,
      );
    }
    return new GrpcRequestHead({ entry, metadata, timeoutMs, gzip, contentType });
  }

  #unknown(path: string): string {
    const cut = path.lastIndexOf('/');
    if (!path.startsWith('/') || cut < 1) return `malformed method name: ${JSON.stringify(path)}`;
    const service = path.slice(1, cut);
    if (!this.#services.has(service)) return `unknown service ${service}`;
    return `unknown method ${path.slice(cut + 1)} for service ${service}`;
  }

  /**
   * Whether a connection with this many open streams may open another one. Otherwise the peer is
   * told to try again later (REFUSED_STREAM).
   */
  admits(openStreams: number): boolean {
    const { concurrentStreamsMax, concurrentStreamsWhenFull, streamsMax } = this.limits;
    return (
      openStreams < concurrentStreamsMax && (this.openStreams < streamsMax || openStreams < concurrentStreamsWhenFull)
    );
  }

  handlerError(error: unknown): void {
    this.#onHandlerError(error);
  }

  close(): void {
    this.wheel.close();
  }
}

function rethrowOutside(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}

/**
 * Responses between these sizes are compressed for clients that use gzip. Compressing smaller ones is not worthwhile,
 * and larger ones would block the event loop.
 */
const gzipResponseBytesMin = 1_024;
const gzipResponseBytesMax = 65_536;
/**
 * Requests up to this compressed size are decompressed directly, larger ones in the thread pool.
 */
const gunzipInlineBytesMax = 8_192;

const emptyBody = new Uint8Array(0);
const eof: Status = { code: Code.Unknown, message: 'EOF' };
const noRequest: Status = {
  code: Code.Internal,
  message: 'cardinality violation: received no request message from non-client-streaming RPC',
};
const manyRequests: Status = {
  code: Code.Internal,
  message: 'cardinality violation: received multiple request messages for non-client-streaming RPC',
};

/**
 * A unary or streaming call on a server. The binding passes events to it with `data`, `halfClose`
 * and `cancel`.
 */
export class ServerCall implements UnaryCall, StreamCall, DeadlineEntry, CompletedCallInfo {
  readonly peer: CallPeerInfo;
  readonly deadline: number;
  readonly span: CallSpan | undefined;
  request: unknown = undefined;
  requestBytes: Uint8Array = emptyBody;
  answer: readonly Uint8Array[] | undefined = undefined;
  response: unknown = undefined;
  failure: Status | undefined = undefined;
  user: string | undefined = undefined;
  rows = 0;
  rowsInAll = 0;
  keysScanned = 0;
  agreedMs: number | undefined = undefined;
  workedMs: number | undefined = undefined;
  cancelled = false;
  onCancel: (() => void) | undefined = undefined;
  onMessage: ((message: unknown) => void) | undefined = undefined;
  onHalfClose: (() => void) | undefined = undefined;
  onDrain: (() => void) | undefined = undefined;
  deadlinePrev: DeadlineEntry | undefined = undefined;
  deadlineNext: DeadlineEntry | undefined = undefined;
  /**
   * Whether a status was sent or the call was cancelled, so that the binding may discard further
   * data.
   */
  done = false;
  readonly #server: GrpcServer;
  readonly #head: GrpcRequestHead;
  readonly #entry: GrpcMethodEntry;
  readonly #transport: CallTransport;
  readonly #startedMs: number;
  #reader: GrpcMessageReader | undefined = undefined;
  /** Number of received messages; a call without a request stream has one. */
  #messages = 0;
  #paused = false;
  #inflating = false;
  #halfClosed = false;
  #wantsDrain = false;
  #draining = false;
  /** For a response sent in parts: its announced size, the remaining bytes, and its first part. */
  #announced = 0;
  #remainingBytes = 0;
  #firstParts: readonly Uint8Array[] | undefined = undefined;

  /**
   * `head.entry` must be set, since no call is created for a rejected request. `nowMs` is the monotonic time of
   * arrival. `timeoutMs` is passed separately, so that requests that differ only in their timeout can share one `head`.
   */
  constructor(
    server: GrpcServer,
    head: GrpcRequestHead,
    carrier: CallTransport,
    peer: CallPeerInfo,
    nowMs: number,
    timeoutMs: number,
  ) {
    this.#server = server;
    this.#head = head;
    this.#entry = head.entry as GrpcMethodEntry;
    this.#transport = carrier;
    this.peer = peer;
    this.#startedMs = nowMs;
    this.deadline = nowMs + timeoutMs;
    server.openCalls++;
    this.span = server.tracer?.call(this.#entry.method.path, head.metadata, peer.local ?? '', nowMs);
    this.#entry.observer.started();
  }

  get method(): MethodDef {
    return this.#entry.method;
  }

  get metadata(): CallMetadata {
    return this.#head.metadata;
  }

  get bufferedBytes(): number {
    return this.#transport.bufferedBytes;
  }

  get waitsForConnection(): boolean {
    return this.#transport.sendable === true;
  }

  get congested(): boolean {
    return this.#transport.congested === true;
  }

  get connectionLoad(): ConnectionLoad | undefined {
    return this.#transport.connectionLoad;
  }

  /** Bytes in memory for incomplete or undelivered messages. */
  get heldBytes(): number {
    return this.#reader?.heldBytes ?? 0;
  }

  /** Whether all request messages have arrived, so that only the client's half-close is missing. */
  get inputComplete(): boolean {
    return this.#messages > 0 && !this.#entry.method.requestStream;
  }

  /**
   * Starts the deadline timer and, for a streaming method, the handler. The transport calls this once, as soon as the
   * call is allowed to send a response.
   */
  start(): void {
    if (this.deadline !== Infinity) {
      if (this.deadline <= this.#startedMs) {
        this.#finish(errors.contextDeadlineExceeded);
        return;
      }
      this.#server.wheel.arm(this);
    }
    this.begin();
  }

  /**
   * Starts the streaming handler without a deadline timer. For transports that enforce the deadline by calling
   * `onDeadline` themselves.
   */
  begin(): void {
    const handler = this.#entry.stream;
    if (handler === undefined) return;
    try {
      handler(this);
    } catch (error) {
      this.#onHandlerThrow(error);
    }
  }

  // ---- called by the binding

  /**
   * Handles `chunk[start, end)`, the next bytes of the request's body. They are kept until their messages are handled.
   */
  data(chunk: Uint8Array, start: number, end: number): void {
    if (this.done) return;
    if (this.#reader === undefined) {
      // The usual case: a whole message in a single chunk.
      if (!this.#paused && end - start >= 5 && chunk[start] === 0) {
        const length =
          (((chunk[start + 1] as number) << 24) |
            ((chunk[start + 2] as number) << 16) |
            ((chunk[start + 3] as number) << 8) |
            (chunk[start + 4] as number)) >>>
          0;
        if (length === end - start - 5 && length <= this.#server.limits.recvMessageBytesMax) {
          this.#deliver(chunk.subarray(start + 5, end));
          return;
        }
      }
      this.#reader = new GrpcMessageReader();
    }
    this.#reader.push(chunk.subarray(start, end));
    this.#pump();
  }

  /** Handles a complete message, for transports that deliver whole messages rather than a byte stream. */
  message(body: Uint8Array): void {
    if (!this.done) this.#deliver(body);
  }

  halfClose(): void {
    if (this.done || this.#halfClosed) return;
    this.#halfClosed = true;
    if (!this.#paused && !this.#inflating) this.#endOfInput();
  }

  /** Called when the peer has reset the stream, or the connection is closed. */
  cancel(): void {
    if (this.done) return;
    this.cancelled = true;
    this.#close(Code.Canceled);
    this.#notifyCancel();
  }

  /** Called when the transport's queue has fallen below the low-water mark. */
  drained(): void {
    if (!this.#wantsDrain || this.done || this.#draining) return;
    this.#wantsDrain = false;
    const onDrain = this.onDrain;
    if (onDrain === undefined) return;
    this.#draining = true;
    try {
      onDrain();
    } catch (error) {
      this.#onHandlerThrow(error);
    } finally {
      this.#draining = false;
    }
  }

  onDeadline(): void {
    if (this.done) return;
    this.cancelled = true;
    this.#finish(errors.contextDeadlineExceeded);
    this.#notifyCancel();
  }

  /**
   * Fails the call because of a client error, an exceeded limit or an exception. Also calls the handler's `onCancel`,
   * so that the handler can release its resources.
   */
  refuse(status: Status): void {
    if (this.done) return;
    this.cancelled = true;
    this.#finish(status);
    this.#notifyCancel();
  }

  // ---- called by the handler

  reply(response: unknown): void {
    if (this.done) return;
    this.response = response;
    if (this.#head.gzip) {
      this.#sendBody([this.#entry.method.response.encode(response as never)], true);
      return;
    }
    // Set `done` before calling the transport, which may synchronously report that the stream has ended.
    this.done = true;
    const bytes = this.#transport.sendMessage(this.#entry.method.response as ProtoCodec<unknown>, response, true);
    this.#entry.observer.sent(bytes);
    this.#close(Code.OK);
  }

  replyEncoded(parts: readonly Uint8Array[]): void {
    if (!this.done) this.#sendBody(parts, true);
  }

  replyBegin(bytes: number): boolean {
    if (this.done || this.#isTooLarge(bytes)) return false;
    this.#transport.sendBegin(bytes);
    this.#announced = bytes;
    this.#remainingBytes = bytes;
    return true;
  }

  replyPart(parts: readonly Uint8Array[]): boolean {
    if (this.done) return false;
    // The log only needs the beginning of the response.
    this.#firstParts ??= parts.slice(0, 1);
    for (const part of parts) this.#remainingBytes -= part.length;
    invariant(this.#remainingBytes >= 0, 'an answer is as long as announced', { method: this.#entry.method.path });
    const last = this.#remainingBytes === 0;
    if (last) this.done = true;
    this.#transport.sendMore(parts, last);
    if (!last) return this.#afterSend();
    this.#entry.observer.sent(this.#announced);
    this.#closeWithResponse(this.#firstParts);
    return true;
  }

  send(response: unknown): boolean {
    if (this.done) return false;
    if (this.#head.gzip) this.#sendBody([this.#entry.method.response.encode(response as never)], false);
    else
      this.#entry.observer.sent(
        this.#transport.sendMessage(this.#entry.method.response as ProtoCodec<unknown>, response, false),
        this,
      );
    return this.#afterSend();
  }

  sendEncoded(parts: readonly Uint8Array[]): boolean {
    if (this.done) return false;
    this.#sendBody(parts, false);
    return this.#afterSend();
  }

  end(): void {
    if (!this.done) this.#finish(ok);
  }

  fail(status: Status): void {
    if (!this.done) this.#finish(status);
  }

  pause(): void {
    if (this.#paused || this.done) return;
    this.#paused = true;
    this.#transport.setPaused(true);
  }

  resume(): void {
    if (!this.#paused || this.done) return;
    this.#paused = false;
    if (this.#inflating) return;
    if (this.#reader !== undefined) this.#pump();
    if (this.#paused || this.done || this.#inflating) return;
    this.#transport.setPaused(false);
    if (this.#halfClosed) this.#endOfInput();
  }

  // ---- internal

  #afterSend(): boolean {
    if (this.done) return false;
    if (this.#transport.bufferedBytes < this.#server.limits.streamHighWaterBytes) return true;
    this.#wantsDrain = true;
    return false;
  }

  #sendBody(parts: readonly Uint8Array[], last: boolean): void {
    let bytes = 0;
    // `for…of` would allocate an iterator for each response.
    for (let i = 0; i < parts.length; i++) bytes += (parts[i] as Uint8Array).length;
    if (this.#isTooLarge(bytes)) return;
    if (last) this.done = true;
    if (this.#head.gzip && bytes >= gzipResponseBytesMin && bytes <= gzipResponseBytesMax) {
      const zipped = gzipSync(parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts), {
        level: zlibConstants.Z_BEST_SPEED,
      });
      this.#transport.sendParts([zipped], zipped.length, true, last);
    } else this.#transport.sendParts(parts, bytes, false, last);
    this.#entry.observer.sent(bytes, this);
    if (!last) return;
    this.#closeWithResponse(parts);
  }

  #closeWithResponse(parts: readonly Uint8Array[]): void {
    this.answer = parts;
    this.#close(Code.OK);
    this.answer = undefined;
  }

  /** Fails the call when a response of this size exceeds the limit. */
  #isTooLarge(bytes: number): boolean {
    const limit = this.#server.limits.sendMessageBytesMax;
    if (bytes <= limit) return false;
    this.refuse({
      code: Code.ResourceExhausted,
      message: `grpc: trying to send message larger than max (${bytes} vs. ${limit})`,
    });
    return true;
  }

  /** Sends a status and ends the call. In the middle of a response message, the stream can only be aborted. */
  #finish(status: Status): void {
    this.done = true;
    this.failure = status;
    if (this.#remainingBytes > 0) this.#transport.abortMidMessage(status);
    else this.#transport.sendStatus(status);
    this.#close(status.code);
  }

  #close(code: Code): void {
    this.done = true;
    this.#reader = undefined;
    this.#server.openCalls--;
    if (this.deadlineNext !== undefined) this.#server.wheel.disarm(this);
    this.#entry.observer.handled(this, code, this.#server.clock.mono() - this.#startedMs);
    if (this.span !== undefined) this.span.finish(code);
  }

  #notifyCancel(): void {
    const onCancel = this.onCancel;
    this.onCancel = undefined;
    if (onCancel === undefined) return;
    try {
      onCancel();
    } catch (error) {
      this.#server.handlerError(error);
    }
  }

  #onHandlerThrow(error: unknown): void {
    if (error instanceof RpcError) {
      this.refuse(error.status);
      return;
    }
    this.refuse({ code: Code.Internal, message: error instanceof InvariantError ? error.message : 'internal error' });
    this.#server.handlerError(error);
  }

  /** Delivers complete messages while the handler accepts them. */
  #pump(): void {
    const reader = this.#reader as GrpcMessageReader;
    const limit = this.#server.limits.recvMessageBytesMax;
    while (!this.#paused && !this.done && !this.#inflating) {
      if (!reader.next(limit)) break;
      if (reader.tooLarge) {
        this.refuse({
          code: Code.ResourceExhausted,
          message: `grpc: received message larger than max (${reader.length} vs. ${limit})`,
        });
        return;
      }
      const flag = reader.flag;
      const body = reader.body;
      if (flag === 0) this.#deliver(body);
      else if (flag !== 1)
        this.refuse({ code: Code.Internal, message: `grpc: received unexpected payload format ${flag}` });
      else if (!this.#head.gzip) {
        this.refuse({ code: Code.Internal, message: 'grpc: compressed flag set with identity or empty encoding' });
      } else this.#inflate(body);
    }
  }

  #inflate(body: Uint8Array): void {
    const options = { maxOutputLength: this.#server.limits.recvMessageBytesMax };
    if (body.length <= gunzipInlineBytesMax) {
      let plain: Uint8Array;
      try {
        plain = gunzipSync(body, options);
      } catch (error) {
        this.refuse(this.#inflateStatus(error));
        return;
      }
      this.#deliver(plain);
      return;
    }
    this.#inflating = true;
    this.#transport.setPaused(true);
    gunzip(body, options, (error, plain) => {
      this.#inflating = false;
      if (this.done) return;
      if (error !== null) {
        this.refuse(this.#inflateStatus(error));
        return;
      }
      this.#deliver(plain);
      if (this.done || this.#paused) return;
      this.#pump();
      if (this.done || this.#paused || this.#inflating) return;
      this.#transport.setPaused(false);
      if (this.#halfClosed) this.#endOfInput();
    });
  }

  #inflateStatus(error: unknown): Status {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') {
      const limit = this.#server.limits.recvMessageBytesMax;
      return {
        code: Code.ResourceExhausted,
        message: `grpc: received message after decompression larger than max ${limit}`,
      };
    }
    return { code: Code.Internal, message: `grpc: failed to decompress the message: ${(error as Error).message}` };
  }

  #deliver(body: Uint8Array): void {
    const entry = this.#entry;
    const first = this.#messages++ === 0;
    if (!first && !entry.method.requestStream) {
      // The method takes only one request message. As in grpc-go, a unary call ignores further ones, and a
      // server-streaming call fails.
      if (entry.unary === undefined) this.refuse(manyRequests);
      return;
    }
    let message: unknown;
    try {
      message = entry.method.request.decode(body);
    } catch (error) {
      if (!(error instanceof ProtoDecodeError)) {
        this.#onHandlerThrow(error);
        return;
      }
      const what =
        entry.unary === undefined ? 'failed to unmarshal the received message' : 'error unmarshalling request';
      this.refuse({ code: Code.Internal, message: `grpc: ${what}: proto: cannot parse invalid wire-format data` });
      return;
    }
    entry.observer.received(body.length, this);
    try {
      if (entry.unary !== undefined) {
        this.request = message;
        this.requestBytes = body;
        entry.unary(this);
      } else this.onMessage?.(message);
    } catch (error) {
      this.#onHandlerThrow(error);
    }
  }

  #endOfInput(): void {
    if (this.done) return;
    const held = this.#reader?.heldBytes ?? 0;
    const unary = this.#entry.unary !== undefined;
    // As in grpc-go, a truncated message fails with "unexpected EOF" (code Internal on streams), and a truncated length
    // prefix counts as a plain end of input.
    if (held > 0 && unary) {
      if (this.#messages === 0) this.refuse({ code: Code.Unknown, message: held < 5 ? 'EOF' : 'unexpected EOF' });
      return;
    }
    if (held >= 5) {
      this.refuse({ code: Code.Internal, message: 'unexpected EOF' });
      return;
    }
    if (this.#messages === 0 && !this.#entry.method.requestStream) {
      this.refuse(unary ? eof : noRequest);
      return;
    }
    if (unary) return;
    try {
      this.onHalfClose?.();
    } catch (error) {
      this.#onHandlerThrow(error);
    }
  }
}

const ok: Status = { code: Code.OK, message: '' };
