// Tests that sorted and filtered reads with a limit give the same result as sorting the whole range.
import { describe, expect, it, vi } from 'vitest';
import {
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  TxnRequest,
  TxnResponse,
} from '../../../../src/api/gen/etcdserverpb.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { bytesToLatin1 } from '../../../../src/base/bytes.ts';
import { runStepsToCompletion } from '../../../../src/base/slicing/time-slices.ts';
import { rowPageLimits } from '../../../../src/server/mvcc/types.ts';
import { executeReadTxn } from '../../../../src/server/txn/execute.ts';
import { selectFirstRows } from '../../../../src/server/txn/first-rows.ts';
import { buildRangeResponse, toRangeQuery } from '../../../../src/server/txn/range.ts';
import { bytes, everything, Harness } from '../mvcc/harness.ts';

const listKeys = (kvs: readonly KeyValue[]): string[] => kvs.map((kv) => `${bytesToLatin1(kv.key)}@${kv.modRevision}`);
const scope = { rev: Infinity, compactRev: -1, hasLease: () => true, counted: () => {} };
const variants = [Order.NONE, Order.DESCEND].flatMap((sortOrder) =>
  [1, 2, 70, 1000].flatMap((limit) =>
    [{}, { minModRevision: 5 }, { revision: 9 }].map((more) => ({ sortOrder, limit, ...more })),
  ),
);

describe.each([
  { range: 'a small range with ties', keys: 50, keysPerTxn: 3, values: 7, valueBytes: 5 },
  { range: 'a large range without ties', keys: 320, keysPerTxn: 1, values: 1009, valueBytes: 1000 },
  { range: 'a large range with ties', keys: 300, keysPerTxn: 20, values: 7, valueBytes: 1000 },
  { range: 'large values with ties', keys: 100, keysPerTxn: 4, values: 59, valueBytes: 50_000 },
])('a read with a limit over $range', ({ keys, keysPerTxn, values, valueBytes }) => {
  const h = new Harness();
  for (let n = 0; n < 1.3 * keys;)
    h.txn((txn) => {
      for (let i = 0; i < keysPerTxn; i++, n++)
        txn.put(bytes(`k${(n * 37) % keys}`), bytes(String((n * 31) % values).padEnd(valueBytes)), 0n);
    });

  it.each(Object.entries(Target))('returns the first rows by %s, and keeps no others', (_name, sortTarget) => {
    for (const variant of variants) {
      const request = RangeRequest.decode(
        RangeRequest.encode({ key: bytes('k'), rangeEnd: bytes('l'), sortTarget, ...variant }),
      );
      const whole = buildRangeResponse(request, h.range(everything, { rev: request.revision }));
      const expected = { ...whole, kvs: listKeys(whole.kvs.map((kv) => KeyValue.decode(kv))) };

      const read = h.store.range(toRangeQuery(request));
      expect(read.kvs.length).toBeLessThanOrEqual(request.limit + 1);
      const response = buildRangeResponse(request, read);
      expect({ ...response, kvs: listKeys(response.kvs.map((kv) => KeyValue.decode(kv))) }).toEqual(expected);

      const txn = TxnRequest.decode(TxnRequest.encode({ success: [{ requestRange: { ...request, keysOnly: true } }] }));
      const inTxn = TxnResponse.decode(executeReadTxn(h.store, txn, scope).body).responses[0]!.responseRange!;
      expect({ ...inTxn, kvs: listKeys(inTxn.kvs) }).toMatchObject({
        ...expected,
        header: { revision: h.store.currentRev },
      });
    }
  });
});

it('a descending read of ordered rows takes only a few comparisons per row', () => {
  const page = Array.from({ length: 50 }, () => KeyValue.encode({ key: bytes('k'), value: Buffer.alloc(100) }));
  let comparisons = 0;
  const order = {
    sortKey: (_kv: Uint8Array, position: number) => position,
    get isDescending() {
      comparisons++;
      return true;
    },
  };
  const { count } = runStepsToCompletion(selectFirstRows(() => Array.from({ length: 200 }, () => page), order, 1000));
  expect(comparisons / count).toBeGreaterThan(1);
  expect(comparisons / count).toBeLessThan(4);
});

it.each([false, true])(
  'the second scan of a large range with ties asks for no value (descending: %s)',
  (isDescending) => {
    const page = Array.from({ length: 1000 }, () => KeyValue.encode({ key: bytes('k'), modRevision: 5 }));
    const { select } = toRangeQuery(
      RangeRequest.decode(
        RangeRequest.encode({
          sortTarget: Target.MOD,
          sortOrder: isDescending ? Order.DESCEND : Order.ASCEND,
          limit: 1,
        }),
      ),
    );
    const scansWantValues: boolean[] = [];
    const readPages = ({ isUnwanted }) => {
      if (isUnwanted) scansWantValues.push(!isUnwanted({ version: 1, createRevision: 5, modRevision: 5 }));
      // Too many sort keys for the first scan to record.
      return Array.from({ length: 140 }, () => page);
    };
    expect(runStepsToCompletion(select(readPages)).kvs).toHaveLength(2);
    expect(scansWantValues).toEqual([true, false]);
  },
);

