import { readdirSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { asBuffer, compareBytes, equalBytes, hasPrefix } from '../../base/bytes.ts';
import { type PairChange, unchangedSince } from '../../client/pair-change.ts';
import { LookUps } from '../../client/portions.ts';
import { guardFlags } from '../cli/confirm.ts';
import type { Invocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { prefixRange } from '../kv/keys.ts';
import { rangeParts } from '../kv/range-parts.ts';
import { badArgs, CommandError, ExitCode } from '../process/exit.ts';
import { ioText } from '../process/io-text.ts';
import { printable, toBytes } from '../text/quote.ts';
import { openEntries } from './entries.ts';
import { carryOut } from './pair-changes.ts';

/** Keys that are read at a time while the changes are planned; their values are in memory. */
const lookedUpAtOnce = 100;
/**
 * Maximum number of bytes of all pairs together, since they are in memory; `import` has no such
 * limit.
 */
const bytesMax = 256 * 1024 * 1024;
/** Deepest level of folders that is read. */
const depthMax = 32;
const endings = /\.(ya?ml|json|jsonl|ndjson|env)$/i;
/**
 * Files that may contain keys, but are read only when named explicitly: in a folder, they often
 * belong to something else.
 */
const otherEndings = /^\.env\.|\.(csv|tsv|properties)$/i;

interface Wanted {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** `FILE:LINE`. */
  readonly place: string;
}

/** The files for a given name: the file itself, or those in a folder, sorted by name. */
function filesOf(name: string, wanted = endings, depth = 0): string[] {
  if (name === '-') return [name];
  if (depth > depthMax) throw new CommandError(ExitCode.IO, `${name}: more than ${depthMax} folders deep`);
  try {
    if (!statSync(name).isDirectory()) return [name];
    const entries = readdirSync(name, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
    return entries.flatMap((entry) => {
      // Other hidden files belong to editors and version control.
      if (entry.name.startsWith('.') && !/^\.env(\.|$)/.test(entry.name)) return [];
      const path = join(name, entry.name);
      return statSync(path).isDirectory() ? filesOf(path, wanted, depth + 1) : wanted.test(entry.name) ? [path] : [];
    });
  } catch (error) {
    if (error instanceof CommandError) throw error;
    throw new CommandError(ExitCode.IO, ioText(error));
  }
}

/**
 * All pairs of the files, sorted by key.
 * @throws CommandError for a repeated key or one with a lease
 */
async function wantedPairs(names: readonly string[]): Promise<Wanted[]> {
  const all: Wanted[] = [];
  let bytes = 0;
  for (const name of names) {
    const file = await openEntries(name);
    try {
      for await (const { entry, line } of file.read()) {
        const place = `${file.name}:${line}`;
        if (entry.lease !== 0n)
          throw new CommandError(
            ExitCode.InvalidInput,
            `${place}: ${printable(entry.key)} has a lease, and goes with it: \`import\` takes such keys`,
          );
        bytes += entry.key.length + entry.value.length;
        if (bytes > bytesMax) throw new CommandError(ExitCode.InvalidInput, `${place}: more than ${bytesMax} bytes in all: use \`import\``);
        all.push({ key: entry.key, value: entry.value, place });
      }
    } finally {
      file.close();
    }
  }
  all.sort((a, b) => compareBytes(a.key, b.key));
  for (const [i, { key, place }] of all.entries()) {
    const before = all[i - 1];
    if (before !== undefined && equalBytes(before.key, key))
      throw new CommandError(ExitCode.InvalidInput, `${place}: ${printable(key)} stands in ${before.place} already`);
  }
  return all;
}

/**
 * Refuses to delete keys that are in a file which was skipped in its folder because of its type.
 * @throws CommandError
 */
async function refuseUnread(
  names: readonly string[],
  read: readonly string[],
  wanted: readonly Wanted[],
  prefix: Uint8Array,
): Promise<void> {
  const known = new Set(wanted.map(({ key }) => asBuffer(key).toString('latin1')));
  const isRead = new Set(read.map((name) => resolve(name)));
  for (const name of names.flatMap((n) => filesOf(n, otherEndings))) {
    if (isRead.has(resolve(name))) continue;
    const lost = await findKey(name, (key) => hasPrefix(key, prefix) && !known.has(asBuffer(key).toString('latin1')));
    if (lost !== undefined)
      throw badArgs(
        `${lost.place}: --prune would delete ${printable(lost.key)}: such a file is not read with its folder, name it with -f too`,
      );
  }
}

/** The first key of a file that passes a test. Only what comes before an error in the file counts. */
async function findKey(name: string, test: (key: Uint8Array) => boolean): Promise<Omit<Wanted, 'value'> | undefined> {
  const file = await openEntries(name).catch(() => undefined);
  try {
    for await (const { entry, line } of file?.read() ?? []) if (test(entry.key)) return { key: entry.key, place: `${name}:${line}` };
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  } finally {
    file?.close();
  }
  return undefined;
}

async function* writes(inv: Invocation, wanted: readonly Wanted[]): AsyncGenerator<PairChange, void> {
  const lookUps = new LookUps(inv);
  for (let at = 0; at < wanted.length; at += lookedUpAtOnce) {
    const some = wanted.slice(at, at + lookedUpAtOnce);
    const found = await lookUps.find(some.map(({ key }) => key));
    for (const [i, { key, value }] of some.entries()) {
      const now = found[i];
      // A key with a lease would be deleted some day, although the files contain it.
      if (now !== undefined && now.lease === 0n && equalBytes(now.value, value)) continue;
      yield {
        sign: now === undefined ? '+' : '~',
        key,
        compare: [unchangedSince(key, now?.modRevision ?? 0)],
        operations: [{ requestPut: { key, value } }],
        bytes: key.length + value.length,
      };
    }
  }
}

/** Plans to delete the keys below a prefix that are in no file. */
async function* removals(inv: Invocation, wanted: readonly Wanted[], prefix: Uint8Array): AsyncGenerator<PairChange, void> {
  const kept = new Set(wanted.map(({ key }) => asBuffer(key).toString('latin1')));
  const client = await inv.client();
  const request = { ...prefixRange(prefix), keysOnly: true };
  for await (const { kvs } of rangeParts({ client, timeoutMs: inv.commandTimeoutMs }, request))
    for (const { key, modRevision } of kvs)
      if (!kept.has(asBuffer(key).toString('latin1')))
        yield {
          sign: '-',
          key,
          compare: [unchangedSince(key, modRevision)],
          operations: [{ requestDeleteRange: { key } }],
          bytes: key.length,
        };
}

async function* changesFor(inv: Invocation, wanted: readonly Wanted[], pruned: Uint8Array | undefined): AsyncGenerator<PairChange, void> {
  yield* writes(inv, wanted);
  if (pruned !== undefined) yield* removals(inv, wanted, pruned);
}

export const apply: CommandSpec = {
  name: 'apply',
  args: '',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Bring keys to what files say',
  about: [
    'Reads the pairs of files, or of all .yaml, .json, .jsonl and .env files of a folder, and writes those that are not yet as the files have them. What is there already gets no new revision, so that it can be run again and again, after an interruption too.',
    'The files are those that `import` takes; CSV files of a folder are only read when they are named themselves. With --prune, keys below a prefix that stand in no file are deleted; on a terminal it says first what it would do, and asks.',
  ],
  examples: [
    { command: 'apply -f config/ --dry-run', about: 'which keys would be created (+) or changed (~)' },
    { command: 'apply -f config/ --prune=app/', about: 'and delete the others below app/' },
  ],
  flags: [
    ...guardFlags,
    {
      name: 'filename',
      short: 'f',
      type: 'strings',
      value: 'FILE|DIR',
      usage: 'files or folders to read; - for standard input',
      complete: 'files',
    },
    { name: 'prune', type: 'string', value: 'PREFIX', usage: 'delete the keys with this prefix that stand in no file', complete: 'keys' },
  ],
  required: ['filename'],
  async run(inv) {
    const { flags } = inv;
    if (inv.args.length > 0) throw badArgs('apply command accepts no arguments: name files with -f');
    const given = flags.strings('filename');
    const names = given.flatMap((name) => filesOf(name));
    if (names.length === 0) throw new CommandError(ExitCode.InvalidInput, 'there are no .yaml, .json, .jsonl or .env files');
    const wanted = await wantedPairs(names);
    const prefix = flags.given('prune') ? toBytes(flags.string('prune')) : undefined;
    // With a wrong folder, --prune would delete everything below the prefix.
    if (prefix !== undefined && !wanted.some(({ key }) => hasPrefix(key, prefix)))
      throw badArgs(`no key of the files begins with ${printable(prefix)}: --prune would delete all that do; \`del --prefix\` does that`);
    if (prefix !== undefined) await refuseUnread(given, names, wanted, prefix);
    await carryOut(inv, changesFor(inv, wanted, prefix), prefix === undefined ? 'usual' : 'large');
  },
};
