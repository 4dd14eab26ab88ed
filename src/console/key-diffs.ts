/**
 * Collects the diffs of many keys for display in the browser. Counts all differing keys, but lists only the first ones.
 */
import type { PutRequest } from '../api/gen/etcdserverpb.ts';
import type { KeyValue } from '../api/gen/mvccpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { emptyBytes } from '../base/bytes.ts';
import { requestOpKey, type ReversibleChange } from '../bulk/planned-change.ts';
import { idToHex, toJsonBytes } from './bytes.ts';
import type { KeyDiff, KeyDiffList, LeaseChange } from './protocol.ts';

const keysMax = 500;
/** Maximum total size of the values in one response, in bytes. */
const valueBytesMax = 4 * 1024 * 1024;

const formatLease = (lease: bigint): string => (lease === 0n ? '' : idToHex(lease));

/**
 * How a put changes the lease of its key; undefined if it does not.
 * @param grantsNewLeases  the writer replaces the put's lease
 */
export function findLeaseChange(
  { lease = 0n, ignoreLease }: MessageInit<PutRequest>,
  old: KeyValue | undefined,
  grantsNewLeases: boolean,
): LeaseChange | undefined {
  const before = formatLease(old?.lease ?? 0n);
  if (grantsNewLeases && lease !== 0n) return { before, after: 'new' };
  return ignoreLease === true || formatLease(lease) === before ? undefined : { before, after: formatLease(lease) };
}

export class KeyDiffCollector {
  readonly #keys: KeyDiff[] = [];
  readonly #counts = { added: 0, changed: 0, removed: 0 };
  #bytes = 0;

  /** `before` and `after` are undefined where the key does not exist. */
  add(
    key: Uint8Array,
    { before, after }: Record<'before' | 'after', Uint8Array | undefined>,
    leases?: LeaseChange,
  ): void {
    const change = before === undefined ? 'added' : after === undefined ? 'removed' : 'changed';
    this.#counts[change]++;
    if (this.#keys.length === keysMax) return;
    const bytes = (before?.length ?? 0) + (after?.length ?? 0);
    const fits = this.#bytes + bytes <= valueBytesMax;
    if (fits) this.#bytes += bytes;
    const values = fits
      ? { before: toJsonBytes(before ?? emptyBytes), after: toJsonBytes(after ?? emptyBytes) }
      : undefined;
    this.#keys.push({ key: toJsonBytes(key), change, values, leases });
  }

  addChange({ operations, before }: ReversibleChange, grantsNewLeases: boolean): void {
    for (const [i, op] of operations.entries()) {
      const leases = op.requestPut && findLeaseChange(op.requestPut, before[i], grantsNewLeases);
      this.add(requestOpKey(op), { before: before[i]?.value, after: op.requestPut?.value }, leases);
    }
  }

  get list(): KeyDiffList {
    return { keys: this.#keys, counts: this.#counts };
  }
}
