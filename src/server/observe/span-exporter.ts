/**
 * Sends finished spans to a collector (OTLP over gRPC), in batches and one call at a time. A slow
 * or absent collector never delays the member: spans that do not fit in the queue are dropped and
 * counted.
 */
import { TraceService } from '../../api/gen/otlp-collector.ts';
import type { KeyValue } from '../../api/gen/otlp-common.ts';
import type { ResourceSpans, Span as SpanMessage } from '../../api/gen/otlp-trace.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import type { SpanAttributeValue } from '../../base/trace.ts';
import type { Channel } from '../../wire/channel.ts';
import type { FinishedSpan } from './tracer.ts';
import { sleep } from '../../base/sleep.ts';

/** Maximum number of spans in the queue; a sampled put has six. OpenTelemetry's default. */
const queueSpansMax = 2048;
/**
 * Maximum number of spans in one call to the collector; when this many wait, a call starts at once.
 * OpenTelemetry's default.
 */
const batchSpansMax = 512;
/** Longest time that a span waits for its batch to fill, ms. OpenTelemetry's default. */
const batchDelayMs = 5000;
/** Timeout of a call to the collector, ms. */
const exportTimeoutMs = 10_000;
/**
 * Maximum number of attempts to send a batch while the collector does not respond, and the delay between attempts, ms.
 */
const attemptsMax = 5;
const retryPauseMs = 5000;
/** Timeout for sending the remaining spans at shutdown, ms. */
const closeTimeoutMs = 2000;
/** Shortest interval between log lines about failures, ms. */
const logEveryMs = 60_000;
/**
 * Span times are corrected only when the wall clock was adjusted by more than this, ms. Correcting for smaller changes
 * would shift the spans of one trace relative to each other.
 */
const clockStepMs = 100;

/**
 * The OTLP flags of a sampled span: `flagsLocal` if its parent is in this process, `flagsRemote` if it is in another.
 */
const flagsLocal = 0x101;
const flagsRemote = 0x301;

export interface OtlpSpanExporterOptions {
  readonly channel: Channel;
  readonly clock: Clock;
  readonly log: Log;
  readonly serviceName: string;
  /** The service instance ID; empty if not set. */
  readonly instanceId: string;
  readonly version: string;
}

export class OtlpSpanExporter {
  readonly #options: OtlpSpanExporterOptions;
  readonly #resource: readonly KeyValue[];
  #queue: FinishedSpan[] = [];
  #timer: Timer | undefined;
  #sending: Promise<void> | undefined;
  #closed = false;
  /** Difference between the wall clock and the monotonic clock, ms. */
  #offsetMs: number;
  #lastLogMs = -Infinity;
  #dropped = 0;
  /** Number of spans that the collector accepted, and of lost ones. */
  sent = 0;
  lost = 0;

