/**
 * Deletes the rows that a compaction missed because of corrupt rows. The compaction's scan skips a corrupt tombstone,
 * so that tombstone remains, along with the versions that it hides. The key in a corrupt row may be wrong, so these
 * rows can only be found by reading the whole index.
 */
import { compareBytes } from '../../base/bytes.ts';
import type { Backend, KeyVersion, Revision, KeyIndexPosition } from '../../store/backend.ts';

/** Number of versions that one step examines. */
export const indexSweepVersionsPerStep = 128;

export class CompactionIndexSweep {
  readonly #backend: Pick<Backend, 'versionsUpTo'>;
  readonly #rev: number;
  readonly #deleteRow: (key: Uint8Array, revision: Revision) => void;
  #position: KeyIndexPosition | undefined;
  /** The versions of the current key, the newest first. */
  readonly #keyVersions: KeyVersion[] = [];

  constructor(
    backend: Pick<Backend, 'versionsUpTo'>,
    rev: number,
    kill: (key: Uint8Array, revision: Revision) => void,
  ) {
    this.#backend = backend;
    this.#rev = rev;
    this.#deleteRow = kill;
  }

  /** Examines the next versions. @returns false when none are left */
  step(): boolean {
    const found: KeyVersion[] = [];
    this.#position = this.#backend.versionsUpTo(this.#rev, this.#position, indexSweepVersionsPerStep, found);
    for (const next of found) {
      const [newest] = this.#keyVersions;
      if (newest !== undefined && compareBytes(newest.key, next.key) !== 0) this.#endKey();
      this.#keyVersions.push(next);
    }
    if (this.#position === undefined) this.#endKey();
    return this.#position !== undefined;
  }

  /** Deletes the obsolete versions of the current key, oldest first, so that a deleted key never reappears. */
  #endKey(): void {
    for (let oldest = this.#keyVersions.pop(); oldest !== undefined; oldest = this.#keyVersions.pop()) {
      const { key, version } = oldest;
      const stays = version.tombstone ? version.main === this.#rev : this.#keyVersions.length === 0;
      if (!stays) this.#deleteRow(key, version);
    }
  }
}
