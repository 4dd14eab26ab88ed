/** Reads text files written by editors and shells of all systems. */
import { isUtf8 } from 'node:buffer';

/** The encoding given by a UTF-16 byte order mark; undefined for all others. */
export function detectUtf16Bom(head: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  if (head[0] === 0xff && head[1] === 0xfe) return 'utf-16le';
  return head[0] === 0xfe && head[1] === 0xff ? 'utf-16be' : undefined;
}

/** Decodes UTF-8, or UTF-16 with a byte order mark, and removes the mark. Invalid bytes become U+FFFD. */
export function decodeTextWithBom(bytes: Uint8Array): string {
  return new TextDecoder(detectUtf16Bom(bytes) ?? 'utf-8').decode(bytes);
}

/**
 * Decodes a text file: removes the byte order mark, and ends every line with a newline.
 *
 * @throws TypeError that names the first line which is neither UTF-8 nor UTF-16 with a byte order
 * mark
 */
export function decodeTextFile(bytes: Uint8Array): string {
  const encoding = detectUtf16Bom(bytes);
  if (encoding === undefined && !isUtf8(bytes))
    throw new TypeError(`invalid UTF-8 in line ${findInvalidUtf8Line(bytes)}: save the file as UTF-8`);
  return decodeTextWithBom(bytes).replace(/\r\n?/g, '\n');
}

/**
 * Returns the 1-based number of the first line that is not valid UTF-8. Splitting at newline bytes is safe, since they
 * never occur inside a multi-byte character.
 */
export function findInvalidUtf8Line(bytes: Uint8Array): number {
  let line = 1;
  for (let start = 0; start < bytes.length; line++) {
    const end = bytes.indexOf(10, start);
    if (end < 0 || !isUtf8(bytes.subarray(start, end))) return line;
    start = end + 1;
  }
  return line;
}
