/** Writes values as JSON, and keeps or refuses what `JSON.parse` and `JSON.stringify` would lose. */
import { type Bytes, keyDisplayName } from '../arguments.ts';
import { describeType, typeTag } from './type-names.ts';

const conversions: Readonly<Record<string, string>> = {
  Map: 'Object.fromEntries(map)',
  Set: '[...set]',
  Promise: 'await promise',
};

/**
 * @param what  the calling function, for an error
 * @throws TypeError
 */
export function formatJson(key: Bytes, value: unknown, what: string): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new TypeError(`JSON cannot hold the value of ${keyDisplayName(key)}: ${typeof value}`);
  // A replacer is several times slower, so use one only if something may be lost.
  if (text.includes('{}') || (text.includes('null') && hasNonFiniteNumber(value))) checkJsonValue(key, value, what);
  return text;
}

function hasNonFiniteNumber(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return typeof value === 'number' && !Number.isFinite(value);
  if (value instanceof Date) return Number.isNaN(value.getTime());
  return !('toJSON' in value) && (Array.isArray(value) ? value : Object.values(value)).some(hasNonFiniteNumber);
}

/**
 * @throws TypeError if the value contains a Map, a Set, a promise or another built-in object that JSON writes as `{}`, or
 * a number or date that it writes as `null`
 */
export function checkJsonValue(key: Bytes, value: unknown, what: string): void {
  const refuse = (part: string, remedy: string): never => {
    throw new TypeError(`${what} cannot store ${part} as JSON in ${keyDisplayName(key)}; write ${remedy}`);
  };
  JSON.stringify(value, function (this: Record<string, unknown>, name, part: unknown) {
    if (part === null && this[name] instanceof Date) refuse('an invalid Date', 'null or a string');
    if (typeof part === 'number' && !Number.isFinite(part)) refuse(String(part), 'null or a string');
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part;
    const tag = typeTag(part);
    if (tag !== 'Object' && JSON.stringify(part) === '{}')
      refuse(describeType(part), conversions[tag] ?? 'a plain object or an array');
    return part;
  });
}

/** TypeScript's library does not declare access to JSON's source text yet. */
const json = JSON as unknown as {
  parse(text: string, reviver: (name: string, part: unknown, context: { source: string }) => unknown): unknown;
  rawJSON(text: string): unknown;
  isRawJSON(value: unknown): value is { readonly rawJSON: string };
};

/** JavaScript writes all other numbers, the short integers, as it read them. */
const mayChangeDigits = /\d[.eE]|\d{16}|-0/;
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/**
 * Writes the result of an `updateJson` callback. A number with the same path and value as in `original` keeps its
 * digits, unless the callback chose them with `JSON.rawJSON`.
 * @throws TypeError if a rounded number may have moved, since nothing shows which digits it had
 */
export function formatUpdatedJson(key: Bytes, original: string, value: unknown): string {
  const text = formatJson(key, value, 'updateJson');
  if (!mayChangeDigits.test(original)) return text;
  const numbers = [...new Set(original.match(stringOrNumber))].filter((token) => !token.startsWith('"'));
  if (!numbers.some(isRespelled)) return text;
  const spellings = Map.groupBy(numbers, Number);
  const root = json.parse(original, (_, part, { source }) =>
    typeof part === 'number' && isRespelled(source) ? json.rawJSON(source) : part,
  );
  /** For each object or array that is being written, the one at the same path in `original`. */
  const originals = new Map<unknown, Record<string, unknown> | undefined>();
  return JSON.stringify(value, function (this: unknown, name, part: unknown) {
    const old = originals.size === 0 ? root : originals.get(this)?.[name];
    if (typeof part === 'object' && part !== null)
      originals.set(part, Array.isArray(old) === Array.isArray(part) ? (old as Record<string, unknown>) : undefined);
    if (typeof part !== 'number') return part;
    const isKept = json.isRawJSON(old) && Number(old.rawJSON) === part;
    const same = spellings.get(part);
    if (same !== undefined && (!isKept || same.length > 1) && same.some(isRounded))
      throw new TypeError(
        `updateJson could change a number in ${keyDisplayName(key)} that JavaScript cannot hold exactly; store it as a string, or edit the text with update`,
      );
    return isKept ? old : part;
  });
}

const isRespelled = (digits: string): boolean => String(Number(digits)) !== digits;

const significantDigits = (digits: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(digits.replace('.', '').replace(/e.*/i, ''))?.[0] ?? '';

const isRounded = (digits: string): boolean =>
  isRespelled(digits) && significantDigits(digits) !== significantDigits(String(Number(digits)));
