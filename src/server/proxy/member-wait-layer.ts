/** Holds calls back while the proxy has no member, for as long as `patience.ts` decides. */
import type { MethodDef } from '../../api/gen/methods.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Code, errors, RpcError, type Status } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import { type CallLayer, type OpenedStream, PassThroughLayer } from '../../client/layers/layer.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { MemberMonitor } from './member-monitor.ts';
import type { Patience } from './patience.ts';

/** The memory of all waiting calls, in bytes. Further calls are refused at once. */
const waitingBytesMax = 128 * 1024 * 1024;
/** The memory of a waiting call besides its request, in bytes. */
const callBytes = 4096;

/** The proxy's own calls have no `patience`, and fail after a few seconds without a member. */
export interface PatientCallOptions extends CallOptions {
  /** In place of `signal`: ends the wait for a member, but not a call that has been sent. */
  readonly waitSignal?: AbortSignal;
  readonly patience?: Pick<Patience, 'unsentMs' | 'refusal'>;
  readonly requestBytes?: number;
}

export class MemberWaitLayer extends PassThroughLayer {
  readonly #members: MemberMonitor;
  readonly #clock: Clock;
  #waitingBytes = 0;

  constructor(below: CallLayer, members: MemberMonitor, clock: Clock) {
    super(below);
    this.#members = members;
    this.#clock = clock;
  }

  override call<Req, Res>(
    method: MethodDef<Req, Res>,
    request: MessageInit<Req>,
    options: PatientCallOptions = {},
  ): Promise<Res> {
    return this.#send(options, (left) => this.below.call(method, request, left));
  }

  override stream<Req, Res>(
    method: MethodDef<Req, Res>,
    options: PatientCallOptions = {},
  ): Promise<OpenedStream<Req, Res>> {
    return this.#send(options, (left) => this.below.stream(method, left));
  }

  async #send<T>(options: PatientCallOptions, attempt: (options: CallOptions) => Promise<T>): Promise<T> {
    const { patience, timeoutMs } = options;
    if (patience === undefined) return attempt(options);
    const beganMs = this.#clock.mono();
    for (let left = options; ;) {
      if (this.#members.use()) {
        try {
          return await attempt(left);
        } catch (error) {
          // Only a call that certainly reached no member may be repeated.
          const isUnsent = error instanceof RpcError && error.unsent && error.code === Code.Unavailable;
          if (!isUnsent || this.#members.use()) throw error;
        }
      }
      const waitMs = beganMs + Math.min(patience.unsentMs, timeoutMs ?? Infinity) - this.#clock.mono();
      const failure = await this.#wait(options, waitMs, patience.refusal);
      if (failure !== undefined) throw new RpcError(failure, { unsent: true });
      if (timeoutMs !== undefined) left = { ...options, timeoutMs: beganMs + timeoutMs - this.#clock.mono() };
    }
  }

  /** Resolves with undefined when there is a member, or else with the status that ends the call. */
  async #wait(options: PatientCallOptions, waitMs: number, refusal: Status): Promise<Status | undefined> {
    const { signal = options.waitSignal, requestBytes = 0 } = options;
    const bytes = callBytes + requestBytes;
    if (signal?.aborted === true) return errors.contextCanceled;
    if (this.#waitingBytes + bytes > waitingBytesMax) return refusal;
    this.#waitingBytes += bytes;
    return new Promise((resolve) => {
      const end = (status?: Status): void => {
        this.#waitingBytes -= bytes;
        remove();
        signal?.removeEventListener('abort', abort);
        resolve(status);
      };
      const abort = (): void => end(errors.contextCanceled);
      const remove = this.#members.add({ outageMs: 0, waitMs, onOutage: () => end(refusal), onMember: end });
      signal?.addEventListener('abort', abort);
    });
  }
}
