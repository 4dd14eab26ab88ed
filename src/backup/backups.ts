/**
 * What `backup run`, `list`, `prune` and `relist` load when they run. Help and completion load the file of every
 * command, so those files do not import this code at the top.
 */
import type { Disk } from '../base/disk.ts';
import { DirectoryStorage } from './storage/directory-storage.ts';
import type { BackupStorage, StorageTransferProgress } from './storage/storage.ts';

export {
  type Manifest,
  normalizeBackupName,
  readBackupCatalog,
  removeBackup,
  findBackupsWithoutManifest,
} from './catalog.ts';
export { describeOrphanedChains } from './continuous/verify-chains.ts';
export { planChainRetention } from './retention/chain-retention.ts';
export { findChainsMissingManifest } from './continuous/chain.ts';
export { findRecoveryWindows, formatRecoveryWindow } from './restore/recovery-windows.ts';
export { verifyBackupContent } from './backup-file.ts';
export { filterRemovableBackups } from './differential/full-backup.ts';
export { rebuildManifest } from './rebuild-manifest.ts';
export { expiredBackups, parseRetentionRules, expiredButUncoveredBackups } from './retention/retention.ts';
export { DecryptionKeyRing } from './crypto/key-ring.ts';
export { clockSkewWarningMs, makeBackup, BaseMismatch } from './take-backup.ts';

export interface BackupStorageOptions {
  readonly disk: Disk;
  /** Creates the directory if it does not exist. */
  readonly make: boolean;
  /** URL of the S3 service; if empty, it is taken from the environment. */
  readonly s3Endpoint: string;
  readonly env: NodeJS.ProcessEnv;
  /** Cancels requests to a bucket. */
  readonly stop: AbortSignal | undefined;
  readonly progress?: StorageTransferProgress;
}

/** @throws BackupError */
export async function openBackupStorage(name: string, options: BackupStorageOptions): Promise<BackupStorage> {
  if (!name.startsWith('s3://')) return new DirectoryStorage(name, options.disk, options.make);
  const [{ S3Storage }, { resolveS3Settings }] = await Promise.all([
    import('./storage/s3/s3-storage.ts'),
    import('./storage/s3/s3-settings.ts'),
  ]);
  return new S3Storage(name, await resolveS3Settings(name, options.s3Endpoint, options.env), options.disk, options);
}
