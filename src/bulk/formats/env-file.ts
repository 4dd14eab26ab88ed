/**
 * Reads `NAME=value` lines, as in shells, containers and dotenv. Refuses lines that these programs
 * interpret differently.
 */
import { quoteExcerpt, invalidInputError, type InputLine, inputTextBytesMax } from './input-text.ts';
import { type PositionedKeyValue, keyValueFromStrings } from './records.ts';

/**
 * Matches `NAME=value`. The name may be a key such as `/app/port`, but must not start like a comment in any format. If
 * there are spaces before the equals sign, spaces after it are dropped too. `+=`, `:=`, `?=` and ` ==` are other
 * operators and do not match. The `u` flag is omitted because it makes long lines overflow the regex engine's stack.
 */
const assignment =
  /^\s*(?:export\s+)?(\/?[\w\u00c0-\u1fff\u3040-\ud7ff][^\s="'#,;]*)(?<![+:?])(?:=|[ \t]+=(?!=)[ \t]*)(.*)$/s;
/** Matches what may follow the closing quote of a value: whitespace or a comment. */
const rest = /^(?:[ \t\r]*|[ \t]+#.*)$/;
const escapes: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', '"': '"', '\\': '\\', $: '$' };

/** Whether a line is a `NAME=value` assignment, which suggests a file of environment variables. */
export function isDotenvLine(line: string): boolean {
  return assignment.test(line);
}

/** The position of the closing quote; -1 if the text continues in the next line. */
function closingQuote(text: string): number {
  const quote = text.charAt(0);
  for (let end = text.indexOf(quote, 1); ; end = text.indexOf(quote, end + 1)) {
    if (end < 0 || quote === "'") return end;
    let slashes = 0;
    while (text.charAt(end - 1 - slashes) === '\\') slashes++;
    if (slashes % 2 === 0) return end;
  }
}

/**
 * Returns the content of a quoted value. In double quotes, decodes the escapes `\n`, `\r`, `\t`, `\"`, `\\` and `\$`.
 * @throws OperationError
 */
function quotedValue(text: string, end: number, where: string): string {
  if (!rest.test(text.slice(end + 1)))
    throw invalidInputError(`${where}: there is text after the closing quote of the value`);
  const inner = text.slice(1, end);
  if (text.startsWith("'")) return inner;
  return inner.replace(/\\([^])|\$[\w{($]+/g, (whole, c: string | undefined) => {
    // Shells and docker compose would insert a variable here, other programs would not.
    if (c === undefined)
      throw invalidInputError(
        `${where}: .env parsers do not agree on what ${quoteExcerpt(whole).slice(1, -1)} is in double quotes: write out the variable's value, or write \\$ for a literal dollar sign`,
        'variableInQuotes',
      );
    const meant = escapes[c];
    if (meant === undefined) throw invalidInputError(`${where}: unknown escape ${whole}`, 'unknownEscape');
    return meant;
  });
}

/** @throws OperationError */
function plainValue(text: string, where: string): string {
  let end = text.length;
  while (end > 0 && ' \t\r'.includes(text.charAt(end - 1))) end--;
  const value = text.slice(0, end);
  if (!/["'#\\$`]|^[ \t]|[ \t]\/\/[ \t]/.test(value)) return value;
  const how = value.includes("'") ? 'double quotes, as in NAME="it\'s"' : "single quotes, as in NAME='value'";
  throw invalidInputError(`${where}: this value is ambiguous between .env parsers: put it in ${how}`, 'ambiguousValue');
}

/**
 * The key-value pairs of a file. A quoted value may span several lines.
 * @throws OperationError
 */
export async function* readDotenvKeyValues(
  lines: AsyncIterable<InputLine>,
  name: string,
): AsyncGenerator<PositionedKeyValue, void> {
  let open:
    | { readonly variable: string; readonly quote: string; readonly line: number; readonly texts: string[] }
    | undefined;
  let openedAt = 0;
  for await (const { text, number, at } of lines) {
    if (open !== undefined) {
      open.texts.push(text.replace(/\r$/, ''));
      if (at - openedAt > inputTextBytesMax) break;
      // Search only the new line: searching the whole text each time would take long.
      if (closingQuote(open.quote + text) < 0) continue;
      const whole = open.texts.join('\n');
      yield {
        entry: keyValueFromStrings(open.variable, quotedValue(whole, closingQuote(whole), `${name}:${open.line}`)),
        at,
        line: open.line,
      };
      open = undefined;
      continue;
    }
    if (text.trim() === '' || text.trimStart().startsWith('#')) continue;
    openedAt = at;
    const where = `${name}:${number}`;
    if (text.trimStart().startsWith('['))
      throw invalidInputError(`${where}: INI sections are not supported: write the full name of each key`);
    const [, variable, value] = assignment.exec(text) ?? [];
    if (variable === undefined || value === undefined)
      throw invalidInputError(`${where}: neither NAME=value nor a comment`, 'invalidEnvLine');
    if (!/^["']/.test(value))
      yield { entry: keyValueFromStrings(variable, plainValue(value, where)), at, line: number };
    else {
      const end = closingQuote(value);
      if (end >= 0) yield { entry: keyValueFromStrings(variable, quotedValue(value, end, where)), at, line: number };
      else open = { variable, quote: value.charAt(0), line: number, texts: [value.replace(/\r$/, '')] };
    }
  }
  if (open !== undefined)
    throw invalidInputError(`${name}:${open.line}: the quote of this value is not closed`, 'unclosedQuote');
}
