/** Decides what an import does with each key-value pair of a file, for the command and the console. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, equalBytes, hasPrefix, compareBytes } from '../base/bytes.ts';
import { quoteIfUnprintable } from '../base/text/quote.ts';
import { invalidInputError } from './formats/input-text.ts';
import type { KeyValueFile } from './formats/key-value-file.ts';
import type { FileKeyValue, PositionedKeyValue } from './formats/records.ts';
import { readReportingAll, type InputErrors } from './formats/input-errors.ts';
import { endsInWord } from './prefix-checks.ts';
import { findSkipReason, type SkipOptions } from './skipped-keys.ts';
import { type KeyConflict, planWrite, type ReversibleChange } from './planned-change.ts';
import type { BatchedKeyReader } from './txn-splitter.ts';

/** Keys that are read at a time while the changes are planned. */
const lookupBatchKeys = 100;
/** Maximum bytes of key-value pairs planned at a time, unless a single one is larger. */
const lookupBatchBytes = 768 * 1024;
/** Maximum number of keys of an unsorted file that are remembered to find duplicates; well below the limit of a Set. */
const rememberedKeys = 10_000_000;

export interface ImportOptions extends SkipOptions {
  /** Converts a key of the file to its name in the cluster. @throws OperationError */
  readonly rename: (key: Uint8Array) => Uint8Array;
  readonly overwrite: boolean;
  /** For keys that have a lease in the file. With `new`, the writer must replace that lease. */
  readonly leases: 'new' | 'none' | 'skip';
}

/** What happens to one entry of the file. Its key is that in the cluster. */
export type ImportStep = { readonly entry: FileKeyValue } & (
  | { readonly action: 'unchanged' | 'skipMirrorKey' | 'skipLease' | 'skipLock' }
  | { readonly action: 'conflict'; readonly conflict: KeyConflict }
  | { readonly action: 'create' | 'change'; readonly change: ReversibleChange }
);

export interface ImportListeners {
  readonly onNote: (note: 'mirror' | 'lock' | 'maybeLock', key?: Uint8Array) => void;
  /** Called with the number of bytes that were read. */
  readonly onProgress?: (bytes: number) => void;
}

/** Yields a step for each key of the file, in batches. @throws OperationError with all errors of the file */
export async function* planImport(
  file: KeyValueFile,
  reader: BatchedKeyReader,
  options: ImportOptions,
  { onNote, onProgress }: ImportListeners,
): AsyncGenerator<ImportStep[], void> {
  for await (const batch of readImportBatches(file, onProgress)) {
    const steps: ImportStep[] = [];
    const wanted: FileKeyValue[] = [];
    for (const inFile of batch) {
      const entry = { ...inFile, key: options.rename(inFile.key) };
      if (options.leases === 'skip' && entry.lease !== 0n) steps.push({ entry, action: 'skipLease' });
      else wanted.push(entry);
    }
    const found = await reader.find(wanted.map(({ key }) => key));
    yield [...steps, ...wanted.map((entry, i) => decideImport(entry, found[i], options, onNote))];
  }
}

function decideImport(
  entry: FileKeyValue,
  now: KeyValue | undefined,
  options: ImportOptions,
  onNote: ImportListeners['onNote'],
): ImportStep {
  const { key, value } = entry;
  const { overwrite, leases } = options;
  // If the existing key has a lease but the file's does not, an equal value is not enough: it would eventually expire.
  const expires = overwrite && now?.lease !== 0n && entry.lease === 0n;
  if (now !== undefined && equalBytes(now.value, value) && !expires) return { entry, action: 'unchanged' };
  const reason = findSkipReason({ key, stored: [now], inFile: entry }, { ...options, onMaybeLock: onNote });
  if (reason === 'mirror' || reason === 'lock') {
    onNote(reason, key);
    return { entry, action: reason === 'lock' ? 'skipLock' : 'skipMirrorKey' };
  }
  const [exists, leased] = [now !== undefined && !overwrite, reason === 'leased'];
  if (exists || leased) return { entry, action: 'conflict', conflict: { sign: '!', key, exists, leased } };
  const change = planWrite(key, now, { value, lease: leases === 'new' ? entry.lease : 0n });
  return { entry, action: now === undefined ? 'create' : 'change', change };
}

