/**
 * A JSON parser that keeps what `JSON.parse` loses and the protobuf mapping needs: 64-bit numbers,
 * repeated names, positions, and the end of each value, since a body may contain several.
 */
import { goEscapes, goQuote } from '../../base/text/go-escapes.ts';

/**
 * Deepest accepted nesting. Nested transactions are limited by --max-txn-ops, and take two levels
 * of JSON each.
 */
export const jsonDepthMax = 1000;

export type JsonNode =
  | { readonly kind: 'null' | 'true' | 'false'; readonly at: number }
  | { readonly kind: 'number'; readonly at: number; readonly raw: string }
  | { readonly kind: 'string'; readonly at: number; readonly raw: string; readonly value: string }
  | { readonly kind: 'array'; readonly at: number; readonly items: readonly JsonNode[] }
  | { readonly kind: 'object'; readonly at: number; readonly entries: readonly JsonEntry[] };

export interface JsonEntry {
  readonly name: string;
  readonly at: number;
  readonly value: JsonNode;
}

/**
 * The text is not valid JSON, or does not fit the message. The error names the problem and, where
 * useful, the position.
 */
export class JsonError extends Error {
  readonly code = 'json';
  readonly #at: number;

  constructor(message: string, at = 0) {
    super(message);
    this.#at = at;
  }

  /** The position in the JSON text of the value or field name that caused the error. */
  get at(): number {
    return this.#at;
  }
}

/** The text ends inside a value: the rest may still arrive. */
export class IncompleteJsonError extends JsonError {
  constructor() {
    super('unexpected EOF');
  }
}

/** Formats a position as `(line 1:15)`, counted from 1, as protobuf does. */
export function formatJsonPosition(text: string, at: number): string {
  let line = 1;
  let start = 0;
  for (let i = text.indexOf('\n'); i >= 0 && i < at; i = text.indexOf('\n', i + 1)) {
    line++;
    start = i + 1;
  }
  // Columns count code points.
  return `(line ${line}:${[...text.slice(start, at)].length + 1})`;
}

const digits = /[0-9]*/y;
/** The length of an escape sequence such as `\u00e9`. */
const escapeLength = 6;
const surrogate = /^d[89a-f]/i;
const surrogatePair = /^\\ud[89ab]..\\u(d[c-f][0-9a-f]{2})$/i;
const plainChars = /[^"\\\u0000-\u001f]*/y;
const escapes: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};

export class JsonReader {
  readonly #text: string;
  /** The position of the first invalid UTF-8 in the input. */
  readonly #badAt: number;
  /** Where to look for the next value. */
  position: number;
  /**
   * The error for the first string in the last parsed value that is valid JSON but not valid Unicode: it has invalid
   * UTF-8 or an unpaired surrogate. Go's protobuf decoder reports this error only when it reaches that string.
   */
  refused: JsonError | undefined;
  /**
   * Where the last parsed value has invalid Unicode: `at` is the position of the string. If the error is an unpaired
   * surrogate, `behindHalf` is the position after it.
   */
  #broken: { readonly at: number; readonly behindHalf: number | undefined } | undefined;

  constructor(text: string, position = 0, badAt = Infinity) {
    this.#text = text;
    this.#badAt = badAt;
    this.position = position;
  }

  /** Skips whitespace; returns true at the end of the text. */
  atEnd(): boolean {
    this.#skipWhitespace();
    return this.position >= this.#text.length;
  }

  /**
   * Parses the next value. A number at the very end of the text counts as complete.
   * @throws IncompleteJsonError when the text ends inside the value; JsonError
   */
  next(): JsonNode {
    this.#broken = undefined;
    const node = this.#value(0);
    this.refused = this.#broken === undefined ? undefined : this.#encodingError(this.#broken);
    return node;
  }

  #encodingError({ at, behindHalf }: { readonly at: number; readonly behindHalf: number | undefined }): JsonError {
    const position = formatJsonPosition(this.#text, at);
    if (behindHalf === undefined) return new JsonError(`proto: syntax error ${position}: invalid UTF-8 in string`, at);
    // The string has an unpaired surrogate. Go's error message quotes the text where the second surrogate should be.
    const other = Buffer.from(this.#text.slice(behindHalf, Math.min(this.position, behindHalf + escapeLength)));
    if (other.length < escapeLength) return new JsonError('proto: unexpected EOF', at);
    return new JsonError(
      `proto: syntax error ${position}: invalid escape code ${goQuote(other.subarray(0, escapeLength))} in string`,
      at,
    );
  }

  #skipWhitespace(): void {
    for (;;) {
      const c = this.#text.charCodeAt(this.position);
      if (c !== 32 && c !== 10 && c !== 13 && c !== 9) return;
      this.position++;
    }
  }

  #unexpected(where: string): never {
    if (this.position >= this.#text.length) throw new IncompleteJsonError();
    throw new JsonError(`invalid character ${quoteGoChar(this.#text, this.position)} ${where}`);
  }

  #value(depth: number): JsonNode {
    this.#skipWhitespace();
    const at = this.position;
    const c = this.#text[at];
    if (depth >= jsonDepthMax && (c === '{' || c === '['))
      throw new JsonError(`invalid character '${c}' exceeded max depth`);
    switch (c) {
      case '{':
        return this.#object(at, depth);
      case '[':
        return this.#array(at, depth);
      case '"': {
        const value = this.#string();
        return { kind: 'string', at, value, raw: this.#text.slice(at, this.position) };
      }
      case 'n':
        return this.#literal('null', at);
      case 't':
        return this.#literal('true', at);
      case 'f':
        return this.#literal('false', at);
      default:
        return this.#number(at, depth);
    }
  }

