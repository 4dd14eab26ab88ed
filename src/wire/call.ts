/**
 * A gRPC call as its handler sees it, independent of the binding (the transport that carries it). It uses callbacks on
 * purpose: a put or a get must not create a promise or a closure besides the call object itself.
 *
 * A binding guarantees: `onCancel` runs at most once, and never after the response was sent. After `reply`, `fail` or
 * `end`, nothing else is sent; later calls are ignored. The binding enforces the `deadline`: it cancels the call and
 * responds with DeadlineExceeded.
 */
import type { MethodDef } from '../api/gen/methods.ts';
import type { Status } from '../api/status.ts';
import type { CallSpan } from '../base/trace.ts';

/**
 * The gRPC metadata of a call. Names are in lower case, and the values of `-bin` names are bytes. Multiple values of
 * one name keep their order.
 */
export type CallMetadata = ReadonlyMap<string, readonly (string | Uint8Array)[]>;

export interface CallPeerInfo {
  /** `ip:port`, a socket path, or `in-process`. */
  readonly address: string;
  /**
   * The common name in the client's verified TLS certificate. Empty if the certificate has no common name; undefined if
   * there is no such certificate.
   */
  readonly commonName: string | undefined;
  /** True for calls from the JSON gateway. For these, a certificate's common name does not authenticate a user. */
  readonly viaGateway: boolean;
  /** The client certificate's common name on a call from the JSON gateway or the console; for logging only. */
  readonly holder?: string | undefined;
  /** The server's end of the connection, in the same format as `address`; absent without a connection. */
  readonly local?: string;
  /** Distinguishes the clients of a unix socket, which have no address. */
  readonly connection?: number | undefined;
  /**
   * Set if one of this member's services makes this call internally: the method that the external client originally
   * called.
   */
  readonly within?: MethodDef | undefined;
  /**
   * For a call made on behalf of a waiting client: the user of the original request, whose token may have expired since.
   */
  readonly user?: CallerLogin | undefined;
}

/** The user of a long-running call. Unlike the call's token, this does not expire. */
export interface CallerLogin {
  readonly username: string;
  /** Identifies the password with which the user logged in. Undefined for the user of a client certificate. */
  readonly passwordStamp: string | undefined;
}

/** Identifies the connection of a call, also for calls through the JSON gateway. */
export const connectionKey = (peer: CallPeerInfo): string | number => peer.connection ?? peer.address;

interface CallBase {
  readonly method: MethodDef;
  readonly metadata: CallMetadata;
  readonly peer: CallPeerInfo;
  /** The call's deadline, in ms on the monotonic clock; Infinity if it has none. */
  readonly deadline: number;
  readonly cancelled: boolean;
  /** The span of a traced call. */
  readonly span?: CallSpan | undefined;
  /** The user, once the caller is authenticated. */
  user?: string | undefined;
  /** Set by the handler: how many keys the call's ranges cover. */
  keysScanned?: number;
  /**
   * Set by the handler. Called when the call ends without a response: the client cancelled or disconnected, the
   * deadline passed, or the handler threw.
   */
  onCancel: (() => void) | undefined;
  /** Ends the call with a status that is not OK. */
  fail(status: Status): void;
}

/** The load caused by one client connection. */
export interface ConnectionLoad {
  /** Number of large reads in progress on this connection; handlers limit it. */
  largeReads: number;
  /** How many of those wait only for their own client to read, and so must not hold back the others. */
  readonly blockedReads?: number;
  /** True if this connection's responses have reached their memory limit, so no further large read starts. */
  readonly isFull?: boolean;
  /** Asks the client to open a new connection. Its open calls continue. */
  drain?(): void;
}

