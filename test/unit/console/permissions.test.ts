import { expect, it } from 'vitest';
import { rangesCover } from '../../../src/console/methods/users.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const range = (key: string, rangeEnd: string): { key: Uint8Array; rangeEnd: Uint8Array } => ({
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});

it.each([
  ['one key of itself', [range('a', '')], range('a', ''), true],
  ['a longer key of a shorter one', [range('a', '')], range('ab', ''), false],
  ['a key in a range', [range('a', 'c')], range('b', ''), true],
  ['the end of a range', [range('a', 'c')], range('c', ''), false],
  ['two ranges that touch', [range('b', 'c'), range('a', 'b')], range('a', 'c'), true],
  ['two ranges with a gap', [range('a', 'b'), range('b0', 'c')], range('a', 'c'), false],
  ['all keys behind one', [range('a', '\0')], range('b', '\0'), true],
  ['no end by an end', [range('a', 'z')], range('b', '\0'), false],
  ['nothing by nothing', [], range('b', ''), false],
])('%s', (_name, granted, wanted, expected) => {
  expect(rangesCover(granted, wanted)).toBe(expected);
});