  /**
   * Parses a number, with Go's messages. Inside another value, a number at the end of the text is
   * incomplete: more digits may follow.
   */
  #number(at: number, depth: number): JsonNode {
    const text = this.#text;
    const c = text[at] ?? '';
    if (c !== '-' && (c < '0' || c > '9')) return this.#unexpected('looking for beginning of value');
    let end = at + (c === '-' ? 1 : 0);
    const run = (where: string): void => {
      digits.lastIndex = end;
      // The regex also matches zero digits, in which case `lastIndex` does not advance.
      digits.test(text);
      this.position = end;
      if (digits.lastIndex === end) this.#unexpected(where);
      end = digits.lastIndex;
    };
    if (text[end] === '0') end++;
    else run('in numeric literal');
    if (text[end] === '.') {
      end++;
      run('after decimal point in numeric literal');
    }
    if (text[end] === 'e' || text[end] === 'E') {
      end++;
      if (text[end] === '+' || text[end] === '-') end++;
      run('in exponent of numeric literal');
    }
    if (depth > 0 && end === text.length) throw new IncompleteJsonError();
    this.position = end;
    return { kind: 'number', at, raw: text.slice(at, end) };
  }

  #literal<K extends 'null' | 'true' | 'false'>(word: K, at: number): JsonNode {
    if (this.#text.startsWith(word, at)) {
      this.position = at + word.length;
      return { kind: word, at };
    }
    if (word.startsWith(this.#text.slice(at))) throw new IncompleteJsonError();
    let same = 1;
    while (this.#text[at + same] === word[same]) same++;
    this.position = at + same;
    return this.#unexpected(`in literal ${word} (expecting '${word[same]}')`);
  }

  #object(at: number, depth: number): JsonNode {
    const entries: JsonEntry[] = [];
    this.position++;
    this.#skipWhitespace();
    if (this.#text[this.position] === '}') {
      this.position++;
      return { kind: 'object', at, entries };
    }
    for (;;) {
      this.#skipWhitespace();
      const nameAt = this.position;
      if (this.#text[nameAt] !== '"') this.#unexpected('looking for beginning of object key string');
      const name = this.#string();
      this.#skipWhitespace();
      if (this.#text[this.position] !== ':') this.#unexpected('after object key');
      this.position++;
      entries.push({ name, at: nameAt, value: this.#value(depth + 1) });
      this.#skipWhitespace();
      const c = this.#text[this.position];
      if (c !== ',' && c !== '}') this.#unexpected('after object key:value pair');
      this.position++;
      if (c === '}') return { kind: 'object', at, entries };
    }
  }

  #array(at: number, depth: number): JsonNode {
    const items: JsonNode[] = [];
    this.position++;
    this.#skipWhitespace();
    if (this.#text[this.position] === ']') {
      this.position++;
      return { kind: 'array', at, items };
    }
    for (;;) {
      items.push(this.#value(depth + 1));
      this.#skipWhitespace();
      const c = this.#text[this.position];
      if (c !== ',' && c !== ']') this.#unexpected('after array element');
      this.position++;
      if (c === ']') return { kind: 'array', at, items };
    }
  }

  #string(): string {
    const text = this.#text;
    let at = this.position + 1;
    let out = '';
    for (;;) {
      plainChars.lastIndex = at;
      const run = plainChars.exec(text)?.[0] ?? '';
      out += run;
      at += run.length;
      const c = text[at];
      if (c === undefined) throw new IncompleteJsonError();
      if (c === '"') {
        if (this.#badAt > this.position && this.#badAt < at)
          this.#broken ??= { at: this.position, behindHalf: undefined };
        this.position = at + 1;
        return out;
      }
      if (c !== '\\') {
        this.position = at;
        return this.#unexpected('in string literal');
      }
      const escape = text[at + 1];
      if (escape === undefined) throw new IncompleteJsonError();
      if (escape === 'u') {
        const hex = text.slice(at + 2, at + 6);
        if (!/^[0-9a-fA-F]{4}$/.test(hex)) {
          if (at + 2 + hex.length >= text.length && /^[0-9a-fA-F]*$/.test(hex)) throw new IncompleteJsonError();
          {
            const bad = at + 2 + (/^[0-9a-fA-F]*/.exec(hex)?.[0].length ?? 0);
            throw new JsonError(`invalid character ${quoteGoChar(text, bad)} in \\u hexadecimal character escape`);
          }
        }
        out += String.fromCharCode(parseInt(hex, 16));
        at += escapeLength;
        if (!surrogate.test(hex)) continue;
        const pair = surrogatePair.exec(text.slice(at - escapeLength, at + escapeLength));
        if (pair !== null) {
          out += String.fromCharCode(parseInt(pair[1] as string, 16));
          at += escapeLength;
          // Record the unpaired surrogate, unless invalid UTF-8 follows it directly. That is reported instead, since
          // the surrogate's error message would have to quote bytes that were lost in decoding.
        } else if (this.#badAt > at || this.#badAt < this.position)
          this.#broken ??= { at: this.position, behindHalf: at };
      } else {
        const char = escapes[escape];
        if (char === undefined)
          throw new JsonError(`invalid character ${quoteGoChar(text, at + 1)} in string escape code`);
        out += char;
        at += 2;
      }
    }
  }
}

const controls: Readonly<Record<number, string>> = { ...goEscapes, 39: "\\'" };

/** The first byte of a character, as Go quotes it. */
function quoteGoChar(text: string, at: number): string {
  const byte = Buffer.from(String.fromCodePoint(text.codePointAt(at) as number))[0] as number;
  if (controls[byte] !== undefined) return `'${controls[byte]}'`;
  return byte < 0x20 || byte === 0x7f ? `'\\x${byte.toString(16).padStart(2, '0')}'` : `'${String.fromCharCode(byte)}'`;
}
