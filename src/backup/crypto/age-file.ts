/**
 * Encrypts and decrypts backups in the format of the tool age (age-encryption.org/v1), so
 * `age --decrypt` can read them without tsetcd. The machine that makes the backups needs only
 * public keys.
 *
 * age's own library writes and reads the header, which holds the file key encrypted for each
 * recipient. The payload is handled here, since that library takes minutes for gigabytes. It
 * consists of a nonce of 16 bytes and chunks of 64 KiB, encrypted with ChaCha20-Poly1305. The
 * payload key is HKDF-SHA-256 of the file key, with the nonce as salt and `payload` as info. The
 * nonce of a chunk is its number in eleven bytes, followed by 1 for the last chunk and 0 for
 * others.
 */
import { Decrypter, Encrypter, identityToRecipient, type Recipient } from 'age-encryption';
import { hkdfSync, randomBytes } from 'node:crypto';
import type { DiskFile } from '../../base/disk.ts';
import { AgePassphraseIdentity, AgePassphraseRecipient } from './age-passphrase.ts';
import { BackupError } from '../backup-error.ts';
import { type ChunkCipher, DecryptingChunkedFile, EncryptingChunkWriter } from './chunked-file.ts';
import type { BackupEncryption, BackupEncryptor } from './encryption.ts';

const firstLine = 'age-encryption.org/v1\n';
/** Manifests contain this in place of a key id. */
export const ageKeyId = 'age';
const nonceBytes = 16;
const chunkBytes = 64 * 1024;
const tagBytes = 16;
/** A recipient takes 100 bytes of the header, a post-quantum one 1.5 kB. */
const headerBytesMax = 256 * 1024;
/**
 * Size limit for the list of public keys in a manifest: half of a manifest's maximum size, leaving the rest for its
 * other fields. A longer list is omitted, since backups can be decrypted without it.
 */
const listedBytesMax = 32 * 1024;

function createChunkCipher(fileKey: Uint8Array, nonce: Uint8Array): ChunkCipher {
  return {
    algorithm: 'chacha20-poly1305',
    key: Buffer.from(hkdfSync('sha256', fileKey, nonce, 'payload', 32)),
    nonce: (chunk, last) => {
      const b = Buffer.alloc(12);
      b.writeBigUInt64BE(BigInt(chunk), 3);
      b[11] = last ? 1 : 0;
      return b;
    },
  };
}

/** Whether tsetcd can decrypt with the identity of this recipient. Keys in hardware need a plugin of age. */
export const isNativeAgeRecipient = (recipient: string): boolean => /^age1(pq1)?[^1]+$/.test(recipient);

/** Encrypts for the holders of identities that belong to these recipients, or of the passphrase. */
export class AgeEncryption implements BackupEncryption {
  readonly #recipients: readonly string[];
  readonly #passphrase: AgePassphraseRecipient | undefined;
  readonly isOf?: (file: DiskFile) => Promise<boolean>;

