// Tests which requests are logged as slow, and the steps and statistics in their log lines.
import { beforeEach, describe, expect, it } from 'vitest';
import { DeleteRangeResponse, TxnRequest, TxnResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { KV, Lease, type MethodDef, Watch } from '../../../../src/api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../../../src/api/proto-io.ts';
import { Code } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import { type Log, type LogFields, silentLog } from '../../../../src/base/log.ts';
import { SlowRequestLog } from '../../../../src/server/observe/request-log.ts';
import { type CompletedCallInfo, type MethodObserver, noopCallObserver } from '../../../../src/wire/server/observer.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

interface Line {
  readonly level: string;
  readonly message: string;
  readonly fields: LogFields;
}

let lines: Line[] = [];
let applyBegan = 0;
let slowReads = 0;
const write =
  (level: string) =>
  (message: string, fields: LogFields = {}): void =>
    void lines.push({ level, message, fields });
let dropped: readonly string[] = [];
const logAt = (debugEnabled: boolean): Log => ({
  ...silentLog,
  debugEnabled,
  drops: (_level, message) => dropped.includes(message),
  debug: write('debug'),
  info: write('info'),
  warn: write('warn'),
});

/** The time at which every call in these tests ends. */
const nowMs = 10_000;
const clock = Object.assign(new FakeClock({ startMs: 1000 }), {
  mono: () => nowMs,
  wall: () => Date.UTC(2026, 0, 2, 3, 4, 5),
});

function logger(
  options: { readonly debug?: boolean; readonly slowMs?: number; readonly slowApplyMs?: number } = {},
): SlowRequestLog {
  return new SlowRequestLog(noopCallObserver, {
    log: logAt(options.debug ?? false),
    clock,
    slowMs: options.slowMs ?? 300,
    slowApplyMs: options.slowApplyMs ?? 100,
    applyBeganMs: () => applyBegan,
    onSlowRead: () => slowReads++,
  });
}

function ended<Req, Res>(
  log: SlowRequestLog,
  method: MethodDef<Req, Res>,
  durationMs: number,
  request: MessageInit<Req>,
  answer: MessageInit<Res> | undefined,
  more: Partial<CompletedCallInfo> = {},
): void {
  const requestBytes = (method.request as ProtoCodec<Req>).encode(request);
  const parts = answer === undefined ? undefined : [(method.response as ProtoCodec<Res>).encode(answer)];
  const observer = log.method(method as unknown as MethodDef);
  observer.started();
  observer.received(requestBytes.length);
  if (parts?.[0] !== undefined) observer.sent(parts[0].length);
  const call: CompletedCallInfo = {
    method: method as unknown as MethodDef,
    peer: { address: '10.0.0.1:5', commonName: undefined, viaGateway: false },
    request: method.request.decode(requestBytes),
    requestBytes,
    answer: parts,
    ...more,
  };
  observer.handled(call, answer === undefined ? Code.Unavailable : Code.OK, durationMs);
}

const header = { revision: 42 };
const find = (message: string): LogFields | undefined => lines.find((l) => l.message === message)?.fields;

beforeEach(() => {
  lines = [];
  slowReads = 0;
  applyBegan = 0;
  dropped = [];
});

describe('SlowRequestLog: traces', () => {
  it('splits a slow range into raft agreement, read and response steps', () => {
    const more = { rows: 2000, rowsInAll: 9000, agreedMs: nowMs - 450, workedMs: nowMs - 250 };
    ended(logger(), KV.range, 500, { key: utf8Bytes('a'), rangeEnd: utf8Bytes('bb') }, { header }, more);
    expect(find('trace')).toMatchObject({
      operation: 'range',
      detail: '{range_begin_size:1; range_end_size:2; response_count:2000; response_revision:42; }',
      duration: '500ms',
      start: '2026-01-02T03:04:04.500000Z',
      end: '2026-01-02T03:04:05.000000Z',
      steps: [
        "'agreement among raft nodes before linearized reading'  (duration: 50ms)",
        "'range keys from the store'  (duration: 200ms)",
        "'assemble the response'  (duration: 250ms)",
      ],
      step_count: 3,
    });
    expect(slowReads).toBe(1);
    expect(find('apply request took too long')).toMatchObject({ took: '500ms', prefix: 'read-only range ' });
    expect(find('request stats')).toMatchObject({
      'response count': 9000,
      'time spent': '500ms',
      remote: '10.0.0.1:5',
    });
  });

  it('omits short steps', () => {
    ended(
      logger(),
      KV.range,
      150,
      { key: utf8Bytes('a') },
      { header },
      { agreedMs: nowMs - 145, workedMs: nowMs - 140 },
    );
    expect(find('trace')?.['steps']).toEqual(["'assemble the response'  (duration: 140ms)"]);
  });

  it('splits a slow put into raft and apply steps', () => {
    applyBegan = nowMs - 60;
    ended(logger(), KV.put, 260, { key: utf8Bytes('key'), value: utf8Bytes('value') }, { header });
    expect(find('trace')).toMatchObject({
      operation: 'put',
      detail: '{key_size:3; req_size:12; response_revision:42; }',
      steps: ["'process raft request'  (duration: 200ms)", "'apply to the store'  (duration: 60ms)"],
    });
    expect(slowReads).toBe(0);
    expect(find('apply request took too long')).toBeUndefined();
    expect(find('request stats')).toBeUndefined();
  });

  it('uses different steps for read-only and write txns', () => {
    const reads = { success: [{ requestRange: { key: utf8Bytes('k') } }] };
    const answer = { header, succeeded: true, responses: [{ responseRange: { kvs: [{}] } }] };
    ended(logger(), KV.txn, 200, reads, answer, { agreedMs: nowMs - 150 });
    expect(find('trace')).toMatchObject({
      operation: 'transaction',
      detail: '{read_only:true; number_of_response:1; response_revision:42; }',
      steps: [
        "'agreement among raft nodes before linearized reading'  (duration: 50ms)",
        "'assemble the response'  (duration: 150ms)",
      ],
    });
    expect(find('apply request took too long')?.['response']).toMatch(/^responses:<range_response_count:1> size:\d+$/);
    lines = [];
    applyBegan = nowMs - 10;
    ended(logger(), KV.txn, 400, { success: [{ requestPut: { key: utf8Bytes('k') } }] }, { header, responses: [] });
    expect(find('trace')).toMatchObject({ steps: ["'process raft request'  (duration: 390ms)"] });
    // The request count and size are 0, since the txn's executed branch has no operations.
    expect(find('request stats')).toMatchObject({ 'request count': 0, 'request size': 0 });
  });

  it('splits a physical compaction into raft and physical apply steps', () => {
    ended(logger(), KV.compact, 300, { revision: 7, physical: true }, { header }, { workedMs: nowMs - 120 });
    expect(find('trace')).toMatchObject({
      operation: 'compact',
      detail: '{revision:7; response_revision:42; }',
      steps: ["'process raft request'  (duration: 180ms)", "'physically apply compaction'  (duration: 120ms)"],
    });
  });

  it('logs no trace for failed writes, deletes or fast requests', () => {
    ended(logger(), KV.put, 900, { key: utf8Bytes('k') }, undefined);
    ended(logger(), KV.deleteRange, 900, { key: utf8Bytes('k') }, { header, deleted: 1 });
    ended(logger(), KV.range, 99, { key: utf8Bytes('k') }, { header });
    expect(find('trace')).toBeUndefined();
    expect(lines.map((l) => l.message)).toEqual(['request stats', 'request stats']);
  });
});

it('SlowRequestLog includes the error of a failed slow read', () => {
  ended(logger(), KV.range, 500, { key: utf8Bytes('k') }, undefined, {
    failure: { code: Code.Unavailable, message: 'etcdserver: request timed out' },
  });
  expect(find('apply request took too long')).toMatchObject({ response: '', error: 'etcdserver: request timed out' });
  lines = [];
  ended(logger(), KV.range, 500, { key: utf8Bytes('k') }, undefined);
  expect(find('apply request took too long')).toMatchObject({ error: 'context deadline exceeded' });
});

it('SlowRequestLog uses the configured duration thresholds', () => {
  ended(logger({ slowApplyMs: 5000 }), KV.range, 400, { key: utf8Bytes('k') }, { header });
  expect(slowReads).toBe(0);
  expect(lines.map((l) => l.message)).toEqual(['trace', 'request stats']);
  lines = [];
  ended(logger({ slowMs: 5000, slowApplyMs: 5000 }), KV.range, 50, { key: utf8Bytes('k') }, { header });
  expect(lines).toEqual([]);
});

it('SlowRequestLog logs request stats for every call at debug level', () => {
  ended(logger({ debug: true }), KV.put, 1, { key: utf8Bytes('k') }, { header });
  ended(logger({ debug: true }), KV.put, 1000, { key: utf8Bytes('k') }, { header });
  expect(lines.filter((l) => l.message === 'request stats').map((l) => l.level)).toEqual(['debug', 'debug']);
});

it('SlowRequestLog logs placeholder counts for a missing request or an oversized response', () => {
  ended(logger({ debug: true }), KV.txn, 1, {}, undefined, { request: undefined });
  expect(find('request stats')).toMatchObject({ 'request count': -1 });
  lines = [];
  const huge = TxnResponse.encode({ responses: [{ responseRange: { kvs: [{ value: new Uint8Array(1_200_000) }] } }] });
  ended(logger({ debug: true }), KV.txn, 1, TxnRequest.create(), {}, { answer: [huge] });
  expect(find('request stats')).toMatchObject({ 'request count': 0, 'response count': 0 });
});

it('SlowRequestLog does not build entries that the logger would drop', () => {
  const untouched = new Proxy(
    {},
    {
      get: () => {
        throw new Error('read for nothing');
      },
    },
  );
  dropped = ['trace', 'request stats', 'apply request took too long'];
  ended(logger(), KV.put, 900, { key: utf8Bytes('k') }, { header }, { request: untouched });
  ended(logger(), KV.range, 900, { key: utf8Bytes('k') }, { header }, { request: untouched });
  expect([lines, slowReads]).toEqual([[], 1]);
  dropped = ['trace', 'request stats'];
  ended(logger(), KV.range, 900, { key: utf8Bytes('k') }, { header });
  expect(lines.map((l) => l.message)).toEqual(['apply request took too long']);
});

describe('SlowRequestLog: durations', () => {
  it('logs a request only if it takes strictly longer than the threshold', () => {
    ended(logger(), KV.range, 100, { key: utf8Bytes('k') }, { header });
    expect([lines, slowReads]).toEqual([[], 0]);
    ended(logger(), KV.range, 101, { key: utf8Bytes('k') }, { header });
    expect([lines.map((l) => l.message), slowReads]).toEqual([['apply request took too long', 'trace'], 1]);
    lines = [];
    ended(logger({ slowApplyMs: 1000 }), KV.range, 300, { key: utf8Bytes('k') }, { header });
    expect(lines.map((l) => l.message)).toEqual(['trace']);
    lines = [];
    // `slowMs` and `slowApplyMs` apply independently: exceeding either one logs its own line.
    ended(logger({ slowMs: 10, slowApplyMs: 1000 }), KV.range, 50, { key: utf8Bytes('k') }, { header });
    expect(lines.map((l) => l.message)).toEqual(['request stats']);
    lines = [];
    ended(logger({ slowMs: 1000, slowApplyMs: 10 }), KV.range, 50, { key: utf8Bytes('k') }, { header });
    expect(lines.map((l) => l.message)).toEqual(['apply request took too long']);
  });

  it('clamps the apply step to the duration of the call', () => {
    const steps = (began: number): unknown => {
      lines = [];
      applyBegan = began;
      ended(logger(), KV.put, 200, { key: utf8Bytes('k') }, { header });
      return find('trace')?.['steps'];
    };
    expect(steps(nowMs + 5)).toEqual(["'process raft request'  (duration: 200ms)"]);
    expect(steps(nowMs - 900)).toEqual(["'apply to the store'  (duration: 200ms)"]);
  });
});

describe('SlowRequestLog: request details', () => {
  const put = { requestPut: { key: utf8Bytes('k') } };
  const statsOf = (): LogFields | undefined => find('request stats');

  it('reports the count and size of the executed branch of a txn', () => {
    const request = { success: [put, put], failure: [put] };
    ended(logger(), KV.txn, 400, request, { header, succeeded: true });
    const size = statsOf()?.['request size'] as number;
    expect(statsOf()).toMatchObject({ 'request count': 2, 'response count': 0 });
    lines = [];
    ended(logger(), KV.txn, 400, request, { header, succeeded: false });
    expect(statsOf()).toMatchObject({ 'request count': 1, 'request size': size / 2 });
    lines = [];
    ended(logger(), KV.txn, 400, request, undefined);
    expect(statsOf()).toMatchObject({
      'request count': 0,
      'request size': 0,
      'response size': 0,
      'request content': '',
    });
    expect(find('trace')).toBeUndefined();
  });

  it('reports -1 for the counts and sizes of non-KV calls', () => {
    ended(logger(), Lease.leaseGrant, 400, { ID: 7n, TTL: 60 }, { header });
    const unknown = {
      'request count': -1,
      'request size': -1,
      'response count': -1,
      'response size': -1,
      'request content': '',
    };
    expect(statsOf()).toMatchObject({ ...unknown, code: Code.OK });
    expect(lines.map((l) => l.message)).toEqual(['request stats']);
  });

  it('reports the number of deleted keys as the response count', () => {
    ended(logger(), KV.deleteRange, 400, { key: utf8Bytes('k') }, { header, deleted: 3 });
    const answer = DeleteRangeResponse.encode({ header, deleted: 3 });
    expect(statsOf()).toMatchObject({
      'request count': 0,
      'response count': 3,
      'response size': answer.length,
      'response type': KV.deleteRange.path,
    });
  });

  it('reports no response data for a failed read', () => {
    ended(logger(), KV.range, 400, { key: utf8Bytes('key') }, undefined);
    expect(find('trace')?.['detail']).toBe('{range_begin_size:3; range_end_size:0; }');
    lines = [];
    ended(logger(), KV.txn, 400, { success: [{ requestRange: { key: utf8Bytes('k') } }] }, undefined, {
      failure: undefined,
    });
    expect(find('trace')?.['detail']).toBe('{read_only:true; number_of_response:0; response_revision:0; }');
  });

  it('names the step "schedule compaction" for a non-physical compaction', () => {
    ended(logger(), KV.compact, 300, { revision: 7 }, { header }, { workedMs: nowMs - 120 });
    expect(find('trace')?.['steps']).toContain("'schedule compaction'  (duration: 120ms)");
    lines = [];
    ended(logger(), KV.compact, 300, { revision: 7 }, undefined);
    expect(find('trace')).toBeUndefined();
  });

  it('decodes only responses of up to 1 MiB', () => {
    const whole = TxnResponse.encode({
      succeeded: true,
      responses: [{ responseRange: { kvs: [{ value: new Uint8Array(1 << 20) }] } }],
    });
    const value = new Uint8Array((1 << 20) - (whole.length - (1 << 20)));
    const fitting = TxnResponse.encode({ succeeded: true, responses: [{ responseRange: { kvs: [{ value }] } }] });
    expect(fitting.length).toBe(1 << 20);
    const responses = (answer: Uint8Array[]): unknown => {
      lines = [];
      ended(logger(), KV.txn, 400, { success: [{ requestRange: { key: utf8Bytes('k') } }] }, {}, { answer });
      return find('trace')?.['detail'];
    };
    expect(responses([fitting])).toContain('number_of_response:1');
    expect(responses([fitting, Uint8Array.of(0)])).toContain('number_of_response:0');
  });
});

it('SlowRequestLog forwards events to the wrapped observer and does not wrap streams', () => {
  const reported: unknown[] = [];
  const inner: MethodObserver = {
    started: () => reported.push('started'),
    handled: (_call, code, ms) => reported.push([code, ms]),
    received: (bytes) => reported.push(['received', bytes]),
    sent: (bytes) => reported.push(['sent', bytes]),
  };
  const options = {
    log: silentLog,
    clock,
    slowMs: 300,
    slowApplyMs: 100,
    applyBeganMs: () => 0,
    onSlowRead: () => undefined,
  };
  const log = new SlowRequestLog({ method: () => inner }, options);
  ended(log, KV.put, 5, { key: utf8Bytes('k') }, { header });
  expect(reported).toEqual(['started', ['received', 3], ['sent', 4], [Code.OK, 5]]);
  for (const method of [Watch.watch, KV.rangeStream]) expect(log.method(method as unknown as MethodDef)).toBe(inner);
});
