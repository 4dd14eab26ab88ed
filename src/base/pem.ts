import { X509Certificate } from 'node:crypto';

export const pemCertificatePattern = /-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]*-----END \1-----/;

/** The certificates in a PEM file, in order. Skips malformed ones. */
export function parsePemCertificates(text: string): X509Certificate[] {
  return (text.match(new RegExp(pemCertificatePattern, 'g')) ?? []).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      return [];
    }
  });
}
