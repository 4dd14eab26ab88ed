/**
 * Creates a small certificate authority (CA), and issues certificates. They work with tsetcd and etcd, following Go's
 * rules: host names must be subject alternative names, and a CA must be marked as such.
 *
 * Files are PEM: `ca.crt` and `ca.key` for the CA, `NAME.crt` and `NAME.key` for issued certificates. Keys have mode
 * 0600, in a directory with mode 0700.
 */
import { createPrivateKey, X509Certificate, type KeyObject, webcrypto } from 'node:crypto';
import { mkdirSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import * as x509 from '@peculiar/x509';
import { generate } from 'selfsigned';
import { writeFileAtomically } from '../../host/disk/atomic-write.ts';
import { dayMs, type CertificatePurpose, CertificateError, readText, fileError } from './common.ts';

/** Certificates are backdated by this much, ms, since the clocks of other machines may be behind. */
const backdateMs = 5 * 60_000;

export const caFileNames = { cert: 'ca.crt', key: 'ca.key' } as const;

export interface IssuedCertificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly notAfter: Date;
}

/**
 * Creates the CA certificate and key in `dir`.
 * @throws CertificateError if they exist and `force` is not set
 */
export async function createCa(
  dir: string,
  options: { readonly name: string; readonly days: number; readonly nowMs: number; readonly force: boolean },
): Promise<IssuedCertificate> {
  checkName(options.name);
  const files = { certFile: join(dir, caFileNames.cert), keyFile: join(dir, caFileNames.key) };
  refuseExisting([files.certFile, files.keyFile], options.force);
  makeDir(dir);
  const span = validityPeriod(options);
  const made = await generate([{ name: 'commonName', value: options.name }], {
    ...keyOptions('ec'),
    ...span,
    extensions: [
      // The CA may sign certificates of members and users, but not another CA.
      { name: 'basicConstraints', cA: true, pathLenConstraint: 0, critical: true },
      { name: 'keyUsage', keyCertSign: true, cRLSign: true, critical: true },
    ],
  });
  writePemFile(files.keyFile, made.private, 0o600);
  writePemFile(files.certFile, made.cert, 0o644);
  return { ...files, notAfter: span.notAfterDate };
}

/**
 * Issues a certificate with a new key.
 * @param options.hosts  the names and addresses it is valid for; a member or server needs at least
 * one
 * @throws CertificateError
 */
export async function issueCertificate(
  dir: string,
  options: {
    readonly name: string;
    readonly purpose: CertificatePurpose;
    readonly commonName: string;
    readonly hosts: readonly string[];
    readonly days: number;
    readonly nowMs: number;
    readonly force: boolean;
  },
): Promise<IssuedCertificate> {
  const { name, purpose, commonName, hosts } = options;
  if (!/^[A-Za-z0-9_][A-Za-z0-9._@-]{0,127}$/.test(name) || name === 'ca')
    throw new CertificateError(
      `the name ${JSON.stringify(name)} cannot be used as a file name`,
      'use letters, digits and . _ @ -; to set a different common name, pass --cn',
    );
  checkName(commonName);
  for (const h of hosts) checkHost(h);
  if (purpose !== 'client' && hosts.length === 0)
    throw new CertificateError(
      'a server certificate needs at least one host name or IP address',
      'give --host NAME or --host ADDRESS, as often as needed',
    );
  const ca = readCa(dir);
  const caEnd = Date.parse(ca.certificate.validTo);
  if (caEnd <= options.nowMs)
    throw new CertificateError(`the CA in ${dir} has expired`, 'create a new one: cert init --force', {
      reason: 'caExpired',
    });
  const files = { certFile: join(dir, `${name}.crt`), keyFile: join(dir, `${name}.key`) };
  refuseExisting([files.certFile, files.keyFile], options.force);
  // A certificate must not outlive its CA.
  const requested = validityPeriod(options);
  const span = { ...requested, notAfterDate: new Date(Math.min(requested.notAfterDate.getTime(), caEnd)) };
  const kind = ca.key.asymmetricKeyType === 'rsa' ? 'rsa' : 'ec';
  const made = await generate([{ name: 'commonName', value: commonName }], {
    ...keyOptions(kind),
    ...span,
    ca: { cert: ca.certPem, key: ca.keyPem },
    extensions: [
      { name: 'basicConstraints', cA: false, critical: true },
      {
        name: 'keyUsage',
        digitalSignature: true,
        ...(kind === 'rsa' ? { keyEncipherment: true } : {}),
        critical: true,
      },
      { name: 'extKeyUsage', serverAuth: purpose !== 'client', clientAuth: purpose !== 'server' },
      ...(hosts.length === 0
        ? []
        : [
            {
              name: 'subjectAltName' as const,
              altNames: [...new Set(hosts)].map((h) =>
                isIP(h) === 0 ? { type: 2 as const, value: h } : { type: 7 as const, ip: h },
              ),
            },
          ]),
    ],
  });
  const issued = await resignWithExactCaName(made.cert, ca.certificate, ca.key);
  const leaf = new X509Certificate(issued);
  if (!leaf.checkIssued(ca.certificate) || !leaf.verify(ca.certificate.publicKey))
    throw new CertificateError(`the CA in ${dir} cannot sign: its key does not match its certificate`);
  writePemFile(files.keyFile, made.private, 0o600);
  writePemFile(files.certFile, issued, 0o644);
  return { ...files, notAfter: span.notAfterDate };
}

