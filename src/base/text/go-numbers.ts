/**
 * Parses and prints numbers, booleans and durations like the flags of etcd's tools. Scripts may
 * depend on the error texts.
 */
import { parseDurationOrError } from '../duration.ts';
import { parseGoBool, parseGoInt, parseGoUint, clampToSafeInteger } from './strconv.ts';

const int64Min = -(2n ** 63n);
const int64Max = 2n ** 63n - 1n;
const uint64Max = 2n ** 64n - 1n;

/** An invalid number. */
export class NumberParseError extends Error {}

/** Returns the result of `parse`. If a number is invalid, throws the error that `refused` creates from the reason. */
export function mapNumberParseError<T>(parse: () => T, refused: (why: string) => Error): T {
  try {
    return parse();
  } catch (error) {
    throw error instanceof NumberParseError ? refused(error.message) : error;
  }
}

function fail(fn: string, text: string, why: 'invalid syntax' | 'value out of range'): never {
  throw new NumberParseError(`strconv.${fn}: parsing ${JSON.stringify(text)}: ${why}`);
}

/** @throws NumberParseError */
export function parseInt64(text: string, base = 0): bigint {
  const value = parseGoInt(text, base) ?? fail('ParseInt', text, 'invalid syntax');
  return value < int64Min || value > int64Max ? fail('ParseInt', text, 'value out of range') : value;
}

/** @throws NumberParseError */
export function parseUint64(text: string, base = 0): bigint {
  const value = parseGoUint(text, base) ?? fail('ParseUint', text, 'invalid syntax');
  return value > uint64Max ? fail('ParseUint', text, 'value out of range') : value;
}

/** @throws NumberParseError */
export function parseBool(text: string): boolean {
  return parseGoBool(text) ?? fail('ParseBool', text, 'invalid syntax');
}

/** Converts a counter to a JavaScript number, clamped to the safe integer range as in the protobuf decoder. */
export const counter = (value: bigint): number => clampToSafeInteger(Number(value));

/**
 * Parses durations like `1h2m3.5s` to milliseconds.
 * @throws NumberParseError
 */
export function parseDuration(text: string): number {
  const ms = parseDurationOrError(text);
  if (typeof ms === 'string') throw new NumberParseError(ms);
  return ms;
}

/**
 * Parses a number of seconds, or a duration, which is rounded up to whole seconds.
 * @throws NumberParseError
 */
export function parseSeconds(text: string): bigint {
  return /^[\d.]+(ns|us|µs|ms|s|m|h)/.test(text) ? BigInt(Math.ceil(parseDuration(text) / 1000)) : parseInt64(text);
}