it('a sorted read in a transaction does not count the rest of its range for each page', () => {
  const h = new Harness();
  const pages = 8;
  for (let i = 0; i < pages; i++) h.put(`k${i}`, 'v'.repeat(rowPageLimits.bytesMax));
  const revision = h.store.currentRev;
  h.put('later', '');
  const requestRange = { key: bytes('k'), rangeEnd: bytes('l'), sortTarget: Target.CREATE, limit: 1, revision };
  const cursor = vi.spyOn(h.backend, 'cursor');
  const { body } = executeReadTxn(
    h.store,
    TxnRequest.decode(TxnRequest.encode({ success: [{ requestRange }] })),
    scope,
  );
  expect(TxnResponse.decode(body).responses[0]?.responseRange).toMatchObject({ count: pages, more: true });
  expect(cursor).toHaveBeenCalledTimes(pages + 1);
});

describe('a range that filters or sorts by revision', () => {
  const h = new Harness();
  const keys = 600;
  for (let n = 0; n < 1.5 * keys;)
    h.txn((txn) => {
      for (let i = 0; i < 3; i++, n++) txn.put(bytes(`k${(n * 37) % keys}`), bytes(String(n % 7).padEnd(500)), 0n);
    });
  const newest = h.store.currentRev;
  // Like the real index, and unlike the model, report all counters of a key's newest version.
  const [openCursor, readRow] = [h.backend.cursor.bind(h.backend), h.backend.read.bind(h.backend)];
  h.backend.cursor = (...args) => {
    const cursor = openCursor(...args);
    const get = () => {
      if (h.backend.latest(cursor.key)?.main !== cursor.version.main) return cursor.version;
      const { version, createRevision } = KeyValue.decode(readRow(cursor.version));
      return { ...cursor.version, version, createRevision };
    };
    return Object.create(cursor, { version: { get } });
  };
  const toRequest = (fields: object) =>
    RangeRequest.decode(RangeRequest.encode({ key: bytes('k'), rangeEnd: bytes('l'), ...fields }));
  const routes = {
    alone(request: RangeRequest) {
      const response = buildRangeResponse(request, h.store.range(toRangeQuery(request)));
      return { ...response, kvs: response.kvs.map((kv) => KeyValue.decode(kv)) };
    },
    'in a transaction'(request: RangeRequest) {
      const txn = TxnRequest.decode(TxnRequest.encode({ success: [{ requestRange: request }] }));
      const { kvs, more, count } = TxnResponse.decode(executeReadTxn(h.store, txn, scope).body).responses[0]!
        .responseRange!;
      return { kvs, more, count };
    },
  };
  const summarize = ({ kvs, ...rest }: { kvs: readonly KeyValue[] }) => ({
    ...rest,
    kvs: kvs.map((kv) => `${bytesToLatin1(kv.key)} ${kv.createRevision}/${kv.modRevision} ${kv.value.length}`).join(),
  });

  describe.each(Object.entries(routes))('%s', (_route, read) => {
    it.each([
      { minModRevision: newest - 1 },
      { minCreateRevision: 100, maxCreateRevision: 101 },
      { minModRevision: 249, revision: 250 },
      { minModRevision: newest - 1, sortTarget: Target.VALUE },
    ])('reads only the values that it returns, with %j', (fields) => {
      using reads = vi.spyOn(h.backend, 'read');
      const { kvs, count } = read(toRequest(fields));
      expect({ rows: kvs.length, reads: reads.mock.calls.length }).toEqual({ rows: 6, reads: 6 });
      expect(count).toBe(keys);
    });

    it('stops reading values that cannot be among the newest rows', () => {
      using reads = vi.spyOn(h.backend, 'read');
      const { kvs } = read(toRequest({ sortTarget: Target.MOD, sortOrder: Order.DESCEND, limit: 1 }));
      expect(kvs).toMatchObject([{ modRevision: newest, value: { length: 500 } }]);
      expect(reads.mock.calls.length).toBeLessThan(keys / 2);
    });

    it('also skips the values of rows that were overwritten after the revision that it reads', () => {
      using reads = vi.spyOn(h.backend, 'read');
      const { kvs } = read(toRequest({ sortTarget: Target.MOD, sortOrder: Order.DESCEND, limit: 1, revision: 201 }));
      expect(kvs).toMatchObject([{ modRevision: 201, value: { length: 500 } }]);
      expect(reads.mock.calls.length).toBeLessThan(keys / 2);
    });

    it.each(Object.entries(Target))('returns what filtering all rows returns, sorted by %s', (_name, sortTarget) => {
      const filters = [
        { minModRevision: 120 },
        { maxModRevision: 230, minCreateRevision: 20 },
        { maxCreateRevision: 90 },
      ];
      for (const filter of filters)
        for (const more of [{}, { revision: 250, limit: 5 }])
          for (const sortOrder of [Order.NONE, Order.DESCEND]) {
            const request = toRequest({ ...filter, ...more, sortTarget, sortOrder });
            const whole = buildRangeResponse(request, h.range(everything, { rev: request.revision }));
            const expected = { ...whole, kvs: whole.kvs.map((kv) => KeyValue.decode(kv)) };
            expect(summarize(read(request))).toEqual(summarize(expected));
          }
    });
  });
});
