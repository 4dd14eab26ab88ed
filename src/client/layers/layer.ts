/**
 * The interface below a client: a `FailoverConnection`, or a layer on top of one that changes requests and responses
 * (namespace, ordering, leasing). All parts of the client library use it, so that a layer affects reads, writes,
 * watches, leases, locks and elections alike.
 */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { CallOptions, ClientStream } from '../../wire/channel.ts';
import type { BalancerEndpoint } from '../failover/balancer.ts';
import type { ErrorReason } from '../errors.ts';
import type { LeaseClock } from '../options.ts';

/** A stream, and the endpoint that serves it. */
export interface OpenedStream<Req, Res> {
  readonly stream: ClientStream<Req, Res>;
  readonly slot: BalancerEndpoint;
  /** `Authenticator.recordDenial` for this stream. Absent for an in-process member. */
  readonly recordDenial?: ((reason: ErrorReason) => boolean) | undefined;
}

/** The user and the namespace of a client's calls. @internal */
export interface CallerIdentity {
  /** Empty if the client has no credentials that name a user. */
  readonly user: string;
  /** The prefix that the client's layers add to each key. */
  readonly namespace: Uint8Array;
}

/** Sends a client's calls: either its connection, or a wrapper around the connection that changes them. */
export interface CallLayer {
  /** The endpoints in use. */
  endpoints: readonly string[];
  /** A unary call with failover. @throws EtcdError */
  call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options?: CallOptions): Promise<Res>;
  /** Opens a stream on some endpoint. The caller must reopen it after a failure. @internal */
  stream<Req, Res>(method: MethodDef<Req, Res>, options?: CallOptions): Promise<OpenedStream<Req, Res>>;
  /**
   * Reports that a stream failed, so that the next one uses another endpoint.
   * @param hangs  the member is unresponsive although its connection is still open
   * @internal
   */
  streamFailed(slot: BalancerEndpoint, hangs?: boolean): void;
  /**
   * The etcd version of the member behind a stream. Absent for an in-process member.
   * @throws RpcError
   * @internal
   */
  readonly versionOf?: ((slot: BalancerEndpoint, options: CallOptions) => Promise<string>) | undefined;
  /**
   * Calls `onStuck` once if a stream that was just opened must be reopened, because its member does not serve it.
   * Returns a function that stops monitoring. Absent for an in-process member.
   * @internal
   */
  readonly monitor?: ((slot: BalancerEndpoint, onStuck: () => void) => () => void) | undefined;
  /** The number of successful logins so far. @internal */
  readonly logins?: number | undefined;
  /** The highest revision that the clients of this connection have seen. They update it. @internal */
  readonly seen?: { revision: number } | undefined;
  /** Logs in now rather than with the first call. @throws EtcdError */
  login(timeoutMs: number): Promise<void>;
  /**
   * Discards the token, so that the next call or stream logs in again. Returns false if the client has no credentials,
   * in which case a retry would fail the same way.
   */
  forgetToken(): boolean;
  /** How long a new call or watch waits for a reachable member, in ms. Default: forever. */
  readonly reachTimeoutMs?: number | undefined;
  /** The timeout of a unary call that has none of its own, in ms. @internal */
  readonly requestTimeoutMs?: number | undefined;
  /** Whether the server should send large event batches in fragments. */
  readonly wantsFragments?: boolean | undefined;
  /**
   * Whether the client's own gRPC metadata sets `hasleader`. If so, watches do not automatically move to another member
   * when theirs has no leader.
   */
  readonly choosesLeader?: boolean | undefined;
  /** The clock for lease keepalives; default: real time. @internal */
  readonly leaseClock?: LeaseClock | undefined;
  /** Absent for an in-process member. @internal */
  readonly identity?: CallerIdentity | undefined;
  /** Whether `close` was called. */
  readonly closed: boolean;
  /** Ends all calls and closes the connections. */
  close(): void;
}

/** The base class of layers, which forwards everything unchanged. Closing it also closes the layer below. */
export abstract class PassThroughLayer implements CallLayer {
  protected readonly below: CallLayer;

  constructor(below: CallLayer) {
    this.below = below;
  }

  get endpoints(): readonly string[] {
    return this.below.endpoints;
  }

  set endpoints(endpoints: readonly string[]) {
    this.below.endpoints = endpoints;
  }

  call<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, options?: CallOptions): Promise<Res> {
    return this.below.call(method, request, options);
  }

  stream<Req, Res>(method: MethodDef<Req, Res>, options?: CallOptions): Promise<OpenedStream<Req, Res>> {
    return this.below.stream(method, options);
  }

  streamFailed(slot: BalancerEndpoint, hangs?: boolean): void {
    this.below.streamFailed(slot, hangs);
  }

  /** @internal */
  get versionOf(): CallLayer['versionOf'] {
    return this.below.versionOf;
  }

  /** @internal */
  get monitor(): CallLayer['monitor'] {
    return this.below.monitor;
  }

  /** @internal */
  get logins(): number | undefined {
    return this.below.logins;
  }

  /** @internal */
  get seen(): CallLayer['seen'] {
    return this.below.seen;
  }

  login(timeoutMs: number): Promise<void> {
    return this.below.login(timeoutMs);
  }

  forgetToken(): boolean {
    return this.below.forgetToken();
  }

  get reachTimeoutMs(): number | undefined {
    return this.below.reachTimeoutMs;
  }

  get requestTimeoutMs(): number | undefined {
    return this.below.requestTimeoutMs;
  }

  get wantsFragments(): boolean | undefined {
    return this.below.wantsFragments;
  }

  get choosesLeader(): boolean | undefined {
    return this.below.choosesLeader;
  }

  /** @internal */
  get leaseClock(): LeaseClock | undefined {
    return this.below.leaseClock;
  }

  /** @internal */
  get identity(): CallerIdentity | undefined {
    return this.below.identity;
  }

  get closed(): boolean {
    return this.below.closed;
  }

  close(): void {
    this.below.close();
  }
}
