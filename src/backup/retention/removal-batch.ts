/**
 * Announces the removal of many full backups, so that one listing of the location shows which of them concurrent
 * differential backups need. `differential/full-backup.ts` describes the protocol.
 */
import { announceRemoval, isRemovalAnnounced, type Manifest, wasBackupRemoved, withdrawRemoval } from '../catalog.ts';
import { findNewlyNeededFullBackups } from '../differential/full-backup.ts';
import type { BackupStorage } from '../storage/storage.ts';

/** A bucket removes this many backups within the ten minutes after which backup jobs clean up the markers. */
const backupsMax = 1000;

/** The arguments of `removeBackup`. */
export interface RemovalCheck {
  readonly isNeeded: () => Promise<boolean>;
  readonly isAnnounced: boolean;
}

export class RemovalBatch {
  readonly #storage: BackupStorage;
  readonly #known: readonly Manifest[];
  /** The backups that got a marker, and whose removal has not begun. */
  readonly #announced = new Set<Manifest>();
  #needed: ReadonlySet<string> | undefined;

  /** @param known  the manifests that existed when the removal was decided */
  constructor(storage: BackupStorage, known: readonly Manifest[]) {
    this.#storage = storage;
    this.#known = known;
  }

  /** Announces the first backups, and returns the size of the batch. On a full disk, it is one backup without a marker. */
  async announce(backups: readonly Manifest[], stop: AbortSignal | undefined): Promise<number> {
    for (const manifest of backups.slice(0, backupsMax)) {
      stop?.throwIfAborted();
      if (!(await announceRemoval(this.#storage, manifest))) break;
      this.#announced.add(manifest);
    }
    return Math.max(1, this.#announced.size);
  }

  async prepareCheck(manifest: Manifest): Promise<RemovalCheck> {
    const storage = this.#storage;
    const isAnnounced = this.#announced.delete(manifest) && (await isRemovalAnnounced(storage, manifest));
    const isNeeded = async (): Promise<boolean> => {
      // Without the marker, a backup job may have chosen this backup since the listing.
      if (this.#needed === undefined || !(isAnnounced || (await wasBackupRemoved(storage, manifest))))
        this.#needed = await findNewlyNeededFullBackups(storage, this.#known);
      return this.#needed?.has(manifest.name) ?? true;
    };
    return { isNeeded, isAnnounced };
  }

  /** Removes the markers that are left after an interruption. */
  async withdrawRest(): Promise<void> {
    try {
      for (const manifest of this.#announced) await withdrawRemoval(this.#storage, manifest);
    } catch {
      // A later backup job removes them.
    }
  }
}