/**
 * Signs the certificate again with the CA's name copied byte for byte as the issuer. Go compares the raw bytes, and a
 * name has several encodings: openssl writes UTF8String where this library writes PrintableString.
 */
async function resignWithExactCaName(pem: string, ca: X509Certificate, key: KeyObject): Promise<string> {
  const draft = new x509.X509Certificate(pem);
  const issuer = new x509.X509Certificate(new Uint8Array(ca.raw));
  const signingAlgorithm = { ...issuer.publicKey.algorithm, hash: 'SHA-256' };
  const pkcs8 = key.export({ type: 'pkcs8', format: 'der' });
  const issued = await x509.X509CertificateGenerator.create({
    serialNumber: draft.serialNumber,
    subject: draft.subjectName,
    issuer: issuer.subjectName,
    notBefore: draft.notBefore,
    notAfter: draft.notAfter,
    extensions: draft.extensions,
    publicKey: draft.publicKey,
    signingAlgorithm,
    signingKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, signingAlgorithm, false, ['sign']),
  });
  return `${issued.toString('pem')}\n`;
}

function keyOptions(kind: 'ec' | 'rsa') {
  return { keyType: kind, algorithm: 'sha256', ...(kind === 'ec' ? { curve: 'P-256' as const } : { keySize: 3072 }) };
}

function validityPeriod(o: { readonly days: number; readonly nowMs: number }): {
  notBeforeDate: Date;
  notAfterDate: Date;
} {
  if (!(o.days >= 1 && o.days <= 36_500)) throw new CertificateError(`--days ${o.days} is not between 1 and 36500`);
  return { notBeforeDate: new Date(o.nowMs - backdateMs), notAfterDate: new Date(o.nowMs + o.days * dayMs) };
}

/** Refuses characters that would end the common name and begin another part of the subject. */
function checkName(name: string): void {
  if (!/^[\p{L}\p{N}][\p{L}\p{N} ._@:/-]{0,62}$/u.test(name) || name.endsWith(' '))
    throw new CertificateError(
      `${JSON.stringify(name)} cannot be a common name`,
      'use up to 63 letters, digits, spaces and . _ @ : / -',
    );
}

function checkHost(host: string): void {
  if (isIP(host) === 0 && !/^(\*\.)?[A-Za-z0-9_]([A-Za-z0-9_-]{0,62})(\.[A-Za-z0-9_][A-Za-z0-9_-]{0,62})*$/.test(host))
    throw new CertificateError(
      `${JSON.stringify(host)} is neither a name nor an address`,
      'give it without scheme and port: --host db1.example.net',
    );
}

function refuseExisting(files: readonly string[], force: boolean): void {
  if (force) return;
  const existing = files.find((f) => statSync(f, { throwIfNoEntry: false }) !== undefined);
  if (existing !== undefined)
    throw new CertificateError(`${existing} already exists`, 'pass --force to replace it', { reason: 'fileExists' });
}

function makeDir(dir: string): void {
  try {
    mkdirSync(dir, { recursive: true, mode: 0o700 });
  } catch (error) {
    throw fileError(dir, error);
  }
}

function writePemFile(path: string, text: string, mode: number): void {
  try {
    writeFileAtomically(path, text, { mode });
  } catch (error) {
    throw fileError(path, error);
  }
}

function readCa(dir: string): { certPem: string; keyPem: string; certificate: X509Certificate; key: KeyObject } {
  const certFile = join(dir, caFileNames.cert);
  if (statSync(certFile, { throwIfNoEntry: false }) === undefined)
    throw new CertificateError(`no CA found in ${dir}`, `create one first: cert init --dir ${dir}`);
  const certPem = readText(certFile);
  const keyPem = readText(join(dir, caFileNames.key));
  try {
    return { certPem, keyPem, certificate: new X509Certificate(certPem), key: createPrivateKey(keyPem) };
  } catch (error) {
    throw new CertificateError(`the CA in ${dir} cannot be read: ${(error as Error).message}`);
  }
}
