/**
 * Up to 0.1.0, `.properties` files were read like `.env` files, where `a="x"` means x without quotes. An unchanged file
 * must not change the values that were stored that way.
 */
import { equalBytes } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';
import { findEtcdErrorName } from '../txn-splitter.ts';
import { readDotenvKeyValues } from './env-file.ts';
import type { InputErrors } from './input-errors.ts';
import type { InputLine } from './input-text.ts';
import { parseProperty, readPropertiesKeyValues } from './properties-file.ts';
import type { PositionedKeyValue } from './records.ts';

/** The cluster to which a file will be written. */
export interface StoredValues {
  read(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** @param kind  set for a value that is kept, whose warning advises flags of the commands */
  warn(text: string, kind?: 'storedAsEnv'): void;
}

/** Finds the entries whose stored value is the `.env` reading and not Java's, in file order, and warns about each. */
export async function findStoredAsEnv(
  lines: AsyncIterable<InputLine>,
  name: string,
  stored: StoredValues,
): Promise<PositionedKeyValue[]> {
  const kept: PositionedKeyValue[] = [];
  let lastLine = '';
  async function* rememberLines(): AsyncGenerator<InputLine, void> {
    for await (const line of lines) {
      lastLine = line.text.replace(/^\s+|\r$/g, '');
      yield line;
    }
  }
  try {
    for await (const pair of readDotenvKeyValues(rememberLines(), name, 'env', { attempt })) {
      const { key, value } = pair.entry;
      const java = attempt(() => parseProperty(lastLine, name));
      if (java !== undefined && equalBytes(java.key, key) && equalBytes(java.value, value)) continue;
      const now = await stored.read(key).catch((error: unknown) => {
        // A continuation line can look like the assignment of a key outside the user's prefix.
        if (findEtcdErrorName(error) !== 'permissionDenied') throw error;
      });
      if (now === undefined || !equalBytes(now, value)) continue;
      kept.push(pair);
      stored.warn(
        `${name}:${pair.line}: ${quoteIfUnprintable(key)} keeps its stored value, which matches this line as a .env file, but not as Java reads it; decide with --format properties or --format env`,
        'storedAsEnv',
      );
    }
  } catch (error) {
    if (!(error instanceof OperationError) || error.reason !== 'unclosedQuote') throw error;
  }
  return kept;
}

/** Yields the `kept` entries, and then Java's reading of all other lines. */
export async function* readPropertiesKeeping(
  kept: readonly PositionedKeyValue[],
  lines: AsyncIterable<InputLine>,
  name: string,
  errors: InputErrors,
): AsyncGenerator<PositionedKeyValue, void> {
  async function* skipKeptLines(): AsyncGenerator<InputLine, void> {
    let next = 0;
    for await (const line of lines)
      if (line.number < (kept[next]?.line ?? Infinity)) yield line;
      else if (line.at === kept[next]?.at) next++;
  }
  yield* kept;
  yield* readPropertiesKeyValues(skipKeptLines(), name, errors);
}

/** Returns undefined for a line that is invalid in one of the readings. */
function attempt<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof OperationError)) throw error;
    return undefined;
  }
}
