/** Forwards calls to the members with the caller's credentials, deadline and cancellation. */
import { KV, type MethodDef } from '../../api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../api/proto-io.ts';
import { Code, errors, noConnectionStatus, RpcError, type Status } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import { isWriteRequest } from '../../client/failover/retry.ts';
import {
  type GrpcHandlerTable,
  type CallMetadata,
  type CallPeerInfo,
  isLongLivedMethod,
  type StreamCall,
  type UnaryCall,
} from '../../wire/call.ts';
import { canceledStatus } from '../../wire/client/channel-options.ts';
import { forwardedForAddresses, forwardedForHeader } from '../../wire/server/metadata.ts';
import { identityFromMetadata, type CallerIdentity } from './identity.ts';
import type { MemberMonitor } from './member-monitor.ts';
import type { PatientCallOptions } from './member-wait-layer.ts';
import { decideCallPatience, decideStreamPatienceMs, isGoClient, type StreamKind } from './patience.ts';
import { UnreadResponses } from './unread-responses.ts';

/** How long a stream that is opened during an outage stays open, ms. It paces the client's attempts. */
const streamWaitMsMin = 500;
/** Time for etcd's Go client to pause, log in and open a stream at another proxy, ms. */
const reconnectDelayMs = 1500;
/** Maximum number of abort controllers that are kept for reuse. */
const idleAbortsMax = 1024;

export class ProxyUpstream {
  readonly #unread: UnreadResponses;
  readonly layer: CallLayer;
  readonly clock: Clock;
  /** Whether responses can be forwarded without decoding them, because no client layer modifies them. */
  readonly raw: boolean;
  /** New client connections should wait until this time, on the monotonic clock. */
  acceptsFromMs = 0;
  /** The controllers of finished calls, since signals are expensive to create. */
  readonly #idleAborts: AbortController[] = [];
  readonly #methods = new Map<string, MethodDef<never, Uint8Array>>();
  readonly #members: MemberMonitor | undefined;
  readonly #streamOutageLimitMs: number;

  constructor(layer: CallLayer, clock: Clock, raw: boolean, members?: MemberMonitor, streamOutageLimitMs = Infinity) {
    this.#unread = new UnreadResponses(clock);
    this.#members = members;
    this.#streamOutageLimitMs = streamOutageLimitMs;
    this.layer = layer;
    this.clock = clock;
    this.raw = raw;
  }

  /**
   * Sends the call and returns the encoded response.
   * @throws RpcError
   */
  bytes<Req, Res>(call: UnaryCall<Req, Res>, request: MessageInit<Req>, identity: CallerIdentity): Promise<Uint8Array> {
    const send = (): Promise<Uint8Array> => this.send(call, call.method as MethodDef<Req, Res>, request, identity);
    const isRead =
      call.method.path === KV.range.path || (call.method.path === KV.txn.path && !isWriteRequest(call.method, request));
    if (!isRead) return send();
    return send().then((body) => (this.#unread.admit(call, body.length) ? body : this.#repeat(call, send)));
  }

  async #repeat(call: Omit<UnaryCall, 'reply'>, send: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const release = await this.#unread.waitForTurn(call);
    return (call.cancelled ? Promise.reject(new RpcError(canceledStatus)) : send()).finally(release);
  }

  /** Like `bytes`, but calls any method on behalf of `call`. */
  async send<Req, Res>(
    call: Omit<UnaryCall, 'reply'>,
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    identity: CallerIdentity,
  ): Promise<Uint8Array> {
    const abort = this.#idleAborts.pop() ?? new AbortController();
    call.onCancel = () => abort.abort();
    const timeoutMs = this.#remainingMs(call.deadline);
    const patience = decideCallPatience(call.metadata, timeoutMs, isWriteRequest(method as MethodDef, request));
    const options: PatientCallOptions = {
      metadata: forwardedMetadata(call, identity),
      signal: abort.signal,
      timeoutMs,
      patience,
      requestBytes: call.requestBytes.length,
    };
    const stopMonitor = this.#failAfterOutage(call, patience.sentMs, abort);
    try {
      if (this.raw) return await this.layer.call(this.#rawMethod(method), request, options);
      return method.response.encode((await this.layer.call(method, request, options)) as MessageInit<Res>);
    } finally {
      stopMonitor?.();
      call.onCancel = undefined;
      // A layer such as leasing may still listen to the signal.
      if (this.raw && !abort.signal.aborted && this.#idleAborts.length < idleAbortsMax) this.#idleAborts.push(abort);
    }
  }

  /** The client's pings cannot find a frozen member, since the proxy answers them. */
  #failAfterOutage(call: Pick<UnaryCall, 'fail'>, outageMs: number, abort: AbortController): (() => void) | undefined {
    if (outageMs === Infinity) return undefined;
    const onOutage = (): void => {
      call.fail(errors.timeout);
      abort.abort();
    };
    return this.#members?.add({ outageMs, waitMs: outageMs, onOutage });
  }

  /**
   * Calls `fail` when the proxy has had no member for so long that the client should reopen this stream elsewhere.
   * Returns a function that stops monitoring.
   * @param kind  called during an outage, since a stream's watchers change
   */
  monitorStream(
    call: Pick<StreamCall, 'metadata' | 'connectionLoad'>,
    kind: () => StreamKind,
    fail: (status: Status) => void,
  ): (() => void) | undefined {
    const onOutage = (): void => {
      // etcd's Go client takes its endpoints in turn, and logs in before each stream. With two endpoints, each new stream
      // would return to this proxy. It skips an endpoint only while it is connecting to it.
      if (isGoClient(call.metadata) && call.metadata.has('token')) {
        this.acceptsFromMs = this.clock.mono() + reconnectDelayMs;
        call.connectionLoad?.drain?.();
      }
      fail(noConnectionStatus);
    };
    const limitMs = this.#streamOutageLimitMs;
    return this.#members?.add({
      get outageMs() {
        return decideStreamPatienceMs(call.metadata, kind(), limitMs);
      },
      waitMs: streamWaitMsMin,
      onOutage,
    });
  }

