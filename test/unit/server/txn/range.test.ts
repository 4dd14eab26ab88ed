import { describe, expect, it } from 'vitest';
import { RangeRequest, RangeResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { ProtoWriter } from '../../../../src/api/proto-io.ts';
import { emptyBytes, bytesToLatin1 } from '../../../../src/base/bytes.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  returnsRowsAsStored,
  encodeRangeResponseParts,
  encodeRangeResponseTail,
  buildRangeResponse,
  toRangeQuery,
  writeRangeResponse,
} from '../../../../src/server/txn/range.ts';
import { decodeRowFields } from '../../../../src/server/txn/row-fields.ts';

const row = (key: string, value: string | Uint8Array, rest: object = {}): Uint8Array =>
  KeyValue.encode({
    key: Buffer.from(key),
    value: Buffer.from(value),
    createRevision: 2,
    modRevision: 3,
    version: 1,
    lease: 7n,
    ...rest,
  });

describe('encoded key-value rows', () => {
  it('decode into their individual fields', () => {
    const f = decodeRowFields(row('k', 'v', { lease: -5n }));
    expect(f).toEqual({
      key: Buffer.from('k'),
      value: Buffer.from('v'),
      createRevision: 2,
      modRevision: 3,
      version: 1,
      lease: -5n,
    });
  });
});

describe('RangeResponse encoding', () => {
  it('matches the generated codec for rows of all sizes', () => {
    const random = new SeededRandom(3);
    for (let round = 0; round < 60; round++) {
      const kvs = Array.from({ length: random.u32() % 40 }, (_, i) => {
        const sizes = [0, 1, 100, 127, 128, 4000, 4096, 20_000, 70_000];
        return row(`key${i}`, random.bytes(sizes[random.u32() % sizes.length] ?? 0));
      });
      const answer = { kvs, more: random.u32() % 2 === 0, count: [0, 5, 300, 2 ** 40][random.u32() % 4] ?? 0 };
      const encoded = Buffer.concat(encodeRangeResponseParts(answer));
      const expected = RangeResponse.encode({
        kvs: kvs.map((kv) => KeyValue.decode(kv)),
        more: answer.more,
        count: answer.count,
      });
      expect(encoded.equals(Buffer.from(expected))).toBe(true);
      const w = new ProtoWriter();
      writeRangeResponse(answer, w);
      expect(Buffer.from(w.finish()).equals(Buffer.from(expected))).toBe(true);
    }
  });

  it('omits the more and count fields when they have default values', () => {
    expect(encodeRangeResponseTail(false, 0)).toEqual([]);
    expect(RangeResponse.decode(Buffer.concat(encodeRangeResponseTail(true, 2 ** 52)))).toMatchObject({
      more: true,
      count: 2 ** 52,
    });
  });

  it('passes large rows through without copying', () => {
    const large = row('k', Buffer.alloc(100_000));
    expect(encodeRangeResponseParts({ kvs: [large], more: false, count: 1 })).toContain(large);
  });
});

describe('the store query for a Range', () => {
  const query = (r: object) => toRangeQuery(RangeRequest.decode(RangeRequest.encode({ key: Buffer.from('a'), ...r })));

  it('fetches limit + 1 rows, or all rows when sorting or filtering', () => {
    expect(query({ limit: 3 }).limit).toBe(4);
    expect(query({ limit: 1 }).limit).toBe(2);
    expect(query({ limit: -1 }).limit).toBe(0);
    expect(query({ limit: 3, sortOrder: 2 }).limit).toBe(0);
    expect(query({ limit: 3, minModRevision: 1 }).limit).toBe(0);
    expect(query({ limit: 3, sortOrder: 1 }).limit).toBe(4);
    expect(query({ limit: 3, sortOrder: 1, sortTarget: 2 }).limit).toBe(0);
    expect(query({ limit: 3, sortTarget: 2 }).limit).toBe(0);
    expect(query({ limit: 0 }).limit).toBe(0);
    for (const filter of ['maxModRevision', 'minCreateRevision', 'maxCreateRevision'])
      expect(query({ limit: 3, [filter]: 1 }).limit).toBe(0);
    expect(query({ revision: 5, countOnly: true })).toMatchObject({ rev: 5, countOnly: true, end: undefined });
  });
});

