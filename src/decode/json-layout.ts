/** Reformats the whitespace of JSON. Works on the text itself, so that long numbers keep all their digits. */

/**
 * Longest text that indenting may produce, in characters. Deeply nested JSON could grow a
 * thousandfold.
 */
const indentedMax = 64 * 1024 * 1024;

/** Length of one piece of output, in characters. */
const chunkLength = 1024 * 1024;

const space = /("[^"\\]*(?:\\.[^"\\]*)*")|\s+/g;

/** Puts a JSON text on one line; returns it unchanged if it already is. */
export function compactJson(text: string): string {
  return text.replace(space, '$1');
}

/** Puts a JSON text on one line with a space after each comma and colon, as Python does. */
export function spacedJson(text: string): string {
  return compactJson(text).replace(
    /("[^"\\]*(?:\\.[^"\\]*)*")|[,:]/g,
    (t, quoted: string | undefined) => quoted ?? `${t} `,
  );
}

/** Puts each item of a JSON text on its own line. */
export function indentedJson(text: string): string {
  let out = '';
  for (const chunk of indentedJsonChunks(text, chunkLength)) {
    out += chunk;
    if (out.length > indentedMax) return compactJson(text);
  }
  return out;
}

const [quote, backslash, comma, colon] = [0x22, 0x5c, 0x2c, 0x3a];

export const isJsonOpenBracket = (c: number): boolean => c === 0x7b || c === 0x5b;
export const isJsonCloseBracket = (c: number): boolean => c === 0x7d || c === 0x5d;
const isWhitespace = (c: number): boolean => c === 0x20 || (c >= 9 && c <= 13);
const isPunctuation = (c: number): boolean =>
  c === comma || c === colon || isJsonOpenBracket(c) || isJsonCloseBracket(c);

/** The position of the next token, or the end of the text. */
export function skipJsonWhitespace(text: string, at: number): number {
  while (isWhitespace(text.charCodeAt(at))) at++;
  return at;
}

/** The end of the token that begins at `at`. */
export function jsonTokenEnd(text: string, at: number): number {
  const first = text.charCodeAt(at);
  if (isPunctuation(first)) return at + 1;
  if (first !== quote) {
    for (at++; at < text.length; at++) {
      const c = text.charCodeAt(at);
      if (isPunctuation(c) || isWhitespace(c) || c === quote) return at;
    }
    return at;
  }
  for (at++; at < text.length; at++) {
    const c = text.charCodeAt(at);
    if (c === quote) return at + 1;
    if (c === backslash) at++;
  }
  return text.length;
}

/**
 * Yields the result of `indentedJson` in chunks of whole lines, each at least `length` characters long. The first chunk
 * can then be shown before the rest is formatted.
 */
export function* indentedJsonChunks(text: string, length: number): Generator<string, void> {
  let out = '';
  let indent = '\n';
  /** The character code of the previous token if that was punctuation; 0 after a name, number or string. */
  let before = 0;
  for (let at = skipJsonWhitespace(text, 0); at < text.length;) {
    const end = jsonTokenEnd(text, at);
    const c = text.charCodeAt(at);
    const opened = isJsonOpenBracket(before);
    if (isJsonCloseBracket(c)) indent = indent.slice(0, -2);
    if (isJsonCloseBracket(c) ? !opened : opened || before === comma) {
      if (out.length >= length) {
        // Unlike a concatenation, a join frees the many small strings.
        yield [out, '\n'].join('');
        out = indent.slice(1);
      } else out += indent;
    }
    out += c === colon ? ': ' : text.slice(at, end);
    if (isJsonOpenBracket(c)) indent += '  ';
    before = isPunctuation(c) ? c : 0;
    at = skipJsonWhitespace(text, end);
  }
  if (out !== '') yield out;
}

/** The code of the punctuation character at a position. All other tokens map to the code of `"`. */
function punctuationAt(text: string, at: number): number {
  const c = text.charCodeAt(at);
  return isPunctuation(c) ? c : quote;
}

/**
 * Records which whitespace a JSON text most often has between each pair of token kinds, such as a colon and a value.
 */
class WhitespaceStyle {
  readonly #counts = new Map<number, Map<string, number>>();

  constructor(text: string) {
    let before = 0;
    let end = 0;
    for (let at = skipJsonWhitespace(text, 0); at < text.length; at = skipJsonWhitespace(text, end)) {
      const sign = punctuationAt(text, at);
      for (const position of [before * 128 + sign, before * 128]) {
        const counts = this.#counts.get(position) ?? new Map<string, number>();
        const blank = text.slice(end, at);
        counts.set(blank, (counts.get(blank) ?? 0) + 1);
        this.#counts.set(position, counts);
      }
      before = sign;
      end = jsonTokenEnd(text, at);
    }
  }

  between(before: number, sign: number): string {
    if (before === 0) return '';
    const exact = this.#most(before * 128 + sign);
    if (
      exact !== undefined ||
      isJsonCloseBracket(sign) ||
      sign === comma ||
      sign === colon ||
      isJsonOpenBracket(before)
    )
      return exact ?? '';
    // Fall back to the usual whitespace after the preceding token. An original with only one item has no comma, so a
    // new comma gets the whitespace that follows the original's colons.
    return this.#most(before * 128) ?? this.#most((before === comma ? colon : comma) * 128) ?? '';
  }

  #most(position: number): string | undefined {
    return [...(this.#counts.get(position) ?? [])].sort((a, b) => b[1] - a[1])[0]?.[0];
  }
}

/**
 * Reformats edited JSON in the style of the original. Unchanged parts keep their whitespace; new parts get the
 * whitespace most common in the original between such tokens. So a one-line value stays on one line, although it was
 * edited with one item per line.
 * @param laidOut  the original as it was formatted for editing
 */
export function restoreJsonWhitespace(original: string, laidOut: string, changed: string): string {
  if (changed === laidOut) return original;
  const shorter = Math.min(laidOut.length, changed.length);
  let head = 0;
  while (head < shorter && laidOut.charCodeAt(head) === changed.charCodeAt(head)) head++;
  let tail = 0;
  while (
    tail < shorter - head &&
    laidOut.charCodeAt(laidOut.length - 1 - tail) === changed.charCodeAt(changed.length - 1 - tail)
  )
    tail++;

  // `original` and `laidOut` differ only in whitespace, so step through their tokens together.
  let [at, there] = [skipJsonWhitespace(original, 0), skipJsonWhitespace(laidOut, 0)];
  let [end, thereEnd, before] = [at, there, 0];
  const pass = (): void => {
    end = jsonTokenEnd(original, at);
    thereEnd = jsonTokenEnd(laidOut, there);
    [at, there] = [skipJsonWhitespace(original, end), skipJsonWhitespace(laidOut, thereEnd)];
  };
  while (there < laidOut.length && jsonTokenEnd(laidOut, there) < head) {
    before = punctuationAt(laidOut, there);
    pass();
  }
  let out = original.slice(0, end);
  let from = skipJsonWhitespace(changed, thereEnd);
  const kept = { before, sign: punctuationAt(original, at), blank: original.slice(end, at) };
  // Also reformat the first token of the unchanged suffix, since it may be the end of a number whose leading digits
  // were edited.
  while (there < laidOut.length && there <= laidOut.length - tail) pass();

  const blanks = new WhitespaceStyle(original);
  const to = changed.length - (laidOut.length - there);
  while (from < to) {
    const sign = punctuationAt(changed, from);
    out += kept.before === before && kept.sign === sign ? kept.blank : blanks.between(before, sign);
    const next = jsonTokenEnd(changed, from);
    out += changed.slice(from, next);
    before = sign;
    from = skipJsonWhitespace(changed, next);
  }
  return (
    out +
    (at < original.length ? blanks.between(before, punctuationAt(original, at)) : original.slice(end, at)) +
    original.slice(at)
  );
}
