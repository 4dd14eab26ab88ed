/** The functions for templates: Go's own, kubectl's, and confd's for strings. */
import { posix } from 'node:path';
import { stringifyDecodedJson, type JsonTree } from '../decode/json-text.ts';
import { argumentToBytes, bytesToArgument } from '../base/text/quote.ts';
import { type FieldValue, OmittedField, orDefault, orStoredText, readField } from './decoded-fields.ts';
import { compareJsonTrees, formatJsonTree } from './output-template.ts';
import { sprintf } from './printf.ts';
import {
  describeValue,
  formatTemplateValue,
  isTemplateTruthy,
  templateError,
  type TemplateValue,
} from './template-value.ts';

export function indexValue(parent: FieldValue, at: TemplateValue): FieldValue {
  const v = orDefault(parent);
  if (v instanceof Map || (parent instanceof OmittedField && parent.message !== undefined))
    return readField(parent, String(at));
  const found = Array.isArray(v) && typeof at === 'number' && at >= 0 ? (v as readonly JsonTree[])[at] : undefined;
  if (found === undefined)
    throw templateError(`the index function found no item at position ${formatTemplateValue(at)}`);
  return found;
}

function lengthOf(v: TemplateValue): number {
  if (typeof v === 'string') return argumentToBytes(v).length;
  if (v instanceof Map) return v.size;
  if (Array.isArray(v)) return v.length;
  throw templateError(`len takes a string, a list or an object, not ${describeValue(v)}`);
}

/** Go orders strings by their bytes, and JavaScript by UTF-16 code units. */
export const compareStrings = (a: string, b: string): number => Buffer.compare(argumentToBytes(a), argumentToBytes(b));

/** Also accepts the URL alphabet, whitespace, surrounding quotes and missing padding, which leave no doubt about the bytes. */
function decodeBase64(value: TemplateValue): string {
  const digits = formatTemplateValue(value)
    .replace(/\s/g, '')
    .replace(/^(["'])(.*)\1$/, '$2')
    .replace(/=+$/, '');
  if (/[^\w+/-]/.test(digits) || digits.length % 4 === 1)
    throw templateError('the argument of base64decode is not valid base64');
  return bytesToArgument(Buffer.from(digits, 'base64'));
}

const comparisonFunction =
  (operator: string) =>
  ([a = null, b = null]: readonly TemplateValue[]): TemplateValue =>
    typeof a === 'string' && typeof b === 'string'
      ? compareJsonTrees(compareStrings(a, b), operator, 0)
      : compareJsonTrees(a, operator, b);

function requireString(name: string, given: TemplateValue): string {
  const v = orStoredText(given);
  if (typeof v !== 'string') throw templateError(`an argument of ${name} is missing, or is not a string`);
  return v;
}

/** As Go's `strings.Replace`: a negative count replaces all occurrences. */
function replaceText([text, old, replacement, count = -1]: readonly TemplateValue[]): string {
  if (typeof count !== 'number' || !Number.isInteger(count))
    throw templateError('the count of replace must be an integer');
  const next = requireString('replace', replacement);
  let left = count < 0 ? Infinity : count;
  return requireString('replace', text).replaceAll(requireString('replace', old) || /(?:)/gu, (found) =>
    left-- > 0 ? next : found,
  );
}

export type TemplateFunctions = Readonly<Record<string, (args: readonly TemplateValue[]) => TemplateValue>>;

/** The least and most arguments of each function, including those of `render`. The print functions take any number. */
export const argumentCounts: Readonly<Record<string, readonly [number, number]>> = Object.fromEntries(
  (
    [
      ['not len json base64decode base', 1, 1],
      ['getv getenv', 1, 2],
      ['getlist', 1, 1],
      ['and or index printf exists', 1, Infinity],
      ['ne lt le gt ge split join', 2, 2],
      ['eq', 2, Infinity],
      ['replace', 3, 4],
    ] as const
  ).flatMap(([names, min, max]) => names.split(' ').map((name) => [name, [min, max]])),
);

export const templateFunctions: TemplateFunctions = {
  not: ([v]) => !isTemplateTruthy(v),
  eq: ([a = null, ...others]) => others.some((b = null) => compareJsonTrees(a, '==', b)),
  ne: comparisonFunction('!='),
  lt: comparisonFunction('<'),
  le: comparisonFunction('<='),
  gt: comparisonFunction('>'),
  ge: comparisonFunction('>='),
  len: ([v]) => lengthOf(v),
  // As in Go, there is a space between two values if neither is a string.
  print: (args) =>
    args
      .map(
        (v, i) =>
          (i > 0 && typeof v !== 'string' && typeof args[i - 1] !== 'string' ? ' ' : '') + formatTemplateValue(v),
      )
      .join(''),
  println: (args) => `${args.map(formatTemplateValue).join(' ')}\n`,
  printf: ([format, ...values]) =>
    sprintf(
      values.length === 0 && typeof format === 'number' ? String(format) : requireString('printf', format),
      values,
    ),
  json: ([v]) => stringifyDecodedJson(v),
  base64decode: ([v]) => decodeBase64(v),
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
    // An empty list is stored as an empty value.
    if (items === '') return '';
    if (!Array.isArray(items)) throw templateError('the first argument of join must be a list');
    return items.map((item: JsonTree) => formatJsonTree(orStoredText(item))).join(requireString('join', separator));
  },
  replace: replaceText,
};
