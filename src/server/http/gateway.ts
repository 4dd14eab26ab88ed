/**
 * The JSON gateway: every RPC that has an HTTP path as POST with a JSON body, below `/v3/` and, for
 * old clients, `/v3beta/`. It also carries the plain requests below `/kv/` (`kv-exchange.ts`).
 *
 * A streaming call answers with one JSON object per line, `{"result": …}`. If its requests are a
 * stream, too, the body contains one JSON value after the other. Source: http.tsv; recordings
 * `gateway`; grpc-gateway's rules for status and metadata.
 */
import { methods, type MethodDef } from '../../api/gen/methods.ts';
import type { ProtoCodec } from '../../api/proto-io.ts';
import { Code, errors, RpcError, type Status } from '../../api/status.ts';
import { asBuffer } from '../../base/bytes.ts';
import type { Clock } from '../../base/clock.ts';
import { CooperativeScheduler } from '../../base/slicing/cooperative-scheduler.ts';
import { isLongLivedMethod } from '../../wire/call.ts';
import type { CallOptions, ClientStream } from '../../wire/channel.ts';
import {
  readRequestBody,
  percentDecodePath,
  type HttpHeaders,
  type HttpRequest,
  type HttpResponse,
} from '../../wire/http/http.ts';
import { InProcessChannel, type InProcessCallOptions, withEncodedResponse } from '../../wire/in-process.ts';
import { forwardedForHeader } from '../../wire/server/metadata.ts';
import type { GrpcServerOptions } from '../../wire/server/server-call.ts';
import { encodedToJsonChunks, type JsonChunks } from './encoded-json.ts';
import { countPartBytes, type MessageParts } from './field-reader.ts';
import { JsonError, JsonReader, type JsonNode } from './json-reader.ts';
import { JsonRequestFeeder, trimLeadingWhitespace } from './json-request-feeder.ts';
import { ResponseMemoryBudget, ChunkedJsonWriter } from './json-response.ts';
import { KvExchange, type KvExchangeHost, type KvResult } from './kv-exchange.ts';
import { kvPathPrefix, parseKvRequest } from './kv-request.ts';
import { messageFromJson } from './proto-json.ts';

export interface JsonGatewayOptions extends Omit<GrpcServerOptions, 'limits'>, KvExchangeHost {
  /** The largest request as protobuf: --max-request-bytes plus overhead. */
  readonly requestBytesMax: number;
  /**
   * Memory that large list responses may use while they are sent, in bytes. Above this limit, further responses wait.
   */
  readonly heldBytesMax?: number | undefined;
}

/** A request may be this many times larger in JSON than in protobuf, because of base64, field names and whitespace. */
const jsonInflation = 2;
const jsonType = 'application/json';
const responseHeaders: HttpHeaders = { 'Content-Type': jsonType, 'Grpc-Metadata-Content-Type': 'application/grpc' };
const kvMethods = ['GET', 'HEAD', 'PUT', 'DELETE'];
const utf8Strict = { fatal: true } as const;

/** Alternative paths of the lease calls. */
const leasePathAliases: Readonly<Record<string, string>> = {
  '/v3/kv/lease/revoke': '/v3/lease/revoke',
  '/v3/kv/lease/timetolive': '/v3/lease/timetolive',
  '/v3/kv/lease/leases': '/v3/lease/leases',
};

/** HTTP status of a gRPC code. */
const httpStatus: Readonly<Record<Code, number>> = {
  [Code.OK]: 200,
  [Code.Canceled]: 499,
  [Code.Unknown]: 500,
  [Code.InvalidArgument]: 400,
  [Code.DeadlineExceeded]: 504,
  [Code.NotFound]: 404,
  [Code.AlreadyExists]: 409,
  [Code.PermissionDenied]: 403,
  [Code.ResourceExhausted]: 429,
  [Code.FailedPrecondition]: 400,
  [Code.Aborted]: 409,
  [Code.OutOfRange]: 400,
  [Code.Unimplemented]: 501,
  [Code.Internal]: 500,
  [Code.Unavailable]: 503,
  [Code.DataLoss]: 500,
  [Code.Unauthenticated]: 401,
};

const notFound: Status = { code: Code.NotFound, message: 'Not Found' };
const wrongMethod: Status = { code: Code.Unimplemented, message: 'Method Not Allowed' };
const statusJson = (s: Status): string => `{"code":${s.code},"message":${JSON.stringify(s.message)}}`;
const errorLine = (s: Status): string => `{"error":${statusJson(s)}}\n`;

