/** A fake connection with test-controlled streams, for the parts of the client that share and resume a stream. */
import type { MethodDef } from '../../../src/api/gen/methods.ts';
import type { MessageInit } from '../../../src/api/proto-io.ts';
import { Code, type Status } from '../../../src/api/status.ts';
import type { BalancerEndpoint } from '../../../src/client/failover/balancer.ts';
import type { CallLayer } from '../../../src/client/layers/layer.ts';
import type { CallOptions, ClientStream } from '../../../src/wire/channel.ts';

/** The server side of a fake stream. */
export class ScriptedStream<Req, Res> {
  readonly sent: MessageInit<Req>[] = [];
  cancelled = false;
  onMessage: ((message: Res) => void) | undefined;
  onEnd: ((status: Status) => void) | undefined;

  send(request: MessageInit<Req>): void {
    this.sent.push(request);
  }
  cancel(): void {
    this.cancelled = true;
  }
  pause(): void {}
  resume(): void {}

  answer(message: Res): void {
    this.onMessage?.(message);
  }
  /** Ends the stream as if the connection had been reset. */
  break(): void {
    this.onEnd?.({ code: Code.Unavailable, message: 'connection reset' });
  }
}

export class ScriptedLayer<Req, Res> {
  readonly streams: ScriptedStream<Req, Res>[] = [];
  /** The errors with which the next attempts to open a stream fail. */
  readonly refusals: Error[] = [];
  /** Every attempt to open a stream, with its time from `performance.now`. */
  readonly streamRequests: { readonly at: number; readonly path: string; readonly options: CallOptions | undefined }[] =
    [];
  /** The unary calls so far. Each takes its result from `answers`, or gets an empty response if none is left. */
  readonly calls: { readonly method: string; readonly request: unknown; readonly options: CallOptions | undefined }[] =
    [];
  readonly answers: unknown[] = [];
  reachTimeoutMs: number | undefined;
  endpoints: readonly string[] = ['script'];
  closed = false;
  /** The number of streams that failed. */
  failures = 0;
  /** The number of streams that failed because the member was unresponsive. */
  hangs = 0;
  /** The member that all streams go to. */
  slot = { endpoint: { text: 'script' } } as BalancerEndpoint;
  /** The number of times that the client discarded its token in order to log in again. */
  logins = 0;
  /** Whether the client has credentials with which to log in again. */
  canLogin = true;

  get layer(): CallLayer {
    const script = this;
    return {
      get endpoints() {
        return script.endpoints;
      },
      set endpoints(endpoints) {
        script.endpoints = endpoints;
      },
      close: () => {
        this.closed = true;
      },
      call: (method: MethodDef<Req, Res>, request: MessageInit<Req>, options?: CallOptions) => {
        this.calls.push({ method: method.name, request, options });
        const answer = this.answers.shift();
        return answer instanceof Error
          ? Promise.reject(answer)
          : Promise.resolve(answer ?? method.response.decode(new Uint8Array(0)));
      },
      get reachTimeoutMs() {
        return script.reachTimeoutMs;
      },
      stream: (method: MethodDef<Req, Res>, options?: CallOptions) => {
        this.streamRequests.push({ at: performance.now(), path: method.path, options });
        const refusal = this.refusals.shift();
        if (refusal !== undefined) return Promise.reject(refusal);
        const stream = new ScriptedStream<Req, Res>();
        this.streams.push(stream);
        return Promise.resolve({ stream: stream as unknown as ClientStream<Req, Res>, slot: this.slot });
      },
      streamFailed: (_: BalancerEndpoint, hangs = false) => {
        this.failures++;
        if (hangs) this.hangs++;
      },
      forgetToken: () => {
        this.logins++;
        return this.canLogin;
      },
      get closed() {
        return script.closed;
      },
    } as unknown as CallLayer;
  }

  /** The newest stream. */
  get last(): ScriptedStream<Req, Res> {
    const stream = this.streams.at(-1);
    if (stream === undefined) throw new Error('no stream was opened');
    return stream;
  }
}
