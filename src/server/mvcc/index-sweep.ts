/**
 * Deletes what a compaction has left because of damaged rows. Its scan passes over a damaged tombstone,
 * so that tombstone stays, and with it the versions that it hides. The key in a damaged row may be
 * wrong, so only the index can find them, and it is read completely.
 */
import { compareBytes } from '../../base/bytes.ts';
import type { Backend, KeyVersion, Revision, KeyIndexPosition } from '../../store/backend.ts';

/** Number of versions that one step looks at. */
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

  /** Looks at the next versions. @returns false after the last ones */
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

  /** Deletes the oldest version first, so that the key never seems to exist again. */
  #endKey(): void {
    for (let oldest = this.#keyVersions.pop(); oldest !== undefined; oldest = this.#keyVersions.pop()) {
      const { key, version } = oldest;
      const stays = version.tombstone ? version.main === this.#rev : this.#keyVersions.length === 0;
      if (!stays) this.#deleteRow(key, version);
    }
  }
}
