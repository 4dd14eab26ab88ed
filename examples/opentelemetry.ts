import { subscribe } from 'node:diagnostics_channel';
import { type Span, SpanKind, SpanStatusCode, type Tracer } from '@opentelemetry/api';
import type { CallTrace } from 'tsetcd';

export function traceCalls(tracer: Tracer): void {
  const spans = new WeakMap<CallTrace, Span>();
  const on = (event: string, listener: (call: CallTrace) => unknown): void =>
    subscribe(`tracing:tsetcd.call:${event}`, (call) => listener(call as CallTrace));
  on('start', (call) => spans.set(call, tracer.startSpan(call.method.slice(1), { kind: SpanKind.CLIENT })));
  on('error', (call) => spans.get(call)?.setStatus({ code: SpanStatusCode.ERROR, message: String(call.error) }));
  on('asyncEnd', (call) => spans.get(call)?.end());
}
