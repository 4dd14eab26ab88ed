/**
 * The client `Channel` on @grpc/grpc-js, with our own codecs. Loaded only by programs that need a
 * long-lived client.
 */
import {
  type ChannelCredentials,
  Client,
  connectivityState,
  credentials,
  Metadata,
  type ClientDuplexStream,
  type StatusObject,
} from '@grpc/grpc-js';
import { isIP } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import type { MethodDef } from '../../api/gen/methods.ts';
import { ProtoDecodeError, type ProtoCodec, type MessageInit } from '../../api/proto-io.ts';
import { RpcError, type Status } from '../../api/status.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { CallOptions, Channel, ClientStream } from '../channel.ts';
import { verifyServerIdentity, ReloadingClientTls } from './client-tls.ts';
import { Http2ErrorCode } from '../h2/frames.ts';
import {
  extractErrorReason,
  findPlainOkStatus,
  isOutOfStreamIds,
  localStatus,
  wasNotProcessed,
} from './grpc-js-status.ts';
import { findGrpcProxyVariable } from './no-proxy.ts';
import { OpenCalls } from './open-calls.ts';
import { rstStreamToGrpcStatus } from './reset-status.ts';
import {
  authorityHeader,
  canceledStatus,
  channelClosedStatus,
  deadlineExceededStatus,
  splitTcpAddress,
  clientPingIntervalMs,
  clientPingTimeoutMs,
  sendTooLargeStatus,
  decodeErrorStatus,
  dialErrorStatus,
  expectedServerName,
  type ChannelOptions,
  type ChannelTarget,
  type ChannelTls,
} from './channel-options.ts';
import { StreamEndNotifier } from './stream-end-notifier.ts';
import { tlsServerName } from '../../base/host-port.ts';
import { lookupIntervalMs } from '../dial/decide.ts';
import { GrpcJsDialer } from '../dial/grpc-js-dialer.ts';

/** Opens a channel; connects when first used. */
export function connectGrpcJs(target: ChannelTarget, options: ChannelOptions): Channel {
  return new GrpcJsChannel(target, options);
}

/**
 * The flow-control window, per call and per connection. With Node's default of 64 KiB, a distant server would stall
 * after each 64 KiB. With a much larger window, a ping ack could queue behind data for too long on a slow link, and
 * grpc-js would close the connection.
 */
const windowBytes = 1_048_576;
/** Initial and maximum reconnect backoff, ms. */
const backoffMinMs = 50;
const backoffMaxMs = 1_000;
/**
 * The longest single wait for a change in connection state, in ms. It is short because grpc-js's timer for this wait
 * outlives `close`, and keeps the process alive.
 */
const waitMs = 200;
/**
 * After connecting has failed, how long to wait for grpc-js to report the reason, in ms. The shorter
 * `connectErrorLateMs` applies if the call's own deadline ends before the connect timeout.
 */
const connectErrorWaitMs = 250;
const connectErrorLateMs = 20;

/** A grpc-js client, and the number of its open calls. */
interface CountedClient {
  readonly client: Client;
  calls: number;
}

class GrpcJsChannel implements Channel {
  readonly endpoint: string;
  readonly #createClient: () => Client;
  /** Takes the new calls. */
  #current: CountedClient;
  /** Clients whose stream ids are used up. Each is closed after its last call. */
  readonly #retired = new Set<CountedClient>();
  readonly #options: ChannelOptions;
  readonly #open = new OpenCalls(() => this.close());
  readonly #dialer: GrpcJsDialer;
  #connecting: Promise<void> | undefined;

