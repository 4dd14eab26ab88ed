import type { Reporter } from '../ops/reporter.ts';
import type * as backupTools from './backups.ts';
import type { OfflineTools } from './offline-tools.ts';
import type { BackupStorage } from './storage/storage.ts';

export type BackupToolsModule = typeof backupTools;

/** An open backup location, with everything that reading it needs. */
export interface StorageContext extends OfflineTools {
  readonly backups: BackupToolsModule;
  readonly storage: BackupStorage;
  readonly reporter: Reporter;
  /** Removes the progress line from the terminal, so that something can be printed. */
  quiet(): void;
}
