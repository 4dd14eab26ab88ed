/** Hints for a person whose `get`, `del` or `watch` probably does not name the keys that are meant. */
import type { Invocation } from '../cli/invocation.ts';
import { keysStartingWith } from '../cli/key-choices.ts';
import { stderr } from '../process/output.ts';

/** A word as it must be typed in a shell. */
const typed = (word: string): string => (/^[\w./:@=+,-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`);

/** What to type instead of a key that matched nothing; undefined without a good guess. */
async function guess(inv: Invocation, key: string): Promise<string | undefined> {
  const isPrefix = inv.flags.bool('prefix');
  const command = (prefix: string): string => `\`${inv.path.spec.name} ${typed(prefix)} --prefix\``;
  const exists = async (prefix: string): Promise<boolean> => (await keysStartingWith(inv, prefix)).length > 0;
  const star = key.indexOf('*');
  if (star >= 0)
    return /^\*+$/.test(key.slice(star))
      ? `* is not a wildcard here: ${command(key.slice(0, star))} means all keys with that prefix`
      : `* is not a wildcard here: \`find --name=${typed(key)}\` matches patterns`;
  if (!isPrefix && (await exists(key))) return `no key has exactly this name, but some begin with it: ${command(key)}`;
  const other = key.startsWith('/') ? key.slice(1) : `/${key}`;
  if (key === '' || other === '' || !(await exists(other))) return undefined;
  return `a leading slash is part of the name: there are keys that begin with ${typed(other)}`;
}

/** Prints a hint after a command that matched no key, if there is a likely reason. */
export async function hintAtNoMatch(inv: Invocation): Promise<void> {
  const [key, rangeEnd] = inv.args;
  if (key === undefined || inv.flags.bool('from-key')) return;
  const hint =
    rangeEnd === undefined
      ? await guess(inv, key)
      : `two arguments are the range from ${typed(key)} up to ${typed(rangeEnd)}; put a key with spaces in quotes`;
  if (hint !== undefined) stderr(`hint: ${hint}\n`);
}