  constructor(options: OtlpSpanExporterOptions) {
    this.#options = options;
    const { serviceName, instanceId } = options;
    this.#resource = [
      ...(instanceId === '' ? [] : [keyValue('service.instance.id', instanceId)]),
      keyValue('service.name', serviceName),
    ];
    this.#offsetMs = options.clock.wall() - options.clock.mono();
  }

  add(span: FinishedSpan): void {
    if (this.#closed || this.#queue.length >= queueSpansMax) {
      this.#dropSpans(1, 'the queue is full');
      return;
    }
    this.#queue.push(span);
    if (this.#sending !== undefined) return;
    if (this.#queue.length >= batchSpansMax) this.#send();
    else this.#timer ??= this.#options.clock.after(batchDelayMs, () => this.#send());
  }

  /** Sends the remaining spans, for at most `closeTimeoutMs`, and then closes the channel to the collector. */
  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    const { clock, channel } = this.#options;
    let timer: Timer | undefined;
    const late = new Promise<void>((resolve) => (timer = clock.after(closeTimeoutMs, resolve)));
    await Promise.race([this.#flush(), late]);
    timer?.cancel();
    this.#timer?.cancel();
    channel.close();
  }

  async #flush(): Promise<void> {
    while (this.#queue.length > 0 || this.#sending !== undefined) {
      this.#send();
      await this.#sending;
    }
  }

  #send(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#sending !== undefined || this.#queue.length === 0) return;
    const batch = this.#queue.splice(0, batchSpansMax);
    this.#sending = this.#deliver(batch).then(() => {
      this.#sending = undefined;
      if (this.#closed) return;
      if (this.#queue.length >= batchSpansMax) this.#send();
      else if (this.#queue.length > 0) this.#timer ??= this.#options.clock.after(batchDelayMs, () => this.#send());
    });
  }

  async #deliver(batch: readonly FinishedSpan[]): Promise<void> {
    const { channel, clock } = this.#options;
    const request = { resourceSpans: [this.#message(batch)] };
    for (let attempt = 1; ; attempt++) {
      try {
        const { partialSuccess } = await channel.unary(TraceService.export, request, { timeoutMs: exportTimeoutMs });
        const rejected = Math.min(batch.length, partialSuccess?.rejectedSpans ?? 0);
        this.sent += batch.length - rejected;
        if (rejected > 0) this.#dropSpans(rejected, partialSuccess?.errorMessage ?? '');
        return;
      } catch (error) {
        const code = error instanceof RpcError ? error.status.code : Code.Unknown;
        const message = error instanceof Error ? error.message : String(error);
        if (this.#closed || attempt >= attemptsMax || !retryableCodes.has(code)) {
          this.#dropSpans(batch.length, message);
          return;
        }
        this.#logFailure(message);
        await sleep(clock, retryPauseMs);
      }
    }
  }

  #dropSpans(spans: number, why: string): void {
    this.lost += spans;
    this.#dropped += spans;
    this.#logFailure(why);
  }

  #logFailure(why: string): void {
    const now = this.#options.clock.mono();
    if (now - this.#lastLogMs < logEveryMs) return;
    this.#lastLogMs = now;
    this.#options.log.warn('failed to export spans', {
      address: this.#options.channel.endpoint,
      'dropped-spans': this.#dropped,
      error: why,
    });
    this.#dropped = 0;
  }

  #message(batch: readonly FinishedSpan[]): ResourceSpans {
    const { clock, version } = this.#options;
    const offset = clock.wall() - clock.mono();
    if (Math.abs(offset - this.#offsetMs) > clockStepMs) this.#offsetMs = offset;
    const spans = (scope: FinishedSpan['scope']): SpanMessage[] =>
      batch.filter((s) => s.scope === scope).map((s) => this.#span(s));
    const scopes = [
      { scope: { name: 'go.etcd.io/etcd', version: '' }, spans: spans('work'), schemaUrl: '' },
      { scope: { name: 'tsetcd/wire', version }, spans: spans('call'), schemaUrl: '' },
    ];
    return {
      resource: { attributes: [...this.#resource], droppedAttributesCount: 0 },
      scopeSpans: scopes.filter((s) => s.spans.length > 0),
      schemaUrl: '',
    };
  }

  #span(s: FinishedSpan): SpanMessage {
    return {
      traceId: s.traceId,
      spanId: s.spanId,
      traceState: s.traceState,
      parentSpanId: s.parentId,
      name: s.name,
      kind: s.kind,
      startTimeUnixNano: this.#nanos(s.startMs),
      endTimeUnixNano: this.#nanos(s.endMs),
      attributes: s.attributes.map(([key, value]) => keyValue(key, value)),
      droppedAttributesCount: 0,
      events: s.events.map((e) => ({
        timeUnixNano: this.#nanos(e.atMs),
        name: e.name,
        attributes: [],
        droppedAttributesCount: 0,
      })),
      droppedEventsCount: 0,
      status: { message: '', code: s.failed ? 2 : 0 },
      flags: s.remoteParent ? flagsRemote : flagsLocal,
    };
  }

  #nanos(monoMs: number): bigint {
    const ms = monoMs + this.#offsetMs;
    const whole = Math.floor(ms);
    return BigInt(whole) * 1_000_000n + BigInt(Math.floor((ms - whole) * 1e6));
  }
}

/** Status codes after which OTLP allows a retry. */
const retryableCodes: ReadonlySet<number> = new Set([
  Code.Canceled,
  Code.DeadlineExceeded,
  Code.Aborted,
  Code.OutOfRange,
  Code.Unavailable,
  Code.DataLoss,
]);

function keyValue(key: string, value: SpanAttributeValue): KeyValue {
  const none = { stringValue: undefined, boolValue: undefined, intValue: undefined };
  switch (typeof value) {
    case 'string':
      return { key, value: { ...none, stringValue: value } };
    case 'boolean':
      return { key, value: { ...none, boolValue: value } };
    case 'bigint':
      return { key, value: { ...none, intValue: value } };
    default:
      return { key, value: { ...none, intValue: BigInt(Math.trunc(value)) } };
  }
}
