/** How Go writes bytes as text in its messages. */
import { asBuffer } from '../bytes.ts';

/** Go's one-letter escapes, by byte. Excludes quotes, whose escapes differ between strings and characters. */
export const goEscapes: Readonly<Record<number, string>> = {
  7: '\\a',
  8: '\\b',
  9: '\\t',
  10: '\\n',
  11: '\\v',
  12: '\\f',
  13: '\\r',
  92: '\\\\',
};

const escapesInStrings: Readonly<Record<number, string>> = { ...goEscapes, 34: '\\"' };

/**
 * Matches letters, marks, numbers, punctuation, symbols and the space, but no other whitespace. Created lazily, since
 * V8 enumerates all these characters when it compiles the expression.
 */
let printableCharacter: RegExp | undefined;

/** Quotes text like Go's `%q`: escapes unprintable characters and bytes that are not UTF-8. */
export function goQuote(bytes: Uint8Array): string {
  const b = asBuffer(bytes);
  let out = '"';
  for (let i = 0; i < b.length;) {
    const byte = b[i] ?? 0;
    if (byte < 0x80) {
      out +=
        escapesInStrings[byte] ??
        (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`);
      i++;
      continue;
    }
    const length = utf8RuneLength(b, i);
    if (length === 0) {
      out += `\\x${byte.toString(16).padStart(2, '0')}`;
      i++;
      continue;
    }
    const char = b.utf8Slice(i, i + length);
    const code = char.codePointAt(0) ?? 0;
    printableCharacter ??= /^[\p{L}\p{M}\p{N}\p{P}\p{S}]$/u;
    if (printableCharacter.test(char)) out += char;
    else out += code > 0xffff ? `\\U${code.toString(16).padStart(8, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
    i += length;
  }
  return `${out}"`;
}

/** Length of the UTF-8 character at `i`; 0 when it is invalid. */
export function utf8RuneLength(b: Uint8Array, i: number): number {
  const first = b[i] ?? 0;
  const at = (k: number): number => b[i + k] ?? 0;
  const tail = (k: number): boolean => (at(k) & 0xc0) === 0x80;
  if (first < 0x80) return 1;
  if (first >= 0xc2 && first < 0xe0) return tail(1) ? 2 : 0;
  if (first >= 0xe0 && first < 0xf0) {
    if (!tail(1) || !tail(2)) return 0;
    if (first === 0xe0 && at(1) < 0xa0) return 0;
    return first === 0xed && at(1) > 0x9f ? 0 : 3;
  }
  if (first >= 0xf0 && first < 0xf5) {
    if (!tail(1) || !tail(2) || !tail(3)) return 0;
    if (first === 0xf0 && at(1) < 0x90) return 0;
    return first === 0xf4 && at(1) > 0x8f ? 0 : 4;
  }
  return 0;
}
