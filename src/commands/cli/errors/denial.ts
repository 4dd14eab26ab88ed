/** Pairs each denial with its request, since the server's error names neither the user nor the key. */
import type { WatchRequest, WatchResponse } from '../../../api/gen/etcdserverpb.ts';
import { type MethodDef, Watch } from '../../../api/gen/methods.ts';
import type { MessageInit } from '../../../api/proto-io.ts';
import type { Status } from '../../../api/status.ts';
import { etcdErrorName, parseWatchCancelReason } from '../../../client/errors.ts';
import type { ChannelOptions, ChannelTarget } from '../../../wire/client/channel-options.ts';
import type { CallOptions, Channel, ClientStream } from '../../../wire/channel.ts';
import { connectHttp2 } from '../../../wire/client/http2-channel.ts';

export interface Denial {
  readonly method: MethodDef;
  readonly request: unknown;
  /** Undefined if a token or certificate identifies the user. */
  readonly username: string | undefined;
  readonly token: string | undefined;
  readonly target: ChannelTarget;
  readonly options: ChannelOptions;
}

/** The latest denial on the connections of one command, or of one `shell`. */
export class DenialSlot {
  #latest: Denial | undefined;

  record(denial: Denial): void {
    this.#latest = denial;
  }

  /** Returns the denial, and forgets it. */
  take(): Denial | undefined {
    const denial = this.#latest;
    this.#latest = undefined;
    return denial;
  }
}

const isDenied = (status: Status): boolean => etcdErrorName(status) === 'permissionDenied';

type DenialOrigin = Pick<Denial, 'username' | 'target' | 'options'>;

/**
 * A channel that reports its denials. An error could not carry them all: a refused watch is an ordinary message, and a
 * refused lease renewal is retried until the lease expires.
 */
export class DenialReportingChannel implements Channel {
  readonly #inner: Channel;
  readonly #origin: DenialOrigin;
  readonly #denials: DenialSlot | undefined;

  constructor(origin: DenialOrigin, denials: DenialSlot | undefined) {
    this.#inner = connectHttp2(origin.target, origin.options);
    this.#origin = origin;
    this.#denials = denials;
  }

  get endpoint(): string {
    return this.#inner.endpoint;
  }

  get ready(): boolean {
    return this.#inner.ready;
  }

  get bytesRead(): number | undefined {
    return this.#inner.bytesRead;
  }

  get bytesSent(): number | undefined {
    return this.#inner.bytesSent;
  }

  connect(): Promise<void> {
    return this.#inner.connect();
  }

  unary<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>, call?: CallOptions): Promise<Res> {
    const response = this.#inner.unary(method, request, call);
    response.catch((error: Status) => isDenied(error) && this.#report(method as MethodDef, request, call));
    return response;
  }

  stream<Req, Res>(method: MethodDef<Req, Res>, call?: CallOptions): ClientStream<Req, Res> {
    return observeStream(method, this.#inner.stream(method, call), (request) =>
      this.#report(method as MethodDef, request, call),
    );
  }

  close(): void {
    this.#inner.close();
  }

  drain(done: () => void): void {
    this.#inner.drain(done);
  }

  #report(method: MethodDef, request: unknown, call: CallOptions | undefined): void {
    this.#denials?.record({ ...this.#origin, method, request, token: call?.metadata?.['token'] });
  }
}

function observeStream<Req, Res>(
  method: MethodDef<Req, Res>,
  inner: ClientStream<Req, Res>,
  onDenied: (request: unknown) => void,
): ClientStream<Req, Res> {
  const isWatch = method.path === Watch.watch.path;
  /** A member confirms or refuses watches in the order of their requests. */
  const unconfirmed: unknown[] = [];
  let lastRequest: unknown;
  let endListener: ClientStream<Req, Res>['onEnd'];
  const outer: ClientStream<Req, Res> = {
    onMessage: undefined,
    get onEnd(): ClientStream<Req, Res>['onEnd'] {
      return endListener;
    },
    // The inner stream holds back an early end until it has a listener.
    set onEnd(listener: ClientStream<Req, Res>['onEnd']) {
      endListener = listener;
      inner.onEnd = (status) => {
        if (isDenied(status)) onDenied(lastRequest);
        listener?.(status);
      };
    },
    send(request) {
      lastRequest = request;
      if (isWatch && (request as MessageInit<WatchRequest>).createRequest !== undefined) unconfirmed.push(request);
      inner.send(request);
    },
    halfClose: () => inner.halfClose(),
    cancel: () => inner.cancel(),
    pause: () => inner.pause(),
    resume: () => inner.resume(),
  };
  inner.onMessage = (message) => {
    if (isWatch && (message as WatchResponse).created) {
      const request = unconfirmed.shift();
      if (parseWatchCancelReason((message as WatchResponse).cancelReason) === 'permissionDenied') onDenied(request);
    }
    outer.onMessage?.(message);
  };
  return outer;
}
