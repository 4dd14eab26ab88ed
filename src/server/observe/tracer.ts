/**
 * Creates the spans of sampled calls. If the caller sends `traceparent`, its sampling decision is used; otherwise calls
 * are sampled at random. Unsampled calls cost only this decision.
 *
 * Names, kinds and attributes match etcd's spans: those of its gRPC instrumentation for the call, and its own for the
 * work. A write's work span also has the children `raft`, `wal` and `apply`.
 */
import type { Clock } from '../../base/clock.ts';
import type { Random } from '../../base/random.ts';
import type { CallSpan, CallTracer, TraceSpan, SpanAttributes, SpanAttributeValue } from '../../base/trace.ts';
import { parseTraceparent, type TraceContext } from './traceparent.ts';

/** Sampling rates are given per this many calls. */
export const samplingRateDenominator = 1_000_000;
/**
 * Maximum number of child spans of one call. A stream of many messages must not collect them
 * without limit.
 */
const childSpansMax = 128;
const eventsMax = 128;
/** Longest text in an attribute, in UTF-16 units: a key may be a megabyte long. */
const textMax = 256;

export const SpanKind = { internal: 1, server: 2 } as const;

/** A finished span. Times in ms, on the monotonic clock. */
export interface FinishedSpan {
  readonly scope: 'call' | 'work';
  readonly traceId: Uint8Array;
  readonly spanId: Uint8Array;
  /** Empty for the root of a trace. */
  readonly parentId: Uint8Array;
  readonly traceState: string;
  /** Whether the parent span is in another process. */
  readonly remoteParent: boolean;
  readonly name: string;
  readonly kind: number;
  readonly startMs: number;
  readonly endMs: number;
  readonly attributes: readonly (readonly [string, SpanAttributeValue])[];
  readonly events: readonly { readonly name: string; readonly atMs: number }[];
  /** Whether the call failed because of the server, not its caller. */
  readonly failed: boolean;
}

export interface TracerOptions {
  readonly clock: Pick<Clock, 'mono'>;
  readonly random: Pick<Random, 'u32' | 'bytes'>;
  /** Number of calls sampled per million. Applies only when the caller sends no sampling decision. */
  readonly samplesPerMillion: number;
  readonly finished: (span: FinishedSpan) => void;
}

export class Tracer implements CallTracer {
  readonly #options: TracerOptions;
  /** The sampling threshold: a call is sampled if the 31-bit random number drawn for it is below this value. */
  readonly #below: number;

  constructor(options: TracerOptions) {
    this.#options = options;
    this.#below = (options.samplesPerMillion / samplingRateDenominator) * 2 ** 31;
  }

  call(
    path: string,
    metadata: ReadonlyMap<string, readonly (string | Uint8Array)[]>,
    localAddress: string,
    nowMs: number,
  ): CallSpan | undefined {
    const given = metadata.size === 0 ? undefined : metadata.get('traceparent')?.[0];
    const parent = given === undefined ? undefined : parseTraceparent(given, metadata.get('tracestate')?.[0]);
    if (parent !== undefined) return parent.sampled ? this.#begin(parent, path, localAddress, nowMs) : undefined;
    // Copy the random number into the part of the trace ID that OpenTelemetry libraries use for sampling. Other
    // services with the same sampling rate then make the same decision for this trace.
    const drawn = this.#options.random.u32();
    if (drawn >>> 1 >= this.#below) return undefined;
    const traceId = this.#options.random.bytes(16);
    new DataView(traceId.buffer, traceId.byteOffset).setUint32(8, drawn);
    return this.#begin({ traceId, spanId: noParent, sampled: true, state: '' }, path, localAddress, nowMs);
  }

  #begin(context: TraceContext, path: string, localAddress: string, nowMs: number): CallSpan {
    const { host, port } = addressParts(localAddress);
    return new RootCallSpan(this.#options, context, {
      name: path.slice(1),
      startMs: nowMs,
      attributes: [
        ['rpc.method', path.slice(1)],
        ['rpc.system.name', 'grpc'],
        ...(host === '' ? [] : [['server.address', host] as const]),
        ...(port === 0 ? [] : [['server.port', port] as const]),
      ],
    });
  }
}

const noParent = new Uint8Array(0);

interface SpanInit {
  readonly name: string;
  readonly startMs: number;
  readonly attributes: (readonly [string, SpanAttributeValue])[];
}

