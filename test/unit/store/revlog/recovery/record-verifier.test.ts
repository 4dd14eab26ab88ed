import { describe, expect, it } from 'vitest';
import {
  encodeRowRecord,
  revlogRecordType,
  rowRecordBytes,
  writeRecordHeader,
} from '../../../../../src/store/revlog/format.ts';
import { SegmentRecordVerifier } from '../../../../../src/store/revlog/recovery/record-verifier.ts';

/** Builds two row records and one record of the minimum size. */
function records(value = Buffer.from('a value of some bytes')): Buffer {
  const size = rowRecordBytes(false, value.length);
  const b = Buffer.alloc(2 * size + 12);
  encodeRowRecord(b, 0, size, 7, 0, false, value);
  encodeRowRecord(b, size, size, 8, 0, false, value);
  writeRecordHeader(b, 2 * size, 12, revlogRecordType.kills);
  return b;
}

function check(b: Buffer, chunkBytes: number): SegmentRecordVerifier {
  const found = new SegmentRecordVerifier();
  for (let at = 0; at < b.length; at += chunkBytes) found.push(b.subarray(at, at + chunkBytes));
  return found;
}

describe.each([1, 7, 1000])('SegmentRecordVerifier with chunks of %i bytes', (chunkBytes) => {
  it('accepts intact records', () => {
    const b = records();
    expect(check(b, chunkBytes)).toMatchObject({ isWhole: true, offset: b.length });
  });

  it('rejects a truncated last record', () => {
    const b = records();
    for (const missing of [1, 11, 12, 13, 50])
      expect(check(b.subarray(0, b.length - missing), chunkBytes).isWhole, `${missing} bytes`).toBe(missing === 12);
  });

  it("detects every flipped bit and reports the record's offset", () => {
    const b = records();
    const size = (b.length - 12) / 2;
    for (let bit = 0; bit < b.length * 8; bit++) {
      const spoilt = Buffer.from(b);
      spoilt[bit >> 3] = (spoilt[bit >> 3] as number) ^ (1 << (bit & 7));
      const found = check(spoilt, chunkBytes);
      expect([bit, found.isWhole, found.offset]).toEqual([bit, false, Math.floor((bit >> 3) / size) * size]);
    }
  });
});

it.each([5000, 64 * 1024, 200_000])(
  'SegmentRecordVerifier detects corruption in large values with chunks of %i bytes',
  (chunkBytes) => {
    const b = records(Buffer.alloc(150_000, 'abcdefg'));
    expect(check(b, chunkBytes)).toMatchObject({ isWhole: true, offset: b.length });
    const size = (b.length - 12) / 2;
    for (const at of [12, 300, 4999, 5000, 70_000, size - 1, size + 100_000, 2 * size - 1]) {
      const spoilt = Buffer.from(b);
      spoilt[at] = (spoilt[at] as number) ^ 16;
      expect([at, check(spoilt, chunkBytes).offset]).toEqual([at, at < size ? 0 : size]);
    }
  },
);
