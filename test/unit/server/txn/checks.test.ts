// Tests request validation that etcd's recordings do not cover: limits of nested txns, requests that crash etcd, and
// deep nesting.
import { describe, expect, it } from 'vitest';
import { DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors } from '../../../../src/api/status.ts';
import {
  checkAlarmRequest,
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  isReadOnlyTxn,
  isSerializableTxn,
} from '../../../../src/server/txn/checks.ts';

type Ops = NonNullable<MessageInit<TxnRequest>['success']>;
type Op = Ops[number];
const key = (text: string): Uint8Array => Buffer.from(text, 'latin1');
const put = (k: string, more: object = {}): Op => ({ requestPut: { key: key(k), value: key('v'), ...more } });
const keep = (k: string): Op => ({ requestPut: { key: key(k), ignoreValue: true } });
const del = (k: string, end = ''): Op => ({ requestDeleteRange: { key: key(k), rangeEnd: key(end) } });
const get = (k: string, serializable = false): Op => ({ requestRange: { key: key(k), serializable } });
const nested = (success: Ops, failure: Ops = []): Op => ({ requestTxn: { success, failure } });
const txn = (success: Ops, failure: Ops = []): TxnRequest => TxnRequest.decode(TxnRequest.encode({ success, failure }));
const check = (success: Ops, failure: Ops = [], max = 128): unknown => checkTxnRequest(txn(success, failure), max);

describe('KV request validation', () => {
  const range = (r: MessageInit<RangeRequest>): unknown =>
    checkRangeRequest(RangeRequest.decode(RangeRequest.encode(r)));
  const written = (r: MessageInit<PutRequest>): unknown => checkPutRequest(PutRequest.decode(PutRequest.encode(r)));

  it('rejects an empty key and invalid sort options', () => {
    expect(range({})).toBe(errors.emptyKey);
    expect(checkDeleteRangeRequest(DeleteRangeRequest.create())).toBe(errors.emptyKey);
    expect(checkDeleteRangeRequest({ ...DeleteRangeRequest.create(), key: key('a') })).toBeUndefined();
    for (const sortOrder of [0, 1, 2]) expect(range({ key: key('a'), sortOrder })).toBeUndefined();
    for (const sortTarget of [0, 1, 2, 3, 4]) expect(range({ key: key('a'), sortTarget })).toBeUndefined();
    for (const odd of [{ sortOrder: -1 }, { sortOrder: 3 }, { sortTarget: -1 }, { sortTarget: 5 }])
      expect(range({ key: key('a'), ...odd })).toBe(errors.invalidSortOption);
  });

  it('rejects a put with both value and ignoreValue, or lease and ignoreLease', () => {
    expect(written({ value: key('v') })).toBe(errors.emptyKey);
    expect(written({ key: key('a') })).toBeUndefined();
    expect(written({ key: key('a'), value: key('v'), lease: 5n })).toBeUndefined();
    expect(written({ key: key('a'), value: key('v'), ignoreValue: true })).toBe(errors.valueProvided);
    expect(written({ key: key('a'), lease: 5n, ignoreLease: true })).toBe(errors.leaseProvided);
    expect(written({ key: key('a'), lease: 5n, ignoreValue: true })).toBeUndefined();
    expect(written({ key: key('a'), value: key('v'), ignoreLease: true })).toBeUndefined();
  });

  it('also applies to the compares and both branches of a txn', () => {
    const none = key('');
    for (const op of [
      { requestRange: { key: none } },
      { requestPut: { key: none } },
      { requestDeleteRange: { key: none } },
    ]) {
      expect(check([op])).toBe(errors.emptyKey);
      expect(check([], [op])).toBe(errors.emptyKey);
      expect(check([nested([], [op])])).toBe(errors.emptyKey);
    }
    expect(check([{}])).toBe(errors.keyNotFound);
    expect(
      checkTxnRequest(TxnRequest.decode(TxnRequest.encode({ compare: [{ key: key('a') }, { key: none }] })), 128),
    ).toBe(errors.emptyKey);
    expect(
      checkTxnRequest(TxnRequest.decode(TxnRequest.encode({ compare: [{ key: key('a') }] })), 128),
    ).toBeUndefined();
    expect(
      checkTxnRequest(TxnRequest.decode(TxnRequest.encode({ compare: [{ key: key('a') }, { key: key('b') }] })), 1),
    ).toBe(errors.tooManyOps);
  });
});

