/**
 * Detects an unclean stop. An empty marker file exists from the moment that a member serves until its graceful
 * shutdown, so a start that fails leaves the marker as it found it. Nothing depends on the marker, so no failure to
 * read or change it is an error.
 */
import { type Disk, DiskError } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { runningMarkerName } from '../snap/snapshotter.ts';

export class RunningMarker {
  readonly #disk: Disk;
  readonly #log: Log;
  readonly #dir: string;
  readonly #path: string;

  constructor({ disk, log }: { readonly disk: Disk; readonly log: Log }, snapDir: string) {
    this.#disk = disk;
    this.#log = log;
    this.#dir = snapDir;
    this.#path = `${snapDir}/${runningMarkerName}`;
  }

  /** Logs a warning and returns true if the previous process has left the marker. */
  reportUncleanStop(): boolean {
    if (this.#attempt(() => this.#disk.stat(this.#path)) === undefined) return false;
    this.#log.warn('starting after an unclean stop: the previous process did not shut down gracefully', {
      event: 'uncleanStop',
      hint: 'if its log ends without an error, it was killed or the machine failed: look for an out-of-memory kill in the kernel log (journalctl -k), and check its memory limit',
    });
    return true;
  }

  /** Does not sync, since that could block a member that already serves. */
  create(): void {
    this.#attempt(() => this.#disk.open(this.#path, { write: true, create: true }).close());
  }

  /** Syncs, since the machine may be switched off next. */
  remove(): void {
    this.#attempt(() => {
      if (this.#disk.stat(this.#path) === undefined) return;
      this.#disk.unlink(this.#path);
      this.#disk.syncDir(this.#dir);
    });
  }

  #attempt<T>(work: () => T): T | undefined {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#log.debug('failed to access the marker of a running member', { error: error.message });
      return undefined;
    }
  }
}
