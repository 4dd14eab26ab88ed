/**
 * Rejects unknown options. Without this check, plain JavaScript would silently ignore a misspelt
 * one.
 */
import { editDistance } from '../base/text/edit-distance.ts';
import type { CallOptions } from '../wire/channel.ts';
import { ignoredError, checkArgumentCount, refuseArgument } from './checks/ignored-arguments.ts';
import { describeType, typeTag } from './checks/type-names.ts';

/** The type that an option must have. `true`: anything but a promise or a Map. `any`: not checked here. */
type OptionKind = true | 'any' | 'number' | 'boolean' | 'function' | 'signal';
type KnownNames = Readonly<Record<string, OptionKind>>;
/** The option names of an interface. With `satisfies`, the compiler reports a missing one. */
export type OptionSchema<T> = Readonly<Record<keyof T & string, OptionKind>>;

export const callOptionSchema = {
  metadata: true,
  timeoutMs: 'number',
  signal: 'signal',
} as const satisfies OptionSchema<CallOptions>;
export const waitOptionSchema = { signal: 'signal' } as const;

/** Names that other libraries use for these options. */
const optionAliases: Readonly<Record<string, string>> = {
  hosts: 'endpoints',
  host: 'endpoints',
  endpoint: 'endpoints',
  user: 'username',
  auth: 'username and password',
  credentials: 'tls',
  ca: 'tls: { ca }',
  cert: 'tls: { cert }',
  key: 'tls: { key }',
  dialTimeout: 'connectTimeoutMs',
  timeout: 'timeoutMs',
  rev: 'revision',
  ttl: 'ttlSeconds',
};

/**
 * Checks the arguments of a function whose last parameter, at `index`, takes options.
 * @param form  an example of the right call, such as `client.get(key, { prefix })`
 * @param known  the function's options, unless the code that uses them validates them
 * @returns the options, or none in place of `false` or a callback's index
 * @throws TypeError
 */
export function checkOptions<T extends object>(
  options: T,
  args: ArrayLike<unknown>,
  index: number,
  form: string,
  known?: KnownNames,
): T {
  if (options?.constructor === Object || !isIgnoredAsOptions(options)) {
    checkArgumentCount(args, index + 1, form);
    if (known !== undefined) validateOptions(options, known, form);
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

const nameFunction = (what: string): string => /(\w+)\(/.exec(what)?.[1] ?? what;

/**
 * @param what  the function that has these options, such as `get`, or an example of its call
 * @throws TypeError that names the wrong option and the likely intended one, or the expected type
 */
export function validateOptions(options: object, known: KnownNames, what: string): void {
  // A number is accepted in place of options, since `keys.map(getText)` passes the index as the second argument.
  if (options === null || typeof options === 'string' || typeof options === 'function')
    throw new TypeError(
      `the options of ${nameFunction(what)} must be an object, not ${options === null ? 'null' : `a ${typeof options}`}`,
    );
  for (const name in options) {
    const value = (options as Record<string, unknown>)[name];
    if (value === undefined) continue;
    if (!Object.hasOwn(known, name))
      throw new TypeError(`${nameFunction(what)} has no option ${JSON.stringify(name)}${hint(name, known)}`);
    const kind = known[name];
    if (kind === true && typeof value === 'object' && ['Promise', 'Map'].includes(typeTag(value)))
      throw ignoredError(
        `the content of the option ${name}, ${describeType(value)}`,
        `{ ${name}: ${typeTag(value) === 'Map' ? 'Object.fromEntries(map)' : 'await promise'} }`,
      );
    if (kind !== true && kind !== 'any' && kind !== undefined && value !== null && !matchesKind(kind, value))
      throw new TypeError(`the ${name} must be ${kindDescriptions[kind]}, not ${typeof value}`);
  }
}

/** For functions that accept any options: refuses those that have no effect. @throws TypeError */
export function checkOptionNames(options: object, known: KnownNames, form: string): void {
  if (!['Object', 'Null'].includes(typeTag(options))) throw ignoredError(`the options, ${describeType(options)}`, form);
  const names = Object.entries(options ?? {}).filter(
    ([name, value]) => value !== undefined && !Object.hasOwn(known, name),
  );
  if (names.length > 0) throw ignoredError('an unknown option', form);
}

const kindDescriptions = {
  number: 'a number',
  boolean: 'true or false',
  function: 'a function',
  signal: 'an AbortSignal',
} as const;

function matchesKind(kind: Exclude<OptionKind, true | 'any'>, value: unknown): boolean {
  // `instanceof` would fail under test runners that have their own AbortSignal class.
  if (kind === 'signal') return typeof (value as Partial<AbortSignal>).addEventListener === 'function';
  return typeof value === kind && !Number.isNaN(value);
}

function hint(name: string, known: KnownNames): string {
  const names = Object.keys(known);
  const isKnown = (other: string): boolean => names.includes(/^\w+/.exec(other)?.[0] ?? '');
  const other = optionAliases[name];
  if (other !== undefined && isKnown(other)) return `: ${name} is called ${other} here`;
  if (name === 'timeout' && isKnown('requestTimeoutMs')) return ': timeout is called requestTimeoutMs here';
  if (/^timeout/.test(name) && isKnown('signal')) return ': use signal: AbortSignal.timeout(ms)';
  const near = (option: string): number => {
    const [a, b] = [name.toLowerCase(), option.toLowerCase()];
    return b.startsWith(a) || a.startsWith(b) ? 1 : editDistance(a, b);
  };
  const [nearest] = names.sort((a, b) => near(a) - near(b));
  if (nearest !== undefined && near(nearest) <= Math.max(2, name.length / 3)) return `: did you mean ${nearest}?`;
  return names.length === 0 ? '' : `; there are ${names.sort().join(', ')}`;
}