/** The status for an error that a call threw. */
function thrownStatus(e: unknown): Status {
  if (e instanceof RpcError) return e.status;
  if (e instanceof JsonError) return { code: Code.InvalidArgument, message: e.message };
  return { code: Code.Internal, message: 'internal error' };
}

export class JsonGateway {
  readonly #options: JsonGatewayOptions;
  readonly #channel: InProcessChannel;
  readonly #routes = new Map<string, MethodDef>();
  readonly #held: ResponseMemoryBudget;
  readonly #turns: CooperativeScheduler;

  constructor(options: JsonGatewayOptions) {
    this.#options = options;
    this.#held = new ResponseMemoryBudget(options.heldBytesMax ?? Infinity);
    this.#turns = new CooperativeScheduler(options.clock);
    this.#channel = new InProcessChannel({
      table: options.table,
      clock: options.clock,
      observer: options.observer,
      tracer: options.tracer,
      onHandlerError: options.onHandlerError,
    });
    for (const m of methods) if (m.httpPath !== '') this.#routes.set(m.httpPath, m);
    for (const [path, same] of Object.entries(leasePathAliases)) {
      const m = this.#routes.get(same);
      if (m !== undefined) this.#routes.set(path, m);
    }
  }

  /** Whether the gateway handles this path. */
  static owns(path: string): boolean {
    return path.startsWith('/v3/') || path.startsWith('/v3beta/');
  }

  close(): void {
    this.#channel.close();
  }

  /** The method for a path without query. */
  route(path: string): MethodDef | undefined {
    const plain = percentDecodePath(path.split('?')[0] ?? '');
    return this.#routes.get(plain.startsWith('/v3beta/') ? `/v3/${plain.slice('/v3beta/'.length)}` : plain);
  }

  handle(request: HttpRequest, response: HttpResponse): void {
    if (request.path.startsWith(kvPathPrefix)) return this.#handleKv(request, response);
    const method = this.route(request.path);
    if (method === undefined) return refuse(response, notFound);
    // Honour `X-HTTP-Method-Override` only in a POST request with the content type of an HTML form.
    const form = request.headers.get('content-type') === 'application/x-www-form-urlencoded';
    const verb =
      request.method === 'POST' && form ? (request.headers.get('x-http-method-override') ?? 'POST') : request.method;
    if (verb.toUpperCase() !== 'POST') return refuse(response, wrongMethod);
    const options = callOptionsFromRequest(request);
    if ('code' in options) return refuse(response, options);
    request.waits = isLongLivedMethod(method);
    if (method.responseStream) this.#stream(method, request, response, options);
    else this.#unary(method, request, response, options);
  }

  /**
   * Converts the JSON value that a `JsonReader` has just parsed into the method's request message.
   * @throws JsonError if the value is not a valid request
   * @throws RpcError if the request is too large
   */
  message(method: MethodDef, node: JsonNode, text: string, { refused }: JsonReader): object {
    let message: object;
    try {
      message = messageFromJson(method.request.typeName, node, text);
    } catch (e) {
      // Report the error that comes first in the text.
      throw refused !== undefined && e instanceof JsonError && e.at >= refused.at ? refused : e;
    }
    if (refused !== undefined) throw refused;
    const { requestBytesMax } = this.#options;
    // Encode the message to measure it only if the JSON text is long enough to exceed the limit.
    if (text.length > requestBytesMax) {
      const bytes = method.request.encode(message).length;
      if (bytes > requestBytesMax)
        throw new RpcError({
          code: Code.ResourceExhausted,
          message: `grpc: received message larger than max (${bytes} vs. ${requestBytesMax})`,
        });
    }
    return message;
  }

  get bodyBytesMax(): number {
    return this.#options.requestBytesMax * jsonInflation;
  }

  #unary(method: MethodDef, request: HttpRequest, response: HttpResponse, options: InProcessCallOptions): void {
    const abort = new AbortController();
    request.onAbort = () => abort.abort();
    readRequestBody(request, this.bodyBytesMax, (body, aborted) => {
      if (aborted) return;
      if (body === undefined) return refuse(response, errors.requestTooLarge);
      let message: object;
      try {
        // Reject a body that starts with a byte order mark (first byte 0xEF), which is not valid JSON. Node's UTF-8
        // decoder would silently drop it.
        if (body[0] === 0xef) throw new JsonError("invalid character 'ï' looking for beginning of value");
        const { text, badAt } = decodeUtf8Body(body);
        const value = trimLeadingWhitespace(text);
        const reader = new JsonReader(value, 0, badAt - text.length + value.length);
        // An empty body means an empty message. Text after the first value is ignored.
        message = value === '' ? {} : this.message(method, reader.next(), value, reader);
      } catch (e) {
        return refuse(response, thrownStatus(e));
      }
      this.#channel
        .unary(withEncodedResponse(method), message, {
          ...options,
          signal: abort.signal,
          load: this.#held,
          origin: request,
        })
        .then(
          (parts) => {
            if (abort.signal.aborted) return;
            const json = encodedToJsonChunks(method.response as ProtoCodec<object>, parts);
            this.#sendJson(request, response, countPartBytes(parts), json, responseHeaders);
          },
          (e: unknown) => refuse(response, thrownStatus(e)),
        );
    });
  }

  /** Sends a response. The `heldBytes` from which `json` reads count against the budget meanwhile. */
  #sendJson(
    request: HttpRequest,
    response: HttpResponse,
    heldBytes: number,
    json: Iterator<string, void>,
    headers: HttpHeaders,
  ): void {
    this.#held.bytes += heldBytes;
    const writer = new ChunkedJsonWriter(this.#options.clock, response, headers);
    request.onAbort = () => writer.cancel();
    writer.write(json, true, () => (this.#held.bytes -= heldBytes));
  }

  #handleKv(request: HttpRequest, response: HttpResponse): void {
    if (!kvMethods.includes(request.method)) {
      response.head(405, { 'Content-Type': jsonType, Allow: kvMethods.join(', ') });
      return response.end(statusJson(wrongMethod));
    }
    const options = callOptionsFromRequest(request);
    if ('code' in options) return refuse(response, options);
    const abort = new AbortController();
    request.onAbort = () => abort.abort();
    request.waits = /[?&]wait=/.test(request.path);
    const run = async (body: Uint8Array): Promise<KvResult> => {
      const callOptions = { ...options, signal: abort.signal, load: this.#held, origin: request };
      const exchange = new KvExchange(this.#channel, this.#options, callOptions, parseKvRequest(request));
      if (request.method === 'PUT') return exchange.put(body);
      return request.method === 'DELETE' ? exchange.delete() : exchange.get();
    };
    const send = (result: KvResult): void => {
      if (abort.signal.aborted) return;
      if ('error' in result) return refuse(response, result.error, result.status);
      const headers = result.etag === undefined ? {} : { ETag: `"${result.etag}"` };
      if ('json' in result)
        return this.#sendJson(request, response, result.heldBytes, result.json, {
          ...headers,
          'Content-Type': jsonType,
        });
      response.head(result.status, result.value ? { ...headers, 'Content-Type': 'application/octet-stream' } : headers);
      response.end(result.value);
    };
    readRequestBody(request, this.#options.requestBytesMax, (body, aborted) => {
      if (aborted) return;
      if (body === undefined) return refuse(response, errors.requestTooLarge);
      run(body).then(send, (e: unknown) => refuse(response, thrownStatus(e)));
    });
  }

  #stream(method: MethodDef, request: HttpRequest, response: HttpResponse, options: InProcessCallOptions): void {
    const stream = this.#channel.stream(withEncodedResponse(method), { ...options, origin: request });
    const codec = method.response as ProtoCodec<object>;
    const lines = new JsonLinesWriter(this.#options.clock, this.#turns, request, response, codec, stream);
    const feeder = new JsonRequestFeeder({
      clock: this.#options.clock,
      request,
      stream,
      isSingle: !method.requestStream,
      bytesMax: this.bodyBytesMax,
      toMessage: (node, text, reader) => this.message(method, node, text, reader),
      fail: (e) => lines.fail(e instanceof TypeError ? invalidUtf8 : thrownStatus(e)),
    });
    lines.onBlocked = (isBlocked) => feeder.setHeld(isBlocked);
  }
}

