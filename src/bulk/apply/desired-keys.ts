/** Combines the key-value pairs of several files into the state that the cluster should have. */
import { compareBytes, equalBytes } from '../../base/bytes.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';
import { InputErrors } from '../formats/input-errors.ts';
import { invalidInputError } from '../formats/input-text.ts';
import { type LayerDoubt, layAll } from '../formats/layers.ts';
import type { FileKeyValue } from '../formats/records.ts';
import { type LockNote, skipsLockKey } from '../lock-key.ts';

/** Maximum total size of the key-value pairs, which are held in memory; `import` has no such limit. */
const bytesMax = 256 * 1024 * 1024;

export interface DesiredKeyValue extends FileKeyValue {
  /** Where the key is defined, as `FILE:LINE`. */
  readonly location: string;
}

export interface Findings {
  note(note: LockNote): void;
  warn(text: string): void;
}

/**
 * All key-value pairs of the files, sorted by key.
 * @param isLayered  whether a later file overrides an earlier one
 * @throws OperationError with the errors of all files, including keys with a lease or with two values
 */
export async function combineFiles(
  files: readonly AsyncIterable<DesiredKeyValue>[],
  isLayered: boolean,
  findings: Findings,
): Promise<DesiredKeyValue[]> {
  const errors = new InputErrors();
  const layers: DesiredKeyValue[][] = [];
  let bytes = 0;
  for (const file of files) {
    const pairs: DesiredKeyValue[] = [];
    try {
      for await (const pair of file) {
        const { key, value, lease, location } = pair;
        if (skipsLockKey([pair], findings.note)) continue;
        if (lease !== 0n)
          errors.add(
            invalidInputError(`${location}: ${quoteIfUnprintable(key)} has a lease: use \`import\` for such keys`),
          );
        bytes += key.length + value.length;
        if (bytes > bytesMax)
          throw invalidInputError(
            `${location}: the keys and values exceed the total limit of ${bytesMax} bytes; use \`import\` for larger data`,
          );
        pairs.push(pair);
      }
    } catch (error) {
      if (bytes > bytesMax) throw error;
      errors.add(error);
    }
    layers.push(sortDistinct(pairs, errors, ''));
  }
  const all = isLayered ? stackLayers(layers, findings) : layers.flat();
  const distinct = sortDistinct(all, errors, '; to let later files override earlier ones, pass --layer');
  errors.throwIfAny();
  return distinct;
}

function stackLayers(layers: readonly DesiredKeyValue[][], { warn }: Findings): DesiredKeyValue[] {
  const warned = new Set<DesiredKeyValue>();
  const onDoubt = (doubt: LayerDoubt, upper: DesiredKeyValue, lower: DesiredKeyValue): void => {
    if (warned.has(upper) || (doubt === 'emptied' && lower.value.length === 0)) return;
    warned.add(upper);
    const other = `${quoteIfUnprintable(lower.key)} of ${lower.location}`;
    const what = {
      missed: `does not override ${other}; if it should, spell both alike`,
      replacedMap: `has no value, and replaces a whole map, including ${other}; to keep the map, write {}`,
      emptied: `has no value, and replaces ${other} with an empty value, whereas Helm removes the key; if you want it empty, write ""`,
    }[doubt];
    warn(`${upper.location}: ${quoteIfUnprintable(upper.key)} ${what}`);
  };
  return layAll(layers, { onDoubt });
}

function sortDistinct(pairs: DesiredKeyValue[], errors: InputErrors, advice: string): DesiredKeyValue[] {
  const distinct: DesiredKeyValue[] = [];
  for (const pair of pairs.sort((a, b) => compareBytes(a.key, b.key))) {
    const before = distinct.at(-1);
    if (before === undefined || !equalBytes(before.key, pair.key)) distinct.push(pair);
    else if (!equalBytes(before.value, pair.value))
      errors.add(
        invalidInputError(
          `${pair.location}: ${quoteIfUnprintable(pair.key)} is already defined in ${before.location}${advice}`,
          'duplicateKeyInInput',
        ),
      );
  }
  return distinct;
}
