import { expect, it } from 'vitest';
import { rangesCover } from '../../../src/console/bytes.ts';
import { omitContainedRanges } from '../../../src/console/methods/permissions.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const range = (key: string, rangeEnd: string): { key: Uint8Array; rangeEnd: Uint8Array } => ({
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});

it.each([
  ['is true for the granted key itself', [range('a', '')], range('a', ''), true],
  ['is false for a key that only starts with the granted key', [range('a', '')], range('ab', ''), false],
  ['is true for a key inside a granted range', [range('a', 'c')], range('b', ''), true],
  ['is false for the end key of a granted range', [range('a', 'c')], range('c', ''), false],
  ['is true across two adjacent ranges', [range('b', 'c'), range('a', 'b')], range('a', 'c'), true],
  ['is false across two ranges with a gap', [range('a', 'b'), range('b0', 'c')], range('a', 'c'), false],
  ['is true inside an open-ended range', [range('a', '\0')], range('b', '\0'), true],
  ['is false for an open-ended range if the grant is bounded', [range('a', 'z')], range('b', '\0'), false],
  ['is false when nothing is granted', [], range('b', ''), false],
])('rangesCover %s', (_name, granted, wanted, expected) => {
  expect(rangesCover(granted, wanted)).toBe(expected);
});

it('omitContainedRanges keeps the widest ranges and the first of equal ones, in their order', () => {
  const ranges = [
    range('x', ''),
    range('b', 'c'),
    range('a', ''),
    range('a', 'd'),
    range('c', 'e'),
    range('a', 'd'),
    range('y', '\0'),
    range('z', ''),
  ];
  expect(omitContainedRanges(ranges).map((kept) => ranges.indexOf(kept as never))).toEqual([0, 3, 4, 6]);
});