it.each([
  [{}, true],
  [{ sortOrder: 1 }, true],
  [{ limit: 5, serializable: true, revision: 3 }, true],
  [{ sortOrder: 2 }, false],
  [{ sortTarget: 1 }, false],
  [{ keysOnly: true }, true],
  [{ keysOnly: true, sortTarget: 4 }, false],
  [{ minModRevision: 1 }, false],
  [{ maxModRevision: 1 }, false],
  [{ minCreateRevision: 1 }, false],
  [{ maxCreateRevision: 1 }, false],
])('returnsRowsAsStored is true only without sorting or filters: %o', (r, wanted) => {
  expect(returnsRowsAsStored(RangeRequest.decode(RangeRequest.encode({ key: Buffer.from('a'), ...r })))).toBe(wanted);
});

describe('buildRangeResponse', () => {
  it('keeps ties in key order, in both directions', () => {
    const kvs = [row('a', 'x'), row('b', 'x'), row('c', 'w')];
    const ask = (r: object): string[] =>
      buildRangeResponse(RangeRequest.decode(RangeRequest.encode({ key: Buffer.from('a'), ...r })), {
        kvs,
        count: 3,
        rev: 3,
      }).kvs.map((kv) => Buffer.from(decodeRowFields(kv).key).toString());
    expect(ask({ sortTarget: 4, sortOrder: 1 })).toEqual(['c', 'a', 'b']);
    expect(ask({ sortTarget: 4, sortOrder: 2 })).toEqual(['a', 'b', 'c']);
    expect(ask({ sortTarget: 0, sortOrder: 2, limit: 2 })).toEqual(['c', 'b']);
  });

  const rows = [
    row('a', 'z', { version: 3, createRevision: 10, modRevision: 21 }),
    row('b', 'y', { version: 1, createRevision: 12, modRevision: 20 }),
    row('c', 'x', { version: 2, createRevision: 11, modRevision: 22 }),
  ];
  const answer = (r: object) =>
    buildRangeResponse(RangeRequest.decode(RangeRequest.encode({ key: Buffer.from('a'), ...r })), {
      kvs: [...rows],
      count: 3,
      rev: 3,
    });
  const keys = (r: object): string =>
    answer(r)
      .kvs.map((kv) => bytesToLatin1(decodeRowFields(kv).key))
      .join('');

  it.each([
    ['key', 0, 'abc'],
    ['version', 1, 'bca'],
    ['create revision', 2, 'acb'],
    ['mod revision', 3, 'bac'],
    ['value', 4, 'cba'],
  ])('sorts by %s, ascending and descending', (_, sortTarget, up) => {
    expect(keys({ sortTarget, sortOrder: 1 })).toBe(up);
    expect(keys({ sortTarget })).toBe(up);
    expect(keys({ sortTarget, sortOrder: 2 })).toBe([...up].reverse().join(''));
  });

  it('applies the min and max revision filters inclusively', () => {
    expect(keys({ minModRevision: 21 })).toBe('ac');
    expect(keys({ maxModRevision: 21 })).toBe('ab');
    expect(keys({ minCreateRevision: 11 })).toBe('bc');
    expect(keys({ maxCreateRevision: 11 })).toBe('ac');
    expect(keys({ minModRevision: 21, maxCreateRevision: 10 })).toBe('a');
    // The count covers the whole range, and ignores the filters.
    expect(answer({ minModRevision: 99 })).toEqual({ kvs: [], more: false, count: 3 });
  });

  it('truncates at the limit and sets more', () => {
    expect([2, 3, 4, 0, -1].map((limit) => [keys({ limit }), answer({ limit }).more])).toEqual([
      ['ab', true],
      ['abc', false],
      ['abc', false],
      ['abc', false],
      ['abc', false],
    ]);
  });

  it('omits values with keysOnly after sorting by them, and keeps the leases', () => {
    const bare = (r: object) => KeyValue.decode(answer({ keysOnly: true, limit: 1, ...r }).kvs[0]!);
    expect(bare({ sortTarget: 4 })).toMatchObject({ key: Buffer.from('c'), value: emptyBytes, lease: 7n });
  });
});
