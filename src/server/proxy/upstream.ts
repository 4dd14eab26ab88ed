/** Forwards calls to the members with the caller's credentials, deadline and cancellation. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../api/proto-io.ts';
import { Code, RpcError, type Status } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { CallLayer } from '../../client/layers/layer.ts';
import type { GrpcHandlerTable, CallMetadata, CallPeerInfo, StreamCall, UnaryCall } from '../../wire/call.ts';
import { forwardedForAddresses, forwardedForHeader } from '../../wire/metadata.ts';
import { identityFromMetadata, type CallerIdentity } from './identity.ts';

export class ProxyUpstream {
  readonly layer: CallLayer;
  readonly clock: Clock;
  /** Whether responses can be forwarded without decoding them, because no client layer modifies them. */
  readonly raw: boolean;
  readonly #methods = new Map<string, MethodDef<never, Uint8Array>>();

  constructor(layer: CallLayer, clock: Clock, raw: boolean) {
    this.layer = layer;
    this.clock = clock;
    this.raw = raw;
  }

  /**
   * Sends the call and returns the encoded response.
   * @throws RpcError
   */
  async bytes<Req, Res>(
    call: UnaryCall<Req, Res>,
    request: MessageInit<Req>,
    identity: CallerIdentity,
  ): Promise<Uint8Array> {
    const options = this.#options(call, identity);
    if (this.raw) return this.layer.call(this.#rawMethod(call.method as MethodDef<Req, Res>), request, options);
    const method = call.method as MethodDef<Req, Res>;
    return method.response.encode((await this.layer.call(method, request, options)) as MessageInit<Res>);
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
    let cancelled = false;
    call.onCancel = () => {
      cancelled = true;
    };
    try {
      const options = {
        metadata: forwardedMetadata(call, identityFromMetadata(call.metadata)),
        timeoutMs: this.#remainingMs(call.deadline),
      };
      const { stream } = await this.layer.stream(
        this.raw ? (this.#rawMethod(method) as unknown as MethodDef<Req, Res>) : method,
        options,
      );
      if (cancelled) return stream.cancel();
      call.onCancel = () => stream.cancel();
      call.onDrain = () => stream.resume();
      stream.onMessage = (message) => {
        const canSendMore = this.raw ? call.sendEncoded([message as Uint8Array]) : call.send(message);
        if (!canSendMore) stream.pause();
      };
      stream.onEnd = (status) => (status.code === Code.OK ? call.end() : call.fail(status));
      stream.send(request as MessageInit<Req>);
      stream.halfClose();
    } catch (error) {
      call.fail(upstreamErrorStatus(error));
    }
  }

  #options(call: UnaryCall<never, never> | UnaryCall, identity: CallerIdentity): Parameters<CallLayer['call']>[2] {
    const abort = new AbortController();
    call.onCancel = () => abort.abort();
    return {
      metadata: forwardedMetadata(call, identity),
      signal: abort.signal,
      timeoutMs: this.#remainingMs(call.deadline),
    };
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