async function* readImportBatches(
  file: KeyValueFile,
  onProgress?: (bytes: number) => void,
): AsyncGenerator<FileKeyValue[], void> {
  let batch: FileKeyValue[] = [];
  let bytes = 0;
  for await (const { entry, at } of readReportingAll((errors) => readDistinctKeys(file, errors))) {
    const size = entry.key.length + entry.value.length;
    if (batch.length > 0 && (batch.length === lookupBatchKeys || bytes + size > lookupBatchBytes)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(entry);
    bytes += size;
    onProgress?.(at);
  }
  if (batch.length > 0) yield batch;
}

/** @throws OperationError if the key does not have the exported prefix, or would lose its name */
export function replaceKeyPrefix(key: Uint8Array, { from, to }: Record<'from' | 'to', Uint8Array>): Uint8Array {
  if (!hasPrefix(key, from))
    throw invalidInputError(
      `key ${quoteIfUnprintable(key)} does not begin with the exported prefix`,
      'keyOutsidePrefix',
    );
  if (key.length === from.length && endsInWord(from) && !endsInWord(to))
    throw invalidInputError(
      `key ${quoteIfUnprintable(key)} was exported by its whole name, so it would be left without one; to rename a single key, use \`apply --one --to KEY\``,
      'keyOutsidePrefix',
    );
  return Buffer.concat([to, key.subarray(from.length)]);
}

/** Reads a whole file without using it. @throws OperationError with all its errors */
export async function checkImportFile(file: KeyValueFile): Promise<void> {
  for await (const _batch of readImportBatches(file));
}

/** Yields each key once. A key that is repeated with another value is an error, since one value would be lost. */
async function* readDistinctKeys(file: KeyValueFile, errors: InputErrors): AsyncGenerator<PositionedKeyValue, void> {
  // While the keys are ascending, as they are in an export, there is no duplicate and nothing to remember.
  let last: Uint8Array = new Uint8Array(0);
  let seen: Map<string, SeenKey> | undefined;
  for await (const pair of file.read()) {
    const { key } = pair.entry;
    if (seen === undefined && compareBytes(last, key) >= 0) seen = await rememberKeysUpTo(file, last);
    last = key;
    const before = seen?.get(bytesToLatin1(key));
    if (before === undefined) {
      if (seen !== undefined) rememberKey(seen, pair, file.name);
      yield pair;
    } else if (before.digest !== digestEntry(pair.entry))
      errors.add(
        invalidInputError(
          `${file.name}:${pair.line}: key ${quoteIfUnprintable(key)} is already defined in line ${before.line}`,
          'duplicateKeyInInput',
        ),
      );
  }
}

interface SeenKey {
  readonly line: number;
  readonly digest: string;
}

function digestEntry({ value, lease, ttlSeconds }: FileKeyValue): string {
  // Loaded only here, since it would slow down the start of every command.
  const { createHash } = process.getBuiltinModule('node:crypto');
  return createHash('sha256').update(`${lease} ${ttlSeconds} `).update(value).digest('binary');
}

function rememberKey(seen: Map<string, SeenKey>, { entry, line }: PositionedKeyValue, name: string): void {
  if (seen.size === rememberedKeys)
    throw invalidInputError(`${name}: more than ${rememberedKeys} keys that are not in order: sort the file`);
  seen.set(bytesToLatin1(entry.key), { line, digest: digestEntry(entry) });
}

async function rememberKeysUpTo(file: KeyValueFile, last: Uint8Array): Promise<Map<string, SeenKey>> {
  const seen = new Map<string, SeenKey>();
  for await (const pair of file.read()) {
    rememberKey(seen, pair, file.name);
    if (equalBytes(pair.entry.key, last)) break;
  }
  return seen;
}