describe('txn operation limit', () => {
  it('is shared by nested txns', () => {
    expect(check([nested([put('a'), put('b')])], [], 3)).toBeUndefined();
    expect(check([nested([put('a'), put('b'), put('c')])], [], 3)).toBe(errors.tooManyOps);
    expect(check([put('x'), nested([put('a'), put('b')])], [], 3)).toBe(errors.tooManyOps);
    // The limit applies to the longest of the compare, success and failure lists, not to their sum.
    expect(check([put('a'), put('b')], [put('a'), put('b'), put('c')], 3)).toBeUndefined();
  });

  it('S-032: rejects txns nested too deeply', () => {
    let op: Op = put('a');
    for (let i = 0; i < 127; i++) op = nested([op]);
    expect(check([op])).toBeUndefined();
    expect(check([nested([op])])).toBe(errors.tooManyOps);
  });
});

describe('txn duplicate key check', () => {
  it.each<[string, Ops, boolean]>([
    ['rejects two puts of one key', [put('a'), put('a')], true],
    ['rejects a put and then a delete of one key', [put('a'), del('a')], true],
    ['rejects a delete and then a put of one key', [del('a'), put('a')], true],
    ['rejects a put inside a deleted range', [put('b'), del('a', 'c')], true],
    ['accepts a put at the exclusive end of a deleted range', [put('c'), del('a', 'c')], false],
    ['accepts overlapping deletes', [del('a', 'c'), del('b', 'd')], false],
    ['accepts the same put in both branches of a nested txn', [nested([put('a')], [put('a')])], false],
    ['rejects the same put in two nested txns', [nested([put('a')]), nested([put('a')])], true],
    [
      'rejects the same put in opposite branches of two nested txns',
      [nested([put('a')]), nested([], [put('a')])],
      true,
    ],
    ['rejects a delete and a put in a nested failure branch', [del('a'), nested([], [put('a')])], true],
    ['rejects a nested put and an outer put of one key', [nested([], [put('a')]), put('a')], true],
    ['accepts a nested put followed by a nested delete', [nested([put('a')]), nested([del('a')])], false],
    ['rejects a nested delete followed by a nested put', [nested([del('a')]), nested([put('a')])], true],
    ['rejects an outer put followed by a nested delete', [put('a'), nested([del('a')])], true],
    ['accepts a delete and a put in opposite branches', [nested([del('a')], [put('a')])], false],
    ['accepts a put within an open-ended delete', [del('b', '\0'), put('c')], false],
    [
      'rejects duplicate puts nested two levels deep',
      [nested([nested([put('a')])]), nested([nested([], [put('a')])])],
      true,
    ],
  ])('%s', (_, ops, refused) => {
    expect(check(ops)).toBe(refused ? errors.duplicateKey : undefined);
    expect(check([], ops)).toBe(refused ? errors.duplicateKey : undefined);
  });
});

