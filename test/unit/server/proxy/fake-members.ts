/** Fake members and clients for the proxy. The test sends each message, and so controls their order. */
import type { MethodDef } from '../../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { RpcError, type Status } from '../../../../src/api/status.ts';
import type { BalancerEndpoint } from '../../../../src/client/failover/balancer.ts';
import type { CallLayer } from '../../../../src/client/layers/layer.ts';
import type { GrpcHandlerTable, CallPeerInfo, StreamCall, UnaryCall } from '../../../../src/wire/call.ts';
import type { CallOptions, ClientStream } from '../../../../src/wire/channel.ts';

/** Lets pending asynchronous work run until it blocks on a response. */
export async function flushTasks(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** A unary call that the proxy sent to the members. */
export interface RecordedCall {
  readonly method: string;
  readonly request: Record<string, unknown>;
  readonly options: CallOptions;
  respond(response?: object): Promise<void>;
  reject(status: Status): Promise<void>;
}

/** A stream that the proxy opened to the members. */
export class MemberStream implements ClientStream<unknown, unknown> {
  readonly method: MethodDef;
  readonly options: CallOptions;
  readonly sent: Record<string, unknown>[] = [];
  cancelled = false;
  /** Whether the member has ended the stream. */
  ended = false;
  halfClosed = false;
  paused = false;
  onMessage: ((message: unknown) => void) | undefined;
  onEnd: ((status: Status) => void) | undefined;

  constructor(method: MethodDef, options: CallOptions) {
    this.method = method;
    this.options = options;
  }

  send(request: MessageInit<unknown>): void {
    this.sent.push(request as Record<string, unknown>);
  }
  halfClose(): void {
    this.halfClosed = true;
  }
  cancel(): void {
    this.cancelled = true;
  }
  pause(): void {
    this.paused = true;
  }
  resume(): void {
    this.paused = false;
  }

  /** Sends a message from the member, encoded and decoded as on the network. */
  respond(message: object): void {
    const { response } = this.method;
    this.onMessage?.(response.decode(response.encode(message as never)));
  }
  async end(status: Status): Promise<void> {
    this.ended = true;
    this.onEnd?.(status);
    await flushTasks();
  }
}

export class FakeMembers implements CallLayer {
  endpoints: readonly string[] = ['member'];
  closed = false;
  readonly calls: RecordedCall[] = [];
  readonly streams: MemberStream[] = [];
  /** The number of stream failures that the proxy reported. */
  failures = 0;
  /** If set, opening a stream fails with this error. */
  unreachable: Status | Error | undefined;

  call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options: CallOptions = {}): Promise<Res> {
    return new Promise((resolve, reject) => {
      this.calls.push({
        method: method.name,
        request: request as Record<string, unknown>,
        options,
        respond: (response = {}) => {
          resolve(method.response.decode(method.response.encode(response as never)));
          return flushTasks();
        },
        reject: (status) => {
          reject(new RpcError(status));
          return flushTasks();
        },
      });
    });
  }

  stream<Req, Res>(
    method: MethodDef<Req, Res>,
    options: CallOptions = {},
  ): Promise<{ stream: ClientStream<Req, Res>; slot: BalancerEndpoint }> {
    if (this.unreachable !== undefined)
      return Promise.reject(this.unreachable instanceof Error ? this.unreachable : new RpcError(this.unreachable));
    const stream = new MemberStream(method as MethodDef, options);
    this.streams.push(stream);
    return Promise.resolve({
      stream: stream as unknown as ClientStream<Req, Res>,
      slot: { endpoint: { text: 'member' } } as unknown as BalancerEndpoint,
    });
  }

  streamFailed(): void {
    this.failures++;
  }
  login(): Promise<void> {
    return Promise.resolve();
  }
  forgetToken(): boolean {
    return false;
  }
  close(): void {
    this.closed = true;
  }
}

