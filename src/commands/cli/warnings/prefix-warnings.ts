/** Prints the warnings about a prefix that lacks its final slash. */
import { KV } from '../../../api/gen/methods.ts';
import { prefixEnd } from '../../../base/bytes.ts';
import type { CommandInvocation } from '../invocation.ts';
import { writeStderr } from '../../process/output.ts';
import { appendSlash, createNeighbourDetector, createSlashDetector, endsInWord } from '../../../bulk/prefix-checks.ts';

/** How many keys `probeForNeighbour` reads on each side of `PREFIX/`. */
const probedKeysMax = 1000;

const warn = (warning: string): void => writeStderr(`Warning: ${warning}\n`);

/** Returns a function to call with the keys of a prefix, which warns of the first neighbour. */
export function createNeighbourCheck(inv: CommandInvocation, prefix: Uint8Array): (key: Uint8Array) => void {
  inv.readEnvironment();
  const { namespace } = inv;
  if (prefix.length > 0 || !endsInWord(namespace)) return createNeighbourDetector(prefix, warn);
  // With an empty prefix, it is `--namespace` that may lack the slash.
  const check = createNeighbourDetector(namespace, warn);
  return (key) => check(Buffer.concat([namespace, key]));
}

/** Warns of a neighbour at a revision, for a command that does not read its keys. Its user may be unable to read. */
export async function probeForNeighbour(inv: CommandInvocation, prefix: Uint8Array, revision: number): Promise<void> {
  if (!endsInWord(prefix)) return;
  const check = createNeighbourCheck(inv, prefix);
  const sides = [
    { key: prefix, rangeEnd: appendSlash(prefix) },
    { key: prefixEnd(appendSlash(prefix)), rangeEnd: prefixEnd(prefix) },
  ];
  const reads = sides.map((side) => inv.call(KV.range, { ...side, revision, keysOnly: true, limit: probedKeysMax }));
  for (const read of await Promise.allSettled(reads))
    if (read.status === 'fulfilled') for (const { key } of read.value.kvs) check(key);
}

/** Returns a function to call with the keys whose prefix is replaced. */
export const createSlashCheck = (prefixes: Record<'from' | 'to', Uint8Array>): ((key: Uint8Array) => void) =>
  createSlashDetector(prefixes, warn);
