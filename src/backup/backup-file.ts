/** Opens full and differential backups for reading. */
import type { DiskFile } from '../base/disk.ts';
import type { BackendBuilder } from '../store/backend.ts';
import type { StoreContent } from '../store/bbolt/bolt-store.ts';
import { BackupError } from './backup-error.ts';
import type { Manifest } from './catalog.ts';
import type { DecryptionKeyRing } from './crypto/key-ring.ts';
import { hashBackupFile } from './take-backup.ts';
import type { BackupStorage } from './storage/storage.ts';
import { withDisplayPath } from './file-overlay.ts';
import { DifferentialBackup, type FullBackupRef } from './differential/differential-backup.ts';
import { RetainedRowSet, TooManyRetainedRowsError } from './differential/retained-rows.ts';
import type { OfflineTools } from './offline-tools.ts';
import { OfflineToolError } from '../server/offline/errors.ts';

/**
 * A backup after decryption. Reading it always yields a full snapshot: for a differential backup, the snapshot of the
 * full backup that it is based on.
 */
export interface DecryptedBackup extends DiskFile {
  /** For a differential backup: what it adds to this file. */
  readonly differential?: DifferentialBackup;
}

/** A backup together with its file as stored, which may be encrypted. */
export interface OpenedBackup extends DecryptedBackup {
  readonly stored: DiskFile;
}

/** The full backup that a differential backup depends on is corrupt, so neither can be restored. */
export class FullBackupCorruptError extends BackupError {}

/** A valid snapshot, but not the one that the manifest describes. */
export class ManifestMismatchError extends BackupError {}

const checksumMismatchText = 'checksum mismatch: it was altered or replaced';

type ContentVisitor = Pick<BackendBuilder, 'addRow' | 'addEntry'>;

/** Verifies several backups that depend on the same full backup, fetching and reading it only once. */
export class FullBackupCache {
  #last: { readonly name: string; readonly file: DiskFile; rows?: Uint8Array } | undefined;

  async open({ name }: FullBackupRef, open: () => Promise<DiskFile>): Promise<DiskFile> {
    if (this.#last?.name !== name) {
      this.close();
      this.#last = { name, file: await open() };
    }
    const { file } = this.#last;
    return { ...withDisplayPath(file, file.path), close: () => undefined };
  }

