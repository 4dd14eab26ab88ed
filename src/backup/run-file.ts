/**
 * The run file (`.run`) beside a backup that is being made or removed. A backup with a run file but no manifest is
 * incomplete and will be removed. If the storage forbids removing files, the run file is overwritten at the end to mark
 * the backup as complete.
 */
import { describeStorageError } from './backup-error.ts';
import type { BackupStorage } from './storage/storage.ts';

const completeText = 'whole\n';

/** @param sign  name of the run file */
export async function finishRunFile(storage: BackupStorage, sign: string): Promise<void> {
  try {
    await storage.remove(sign);
  } catch {
    await storage.write(sign, Buffer.from(completeText, 'latin1'));
  }
}

/** Whether the backup beside a run file is complete. Also true if this cannot be determined. */
export async function isBackupRunComplete(storage: BackupStorage, sign: string): Promise<boolean> {
  try {
    return Buffer.from((await storage.read(sign)) ?? []).toString('latin1') === completeText;
  } catch (error) {
    describeStorageError(error);
    return true;
  }
}
