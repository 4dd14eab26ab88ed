/** Everything that the backup commands use. Loaded only when one of them runs. */
import type { Disk } from '../../base/disk.ts';
import { DirectoryStorage } from './folder.ts';
import type { BackupStorage, StorageTransferProgress } from './place.ts';

export { AgeEncryption, isAgeText, isNativeAgeRecipient } from './age-file.ts';
export { BackupError, describeStorageError } from './backup-error.ts';
export { type Manifest, normalizeBackupName, readManifestByName, readBackupCatalog, removeBackup, wasBackupRemoved, findBackupsWithoutManifest } from './catalogue.ts';
export { verifyBackupChains, describeOrphanedChains } from './continuous/check-lines.ts';
export { planChainRetention } from './continuous/keep-lines.ts';
export { findChainsMissingManifest } from './continuous/line.ts';
export { findRecoveryWindows, formatRecoveryWindow } from './continuous/spans.ts';
export {
  verifyBackupContent,
  verifyAgainstManifest,
  mergeBackupContent,
  FullBackupCache,
  openBackup,
  ManifestMismatchError,
  FullBackupCorruptError,
  attachFullBackup,
} from './difference/backup-file.ts';
export { isFullBackupNeeded, filterRemovableBackups } from './difference/whole-backup.ts';
export { rebuildManifest } from './entry-from-file.ts';
export { type RetentionRule, expiredBackups, parseRetentionRules, expiredButUncoveredBackups } from './keep.ts';
export { DecryptionKeyRing } from './key-ring.ts';
export { clockSkewWarningMs, hashBackupFile, makeBackup, BaseMismatch } from './make.ts';
export { withDisplayPath, overlayFileOnDisk } from './with-file.ts';
export { BackupSecretKey } from './sealed-file.ts';
export { Fingerprinter } from './trace.ts';

export interface BackupStorageOptions {
  readonly disk: Disk;
  /** Creates the folder if it does not exist. */
  readonly make: boolean;
  /** URL of the S3 service; if empty, the environment decides. */
  readonly s3Endpoint: string;
  readonly env: NodeJS.ProcessEnv;
  /** Cancels requests to a bucket. */
  readonly stop: AbortSignal | undefined;
  readonly progress?: StorageTransferProgress;
}

/** @throws BackupError */
export async function openBackupStorage(name: string, options: BackupStorageOptions): Promise<BackupStorage> {
  if (!name.startsWith('s3://')) return new DirectoryStorage(name, options.disk, options.make);
  const [{ S3Storage }, { resolveS3Settings }] = await Promise.all([import('./s3.ts'), import('./s3-settings.ts')]);
  return new S3Storage(name, resolveS3Settings(name, options.s3Endpoint, options.env), options.disk, options);
}
