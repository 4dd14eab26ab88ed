import { expect, it } from 'vitest';
import {
  asBuffer,
  compareBytes,
  copyBytes,
  equalBytes,
  latin1ToBytes,
  bytesToLatin1,
  prefixEnd,
  sortStringsByUtf8,
  utf8Bytes,
  utf8Text,
} from '../../../src/base/bytes.ts';

it.each([
  ['a', 'b'],
  ['ab', 'ac'],
  ['a\xfe', 'a\xff'],
  // Trailing 0xff bytes cannot be incremented, and are dropped.
  ['a\xff\xff', 'b'],
  ['\0', '\x01'],
  // A single zero byte means that the range has no upper bound.
  ['\xff\xff', '\0'],
  ['', '\0'],
])('prefixEnd of %j is %j', (prefix, end) => {
  const before = latin1ToBytes(prefix);
  expect(bytesToLatin1(prefixEnd(before))).toBe(end);
  expect(bytesToLatin1(before)).toBe(prefix);
});

it('compareBytes orders by unsigned bytes, with a prefix first', () => {
  const keys = ['', 'a', 'a\0', 'ab', 'b', '\x7f', '\x80', '\xff'];
  expect(keys.toReversed().map(latin1ToBytes).sort(compareBytes).map(bytesToLatin1)).toEqual(keys);
  expect([
    equalBytes(utf8Bytes('ab'), utf8Bytes('ab')),
    equalBytes(utf8Bytes('ab'), utf8Bytes('ac')),
    equalBytes(utf8Bytes('ab'), utf8Bytes('a')),
  ]).toEqual([true, false, false]);
});

it('sortStringsByUtf8 orders by UTF-8 bytes, with characters beyond U+FFFF last', () => {
  expect(sortStringsByUtf8(['b', '\u{1f600}', '\uffee', 'é', 'a'])).toEqual(['a', 'b', 'é', '\uffee', '\u{1f600}']);
  expect(sortStringsByUtf8(['b', 'a', ''])).toEqual(['', 'a', 'b']);
});

it('copyBytes copies its input, and asBuffer shares its memory', () => {
  const whole = Uint8Array.from([1, 2, 3, 4]);
  const part = whole.subarray(1, 3);
  const [copy, view] = [copyBytes(part), asBuffer(part)];
  whole[1] = 9;
  expect([[...copy], [...view]]).toEqual([
    [2, 3],
    [9, 3],
  ]);
  expect(asBuffer(view)).toBe(view);
  expect([utf8Text(utf8Bytes('ü€').subarray(2)), bytesToLatin1(part)]).toEqual(['€', '\t\x03']);
});
