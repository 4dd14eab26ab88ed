// Tests which calls the tracer samples, and the content of their finished spans.
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { parseTraceparent } from '../../../../src/server/observe/traceparent.ts';
import { type FinishedSpan, Tracer } from '../../../../src/server/observe/tracer.ts';

const parent = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
const hex = (b: Uint8Array): string => Buffer.from(b).toString('hex');

function setUp(samplesPerMillion: number): { tracer: Tracer; done: FinishedSpan[]; time: { now: number } } {
  const done: FinishedSpan[] = [];
  const time = { now: 100 };
  const tracer = new Tracer({
    clock: { mono: () => time.now },
    random: new SeededRandom(7),
    samplesPerMillion,
    finished: (span) => done.push(span),
  });
  return { tracer, done, time };
}

describe('parseTraceparent', () => {
  it('parses W3C traceparent and tracestate headers', () => {
    const context = parseTraceparent(parent, 'a=b')!;
    expect(hex(context.traceId)).toBe('0af7651916cd43dd8448eb211c80319c');
    expect(hex(context.spanId)).toBe('b7ad6b7169203331');
    expect(context.sampled).toBe(true);
    expect(context.state).toBe('a=b');
    expect(parseTraceparent(parent.replace(/01$/, '00'), undefined)!.sampled).toBe(false);
    expect(parseTraceparent(parent.replace(/01$/, '03'), undefined)!.sampled).toBe(true);
    // A later traceparent version may have additional fields.
    expect(parseTraceparent(`01${parent.slice(2)}-more`, undefined)!.sampled).toBe(true);
    const states = ['x'.repeat(512), 'x'.repeat(513), Buffer.from('a=b')].map(
      (state) => parseTraceparent(parent, state)?.state.length,
    );
    expect(states).toEqual([512, 0, 0]);
    expect(parseTraceparent(Buffer.from(parent), undefined)).toBeUndefined();
  });

  it.each([
    '',
    'x',
    parent.slice(1),
    `ff${parent.slice(2)}`,
    `${parent}-more`,
    parent.toUpperCase(),
    parent.replace('0af7651916cd43dd8448eb211c80319c', '0'.repeat(32)),
    parent.replace('b7ad6b7169203331', '0'.repeat(16)),
    parent.replace('b7ad', 'g7ad'),
  ])('rejects the malformed header %j', (text) => {
    expect(parseTraceparent(text, undefined)).toBeUndefined();
  });
});

