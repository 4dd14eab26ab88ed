/**
 * Converts JSON to YAML token by token: numbers keep all their digits, and the beginning of a long
 * text can be shown early.
 */
import { skipJsonWhitespace, isJsonCloseBracket, isJsonOpenBracket, jsonTokenEnd } from './json-layout.ts';

const [comma, quote, brace] = [0x2c, 0x22, 0x7b];

/** Strings that need no quotes in any version of YAML. */
const plainScalar = /^[A-Za-z_/](?:[\w./@-]|:(?=\S)| (?=\S))*$/;
const reservedWords = /^(?:y|n|yes|no|on|off|true|false|null)$/i;
/** Characters that YAML parsers disagree on: they may count as line breaks, whitespace or errors. */
const unusual = /[\u007f-\u00a0\u2028\u2029\ufeff\ufffe\uffff]/g;
/**
 * Strings that a YAML block can hold: no control characters except tabs, and no whitespace or empty
 * line at the beginning.
 */
const block = /^[^\s\u0000-\u001f][^\u0000-\u0008\u000b-\u001f]*[^\s\u0000-\u001f]\n?$/;
/** Longest key that YAML accepts without the explicit mark `?`, in characters. */
const nameMax = 1_000;

function quoted(text: string): string {
  return JSON.stringify(text).replace(unusual, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function parseStringToken(token: string): string {
  return token.includes('\\') ? (JSON.parse(token) as string) : token.slice(1, -1);
}

function scalar(token: string, indent: string): string {
  if (token.charCodeAt(0) !== quote) return token;
  const text = parseStringToken(token);
  if (plainScalar.test(text) && !reservedWords.test(text)) return text;
  if (!text.includes('\n') || !block.test(text) || text.search(unusual) >= 0) return quoted(text);
  const lines = text.replace(/\n$/, '').replaceAll(/\n(?=[^\n])/g, `\n${indent}`);
  return `|${text.endsWith('\n') ? '' : '-'}\n${indent}${lines}`;
}

function nameText(token: string): string {
  const text = parseStringToken(token);
  const name = plainScalar.test(text) && !reservedWords.test(text) ? text : quoted(text);
  return name.length > nameMax ? `? ${name}\n` : name;
}

interface Collection {
  readonly isMap: boolean;
  /** The indentation of the collection's items. */
  readonly indent: string;
}

/** A JSON text as YAML, in pieces of whole lines, each at least `length` long. */
export function* jsonToYamlChunks(json: string, length: number): Generator<string, void> {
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
          yield `${out}\n`;
          out = inner.indent;
        } else out += `\n${inner.indent}`;
      }
      inline = false;
      if (inner.isMap) {
        const name = nameText(json.slice(at, end));
        out += name.endsWith('\n') ? `${name}${inner.indent}:` : `${name}:`;
        // Skip the colon and move to the value.
        at = skipJsonWhitespace(json, skipJsonWhitespace(json, end) + 1);
        end = jsonTokenEnd(json, at);
      } else out += '-';
    }
    const first = json.charCodeAt(at);
    const indent = inner === undefined ? '' : `${inner.indent}  `;
    const content = isJsonOpenBracket(first) ? skipJsonWhitespace(json, end) : 0;
    if (!isJsonOpenBracket(first))
      out += `${inner === undefined ? '' : ' '}${scalar(json.slice(at, end), indent === '' ? '  ' : indent)}`;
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
