import { readdirSync, statSync, createReadStream } from 'node:fs';
import { join, resolve } from 'node:path';
import { asBuffer, compareBytes, equalBytes, hasPrefix, bytesToLatin1 } from '../../base/bytes.ts';
import { type PlannedChange, planWrite } from '../../bulk/planned-change.ts';
import { isSkippedMirrorKey } from '../../bulk/mirror-keys.ts';
import { BatchedKeyReader } from '../../bulk/txn-splitter.ts';
import { confirmationFlags } from '../cli/terminal/confirm.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand, type FlagsOf, type FlagSpec } from '../cli/spec.ts';
import { prefixRange } from '../kv/key-range.ts';
import { readRangeInParts } from '../kv/range-parts.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStderr } from '../process/output.ts';
import { formatIoError } from '../../base/text/io-error.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { openKeyValueFile } from '../../bulk/formats/key-value-file.ts';
import { confirmAndApplyPlan, omitMirrorKeys } from './apply-plan.ts';
import { OperationError } from '../../base/operation-error.ts';
import { maxDeletesFlag } from '../kv/change-bounds.ts';
import { flattenFlag, inputFormatFlag, parseInputFormat, storedValues } from './format-flag.ts';
import { InputErrors } from '../../bulk/formats/input-errors.ts';
import { invalidInputError, openInputAsUtf8 } from '../../bulk/formats/input-text.ts';
import { formatFromName, type KeyValueFileFormat } from '../../bulk/formats/file-format.ts';
import type { FileKeyValue } from '../../bulk/formats/records.ts';
import { isCsvHeaderLine } from '../../bulk/formats/csv-file.ts';
import { splitByteLines } from '../../base/text/lines.ts';
import type { StoredValues } from '../../bulk/formats/properties-as-env.ts';
import { createNeighbourCheck } from '../cli/warnings/prefix-warnings.ts';
import { parseKeyTarget, targetPrefixFlag } from './target-prefix.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';
import { longPlanning } from './write-progress.ts';
import { KeyNotes } from '../cli/warnings/key-notes.ts';
import { completeLockKeys, skipsLockKey } from '../../bulk/lock-key.ts';

/** The number of keys read at a time while planning the changes. Their values are held in memory. */
const lookupBatchKeys = 100;
/** Maximum total size of the key-value pairs, which are held in memory; `import` has no such limit. */
const bytesMax = 256 * 1024 * 1024;
/** Maximum number of key names inside values that are remembered for a warning. */
const keysInValuesMax = 100_000;
/** Maximum directory depth that is read. */
const depthMax = 32;
const fileExtensions = /\.(ya?ml|json|jsonl|ndjson|env)$/i;
/**
 * Matches the files that are skipped when a directory is read, since such files often serve another purpose. They are
 * read only when named explicitly.
 */
const explicitOnlyExtensions = /^\.env\.|\.(csv|tsv|properties|jsonc|json5)$/i;

interface DesiredKeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Where the key is defined, as `FILE:LINE`. */
  readonly location: string;
}

/** The input files for a path: the file itself, or the files in a directory, sorted by name. */
function listInputFiles(name: string, wanted = fileExtensions, depth = 0): string[] {
  if (name === '-') return [name];
  if (depth > depthMax)
    throw new CommandError(ExitCode.IO, `${name}: more than ${depthMax} folders deep`, { reason: 'directoryTooDeep' });
  try {
    if (!statSync(name).isDirectory()) return [name];
    const entries = readdirSync(name, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1));
    return entries.flatMap((entry) => {
      // Skip hidden files except `.env` files, since they belong to editors and version control.
      if (entry.name.startsWith('.') && !/^\.env(\.|$)/.test(entry.name)) return [];
      const path = join(name, entry.name);
      return statSync(path).isDirectory()
        ? listInputFiles(path, wanted, depth + 1)
        : wanted.test(entry.name)
          ? [path]
          : [];
    });
  } catch (error) {
    if (error instanceof OperationError) throw error;
    throw new CommandError(ExitCode.IO, formatIoError(error));
  }
}

/** The key-value files in the given directories that are not among those that are `read`. */
function listSkippedFiles(given: readonly string[], read: readonly string[]): string[] {
  const isRead = new Set(read.map((name) => resolve(name)));
  return given
    .flatMap((name) => listInputFiles(name, explicitOnlyExtensions))
    .filter((name) => !isRead.has(resolve(name)));
}

