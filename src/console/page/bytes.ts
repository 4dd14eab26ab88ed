/** Compares, converts and shows keys and values in the page. */
import { formatPrefix } from '../../base/text/prefix.ts';
import type { JsonBytes, JsonKeyRange } from '../protocol.ts';

const encoder = new TextEncoder();

export function decodeJsonBytes(value: JsonBytes): Uint8Array {
  if (typeof value === 'string') return encoder.encode(value);
  const text = atob(value.base64);
  return Uint8Array.from(text, (c) => c.charCodeAt(0));
}

export function encodeJsonBytes(bytes: Uint8Array): JsonBytes {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return { base64: toBase64(bytes) };
  }
}

/** Maximum number of arguments passed to one function call. */
const callArgsMax = 32_768;

export function toBase64(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length; at += callArgsMax)
    text += String.fromCharCode(...bytes.subarray(at, at + callArgsMax));
  return btoa(text);
}

export const jsonBytesEqual = (a: JsonBytes, b: JsonBytes): boolean => jsonBytesMapKey(a) === jsonBytesMapKey(b);

/** Returns a string that is unique to these bytes, for map keys and comparisons. */
export function jsonBytesMapKey(value: JsonBytes): string {
  return typeof value === 'string' ? `t${value}` : `b${value.base64}`;
}

/** Compares in byte order, as keys are sorted. */
export function compareJsonBytes(a: JsonBytes, b: JsonBytes): number {
  const [x, y] = [decodeJsonBytes(a), decodeJsonBytes(b)];
  const length = Math.min(x.length, y.length);
  for (let i = 0; i < length; i++) if (x[i] !== y[i]) return (x[i] ?? 0) - (y[i] ?? 0);
  return x.length - y.length;
}

/** The range of all keys with this prefix. */
export function jsonPrefixRange(prefix: JsonBytes): JsonKeyRange {
  const bytes = decodeJsonBytes(prefix);
  for (let i = bytes.length - 1; i >= 0; i--) {
    const byte = bytes[i] ?? 0;
    if (byte === 0xff) continue;
    const end = bytes.slice(0, i + 1);
    end[i] = byte + 1;
    return { start: prefix, end: encodeJsonBytes(end) };
  }
  return { start: prefix };
}

/** Returns a key without the given prefix. */
export function stripKeyPrefix(key: JsonBytes, prefix: JsonBytes): JsonBytes {
  if (typeof key === 'string' && typeof prefix === 'string') return key.slice(prefix.length);
  return encodeJsonBytes(decodeJsonBytes(key).slice(decodeJsonBytes(prefix).length));
}

/**
 * Returns the direct child prefix of `prefix` that contains a key: the key up to the next separator. Undefined if there
 * is none.
 */
export function childKeyPrefix(key: JsonBytes, prefix: JsonBytes, separator: string): JsonBytes | undefined {
  if (typeof key === 'string' && typeof prefix === 'string') {
    const at = key.indexOf(separator, prefix.length);
    return at < 0 ? undefined : key.slice(0, at + separator.length);
  }
  const [bytes, sign] = [decodeJsonBytes(key), decodeJsonBytes(separator)];
  for (let end = decodeJsonBytes(prefix).length + sign.length; end <= bytes.length; end++)
    if (sign.every((byte, i) => byte === bytes[end - sign.length + i])) return encodeJsonBytes(bytes.slice(0, end));
  return undefined;
}

/** A segment of displayed text: either literal text, or an escape sequence for invisible or misleading characters. */
export interface DisplaySegment {
  readonly text: string;
  readonly escape: boolean;
}

/** Control characters, and characters that hide, join or reverse others. */
const invisibleChars =
  /[\u0000-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]+/g;
/** Like `invisibleChars`, without newlines and tabs. */
const invisibleInLines =
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u00ad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]+/g;
const invisibleInBytes = /[^\u0020-\u007e]+/g;

/**
 * In these scripts, the joiners U+200C and U+200D are ordinary parts of words. Between Latin letters, they would only
 * be hidden characters.
 */
const joiningScripts =
  'Arabic Syriac Nko Mongolian Devanagari Bengali Gurmukhi Gujarati Oriya Tamil Telugu Kannada Malayalam Sinhala Khmer Myanmar Tibetan';

interface JoinRules {
  /** The letters that may precede and follow a joiner in a word. */
  readonly letter: RegExp;
  readonly nextLetter: RegExp;
  /** The characters that may precede and follow a joiner in an emoji sequence, such as a family. */
  readonly emoji: RegExp;
  readonly nextEmoji: RegExp;
}
/** Compiled lazily, since browsers have to build large character sets for these expressions. */
let joinRules: JoinRules | undefined;

function makeJoinRules(): JoinRules {
  const letters = joiningScripts.replaceAll(/\w+ ?/g, (script) => `\\p{Script_Extensions=${script.trim()}}`);
  return {
    letter: new RegExp(`[${letters}]$`, 'u'),
    nextLetter: new RegExp(`^[${letters}]`, 'u'),
    emoji: /\p{Extended_Pictographic}\p{Emoji_Modifier}?\ufe0f?$/u,
    nextEmoji: /^\p{Extended_Pictographic}/u,
  };
}

