/**
 * `--auto-tls` and `--peer-auto-tls`: creates a self-signed certificate. It allows encryption, but
 * does not prove the member's identity. Loaded only when needed.
 */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { generate } from 'selfsigned';
import type { Log } from '../../base/log.ts';
import { makeDirectory } from '../disk/make-directory.ts';
import { writeFileAtomically } from '../disk/atomic-write.ts';

const yearMs = 365 * 24 * 3_600_000;

export interface SelfSignedCertPaths {
  readonly certFile: string;
  readonly keyFile: string;
}

/**
 * Returns the certificate and key in `directory`; creates them when they are missing or expired.
 * Hosts are names, addresses or `host:port`.
 * @throws Error when the validity is zero; the file system's error
 */
export async function ensureSelfSignedCert(
  directory: string,
  hosts: readonly string[],
  validityYears: number,
  log: Log,
  nowMs: number,
): Promise<SelfSignedCertPaths> {
  if (validityYears === 0) {
    const error = new Error('selfSignedCertValidity is invalid,it should be greater than 0');
    log.warn('cannot generate cert', { error });
    throw error;
  }
  const certFile = resolve(directory, 'cert.pem');
  const keyFile = resolve(directory, 'key.pem');
  if (isUsable(certFile, keyFile, nowMs)) return { certFile, keyFile };
  makeDirectory(directory, 0o700);

  const notAfter = new Date(nowMs + validityYears * yearMs);
  log.warn('automatically generate certificates', { 'certificate-validity-bound-not-after': notAfter.toISOString() });
  const names = [...new Set(hosts.map(stripPort).filter((h) => h !== ''))];
  const made = await generate([{ name: 'organizationName', value: 'etcd' }], {
    keyType: 'ec',
    curve: 'P-256',
    algorithm: 'sha256',
    notBeforeDate: new Date(nowMs),
    notAfterDate: notAfter,
    extensions: [
      { name: 'basicConstraints', cA: true, critical: true },
      { name: 'keyUsage', digitalSignature: true, keyEncipherment: true, keyCertSign: true, critical: true },
      { name: 'extKeyUsage', serverAuth: true, clientAuth: true },
      ...(names.length === 0
        ? []
        : [
            {
              name: 'subjectAltName' as const,
              altNames: names.map((n) =>
                isIP(n) === 0 ? { type: 2 as const, value: n } : { type: 7 as const, ip: n },
              ),
            },
          ]),
    ],
  });
  writeFileAtomically(keyFile, made.private);
  log.info('created key file', { path: keyFile });
  writeFileAtomically(certFile, made.cert);
  log.info('created cert file', { path: certFile });
  return { certFile, keyFile };
}

function isUsable(certFile: string, keyFile: string, nowMs: number): boolean {
  try {
    readFileSync(keyFile);
    return Date.parse(new X509Certificate(readFileSync(certFile)).validTo) > nowMs;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
}

function stripPort(text: string): string {
  const m = /^(?:\[([^\]]*)\]|([^:]*)):\d+$/.exec(text);
  return m === null ? text : (m[1] ?? m[2] ?? '');
}
