import type { Reporter } from '../ops/reporter.ts';
import type { OfflineTools } from './offline-tools.ts';
import type { BackupStorage } from './storage/storage.ts';

/** An open backup location, with everything that reading it needs. */
export interface StorageContext extends OfflineTools {
  readonly storage: BackupStorage;
  readonly reporter: Reporter;
  /** Removes the progress line from the terminal, so that something can be printed. */
  quiet(): void;
}
