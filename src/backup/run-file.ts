/**
 * The sign file beside a backup that is being made or removed. If there is a sign but no entry, the
 * backup is incomplete and will be removed. Some places do not allow removing files. There, the
 * sign is overwritten at the end to say that the backup is complete.
 */
import { describeStorageError } from './backup-error.ts';
import type { BackupStorage } from './storage/storage.ts';

const completeText = 'whole\n';

/** @param sign  name of the sign file */
export async function finishRunFile(place: BackupStorage, sign: string): Promise<void> {
  try {
    await place.remove(sign);
  } catch {
    await place.write(sign, Buffer.from(completeText, 'latin1'));
  }
}

/** Whether the backup beside a sign is complete. Also true if this cannot be determined. */
export async function isBackupRunComplete(place: BackupStorage, sign: string): Promise<boolean> {
  try {
    return Buffer.from((await place.read(sign)) ?? []).toString('latin1') === completeText;
  } catch (error) {
    describeStorageError(error);
    return true;
  }
}
