/** Separate from `pem.ts`, so that commands without TLS do not load `node:crypto`. */
import { X509Certificate } from 'node:crypto';
import { isCertificateBlock, readPemBlocks } from '../pem.ts';

/** The certificates in a PEM file, in order. Skips malformed ones. */
export function parsePemCertificates(text: string): X509Certificate[] {
  return readPemBlocks(text).flatMap((block) => {
    try {
      return isCertificateBlock(block) ? new X509Certificate(block.text) : [];
    } catch {
      return [];
    }
  });
}
