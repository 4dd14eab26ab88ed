/** Where backups are stored: a directory or an S3 bucket. */
import type { DiskFile } from '../../base/disk.ts';

export interface StorageFileInfo {
  readonly name: string;
  readonly bytes: number;
  /** When the file was last written, by the storage's clock; `Infinity` if unknown. */
  readonly changedMs: number;
  /** Why the file cannot be examined. */
  readonly fault?: string;
  /** The file is in an archive storage class. It can be read only after it has been retrieved. */
  readonly isArchived?: true;
}

/** A file that is being written. */
export interface StagedFile {
  readonly file: DiskFile;
  /**
   * Makes the file durable under its final name. Before this call, no file of that name is visible.
   */
  keep(): Promise<void>;
  /** Removes everything written so far. Also allowed after `keep` has failed. */
  abandon(): Promise<void>;
}

/** Extension of files that are not complete yet. */
export const partialFileSuffix = '.part';

export interface BackupStorage {
  /** The name to show to the user. */
  readonly name: string;
  /**
   * Lists all files whose names begin like those of backups, including incomplete ones (with
   * `partialFileSuffix`).
   */
  list(): Promise<StorageFileInfo[]>;
  stat(name: string): Promise<StorageFileInfo | undefined>;
  /**
   * Reads a small file; undefined if it does not exist.
   * @throws BackupError if it is larger than `smallFileBytesMax`
   */
  read(name: string): Promise<Uint8Array | undefined>;
  /** Writes a small file atomically and durably. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  /** Does nothing if the file does not exist. */
  remove(name: string): Promise<void>;
  stage(name: string): Promise<StagedFile>;
  /** Opens a large file for random access. */
  open(name: string): Promise<DiskFile>;
}

export const smallFileBytesMax = 64 * 1024;

/** Reports the progress of transfers of large files. */
export type StorageTransferProgress = (what: 'upload' | 'download', bytes: number, totalBytes: number) => void;

/** Whether an operation failed because the disk or quota is full. */
export const isOutOfSpaceError = (error: unknown): boolean =>
  ['ENOSPC', 'EDQUOT'].includes(String((Object(error) as NodeJS.ErrnoException).code));