  constructor(target: ChannelTarget, options: ChannelOptions) {
    this.endpoint = target.text;
    this.#options = options;
    this.#dialer = new GrpcJsDialer(options.connectTimeoutMs);
    const serverName = chooseServerName(target, options.tls);
    const channelCredentials = createChannelCredentials(target, options.tls, this.#dialer);
    this.#createClient = () =>
      this.#dialer.control(
        new Client(target.unix ? `unix:${target.address}` : target.address, channelCredentials, {
          'grpc.max_send_message_length': -1,
          'grpc.max_receive_message_length': options.receiveBytesMax,
          'grpc-node.flow_control_window': windowBytes,
          'grpc.initial_reconnect_backoff_ms': backoffMinMs,
          'grpc.min_reconnect_backoff_ms': backoffMinMs,
          'grpc.max_reconnect_backoff_ms': backoffMaxMs,
          'grpc.dns_min_time_between_resolutions_ms': lookupIntervalMs,
          // The client library decides on retries; it never repeats a write that may have been applied.
          'grpc.enable_retries': 0,
          // Channelz's statistics cost time on every call. The library reports through diagnostics channels.
          'grpc.enable_channelz': 0,
          'grpc.use_local_subchannel_pool': 1,
          'grpc.service_config_disable_resolution': 1,
          'grpc.default_authority': authorityHeader(target),
          'grpc.enable_http_proxy': findGrpcProxyVariable(target, process.env) === undefined ? 0 : 1,
          ...(serverName === undefined ? {} : { 'grpc.ssl_target_name_override': serverName }),
          ...(options.keepaliveMs > 0
            ? {
                'grpc.keepalive_time_ms': clientPingIntervalMs(options.keepaliveMs),
                'grpc.keepalive_timeout_ms': clientPingTimeoutMs(options.keepaliveTimeoutMs),
                'grpc.keepalive_permit_without_calls': options.keepaliveWithoutCalls === true ? 1 : 0,
              }
            : {}),
        }),
      );
    this.#current = { client: this.#createClient(), calls: 0 };
  }

