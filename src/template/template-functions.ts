/** The functions for templates: Go's own, kubectl's, and confd's for strings. */
import { posix } from 'node:path';
import { stringifyDecodedJson, type JsonTree } from '../decode/json-text.ts';
import { quote } from '../base/text/quote.ts';
import { compareJsonTrees, formatJsonTree } from './output-template.ts';
import { OperationError } from '../base/operation-error.ts';

/** The error for a value that a function cannot use. */
export function templateError(text: string): OperationError {
  return new OperationError('failed', `--template: ${text}`);
}

/** A value in a template: JSON, or `undefined` for a missing field. */
export type TemplateValue = JsonTree | undefined;

/** As in Go: missing, zero and empty values are false. */
export function isTemplateTruthy(v: TemplateValue): boolean {
  if (v instanceof Map) return v.size > 0;
  return Array.isArray(v) ? v.length > 0 : Boolean(v);
}

export function formatTemplateValue(v: TemplateValue): string {
  return v === undefined || v === null ? '<no value>' : formatJsonTree(v);
}

function indexValue(v: TemplateValue, at: TemplateValue): TemplateValue {
  if (v instanceof Map) return (v as ReadonlyMap<string, JsonTree>).get(String(at));
  const found = Array.isArray(v) && typeof at === 'number' && at >= 0 ? (v as readonly JsonTree[])[at] : undefined;
  if (found === undefined)
    throw templateError(`the index function found no item at position ${formatTemplateValue(at)}`);
  return found;
}

function lengthOf(v: TemplateValue): number {
  if (typeof v === 'string') return Buffer.byteLength(v);
  if (v instanceof Map) return v.size;
  if (Array.isArray(v)) return v.length;
  throw templateError(`${formatTemplateValue(v)} has no length`);
}

/** Largest width in `printf`. */
const widthMax = 1000;

function sprintf(format: string, values: readonly TemplateValue[]): string {
  let next = 0;
  return format.replace(
    /%([-0+]*)(\d*)(?:\.(\d+))?([^])/g,
    (_all, flags: string, width: string, digits: string | undefined, verb: string) => {
      if (verb === '%') return '%';
      const v = values[next++];
      const precision = Math.min(100, Number(digits ?? 6));
      const number = typeof v === 'bigint' ? v : Number(v ?? 0);
      const text = ((): string => {
        switch (verb) {
          case 'v':
          case 's':
          case 't':
          case 'd':
            return (
              (flags.includes('+') && typeof v !== 'string' && number > 0 ? '+' : '') +
              formatTemplateValue(v).slice(0, Number(digits ?? Infinity))
            );
          case 'q':
            return quote(formatTemplateValue(v));
          case 'x':
            return typeof v === 'string' ? Buffer.from(v).toString('hex') : number.toString(16);
          case 'f':
            return Number(number).toFixed(precision);
          default:
            throw templateError(`printf does not support %${verb}`);
        }
      })();
      const size = Math.min(widthMax, Number(width));
      if (flags.includes('-')) return text.padEnd(size);
      return text.padStart(size, flags.includes('0') && verb !== 's' ? '0' : ' ');
    },
  );
}

const comparisonFunction =
  (operator: string) =>
  ([a = null, b = null]: readonly TemplateValue[]): TemplateValue =>
    compareJsonTrees(a, operator, b);

function requireString(name: string, v: TemplateValue): string {
  if (typeof v !== 'string') throw templateError(`an argument of ${name} is missing, or is not a string`);
  return v;
}

/** As Go's `strings.Replace`: a negative count replaces all occurrences. */
function replaceText([text, old, replacement, count = -1]: readonly TemplateValue[]): string {
  if (typeof count !== 'number') throw templateError('the count of replace must be a number');
  const next = requireString('replace', replacement);
  let left = count < 0 ? Infinity : count;
  return requireString('replace', text).replaceAll(requireString('replace', old), (found) =>
    left-- > 0 ? next : found,
  );
}

export type TemplateFunctions = Readonly<Record<string, (args: readonly TemplateValue[]) => TemplateValue>>;

export const templateFunctions: TemplateFunctions = {
  and: (args) =>
    args[args.findIndex((v) => !isTemplateTruthy(v))] ?? (args.every(isTemplateTruthy) ? args.at(-1) : undefined),
  or: (args) => args.find(isTemplateTruthy) ?? args.at(-1),
  not: ([v]) => !isTemplateTruthy(v),
  eq: ([a = null, ...others]) => others.some((b = null) => compareJsonTrees(a, '==', b)),
  ne: comparisonFunction('!='),
  lt: comparisonFunction('<'),
  le: comparisonFunction('<='),
  gt: comparisonFunction('>'),
  ge: comparisonFunction('>='),
  len: ([v]) => lengthOf(v),
  index: ([v, ...at]) => at.reduce(indexValue, v),
  // As in Go, there is a space between two values if neither is a string.
  print: (args) =>
    args
      .map(
        (v, i) =>
          (i > 0 && typeof v !== 'string' && typeof args[i - 1] !== 'string' ? ' ' : '') + formatTemplateValue(v),
      )
      .join(''),
  println: (args) => `${args.map(formatTemplateValue).join(' ')}\n`,
  printf: ([format, ...values]) => sprintf(formatTemplateValue(format), values),
  json: ([v]) => stringifyDecodedJson(v),
  base64decode: ([v]) => Buffer.from(formatTemplateValue(v), 'base64').toString('utf8'),
  exists: ([v, ...path]) => {
    let at = v;
    for (const name of path)
      at = at instanceof Map ? (at as ReadonlyMap<string, JsonTree>).get(formatTemplateValue(name)) : undefined;
    return at !== undefined;
  },
  base: ([path]) => posix.basename(requireString('base', path)) || (path === '' ? '.' : '/'),
  split: ([text, separator]) =>
    separator === ''
      ? [...requireString('split', text)]
      : requireString('split', text).split(requireString('split', separator)),
  join: ([items, separator]) => {
    if (!Array.isArray(items)) throw templateError('the first argument of join must be a list');
    return items.map(formatJsonTree).join(requireString('join', separator));
  },
  replace: replaceText,
};