class RecordingSpan implements TraceSpan {
  protected readonly o: TracerOptions;
  readonly #init: SpanInit;
  readonly #traceId: Uint8Array;
  readonly #traceState: string;
  readonly #spanId: Uint8Array;
  readonly #parentId: Uint8Array;
  readonly #remoteParent: boolean;
  readonly #whole: RootCallSpan | undefined;
  readonly #events: { readonly name: string; readonly atMs: number }[] = [];
  protected failed = false;
  #isEnded = false;

  constructor(o: TracerOptions, context: TraceContext, init: SpanInit, whole: RootCallSpan | undefined) {
    this.o = o;
    this.#init = init;
    this.#traceId = context.traceId;
    this.#traceState = context.state;
    this.#parentId = context.spanId;
    this.#remoteParent = whole === undefined && context.spanId.length > 0;
    this.#spanId = o.random.bytes(8);
    this.#whole = whole;
  }

  child(name: string, attributes: SpanAttributes = {}, startMs = this.o.clock.mono()): TraceSpan {
    return this.whole.part(
      { traceId: this.#traceId, spanId: this.#spanId, sampled: true, state: this.#traceState },
      { name, startMs, attributes: Object.entries(attributes) },
    );
  }

  protected get whole(): RootCallSpan {
    return this.#whole as RootCallSpan;
  }

  attribute(name: string, value: SpanAttributeValue): void {
    this.#init.attributes.push([name, value]);
  }

  event(name: string): void {
    if (!this.#isEnded && this.#events.length < eventsMax) this.#events.push({ name, atMs: this.o.clock.mono() });
  }

  end(endMs = this.o.clock.mono()): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    const { name, startMs, attributes } = this.#init;
    this.o.finished({
      scope: this.#whole === undefined ? 'call' : 'work',
      traceId: this.#traceId,
      spanId: this.#spanId,
      parentId: this.#parentId,
      traceState: this.#traceState,
      remoteParent: this.#remoteParent,
      name,
      kind: this.#whole === undefined ? SpanKind.server : SpanKind.internal,
      startMs,
      endMs: Math.max(startMs, endMs),
      attributes: attributes.map(([key, value]) => [key, typeof value === 'string' ? value.slice(0, textMax) : value]),
      events: this.#events,
      failed: this.failed,
    });
  }
}

/** Status codes that are the server's fault, by OpenTelemetry's conventions for gRPC. */
const serverErrorCodes: ReadonlySet<number> = new Set([2, 4, 12, 13, 14, 15]);

class RootCallSpan extends RecordingSpan implements CallSpan {
  work: TraceSpan | undefined = undefined;
  readonly #parts: RecordingSpan[] = [];

  constructor(o: TracerOptions, context: TraceContext, init: SpanInit) {
    super(o, context, init, undefined);
  }

  protected override get whole(): RootCallSpan {
    return this;
  }

  part(context: TraceContext, init: SpanInit): TraceSpan {
    if (this.#parts.length >= childSpansMax) return noopSpan;
    const part = new RecordingSpan(this.o, context, init, this);
    this.#parts.push(part);
    return part;
  }

  finish(code: number): void {
    const nowMs = this.o.clock.mono();
    // End inner spans first.
    for (const part of this.#parts.reverse()) part.end(nowMs);
    this.attribute('rpc.response.status_code', codeNames[code] ?? String(code));
    this.failed = serverErrorCodes.has(code);
    this.end(nowMs);
  }
}

const noopSpan: TraceSpan = { child: () => noopSpan, event() {}, end() {} };

/** The names of status codes as gRPC spells them. */
const codeNames = [
  'OK',
  'CANCELLED',
  'UNKNOWN',
  'INVALID_ARGUMENT',
  'DEADLINE_EXCEEDED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
  'RESOURCE_EXHAUSTED',
  'FAILED_PRECONDITION',
  'ABORTED',
  'OUT_OF_RANGE',
  'UNIMPLEMENTED',
  'INTERNAL',
  'UNAVAILABLE',
  'DATA_LOSS',
  'UNAUTHENTICATED',
];

/** `ip:port` with IPv6 in brackets; a socket path has no port. */
function addressParts(address: string): { readonly host: string; readonly port: number } {
  const at = address.lastIndexOf(':');
  const port = at < 0 ? NaN : Number(address.slice(at + 1));
  if (!Number.isInteger(port)) return { host: address, port: 0 };
  return { host: address.slice(0, at).replace(/^\[|\]$/g, ''), port };
}
