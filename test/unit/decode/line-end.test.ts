import { expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { stripAddedFinalNewline } from '../../../src/decode/line-end.ts';

it.each([
  ['10.0.0.7', '10.0.0.8\n', '10.0.0.8'],
  ['a\n', 'b\n', 'b\n'],
  ['a\n', 'b', 'b'],
  ['', 'a\n', 'a'],
  ['', 'a\r\n', 'a'],
  ['', 'a\nb\n', 'a\nb\n'],
  ['a', 'a\n\n', 'a\n'],
  ['a\r\nb', 'a\r\nc\r\n', 'a\r\nc'],
  ['a\r\nb\r', 'a\r\nc\r\n', 'a\r\nc\r'],
  ['a', 'b\r\n', 'b\r'],
  ['a', '', ''],
])('stripAddedFinalNewline with original %j and edited %j returns %j', (before, saved, wanted) => {
  expect(utf8Text(stripAddedFinalNewline(utf8Bytes(before), utf8Bytes(saved)))).toBe(wanted);
});
