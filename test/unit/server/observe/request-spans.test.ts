// Tests that the trace spans of requests have etcd's names and attributes.
import { describe, expect, it } from 'vitest';
import { RangeRequest, WatchCreateRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV, Lease, type MethodDef } from '../../../../src/api/gen/methods.ts';
import type { ProtoCodec, MessageInit } from '../../../../src/api/proto-io.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { CallSpan, TraceSpan, SpanAttributes } from '../../../../src/base/trace.ts';
import {
  beginRangeStreamSpan,
  beginWatchSpan,
  beginRequestSpan,
} from '../../../../src/server/observe/request-spans.ts';

type Begun = readonly [name: string, attributes: SpanAttributes | undefined];

/** Returns the child spans that `begin` starts under a call's span. */
function begun(begin: (call: CallSpan) => void): Begun[] {
  const parts: Begun[] = [];
  const span: TraceSpan = {
    child: (...[name, attributes]) => (parts.push([name, attributes]), span),
    event: () => undefined,
    end: () => undefined,
  };
  const call: CallSpan = { ...span, work: undefined, finish: () => undefined };
  begin(call);
  return parts;
}
function workOf<Req, Res>(method: MethodDef<Req, Res>, request: MessageInit<Req>): Begun | undefined {
  const decoded = method.request.decode((method.request as ProtoCodec<Req>).encode(request));
  let work: TraceSpan | undefined;
  const parts = begun((call) => {
    beginRequestSpan(call, method.path, decoded);
    ({ work } = call);
  });
  expect(work).toBeDefined();
  return parts[0];
}

const [a, b] = [utf8Bytes('a'), utf8Bytes('b')];

it('beginRequestSpan uses etcd’s span names and attributes for KV and lease calls', () => {
  expect(workOf(KV.range, { key: a, rangeEnd: b, revision: 5, limit: 7, keysOnly: true })).toEqual([
    'range',
    { range_begin: 'a', range_end: 'b', rev: 5, limit: 7, count_only: false, keys_only: true },
  ]);
  expect(workOf(KV.put, { key: a, value: b })).toEqual(['put', { key: 'a' }]);
  expect(workOf(KV.deleteRange, { key: a, rangeEnd: b })).toEqual([
    'delete_range',
    { range_begin: 'a', range_end: 'b' },
  ]);
  expect(workOf(KV.compact, { revision: 9, physical: true })).toEqual(['compact', { is_physical: true, rev: 9 }]);
  expect(workOf(Lease.leaseGrant, { ID: 7n, TTL: 60 })).toEqual(['lease_grant', { id: 7n, ttl: 60 }]);
  expect(workOf(Lease.leaseRevoke, { ID: 7n })).toEqual(['lease_revoke', { id: 7n }]);
});

it('beginRequestSpan uses the method name and no attributes for a call such as UserAdd', () => {
  expect(workOf(Auth.userAdd, { name: 'x', password: 'geheim' })).toEqual(['UserAdd', undefined]);
});

it('RangeStream and Watch spans carry their request parameters as attributes', () => {
  const range = { ...RangeRequest.create(), key: a, rangeEnd: b, revision: 5, limit: 7, countOnly: true };
  expect(begun((call) => beginRangeStreamSpan(call, range))).toEqual([
    ['range_streaming', { range_begin: 'a', range_end: 'b', rev: 5, limit: 7, count_only: true }],
  ]);
  const watch = { ...WatchCreateRequest.create(), key: a, rangeEnd: b, startRevision: 5, prevKv: true };
  expect(begun((call) => beginWatchSpan(call, watch))).toEqual([
    ['watch', { key: 'a', range_end: 'b', start_rev: 5, progress_notify: false, prev_kv: true, fragment: false }],
  ]);
});

describe('the span of a Txn', () => {
  it('records the operation counts and the first compare and success operation', () => {
    const put = { requestPut: { key: b, lease: 7n } };
    expect(workOf(KV.txn, { compare: [{ key: a }], success: [put, put], failure: [put, put, put] })).toEqual([
      'txn',
      {
        compare_first_key: 'a',
        success_first_key: 'b',
        success_first_type: 'put',
        success_first_lease: 7n,
        compare_len: 1,
        success_len: 2,
        failure_len: 3,
        read_only: false,
      },
    ]);
  });

  it.each<[string, object | undefined, string]>([
    ['range', { requestRange: { key: b } }, 'b'],
    ['delete_range', { requestDeleteRange: { key: b } }, 'b'],
    ['txn', { requestTxn: {} }, ''],
    ['', undefined, ''],
  ])('sets success_first_type to %j and derives read_only from the operation', (kind, first, key) => {
    const [, attributes] = workOf(KV.txn, { success: first === undefined ? [] : [first] }) ?? [];
    expect(attributes).toMatchObject({
      compare_first_key: '',
      success_first_key: key,
      success_first_type: kind,
      success_first_lease: 0,
      // A nested transaction may write, so it does not count as read-only.
      read_only: kind === 'range' || kind === '',
    });
  });
});

it('beginRequestSpan truncates keys to 512 bytes', () => {
  expect(workOf(KV.put, { key: utf8Bytes('k'.repeat(512)) })?.[1]).toEqual({ key: 'k'.repeat(512) });
  expect(workOf(KV.put, { key: utf8Bytes('k'.repeat(600)) })?.[1]).toEqual({ key: 'k'.repeat(512) });
});
