/**
 * Decides the format of a file of keys, once: by the extension of its name, or else by its first
 * line. A file that is invalid in its format is never tried in another one, in which the same text
 * could mean something else.
 */
import { basename } from 'node:path';
import { hasTitles } from './csv-file.ts';
import { isEnvironmentLine } from './env-file.ts';
import type { Line } from './input-text.ts';

/** `yaml` includes JSON, of which YAML is a superset. */
export type FileFormat = 'json' | 'yaml' | 'csv' | 'env';

const byName: readonly (readonly [RegExp, FileFormat])[] = [
  [/\.(json[cl5]?|ndjson)$/i, 'json'],
  [/\.ya?ml$/i, 'yaml'],
  [/\.[ct]sv$/i, 'csv'],
  [/\.env$|^\.env\./i, 'env'],
];

/** Brackets, then a name without double quotes: YAML's flow style, as in `[{key: a, value: b}]`. */
const flowStyle = /^[\s[{]*[\p{L}\p{N}_/.'-][^\n"]*:/u;

/** @param lines  the first lines that are neither empty nor comments; at least one */
export function detectFormat(name: string, lines: readonly Line[]): FileFormat {
  const named = byName.find(([pattern]) => pattern.test(basename(name)));
  if (named !== undefined) return named[1];
  const [first] = lines;
  const text = first?.text.trimStart() ?? '';
  if (/^\[[^\]{"]+\]\s*$/.test(text) && isEnvironmentLine(lines[1]?.text ?? '')) return 'env';
  if (/^\/\*(\s|\*|$)/.test(text)) return 'json';
  if (/^[[{]/.test(text)) {
    const start = lines.map((line) => line.text.slice(0, 1000).replace(/(^|\s)(\/\/|\/\*|#).*/, '')).join('\n');
    return flowStyle.test(start) ? 'yaml' : 'json';
  }
  if (first !== undefined && hasTitles(first)) return 'csv';
  return isEnvironmentLine(text) ? 'env' : 'yaml';
}