/** A client's stream at the proxy. */
export class ClientCall {
  /** The decoded messages that the client has received. */
  readonly received: Record<string, unknown>[] = [];
  /** The final status, or undefined while the stream is open. */
  status: Status | undefined;
  paused = false;
  /** Whether the client is reading. While it is not, `bufferedBytes` is its backlog. */
  reads = true;
  bufferedBytes = 0;
  readonly #call: StreamCall<unknown, unknown>;

  constructor(
    table: GrpcHandlerTable,
    method: MethodDef<never, never> | MethodDef,
    metadata: Readonly<Record<string, string>> = {},
  ) {
    const { response } = method as MethodDef;
    const take = (bytes: Uint8Array): boolean => {
      if (this.status === undefined) this.received.push(response.decode(bytes) as Record<string, unknown>);
      if (!this.reads) this.bufferedBytes += bytes.length;
      return this.reads;
    };
    const over = (status: Status): void => void (this.status ??= status);
    const get = { bufferedBytes: () => this.bufferedBytes };
    this.#call = {
      method: method as MethodDef,
      metadata: new Map(Object.entries(metadata).map(([name, value]) => [name, [value]])),
      peer: { address: 'client', commonName: undefined, viaGateway: false },
      deadline: Infinity,
      cancelled: false,
      onCancel: undefined,
      onMessage: undefined,
      onHalfClose: undefined,
      onDrain: undefined,
      send: (message) => take(response.encode(message as never)),
      sendEncoded: (parts) => take(Buffer.concat(parts)),
      get bufferedBytes() {
        return get.bufferedBytes();
      },
      fail: over,
      end: () => over({ code: 0, message: '' }),
      pause: () => void (this.paused = true),
      resume: () => void (this.paused = false),
    };
    table.streams.get(method.path)?.handler(this.#call);
  }

  async send(...messages: readonly object[]): Promise<void> {
    const { request } = this.#call.method;
    for (const message of messages) this.#call.onMessage?.(request.decode(request.encode(message as never)));
    await flushTasks();
  }
  async halfClose(): Promise<void> {
    this.#call.onHalfClose?.();
    await flushTasks();
  }
  async cancel(): Promise<void> {
    this.status ??= { code: 1, message: 'cancelled' };
    this.#call.onCancel?.();
    await flushTasks();
  }
  /** Drains the backlog, and resumes reading. */
  async read(): Promise<void> {
    this.reads = true;
    this.bufferedBytes = 0;
    this.#call.onDrain?.();
    await flushTasks();
  }
  /** Returns the messages received since the last call. */
  take(): Record<string, unknown>[] {
    return this.received.splice(0);
  }
}

export interface UnaryResult {
  readonly response: Record<string, unknown> | undefined;
  readonly failure: Status | undefined;
  cancel(): void;
}

/** Makes a unary call to the proxy. The returned object gets the response or failure when it arrives. */
export function callUnary<Req, Res>(
  table: GrpcHandlerTable,
  method: MethodDef<Req, Res>,
  request: MessageInit<Req>,
  more: {
    readonly metadata?: Readonly<Record<string, string>>;
    readonly deadline?: number;
    readonly peer?: CallPeerInfo;
  } = {},
): UnaryResult {
  const result: { -readonly [K in keyof UnaryResult]: UnaryResult[K] } = {
    response: undefined,
    failure: undefined,
    cancel: () => call.onCancel?.(),
  };
  const requestBytes = method.request.encode(request);
  const { metadata = {}, deadline = Infinity, peer } = more;
  const call = {
    method,
    peer,
    metadata: new Map(Object.entries(metadata).map(([name, value]) => [name, [value]])),
    deadline,
    requestBytes,
    request: method.request.decode(requestBytes),
    onCancel: undefined,
    replyEncoded: (parts: readonly Uint8Array[]) =>
      void (result.response = method.response.decode(Buffer.concat(parts)) as Record<string, unknown>),
    reply: (response: Res) => void (result.response = response as Record<string, unknown>),
    fail: (status: Status) => void (result.failure = status),
  } as unknown as UnaryCall<unknown, unknown>;
  table.unary.get(method.path)?.handler(call);
  return result;
}
