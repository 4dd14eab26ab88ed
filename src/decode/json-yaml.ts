/**
 * The YAML writer. It converts JSON token by token: numbers keep all their digits, and the beginning of a long text can
 * be shown early. Tokens without quotes are copied, so the input may also have `.nan`, or a number as a key.
 */
import { skipJsonWhitespace, isJsonCloseBracket, isJsonOpenBracket, jsonTokenEnd } from './json-layout.ts';
import { doubleQuote, formatYamlKey, formatYamlString } from './yaml-scalar.ts';

const [comma, quote, brace] = [0x2c, 0x22, 0x7b];

/** Longest key that YAML accepts without the explicit mark `?`, in characters. */
const nameMax = 1024;
/** A length for `jsonToYamlChunks`. Until a piece is complete, each of its lines takes over 100 bytes. */
export const yamlChunkChars = 64 * 1024;

/** Selects strings that get double quotes even if YAML needs none. */
export type QuoteRule = (text: string) => boolean;

function parseStringToken(token: string): string {
  return token.includes('\\') ? (JSON.parse(token) as string) : token.slice(1, -1);
}

/** YAML 1.1 reads an exponent only after a point, and with a sign. A number that no float can hold is copied. */
function formatLiteral(token: string): string {
  const [, digits, fraction = '.0', sign, exponent] = /^(-?\d+)(\.\d+)?e([-+]?)(\d+)$/i.exec(token) ?? [];
  return digits === undefined || !Number.isFinite(Number(token))
    ? token
    : `${digits}${fraction}e${sign || '+'}${exponent}`;
}

function formatScalar(token: string, indent: string, isQuoted: QuoteRule | undefined): string {
  if (token.charCodeAt(0) !== quote) return formatLiteral(token);
  const text = parseStringToken(token);
  return isQuoted?.(text) === true ? doubleQuote(text) : formatYamlString(text, indent);
}

/** A key with its colon. */
function formatName(token: string, indent: string, isQuoted: QuoteRule | undefined): string {
  if (token.charCodeAt(0) !== quote) return `${formatLiteral(token)}:`;
  const text = parseStringToken(token);
  const name = isQuoted?.(text) === true ? doubleQuote(text) : formatYamlKey(text, indent === '');
  return name.length > nameMax ? `? ${name}\n${indent}:` : `${name}:`;
}

interface Collection {
  readonly isMap: boolean;
  /** The indentation of the collection's items. */
  readonly indent: string;
}

/** A JSON text as YAML, with a final newline. */
export function jsonToYaml(json: string, isQuoted?: QuoteRule): string {
  return [...jsonToYamlChunks(json, yamlChunkChars, isQuoted)].join('');
}

/** A JSON text as YAML, in pieces of whole lines, each at least `length` long. */
export function* jsonToYamlChunks(json: string, length: number, isQuoted?: QuoteRule): Generator<string, void> {
  const around: Collection[] = [];
  let out = '';
  /** Whether the next item is written on the current line, after the `- ` of the enclosing list. */
  let inline = true;
  for (let at = skipJsonWhitespace(json, 0); at < json.length;) {
    const sign = json.charCodeAt(at);
    let end = jsonTokenEnd(json, at);
    if (sign === comma || isJsonCloseBracket(sign)) {
      if (isJsonCloseBracket(sign)) around.pop();
      at = skipJsonWhitespace(json, end);
      continue;
    }
    const inner = around.at(-1);
    if (inner !== undefined) {
      if (!inline) {
        if (out.length >= length) {
          // Unlike a concatenation, a join frees the many small strings.
          yield [out, '\n'].join('');
          out = inner.indent;
        } else out += `\n${inner.indent}`;
      }
      inline = false;
      if (inner.isMap) {
        out += formatName(json.slice(at, end), inner.indent, isQuoted);
        // Skip the colon and move to the value.
        at = skipJsonWhitespace(json, skipJsonWhitespace(json, end) + 1);
        end = jsonTokenEnd(json, at);
      } else out += '-';
    }
    const first = json.charCodeAt(at);
    const indent = inner === undefined ? '' : `${inner.indent}  `;
    const content = isJsonOpenBracket(first) ? skipJsonWhitespace(json, end) : 0;
    if (!isJsonOpenBracket(first))
      out += `${inner === undefined ? '' : ' '}${formatScalar(json.slice(at, end), indent, isQuoted)}`;
    else if (isJsonCloseBracket(json.charCodeAt(content))) {
      out += `${inner === undefined ? '' : ' '}${first === brace ? '{}' : '[]'}`;
      end = content + 1;
    } else {
      around.push({ isMap: first === brace, indent });
      inline = inner?.isMap !== true;
      if (inline && inner !== undefined) out += ' ';
    }
    at = skipJsonWhitespace(json, end);
  }
  yield `${out}\n`;
}
