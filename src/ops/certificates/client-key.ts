/**
 * Replaces a client's key when its certificate is renewed. A revocation names only the old serial number, so a renewal
 * with the old key would give a revoked key a valid certificate again.
 */
import { createPrivateKey, generateKeyPairSync, type KeyObject, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { isPrivateKeyBlock, readPemBlocks } from '../../base/pem.ts';
import { CertificateError, readText } from './common.ts';

const serverAuthOid = '1.3.6.1.5.5.7.3.1';
const anyUsageOid = '2.5.29.37.0';

/** Whether no server can use this certificate: its extended key usage forbids that, or it has neither that nor a host. */
export function isClientOnly({ keyUsage, subjectAltName }: X509Certificate): boolean {
  const usages = keyUsage as readonly string[] | undefined;
  return usages === undefined
    ? subjectAltName === undefined
    : !usages.includes(serverAuthOid) && !usages.includes(anyUsageOid);
}

/**
 * The file for the new key: the one that has the old key, or else a new `NAME.key`.
 * @throws CertificateError if the new key would overwrite an unrelated or encrypted one
 */
export function findKeyFile(certFile: string, certificate: X509Certificate): string {
  const name = certFile.replace(/\.(crt|cert|cer|pem)$/, '');
  const usual = `${name}.key`;
  const found = [certFile, usual, `${name}-key.pem`].find((path) => existsSync(path) && hasKeyOf(path, certificate));
  if (found === undefined && existsSync(usual))
    throw new CertificateError(
      `${certFile} needs a new key, but ${usual} is encrypted or belongs to another certificate`,
      `move ${usual} away, and renew again`,
      { reason: 'otherKey' },
    );
  return found ?? usual;
}

function hasKeyOf(path: string, certificate: X509Certificate): boolean {
  const block = readPemBlocks(readText(path)).find(isPrivateKeyBlock);
  try {
    return block !== undefined && !block.isEncrypted && certificate.checkPrivateKey(createPrivateKey(block.text));
  } catch {
    return false;
  }
}

/** A key pair of the same type and size as the certificate's, since its client may support no other. */
export function generateKeyPairLike({ publicKey }: X509Certificate): { publicKey: KeyObject; privateKey: KeyObject } {
  const { modulusLength, namedCurve = 'P-256' } = publicKey.asymmetricKeyDetails ?? {};
  if (modulusLength !== undefined) return generateKeyPairSync('rsa', { modulusLength: Math.max(modulusLength, 2048) });
  if (publicKey.asymmetricKeyType === 'ed25519') return generateKeyPairSync('ed25519');
  return generateKeyPairSync('ec', { namedCurve });
}

/** Replaces the first private key of a file, and keeps the rest, such as a certificate. The text may be empty. */
export function replacePemKey(text: string, key: KeyObject): string {
  const pem = String(key.export({ type: 'pkcs8', format: 'pem' }));
  const old = readPemBlocks(text).find(isPrivateKeyBlock);
  return old === undefined ? pem : text.slice(0, old.from) + pem.trim() + text.slice(old.to);
}