/**
 * `--format` applies to the files that are named. The files in a directory have mixed formats, so there it only chooses
 * the dialect of `.env` files.
 */
function chooseFormat({ flags }: CommandInvocation<ApplyFlags>, name: string): KeyValueFileFormat | undefined {
  const format = parseInputFormat(flags);
  const isDialect = format === 'dotenv' || format === 'docker-env';
  return flags.strings('filename').includes(name) || (isDialect && formatFromName(name) === 'env') ? format : undefined;
}

/** Yields the key-value pairs of a file, under their names in the cluster. @throws OperationError */
async function* readFile(
  inv: CommandInvocation<ApplyFlags>,
  name: string,
  stored?: StoredValues,
): AsyncGenerator<FileKeyValue & DesiredKeyValue> {
  const options = { flatten: inv.flags.bool('flatten') };
  const file = await openKeyValueFile(name, undefined, chooseFormat(inv, name), stored, options);
  try {
    const { rename } = parseKeyTarget(inv.flags, file);
    for await (const { entry, line } of file.read())
      yield { ...entry, key: rename(entry.key), location: `${file.name}:${line}` };
  } finally {
    file.close();
  }
}

/**
 * All key-value pairs of the files, sorted by key.
 * @throws OperationError with the errors of all files, including keys with a lease or with two values
 */
async function readDesiredKeyValues(
  inv: CommandInvocation<ApplyFlags>,
  names: readonly string[],
  notes: KeyNotes,
): Promise<DesiredKeyValue[]> {
  const all: DesiredKeyValue[] = [];
  const errors = new InputErrors();
  let bytes = 0;
  for (const name of names)
    try {
      for await (const { key, value, lease, location } of readFile(inv, name, storedValues(inv))) {
        if (skipsLockKey([{ key, value, lease }], notes.add)) continue;
        if (lease !== 0n)
          errors.add(
            invalidInputError(`${location}: ${quoteIfUnprintable(key)} has a lease: use \`import\` for such keys`),
          );
        bytes += key.length + value.length;
        if (bytes > bytesMax)
          throw new CommandError(
            ExitCode.InvalidInput,
            `${location}: the keys and values exceed the total limit of ${bytesMax} bytes; use \`import\` for larger data`,
          );
        all.push({ key, value, location });
      }
    } catch (error) {
      errors.add(error);
    }
  const distinct: DesiredKeyValue[] = [];
  for (const pair of all.sort((a, b) => compareBytes(a.key, b.key))) {
    const before = distinct.at(-1);
    if (before === undefined || !equalBytes(before.key, pair.key)) distinct.push(pair);
    else if (!equalBytes(before.value, pair.value))
      errors.add(
        invalidInputError(
          `${pair.location}: ${quoteIfUnprintable(pair.key)} is already defined in ${before.location}`,
          'duplicateKeyInInput',
        ),
      );
  }
  errors.throwIfAny();
  return distinct;
}

/**
 * Refuses `--prune` if it would delete a key that is defined only in a file that was skipped because of its extension.
 * @throws CommandError
 */
async function refusePruningSkippedFiles(
  inv: CommandInvocation<ApplyFlags>,
  skipped: readonly string[],
  wanted: readonly DesiredKeyValue[],
  prefix: Uint8Array,
): Promise<void> {
  const known = new Set(wanted.map(({ key }) => asBuffer(key).toString('latin1')));
  for (const name of skipped) {
    const lost = await findPrunedKey(inv, name, prefix, known);
    if (lost !== undefined)
      throw badArgsError(
        `${lost.location}: --prune would delete ${quoteIfUnprintable(lost.key)}, because files of this type are skipped when a directory is read; name this file explicitly with -f`,
        'pruneOfSkippedFile',
      );
  }
}

/**
 * The first key in a skipped file that has the prefix and is not `known`.
 * @throws OperationError if the file may have such a key, but cannot be read to its end
 */
