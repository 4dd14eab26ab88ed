/** Formats values for display in chunks, so that the first chunk can be shown before the last is formatted. */
import { indentedJsonChunks } from '../../../decode/json-layout.ts';
import { jsonToYamlChunks } from '../../../decode/json-yaml.ts';
import type { JsonBytes } from '../../protocol.ts';
import { hexDumpChunks, toBase64, decodeJsonBytes } from '../bytes.ts';

/** Approximate number of characters per chunk. A browser lays out this many without a noticeable delay. */
const chunkLength = 10_000;
/** Bytes per chunk of a hex dump, where each byte takes five characters. */
const hexLength = 2_048;
/** Multi-line JSON is shown unchanged, unless a line has more characters than this. */
const lineMax = 500;

export type ValueDisplayFormat = 'text' | 'json' | 'yaml' | 'hex' | 'base64';

export type TextLanguage = 'text' | 'json' | 'yaml';

/** Guesses the kind of a text. */
export function guessTextLanguage(text: string): TextLanguage {
  if (/^\s*[[{]/.test(text) && findJsonSyntaxError(text) === undefined) return 'json';
  return /^(---\s*$|[\w./-]+:(\s|$))/m.test(text) && text.trim().includes('\n') ? 'yaml' : 'text';
}

/** The language implied by a key's file extension. */
export function languageByName(key: JsonBytes): TextLanguage | undefined {
  const name = typeof key === 'string' ? key.trim() : '';
  return /\.json$/i.test(name) ? 'json' : /\.ya?ml$/i.test(name) ? 'yaml' : undefined;
}

/**
 * The language that a value is meant to have, even if it has syntax errors. A value that starts with `{{` (a template)
 * or `[name]` (an INI section) is not JSON.
 */
export const intendedLanguage = (key: JsonBytes, text: string): TextLanguage =>
  languageByName(key) ?? (/^\s*(\{(?!\{)|\[\s*["{[])/.test(text) ? 'json' : 'text');

export function findJsonSyntaxError(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

/** Whether a text has several lines. Such JSON is edited and compared as it is, however long they are. */
export const isMultiLine = (text: string): boolean => text.trim().includes('\n');

/** Whether a JSON text already has readable lines. */
export function isJsonPrettyPrinted(json: string): boolean {
  if (!json.trimEnd().includes('\n')) return false;
  for (let at = 0; at >= 0 && at < json.length;) {
    const end = json.indexOf('\n', at);
    if ((end < 0 ? json.length : end) - at > lineMax) return false;
    at = end < 0 ? -1 : end + 1;
  }
  return true;
}

/** Yields chunks of whole lines. Lines longer than a chunk are split. */
export function* splitTextChunks(text: string): Generator<string, void> {
  for (let at = 0; at < text.length;) {
    const lineEnd = text.lastIndexOf('\n', at + chunkLength);
    let end = text.length - at <= chunkLength ? text.length : lineEnd >= at ? lineEnd + 1 : at + chunkLength;
    // Keep the two halves of a surrogate pair together.
    if (/[\ud800-\udbff]/.test(text.charAt(end - 1))) end++;
    yield text.slice(at, end);
    at = end;
  }
}

/** Yields pretty-printed JSON, or the input unchanged if it is already pretty-printed. */
export function prettyJsonChunks(json: string): Iterable<string> {
  return isJsonPrettyPrinted(json) ? splitTextChunks(json) : indentedJsonChunks(json, chunkLength);
}

export function formatValueChunks(value: JsonBytes, form: ValueDisplayFormat): Iterable<string> {
  const text = typeof value === 'string' ? value : '';
  switch (form) {
    case 'json':
      return prettyJsonChunks(text);
    case 'yaml':
      return jsonToYamlChunks(text, chunkLength);
    case 'hex':
      return hexDumpChunks(decodeJsonBytes(value), hexLength);
    case 'base64':
      return splitTextChunks(typeof value === 'string' ? toBase64(decodeJsonBytes(value)) : value.base64);
    case 'text':
      return splitTextChunks(text);
  }
}
