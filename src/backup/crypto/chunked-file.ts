/**
 * Data that is encrypted in chunks, each followed by a tag of 16 bytes, so that any part can be
 * read without decrypting the rest. Only the last chunk may be shorter than the others.
 */
import type { DiskFile } from '../../base/disk.ts';
import { BackupError } from '../backup-error.ts';
import { aeadTagBytes, openAead, sealAead } from '../../host/platform/aead.ts';

/** Number of decrypted chunks in the cache, 4 MiB in total. */
const cachedChunksMax = 64;

/**
 * Encrypts and decrypts single chunks. The last chunk is marked, so a truncated file is detected.
 */
export interface ChunkCipher {
  readonly algorithm: 'aes-256-gcm' | 'chacha20-poly1305';
  readonly key: Uint8Array;
  /** Authenticated with every chunk. */
  readonly header?: Uint8Array;
  nonce(chunk: number, last: boolean): Uint8Array;
}

/** Encrypts data that arrives in parts of any size. */
export class EncryptingChunkWriter {
  readonly #cipher: ChunkCipher;
  readonly #out: (bytes: Uint8Array) => void;
  readonly #chunk: Buffer;
  #used = 0;
  #count = 0;

  constructor(cipher: ChunkCipher, chunkBytes: number, out: (bytes: Uint8Array) => void) {
    this.#cipher = cipher;
    this.#chunk = Buffer.alloc(chunkBytes);
    this.#out = out;
  }

  write(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      // A full chunk is written when more data follows, since the last chunk is encrypted
      // differently.
      if (this.#used === this.#chunk.length) this.#seal(false);
      const part = bytes.subarray(at, at + this.#chunk.length - this.#used);
      this.#chunk.set(part, this.#used);
      this.#used += part.length;
      at += part.length;
    }
  }

  end(): void {
    this.#seal(true);
  }

  #seal(last: boolean): void {
    const nonce = this.#cipher.nonce(this.#count++, last);
    this.#out(sealAead({ ...this.#cipher, nonce }, this.#chunk.subarray(0, this.#used)));
    this.#used = 0;
  }
}

export interface EncryptedChunkLayout {
  /** Offset of the first chunk. */
  readonly from: number;
  /** Size of a chunk, without its authentication tag. */
  readonly chunkBytes: number;
  readonly cipher: ChunkCipher;
}

/** The decrypted content of an encrypted file, read-only. */
export class DecryptingChunkedFile implements DiskFile {
  readonly path: string;
  readonly #file: DiskFile;
  readonly #layout: EncryptedChunkLayout;
  readonly #chunks: number;
  readonly #bytes: number;
  /** Cache of chunks by number; the most recently used one is at the end. */
  readonly #cache = new Map<number, Buffer>();

  /** @throws BackupError if the file was truncated or changed */
  constructor(file: DiskFile, layout: EncryptedChunkLayout) {
    this.#file = file;
    this.path = file.path;
    this.#layout = layout;
    const body = file.size() - layout.from;
    this.#chunks = Math.ceil(body / (layout.chunkBytes + aeadTagBytes));
    this.#bytes = body - this.#chunks * aeadTagBytes;
    // An empty chunk is valid only if it is the only one.
    if (this.#chunks <= 0 || (this.#chunks > 1 && this.#bytes <= (this.#chunks - 1) * layout.chunkBytes))
      throw this.#corruptionError(0);
    // Decrypt the last chunk now: this fails if the file was truncated.
    this.#chunk(this.#chunks - 1);
  }

  size(): number {
    return this.#bytes;
  }

  read(into: Uint8Array, position: number): number {
    const { chunkBytes } = this.#layout;
    const end = Math.min(into.length, this.#bytes - position);
    let done = 0;
    while (done < end) {
      const at = position + done;
      const from = at % chunkBytes;
      const part = this.#chunk((at - from) / chunkBytes).subarray(from, from + end - done);
      into.set(part, done);
      done += part.length;
    }
    return done;
  }

  #chunk(n: number): Buffer {
    const known = this.#cache.get(n);
    if (known !== undefined) {
      this.#cache.delete(n);
      this.#cache.set(n, known);
      return known;
    }
    const { chunkBytes, cipher, from } = this.#layout;
    const sealed = Buffer.alloc(chunkBytes + aeadTagBytes);
    const bytes = this.#file.read(sealed, from + n * sealed.length);
    if (bytes < aeadTagBytes) throw this.#corruptionError(n);
    let chunk: Buffer;
    try {
      chunk = openAead({ ...cipher, nonce: cipher.nonce(n, n === this.#chunks - 1) }, sealed.subarray(0, bytes));
    } catch {
      throw this.#corruptionError(n);
    }
    this.#cache.set(n, chunk);
    if (this.#cache.size > cachedChunksMax) this.#cache.delete(this.#cache.keys().next().value as number);
    return chunk;
  }

  #corruptionError(n: number): BackupError {
    const from = this.#layout.from + n * (this.#layout.chunkBytes + aeadTagBytes);
    return new BackupError(
      `${this.path} was altered, or is corrupt or truncated (from byte ${from} on)`,
      'use another backup: `backup list` shows them',
      { reason: 'backupFileCorrupt' },
    );
  }

  write(): void {
    throw this.#readOnly();
  }

  truncate(): void {
    throw this.#readOnly();
  }

  allocate(): void {
    throw this.#readOnly();
  }

  sync(): void {}

  lock(): boolean {
    return true;
  }

  close(): void {
    this.#file.close();
  }

  #readOnly(): TypeError {
    return new TypeError('an encrypted file is written by a ChunkWriter');
  }
}