async function findPrunedKey(
  inv: CommandInvocation<ApplyFlags>,
  name: string,
  prefix: Uint8Array,
  known: ReadonlySet<string>,
): Promise<DesiredKeyValue | undefined> {
  try {
    for await (const pair of readFile(inv, name))
      if (hasPrefix(pair.key, prefix) && !known.has(asBuffer(pair.key).toString('latin1'))) return pair;
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
    const prefixInFile = prefix.subarray(argumentToBytes(inv.flags.string('to')).length);
    if (error.reason !== 'emptyFile' && !(await isUnrelatedTable(name, prefixInFile)))
      throw new OperationError(
        error.kind,
        `nothing was written: --prune might delete keys of ${name}, which cannot be read to its end; correct the file, or move it out of the directory\n${error.message}`,
        { reason: 'pruneOfUnreadableFile' },
      );
  }
  return undefined;
}

/** Whether a file is a table with other data: it has no key and value columns, and the prefix occurs nowhere in it. */
async function isUnrelatedTable(name: string, prefix: Uint8Array): Promise<boolean> {
  if (!/\.[ct]sv$/i.test(name)) return false;
  for await (const line of splitByteLines(createReadStream(name, { fd: openInputAsUtf8(name), start: 0 }))) {
    const bytes = asBuffer(line);
    if (bytes.includes(asBuffer(prefix)) || isCsvHeaderLine({ text: bytes.toString(), number: 0, at: 0 })) return false;
  }
  return true;
}

async function* planWrites(
  inv: CommandInvocation,
  wanted: readonly DesiredKeyValue[],
  notes: KeyNotes,
): AsyncGenerator<PlannedChange, void> {
  const lookUps = new BatchedKeyReader(inv);
  for (let at = 0; at < wanted.length; at += lookupBatchKeys) {
    const some = wanted.slice(at, at + lookupBatchKeys);
    const found = await lookUps.find(some.map(({ key }) => key));
    for (const [i, { key, value }] of some.entries()) {
      const now = found[i];
      // A key with a lease is rewritten even if its value matches. Otherwise it would expire although the files contain
      // it.
      if (now !== undefined && now.lease === 0n && equalBytes(now.value, value)) continue;
      if (!skipsLockKey([now], notes.add)) yield planWrite(key, now, { value });
    }
  }
}

/**
 * The keys with the prefix that appear like an entry (`KEY: …`) inside a value, with that value's location.
 * An entry that is indented too far becomes a part of the YAML block above it.
 */
function findKeysInValues(wanted: readonly DesiredKeyValue[], prefix: Uint8Array): Map<string, string> {
  const found = new Map<string, string>();
  const start = asBuffer(prefix).toString('latin1');
  for (const { value, location } of wanted) {
    const text = asBuffer(value).toString('latin1');
    for (const [, key = ''] of text.matchAll(/\s["']?([^\s"']+)["']?:(?=\s)/g))
      if (key.startsWith(start) && found.size < keysInValuesMax) found.set(key, location);
  }
  return found;
}

/** Plans to delete the keys below a prefix that are in no file. */
async function* planDeletes(
  inv: CommandInvocation<ApplyFlags>,
  wanted: readonly DesiredKeyValue[],
  prefix: Uint8Array,
  notes: KeyNotes,
): AsyncGenerator<PlannedChange, void> {
  const kept = new Set(wanted.map(({ key }) => asBuffer(key).toString('latin1')));
  const inValues = findKeysInValues(wanted, prefix);
  const client = await inv.client();
  const checkNeighbour = createNeighbourCheck(inv, prefix);
  const request = { ...prefixRange(prefix), keysOnly: true };
  for await (const { kvs } of readRangeInParts({ client, timeoutMs: inv.commandTimeoutMs }, request)) {
    const unwanted = kvs.filter(({ key }) => !kept.has(bytesToLatin1(key)) && !isSkippedMirrorKey(key, prefix));
    for (const kv of await completeLockKeys(new BatchedKeyReader(inv), unwanted)) {
      if (skipsLockKey([kv], notes.add)) continue;
      const key = bytesToLatin1(kv.key);
      if (inv.flags.suspectValues.has('filename') && !inv.flags.bool('dry-run'))
        throw badArgsError(
          `--filename is empty, and --prune would delete ${quoteIfUnprintable(kv.key)}: give it a value, or leave the flag out`,
          'emptyFlagValue',
        );
      checkNeighbour(kv.key);
      if (inValues.has(key))
        writeStderr(
          `Warning: ${inValues.get(key)}: --prune deletes ${quoteIfUnprintable(kv.key)}, which appears only inside this value; if it should be a key, correct its indentation and apply again\n`,
        );
      yield planWrite(kv.key, kv);
    }
  }
}

