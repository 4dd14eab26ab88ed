/** Reads `.properties` files as `java.util.Properties.load` reads them from UTF-8. */
import type { InputErrors } from './input-errors.ts';
import { invalidInputError, multilineAdvice, multilineBytesMax, type InputLine } from './input-text.ts';
import { hasLoneSurrogate, keyValueFromStrings, type FileKeyValue, type PositionedKeyValue } from './records.ts';

const escapes: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' };

export async function* readPropertiesKeyValues(
  lines: AsyncIterable<InputLine>,
  name: string,
  errors: InputErrors,
): AsyncGenerator<PositionedKeyValue, void> {
  for await (const { text, number, at } of joinContinuedLines(lines, name)) {
    const entry = errors.attempt(() => parseProperty(text, `${name}:${number}`));
    if (entry !== undefined) yield { entry, at, line: number };
  }
}

/** Yields one line per property, with the number of its first line, and without indentation or comments. */
async function* joinContinuedLines(lines: AsyncIterable<InputLine>, name: string): AsyncGenerator<InputLine, void> {
  let text = '';
  let number = 0;
  let at = 0;
  for await (const line of lines)
    for (const part of line.text.replace(/\r$/, '').split('\r')) {
      const content = part.replace(/^[ \t\f]+/, '');
      if (text === '' && /^([#!]|$)/.test(content)) continue;
      if (line.isMisencoded === true)
        throw invalidInputError(
          `${name}:${line.number}: invalid UTF-8: convert the file, for example with \`iconv -f latin1 -t utf-8\``,
          'invalidUtf8',
        );
      if (text === '') number = line.number;
      at = line.at;
      const continues = endsWithEscape(content);
      text += continues ? content.slice(0, -1) : content;
      if (continues && text.length > multilineBytesMax)
        throw invalidInputError(
          `${name}:${number}: the property has more than ${multilineBytesMax} characters: remove the backslash that continues it, or ${multilineAdvice}`,
        );
      if (continues) continue;
      yield { text, number, at };
      text = '';
    }
  if (text !== '') yield { text, number, at };
}

function endsWithEscape(text: string): boolean {
  let backslashes = 0;
  while (text.at(-1 - backslashes) === '\\') backslashes++;
  return backslashes % 2 === 1;
}

/** The key ends at the first unescaped `=`, `:` or space. */
function parseProperty(text: string, where: string): FileKeyValue {
  let end = 0;
  while (end < text.length && !'=: \t\f'.includes(text.charAt(end))) end += text.charAt(end) === '\\' ? 2 : 1;
  if (end === 0) throw invalidInputError(`${where}: no key`, 'missingKey');
  if (text.startsWith('\ufeff'))
    throw invalidInputError(
      `${where}: the line begins with a byte order mark, which can result from concatenating files: remove the mark`,
    );
  const value = text.slice(end).replace(/^[ \t\f]*[=:]?[ \t\f]*/, '');
  return keyValueFromStrings(decodeEscapes(text.slice(0, end), where), decodeEscapes(value, where));
}

function decodeEscapes(text: string, where: string): string {
  const decoded = text.replace(/\\(u[0-9a-fA-F]{4}|[^])/g, (_, escape: string) => {
    if (escape === 'u')
      throw invalidInputError(
        `${where}: \\u needs four hexadecimal digits: write \\\\ for a backslash`,
        'unknownEscape',
      );
    return escape.length > 1 ? String.fromCharCode(parseInt(escape.slice(1), 16)) : (escapes[escape] ?? escape);
  });
  if (hasLoneSurrogate(decoded))
    throw invalidInputError(`${where}: a \\u escape is an unpaired surrogate`, 'unpairedSurrogate');
  return decoded;
}
