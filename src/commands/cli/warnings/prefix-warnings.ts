/** Warnings about a prefix that lacks its final slash: `web` also matches the neighbour `web-admin/password`. */
import { KV } from '../../../api/gen/methods.ts';
import { prefixEnd } from '../../../base/bytes.ts';
import { bytesToArgument, quote } from '../../../base/text/quote.ts';
import type { CommandInvocation } from '../invocation.ts';
import { writeStderr } from '../../process/output.ts';

const slash = 0x2f;
/** How many keys `probeForNeighbour` reads on each side of `PREFIX/`. */
const probedKeysMax = 1000;

const endsInWord = (prefix: Uint8Array): boolean => /[\p{L}\d]$/u.test(bytesToArgument(prefix));
const append = (prefix: Uint8Array, byte: number): Uint8Array => Buffer.concat([prefix, Uint8Array.of(byte)]);

/** Returns a warning if a key that has the prefix is a neighbour. */
export function describeNeighbour(prefix: Uint8Array, key: Uint8Array): string | undefined {
  if (prefix.at(-1) === slash || key.indexOf(slash, prefix.length) <= prefix.length || !endsInWord(prefix))
    return undefined;
  return `the prefix also matches ${quote(key)}; to exclude such keys, use ${quote(append(prefix, slash))}`;
}

/** Returns a function to call with the keys of a prefix, which warns of the first neighbour. */
export function createNeighbourCheck(inv: CommandInvocation, prefix: Uint8Array): (key: Uint8Array) => void {
  inv.readEnvironment();
  // With an empty prefix, it is `--namespace` that may lack the slash.
  const checked = prefix.length === 0 ? inv.namespace : prefix;
  let isDone = !endsInWord(checked);
  return (key) => {
    if (isDone) return;
    const warning = describeNeighbour(checked, checked === prefix ? key : Buffer.concat([checked, key]));
    if (warning === undefined) return;
    isDone = true;
    writeStderr(`Warning: ${warning}\n`);
  };
}

/** Warns of a neighbour at a revision, for a command that does not read its keys. Its user may be unable to read. */
export async function probeForNeighbour(inv: CommandInvocation, prefix: Uint8Array, revision: number): Promise<void> {
  if (!endsInWord(prefix)) return;
  const check = createNeighbourCheck(inv, prefix);
  const sides = [
    { key: prefix, rangeEnd: append(prefix, slash) },
    { key: append(prefix, slash + 1), rangeEnd: prefixEnd(prefix) },
  ];
  const reads = sides.map((side) => inv.call(KV.range, { ...side, revision, keysOnly: true, limit: probedKeysMax }));
  for (const read of await Promise.allSettled(reads))
    if (read.status === 'fulfilled') for (const { key } of read.value.kvs) check(key);
}

/**
 * Returns a function to call with the keys whose prefix is replaced. It warns once if only one prefix has a final
 * slash, so that two names are joined (`app/host` becomes `webhost`) or a slash is doubled (`web//host`).
 */
export function createSlashCheck({ from, to }: Record<'from' | 'to', Uint8Array>): (key: Uint8Array) => void {
  const joins = (from.length === 0 || from.at(-1) === slash) && endsInWord(to);
  const doubles = from.at(-1) !== slash && to.at(-1) === slash;
  let isDone = !joins && !doubles;
  return (key) => {
    if (isDone || (key[from.length] === slash) !== doubles) return;
    isDone = true;
    const renamed = Buffer.concat([to, key.subarray(from.length)]);
    const advice = joins ? `to keep the names apart, use ${quote(append(to, slash))}` : 'it has two slashes in a row';
    writeStderr(`Warning: ${quote(key)} becomes ${quote(renamed)}; ${advice}\n`);
  };
}
