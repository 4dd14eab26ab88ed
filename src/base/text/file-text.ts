/** Reads text files written by editors and shells of all systems. */
import { isUtf8 } from 'node:buffer';

/** The encoding given by a UTF-16 byte order mark; undefined for all others. */
export function detectUtf16Bom(head: Uint8Array): 'utf-16le' | 'utf-16be' | undefined {
  if (head[0] === 0xff && head[1] === 0xfe) return 'utf-16le';
  return head[0] === 0xfe && head[1] === 0xff ? 'utf-16be' : undefined;
}

/** A decoder for a file that begins with `head`: UTF-8, or UTF-16 with a byte order mark. It removes the mark. */
export const createFileDecoder = (head: Uint8Array, { fatal = true } = {}): InstanceType<typeof TextDecoder> =>
  new TextDecoder(detectUtf16Bom(head) ?? 'utf-8', { fatal });

/**
 * Decodes a text file.
 * @param name  the file's name for the error, unless the caller adds it
 * @throws TypeError if it is neither UTF-8 nor UTF-16 with a byte order mark
 */
export function decodeText(bytes: Uint8Array, name?: string): string {
  try {
    return createFileDecoder(bytes).decode(bytes);
  } catch (cause) {
    const what = detectUtf16Bom(bytes) === undefined ? `UTF-8 in line ${findInvalidUtf8Line(bytes)}` : 'UTF-16';
    throw new TypeError(`${name === undefined ? '' : `${name}: `}invalid ${what}: save the file as UTF-8`, { cause });
  }
}

/** Like `decodeText`, and ends every line with a newline. */
export const decodeTextFile = (bytes: Uint8Array): string => decodeText(bytes).replace(/\r\n?/g, '\n');

/**
 * Decodes a file of passwords or keys. Invalid bytes become U+FFFD: users and backups were created from that text, so
 * an error would lock them out.
 */
export const decodeSecretText = (bytes: Uint8Array): string => createFileDecoder(bytes, { fatal: false }).decode(bytes);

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
