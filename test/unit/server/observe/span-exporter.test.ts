// Tests exporting spans to an OTLP collector: batching, limits, and an unreachable collector.
import { describe, expect, it } from 'vitest';
import { ExportTraceServiceRequest } from '../../../../src/api/gen/otlp-collector.ts';
import { Code, RpcError } from '../../../../src/api/status.ts';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { OtlpSpanExporter } from '../../../../src/server/observe/span-exporter.ts';
import type { FinishedSpan } from '../../../../src/server/observe/tracer.ts';
import type { Channel } from '../../../../src/wire/channel.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { nextTurn } from '../../../support/wait.mjs';

/** Advances the fake clock, running promise callbacks between timers. */
async function pass(clock: FakeClock, ms: number): Promise<void> {
  const end = clock.now + ms;
  do await nextTurn();
  while (clock.fire(end - clock.now));
  clock.now = end;
}

const span = (name: string): FinishedSpan => ({
  scope: 'work',
  traceId: new Uint8Array(16).fill(1),
  spanId: new Uint8Array(8).fill(2),
  parentId: new Uint8Array(0),
  traceState: '',
  remoteParent: false,
  name,
  kind: 1,
  startMs: 1000.25,
  endMs: 1001,
  attributes: [
    ['key', 'ü'],
    ['lease', 0x7fffffffffffffffn],
    ['limit', 5],
    ['keys_only', true],
  ],
  events: [{ name: 'Send raft proposal', atMs: 1000.5 }],
  failed: false,
});

type Answer = 'ok' | 'away' | 'refused' | 'hang' | 'some';

function setUp(): {
  spans: OtlpSpanExporter;
  clock: FakeClock;
  requests: ExportTraceServiceRequest[];
  warnings: string[];
  answer: { next: Answer };
  closed: () => boolean;
} {
  const clock = new FakeClock({ startMs: 1000, defer: (fn) => fn() });
  const requests: ExportTraceServiceRequest[] = [];
  const warnings: string[] = [];
  const answer: { next: Answer } = { next: 'ok' };
  let closed = false;
  const channel = {
    endpoint: 'collector:4317',
    unary(_method: unknown, request: ExportTraceServiceRequest) {
      // Encode and decode the request, as the network would.
      requests.push(ExportTraceServiceRequest.decode(ExportTraceServiceRequest.encode(request)));
      if (answer.next === 'hang') return new Promise(() => {});
      if (answer.next === 'away') return Promise.reject(new RpcError({ code: Code.Unavailable, message: 'away' }));
      if (answer.next === 'refused') return Promise.reject(new RpcError({ code: Code.InvalidArgument, message: 'no' }));
      if (answer.next === 'some')
        return Promise.resolve({ partialSuccess: { rejectedSpans: 2, errorMessage: 'too old' } });
      return Promise.resolve({ partialSuccess: undefined });
    },
    close: () => void (closed = true),
  } as unknown as Channel;
  const log: Log = { ...silentLog, warn: (message) => void warnings.push(message) };
  const spans = new OtlpSpanExporter({ channel, clock, log, serviceName: 'etcd', instanceId: 'i1', version: '3.7.1' });
  return { spans, clock, requests, warnings, answer, closed: () => closed };
}

const names = (r: ExportTraceServiceRequest): string[] =>
  r.resourceSpans.flatMap((s) => s.scopeSpans.flatMap((i) => i.spans.map((x) => x.name)));

