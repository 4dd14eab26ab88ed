/** The keys that the operations of a transaction have deleted so far. */
import type { DeleteRangeRequest } from '../../api/gen/etcdserverpb.ts';
import { bytesToLatin1 } from '../../base/bytes.ts';
import { KeyRangeSet, toStoreRangeEnd } from '../../store/key-ranges.ts';

/** Sorts after every key, since key characters are at most `\xff`. */
const endOfKeys = '\u0100';

export class TxnDeletedKeys {
  readonly #deleted = new KeyRangeSet();
  /** Keys that were put again after they were deleted. */
  readonly #putAgain = new Set<string>();

  delete({ key, rangeEnd }: DeleteRangeRequest): void {
    const from = bytesToLatin1(key);
    const end = toStoreRangeEnd(rangeEnd);
    const to = end === undefined ? from + '\0' : end.length === 0 ? endOfKeys : bytesToLatin1(end);
    this.#deleted.add(from, to);
    for (const again of this.#putAgain) if (again >= from && again < to) this.#putAgain.delete(again);
  }

  put(key: Uint8Array): void {
    const text = bytesToLatin1(key);
    if (this.#deleted.has(text)) this.#putAgain.add(text);
  }

  has(key: Uint8Array): boolean {
    const text = bytesToLatin1(key);
    return this.#deleted.has(text) && !this.#putAgain.has(text);
  }
}
