/**
 * Collects the diffs of many keys for display in the browser. Counts all differing keys, but lists only the first ones.
 */
import { emptyBytes } from '../base/bytes.ts';
import { requestOpKey } from '../bulk/guarded-writer.ts';
import type { ReversibleChange } from '../bulk/planned-change.ts';
import { toJsonBytes } from './bytes.ts';
import type { KeyDiff, KeyDiffList } from './protocol.ts';

const keysMax = 500;
/** Maximum total size of the values in one response, in bytes. */
const valueBytesMax = 4 * 1024 * 1024;

export class KeyDiffCollector {
  readonly #keys: KeyDiff[] = [];
  readonly #counts = { added: 0, changed: 0, removed: 0 };
  #bytes = 0;

  /** `before` and `after` are undefined where the key does not exist. */
  add(key: Uint8Array, { before, after }: Record<'before' | 'after', Uint8Array | undefined>): void {
    const change = before === undefined ? 'added' : after === undefined ? 'removed' : 'changed';
    this.#counts[change]++;
    if (this.#keys.length === keysMax) return;
    const bytes = (before?.length ?? 0) + (after?.length ?? 0);
    const fits = this.#bytes + bytes <= valueBytesMax;
    if (fits) this.#bytes += bytes;
    const values = fits
      ? { before: toJsonBytes(before ?? emptyBytes), after: toJsonBytes(after ?? emptyBytes) }
      : undefined;
    this.#keys.push({ key: toJsonBytes(key), change, values });
  }

  addChange({ operations, before }: ReversibleChange): void {
    for (const [i, op] of operations.entries())
      this.add(requestOpKey(op), { before: before[i]?.value, after: op.requestPut?.value });
  }

  get list(): KeyDiffList {
    return { keys: this.#keys, counts: this.#counts };
  }
}