/**
 * Number of characters on each side of a zero-width joiner that are examined to decide whether it belongs to a word or
 * an emoji. A single emoji has up to this many.
 */
const nearby = 5;
/** Maximum number of segments per text, since each is a DOM element. A text with more becomes a single segment. */
const partsMax = 2_000;

const hex = (n: number, width: number): string => n.toString(16).padStart(width, '0');

function isJoiner(text: string, at: number, found: string): boolean {
  if (found !== '\u200c' && found !== '\u200d') return false;
  const [before, next] = [text.slice(Math.max(0, at - nearby), at), text.slice(at + 1, at + 3)];
  const { letter, nextLetter, emoji, nextEmoji } = (joinRules ??= makeJoinRules());
  return (
    (letter.test(before) && nextLetter.test(next)) || (found === '\u200d' && emoji.test(before) && nextEmoji.test(next))
  );
}

function escapeChar(c: string, binary: boolean): string {
  const code = c.codePointAt(0) ?? 0;
  return binary || code < 0x100 ? `\\x${hex(code, 2)}` : `\\u${hex(code, 4)}`;
}

/** Returns the characters that the escapes of a text stand for. */
function unescaped(escapes: string): string {
  return escapes.replace(/\\(?:x(..)|u(....))/g, (_, short?: string, long?: string) =>
    String.fromCharCode(parseInt(short ?? long ?? '', 16)),
  );
}

/** @param lines  the text is multi-line: keep newlines and tabs */
export function toDisplaySegments(value: JsonBytes, lines = false): readonly DisplaySegment[] {
  const parts = splitSegments(value, lines);
  return parts.length <= partsMax ? parts : [{ text: parts.map((p) => p.text).join(''), escape: false }];
}

/**
 * Returns the part of a multi-line text that is displayed between the offsets `from` and `to`. The offsets refer to the
 * displayed form, in which an invisible character is an escape sequence of several characters.
 */
export function sliceByDisplayOffsets(text: string, from: number, to: number): string {
  let at = 0;
  let found = '';
  for (const part of splitSegments(text, true)) {
    const chunk = part.text.slice(Math.max(0, from - at), Math.max(0, to - at));
    found += part.escape ? unescaped(chunk) : chunk;
    at += part.text.length;
  }
  return found;
}

function splitSegments(value: JsonBytes, lines: boolean): readonly DisplaySegment[] {
  const binary = typeof value !== 'string';
  const text = binary ? atob(value.base64) : value;
  const parts: DisplaySegment[] = [];
  let from = 0;
  for (const { 0: found, index } of text.matchAll(
    binary ? invisibleInBytes : lines ? invisibleInLines : invisibleChars,
  )) {
    if (isJoiner(text, index, found)) continue;
    if (index > from) parts.push({ text: text.slice(from, index), escape: false });
    parts.push({ text: Array.from(found, (c) => escapeChar(c, binary)).join(''), escape: true });
    from = index + found.length;
  }
  if (from < text.length || parts.length === 0) parts.push({ text: text.slice(from), escape: false });
  return parts;
}

/** Returns the shown text as a single string, for labels and titles. */
export function toDisplayString(value: JsonBytes): string {
  return toDisplaySegments(value)
    .map((p) => p.text)
    .join('');
}

/** Yields lines like those of `hexdump -C`, in chunks of `length` bytes. */
export function* hexDumpChunks(bytes: Uint8Array, length: number): Generator<string, void> {
  for (let from = 0; from < bytes.length; from += length) {
    let lines = '';
    for (let at = from; at < Math.min(bytes.length, from + length); at += 16) {
      const row = [...bytes.subarray(at, at + 16)];
      const left = row.slice(0, 8).map((b) => hex(b, 2));
      const right = row.slice(8).map((b) => hex(b, 2));
      const text = row.map((b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '.')).join('');
      lines += `${hex(at, 8)}  ${left.join(' ').padEnd(23)}  ${right.join(' ').padEnd(23)}  |${text}|\n`;
    }
    yield lines;
  }
}

export function formatByteSize(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`;
  const units = ['KB', 'MB', 'GB', 'TB'];
  let value = bytes / 1024;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value.toFixed(value < 10 ? 1 : 0)} ${units[unit]}`;
}

export function formatSecondsAsDuration(seconds: number): string {
  const s = Math.max(0, Math.round(seconds));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min ${s % 60} s`;
  const days = Math.floor(s / 86_400);
  const hours = `${Math.floor((s % 86_400) / 3600)} h`;
  return days > 0 ? `${days} d ${hours}` : `${hours} ${Math.floor((s % 3600) / 60)} min`;
}

/** A prefix as users type it, with a star where it needs one. */
export const spellPrefix = (prefix: JsonBytes): JsonBytes =>
  typeof prefix === 'string' ? formatPrefix(prefix) : prefix;
