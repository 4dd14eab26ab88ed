/** Remembers the latest request that was denied, since the server's error names neither the user nor the key. */
import type { WatchRequest, WatchResponse } from '../../../api/gen/etcdserverpb.ts';
import { type MethodDef, Watch } from '../../../api/gen/methods.ts';
import type { MessageInit } from '../../../api/proto-io.ts';
import type { Status } from '../../../api/status.ts';
import { etcdErrorName, parseWatchCancelReason } from '../../../client/errors.ts';
import type { ChannelOptions, ChannelTarget } from '../../../wire/channel-options.ts';
import type { CallOptions, Channel, ClientStream } from '../../../wire/channel.ts';
import { connectHttp2 } from '../../../wire/http2-channel.ts';

export interface Denial {
  readonly method: MethodDef;
  readonly request: unknown;
  /** Undefined if a token or certificate identifies the user. */
  readonly username: string | undefined;
  readonly token: string | undefined;
  readonly target: ChannelTarget;
  readonly options: ChannelOptions;
}

let latest: Denial | undefined;

/** Returns the latest denial, and forgets it. */
export function takeDenial(): Denial | undefined {
  const denial = latest;
  latest = undefined;
  return denial;
}

const isDenied = (status: Status): boolean => etcdErrorName(status) === 'permissionDenied';

/** Opens a channel that records its denials. */
export function connectRecording(
  target: ChannelTarget,
  options: ChannelOptions,
  username: string | undefined,
): Channel {
  const channel = connectHttp2(target, options);
  const [unary, stream] = [channel.unary.bind(channel), channel.stream.bind(channel)];
  const record = (method: MethodDef, request: unknown, call: CallOptions | undefined): void => {
    latest = { method, request, username, token: call?.metadata?.['token'], target, options };
  };
  channel.unary = (method, request, call) => {
    const response = unary(method, request, call);
    response.catch((error: Status) => isDenied(error) && record(method as MethodDef, request, call));
    return response;
  };
  channel.stream = (method, call) =>
    observeStream(method, stream(method, call), (request) => record(method as MethodDef, request, call));
  return channel;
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
  const outer: ClientStream<Req, Res> = {
    onMessage: undefined,
    onEnd: undefined,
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
  inner.onEnd = (status) => {
    if (isDenied(status)) onDenied(lastRequest);
    outer.onEnd?.(status);
  };
  return outer;
}
