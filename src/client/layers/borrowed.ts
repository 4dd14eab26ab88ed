/** A layer that can be closed without closing the connection below it. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { clientClosedError } from '../errors.ts';
import { combineAbortSignals } from '../signals.ts';
import { PassThroughLayer } from './layer.ts';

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

  override stream: PassThroughLayer['stream'] = (method, options) =>
    this.closed ? Promise.reject(clientClosedError()) : this.below.stream(method, options);

  override get closed(): boolean {
    return this.#closed.signal.aborted || this.below.closed;
  }

  override close(): void {
    this.#closed.abort();
  }
}
