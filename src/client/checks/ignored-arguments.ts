/**
 * Refuses arguments that would have no effect, which plain JavaScript can pass. Public
 * functions pass their `arguments`, since a rest parameter would change their types.
 *
 * A `form` is an example of the right call, such as `client.put(key, value, { ttl, lease })`.
 */
import { describeType, typeTag } from './type-names.ts';

export const ignoredError = (what: string, form: string): TypeError =>
  new TypeError(`tsetcd cannot use ${what}; write ${form}`);

/** @throws TypeError if a function with `count` parameters got more arguments */
export function checkArgumentCount(args: ArrayLike<unknown>, count: number, form: string): void {
  for (let i = count; i < args.length; i++) {
    const value = args[i];
    // A function without parameters often serves as a listener, and then gets an event or the name of a signal.
    if (count === 0 && typeof value !== 'function' && (value as object | null)?.constructor !== Object) continue;
    if (value !== undefined && value !== null) return refuseArgument(args, i, form);
  }
}

/**
 * Checks the arguments of a function whose last parameter, at `index`, takes options.
 * @returns the options, or none in place of `false` or a callback's index
 * @throws TypeError
 */
export function usableOptions<T extends object>(options: T, args: ArrayLike<unknown>, index: number, form: string): T {
  if (options?.constructor === Object || !isIgnoredAsOptions(options)) {
    checkArgumentCount(args, index + 1, form);
    return options;
  }
  // `condition && { … }` is a common way to pass no options.
  if ([false, 0n].includes(options as never)) checkArgumentCount(args, index + 1, form);
  else refuseArgument(args, index, form);
  return {} as T;
}

/** Whether a value has no options, although `validateOptions` lets it pass. */
function isIgnoredAsOptions(value: unknown): boolean {
  if (typeof value !== 'object') return typeof value !== 'string' && typeof value !== 'function';
  for (const _ in value) return false;
  return value !== null && typeTag(value) !== 'Object';
}

function refuseArgument(args: ArrayLike<unknown>, index: number, form: string): void {
  if (isCollectionCallback(args) || isRunningIndex(args[index], form)) return;
  throw ignoredError(`argument ${index + 1}, ${describeType(args[index])}`, form);
}

/** Whether the arguments end with an element, its index and its collection, as in `keys.map(getText)`. */
function isCollectionCallback(args: ArrayLike<unknown>): boolean {
  const { length } = args;
  if (length < 3) return false;
  const [element, index, collection] = [args[length - 3], args[length - 2], args[length - 1]];
  if (Array.isArray(collection)) return typeof index === 'number' && Object.is(collection[index], element);
  return ['Map', 'Set'].includes(typeTag(collection)) && (collection as Set<unknown>).has(index);
}

/** By form, the number after the highest index so far. */
const nextIndexes = new Map<string, number>();

/** `Array.from(keys, getText)` passes only an index. Unlike a TTL or a timeout, it counts up from 0. */
function isRunningIndex(value: unknown, form: string): boolean {
  // `put(key, value, 0)` must not make a later TTL look like an index.
  if (form.startsWith('client.put')) return false;
  const next = nextIndexes.get(form) ?? 0;
  if (value === next) nextIndexes.set(form, next + 1);
  return Number.isInteger(value) && (value as number) >= 0 && (value as number) <= next;
}
