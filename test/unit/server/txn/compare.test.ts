// Tests txn comparisons: every target with every operator, missing keys, and key ranges.
import { describe, expect, it } from 'vitest';
import { type Compare, TxnRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { runStepsToCompletion, unlimitedTimeSlice } from '../../../../src/base/slicing/time-slices.ts';
import type { RangeQuery, RangeResult } from '../../../../src/server/mvcc/types.ts';
import { chooseTxnBranches } from '../../../../src/server/txn/compare.ts';
import { keysPerStep } from '../../../../src/server/txn/steps.ts';

type Row = Partial<KeyValue> & { readonly name: string };

/** A fake read view over rows in key order, which counts its reads. */
function viewOf(rows: readonly Row[]): { range(query: RangeQuery): RangeResult; reads: number } {
  return {
    reads: 0,
    range({ key, end, limit }) {
      this.reads++;
      const from = bytesToLatin1(key);
      const to = end === undefined ? `${from}\0` : end.length === 0 ? '\uffff' : bytesToLatin1(end);
      const found = rows.filter((r) => r.name >= from && r.name < to);
      const kvs = found.map(({ name, ...row }) => KeyValue.encode({ key: utf8Bytes(name), ...row }));
      return { kvs: limit > 0 ? kvs.slice(0, limit) : kvs, count: found.length, rev: 9 };
    },
  };
}

const branches = (rows: readonly Row[], txn: MessageInit<TxnRequest>): boolean[] =>
  runStepsToCompletion(chooseTxnBranches(viewOf(rows), TxnRequest.decode(TxnRequest.encode(txn)), unlimitedTimeSlice));
const holds = (rows: readonly Row[], compare: MessageInit<Compare>): boolean =>
  branches(rows, { compare: [compare] })[0]!;

const [equal, greater, less, notEqual] = [0, 1, 2, 3];
const [version, create, mod, value, lease] = [0, 1, 2, 3, 4];
const row: Row = { name: 'k', version: 5, createRevision: 15, modRevision: 25, value: utf8Bytes('m'), lease: 35n };

describe('txn compare on a single key', () => {
  it.each([
    [version, [{ version: 4 }, { version: 5 }, { version: 6 }]],
    [create, [{ createRevision: 14 }, { createRevision: 15 }, { createRevision: 16 }]],
    [mod, [{ modRevision: 24 }, { modRevision: 25 }, { modRevision: 26 }]],
    [value, [{ value: utf8Bytes('l') }, { value: utf8Bytes('m') }, { value: utf8Bytes('n') }]],
    [lease, [{ lease: 34n }, { lease: 35n }, { lease: 36n }]],
  ])('evaluates each operator on target %d for smaller, equal and larger operands', (target, operands) => {
    const outcome = (result: number): boolean[] =>
      operands.map((o) => holds([row], { key: utf8Bytes('k'), target, result, ...o }));
    expect(outcome(equal)).toEqual([false, true, false]);
    expect(outcome(notEqual)).toEqual([true, false, true]);
    expect(outcome(greater)).toEqual([true, false, false]);
    expect(outcome(less)).toEqual([false, false, true]);
    // Comparisons with an unknown operator or target number succeed.
    expect(outcome(9)).toEqual([true, true, true]);
    expect(holds([row], { key: utf8Bytes('k'), target: 9, result: equal })).toBe(true);
  });

  it('treats a missing operand as zero or empty', () => {
    for (const target of [version, create, mod, value, lease]) {
      expect(holds([row], { key: utf8Bytes('k'), target, result: greater })).toBe(true);
      expect(holds([row], { key: utf8Bytes('k'), target, result: equal })).toBe(false);
      expect(holds([{ name: 'k' }], { key: utf8Bytes('k'), target, result: equal })).toBe(true);
    }
  });

  it('treats the fields of a missing key as zero, and fails every value compare', () => {
    for (const target of [version, create, mod, lease])
      expect(holds([], { key: utf8Bytes('k'), target, result: equal })).toBe(true);
    for (const result of [equal, greater, less, notEqual, 9])
      expect(holds([], { key: utf8Bytes('k'), target: value, result })).toBe(false);
  });
});

describe('txn compare on a range', () => {
  const many = Array.from({ length: 3 * keysPerStep }, (_, i) => ({
    name: `k${String(i).padStart(4, '0')}`,
    version: 1,
  }));
  const all = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), target: version, result: equal, version: 1 };

  it.each([1, keysPerStep - 1, keysPerStep, keysPerStep + 1, 3 * keysPerStep])(
    'succeeds only if it holds for all %d keys',
    (count) => {
      const rows = many.slice(0, count);
      expect(holds(rows, all)).toBe(true);
      for (const odd of new Set([0, count - 1, count >> 1]))
        expect(
          holds(
            rows.map((r, i) => (i === odd ? { ...r, version: 2 } : r)),
            all,
          ),
          String(odd),
        ).toBe(false);
    },
  );

  it('treats an empty range as a missing key', () => {
    expect(holds([], { ...all, version: 0 })).toBe(true);
    expect(holds([], all)).toBe(false);
    expect(holds([], { ...all, target: value, result: notEqual })).toBe(false);
  });

  it('yields between pages of keys when its time slice is over', () => {
    const txn = TxnRequest.decode(TxnRequest.encode({ compare: [all] }));
    const steps = chooseTxnBranches(viewOf(many), txn, { isOver: () => true });
    let pauses = 0;
    for (let step = steps.next(); step.done !== true; step = steps.next()) pauses++;
    expect(pauses).toBe(3);
  });
});

it('chooseTxnBranches evaluates nested txns in order and skips the branch not taken', () => {
  const there = { key: utf8Bytes('k'), target: version, result: greater };
  const gone = { ...there, result: equal };
  const nested = (compare: MessageInit<Compare>[], success: MessageInit<TxnRequest>['success'] = []) => ({
    requestTxn: { compare, success },
  });
  const txn = {
    compare: [there, there],
    success: [nested([gone]), { requestRange: { key: utf8Bytes('k') } }, nested([there], [nested([there, gone])])],
    failure: [nested([there])],
  };
  expect(branches([row], txn)).toEqual([true, false, true, false]);
  expect(branches([], txn)).toEqual([false, false]);
  expect(branches([], {})).toEqual([true]);
  // One failing comparison selects the failure branch, whatever its position.
  expect(branches([row], { compare: [gone, there] })).toEqual([false]);
});
