import type { DiskFile } from '../../base/disk.ts';
import type { EncryptingChunkWriter } from './chunked-file.ts';

/** A method to encrypt backups: a secret key, age recipients or a passphrase. */
export interface BackupEncryption {
  /** The public keys, if the method has any. */
  readonly recipients?: readonly string[];
  begin(): Promise<BackupEncryptor>;
  /**
   * Decrypts a file that was encrypted with this key. Absent if the method cannot decrypt by itself, as with public
   * keys.
   * @throws BackupError
   */
  open?(file: DiskFile): DiskFile;
  /**
   * Whether a file was encrypted with the same passphrase. Absent for other methods, where the key ids can be compared.
   */
  isOf?(file: DiskFile): Promise<boolean>;
}

/** Encrypts one backup. */
export interface BackupEncryptor {
  /** The encryption metadata for the backup's manifest. */
  readonly note: { readonly keyId: string; readonly recipients?: readonly string[] };
  /**
   * Returns a writer that encrypts one file and passes the ciphertext to `out`. Call it again to start over, as when
   * the snapshot has to be fetched from another member.
   */
  writer(out: (bytes: Uint8Array) => void): EncryptingChunkWriter;
  /**
   * Decrypts the output of the last writer. This works without the secret key, since the key of
   * this one file is still in memory.
   */
  reader(file: DiskFile): DiskFile;
}
