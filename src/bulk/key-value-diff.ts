/** Compares two sorted sequences of key-value pairs in one pass. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { compareBytes, equalBytes } from '../base/bytes.ts';
import { isSkippedMirrorKey } from './mirror-keys.ts';

/** The key-value pairs under a prefix, sorted by key. */
export interface SortedKeyValues {
  readonly prefix: Uint8Array;
  readonly pairs: AsyncGenerator<KeyValue, undefined>;
}

export interface KeyValueDiff {
  /** The kind of difference. `same` is reported only if the caller requests it. */
  readonly change: 'added' | 'removed' | 'changed' | 'same';
  /** The key without its side's prefix. */
  readonly key: Uint8Array;
  readonly old: KeyValue | undefined;
  readonly new: KeyValue | undefined;
}

/**
 * Yields one item for each key on either side, in key order. For a key with the same value on both sides, the item is
 * undefined unless `wanted.same` is set. Mirrors' keys are skipped unless `wanted.mirrorKeys` is set.
 */
export async function* diffKeyValues(
  left: SortedKeyValues,
  right: SortedKeyValues,
  wanted: { readonly same: boolean; readonly mirrorKeys?: boolean } = { same: false },
): AsyncGenerator<KeyValueDiff | undefined, void> {
  const { pairs: a } = left;
  const { pairs: b } = right;
  try {
    let one = (await a.next()).value;
    let other = (await b.next()).value;
    while (one !== undefined || other !== undefined) {
      if (one !== undefined && !wanted.mirrorKeys && isSkippedMirrorKey(one.key, left.prefix)) {
        one = (await a.next()).value;
        continue;
      }
      if (other !== undefined && !wanted.mirrorKeys && isSkippedMirrorKey(other.key, right.prefix)) {
        other = (await b.next()).value;
        continue;
      }
      const oneKey = one?.key.subarray(left.prefix.length);
      const otherKey = other?.key.subarray(right.prefix.length);
      const order = oneKey === undefined ? 1 : otherKey === undefined ? -1 : compareBytes(oneKey, otherKey);
      if (order < 0 && oneKey !== undefined) yield { change: 'removed', key: oneKey, old: one, new: undefined };
      else if (order > 0 && otherKey !== undefined)
        yield { change: 'added', key: otherKey, old: undefined, new: other };
      else if (one !== undefined && other !== undefined && oneKey !== undefined && !equalBytes(one.value, other.value))
        yield { change: 'changed', key: oneKey, old: one, new: other };
      else
        yield wanted.same && oneKey !== undefined ? { change: 'same', key: oneKey, old: one, new: other } : undefined;
      if (order <= 0) one = (await a.next()).value;
      if (order >= 0) other = (await b.next()).value;
    }
  } finally {
    await a.return(undefined);
    await b.return(undefined);
  }
}
