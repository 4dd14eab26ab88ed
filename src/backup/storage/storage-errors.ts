/** Tells a storage that did not answer, and one that refused, from a file that is corrupt. */
import { BackupError, describeStorageError } from '../backup-error.ts';
import type { BackupStorage, StorageFileInfo } from './storage.ts';

/** The service did not answer, failed or was throttled. A write may have been carried out, and a retry may succeed. */
export class StorageUnavailableError extends BackupError {}

/** The service refused the request, as for a missing permission or a write-once object. Directories never throw it. */
export class StorageRefusedError extends BackupError {}

/** What a network file system reports while its server is unreachable. */
const unavailableCodes: ReadonlySet<unknown> = new Set([
  'EAGAIN',
  'ECONNABORTED',
  'ECONNRESET',
  'EHOSTDOWN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTCONN',
  'ESTALE',
  'ETIMEDOUT',
]);

/** Whether an error says nothing about the file, because the storage did not answer. */
export const isStorageUnavailable = (error: unknown): boolean =>
  error instanceof StorageUnavailableError || unavailableCodes.has((Object(error) as NodeJS.ErrnoException).code);

/**
 * Runs `write`, which creates a file under a new name. If the reply to a write is lost, a write-once bucket refuses
 * every retry, so a refusal counts as success if the file is there.
 * @param isWritten  whether the stored file is the intended one
 */
export async function createOnce(
  storage: BackupStorage,
  name: string,
  write: () => Promise<void>,
  isWritten: (stored: StorageFileInfo) => boolean | Promise<boolean>,
): Promise<void> {
  try {
    await write();
  } catch (error) {
    if (!(error instanceof StorageRefusedError)) throw error;
    try {
      const stored = await storage.stat(name);
      if (stored !== undefined && (await isWritten(stored))) return;
    } catch (checkError) {
      // Rethrows anything that is not a storage error. Otherwise the refusal is the better explanation.
      describeStorageError(checkError);
    }
    throw error;
  }
}

/** `createOnce` for a small file whose name nobody else writes. */
export const createFileOnce = (storage: BackupStorage, name: string, bytes: Uint8Array): Promise<void> =>
  createOnce(
    storage,
    name,
    () => storage.write(name, bytes),
    (stored) => stored.bytes === bytes.length,
  );