  constructor(
    to: { readonly recipients: readonly string[] } | { readonly passphrase: string; readonly workFactor?: number },
  ) {
    this.#recipients = 'recipients' in to ? to.recipients : [];
    this.#passphrase = 'recipients' in to ? undefined : new AgePassphraseRecipient(to.passphrase, to.workFactor);
    if ('passphrase' in to) this.isOf = (file) => passphraseDecryptsAge(file, to.passphrase);
    for (const recipient of this.#recipients)
      try {
        new Encrypter().addRecipient(recipient);
      } catch {
        throw invalidRecipientError(recipient);
      }
    const postQuantumCount = this.#recipients.filter((one) => /^age1(tag)?pq1/.test(one)).length;
    if (postQuantumCount > 0 && postQuantumCount < this.#recipients.length)
      throw new BackupError(
        'post-quantum and classic recipients cannot be mixed: the backup would be only as strong as the classic key',
        'use recipients of one kind',
      );
  }

  get recipients(): readonly string[] {
    return this.#recipients;
  }

  async begin(): Promise<BackupEncryptor> {
    const { header, fileKey } = await this.#createHeader();
    if (header.length > headerBytesMax) throw new BackupError(`${this.#recipients.length} recipients are too many`);
    const isListed = this.#recipients.join().length <= listedBytesMax;
    let nonce = Buffer.alloc(0);
    return {
      note: { keyId: ageKeyId, ...(isListed ? { recipients: this.#recipients } : {}) },
      writer: (out) => {
        // Random for each file: a key and nonce must never be reused for different plaintexts.
        nonce = randomBytes(nonceBytes);
        out(Buffer.concat([header, nonce]));
        return new EncryptingChunkWriter(createChunkCipher(fileKey, nonce), chunkBytes, out);
      },
      reader: (file) =>
        new DecryptingChunkedFile(file, {
          from: header.length + nonceBytes,
          chunkBytes,
          cipher: createChunkCipher(fileKey, nonce),
        }),
    };
  }

  /**
   * The library has no function that returns only a header. So encrypt an empty file, and remove
   * the nonce and the one empty chunk.
   */
  async #createHeader(): Promise<{ readonly header: Uint8Array; readonly fileKey: Uint8Array }> {
    const encrypter = new Encrypter();
    let fileKey: Uint8Array | undefined;
    for (const recipient of this.#recipients) encrypter.addRecipient(recipient);
    if (this.#passphrase !== undefined) encrypter.addRecipient(this.#passphrase);
    // Only recipients see the file key. One more of our own would count as post-quantum, which rules out classic ones.
    const own = encrypter as unknown as { recipients: readonly Recipient[] };
    own.recipients = own.recipients.map((recipient) => ({
      wrapFileKey: (key) => {
        fileKey = Uint8Array.from(key);
        return recipient.wrapFileKey(key);
      },
    }));
    const header = (await encrypter.encrypt(new Uint8Array(0))).slice(0, -(nonceBytes + tagBytes));
    if (fileKey === undefined) throw new TypeError('none of the keys in the file');
    return { header, fileKey };
  }
}

/**
 * Errors end up in logs. The user may have named a file with secret keys by mistake, so show only
 * text that is public.
 */
function invalidRecipientError(recipient: string): BackupError {
  if (/^AGE-(SECRET-KEY|PLUGIN)-/i.test(recipient))
    return new BackupError(
      'an age secret key was given as a recipient',
      'give its public key: `age-keygen -y FILE` prints it',
      { reason: 'secretKeyAsRecipient' },
    );
  const what = /^(age1|ssh-)/.test(recipient) ? `"${recipient}"` : 'one of the recipients';
  return new BackupError(
    `${what} is not an age public key`,
    'use a key from age-keygen, which begins with age1; SSH and plugin keys are not supported',
    { reason: 'invalidRecipient' },
  );
}

/** @throws BackupError for the armored (text) format, which can only be read from the beginning */
export function isAgeFile(file: DiskFile): boolean {
  const begin = Buffer.alloc(firstLine.length);
  file.read(begin, 0);
  const text = begin.toString('latin1');
  if (isArmored(text))
    throw new BackupError(
      `${file.path} is in age's ASCII format (--armor), which is not supported`,
      'decrypt it with `age --decrypt`, and use `snapshot restore`',
      { reason: 'armoredAgeFile' },
    );
  return text === firstLine;
}

const isArmored = (text: string): boolean => text.startsWith('-----BEGIN AGE');

/** Whether this is a file in age's format, binary or armored. */
export const isAgeText = (text: string): boolean => isArmored(text) || text.startsWith(firstLine);

/** Secrets that decrypt age files: identities (secret keys) and passphrases. */
export interface AgeSecrets {
  readonly identities: readonly string[];
  readonly passphrase: string | undefined;
  /** Tried after `passphrase`: the ways in which earlier releases may have decoded the same passphrase file. */
  readonly legacyPassphrases?: readonly string[];
}

/** @throws BackupError if the secrets do not decrypt the file, or if the file was changed */
export async function openAgeFile(
  file: DiskFile,
  { identities, passphrase, legacyPassphrases = [] }: AgeSecrets,
): Promise<DiskFile> {
  const begin = Buffer.alloc(Math.min(headerBytesMax, file.size()));
  file.read(begin, 0);
  const mac = begin.indexOf('\n--- ');
  const end = mac < 0 ? -1 : begin.indexOf('\n', mac + 1);
  if (end < 0)
    throw new BackupError(`${file.path} is corrupt: its header is incomplete`, undefined, {
      reason: 'ageHeaderIncomplete',
    });
  const header = begin.subarray(0, end + 1);
  const decrypter = new Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  if (passphrase !== undefined)
    for (const one of [passphrase, ...legacyPassphrases]) decrypter.addIdentity(new AgePassphraseIdentity(one));
  let fileKey: Uint8Array;
  try {
    fileKey = await decrypter.decryptHeader(Uint8Array.from(header));
  } catch (error) {
    throw new BackupError(
      `${file.path} cannot be opened: ${(error as Error).message}`,
      'give the identity or passphrase that it was encrypted for',
      {
        cause: error,
        reason: 'ageDecryptionFailed',
      },
    );
  }
  const nonce = Buffer.alloc(nonceBytes);
  file.read(nonce, header.length);
  return new DecryptingChunkedFile(file, {
    from: header.length + nonceBytes,
    chunkBytes,
    cipher: createChunkCipher(fileKey, nonce),
  });
}

async function passphraseDecryptsAge(file: DiskFile, passphrase: string): Promise<boolean> {
  try {
    await openAgeFile(file, { identities: [], passphrase });
    return true;
  } catch (error) {
    if (error instanceof BackupError) return false;
    throw error;
  }
}

/**
 * Returns the public key of an identity.
 * @throws BackupError if the text is not an identity
 */
export async function ageIdentityToRecipient(identity: string): Promise<string> {
  try {
    return await identityToRecipient(identity);
  } catch (error) {
    if (/^(AGE-PLUGIN-|-----BEGIN )/.test(identity))
      throw new BackupError(
        'SSH and plugin keys are not supported for decryption',
        'try to decrypt the backup with `age --decrypt -i FILE`',
        { reason: 'unsupportedIdentity' },
      );
    throw new BackupError(
      'this is not an age identity',
      'an identity is a secret key from age-keygen, and begins with AGE-SECRET-KEY-',
      {
        cause: error,
        reason: 'invalidIdentity',
      },
    );
  }
}
