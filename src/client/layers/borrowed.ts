/** A layer that can be closed without closing the connection below it. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { BalancerEndpoint } from '../failover/balancer.ts';
import { clientClosedError } from '../errors.ts';
import { allowManyAbortListeners, combineAbortSignals } from '../signals.ts';
import { type OpenedStream, PassThroughLayer } from './layer.ts';

export class BorrowedLayer extends PassThroughLayer {
  readonly #closed = new AbortController();

  override async call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options?: CallOptions,
  ): Promise<Res> {
    if (this.closed) throw clientClosedError();
    const { signal, release } = combineAbortSignals(options?.signal, this.#closed.signal);
    return this.below.call(method, request, { ...options, signal }).finally(release);
  }

  /** Closing ends the streams too, since clients that wrap this one are not closed with it. */
  override async stream<Req, Res>(method: MethodDef<Req, Res>, options?: CallOptions): Promise<OpenedStream<Req, Res>> {
    if (this.closed) throw clientClosedError();
    allowManyAbortListeners(this.#closed.signal);
    // A stream with its own signal is a single lease renewal, which ends by itself.
    return this.below.stream(method, { ...options, signal: options?.signal ?? this.#closed.signal });
  }

  override streamFailed(slot: BalancerEndpoint, hangs?: boolean): void {
    // A stream that `close` has ended says nothing about its member.
    if (!this.closed) super.streamFailed(slot, hangs);
  }

  override get closed(): boolean {
    return this.#closed.signal.aborted || this.below.closed;
  }

  override close(): void {
    this.#closed.abort();
  }
}
