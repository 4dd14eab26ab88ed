/**
 * Deletes what a compaction has left because of damaged rows. Its scan passes over a damaged tombstone,
 * so that tombstone stays, and with it the versions that it hides. The key in a damaged row may be
 * wrong, so only the index can find them, and it is read completely.
 */
import { compareBytes } from '../../base/bytes.ts';
import type { Backend, KeyVersion, Revision, VersionPlace } from '../../store/backend.ts';

/** Number of versions that one step looks at. */
export const sweptVersions = 128;

export class IndexSweep {
  readonly #backend: Pick<Backend, 'versionsUpTo'>;
  readonly #rev: number;
  readonly #kill: (key: Uint8Array, revision: Revision) => void;
  #place: VersionPlace | undefined;
  /** The versions of the current key, the newest first. */
  readonly #ofKey: KeyVersion[] = [];

  constructor(backend: Pick<Backend, 'versionsUpTo'>, rev: number, kill: (key: Uint8Array, revision: Revision) => void) {
    this.#backend = backend;
    this.#rev = rev;
    this.#kill = kill;
  }

  /** Looks at the next versions. @returns false after the last ones */
  step(): boolean {
    const found: KeyVersion[] = [];
    this.#place = this.#backend.versionsUpTo(this.#rev, this.#place, sweptVersions, found);
    for (const next of found) {
      const [newest] = this.#ofKey;
      if (newest !== undefined && compareBytes(newest.key, next.key) !== 0) this.#endKey();
      this.#ofKey.push(next);
    }
    if (this.#place === undefined) this.#endKey();
    return this.#place !== undefined;
  }

  /** Deletes the oldest version first, so that the key never seems to exist again. */
  #endKey(): void {
    for (let oldest = this.#ofKey.pop(); oldest !== undefined; oldest = this.#ofKey.pop()) {
      const { key, version } = oldest;
      const stays = version.tombstone ? version.main === this.#rev : this.#ofKey.length === 0;
      if (!stays) this.#kill(key, version);
    }
  }
}