  /**
   * Reads a backup completely, like `verifyBackupContent`. For a differential backup, the visitor `see` does not
   * receive the rows of its full backup.
   */
  async check(
    tools: OfflineTools,
    file: DecryptedBackup,
    see?: ContentVisitor,
  ): Promise<{ readonly revision: number }> {
    const { differential } = file;
    if (differential === undefined || this.#last === undefined) return verifyBackupContent(tools, file, see);
    const { offline, tool } = tools;
    const { revision } = await offline.checkSnapshotRestorable(tool, differential.snapshot, see);
    const last = this.#last;
    try {
      last.rows ??= await withFullBackupErrors(differential, async () => {
        await verifyFullBackupChecksum(file, differential);
        return readPackedRows(tools, file);
      });
    } catch (error) {
      if (!(error instanceof TooManyRetainedRowsError)) throw error;
      return verifyBackupContent(tools, file);
    }
    differential.checkRows(last.rows);
    return { revision: Math.max(revision, differential.since.revision) };
  }

  close(): void {
    this.#last?.file.close();
    this.#last = undefined;
  }
}

/**
 * Opens and decrypts a backup. For a differential backup, also opens its full backup. Closing the result closes all
 * files.
 * @param last  a cache, so that backups based on the same full backup open it only once
 * @throws BackupError
 */
export async function openBackup(
  storage: BackupStorage,
  manifest: Pick<Manifest, 'name' | 'keyId' | 'recipients'>,
  keys: DecryptionKeyRing,
  last?: FullBackupCache,
): Promise<OpenedBackup> {
  const stored = await openStoredFile(storage, manifest);
  try {
    const file = await attachFullBackup(storage, await keys.open(stored, manifest), keys, last);
    const { differential } = file;
    return { ...withDisplayPath(file, file.path), ...(differential && { differential }), stored };
  } catch (error) {
    stored.close();
    throw error;
  }
}

const openStoredFile = async (storage: BackupStorage, { name }: Pick<Manifest, 'name'>): Promise<DiskFile> =>
  withDisplayPath(await storage.open(name), `${storage.name}/${name}`);

/**
 * Attaches the full backup if the decrypted file is a differential one.
 * @throws BackupError if it is missing
 */
export async function attachFullBackup(
  storage: BackupStorage,
  file: DiskFile,
  keys: DecryptionKeyRing,
  last?: FullBackupCache,
): Promise<DecryptedBackup> {
  const differential = DifferentialBackup.in(file);
  if (differential === undefined) return file;
  const { since } = differential;
  const found = await storage.stat(since.name);
  if (found?.bytes !== since.bytes)
    throw new BackupError(
      `${file.path} needs ${since.name}, which is ${found === undefined ? 'missing' : 'not the original file'}`,
    );
  const open = async (): Promise<DiskFile> => openFullBackup(storage, since, keys, since.sha256);
  const whole = await (last?.open(since, open) ?? open());
  const close = (): void => {
    whole.close();
    file.close();
  };
  return { ...withDisplayPath(whole, whole.path), close, differential };
}

/**
 * The decrypted content of the full backup that a differential backup depends on.
 * @param sha256  checked if the file is encrypted, since the same key would also open another backup substituted for it
 * @throws BackupError
 */
async function openFullBackup(
  storage: BackupStorage,
  manifest: Pick<Manifest, 'name' | 'keyId' | 'recipients'>,
  keys: DecryptionKeyRing,
  sha256: string,
): Promise<DiskFile> {
  const file = await openStoredFile(storage, manifest);
  try {
    if (manifest.keyId !== undefined && (await hashBackupFile(file)).sha256 !== sha256)
      throw new BackupError(`${file.path} is corrupt, or was altered or replaced`, undefined, {
        reason: 'backupFileReplaced',
      });
    return await keys.open(file, manifest);
  } catch (error) {
    file.close();
    throw error;
  }
}

/**
 * Returns the store that a backup represents: `snapshot` itself for a full backup, or `snapshot` combined with the
 * later changes for a differential one.
 */
export const mergeBackupContent = ({ differential }: DecryptedBackup, snapshot: StoreContent): StoreContent =>
  differential?.over(snapshot) ?? snapshot;

/**
 * Reads a backup completely, as a restore would.
 * @param see  called with all rows and entries
 * @throws OfflineToolError, BackupError
 */
export async function verifyBackupContent(
  { offline, tool }: OfflineTools,
  file: DecryptedBackup,
  see?: ContentVisitor,
): Promise<{ readonly revision: number }> {
  const { differential } = file;
  if (differential === undefined) return offline.checkSnapshotRestorable(tool, file, see);
  await offline.checkSnapshotRestorable(tool, differential.snapshot);
  return withFullBackupErrors(differential, async () => {
    await verifyFullBackupChecksum(file, differential);
    return offline.checkSnapshotRestorable(tool, file, see, (whole) => differential.over(whole));
  });
}

/**
 * Checks that the file is the one that the manifest describes. Replaying changes onto a different snapshot would mix
 * two stores.
 * @throws ManifestMismatchError
 */
export async function verifyAgainstManifest({ stored }: OpenedBackup, { sha256, isAltered }: Manifest): Promise<void> {
  // The checksum in an altered manifest may be wrong.
  if (isAltered !== true && (await hashBackupFile(stored)).sha256 !== sha256)
    throw new ManifestMismatchError(checksumMismatchText);
}

/**
 * Checks that the full backup is the one that the differential backup was based on, since any other would mix two
 * stores. `openFullBackup` has already checked encrypted files.
 * @throws BackupError
 */
async function verifyFullBackupChecksum(whole: DiskFile, { since }: DifferentialBackup): Promise<void> {
  if (since.keyId === undefined && (await hashBackupFile(whole)).sha256 !== since.sha256)
    throw new BackupError(checksumMismatchText);
}

/**
 * Adds the full backup's name to errors from reading it.
 * @throws FullBackupCorruptError
 */
async function withFullBackupErrors<T>({ since }: DifferentialBackup, read: () => Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof OfflineToolError || error instanceof BackupError)) throw error;
    throw new FullBackupCorruptError(`it needs ${since.name}, which is corrupt: ${error.message}`, undefined, {
      cause: error,
    });
  }
}

/**
 * Reads a full backup and lists the revisions of its rows.
 * @returns the list in the compressed format of `retained-rows.ts`
 * @throws TooManyRetainedRowsError, OfflineToolError
 */
async function readPackedRows({ offline, tool }: OfflineTools, whole: DiskFile): Promise<Uint8Array> {
  const rows = new RetainedRowSet();
  await offline.checkSnapshotRestorable(tool, whole, {
    addRow: ({ main, sub }) => rows.addRow(main, sub),
    addEntry: () => undefined,
  });
  return rows.pack();
}
