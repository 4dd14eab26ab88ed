// Tests finding the length of a UTF-8 character, and quoting text that is unsafe to print to a terminal.
import { describe, expect, it } from 'vitest';
import { utf8RuneLength } from '../../../../src/base/text/go-escapes.ts';
import {
  escapeBytesForTerminal,
  bytesToArgument,
  isValidUtf8,
  quoteIfUnprintable,
  quote,
  argumentToBytes,
} from '../../../../src/base/text/quote.ts';

const bytes = (hex: string): Uint8Array => Buffer.from(hex.replaceAll(' ', ''), 'hex');

describe('utf8RuneLength', () => {
  // RFC 3629 forbids overlong encodings, surrogates and code points above U+10FFFF.
  it.each([
    ['00', 1],
    ['7f', 1],
    ['80', 0],
    ['c1 bf', 0],
    ['c2 80', 2],
    ['c2 7f', 0],
    ['c2 c0', 0],
    ['df bf', 2],
    ['df', 0],
    ['e0 9f bf', 0],
    ['e0 a0 80', 3],
    ['e1 80 7f', 0],
    ['e1 c0 80', 0],
    ['ed 9f bf', 3],
    ['ed a0 80', 0],
    ['ee 80 80', 3],
    ['ef bf bf', 3],
    ['ef bf', 0],
    ['f0 8f bf bf', 0],
    ['f0 90 80 80', 4],
    ['f1 80 80 c0', 0],
    ['f1 80 c0 80', 0],
    ['f1 c0 80 80', 0],
    ['f4 8f bf bf', 4],
    ['f4 90 80 80', 0],
    ['f5 80 80 80', 0],
  ])('of the bytes %s is %d', (hex, length) => {
    expect(utf8RuneLength(bytes(hex), 0)).toBe(length);
    expect(isValidUtf8(bytes(hex))).toBe(length > 0);
    expect([...argumentToBytes(bytesToArgument(bytes(hex)))]).toEqual([...bytes(hex)]);
  });

  it('reads the character at the given offset', () => {
    expect([0, 1, 3].map((i) => utf8RuneLength(bytes('61 c3 bc 62'), i))).toEqual([1, 2, 1]);
    expect(isValidUtf8(bytes('61 ff'))).toBe(false);
  });
});

it('quoteIfUnprintable quotes only text that is unprintable or starts with a quote', () => {
  for (const text of ['a b', 'ü', '€', '😀', '~', '{"x":"a\\nb"}', '\\', 'say "hi"'])
    expect(quoteIfUnprintable(argumentToBytes(text))).toBe(text);
  expect(['\x1f', '\x7f', '"', '"a"', '\u00a0', '\ue000'].map((t) => quoteIfUnprintable(argumentToBytes(t)))).toEqual([
    '"\\x1f"',
    '"\\x7f"',
    '"\\""',
    '"\\"a\\""',
    '"\\u00a0"',
    '"\\ue000"',
  ]);
  expect(quote(bytes('0a 09 07 1b f3 a0 80 81'))).toBe('"\\n\\t\\a\\x1b\\U000e0001"');
});

it('escapeBytesForTerminal escapes control characters other than tab and newline', () => {
  const shown = (text: string): string => Buffer.from(escapeBytesForTerminal(Buffer.from(text))).toString();
  expect(shown('a\tb\nü€')).toBe('a\tb\nü€');
  expect(shown('\x1b[2J\r\0\x08\x0b\x7f\u009b\u0080')).toBe('\\x1b[2J\\x0d\\x00\\x08\\x0b\\x7f\\xc2\\x9b\\xc2\\x80');
  expect(shown('\u00a0')).toBe('\u00a0');
});
