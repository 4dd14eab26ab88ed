/**
 * A `Channel` that calls a `GrpcHandlerTable` in the same process. Used for embedded members, the JSON
 * gateway, locks and elections, the proxy, and tests. Every message passes through its codec, so
 * that each side has its own objects, with defaults filled in.
 */
import type { Timer } from '../base/clock.ts';
import { Queue } from '../base/queue.ts';
import { HandleList } from '../base/handle-list.ts';
import type { MethodDef } from '../api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../api/proto-io.ts';
import { Code, RpcError, type Status } from '../api/status.ts';
import type { ConnectionLoad, CallMetadata, CallPeerInfo } from './call.ts';
import type { CallOptions, Channel, ClientStream } from './channel.ts';
import { canceledStatus, channelClosedStatus } from './client/channel-options.ts';
import { defaultWireLimits } from './server/limits.ts';
import {
  type CallTransport,
  GrpcRequestHead,
  GrpcServer,
  type GrpcServerOptions,
  ServerCall,
} from './server/server-call.ts';

export interface InProcessOptions extends Omit<GrpcServerOptions, 'limits'> {
  /** The caller as handlers see it. */
  readonly peer?: CallPeerInfo | undefined;
  /** Called when the channel is closed. */
  readonly onClosed?: (() => void) | undefined;
}

export interface InProcessCallOptions extends Omit<CallOptions, 'metadata'> {
  readonly metadata?: CallOptions['metadata'] | CallMetadata;
  /** Overrides the channel's `peer` (the caller as handlers see it) for this call. */
  readonly peer?: CallPeerInfo | undefined;
  /** The load of this call's client, for handlers that limit it. */
  readonly load?: ConnectionLoad | undefined;
  /** The request on a client's connection for which this call is made. Large reads wait while it is congested. */
  readonly origin?: { readonly congested?: boolean } | undefined;
}

export interface InProcessStream<Req, Res> extends ClientStream<Req, Res> {
  /** Calls `done` once the handler has taken all requests that were sent, or the call is over. */
  whenRequestsTaken(done: () => void): void;
}

const inProcessPeer: CallPeerInfo = { address: 'in-process', commonName: undefined, viaGateway: false };
const ok: Status = { code: Code.OK, message: '' };

/** A response that is passed on as its handler has encoded it, in any number of buffers. */
const encodedResponse = {} as ProtoCodec<readonly Uint8Array[]>;

/** Returns the same method for an `InProcessChannel`, which then neither joins nor decodes its responses. */
export function withEncodedResponse<Req = object, Res = unknown>(
  method: MethodDef<Req, Res>,
): MethodDef<Req, readonly Uint8Array[]> {
  return { ...method, response: encodedResponse };
}

function decodeResponse<Res>(codec: ProtoCodec<Res>, parts: readonly Uint8Array[]): Res {
  if ((codec as unknown) === encodedResponse) return parts as Res;
  return codec.decode(parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts));
}

export class InProcessChannel implements Channel {
  readonly endpoint = 'in-process';
  readonly ready = true;
  readonly #server: GrpcServer;
  readonly #peer: CallPeerInfo;
  readonly #onClosed: (() => void) | undefined;
  /** Cached request headers for calls without metadata, by method path. */
  readonly #heads = new Map<string, GrpcRequestHead>();
  readonly #open = new HandleList<ClientEnd>();
  readonly #undelivered = new UndeliveredBytes();
  /** The status with which new calls fail once the channel is closed; undefined while it is open. */
  #closed: Status | undefined;

  constructor(options: InProcessOptions) {
    this.#server = new GrpcServer({ ...options, limits: defaultWireLimits });
    this.#peer = options.peer ?? inProcessPeer;
    this.#onClosed = options.onClosed;
  }

  connect(): Promise<void> {
    return Promise.resolve();
  }

