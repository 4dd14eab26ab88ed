// Tests decoding text files in the encodings that editors and shells write.
import { expect, it } from 'vitest';
import { decodeTextFile, findInvalidUtf8Line, detectUtf16Bom } from '../../../../src/base/text/file-text.ts';

const text = 'name: Zoë\ndata-dir: d\n';

it.each<[string, Uint8Array]>([
  ['plain UTF-8', Buffer.from(text)],
  ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
  ['UTF-16', Buffer.from(`\ufeff${text}`, 'utf16le')],
  ['big-endian UTF-16', Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
  ['CRLF line endings', Buffer.from(text.replaceAll('\n', '\r\n'))],
  ['CR line endings', Buffer.from(text.replaceAll('\n', '\r'))],
])('decodeTextFile decodes %s', (_name, bytes) => expect(decodeTextFile(bytes)).toBe(text));

it('decodeTextFile rejects invalid UTF-8 and reports the line', () => {
  expect(() => decodeTextFile(Buffer.from('a: 1\nname: Zo\xeb', 'latin1'))).toThrow('invalid UTF-8 in line 2');
  expect(() => decodeTextFile(Buffer.from('\nname: Zo\xeb\n', 'latin1'))).toThrow('invalid UTF-8 in line 2');
});

it.each([
  ['a\n\xff', 2],
  ['\xff', 1],
  ['\xff\n', 1],
  ['a\nb\n\xff\nc', 3],
  ['a\nb\n', 3],
  ['', 1],
])('findInvalidUtf8Line of %j returns line %i', (text, line) =>
  expect(findInvalidUtf8Line(Buffer.from(text, 'latin1'))).toBe(line),
);

it('detectUtf16Bom recognises only a complete byte order mark, in either byte order', () => {
  const marked = (...bytes: number[]): string | undefined => detectUtf16Bom(Uint8Array.from(bytes));
  expect([marked(0xff, 0xfe), marked(0xfe, 0xff)]).toEqual(['utf-16le', 'utf-16be']);
  expect([marked(0xff, 0xff), marked(0xfe, 0xfe), marked(0xff), marked()]).toEqual([
    undefined,
    undefined,
    undefined,
    undefined,
  ]);
});
