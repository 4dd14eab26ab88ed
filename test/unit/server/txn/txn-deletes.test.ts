// Tests tracking which keys a transaction has deleted, for any order of puts and deletes.
import { expect, test } from 'vitest';
import { DeleteRangeRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { bytesToLatin1 } from '../../../../src/base/bytes.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { TxnDeletedKeys } from '../../../../src/server/txn/txn-deletes.ts';

const keys = ['a', 'a\0', 'b', 'c', 'c\xff', 'd', '\xff\xff'].map((key) => Buffer.from(key, 'latin1'));

test('TxnDeletedKeys contains a key exactly when its last write was a delete', () => {
  const random = new SeededRandom(1);
  const below = (n: number): number => random.u32() % n;
  const any = (): Buffer => keys[below(keys.length)] as Buffer;
  for (let run = 0; run < 100; run++) {
    const deletes = new TxnDeletedKeys();
    const gone = new Set<string>();
    const done: string[] = [];
    for (let i = 0; i < 8; i++) {
      const key = any();
      if (below(3) === 0) {
        deletes.put(key);
        gone.delete(bytesToLatin1(key));
        done.push(`put ${bytesToLatin1(key)}`);
      } else {
        const rangeEnd = [Buffer.alloc(0), Buffer.alloc(1), any()][below(3)] as Buffer;
        deletes.delete({ ...DeleteRangeRequest.create(), key, rangeEnd });
        for (const other of keys) {
          const isIn =
            rangeEnd.length === 0
              ? other.equals(key)
              : other.compare(key) >= 0 && (rangeEnd.equals(Buffer.alloc(1)) || other.compare(rangeEnd) < 0);
          if (isIn) gone.add(bytesToLatin1(other));
        }
        done.push(`delete ${bytesToLatin1(key)} to ${bytesToLatin1(rangeEnd)}`);
      }
      expect(keys.filter((k) => deletes.has(k)).map(bytesToLatin1), done.join(', ')).toEqual(
        keys.map(bytesToLatin1).filter((k) => gone.has(k)),
      );
    }
  }
});