async function* planChanges(
  inv: CommandInvocation<ApplyFlags>,
  wanted: readonly DesiredKeyValue[],
  pruned: Uint8Array | undefined,
  notes: KeyNotes,
): AsyncGenerator<PlannedChange, void> {
  yield* planWrites(inv, wanted, notes);
  if (pruned !== undefined) yield* planDeletes(inv, wanted, pruned, notes);
  notes.print();
}

const applyFlags = [
  ...confirmationFlags,
  { name: 'atomic', type: 'bool', usage: 'write all changes as one revision, or nothing' },
  {
    name: 'filename',
    short: 'f',
    type: 'strings',
    value: 'FILE|DIR',
    usage: 'files or directories to read; - for standard input',
    complete: 'files',
  },
  flattenFlag,
  inputFormatFlag,
  maxDeletesFlag,
  {
    name: 'prune',
    type: 'string',
    empty: 'allowed',
    value: 'PREFIX',
    usage: 'delete the keys with this prefix that appear in no file',
    complete: 'keys',
  },
  targetPrefixFlag,
] as const satisfies readonly FlagSpec[];
type ApplyFlags = FlagsOf<typeof applyFlags>;

export const applyCommand = defineCommand({
  name: 'apply',
  args: '',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Make keys match the contents of files',
  longWork: longPlanning,
  stdin: 'data',
  namespace: 'applied',
  permission: 'read-then-write',
  about: [
    'Reads key-value pairs from files, or from all .yaml, .json, .jsonl and .env files in a directory, and writes those that differ. Unchanged keys get no new revision, so the command is safe to repeat, also after an interruption.',
    'It accepts the same formats as `import`; CSV and .properties files are read only if named explicitly. With --prune, keys under a prefix that appear in no file are deleted; on a terminal it shows the plan and asks first. The keys of locks are neither written nor deleted. Nothing is written if a file has an error.',
    'Changes are written in batches, so readers may see a part of them. With --atomic they are one revision: with default server limits, at most 4,096 keys and 1.5 MiB.',
  ],
  examples: [
    { command: 'apply -f config/ --dry-run', about: 'which keys would be created (+) or changed (~)' },
    { command: 'apply -f config/ --prune=app/', about: 'and delete the others below app/' },
    { command: 'apply -f application.yml --flatten --to=shop/ --prune=shop/', about: 'make shop/ match a nested file' },
  ],
  flags: applyFlags,
  required: ['filename'],
  async run(inv) {
    const { flags } = inv;
    if (inv.args.length > 0) throw badArgsError('apply command accepts no arguments: name files with -f');
    const given = flags.strings('filename');
    const names = given.flatMap((name) => listInputFiles(name));
    if (names.length === 0)
      throw new CommandError(ExitCode.InvalidInput, 'there are no .yaml, .json, .jsonl or .env files', {
        reason: 'noInputFiles',
      });
    const prefix = flags.given('prune') ? argumentToBytes(flags.string('prune')) : undefined;
    const notes = new KeyNotes();
    const wanted = omitMirrorKeys(await readDesiredKeyValues(inv, names, notes), prefix);
    // Given the wrong directory, --prune would delete everything under the prefix.
    if (prefix !== undefined && !wanted.some(({ key }) => hasPrefix(key, prefix)))
      throw badArgsError(
        `no key of the files begins with ${quoteIfUnprintable(prefix)}, so --prune would delete every key with that prefix; to put the files' keys under it, pass --to=${quoteShellWord(flags.string('prune'))}; to delete them all, use \`del --prefix\``,
        'pruneOfAllKeys',
      );
    if (prefix !== undefined) await refusePruningSkippedFiles(inv, listSkippedFiles(given, names), wanted, prefix);
    await confirmAndApplyPlan(inv, planChanges(inv, wanted, prefix, notes), {
      weight: prefix === undefined ? 'usual' : 'large',
      atomic: flags.bool('atomic'),
      coversAllKeys: prefix?.length === 0,
    });
  },
});
