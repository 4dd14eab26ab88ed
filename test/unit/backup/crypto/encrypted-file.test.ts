import { createDecipheriv, hkdfSync, randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import {
  BackupSecretKey,
  SecretKeyDecryptingFile,
  SecretKeyEncryptingWriter,
} from '../../../../src/backup/crypto/encrypted-file.ts';
import { readOnlyFile } from '../../../support/store/bytes-file.ts';
import { withReason } from '../../../support/error-reason.ts';

const secret = 'f'.repeat(64);
const key = new BackupSecretKey(Buffer.from(`${secret}\n`));
const chunk = 65536;
const headerBytes = 64;

function seal(text: Uint8Array, pieces = 10_000): Buffer {
  const parts: Uint8Array[] = [];
  const sealer = new SecretKeyEncryptingWriter(key, (b) => parts.push(b));
  for (let at = 0; at < text.length; at += pieces) sealer.write(text.subarray(at, at + pieces));
  sealer.end();
  return Buffer.concat(parts);
}

function all(bytes: Uint8Array, by = key): Buffer {
  const file = new SecretKeyDecryptingFile(readOnlyFile(bytes), by);
  const out = Buffer.alloc(file.size() + 1);
  expect(file.read(out, 0)).toBe(file.size());
  return out.subarray(0, -1);
}

describe('an encrypted file', () => {
  it.each([0, 1, chunk - 1, chunk, chunk + 1, 3 * chunk])('round-trips %i bytes', (size) => {
    const text = randomBytes(size);
    expect(all(seal(text)).equals(text)).toBe(true);
  });

  it('can be read at any offset', () => {
    const text = randomBytes(3 * chunk + 17);
    const file = new SecretKeyDecryptingFile(readOnlyFile(seal(text)), key);
    for (const [at, n] of [
      [chunk - 5, 10],
      [0, 3 * chunk],
      [3 * chunk + 10, 100],
      [text.length, 5],
    ] as const) {
      const into = Buffer.alloc(n);
      const got = file.read(into, at);
      expect(into.subarray(0, got).equals(text.subarray(at, at + n))).toBe(true);
    }
  });

  it('follows the documented format for header, key derivation and nonces', () => {
    const text = randomBytes(chunk + 5);
    const sealed = seal(text);
    const header = sealed.subarray(0, headerBytes);
    expect(header.toString('latin1', 0, 10)).toBe('tsetcdBK\x01\x10');
    const fileKey = Buffer.from(hkdfSync('sha256', secret, header.subarray(32), 'tsetcd backup file', 32));
    const open = (from: number, to: number, nonce: string): Buffer => {
      const d = createDecipheriv('aes-256-gcm', fileKey, Buffer.from(nonce, 'hex')).setAAD(header);
      d.setAuthTag(sealed.subarray(to - 16, to));
      return Buffer.concat([d.update(sealed.subarray(from, to - 16)), d.final()]);
    };
    const second = headerBytes + chunk + 16;
    const parts = [
      open(headerBytes, second, '000000000000000000000000'),
      open(second, sealed.length, '000000010000000000000001'),
    ];
    expect(Buffer.concat(parts).equals(text)).toBe(true);
  });

  it('is rejected when chunks are truncated, reordered, repeated or modified', () => {
    const sealed = seal(randomBytes(3 * chunk));
    const step = chunk + 16;
    const part = (n: number): Buffer => sealed.subarray(headerBytes + n * step, headerBytes + (n + 1) * step);
    const header = sealed.subarray(0, headerBytes);
    const [a, b, c] = [part(0), part(1), part(2)];
    const flipped = (at: number): Buffer => {
      const copy = Buffer.from(sealed);
      copy[at] = (copy[at] as number) ^ 1;
      return copy;
    };
    const wrong = {
      short: sealed.subarray(0, -1),
      'without its last chunk': Buffer.concat([header, a, b]),
      exchanged: Buffer.concat([header, b, a, c]),
      'with one twice': Buffer.concat([header, a, a, c]),
      longer: Buffer.concat([sealed, c]),
      'header only': header,
      'changed salt': flipped(40),
      'changed zeros': flipped(12),
      'changed text': flipped(headerBytes + step + 100),
      'changed tag': flipped(sealed.length - 1),
    };
    for (const [what, bytes] of Object.entries(wrong))
      expect(() => all(bytes), what).toThrow(withReason('backupFileCorrupt'));
  });

  it('reports the ID of the required key when opened with a wrong one', () => {
    const other = new BackupSecretKey(Buffer.from('0'.repeat(32)));
    expect(() => all(seal(randomBytes(5)), other)).toThrow(withReason('wrongEncryptionKey', key.id, other.id));
    expect(() => new BackupSecretKey(Buffer.from('password'))).toThrow('openssl rand -hex 32');
    expect(() => all(randomBytes(500))).toThrow(withReason('backupNotEncrypted'));
  });

  it('has different ciphertext each time for the same plaintext', () => {
    expect(
      seal(Buffer.alloc(100))
        .subarray(headerBytes)
        .equals(seal(Buffer.alloc(100)).subarray(headerBytes)),
    ).toBe(false);
  });
});