  unary<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: InProcessCallOptions,
  ): Promise<Res> {
    return new Promise((resolve, reject) => {
      const body = method.request.encode(request);
      const end = new UnaryEnd(method.response, resolve, reject);
      this.#begin(end, method.path, options);
      end.call?.message(body);
    });
  }

  stream<Req, Res>(method: MethodDef<Req, Res>, options?: InProcessCallOptions): InProcessStream<Req, Res> {
    const end = new StreamEnd(method);
    this.#begin(end, method.path, options);
    return end;
  }

  close(status: Status = channelClosedStatus): void {
    this.#closed = status;
    for (const end of this.#open.items()) end.leave(status);
    this.#onClosed?.();
  }

  /**
   * Refuses new calls and calls `done` immediately. There is no connection to close, so it need not wait for open
   * calls.
   */
  drain(done: () => void): void {
    this.#closed = channelClosedStatus;
    done();
  }

  #begin(end: ClientEnd, path: string, options: InProcessCallOptions = {}): void {
    const head = this.#head(path, options.metadata);
    const refusal = this.#closed ?? head.refusal;
    if (refusal !== undefined) return end.sendStatus(refusal);
    const { peer = this.#peer, timeoutMs, signal } = options;
    const { clock } = this.#server;
    const call = new ServerCall(this.#server, head, end, peer, clock.mono(), timeoutMs ?? Infinity);
    end.began(call, this.#open, options.load);
    if (options.origin !== undefined) end.relay = { origin: options.origin, undelivered: this.#undelivered };
    if (signal?.aborted === true) return end.leave(canceledStatus);
    if (signal !== undefined) end.cancelOnSignal(signal);
    if (timeoutMs !== undefined && timeoutMs <= 0) return call.onDeadline();
    if (timeoutMs !== undefined) end.timer = clock.after(timeoutMs, () => call.onDeadline());
    call.begin();
  }

  #head(path: string, metadata: InProcessCallOptions['metadata']): GrpcRequestHead {
    let head = this.#heads.get(path);
    if (head === undefined) {
      head = this.#server.head('POST', path, '', []);
      this.#heads.set(path, head);
    }
    const { entry } = head;
    return metadata === undefined || entry === undefined
      ? head
      : new GrpcRequestHead({ entry, metadata: toCallMetadata(metadata) });
  }
}

/**
 * Counts the responses of the current microtask. Their callers have not written them to a connection yet, and one read
 * index can answer thousands of reads at once.
 */
class UndeliveredBytes {
  bytes = 0;

  add(parts: readonly Uint8Array[]): void {
    if (this.bytes === 0) queueMicrotask(() => (this.bytes = 0));
    for (const { length } of parts) this.bytes += length;
  }
}

/** The client's end of a call, which receives the handler's response. */
abstract class ClientEnd implements CallTransport {
  /** The server's side of the call; undefined if the server refused the call. */
  call: ServerCall | undefined = undefined;
  connectionLoad: ConnectionLoad | undefined = undefined;
  /** Set if the responses go on to a client's connection. */
  relay: { readonly origin: { readonly congested?: boolean }; readonly undelivered: UndeliveredBytes } | undefined =
    undefined;
  timer: Timer | undefined = undefined;
  bufferedBytes = 0;
  protected over = false;
  #open: HandleList<ClientEnd> | undefined = undefined;
  #openNumber = -1;
  #forgetSignal: (() => void) | undefined = undefined;
  #parts: Uint8Array[] = [];

  abstract setPaused(paused: boolean): void;
  protected abstract received(parts: readonly Uint8Array[]): void;
  protected abstract ended(status: Status): void;

  get congested(): boolean {
    if (this.relay === undefined) return false;
    const { origin, undelivered } = this.relay;
    return origin.congested === true || undelivered.bytes > defaultWireLimits.connectionHighWaterBytes;
  }

  began(call: ServerCall, open: HandleList<ClientEnd>, load: ConnectionLoad | undefined): void {
    this.call = call;
    this.connectionLoad = load;
    this.#open = open;
    this.#openNumber = open.add(this);
  }

  cancelOnSignal(signal: AbortSignal): void {
    const leave = (): void => this.leave(canceledStatus);
    signal.addEventListener('abort', leave);
    this.#forgetSignal = () => signal.removeEventListener('abort', leave);
  }

  /** Ends the call on behalf of the client. */
  leave(status: Status): void {
    if (this.over) return;
    this.sendStatus(status);
    this.call?.cancel();
  }

  sendMessage(codec: ProtoCodec<unknown>, message: unknown, last: boolean): number {
    const body = codec.encode(message as never);
    this.#take([body], last);
    return body.length;
  }

  sendParts(parts: readonly Uint8Array[], _bytes: number, _compressed: boolean, last: boolean): void {
    this.#take(parts, last);
  }

  sendBegin(): void {}

  sendMore(parts: readonly Uint8Array[], last: boolean): void {
    this.#parts.push(...parts);
    if (last) this.#take(this.#parts, true);
  }

  abortMidMessage(status: Status): void {
    this.sendStatus(status);
  }

  sendStatus(status: Status): void {
    if (this.over) return;
    this.over = true;
    this.#open?.delete(this.#openNumber);
    this.timer?.cancel();
    this.#forgetSignal?.();
    this.ended(status);
  }

  #take(parts: readonly Uint8Array[], last: boolean): void {
    this.relay?.undelivered.add(parts);
    this.received(parts);
    if (last) this.sendStatus(ok);
  }
}

class UnaryEnd<Res> extends ClientEnd {
  readonly #codec: ProtoCodec<Res>;
  readonly #resolve: (response: Res) => void;
  readonly #reject: (error: RpcError) => void;
  #response: readonly Uint8Array[] = [];

  constructor(codec: ProtoCodec<Res>, resolve: (response: Res) => void, reject: (error: RpcError) => void) {
    super();
    this.#codec = codec;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  setPaused(): void {}

  protected received(parts: readonly Uint8Array[]): void {
    this.#response = parts;
  }

  protected ended(status: Status): void {
    if (status.code === Code.OK) this.#resolve(decodeResponse(this.#codec, this.#response));
    else this.#reject(new RpcError(status, { unsent: this.call === undefined }));
  }
}

/** Each side is notified of the other's actions in a microtask, never re-entrantly. */
class StreamEnd<Req, Res> extends ClientEnd implements InProcessStream<Req, Res> {
  onMessage: ((message: Res) => void) | undefined = undefined;
  readonly #method: MethodDef<Req, Res>;
  readonly #requests = new Queue<Uint8Array>();
  readonly #responses = new Queue<{ readonly parts: readonly Uint8Array[]; readonly bytes: number }>();
  #halfClosed = false;
  #handlerPaused = false;
  #paused = false;
  #status: Status | undefined = undefined;
  #onEnd: ((status: Status) => void) | undefined = undefined;
  #onRequestsTaken: (() => void) | undefined = undefined;
  #scheduled = false;

  constructor(method: MethodDef<Req, Res>) {
    super();
    this.#method = method;
  }

  get onEnd(): ((status: Status) => void) | undefined {
    return this.#onEnd;
  }

  /**
   * Sets the callback for the end of the stream. It runs even if the stream has already ended, which can happen when a
   * client receives the stream through a promise.
   */
  set onEnd(onEnd: ((status: Status) => void) | undefined) {
    this.#onEnd = onEnd;
    this.#schedule();
  }

  send(request: MessageInit<Req>): void {
    if (this.over || this.#halfClosed) return;
    this.#requests.push(this.#method.request.encode(request));
    this.#schedule();
  }

  whenRequestsTaken(done: () => void): void {
    this.#onRequestsTaken = done;
    this.#schedule();
  }

  halfClose(): void {
    this.#halfClosed = true;
    this.#schedule();
  }

  cancel(): void {
    this.leave(canceledStatus);
  }

  override leave(status: Status): void {
    // The client reads no more messages.
    this.#responses.takeAll();
    super.leave(status);
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    this.#paused = false;
    this.#schedule();
  }

  setPaused(paused: boolean): void {
    this.#handlerPaused = paused;
    this.#schedule();
  }

  protected received(parts: readonly Uint8Array[]): void {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    this.#responses.push({ parts, bytes });
    this.bufferedBytes += bytes;
    this.#schedule();
  }

  protected ended(status: Status): void {
    this.#status = status;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    queueMicrotask(() => {
      this.#scheduled = false;
      this.#feedHandler();
      this.#feedClient();
      if (this.#requests.length > 0 && !this.over) return;
      const done = this.#onRequestsTaken;
      this.#onRequestsTaken = undefined;
      done?.();
    });
  }

  #feedHandler(): void {
    while (!this.over && !this.#handlerPaused) {
      const body = this.#requests.shift();
      if (body !== undefined) this.call?.message(body);
      else {
        if (this.#halfClosed) this.call?.halfClose();
        return;
      }
    }
  }

  #feedClient(): void {
    while (!this.#paused) {
      const response = this.#responses.shift();
      if (response === undefined) break;
      this.bufferedBytes -= response.bytes;
      this.onMessage?.(decodeResponse(this.#method.response, response.parts));
    }
    if (this.bufferedBytes < defaultWireLimits.streamHighWaterBytes) this.call?.drained();
    const status = this.#status;
    if (status === undefined || this.#responses.length > 0 || this.#onEnd === undefined) return;
    this.#status = undefined;
    this.#onEnd(status);
  }
}

export function toCallMetadata(given: NonNullable<InProcessCallOptions['metadata']>): CallMetadata {
  if (given instanceof Map) return given as CallMetadata;
  return new Map(
    Object.entries(given).map(([name, value]) => [
      name,
      [name.endsWith('-bin') ? Buffer.from(value, 'latin1') : value],
    ]),
  );
}
