/**
 * Reads `NAME=value` lines, as in shells, containers and dotenv. Refuses lines that these programs
 * interpret differently.
 */
import { quoteExcerpt, invalidInputError, type InputLine, multilineAdvice, multilineBytesMax } from './input-text.ts';
import { type PositionedKeyValue, keyValueFromStrings } from './records.ts';
import type { InputErrors } from './input-errors.ts';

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

/**
 * - `env` refuses a value on which parsers disagree.
 * - `dotenv` removes quotes, backticks and trailing comments, and expands no variables.
 * - `docker-env` takes everything after the equals sign literally, as `docker run --env-file` does.
 */
export type EnvDialect = 'env' | 'dotenv' | 'docker-env';

/** Whether a line is a `NAME=value` assignment, which suggests a file of environment variables. */
export function isDotenvLine(line: string): boolean {
  return assignment.test(line);
}

/** The position of the closing quote; -1 if the text continues in the next line. */
function closingQuote(text: string): number {
  const quote = text.charAt(0);
  for (let end = text.indexOf(quote, 1); ; end = text.indexOf(quote, end + 1)) {
    if (end < 0 || quote !== '"') return end;
    let slashes = 0;
    while (text.charAt(end - 1 - slashes) === '\\') slashes++;
    if (slashes % 2 === 0) return end;
  }
}

/**
 * Returns the content of a quoted value. In double quotes, decodes the escapes `\n`, `\r`, `\t`, `\"`, `\\` and `\$`.
 * @throws OperationError
 */
function quotedValue(text: string, dialect: EnvDialect, where: string): string {
  const end = closingQuote(text);
  if (!rest.test(text.slice(end + 1)))
    throw invalidInputError(`${where}: there is text after the closing quote of the value`);
  const inner = text.slice(1, end);
  if (!text.startsWith('"')) return inner;
  return inner.replace(/\\([^])|\$[\w{($]+/g, (whole, c: string | undefined) => {
    if (dialect === 'dotenv') return escapes[c ?? ''] ?? whole;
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
function plainValue(text: string, dialect: EnvDialect, where: string): string {
  if (dialect === 'docker-env') return text;
  if (dialect === 'dotenv') return text.replace(/[ \t]#.*/s, '').trim();
  let end = text.length;
  while (end > 0 && ' \t\r'.includes(text.charAt(end - 1))) end--;
  const value = text.slice(0, end);
  if (!/["'#\\$`]|^[ \t]|[ \t]\/\/[ \t]/.test(value)) return value;
  const how = value.includes("'") ? 'double quotes, as in NAME="it\'s"' : "single quotes, as in NAME='value'";
  throw invalidInputError(
    `${where}: this value is ambiguous between .env parsers: put it in ${how}, or choose a parser with --format`,
    'ambiguousValue',
  );
}

/** A shell reads `export A=1 B=2` as two variables, and `;` as the end of a command; dotenv does neither. @throws OperationError */
function checkSingleExport(line: string, where: string): void {
  const shellSyntax = /^\s*export\s/.test(line) ? /[ \t][A-Za-z_]\w*=|;(?:\s|$|export\s)/ : /;\s*export\s/;
  if (shellSyntax.test(line.slice(line.indexOf('='))))
    throw invalidInputError(
      `${where}: this value is ambiguous between .env parsers: write one variable per line, or put the value in single quotes`,
      'ambiguousValue',
    );
}

interface Assignment {
  readonly variable: string;
  /** The quote that opens the value; undefined for an unquoted one. */
  readonly quote: string | undefined;
  /** The lines of the value so far. */
  readonly texts: string[];
  readonly start: InputLine;
}

/** @throws OperationError */
function parseAssignment(start: EnvLine, dialect: EnvDialect, where: string): Assignment {
  if (start.text.trimStart().startsWith('['))
    throw invalidInputError(
      `${where}: INI sections are not supported: write the full name of each key, or convert INI and TOML to YAML for --flatten`,
    );
  const [, variable, text] = assignment.exec(start.text.replace(/\r$/, '')) ?? [];
  if (variable === undefined || text === undefined)
    throw invalidInputError(`${where}: neither NAME=value nor a comment`, 'invalidEnvLine');
  const value = dialect === 'dotenv' ? text.replace(/^[ \t]+(?=["'`])/, '') : text;
  const quote = dialect === 'docker-env' ? undefined : (start.hasBacktickQuotes ? /^["'`]/ : /^["']/).exec(value)?.[0];
  return { variable, quote, texts: [value], start };
}

interface EnvLine extends InputLine {
  readonly hasBacktickQuotes?: boolean;
}

/**
 * Marks the lines whose first backtick can open a quoted value. As in the `dotenv` package for Node, it is an ordinary
 * character unless the next backtick, which may be in a later line, ends a value.
 */
async function* markBacktickQuotes(lines: AsyncIterable<InputLine>): AsyncGenerator<EnvLine, void> {
  const closes = (text: string): boolean => /^[^`]*`([ \t\r]*$|[ \t]+#)/.test(text);
  let held: InputLine[] = [];
  for await (const line of lines) {
    const at = line.text.indexOf('`');
    const [first] = held;
    if (first !== undefined && (at >= 0 || line.at - first.at > multilineBytesMax)) {
      yield { ...first, hasBacktickQuotes: closes(line.text) };
      yield* held.slice(1);
      held = [];
    }
    const after = line.text.slice(at + 1);
    if (after.includes('`')) yield { ...line, hasBacktickQuotes: closes(after) };
    else if (at >= 0 || held.length > 0) held.push(line);
    else yield line;
  }
  yield* held;
}

/** Searches only the newest line, since searching the whole value each time would take quadratic time. */
const isComplete = ({ quote, texts }: Assignment): boolean =>
  quote === undefined || closingQuote(`${texts.length > 1 ? quote : ''}${texts.at(-1)}`) >= 0;

/**
 * The key-value pairs of a file. A quoted value may span several lines.
 * @throws OperationError
 */
export async function* readDotenvKeyValues(
  lines: AsyncIterable<InputLine>,
  name: string,
  dialect: EnvDialect,
  errors: InputErrors,
): AsyncGenerator<PositionedKeyValue, void> {
  let open: Assignment | undefined;
  for await (const line of dialect === 'dotenv' ? markBacktickQuotes(lines) : lines) {
    if (open !== undefined) open.texts.push(line.text.replace(/\r$/, ''));
    else if (!/^\s*(#|$)/.test(line.text))
      open = errors.attempt(() => parseAssignment(line, dialect, `${name}:${line.number}`));
    if (open === undefined) continue;
    const { variable, quote, texts, start } = open;
    if (line.at - start.at > multilineBytesMax)
      throw invalidInputError(
        `${name}:${start.number}: the quote of this value is not closed within ${multilineBytesMax} bytes: close it, or ${multilineAdvice}`,
        'unclosedQuote',
      );
    if (!isComplete(open)) continue;
    open = undefined;
    const parseValue = quote === undefined ? plainValue : quotedValue;
    const where = `${name}:${start.number}`;
    const value = errors.attempt(() => {
      if (dialect === 'env' && quote === undefined) checkSingleExport(start.text, where);
      return parseValue(texts.join('\n'), dialect, where);
    });
    if (value !== undefined) yield { entry: keyValueFromStrings(variable, value), at: line.at, line: start.number };
  }
  if (open !== undefined)
    throw invalidInputError(`${name}:${open.start.number}: the quote of this value is not closed`, 'unclosedQuote');
}
