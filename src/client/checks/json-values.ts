/** Writes values as JSON, and keeps or refuses what `JSON.parse` and `JSON.stringify` would lose. */
import { type Bytes, keyDisplayName } from '../arguments.ts';
import { copyDigits, hasSameValue, pairNumbers, tokenText } from './json-number-pairs.ts';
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

const { isRawJSON } = JSON as JSON & { isRawJSON: (value: unknown) => value is { readonly rawJSON: string } };

/**
 * Writes the result of an `updateJson` callback. A number with the same path and value as in `original` keeps its
 * digits, unless the callback chose them with `JSON.rawJSON`.
 * @throws TypeError
 */
export function formatUpdatedJson(key: Bytes, original: string, value: unknown): string {
  const text = formatJson(key, value, 'updateJson');
  if (!mayChangeDigits.test(original)) return text;
  if (!mayHaveRawJson(value)) return restoreDigits(key, original, text);
  // Hide the raw values in strings meanwhile.
  let marker = 'raw:';
  for (let i = 0; text.includes(marker); i++) marker = `raw${i}:`;
  const raw: string[] = [];
  const hidden = JSON.stringify(value, (_, part: unknown) =>
    isRawJSON(part) ? `${marker}${raw.push(part.rawJSON) - 1}` : part,
  );
  return restoreDigits(key, original, hidden).replace(
    new RegExp(`"${marker}(\\d+)"`, 'g'),
    (_, i: string) => raw[Number(i)] ?? '',
  );
}

/** Much faster than a replacer. */
function mayHaveRawJson(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return typeof value === 'bigint';
  if ('toJSON' in value || 'rawJSON' in value) return true;
  return (Array.isArray(value) ? value : Object.values(value)).some(mayHaveRawJson);
}

/** JavaScript writes all other numbers, the short integers, as it read them. */
const mayChangeDigits = /\d[.eE]|\d{16}|-0/;
/** Any 16 digits with one decimal point have eight in a row. Written out, the pattern is several times faster. */
const eightDigits = /\d\d\d\d\d\d\d\d/;
/** A double holds 15 digits exactly, unless the exponent is extreme. */
const mayBeRounded = (text: string): boolean =>
  (eightDigits.test(text) && /[\d.]{16}/.test(text)) || /\d[eE][+-]?\d\d\d/.test(text);

function restoreDigits(key: Bytes, original: string, updated: string): string {
  if (mayBeRounded(original)) checkRoundedNumbers(key, original, updated);
  return copyDigits(Buffer.from(original), Buffer.from(updated));
}

/** @throws TypeError if a rounded number may have moved, since nothing shows which digits it had */
function checkRoundedNumbers(key: Bytes, original: string, updated: string): void {
  const numbers = listNumbers(original);
  const rounded = new Map(
    numbers.filter(isRounded).map((digits) => [Number(digits), { spellings: new Set<string>(), after: 0, kept: 0 }]),
  );
  if (rounded.size === 0) return;
  const count = (digits: string, where: 'before' | 'after' | 'kept'): void => {
    const uses = rounded.get(Number(digits));
    if (uses === undefined) return;
    if (where === 'before') uses.spellings.add(digits);
    else uses[where]++;
  };
  for (const digits of numbers) count(digits, 'before');
  for (const digits of listNumbers(updated)) count(digits, 'after');
  pairNumbers(Buffer.from(original), Buffer.from(updated), (before, after) => {
    if (hasSameValue(before, after)) count(tokenText(after), 'kept');
  });
  if ([...rounded.values()].some(({ spellings, after, kept }) => after > (spellings.size > 1 ? 0 : kept)))
    throw new TypeError(
      `updateJson could change a number in ${keyDisplayName(key)} that JavaScript cannot hold exactly; store it as a string, or edit the text with update`,
    );
}

const listNumbers = (text: string): string[] =>
  text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g)?.filter((token) => !token.startsWith('"')) ?? [];

const significantDigits = (digits: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(digits.replace('.', '').replace(/e.*/i, ''))?.[0] ?? '';

function isRounded(digits: string): boolean {
  if (!mayBeRounded(digits)) return false;
  const written = String(Number(digits));
  return digits !== written && significantDigits(digits) !== significantDigits(written);
}
