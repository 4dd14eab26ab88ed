/** Hints for a user whose `get`, `del` or `watch` probably does not match the intended keys. */
import type { CommandInvocation } from '../cli/invocation.ts';
import { writeStderr } from '../process/output.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { KV } from '../../api/gen/methods.ts';
import { prefixEnd } from '../../base/bytes.ts';
import { argumentToBytes } from '../../base/text/quote.ts';

/** How long a hint may delay the command's exit, ms. */
const lookupMs = 1000;

function hasKeys(inv: CommandInvocation, key: Uint8Array): Promise<boolean> {
  const request = { key, rangeEnd: prefixEnd(key), keysOnly: true, limit: 1, serializable: true };
  return inv.call(KV.range, request, { timeoutMs: lookupMs }).then(
    ({ kvs }) => kvs.length > 0,
    () => false,
  );
}

/** Suggests what to type instead of a key that matched nothing; undefined without a good guess. */
async function guessIntendedKey(inv: CommandInvocation<{ prefix: 'bool' }>, key: string): Promise<string | undefined> {
  const isPrefix = inv.flags.bool('prefix');
  const command = (prefix: string): string => `\`${inv.path.spec.name} ${quoteShellWord(prefix)} --prefix\``;
  const exists = (prefix: string): Promise<boolean> => hasKeys(inv, argumentToBytes(prefix));
  const star = key.indexOf('*');
  if (star >= 0)
    return /^\*+$/.test(key.slice(star))
      ? `* is not a wildcard here: ${command(key.slice(0, star))} means all keys with that prefix`
      : `* is not a wildcard here: \`find --name=${quoteShellWord(key)}\` matches patterns`;
  if (!isPrefix && (await exists(key))) return `no key has exactly this name, but some begin with it: ${command(key)}`;
  const other = key.startsWith('/') ? key.slice(1) : `/${key}`;
  if (key === '' || other === '' || !(await exists(other))) return undefined;
  return `a leading slash is part of the name: there are keys that begin with ${quoteShellWord(other)}`;
}

/** Prints a hint after a command that matched no key, if there is a likely reason. */
export async function printNoMatchHint(inv: CommandInvocation<{ prefix: 'bool'; 'from-key': 'bool' }>): Promise<void> {
  const [key, rangeEnd] = inv.args;
  if (key === undefined || inv.flags.bool('from-key')) return;
  const hint =
    rangeEnd === undefined
      ? await guessIntendedKey(inv, key)
      : `the two arguments were read as the key range from ${quoteShellWord(key)} up to ${quoteShellWord(rangeEnd)}; if you meant one key that contains a space, quote it`;
  if (hint !== undefined) writeStderr(`hint: ${hint}\n`);
}