describe('validation of requests that crash etcd', () => {
  it.each<[string, Ops, boolean]>([
    ['rejects an ignoreValue put after an open-ended delete', [del('a', '\0'), keep('b')], true],
    ['rejects an ignoreLease put after an open-ended delete', [del('a', '\0'), put('b', { ignoreLease: true })], true],
    ['accepts an ignoreValue put before an open-ended delete', [keep('b'), del('a', '\0')], false],
    ['accepts an ignoreValue put of a key below the deleted range', [del('c', '\0'), keep('b')], false],
    ['accepts a plain put after an open-ended delete', [del('a', '\0'), put('b')], false],
    ['rejects an ignoreValue put after a nested open-ended delete', [nested([], [del('a', '\0')]), keep('b')], true],
    ['rejects a nested ignoreValue put after an open-ended delete', [del('a', '\0'), nested([keep('b')])], true],
    [
      'rejects an open-ended delete and an ignoreValue put in sibling txns',
      [nested([del('a', '\0')]), nested([], [keep('b')])],
      true,
    ],
    ['rejects an ignoreValue put of the first deleted key', [del('b', '\0'), keep('b')], true],
    ['accepts an ignoreValue put outside a bounded delete', [del('a', 'b'), keep('c')], false],
    [
      'rejects an ignoreValue put covered by the second of two deletes',
      [del('c', '\0'), del('a', '\0'), keep('b')],
      true,
    ],
    [
      'rejects an ignoreValue put covered by the first of two deletes',
      [del('a', '\0'), del('c', '\0'), keep('b')],
      true,
    ],
    [
      'rejects an ignoreValue put covered by the delete in a success branch',
      [nested([del('a', '\0')], [del('c', '\0')]), keep('b')],
      true,
    ],
    [
      'rejects an ignoreValue put covered by the delete in a failure branch',
      [nested([del('c', '\0')], [del('a', '\0')]), keep('b')],
      true,
    ],
    [
      'rejects an ignoreValue put when only the success branch deletes',
      [nested([del('a', '\0')], [get('a')]), keep('b')],
      true,
    ],
    [
      'rejects an ignoreValue put when only the failure branch deletes',
      [nested([get('a')], [del('a', '\0')]), keep('b')],
      true,
    ],
    [
      'accepts an ignoreValue put of a key below both nested deletes',
      [nested([del('c', '\0')], [del('d', '\0')]), keep('b')],
      false,
    ],
    [
      'rejects an ignoreValue put separated from the delete by a read-only txn',
      [del('a', '\0'), nested([get('x')]), keep('b')],
      true,
    ],
    ['accepts a delete and an ignoreValue put in opposite branches', [nested([del('a', '\0')], [keep('b')])], false],
  ])('%s', (_, ops, refused) => {
    expect(check(ops)).toBe(refused ? errors.keyNotFound : undefined);
  });

  it('refuses alarms with an unknown action', () => {
    expect(checkAlarmRequest({ action: 3, memberID: 0n, alarm: 1 })?.code).toBe(3);
    expect(checkAlarmRequest({ action: -1, memberID: 0n, alarm: 1 })?.code).toBe(3);
    expect(checkAlarmRequest({ action: 2, memberID: 0n, alarm: 1 })).toBeUndefined();
    expect(checkAlarmRequest({ action: 0, memberID: 0n, alarm: 0 })).toBeUndefined();
  });

  it('rejects activating an unknown alarm type, but allows getting or deactivating it', () => {
    for (const alarm of [0, 1, 2]) expect(checkAlarmRequest({ action: 1, memberID: 0n, alarm })).toBeUndefined();
    for (const alarm of [-1, 3]) {
      expect(checkAlarmRequest({ action: 1, memberID: 0n, alarm })).toBe(errors.unknownAlarmType);
      expect([0, 2].map((action) => checkAlarmRequest({ action, memberID: 0n, alarm }))).toEqual([
        undefined,
        undefined,
      ]);
    }
  });
});

describe('txn classification', () => {
  it('isReadOnlyTxn is true only if every operation is a range', () => {
    expect(isReadOnlyTxn(txn([get('a')], [get('b')]))).toBe(true);
    expect(isReadOnlyTxn(txn([]))).toBe(true);
    expect(isReadOnlyTxn(txn([put('b')], [get('a')]))).toBe(false);
    expect(isReadOnlyTxn(txn([get('a')], [put('b')]))).toBe(false);
    expect(isReadOnlyTxn(txn([nested([get('a')])]))).toBe(false);
  });

  it('isSerializableTxn is true only if every operation is a serializable range', () => {
    expect(isSerializableTxn(txn([get('a', true)], [get('b', true)]))).toBe(true);
    expect(isSerializableTxn(txn([get('a', true)], [get('b')]))).toBe(false);
    expect(isSerializableTxn(txn([get('a')], [get('b', true)]))).toBe(false);
    expect(isSerializableTxn(txn([put('a')]))).toBe(false);
  });
});