describe('Tracer', () => {
  const path = '/etcdserverpb.KV/Put';
  const none = new Map<string, readonly string[]>();

  it("follows the sampled flag of the caller's traceparent", () => {
    const { tracer } = setUp(0);
    expect(tracer.call(path, none, '1.2.3.4:5', 0)).toBeUndefined();
    expect(tracer.call(path, new Map([['traceparent', [parent]]]), '1.2.3.4:5', 0)).toBeDefined();
    const all = setUp(1_000_000).tracer;
    expect(all.call(path, none, '1.2.3.4:5', 0)).toBeDefined();
    expect(all.call(path, new Map([['traceparent', [parent.replace(/01$/, '00')]]]), '1.2.3.4:5', 0)).toBeUndefined();
    // A malformed traceparent is treated as absent.
    expect(all.call(path, new Map([['traceparent', ['x']]]), '1.2.3.4:5', 0)).toBeDefined();
  });

  it('samples at the configured rate when there is no traceparent', () => {
    const { tracer } = setUp(100_000);
    let sampled = 0;
    for (let i = 0; i < 20_000; i++) if (tracer.call(path, none, '1.2.3.4:5', 0) !== undefined) sampled++;
    expect(sampled).toBeGreaterThan(1600);
    expect(sampled).toBeLessThan(2400);
  });

  it('records a call and its child operations as a tree of spans', () => {
    const { tracer, done, time } = setUp(0);
    const call = tracer.call(path, new Map([['traceparent', [parent]]]), '[::1]:5', 90)!;
    time.now = 101;
    call.work = call.child('put', { key: 'k'.repeat(1000) });
    const raft = call.work.child('raft');
    raft.child('wal').end(103);
    time.now = 104;
    call.work.event('Send raft proposal');
    raft.end();
    raft.end(200);
    time.now = 105;
    call.finish(8);
    expect(done.map((s) => s.name)).toEqual(['wal', 'raft', 'put', 'etcdserverpb.KV/Put']);
    const [wal, raftSpan, put, whole] = done as [FinishedSpan, FinishedSpan, FinishedSpan, FinishedSpan];
    expect(new Set(done.map((s) => hex(s.traceId)))).toEqual(new Set(['0af7651916cd43dd8448eb211c80319c']));
    expect(hex(whole.parentId)).toBe('b7ad6b7169203331');
    expect([whole.remoteParent, put.remoteParent]).toEqual([true, false]);
    expect([put.parentId, raftSpan.parentId, wal.parentId].map(hex)).toEqual(
      [whole.spanId, put.spanId, raftSpan.spanId].map(hex),
    );
    expect([whole.startMs, whole.endMs, wal.startMs, wal.endMs, raftSpan.endMs]).toEqual([90, 105, 101, 103, 104]);
    expect(put.attributes).toEqual([['key', 'k'.repeat(256)]]);
    expect(put.events).toEqual([{ name: 'Send raft proposal', atMs: 104 }]);
    expect(Object.fromEntries(whole.attributes)).toEqual({
      'rpc.system.name': 'grpc',
      'rpc.method': 'etcdserverpb.KV/Put',
      'server.address': '::1',
      'server.port': 5,
      'rpc.response.status_code': 'RESOURCE_EXHAUSTED',
    });
    expect([whole.kind, put.kind, whole.failed]).toEqual([2, 1, false]);
  });

  it('limits the number of spans and events of a long stream', () => {
    const { tracer, done } = setUp(1_000_000);
    const call = tracer.call('/etcdserverpb.Watch/Watch', none, 'in-process', 0)!;
    for (let i = 0; i < 1000; i++) call.child('watch').child('inner').event('x');
    for (let i = 0; i < 1000; i++) call.event('y');
    call.finish(13);
    expect(done.length).toBe(129);
    expect(done.at(-1)!.events.length).toBe(128);
    expect(done.at(-1)!.failed).toBe(true);
    expect(Object.fromEntries(done.at(-1)!.attributes)['server.address']).toBe('in-process');
  });

  it('starts a root span whose trace ID fits the sampling rate when there is no parent', () => {
    const rate = 250_000;
    const { tracer, done } = setUp(rate);
    for (let i = 0; i < 200; i++) tracer.call(path, none, '1.2.3.4:5', 0)?.finish(0);
    expect(done.length).toBeGreaterThan(20);
    for (const { traceId, parentId, remoteParent, scope } of done) {
      // OpenTelemetry samples by the second half of the trace ID. Checking its leading bits is enough here.
      const drawn = Buffer.from(traceId).readUInt32BE(8);
      expect((drawn >>> 1) / 2 ** 31).toBeLessThan(rate / 1e6);
      expect([parentId.length, remoteParent, scope, traceId.length]).toEqual([0, false, 'call', 16]);
    }
    expect(new Set(done.map((s) => hex(s.traceId))).size).toBe(done.length);
  });

  it.each([
    ['1.2.3.4:5', { 'server.address': '1.2.3.4', 'server.port': 5 }],
    ['[fd00::1]:80', { 'server.address': 'fd00::1', 'server.port': 80 }],
    ['/run/etcd.sock', { 'server.address': '/run/etcd.sock' }],
    ['unix:/run/x', { 'server.address': 'unix:/run/x' }],
    ['', {}],
  ])('derives the server attributes of a span from the address %j', (address, expected) => {
    const { tracer, done } = setUp(1_000_000);
    tracer.call(path, none, address, 0)?.finish(0);
    const reported = Object.entries(Object.fromEntries(done[0]?.attributes ?? []));
    expect(Object.fromEntries(reported.filter(([name]) => name.startsWith('server.')))).toEqual(expected);
  });

  it.each([
    [0, 'OK', false],
    [1, 'CANCELLED', false],
    [2, 'UNKNOWN', true],
    [4, 'DEADLINE_EXCEEDED', true],
    [5, 'NOT_FOUND', false],
    [12, 'UNIMPLEMENTED', true],
    [14, 'UNAVAILABLE', true],
    [15, 'DATA_LOSS', true],
    [16, 'UNAUTHENTICATED', false],
    [99, '99', false],
  ])('records gRPC status %i as %s (marked as failed: %s)', (code, name, failed) => {
    const { tracer, done, time } = setUp(1_000_000);
    // A start time in the future must not give a negative duration.
    const call = tracer.call(path, none, '', time.now + 5);
    call?.finish(code);
    call?.finish(0);
    expect(done).toHaveLength(1);
    expect(done[0]).toMatchObject({ failed, startMs: 105, endMs: 105 });
    expect(done[0]?.attributes.at(-1)).toEqual(['rpc.response.status_code', name]);
  });

  it('propagates tracestate to child spans, and ignores events after a span ends', () => {
    const { tracer, done } = setUp(0);
    const metadata = new Map([
      ['traceparent', [parent]],
      ['tracestate', ['vendor=1']],
    ]);
    const call = tracer.call(path, metadata, '', 0);
    const part = call?.child('put');
    part?.end();
    part?.event('late');
    call?.finish(0);
    expect(done.map((s) => [s.traceState, s.events.length])).toEqual([
      ['vendor=1', 0],
      ['vendor=1', 0],
    ]);
  });
});
