/**
 * The format of backups that are encrypted with a secret key (`--encryption-key-file`):
 *
 *   0   8  "tsetcdBK"
 *   8   1  version of the format: 1
 *   9   1  size of a chunk as a power of two: 16
 *   10  6  zeros
 *   16  16 id of the key
 *   32  32 salt
 *   64     chunks, each followed by its tag of 16 bytes; only the last one may be shorter
 *
 * The chunks are encrypted with AES-256-GCM. Each file has a key of its own, HKDF-SHA-256 of key
 * and salt, so chunk numbers can serve as nonces: three zeros, 1 for the last chunk or 0 for
 * others, and the chunk's number in eight bytes. Each chunk also authenticates the first 64 bytes.
 * So missing, repeated or reordered chunks are detected.
 */
import { hkdfSync, randomBytes } from 'node:crypto';
import type { DiskFile } from '../../base/disk.ts';
import { BackupError } from '../backup-error.ts';
import { type ChunkCipher, DecryptingChunkedFile, EncryptingChunkWriter } from './chunked-file.ts';
import type { BackupEncryption, BackupEncryptor } from './encryption.ts';

const magic = Buffer.from('tsetcdBK', 'latin1');
const formatVersion = 1;
const chunkPower = 16;
const headerBytes = 64;
const keyIdAt = 16;
const saltAt = 32;
const saltBytes = 32;

/** The key must be random, not a password, since nothing here slows down guessing. */
const keyBytesMin = 32;
const keyBytesMax = 4096;

export class BackupSecretKey implements BackupEncryption {
  readonly #secret: Uint8Array;
  /** Identifies the key without revealing anything about it. */
  readonly id: string;

  /**
   * @param text  content of a key file; line breaks at the end are ignored
   * @throws BackupError
   */
  constructor(text: Uint8Array) {
    let end = text.length;
    while (end > 0 && (text[end - 1] === 10 || text[end - 1] === 13)) end--;
    const hint = 'make one with: openssl rand -hex 32';
    if (end < keyBytesMin) throw new BackupError(`the key has ${end} bytes, but needs at least ${keyBytesMin}`, hint);
    if (end > keyBytesMax)
      throw new BackupError(`the key has more than ${keyBytesMax} bytes: is this the right file?`, hint);
    this.#secret = Uint8Array.from(text.subarray(0, end));
    this.id = this.#derive(Buffer.alloc(0), 'tsetcd backup key id', saltAt - keyIdAt).toString('hex');
  }

  async begin(): Promise<BackupEncryptor> {
    return {
      note: { keyId: this.id },
      writer: (out) => new SecretKeyEncryptingWriter(this, out),
      reader: (file) => this.open(file),
    };
  }

  open(file: DiskFile): SecretKeyDecryptingFile {
    return new SecretKeyDecryptingFile(file, this);
  }

  fileKey(salt: Uint8Array): Buffer {
    return this.#derive(salt, 'tsetcd backup file', 32);
  }

  #derive(salt: Uint8Array, purpose: string, bytes: number): Buffer {
    return Buffer.from(hkdfSync('sha256', this.#secret, salt, purpose, bytes));
  }
}

function createChunkCipher(key: BackupSecretKey, header: Buffer): ChunkCipher {
  return { algorithm: 'aes-256-gcm', key: key.fileKey(header.subarray(saltAt)), header, nonce };
}

function nonce(chunk: number, last: boolean): Buffer {
  const b = Buffer.alloc(12);
  b[3] = last ? 1 : 0;
  b.writeBigUInt64BE(BigInt(chunk), 4);
  return b;
}

/** Encrypts data that arrives in parts of any size. */
export class SecretKeyEncryptingWriter extends EncryptingChunkWriter {
  constructor(key: BackupSecretKey, out: (bytes: Uint8Array) => void) {
    const header = Buffer.alloc(headerBytes);
    magic.copy(header);
    header[8] = formatVersion;
    header[9] = chunkPower;
    header.write(key.id, keyIdAt, 'hex');
    randomBytes(saltBytes).copy(header, saltAt);
    super(createChunkCipher(key, header), 2 ** chunkPower, out);
    out(Buffer.from(header));
  }
}

function readHeader(file: DiskFile): Buffer | undefined {
  const header = Buffer.alloc(headerBytes);
  return file.read(header, 0) < headerBytes || !header.subarray(0, magic.length).equals(magic) ? undefined : header;
}

/**
 * Returns the id of the key that encrypted the file; undefined if the file is not encrypted this
 * way.
 */
export function readSecretKeyId(file: DiskFile): string | undefined {
  return readHeader(file)?.toString('hex', keyIdAt, saltAt);
}

/** The decrypted content of an encrypted file, read-only. */
export class SecretKeyDecryptingFile extends DecryptingChunkedFile {
  /** @throws BackupError if the key is wrong, or if the file was truncated */
  constructor(file: DiskFile, key: BackupSecretKey) {
    const header = readHeader(file);
    if (header === undefined)
      throw new BackupError(`${file.path} is not an encrypted backup`, undefined, { reason: 'backupNotEncrypted' });
    const id = header.toString('hex', keyIdAt, saltAt);
    if (id !== key.id)
      throw new BackupError(
        `${file.path} was encrypted with the key ${id}, but the given key is ${key.id}`,
        undefined,
        { reason: 'wrongEncryptionKey' },
      );
    const power = header[9] as number;
    if (header[8] !== formatVersion || power < 12 || power > 24)
      throw new BackupError(`${file.path} has a format that this version does not support`, 'upgrade tsetcd');
    super(file, { from: headerBytes, chunkBytes: 2 ** power, cipher: createChunkCipher(key, header) });
  }
}
