import { expect, it } from 'vitest';
import { RangeRequest, RangeRequest_SortTarget as Target } from '../../../../src/api/gen/etcdserverpb.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { buildRangeResponse, toRangeQuery } from '../../../../src/server/txn/range.ts';
import { bytes, Harness } from '../mvcc/harness.ts';

/** All values that end with their own CRC have the same CRC. */
function createCollidingValue(fill: number): Buffer {
  const value = Buffer.alloc(1004, fill);
  value.writeUInt32LE(crc32c(0, value.subarray(0, 1000)) >>> 0, 1000);
  return value;
}

it('a read that is sorted by value tells values with the same checksum apart', () => {
  const [low, high] = [1, 2].map(createCollidingValue);
  expect(crc32c(0, low)).toBe(crc32c(0, high));
  const h = new Harness();
  h.txn((txn) => {
    for (let i = 100; i < 300; i++) txn.put(bytes(`k${i}`), i < 290 ? high : low, 0n);
  });
  const request = RangeRequest.decode(
    RangeRequest.encode({ key: bytes('k'), rangeEnd: bytes('l'), sortTarget: Target.VALUE, limit: 2 }),
  );
  const { kvs } = buildRangeResponse(request, h.store.range(toRangeQuery(request)));
  expect(kvs.map((kv) => KeyValue.decode(kv).value[0])).toEqual([1, 1]);
});