const invalidUtf8: Status = { code: Code.InvalidArgument, message: 'proto: syntax error: invalid UTF-8' };

/** Decodes a body, and finds the position of the first invalid UTF-8; Infinity if there is none. */
function decodeUtf8Body(body: Uint8Array): { readonly text: string; readonly badAt: number } {
  try {
    return { text: new TextDecoder('utf-8', utf8Strict).decode(body), badAt: Infinity };
  } catch {
    const text = new TextDecoder().decode(body);
    let badAt = text.indexOf('\ufffd');
    // Skip U+FFFD characters that were validly encoded in the body, rather than inserted for invalid bytes.
    while (isSound(body, Buffer.byteLength(text.slice(0, badAt)))) badAt = text.indexOf('\ufffd', badAt + 1);
    return { text, badAt };
  }
}

const isSound = (body: Uint8Array, at: number): boolean =>
  asBuffer(body).toString('latin1', at, at + 3) === '\xef\xbf\xbd';

function refuse(response: HttpResponse, status: Status, httpCode = httpStatus[status.code]): void {
  response.head(httpCode, { 'Content-Type': jsonType });
  response.end(statusJson(status));
}

function* formatResultLine(codec: ProtoCodec<object>, parts: MessageParts): JsonChunks {
  yield '{"result":';
  yield* encodedToJsonChunks(codec, parts);
  yield '}\n';
}