  /** Calls `onMember` once: now, or when the outage is over. */
  whenMemberResponds(onMember: () => void): void {
    if (this.#members?.use() !== false) return onMember();
    this.#members.add({ outageMs: Infinity, waitMs: 0, onOutage: onMember, onMember });
  }

  /** Forwards a unary method unchanged. */
  pass<Req, Res>(table: GrpcHandlerTable, method: MethodDef<Req, Res>): void {
    table.addUnary<Req, Res>(method, (call) => this.forward(call));
  }

  forward<Req, Res>(call: UnaryCall<Req, Res>): void {
    this.bytes(call, call.request as MessageInit<Req>, identityFromMetadata(call.metadata)).then(
      (body) => call.replyEncoded([body]),
      (error: unknown) => call.fail(upstreamErrorStatus(error)),
    );
  }

  /**
   * Forwards a server-streaming method unchanged. While the client does not read, the stream from the member is paused.
   */
  forwardStream<Req, Res>(table: GrpcHandlerTable, method: MethodDef<Req, Res>): void {
    table.addStream<Req, Res>(method, (call) => {
      call.onMessage = (request) => void this.#relay(call, method, request);
    });
  }

  async #relay<Req, Res>(call: StreamCall<Req, Res>, method: MethodDef<Req, Res>, request: Req): Promise<void> {
    const abort = new AbortController();
    call.onCancel = () => abort.abort();
    const release = method.path === KV.rangeStream.path ? await this.#unread.waitForTurn(call) : undefined;
    if (abort.signal.aborted) return release?.();
    try {
      const timeoutMs = this.#remainingMs(call.deadline);
      const options: PatientCallOptions = {
        metadata: forwardedMetadata(call, identityFromMetadata(call.metadata)),
        signal: abort.signal,
        timeoutMs,
        patience: decideCallPatience(call.metadata, timeoutMs, false),
      };
      const { stream } = await this.layer.stream(
        this.raw ? (this.#rawMethod(method) as unknown as MethodDef<Req, Res>) : method,
        options,
      );
      if (abort.signal.aborted) {
        release?.();
        return stream.cancel();
      }
      const outageMs = isLongLivedMethod(call.method)
        ? decideStreamPatienceMs(call.metadata, 'observe', this.#streamOutageLimitMs)
        : Infinity;
      const stopMonitor = this.#failAfterOutage(call, outageMs, abort);
      call.onCancel = () => {
        release?.();
        stream.cancel();
      };
      call.onDrain = () => stream.resume();
      stream.onMessage = (message) => {
        const canSendMore = this.raw ? call.sendEncoded([message as Uint8Array]) : call.send(message);
        if (!canSendMore) stream.pause();
        release?.();
      };
      stream.onEnd = (status) => {
        stopMonitor?.();
        release?.();
        if (status.code === Code.OK) call.end();
        else call.fail(status);
      };
      stream.send(request as MessageInit<Req>);
      stream.halfClose();
    } catch (error) {
      release?.();
      call.fail(upstreamErrorStatus(error));
    }
  }

  #remainingMs(deadline: number): number | undefined {
    return deadline === Infinity ? undefined : Math.max(1, deadline - this.clock.mono());
  }

  /** The same method, but with undecoded responses. */
  #rawMethod<Req, Res>(method: MethodDef<Req, Res>): MethodDef<Req, Uint8Array> {
    let bare = this.#methods.get(method.path) as MethodDef<Req, Uint8Array> | undefined;
    if (bare === undefined) {
      bare = { ...method, response: rawBytesCodec };
      this.#methods.set(method.path, bare as MethodDef<never, Uint8Array>);
    }
    return bare;
  }
}

/**
 * Identifies the client to the members, for their audit log, and so that one client's failed logins do not delay other
 * clients.
 */
function forwardedMetadata(
  call: { readonly metadata: CallMetadata; readonly peer?: CallPeerInfo },
  identity: CallerIdentity,
): Readonly<Record<string, string>> {
  const named = [forwardedForAddresses(call.metadata), call.peer?.address ?? ''].filter((address) => address !== '');
  return named.length === 0 ? identity.metadata : { ...identity.metadata, [forwardedForHeader]: named.join(', ') };
}

const rawBytesCodec: ProtoCodec<Uint8Array> = {
  typeName: 'bytes',
  create: () => new Uint8Array(0),
  encode: (body) => body,
  write: (body, w) => w.raw(body),
  decode: (body) => body,
  read: (r, end) => r.buf.subarray(r.pos, end),
};

export function upstreamErrorStatus(error: unknown): Status {
  if (error instanceof RpcError) return error.status;
  return { code: Code.Unknown, message: error instanceof Error ? error.message : String(error) };
}
