import { expect, it } from 'vitest';
import {
  parseRevisionKey,
  encodeRevisionKey,
  tombstoneKeyBytes,
  writeRevisionKey,
} from '../../../../src/store/bbolt/revision-key.ts';

it("encodeRevisionKey and parseRevisionKey round-trip etcd's revision key format", () => {
  expect(encodeRevisionKey(258, 3).toString('hex')).toBe('00000000000001025f0000000000000003');
  const tombstone = Buffer.alloc(tombstoneKeyBytes);
  writeRevisionKey(tombstone, 2 ** 40 + 1, 0);
  expect(tombstone.toString('hex')).toBe('00000100000000015f000000000000000074');
  expect(parseRevisionKey(tombstone)).toEqual({ main: 2 ** 40 + 1, sub: 0, tombstone: true });
  expect(parseRevisionKey(encodeRevisionKey(2 ** 40 + 1, 7))).toEqual({ main: 2 ** 40 + 1, sub: 7, tombstone: false });
  expect(parseRevisionKey(new Uint8Array(16))).toBeUndefined();
});
