/**
 * Detects the format of a key-value file once, from its extension and its first line. A file that is invalid in that
 * format is never tried in another one, where the same text could mean something else.
 */
import { basename } from 'node:path';
import { isCsvHeaderLine } from './csv-file.ts';
import { isDotenvLine } from './env-file.ts';
import type { InputLine } from './input-text.ts';

/** The `yaml` format also accepts JSON, since YAML is a superset of it. */
export const keyValueFileFormats = ['json', 'yaml', 'csv', 'properties', 'env', 'dotenv', 'docker-env'] as const;
export type KeyValueFileFormat = (typeof keyValueFileFormats)[number];

/** A dialect of `.env` files is never guessed. */
type DetectedFormat = Exclude<KeyValueFileFormat, 'dotenv' | 'docker-env'>;

const byName: readonly (readonly [RegExp, DetectedFormat])[] = [
  [/\.(json[cl5]?|ndjson)$/i, 'json'],
  [/\.ya?ml$/i, 'yaml'],
  [/\.[ct]sv$/i, 'csv'],
  [/\.properties$/i, 'properties'],
  [/\.env$|^\.env\./i, 'env'],
];

/** The format that a file's name suggests, if any. */
export const formatFromName = (name: string): DetectedFormat | undefined =>
  byName.find(([pattern]) => pattern.test(basename(name)))?.[1];

/** Marks a file that is written for a shell. Java would read such a line as a property named `export`. */
const shellExport = /^\s*export\s+\w+=/;

/** Brackets, then a name without double quotes: YAML's flow style, as in `[{key: a, value: b}]`. */
const flowStyle = /^[\s[{]*[\p{L}\p{N}_/.'-][^\n"]*:/u;

/** `name: value`, or an item of a list. */
const blockStyle = /^-|:(\s|$)/;

/** The format that the first lines suggest, ignoring the file name; undefined if there is none. */
function detectFormatFromLines(lines: readonly InputLine[]): KeyValueFileFormat | undefined {
  const [first] = lines;
  const text = first?.text.trimStart() ?? '';
  if (/^\[[^\]{"]+\]\]?\s*$/.test(text) && isDotenvLine(lines[1]?.text ?? '')) return 'env';
  if (/^\/\*(\s|\*|$)/.test(text)) return 'json';
  if (/^[[{]/.test(text)) {
    const start = lines.map((line) => line.text.slice(0, 1000).replace(/(^|\s)(\/\/|\/\*|#).*/, '')).join('\n');
    return flowStyle.test(start) ? 'yaml' : 'json';
  }
  if (first !== undefined && isCsvHeaderLine(first)) return 'csv';
  if (isDotenvLine(text)) return 'env';
  return blockStyle.test(text) ? 'yaml' : undefined;
}

/**
 * A `.json` file is JSON. Any other extension decides the format unless the first line is invalid in that format and
 * valid in another, as after `export > keys.csv`.
 * @param lines  the first lines that are neither empty nor comments; at least one
 */
export function detectKeyValueFileFormat(name: string, lines: readonly InputLine[]): KeyValueFileFormat {
  const named = formatFromName(name);
  const text = lines[0]?.text.trim() ?? '';
  if (named === 'properties' && lines.some((line) => shellExport.test(line.text))) return 'env';
  switch (named) {
    case 'json':
      return named;
    case 'csv':
    case 'properties':
      return /^\{\s*("|$)/.test(text) ? 'json' : named;
    case 'env':
      return detectFormatFromLines(lines) ?? named;
    case 'yaml':
      return /^[[{]/.test(text) || blockStyle.test(text) ? named : (detectFormatFromLines(lines) ?? named);
    case undefined:
      // A line that starts with a path and a colon is YAML, even if it contains `=`, as in `/env=prod/port: 80`. In
      // contrast, `MESSAGE=Error: none` is an environment variable.
      return /^[\w.-]*\/[^\s"',;]*:(\s|$)/.test(text) ? 'yaml' : (detectFormatFromLines(lines) ?? 'yaml');
  }
}