  get #client(): Client {
    return this.#current.client;
  }

  /**
   * Replaces the client if its connection has run out of stream ids (RFC 9113 §5.1.1). Node fails only the new streams,
   * so grpc-js would keep that connection forever. Its open calls and streams continue.
   */
  #onCallEnded(used: CountedClient, status: Pick<StatusObject, 'code' | 'details'> | null): void {
    if (status !== null && isOutOfStreamIds(status) && used === this.#current && !this.#open.closed) {
      this.#retired.add(used);
      this.#current = { client: this.#createClient(), calls: 0 };
    }
    if (--used.calls === 0 && this.#retired.delete(used)) closeClient(used.client);
  }

  async unary<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: CallOptions = {},
  ): Promise<Res> {
    const body = asBuffer(method.request.encode(request));
    if (body.length > this.#options.sendBytesMax)
      throw new RpcError(sendTooLargeStatus(body.length, this.#options.sendBytesMax));
    const deadline = options.timeoutMs === undefined ? Infinity : Date.now() + options.timeoutMs;
    if (options.signal?.aborted === true) throw new RpcError(canceledStatus, { unsent: true });
    const { refusal } = this.#open;
    if (refusal !== undefined) throw new RpcError(refusal, { unsent: true });
    const metadata = toGrpcJsMetadata(options);
    if (!this.ready) await this.#connect(deadline, options.signal);
    if (this.#open.closed) throw new RpcError(channelClosedStatus, { unsent: true });
    return new Promise<Res>((resolve, reject) => {
      let canceled = false;
      const used = this.#current;
      used.calls++;
      const call = withoutStackTraces(() =>
        this.#client.makeUnaryRequest(
          method.path,
          (b: Buffer) => b,
          (b: Buffer) => decodeOrError(method.response, b),
          body,
          metadata,
          deadline === Infinity ? {} : { deadline },
          (error, response) => {
            this.#onCallEnded(used, error);
            this.#open.forget(handle);
            options.signal?.removeEventListener('abort', abort);
            if (error !== null && isOutOfStreamIds(error)) {
              const timeoutMs = deadline === Infinity ? undefined : deadline - Date.now();
              resolve(this.unary(method, request, { ...options, timeoutMs }));
            } else if (error !== null) {
              const unsent = wasNotProcessed(error);
              const status = unsent
                ? rstStreamToGrpcStatus(Http2ErrorCode.refusedStream)
                : localStatus(error, { canceled, closed: this.#open.closed, deadline });
              reject(new RpcError(status, { cause: error, unsent }));
            } else if (response instanceof RpcError) reject(response);
            else resolve(response as Res);
          },
        ),
      );
      const abort = (): void => {
        canceled = true;
        cancelCall(call);
      };
      const handle = { closed: abort };
      this.#open.add(handle);
      options.signal?.addEventListener('abort', abort);
    });
  }

  stream<Req, Res>(method: MethodDef<Req, Res>, options: CallOptions = {}): ClientStream<Req, Res> {
    const stream = new GrpcJsStream<Req, Res>(method, this.#options.sendBytesMax, () => this.#open.forget(stream));
    this.#open.add(stream);
    const deadline = options.timeoutMs === undefined ? Infinity : Date.now() + options.timeoutMs;
    let metadata: Metadata;
    try {
      if (options.signal?.aborted === true) throw new RpcError(canceledStatus);
      if (this.#open.refusal !== undefined) throw new RpcError(this.#open.refusal);
      metadata = toGrpcJsMetadata(options);
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      stream.failSoon(error.status);
      return stream;
    }
    const abort = (): void => stream.cancel();
    options.signal?.addEventListener('abort', abort, { once: true });
    stream.onClosed = () => options.signal?.removeEventListener('abort', abort);
    const open = (): void => {
      if (stream.ended) return;
      const call = this.#client.makeBidiStreamRequest(
        method.path,
        (b: Buffer) => b,
        (b: Buffer) => decodeOrError(method.response, b),
        metadata,
        deadline === Infinity ? {} : { deadline },
      );
      const used = this.#current;
      used.calls++;
      call.once('status', (status: StatusObject) => this.#onCallEnded(used, status));
      stream.attach(call as ClientDuplexStream<Buffer, Res | RpcError>, (status, canceled) =>
        localStatus(status, { canceled, closed: this.#open.closed, deadline }),
      );
    };
    if (this.ready) open();
    else {
      this.#connect(deadline, undefined).then(open, (error: unknown) =>
        stream.failSoon(error instanceof RpcError ? error.status : dialErrorStatus(String(error))),
      );
    }
    return stream;
  }

  close(): void {
    if (!this.#open.end()) return;
    for (const { client } of [this.#current, ...this.#retired]) closeClient(client);
    this.#dialer.close();
  }

  drain(done: () => void): void {
    this.#open.drain(done);
  }

  /** Whether the connection is open. Reading this also makes grpc-js reconnect if an idle connection was lost. */
  get ready(): boolean {
    return !this.#open.closed && this.#client.getChannel().getConnectivityState(true) === connectivityState.READY;
  }

  get bytesRead(): number {
    return this.#dialer.bytesRead;
  }

  connect(): Promise<void> {
    this.#connecting ??= this.#connect(Infinity, undefined).finally(() => {
      this.#connecting = undefined;
    });
    return this.#connecting;
  }

  /**
   * Waits until the channel is connected.
   * @throws RpcError  always with `unsent` set. The code is Unavailable if connecting fails, DeadlineExceeded if the
   * call's deadline passes first, or Canceled if the call is aborted
   */
  #connect(deadline: number, signal: AbortSignal | undefined): Promise<void> {
    if (this.#open.closed)
      return Promise.reject(new RpcError(this.#open.refusal ?? channelClosedStatus, { unsent: true }));
    const giveUp = Date.now() + this.#options.connectTimeoutMs;
    return new Promise((resolve, reject) => {
      const fail = (status: Status, cause?: RpcError): void => {
        cleanUp();
        reject(new RpcError(status, { unsent: true, cause }));
      };
      const abort = (): void => fail(canceledStatus);
      const handle = { closed: () => fail(channelClosedStatus) };
      let over = false;
      const stopWaiting = this.#dialer.addWaiter();
      const cleanUp = (): void => {
        if (!over) stopWaiting();
        over = true;
        this.#open.forget(handle);
        signal?.removeEventListener('abort', abort);
      };
      signal?.addEventListener('abort', abort);
      this.#open.add(handle);
      const end = Math.min(deadline, giveUp);
      const check = (unchanged?: Error): void => {
        if (over) return;
        if (this.ready) {
          cleanUp();
          resolve();
          return;
        }
        const channel = this.#client.getChannel();
        const isRefused =
          this.#options.failFast === true &&
          channel.getConnectivityState(false) === connectivityState.TRANSIENT_FAILURE;
        if (Date.now() < end && !isRefused) {
          if (unchanged !== undefined) this.#dialer.requestLookup(this.#client);
          // Do not use `waitForReady`. If the client is closed meanwhile, that makes grpc-js connect
          // once more, and it would try forever.
          channel.watchConnectivityState(channel.getConnectivityState(true), Math.min(end, Date.now() + waitMs), check);
          return;
        }
        const waited = Math.round(this.#options.connectTimeoutMs - Math.max(0, giveUp - deadline));
        this.#fetchConnectError(deadline < giveUp ? connectErrorLateMs : connectErrorWaitMs, (why) => {
          const dialStatus = dialErrorStatus(
            isRefused ? why : `no connection to ${this.endpoint} within ${waited}ms${why === '' ? '' : `: ${why}`}`,
          );
          if (deadline < giveUp && !isRefused) fail(deadlineExceededStatus, new RpcError(dialStatus, { unsent: true }));
          else fail(dialStatus);
        });
      };
      check();
    });
  }

  /**
   * Passes the reason why connecting failed to `notify`, or an empty string if nothing answered. This sends a dummy
   * call, since grpc-js reports the reason only to a call that does not wait for a connection.
   */
  #fetchConnectError(ms: number, notify: (why: string) => void): void {
    if (this.#open.closed) {
      notify('');
      return;
    }
    const same = (b: Buffer): Buffer => b;
    const options = { deadline: Date.now() + ms };
    this.#client.makeUnaryRequest('/', same, same, Buffer.alloc(0), new Metadata(), options, (error) =>
      notify(extractErrorReason(error?.details ?? '')),
    );
  }
}

class GrpcJsStream<Req, Res> extends StreamEndNotifier implements ClientStream<Req, Res> {
  onMessage: ((message: Res) => void) | undefined;
  onClosed: (() => void) | undefined;
  ended = false;
  readonly #method: MethodDef<Req, Res>;
  readonly #sendBytesMax: number;
  readonly #forget: () => void;
  #call: ClientDuplexStream<Buffer, Res | RpcError> | undefined;
  /** Messages that were sent before the connection was open. */
  #early: Buffer[] = [];
  #halfClosed = false;
  #canceled = false;
  #paused = false;
  #status: Status | undefined;
  #read = false;

  constructor(method: MethodDef<Req, Res>, sendBytesMax: number, forget: () => void) {
    super();
    this.#method = method;
    this.#sendBytesMax = sendBytesMax;
    this.#forget = forget;
  }

  attach(
    call: ClientDuplexStream<Buffer, Res | RpcError>,
    statusOf: (status: Pick<StatusObject, 'code' | 'details'>, canceled: boolean) => Status,
  ): void {
    this.#call = call;
    call.on('data', (message: Res | RpcError) => {
      if (this.ended || this.#canceled) return;
      if (message instanceof RpcError) {
        this.#finish(message.status);
        cancelCall(call);
      } else this.onMessage?.(message);
    });
    // Ignore `error` events, since the same errors arrive as a `status` event. The `end` event may come later, once all
    // messages are read.
    call.on('error', () => {});
    let headers: Metadata | undefined;
    call.on('metadata', (metadata: Metadata) => (headers = metadata));
    call.on('status', (status: StatusObject) => {
      this.#status = findPlainOkStatus(status, headers) ?? statusOf(status, this.#canceled);
      if (this.#read || this.#canceled) this.#finish(this.#status);
    });
    call.on('end', () => {
      this.#read = true;
      if (this.#status !== undefined) this.#finish(this.#status);
    });
    if (this.#paused) call.pause();
    for (const body of this.#early) call.write(body);
    this.#early = [];
    if (this.#halfClosed) call.end();
  }

  /** Ends the stream asynchronously, so that `onEnd` never runs inside a call of its owner. */
  failSoon(status: Status): void {
    queueMicrotask(() => this.#finish(status));
  }

  send(request: MessageInit<Req>): void {
    if (this.ended || this.#halfClosed) return;
    const body = asBuffer(this.#method.request.encode(request));
    if (body.length > this.#sendBytesMax) {
      if (this.#call !== undefined) cancelCall(this.#call);
      this.failSoon(sendTooLargeStatus(body.length, this.#sendBytesMax));
    } else if (this.#call === undefined) this.#early.push(body);
    else this.#call.write(body);
  }

  halfClose(): void {
    if (this.#halfClosed) return;
    this.#halfClosed = true;
    this.#call?.end();
  }

  cancel(): void {
    if (this.ended || this.#canceled) return;
    this.#canceled = true;
    this.#early = [];
    if (this.#call === undefined) this.failSoon(canceledStatus);
    else cancelCall(this.#call);
  }

  /** Called when the channel closes. */
  closed(): void {
    this.cancel();
  }

  pause(): void {
    this.#paused = true;
    this.#call?.pause();
  }

  resume(): void {
    this.#paused = false;
    this.#call?.resume();
  }

  #finish(status: Status): void {
    if (this.ended) return;
    this.ended = true;
    this.#forget();
    this.onClosed?.();
    this.notifyEnd(status);
  }
}

function closeClient(client: Client): void {
  client.close();
  // Close it again one event loop turn later. grpc-js resolves an address one turn after the request, even if the
  // client was closed in between, and would then try to connect forever.
  setImmediate(() => client.close());
}

/** grpc-js captures a stack trace for every call, which takes a tenth of its time. Our errors have their own. */
function withoutStackTraces<T>(start: () => T): T {
  const limit = Error.stackTraceLimit;
  // An assignment would throw under `--frozen-intrinsics`.
  Reflect.set(Error, 'stackTraceLimit', 0);
  try {
    return start();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', limit);
  }
}

/**
 * Cancels a call, even in the event loop turn in which it was created. In that case, grpc-js reports the call as ended
 * but still opens its stream a few microtasks later, so it must be cancelled a second time.
 */
function cancelCall(call: { cancel(): void }): void {
  call.cancel();
  setImmediate(() => call.cancel());
}

/**
 * The TLS server name (SNI) to send when grpc-js would choose an invalid one. It cannot send none, so an IP address
 * becomes `localhost`.
 */
function chooseServerName(target: ChannelTarget, tls: ChannelTls | undefined): string | undefined {
  if (!target.secure) return undefined;
  if (tls?.serverName !== undefined) return tls.serverName && (tlsServerName(tls.serverName) || 'localhost');
  const { host } = splitTcpAddress(target.address);
  // With a resolver's prefix, as in `dns:///HOST:PORT`, only grpc-js knows the host.
  if (target.unix || (host.includes(':') && isIP(host) === 0)) return undefined;
  return tlsServerName(host) === host ? undefined : tlsServerName(host) || 'localhost';
}

function createChannelCredentials(
  target: ChannelTarget,
  tls: ChannelTls | undefined,
  dialer: GrpcJsDialer,
): ChannelCredentials {
  if (!target.secure) {
    const plain = credentials.createInsecure();
    return dialer.createCredentials(false, () => plain);
  }
  const name = tls?.serverName ?? expectedServerName(target);
  const verify =
    tls?.insecureSkipVerify === true
      ? { rejectUnauthorized: false, checkServerIdentity: () => undefined }
      : { checkServerIdentity: (_host: string, cert: PeerCertificate) => verifyServerIdentity(name, cert) };
  // Honour grpc-js's environment variable for cipher suites.
  const certificates = new ReloadingClientTls(tls, { ciphers: process.env['GRPC_SSL_CIPHER_SUITES'] });
  // Report unusable certificates now rather than at the first connection.
  certificates.current();
  return dialer.createCredentials(true, () =>
    credentials.createFromSecureContext(certificates.current().context, verify),
  );
}

/** @throws RpcError for a name or value that is not valid in a header */
function toGrpcJsMetadata(options: CallOptions): Metadata {
  const metadata = new Metadata();
  for (const [name, value] of Object.entries(options.metadata ?? {})) {
    try {
      metadata.set(name, name.endsWith('-bin') ? Buffer.from(value, 'latin1') : value);
    } catch (error) {
      throw new RpcError(dialErrorStatus(`invalid character in header ${name}`), { cause: error, unsent: true });
    }
  }
  return metadata;
}

/**
 * Returns a decoding error as a value: if the decoder threw, grpc-js would replace the message by
 * its own.
 */
function decodeOrError<T>(codec: ProtoCodec<T>, body: Buffer): T | RpcError {
  try {
    return codec.decode(body);
  } catch (error) {
    if (error instanceof ProtoDecodeError) return new RpcError(decodeErrorStatus(error.message), { cause: error });
    throw error;
  }
}
