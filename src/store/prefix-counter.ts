/**
 * Counts the bytes stored under a key prefix, including old versions. It scans the index once, in steps, while the store
 * reports every row that it adds or removes. Tombstones do not count, since a compaction keeps those of its own revision.
 */
import { compareBytes, hasPrefix } from '../base/bytes.ts';
import type { Backend, KeyIndexPosition, KeyVersion } from './backend.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey } from './index/key-index.ts';

/** Index entries per step: about 0.1 ms. */
const versionsPerStep = 128;

/** Reads the next entries of the index. Returns the position at which to continue; undefined at the end. */
export function scanRowSizes(
  backend: Pick<Backend, 'versionsUpTo'>,
  from: KeyIndexPosition | undefined,
  visit: (key: Uint8Array, bytes: number) => void,
): KeyIndexPosition | undefined {
  const found: KeyVersion[] = [];
  const next = backend.versionsUpTo(Infinity, from, versionsPerStep, found);
  for (const { key, version } of found as IndexVersionWithKey[]) if (!version.tombstone) visit(key, version.size);
  return next;
}

export class PrefixCounter {
  readonly #prefix: Uint8Array;
  /** The first index entry that is not counted yet; undefined when the scan is complete. */
  #position: KeyIndexPosition | undefined;
  /** Exact once the scan is complete, and too low until then. */
  bytes = 0;

  constructor(prefix: Uint8Array) {
    this.#prefix = prefix;
    this.#position = { ...firstKeyIndexPosition, key: prefix };
  }

  /** Continues the scan. Returns false when it is complete. */
  scan(backend: Pick<Backend, 'versionsUpTo'>): boolean {
    if (this.#position === undefined) return false;
    const next = scanRowSizes(backend, this.#position, (key, bytes) => {
      if (hasPrefix(key, this.#prefix)) this.bytes += bytes;
    });
    this.#position = next !== undefined && hasPrefix(next.key, this.#prefix) ? next : undefined;
    return this.#position !== undefined;
  }

  /** Records a row that was added or, with negative `bytes`, removed. Rows ahead of the scan are left to the scan. */
  rowChanged(key: Uint8Array, main: number, sub: number, bytes: number): void {
    if (!hasPrefix(key, this.#prefix)) return;
    const at = this.#position;
    if (at === undefined || (compareBytes(key, at.key) || at.main - main || at.sub - sub) < 0) this.bytes += bytes;
  }
}
