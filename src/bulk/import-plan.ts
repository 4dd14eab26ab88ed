/** Decides what an import does with each key-value pair of a file, for the command and the console. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, equalBytes, hasPrefix } from '../base/bytes.ts';
import { quoteIfUnprintable } from '../base/text/quote.ts';
import { invalidInputError } from './formats/input-text.ts';
import type { KeyValueFile } from './formats/key-value-file.ts';
import type { FileKeyValue } from './formats/records.ts';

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
  const expires = overwrite && now.lease !== 0n && entry.lease === 0n;
  if (equalBytes(now.value, entry.value) && !expires) return 'unchanged';
  return overwrite ? 'change' : 'conflict';
}

/** @param onProgress  called with the number of bytes that were read */
export async function* readImportBatches(
  file: KeyValueFile,
  onProgress?: (bytes: number) => void,
): AsyncGenerator<FileKeyValue[], void> {
  let batch: FileKeyValue[] = [];
  let bytes = 0;
  for await (const { entry, at } of file.read()) {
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

/**
 * Refuses a file that contains a key twice, since one of the values would be lost.
 * @throws OperationError
 */
export async function refuseDuplicateKeys(file: KeyValueFile): Promise<void> {
  const seen = new Map<string, number>();
  for await (const { entry, line } of file.read()) {
    const key = bytesToLatin1(entry.key);
    const before = seen.get(key);
    if (before !== undefined)
      throw invalidInputError(
        `${file.name}:${line}: key ${quoteIfUnprintable(entry.key)} is already defined in line ${before}`,
        'duplicateKeyInInput',
      );
    if (seen.size === rememberedKeys)
      throw invalidInputError(`${file.name}: more than ${rememberedKeys} keys that are not in order: sort the file`);
    seen.set(key, line);
  }
}
