/** Authenticated encryption of one message. Bun's `node:crypto` lacks ChaCha20-Poly1305, which a library supplies there. */
import { chacha20poly1305 } from '@noble/ciphers/chacha.js';
import { createCipheriv, createDecipheriv } from 'node:crypto';
import { asBuffer } from '../../base/bytes.ts';
import { isBun } from './runtime.ts';

export const aeadTagBytes = 16;

export interface AeadParameters {
  readonly algorithm: 'aes-128-gcm' | 'aes-256-gcm' | 'chacha20-poly1305';
  readonly key: Uint8Array;
  readonly nonce: Uint8Array;
  /** Additional data that is authenticated, but not encrypted. */
  readonly header?: Uint8Array | undefined;
}

const needsLibrary = (algorithm: AeadParameters['algorithm']): boolean => isBun && algorithm === 'chacha20-poly1305';

/** Returns the ciphertext, followed by its tag. */
export function sealAead({ algorithm, key, nonce, header }: AeadParameters, plaintext: Uint8Array): Buffer {
  if (needsLibrary(algorithm)) return asBuffer(chacha20poly1305(key, nonce, header).encrypt(plaintext));
  // The types have a separate overload for each algorithm, but the calls are the same.
  const cipher = createCipheriv(algorithm as 'aes-256-gcm', key, nonce, { authTagLength: aeadTagBytes });
  if (header !== undefined) cipher.setAAD(header);
  return Buffer.concat([cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

/** Decrypts the result of `sealAead`. @throws Error if it was altered, or a parameter differs */
export function openAead({ algorithm, key, nonce, header }: AeadParameters, sealed: Uint8Array): Buffer {
  if (needsLibrary(algorithm)) return asBuffer(chacha20poly1305(key, nonce, header).decrypt(sealed));
  const decipher = createDecipheriv(algorithm as 'aes-256-gcm', key, nonce, { authTagLength: aeadTagBytes });
  if (header !== undefined) decipher.setAAD(header);
  decipher.setAuthTag(sealed.subarray(-aeadTagBytes));
  return Buffer.concat([decipher.update(sealed.subarray(0, -aeadTagBytes)), decipher.final()]);
}
