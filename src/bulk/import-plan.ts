/** Decides what an import does with each key-value pair of a file, for the command and the console. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, equalBytes, hasPrefix, compareBytes } from '../base/bytes.ts';
import { quoteIfUnprintable } from '../base/text/quote.ts';
import { invalidInputError } from './formats/input-text.ts';
import type { KeyValueFile } from './formats/key-value-file.ts';
import type { FileKeyValue, PositionedKeyValue } from './formats/records.ts';
import { readReportingAll, type InputErrors } from './formats/input-errors.ts';

/** Keys that are read at a time while the changes are planned. */
const lookupBatchKeys = 100;
/** Maximum bytes of key-value pairs planned at a time, unless a single one is larger. */
const lookupBatchBytes = 768 * 1024;
/** Maximum number of keys of an unsorted file that are remembered to find duplicates; well below the limit of a Set. */
const rememberedKeys = 10_000_000;

export type ImportAction = 'create' | 'change' | 'unchanged' | 'conflict';

export function chooseImportAction(entry: FileKeyValue, now: KeyValue | undefined, overwrite: boolean): ImportAction {
  if (now === undefined) return 'create';
  // If the existing key has a lease but the file's does not, rewrite it even with an equal value, or it would
  // eventually expire.
  const expires = overwrite && removesLease(now, entry.lease);
  if (equalBytes(now.value, entry.value) && !expires) return 'unchanged';
  return overwrite ? 'change' : 'conflict';
}

/** Whether writing a key with `lease` makes a key that would have expired permanent. */
export const removesLease = (now: KeyValue | undefined, lease: bigint): boolean =>
  now !== undefined && now.lease !== 0n && lease === 0n;

/** @param onProgress  called with the number of bytes that were read */
export async function* readImportBatches(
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

/** @throws OperationError if the key does not have the exported prefix */
export function replaceKeyPrefix(key: Uint8Array, { from, to }: Record<'from' | 'to', Uint8Array>): Uint8Array {
  if (!hasPrefix(key, from))
    throw invalidInputError(
      `key ${quoteIfUnprintable(key)} does not begin with the exported prefix`,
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
