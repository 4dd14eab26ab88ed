// Tests that the hand-written row codec agrees with the generated one.
import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import {
  encodeDeleteEvent,
  encodeKeyValue,
  encodeTombstone,
  readRowKey,
  readRowKeyAsLatin1,
} from '../../../../src/server/mvcc/key-value.ts';

const numbers = [
  1,
  2,
  127,
  128,
  16383,
  16384,
  2097151,
  2097152,
  268435455,
  268435456,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32,
  2 ** 35,
  2 ** 49,
  2 ** 53 - 1,
];
const leases = [0n, 1n, 127n, 128n, 2n ** 31n, 2n ** 32n, 2n ** 63n - 1n, -1n, -(2n ** 63n)];
const lengths = [0, 1, 127, 128, 300, 16383, 16384, 100_000];

describe('the KeyValue row codec', () => {
  test('produces the same bytes as the generated codec', () => {
    const random = new SeededRandom(1);
    const pick = <T>(from: readonly T[]): T => from[random.u32() % from.length] as T;
    for (let i = 0; i < 2000; i++) {
      const kv = {
        key: random.bytes(1 + (i % 50 === 0 ? 20_000 : random.u32() % 200)),
        createRevision: pick(numbers),
        modRevision: pick(numbers),
        version: pick(numbers),
        value: random.bytes(i % 20 === 0 ? pick(lengths) : random.u32() % 50),
        lease: pick(leases),
      };
      const row = encodeKeyValue(kv.key, kv.createRevision, kv.modRevision, kv.version, kv.value, kv.lease);
      assert.equal(Buffer.compare(row, KeyValue.encode(kv)), 0);
      assert.equal(Buffer.compare(readRowKey(row), kv.key), 0);
      assert.equal(readRowKeyAsLatin1(row), Buffer.from(kv.key).toString('latin1'));
      assert.equal(Buffer.compare(encodeTombstone(kv.key), KeyValue.encode({ key: kv.key })), 0);
      assert.equal(
        Buffer.compare(
          encodeDeleteEvent(kv.key, kv.modRevision),
          KeyValue.encode({ key: kv.key, modRevision: kv.modRevision }),
        ),
        0,
      );
    }
  });

  test('reads an empty key from an empty row', () => {
    expect(readRowKey(new Uint8Array(0))).toHaveLength(0);
    expect(readRowKeyAsLatin1(new Uint8Array(0))).toBe('');
  });
});
