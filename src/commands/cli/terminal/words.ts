/**
 * Splits a line into words like etcdctl's interactive commands: at whitespace, with quotes for
 * grouping and escapes in double quotes. JavaScript's `\s` and `trim` recognise more whitespace: a
 * no-break or ideographic space must stay in the value.
 */
import { CommandError, ExitCode } from '../../process/exit.ts';
import { NumberParseError, mapNumberParseError } from '../../../base/text/go-numbers.ts';
import { bytesToArgument } from '../../../base/text/quote.ts';

/**
 * Matches a quoted string, or a word that does not begin with a quote and, if possible, does not end with one.
 * Unmatched quotes are dropped.
 */
const words = /"[^"\\]*(?:\\[^\n][^"\\]*)*"|'[^']*'|[^'"\t\n\f\r ][^\t\n\f\r ]*[^'"\t\n\f\r ]?/gu;

/** @throws CommandError for a word with millions of escapes, which overflows the regex engine's stack */
function matchWords(line: string): RegExpExecArray[] {
  try {
    return [...line.matchAll(words)];
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new CommandError(
      ExitCode.InvalidInput,
      'the line is too long: write large values with `put --file` or `import`',
    );
  }
}

/** A word in double quotes contains an unknown escape. */
export class InvalidEscapeError extends CommandError {}

/** Splits a line of txn or watch. @throws InvalidEscapeError */
export function splitLineIntoWords(line: string): string[] {
  return matchWords(line).map(([word]) => {
    if (word.startsWith("'")) return word.slice(1, -1);
    if (!word.startsWith('"')) return word;
    return mapNumberParseError(
      () => unquoteWord(word),
      (why) => new InvalidEscapeError(ExitCode.InvalidInput, why),
    );
  });
}

/** The index at which each word of `splitLineIntoWords` begins. */
export function wordStartOffsets(line: string): number[] {
  return matchWords(line).map((match) => match.index);
}

/** The index of the first unmatched quote, which `splitLineIntoWords` would drop; -1 if there is none. */
export function unclosedQuoteAt(line: string): number {
  return line.replace(words, (word) => ' '.repeat(word.length)).search(/["']/);
}

/** Unicode whitespace, as Go's trim and scan functions define it. */
export const goWhitespaceChars = '\\t-\\r \\u0085\\u00a0\\u1680\\u2000-\\u200a\\u2028\\u2029\\u202f\\u205f\\u3000';
const space = new RegExp(`[${goWhitespaceChars}]`);

/** Trims whitespace from both ends of a line. A regex would take quadratic time. */
export function trimGoWhitespace(line: string): string {
  let [start, end] = [0, line.length];
  while (start < end && space.test(line.charAt(start))) start++;
  while (start < end && space.test(line.charAt(end - 1))) end--;
  return line.slice(start, end);
}

const simple: Readonly<Record<string, number>> = { a: 7, b: 8, t: 9, n: 10, v: 11, f: 12, r: 13, '\\': 92, '"': 34 };

/**
 * The content of a double-quoted word. Bytes that are not UTF-8 become lone surrogates (`argumentToBytes`).
 * @throws NumberParseError
 */
export function unquoteWord(word: string): string {
  const bad = (): never => {
    throw new NumberParseError('invalid syntax');
  };
  if (word.length < 2 || !word.startsWith('"') || !word.endsWith('"')) bad();
  const parts: Buffer[] = [];
  const body = word.slice(1, -1);
  for (let i = 0; i < body.length;) {
    if (body.charAt(i) !== '\\') {
      const end = body.indexOf('\\', i);
      const text = body.slice(i, end < 0 ? body.length : end);
      if (/["\n]/.test(text)) bad();
      parts.push(Buffer.from(text, 'utf8'));
      i += text.length;
      continue;
    }
    const next = body.charAt(i + 1);
    const code = simple[next];
    if (code !== undefined) {
      parts.push(Buffer.from([code]));
      i += 2;
      continue;
    }
    const rest = body.slice(i + 1);
    const byte = /^(?:x([0-9a-fA-F]{2})|([0-7]{3}))/.exec(rest);
    const rune = /^(?:u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8}))/.exec(rest);
    if (byte !== null) {
      const value = byte[1] === undefined ? parseInt(byte[2] ?? '', 8) : parseInt(byte[1], 16);
      if (value > 255) bad();
      parts.push(Buffer.from([value]));
      i += 1 + byte[0].length;
    } else if (rune !== null) {
      const value = parseInt(rune[1] ?? rune[2] ?? '', 16);
      if (value > 0x10ffff || (value >= 0xd800 && value < 0xe000)) bad();
      parts.push(Buffer.from(String.fromCodePoint(value), 'utf8'));
      i += 1 + rune[0].length;
    } else bad();
  }
  return bytesToArgument(Buffer.concat(parts));
}