export interface UnaryCall<Req = unknown, Res = unknown> extends CallBase {
  /**
   * The request body as received. Decoded messages contain views of it, and it may share its memory
   * (up to 64 KiB) with other data from the socket: copy what you keep for long.
   */
  readonly requestBytes: Uint8Array;
  readonly request: Req;
  /**
   * True while so much output is queued on the client's connection that a large response should wait. Never true
   * without a connection.
   */
  readonly congested?: boolean;
  /**
   * Shared by all calls of one connection, so that handlers can limit each client; undefined
   * without a connection.
   */
  readonly connectionLoad?: ConnectionLoad | undefined;
  reply(response: Res): void;
  /**
   * Like `reply`, for a body that is already encoded. The parts are sent in order, and must not be
   * changed afterwards.
   */
  replyEncoded(parts: readonly Uint8Array[]): void;
  /**
   * Starts a response that is too large to hold in memory by announcing its size in bytes. `replyPart` then sends it,
   * and the call ends with the last byte; until then, `fail` aborts it. Returns false if the response is too large to
   * send, which ends the call.
   */
  replyBegin(bytes: number): boolean;
  /**
   * Sends some of the announced bytes. Returns false when the caller should wait for `onDrain`; these parts are still
   * sent.
   */
  replyPart(parts: readonly Uint8Array[]): boolean;
  /** Called when the output has drained, after `replyPart` returned false. */
  onDrain?: (() => void) | undefined;
  /** For the slow request log: the number of keys returned (`rows`), and the number that matched (`rowsInAll`). */
  rows?: number;
  rowsInAll?: number;
  agreedMs?: number | undefined;
  workedMs?: number | undefined;
}

/**
 * A call in which at least one side streams. For server streaming, `onMessage` sees exactly one
 * message and then `onHalfClose`.
 */
export interface StreamCall<Req = unknown, Res = unknown> extends CallBase {
  onMessage: ((message: Req) => void) | undefined;
  onHalfClose: (() => void) | undefined;
  /**
   * Runs when buffered output has fallen below the binding's low-water mark, after a `send`
   * returned false.
   */
  onDrain: (() => void) | undefined;
  /** Sends one message. Returns false when the caller should wait for `onDrain`; this message is still sent. */
  send(response: Res): boolean;
  sendEncoded(parts: readonly Uint8Array[]): boolean;
  /** Bytes that wait to be handed to the socket. */
  readonly bufferedBytes: number;
  /**
   * Whether this stream's buffered bytes are held up only by the shared connection, not by the stream's own
   * flow-control window.
   */
  readonly waitsForConnection?: boolean;
  /** As in `UnaryCall`. */
  readonly congested?: boolean;
  /** Shared by all calls of one connection; undefined without a connection. */
  readonly connectionLoad?: ConnectionLoad | undefined;
  /** Ends the call with OK. */
  end(): void;
  /** Stops and resumes the delivery of messages; meanwhile, flow control stops the peer. */
  pause(): void;
  resume(): void;
}

export type UnaryHandler<Req = never, Res = never> = (call: UnaryCall<Req, Res>) => void;
export type StreamHandler<Req = never, Res = never> = (call: StreamCall<Req, Res>) => void;

/** Whether a method's responses are short: always, never, or depending on the request. */
export type ShortResponseRule<Req = never> = boolean | ((request: Req) => boolean);

/** The handlers of a server, by gRPC path. Calls to other paths are answered with Unimplemented. */
export class GrpcHandlerTable {
  readonly unary = new Map<
    string,
    { method: MethodDef; handler: UnaryHandler<unknown, unknown>; short: ShortResponseRule }
  >();
  readonly streams = new Map<string, { method: MethodDef; handler: StreamHandler<unknown, unknown> }>();

  /**
   * Registers a unary handler. `short` declares that its responses are never much larger than its requests, so its
   * calls need not wait while the connection is congested. Pass a function to decide this per request.
   */
  addUnary<Req, Res>(
    method: MethodDef<Req, Res>,
    handler: UnaryHandler<Req, Res>,
    short: ShortResponseRule<Req> = false,
  ): void {
    const entry = {
      method: method as MethodDef,
      handler: handler as unknown as UnaryHandler<unknown, unknown>,
      short: short as ShortResponseRule,
    };
    this.unary.set(method.path, entry);
  }

  addStream<Req, Res>(method: MethodDef<Req, Res>, handler: StreamHandler<Req, Res>): void {
    this.streams.set(method.path, {
      method: method as MethodDef,
      handler: handler as unknown as StreamHandler<unknown, unknown>,
    });
  }
}

/** Methods without a request stream that may block waiting for other clients. */
const longLivedPaths: ReadonlySet<string> = new Set([
  '/v3lockpb.Lock/Lock',
  '/v3electionpb.Election/Campaign',
  '/v3electionpb.Election/Observe',
  '/grpc.health.v1.Health/Watch',
]);

/** Whether a call may last for as long as its client is connected. */
export function isLongLivedMethod(method: MethodDef): boolean {
  return method.requestStream || longLivedPaths.has(method.path);
}
