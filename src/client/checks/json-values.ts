/** Writes values as JSON, and keeps or reports what `JSON.parse` and `JSON.stringify` would lose. */
import { type Bytes, keyDisplayName } from '../arguments.ts';
import { describeType, typeTag, warnOnce } from './warnings.ts';

const warningCode = 'TSETCD_JSON_DATA_LOSS';
const conversions: Readonly<Record<string, string>> = {
  Map: 'Object.fromEntries(map)',
  Set: '[...set]',
  Promise: 'await promise',
};

/**
 * @param what  the calling function, for a warning
 * @throws TypeError
 */
export function formatJson(key: Bytes, value: unknown, what: string): string {
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined) throw new TypeError(`JSON cannot hold the value of ${keyDisplayName(key)}: ${typeof value}`);
  // A replacer is several times slower, so use one only if something may be lost.
  if (text.includes('{}')) warnOfEmptiedObjects(key, value, what);
  return text;
}

/** Warns if the value contains a Map, a Set, a promise or another built-in object that JSON writes as `{}`. */
export function warnOfEmptiedObjects(key: Bytes, value: unknown, what: string): void {
  JSON.stringify(value, (_, part: unknown) => {
    if (typeof part !== 'object' || part === null || Array.isArray(part)) return part;
    const tag = typeTag(part);
    if (tag !== 'Object' && JSON.stringify(part) === '{}') {
      const remedy = conversions[tag] ?? 'a plain object or an array';
      warnOnce(
        warningCode,
        `${what} stores ${describeType(part)} as {} in ${keyDisplayName(key)}; write ${remedy}`,
        `${what} ${tag}`,
      );
    }
    return part;
  });
}

interface NumberToken {
  readonly digits: string;
  /** What `JSON.stringify` writes for the parsed number: `null` if it is too large. */
  readonly rounded: string;
  readonly offset: number;
}

/**
 * Gives the numbers of `updated` the digits that they had in `original`, if they have the same path and value. Warns if
 * a number that JavaScript rounds may have moved, since nothing shows where it came from.
 */
export function restoreDigits(key: Bytes, original: string, updated: string): string {
  if (!changesDigits(original)) return updated;
  const [before, after] = [findNumbers(original), findNumbers(updated)];
  const spellings = new Map<string, Set<string>>();
  for (const token of before.values()) if (isRounded(token)) spellings.set(token.rounded, new Set());
  for (const { rounded, digits } of before.values()) spellings.get(rounded)?.add(digits);
  const sameAt = (tokens: typeof before, path: string, { rounded }: NumberToken): boolean =>
    tokens.get(path)?.rounded === rounded;
  // If one of several numbers that round to the same value is gone, the others may have taken its place.
  const displaced = new Set(
    [...before].filter(([path, old]) => !sameAt(after, path, old)).map(([, old]) => old.rounded),
  );
  let isUncertain = spellings.has('null');
  let [text, end] = ['', 0];
  for (const [path, token] of after) {
    const candidates = spellings.get(token.rounded)?.size ?? 0;
    const isKept = sameAt(before, path, token) && !(candidates > 1 && displaced.has(token.rounded));
    isUncertain ||= candidates > (isKept ? 1 : 0);
    if (!isKept) continue;
    text += updated.slice(end, token.offset) + before.get(path)?.digits;
    end = token.offset + token.digits.length;
  }
  if (isUncertain)
    warnOnce(
      warningCode,
      `updateJson may change a number in ${keyDisplayName(key)} that JavaScript cannot hold exactly; store it as a string, or edit the text with update`,
      'updateJson number',
    );
  return text + updated.slice(end);
}

/** Whether JavaScript writes a number of this JSON text differently. This is much faster than `findNumbers`. */
function changesDigits(text: string): boolean {
  const tokens = text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g) ?? [];
  return tokens.some((token) => !token.startsWith('"') && token !== String(Number(token)));
}

const significantDigits = (digits: string): string =>
  /[1-9](?:\d*[1-9])?/.exec(digits.replace('.', '').replace(/e.*/i, ''))?.[0] ?? '';
const isRounded = ({ digits, rounded }: NumberToken): boolean =>
  digits !== rounded && significantDigits(digits) !== significantDigits(rounded);

/** The numbers of a valid JSON text by their paths, in order. */
function findNumbers(text: string): Map<string, NumberToken> {
  const numbers = new Map<string, NumberToken>();
  const path: (string | number)[] = [];
  let previous = '';
  for (const { 0: token, index: offset } of text.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|[[\]{}:,]|-?\d[\d.eE+-]*/g)) {
    const step = path.at(-1);
    if (token === '[') path.push(0);
    else if (token === '{') path.push('');
    else if (token === ']' || token === '}') path.pop();
    else if (token === ':') path[path.length - 1] = JSON.parse(previous) as string;
    else if (token === ',') path[path.length - 1] = typeof step === 'number' ? step + 1 : '';
    else if (!token.startsWith('"'))
      numbers.set(JSON.stringify(path), { digits: token, rounded: JSON.stringify(Number(token)), offset });
    previous = token;
  }
  return numbers;
}