describe('OtlpSpanExporter', () => {
  it('batches spans for 5 seconds and exports them with resource attributes', async () => {
    const { spans, clock, requests } = setUp();
    spans.add(span('a'));
    spans.add(span('b'));
    await pass(clock, 4999);
    expect(requests.length).toBe(0);
    await pass(clock, 1);
    await nextTurn();
    expect(requests.length).toBe(1);
    expect(names(requests[0]!)).toEqual(['a', 'b']);
    const [resource] = requests[0]!.resourceSpans;
    expect(resource!.resource!.attributes.map((a) => [a.key, a.value!.stringValue])).toEqual([
      ['service.instance.id', 'i1'],
      ['service.name', 'etcd'],
    ]);
    const [a] = resource!.scopeSpans[0]!.spans;
    expect(a!.startTimeUnixNano).toBe(1_700_000_001_000_250_000n);
    expect(a!.endTimeUnixNano).toBe(1_700_000_001_001_000_000n);
    expect(a!.events[0]!.timeUnixNano).toBe(1_700_000_001_000_500_000n);
    expect(a!.attributes.map((x) => x.value!.stringValue ?? x.value!.intValue ?? x.value!.boolValue)).toEqual([
      'ü',
      0x7fffffffffffffffn,
      5n,
      true,
    ]);
    expect(a!.flags).toBe(0x101);
    expect([spans.sent, clock.timers.size]).toEqual([2, 0]);
  });

  it('sends full batches of 512 spans immediately and in order', async () => {
    const { spans, clock, requests } = setUp();
    for (let i = 0; i < 1200; i++) spans.add(span(`s${i}`));
    await pass(clock, 0);
    expect(requests.map((r) => names(r).length)).toEqual([512, 512]);
    await pass(clock, 5000);
    expect(requests.map((r) => names(r).length)).toEqual([512, 512, 176]);
    expect(requests.flatMap(names)).toEqual(Array.from({ length: 1200 }, (_, i) => `s${i}`));
  });

  it('retries an unreachable collector with a bounded queue and warns once per minute', async () => {
    const { spans, clock, requests, warnings, answer } = setUp();
    answer.next = 'away';
    for (let i = 0; i < 512 + 2048 + 100; i++) spans.add(span('x'));
    expect(spans.lost).toBe(100);
    await pass(clock, 12_000);
    expect(requests.length).toBe(3);
    expect(spans.sent).toBe(0);
    expect(warnings.length).toBe(1);
    answer.next = 'ok';
    await pass(clock, 10_000);
    expect(spans.sent).toBe(512 + 2048);
    await pass(clock, 60_000);
    answer.next = 'away';
    requests.length = 0;
    spans.add(span('y'));
    await pass(clock, 60_000);
    // The batch is dropped after its last retry.
    expect(requests.length).toBe(5);
    expect(spans.lost).toBe(101);
    expect(warnings.length).toBe(2);
  });

  it('drops a batch without retrying on a permanent error', async () => {
    const { spans, clock, requests, answer } = setUp();
    answer.next = 'refused';
    spans.add(span('x'));
    await pass(clock, 30_000);
    expect(requests.length).toBe(1);
    expect(spans.lost).toBe(1);
  });

  it('flushes queued spans on close and drops later ones', async () => {
    const { spans, requests, closed } = setUp();
    spans.add(span('last'));
    await spans.close();
    expect(names(requests[0]!)).toEqual(['last']);
    expect(closed()).toBe(true);
    spans.add(span('late'));
    expect(spans.lost).toBe(1);
  });

  it('waits at most 2 seconds for the collector on close', async () => {
    const { spans, clock, answer, closed } = setUp();
    answer.next = 'hang';
    spans.add(span('last'));
    let over = false;
    const closing = spans.close().then(() => (over = true));
    await pass(clock, 1999);
    expect(over).toBe(false);
    await pass(clock, 1);
    await closing;
    expect(closed()).toBe(true);
  });

  it('counts spans that the collector rejects as lost, up to the batch size', async () => {
    const { spans, clock, answer, warnings } = setUp();
    answer.next = 'some';
    for (const name of ['a', 'b', 'c']) spans.add(span(name));
    await pass(clock, 5000);
    expect([spans.sent, spans.lost, warnings.length]).toEqual([1, 2, 1]);
    spans.add(span('d'));
    await pass(clock, 5000);
    expect([spans.sent, spans.lost]).toEqual([1, 3]);
  });

  it('adjusts timestamps when the wall clock jumps by more than 100 ms', async () => {
    const { spans, clock, requests } = setUp();
    const startOf = async (set: number): Promise<bigint> => {
      clock.wallOffsetMs = 1_700_000_000_000 + set;
      spans.add(span('a'));
      await pass(clock, 5000);
      return (
        (requests.at(-1)?.resourceSpans[0]?.scopeSpans[0]?.spans[0]?.startTimeUnixNano ?? 0n) -
        1_700_000_001_000_250_000n
      );
    };
    expect([await startOf(100), await startOf(101), await startOf(0)]).toEqual([0n, 101_000_000n, 0n]);
  });

  it('exports a span’s scope, error status and remote parent flag', async () => {
    const { spans, clock, requests } = setUp();
    spans.add({ ...span('call'), scope: 'call', remoteParent: true, failed: true });
    await pass(clock, 5000);
    const scopes = requests[0]?.resourceSpans[0]?.scopeSpans ?? [];
    expect(scopes.map((s) => [s.scope?.name, s.scope?.version])).toEqual([['tsetcd/wire', '3.7.1']]);
    expect(scopes[0]?.spans[0]).toMatchObject({ flags: 0x301, status: { code: 2 } });
  });

  it('closes idempotently, without retries or leftover timers', async () => {
    const { spans, clock, requests } = setUp();
    spans.add(span('a'));
    await spans.close();
    await spans.close();
    expect([clock.timers.size, requests.length]).toEqual([0, 1]);
    // During shutdown, an unreachable collector is not retried.
    const other = setUp();
    other.answer.next = 'away';
    other.spans.add(span('a'));
    await other.spans.close();
    expect([other.clock.timers.size, other.requests.length, other.spans.lost, other.closed()]).toEqual([0, 1, 1, true]);
  });

  it('flushes a large queue in several batches on close', async () => {
    const { spans, requests, clock } = setUp();
    for (let i = 0; i < 1100; i++) spans.add(span(`s${i}`));
    await spans.close();
    expect([requests.map((r) => names(r).length), spans.sent, clock.timers.size]).toEqual([[512, 512, 76], 1100, 0]);
  });

  it('exports only service.name as a resource attribute if the instance ID is empty', async () => {
    const { clock } = setUp();
    const requests: ExportTraceServiceRequest[] = [];
    const unary = (_method: unknown, request: ExportTraceServiceRequest): Promise<object> => (
      requests.push(request),
      Promise.resolve({})
    );
    const channel = { unary, close: () => undefined } as unknown as Channel;
    const spans = new OtlpSpanExporter({
      channel,
      clock,
      log: silentLog,
      serviceName: 'etcd',
      instanceId: '',
      version: '3.7.1',
    });
    spans.add(span('a'));
    await pass(clock, 5000);
    expect(requests[0]?.resourceSpans[0]?.resource?.attributes.map((a) => a.key)).toEqual(['service.name']);
  });
});
