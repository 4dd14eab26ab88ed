/** All keys that the user gave to decrypt backups. */
import type { DiskFile } from '../../base/disk.ts';
import { ageKeyId, type AgeSecrets, isAgeFile, openAgeFile, ageIdentityToRecipient } from './age-file.ts';
import { BackupError } from '../backup-error.ts';
import type { Manifest } from '../catalog.ts';
import { type BackupSecretKey, SecretKeyDecryptingFile, readSecretKeyId } from './encrypted-file.ts';

export interface KeyRingOptions extends AgeSecrets {
  readonly key: BackupSecretKey | undefined;
  /** The keys that earlier releases may have derived from the same key file. */
  readonly legacyKeys?: readonly BackupSecretKey[];
  /** Accept unencrypted backups even if keys are given. */
  readonly allowUnencrypted: boolean;
}

export class DecryptionKeyRing {
  readonly #options: KeyRingOptions;
  readonly #recipients: readonly string[];

  private constructor(options: KeyRingOptions, recipients: readonly string[]) {
    this.#options = options;
    this.#recipients = recipients;
  }

  /** @throws BackupError if an identity is invalid */
  static async of(options: KeyRingOptions): Promise<DecryptionKeyRing> {
    return new DecryptionKeyRing(options, await Promise.all(options.identities.map(ageIdentityToRecipient)));
  }

  get #empty(): boolean {
    const { key, identities, passphrase } = this.#options;
    return key === undefined && identities.length === 0 && passphrase === undefined;
  }

  /** Whether the backup is encrypted and the user gave no key at all. */
  lacksKeyFor(manifest: Pick<Manifest, 'keyId'>): boolean {
    return manifest.keyId !== undefined && this.#empty;
  }

  /** Whether `check` accepts the backup. */
  fits(manifest: Manifest): boolean {
    try {
      this.check(manifest);
      return true;
    } catch (error) {
      if (error instanceof BackupError) return false;
      throw error;
    }
  }

  /**
   * Checks against the manifest whether these keys can decrypt the backup, so that a wrong key is reported before
   * gigabytes are downloaded.
   * @throws BackupError
   */
  check({ name, keyId, recipients }: Pick<Manifest, 'name' | 'keyId' | 'recipients'>): void {
    const { key, allowUnencrypted, passphrase } = this.#options;
    if (keyId === undefined) {
      if (this.#empty || allowUnencrypted) return;
      throw new BackupError(
        `${name} is not encrypted, though a key was given: anyone with write access to the backup location may have put it there`,
        'pass --allow-unencrypted to accept it',
        { reason: 'backupNotEncrypted' },
      );
    }
    if (keyId !== ageKeyId) {
      if (key === undefined)
        throw new BackupError(`${name} is encrypted`, 'give --encryption-key-file or --encryption-key-command', {
          reason: 'encryptionKeyRequired',
        });
      if (this.#keyWithId(keyId) === undefined)
        throw new BackupError(
          `${name} was encrypted with the key ${keyId}, but the given key is ${key.id}`,
          undefined,
          { reason: 'wrongEncryptionKey' },
        );
      return;
    }
    // A rebuilt manifest does not list the recipients.
    if (recipients === undefined && !this.#empty) return;
    if (recipients?.length === 0) {
      if (passphrase === undefined)
        throw new BackupError(`${name} is encrypted with a passphrase`, 'give --passphrase-file', {
          reason: 'passphraseRequired',
        });
    } else if (recipients === undefined || !recipients.some((one) => this.#recipients.includes(one)))
      throw new BackupError(
        `${name} is encrypted${recipients === undefined ? '' : ` for ${recipients.join(', ')}`}`,
        'pass the matching secret key with --identity-file',
        { reason: 'identityRequired' },
      );
  }

  /**
   * Returns the decrypted snapshot in a backup file. Closing the result also closes `file`. If this call fails, `file`
   * stays open.
   * @throws BackupError
   */
  async open(file: DiskFile, manifest: Pick<Manifest, 'name' | 'keyId' | 'recipients'>): Promise<DiskFile> {
    this.check(manifest);
    if (manifest.keyId === undefined) return file;
    if (manifest.keyId === ageKeyId) return openAgeFile(file, this.#options);
    const key = this.#keyWithId(manifest.keyId);
    if (key === undefined) throw new BackupError(`${manifest.name} is encrypted`);
    return new SecretKeyDecryptingFile(file, key);
  }

  #keyWithId(id: string): BackupSecretKey | undefined {
    const { key, legacyKeys = [] } = this.#options;
    return [key, ...legacyKeys].find((one) => one?.id === id);
  }
}

/** Detects the encryption of a file from its first bytes. */
export function detectEncryptionKeyId(file: DiskFile): string | undefined {
  return isAgeFile(file) ? ageKeyId : readSecretKeyId(file);
}
