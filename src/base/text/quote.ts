/**
 * Shows bytes as text: quoted as in etcd's tools, or in hexadecimal. Also preserves arguments that
 * are not UTF-8.
 */
import { asBuffer } from '../bytes.ts';
import { goQuote, utf8RuneLength } from './go-escapes.ts';

/** Quotes a value like Go: escapes unprintable characters and bytes that are not UTF-8. */
export function quote(value: Uint8Array | string): string {
  return goQuote(typeof value === 'string' ? argumentToBytes(value) : value);
}

/** Whether bytes are valid UTF-8. */
export function isValidUtf8(b: Uint8Array): boolean {
  for (let i = 0; i < b.length;) {
    const n = utf8RuneLength(b, i);
    if (n === 0) return false;
    i += n;
  }
  return true;
}

/**
 * Formats bytes for display. Printable text and JSON stay unchanged; everything else is quoted, including text that
 * begins with a quote and could be mistaken for quoted text.
 */
export function quoteIfUnprintable(bytes: Uint8Array): string {
  const text = bytesToArgument(bytes);
  if (!/^"|[^ -~]/.test(text)) return text;
  const quoted = quote(bytes);
  return !text.startsWith('"') && quoted.slice(1, -1) === text.replace(/["\\]/g, '\\$&') ? text : quoted;
}

/** `\x61\x62`, as `--hex` prints. */
export function formatHexEscapes(bytes: Uint8Array): string {
  let out = '';
  for (const b of bytes) out += b < 16 ? `\\x0${b.toString(16)}` : `\\x${b.toString(16)}`;
  return out;
}

/**
 * The bytes of an argument. A byte that was not valid UTF-8 on the command line is represented by
 * the lone surrogate U+DC80 + (byte − 0x80), which valid text cannot contain.
 */
export function argumentToBytes(text: string): Uint8Array {
  if (!/[\udc80-\udcff]/.test(text)) return Buffer.from(text, 'utf8');
  const out = Buffer.alloc(Buffer.byteLength(text));
  let size = 0;
  for (const char of text) {
    const code = char.codePointAt(0) ?? 0;
    if (code < 0x80) out[size++] = code;
    else if (code >= 0xdc80 && code <= 0xdcff) out[size++] = code - 0xdc00;
    else size += out.write(char, size);
  }
  return out.subarray(0, size);
}

/** The opposite of `argumentToBytes`. */
export function bytesToArgument(bytes: Uint8Array): string {
  const b = asBuffer(bytes);
  if (isValidUtf8(b)) return b.utf8Slice(0, b.length);
  // UTF-16 in one buffer: a string that is joined from a part for each byte takes far more memory.
  const out = Buffer.allocUnsafe(2 * b.length);
  let size = 0;
  for (let i = 0; i < b.length;) {
    const [byte, length] = [b[i] ?? 0, utf8RuneLength(b, i)];
    if (length > 1) size += out.write(b.utf8Slice(i, i + length), size, 'utf16le');
    else size = out.writeUInt16LE(length === 1 ? byte : 0xdc00 + byte, size);
    i += length || 1;
  }
  return out.toString('utf16le', 0, size);
}

/**
 * Matches control characters (except tab and newline), DEL, and UTF-8 encoded C1 controls. The capture group matches
 * other multi-byte characters so that they can be left unchanged: their continuation bytes may lie in the C1 range, and
 * would otherwise be escaped as control characters.
 */
const controls =
  /[\0-\x08\x0b-\x1f\x7f-\x9f]|\xc2[\x80-\x9f]|([\xc3-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})/g;

/**
 * Bytes for a terminal: control characters, which could move the cursor or change settings, are
 * shown like `\\x1b`. Pipes get the bytes unchanged.
 */
export function escapeBytesForTerminal(bytes: Uint8Array): Uint8Array {
  const text = asBuffer(bytes).toString('latin1');
  const safe = text.replace(
    controls,
    (match, character?: string) => character ?? formatHexEscapes(Buffer.from(match, 'latin1')),
  );
  return safe === text ? bytes : Buffer.from(safe, 'latin1');
}

/** `escapeBytesForTerminal` for a text. */
export function escapeTextForTerminal(text: string): string {
  return asBuffer(escapeBytesForTerminal(argumentToBytes(text))).toString('utf8');
}
