/** Warnings about a prefix that lacks its final slash: `web` also matches the neighbour `web-admin/password`. */
import { bytesToArgument, quote } from '../base/text/quote.ts';

const slash = 0x2f;

export const endsInWord = (prefix: Uint8Array): boolean => /[\p{L}\d]$/u.test(bytesToArgument(prefix));
export const appendSlash = (prefix: Uint8Array): Uint8Array => Buffer.concat([prefix, Uint8Array.of(slash)]);

type Warn = (warning: string) => void;

/** Returns a function to call with the keys of a prefix, which warns of the first neighbour. */
export function createNeighbourDetector(prefix: Uint8Array, warn: Warn): (key: Uint8Array) => void {
  let isDone = !endsInWord(prefix);
  return (key) => {
    const warning = isDone ? undefined : describeNeighbour(prefix, key);
    if (warning === undefined) return;
    isDone = true;
    warn(warning);
  };
}

/** Returns a warning if a key that has the prefix is a neighbour. */
export function describeNeighbour(prefix: Uint8Array, key: Uint8Array): string | undefined {
  if (prefix.at(-1) === slash || key.indexOf(slash, prefix.length) <= prefix.length || !endsInWord(prefix))
    return undefined;
  return `the prefix also matches ${quote(key)}; to exclude such keys, use ${quote(appendSlash(prefix))}`;
}

/**
 * Returns a function to call with the keys whose prefix is replaced. It warns once if only one prefix has a final
 * slash, so that two names are joined (`app/host` becomes `webhost`) or a slash is doubled (`web//host`).
 */
export function createSlashDetector(
  { from, to }: Record<'from' | 'to', Uint8Array>,
  warn: Warn,
): (key: Uint8Array) => void {
  const joins = (from.length === 0 || from.at(-1) === slash) && endsInWord(to);
  const doubles = from.at(-1) !== slash && to.at(-1) === slash;
  let isDone = !joins && !doubles;
  return (key) => {
    if (isDone || (key[from.length] === slash) !== doubles) return;
    isDone = true;
    const renamed = Buffer.concat([to, key.subarray(from.length)]);
    const advice = joins ? `to keep the names apart, use ${quote(appendSlash(to))}` : 'it has two slashes in a row';
    warn(`${quote(key)} becomes ${quote(renamed)}; ${advice}`);
  };
}

/** Yields the items, after passing the key of each to all checks. */
export async function* checkKeys<T extends { readonly key: Uint8Array }>(
  items: AsyncIterable<T>,
  checks: readonly ((key: Uint8Array) => void)[],
): AsyncGenerator<T, undefined> {
  for await (const item of items) {
    for (const check of checks) check(item.key);
    yield item;
  }
}
