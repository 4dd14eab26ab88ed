/**
 * For the most recently looked-up key, caches its newest version in the older key trees (runs). A write looks up its
 * key before adding a version, so this saves searching those trees twice.
 */
import type { Revision } from '../backend.ts';
import type { LeafCellView } from './cell.ts';
import { indexCellFlag } from './page-format.ts';
import { readCellLease } from './version-cell.ts';

/** Longer keys are not cached. */
const keyBytesMax = 1024;
const none: Revision = { main: -1, sub: 0 };

export class PreviousVersionCache {
  readonly #key = Buffer.allocUnsafeSlow(keyBytesMax);
  #keyBytes = -1;
  /** The revision of the cached key's newest version in the older key trees; `main` is −1 if there is none. */
  revision: Revision = none;
  isLive = false;
  lease = 0n;

  isOf(key: Uint8Array): boolean {
    if (key.length !== this.#keyBytes) return false;
    for (let i = 0; i < key.length; i++) if (key[i] !== this.#key[i]) return false;
    return true;
  }

  /** Caches the result of a lookup. `cell` is the key's newest version in the older key trees, if it has one. */
  set(key: Uint8Array, cell: LeafCellView | undefined): void {
    this.#keyBytes = key.length <= keyBytesMax ? key.length : -1;
    for (let i = 0; i < this.#keyBytes; i++) this.#key[i] = key[i] as number;
    const flags = cell?.flags ?? indexCellFlag.tombstone;
    this.revision = cell === undefined ? none : { main: cell.main, sub: cell.sub };
    this.isLive = (flags & indexCellFlag.tombstone) === 0;
    this.lease = cell !== undefined && flags & indexCellFlag.lease ? readCellLease(cell) : 0n;
  }

  forget(): void {
    this.#keyBytes = -1;
  }
}