/** Writes a stream's messages, one JSON object per line, no faster than the client reads them. */
class JsonLinesWriter {
  /** Called when a message has to wait for the client, and when none does any more. */
  onBlocked: (isBlocked: boolean) => void = () => undefined;
  readonly #response: HttpResponse;
  #over = false;

  constructor(
    clock: Clock,
    turns: CooperativeScheduler,
    request: HttpRequest,
    response: HttpResponse,
    codec: ProtoCodec<object>,
    stream: ClientStream<object, MessageParts>,
  ) {
    this.#response = response;
    const writer = new ChunkedJsonWriter(clock, response, responseHeaders);
    /** The stream can end while its last message is being written. */
    let endStatus: Status | undefined;
    let isPaused = false;
    const onWritten = (): void => {
      if (endStatus !== undefined) this.#end(endStatus);
      if (!isPaused) return;
      isPaused = false;
      stream.resume();
      this.onBlocked(false);
    };
    stream.onMessage = (parts) => {
      if (this.#over) return;
      writer.writeLine({ format: () => formatResultLine(codec, parts), turns }, onWritten);
      if (!writer.isBusy) return;
      isPaused = true;
      stream.pause();
      this.onBlocked(true);
    };
    stream.onEnd = (status) => {
      this.onBlocked(false);
      if (writer.isBusy) endStatus = status;
      else this.#end(status);
    };
    request.onAbort = () => {
      stream.cancel();
      writer.cancel();
    };
  }

  #end(status: Status): void {
    if (this.#over) return;
    this.#over = true;
    // If the HTTP status was already sent, `head` has no effect, and only the final line reports an error.
    const isOk = status.code === Code.OK;
    this.#response.head(httpStatus[status.code], isOk ? {} : { 'Content-Type': jsonType });
    this.#response.end(isOk ? undefined : errorLine(status));
  }

  /** Answers a request that could not be parsed at all. */
  fail(status: Status): void {
    if (this.#over) return;
    this.#over = true;
    refuse(this.#response, status);
  }
}

function callOptionsFromRequest({ headers, peer }: HttpRequest): InProcessCallOptions | Status {
  const options = callOptionsFromHeaders(headers);
  if ('code' in options) return options;
  // As in etcd, a certificate's common name does not authenticate a user through the gateway.
  return { ...options, peer: { ...peer, commonName: undefined, holder: peer.commonName, viaGateway: true } };
}

const timeoutUnits: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };

/**
 * Converts HTTP headers to gRPC metadata: `Authorization` (from which the auth store reads the token), `User-Agent` and
 * `X-Forwarded-For` are kept, `Grpc-Metadata-X` becomes `x`, and `Grpc-Timeout` becomes the deadline.
 */
export function callOptionsFromHeaders(headers: ReadonlyMap<string, string>): CallOptions | Status {
  const metadata: Record<string, string> = {};
  for (const [name, value] of headers) {
    if (name === 'authorization' || name === 'user-agent' || name === forwardedForHeader) metadata[name] = value;
    else if (name.startsWith('grpc-metadata-')) metadata[name.slice('grpc-metadata-'.length)] = value;
  }
  const timeout = headers.get('grpc-timeout');
  if (timeout === undefined) return { metadata };
  const m = /^(\d{1,19})([HMSmun])$/.exec(timeout);
  const unit = timeoutUnits[m?.[2] ?? ''];
  if (m === null || unit === undefined)
    return { code: Code.InvalidArgument, message: `invalid grpc-timeout: ${timeout}` };
  return { metadata, timeoutMs: Number(m[1]) * unit };
}
