/** Splits the arguments of `cert check` into certificates and their keys. */
import { readFileSync, statSync } from 'node:fs';
import { isPrivateKeyBlock, readPemBlocks, splitPemCertificates } from '../../base/pem.ts';

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string | undefined;
}

/** A file is the key of the one before it, unless it holds another certificate. */
export function pairCertificateFiles(paths: readonly string[]): CertificateFiles[] {
  const pairs: { certFile: string; keyFile: string | undefined }[] = [];
  for (const path of paths) {
    const last = pairs.at(-1);
    if (last !== undefined && last.keyFile === undefined && isKeyOf(last.certFile, path)) last.keyFile = path;
    else pairs.push({ certFile: path, keyFile: undefined });
  }
  return pairs;
}

function isKeyOf(certFile: string, path: string): boolean {
  const pem = peek(path);
  // A key file may repeat the certificate.
  const [certificate] = splitPemCertificates(pem);
  return certificate === undefined || path === certFile || (hasKey(pem) && !hasKey(peek(certFile)));
}

const hasKey = (pem: string): boolean => readPemBlocks(pem).some(isPrivateKeyBlock);

/** Empty for a pipe, which can be read only once, and for an unreadable file, which the check reports. */
function peek(path: string): string {
  try {
    return statSync(path).isFile() ? readFileSync(path, 'utf8') : '';
  } catch {
    return '';
  }
}
