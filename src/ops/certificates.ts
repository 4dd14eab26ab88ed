/**
 * Creates a small certificate authority (CA), issues certificates, and finds problems in existing ones. The
 * certificates work with tsetcd and etcd, following Go's rules: host names must be subject alternative names, and a CA
 * must be marked as such. Loaded only by `cert`.
 *
 * Files are PEM: `ca.crt` and `ca.key` for the CA, `NAME.crt` and `NAME.key` for issued certificates. Keys have mode
 * 0600, in a directory with mode 0700.
 */
import { ErrorWithReason, type ReasonOptions } from '../base/error-with-reason.ts';
import { errnoText } from '../base/text/errno-text.ts';
import { createPrivateKey, X509Certificate, type KeyObject, webcrypto } from 'node:crypto';
import { mkdirSync, readFileSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import * as x509 from '@peculiar/x509';
import { generate } from 'selfsigned';
import { TrustedCertificates } from '../base/certificate-chain.ts';
import { writeFileAtomically } from '../host/disk/atomic-write.ts';
import { permissionBits } from '../host/platform/file-system.ts';

const dayMs = 24 * 3_600_000;
/** Certificates are backdated by this much, ms, since the clocks of other machines may be behind. */
const backdateMs = 5 * 60_000;
/** Remaining days below which a certificate causes a warning. */
const expiryWarningDays = 30;
/** Largest file that is read, in bytes. A complete system CA bundle is 250 KB. */
const pemBytesMax = 4 * 1024 * 1024;
const rsaBitsMin = 2048;

export const caFileNames = { cert: 'ca.crt', key: 'ca.key' } as const;

/**
 * What a certificate is for. `member`: both server and client authentication, since members connect to each other.
 * `client`: a user. `server`: server authentication only.
 */
export type CertificatePurpose = 'member' | 'client' | 'server';

/** An error for the user; `hint` says what to try. */
export class CertificateError extends ErrorWithReason {
  readonly hint: string | undefined;

  constructor(message: string, hint?: string, options?: ReasonOptions) {
    super(message, options);
    this.name = 'CertificateError';
    this.hint = hint;
  }
}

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

function readText(path: string): string {
  try {
    const bytes = readFileSync(path);
    if (bytes.length > pemBytesMax) throw new CertificateError(`${path} is larger than ${pemBytesMax} bytes`);
    return bytes.toString('latin1');
  } catch (error) {
    throw error instanceof CertificateError ? error : fileError(path, error);
  }
}

function fileError(path: string, error: unknown): CertificateError {
  const { code } = error as NodeJS.ErrnoException;
  return new CertificateError(`${path}: ${errnoText(code) ?? (error as Error).message}`, undefined, { cause: error });
}

// ---- checks of existing files

export interface CertificateFinding {
  /** `error`: the member or client cannot work; `warning`: it soon may not. */
  readonly level: 'ok' | 'warning' | 'error';
  readonly about:
    | 'file'
    | 'key'
    | 'permissions'
    | 'validity'
    | 'chain'
    | 'usage'
    | 'names'
    | 'common name'
    | 'strength';
  readonly text: string;
  /** What to do about it. */
  readonly advice: string;
}

export interface CertificateReport {
  readonly findings: readonly CertificateFinding[];
  /** Undefined when no certificate could be read. */
  readonly certificate:
    | {
        readonly subject: string;
        readonly issuer: string;
        readonly commonName: string;
        readonly names: readonly string[];
        readonly usages: readonly string[];
        readonly notBefore: Date;
        readonly notAfter: Date;
        readonly serial: string;
      }
    | undefined;
}

export interface CertificateCheckOptions {
  readonly certFile: string;
  /** Undefined: do not check a key. */
  readonly keyFile: string | undefined;
  readonly caFile: string | undefined;
  readonly purpose: CertificatePurpose;
  /** The host names and IP addresses for which the certificate must be valid. */
  readonly hosts: readonly string[];
  /** The expected common name (`--peer-cert-allowed-cn`, or the user). */
  readonly commonName: string | undefined;
  readonly nowMs: number;
}

const usageOids: Readonly<Record<string, string>> = {
  '1.3.6.1.5.5.7.3.1': 'serverAuth',
  '1.3.6.1.5.5.7.3.2': 'clientAuth',
  '2.5.29.37.0': 'anyExtendedKeyUsage',
};
/** Signature algorithms that Go refuses, as DER identifiers. */
const weakSignatures: readonly (readonly [string, string])[] = [
  ['MD5', '06092a864886f70d010104'],
  ['SHA-1', '06092a864886f70d010105'],
  ['SHA-1', '06072a8648ce3d0401'],
];

/**
 * Checks a certificate with its key and CA, and returns the findings in the order in which a TLS handshake would run
 * into them. Never throws because of a file's content.
 */
export function inspectCertificate(o: CertificateCheckOptions): CertificateReport {
  const findings: CertificateFinding[] = [];
  const add = (
    level: CertificateFinding['level'],
    about: CertificateFinding['about'],
    text: string,
    advice = '',
  ): void => void findings.push({ level, about, text, advice });
  const read = (path: string): string | undefined => {
    try {
      return readText(path);
    } catch (error) {
      add(
        'error',
        'file',
        (error as Error).message,
        'check the path, and that the user who runs the member can read the file',
      );
      return undefined;
    }
  };
  const pem = read(o.certFile);
  const blocks = pem === undefined ? [] : splitPemCertificates(pem);
  if (pem !== undefined && blocks.length === 0) {
    const key = /-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(pem);
    add(
      'error',
      'file',
      `${o.certFile} holds no certificate${key ? ', but a key' : ''}`,
      key
        ? 'the certificate and key arguments are swapped'
        : 'the file must be PEM; convert a DER file with: openssl x509 -inform der -in FILE',
    );
  }
  const chain: X509Certificate[] = [];
  for (const block of blocks) {
    try {
      chain.push(parseCertificate(block));
    } catch (error) {
      add('error', 'file', `${o.certFile}: a certificate cannot be read: ${(error as Error).message}`);
    }
  }
  const leaf = chain[0];
  if (o.keyFile !== undefined) examineKey(o.keyFile, leaf, read, add);
  if (leaf === undefined) return { findings, certificate: undefined };

  examineValidity(leaf, 'the certificate', o.nowMs, add);
  if (o.caFile !== undefined) examineChain(chain, o.caFile, o, read, add);
  const usages = leaf.keyUsage?.map((oid) => usageOids[oid] ?? oid) ?? [];
  examineUsage(leaf, usages, o.purpose, add);
  const names = parseAltNames(leaf.subjectAltName);
  examineNames(leaf, names, o, add);
  const commonName = parseCommonName(leaf.subject);
  if (o.commonName !== undefined && o.commonName !== commonName)
    add(
      'error',
      'common name',
      `the common name is ${JSON.stringify(commonName)}, not ${JSON.stringify(o.commonName)}`,
      'issue one with --cn, or change the allowed common names',
    );
  else if (o.purpose === 'client' && commonName === '')
    add(
      'warning',
      'common name',
      'there is no common name: with --client-cert-auth it identifies no user',
      'issue one with --cn USER',
    );
  else if (commonName !== '')
    add('ok', 'common name', o.purpose === 'client' ? `the user is ${commonName}` : commonName);
  examineStrength(leaf, add);
  return {
    findings,
    certificate: {
      subject: oneLine(leaf.subject),
      issuer: oneLine(leaf.issuer),
      commonName,
      names,
      usages,
      notBefore: new Date(leaf.validFrom),
      notAfter: new Date(leaf.validTo),
      serial: leaf.serialNumber,
    },
  };
}

type AddFinding = (
  level: CertificateFinding['level'],
  about: CertificateFinding['about'],
  text: string,
  advice?: string,
) => void;

function examineKey(
  file: string,
  leaf: X509Certificate | undefined,
  read: (path: string) => string | undefined,
  add: AddFinding,
): void {
  const pem = read(file);
  if (pem === undefined) return;
  if (/-----BEGIN ENCRYPTED PRIVATE KEY-----|Proc-Type: 4,ENCRYPTED/.test(pem)) {
    add(
      'error',
      'key',
      `${file} is encrypted: neither etcd nor tsetcd can ask for its password`,
      `openssl pkey -in ${file} -out plain.key; chmod 600 plain.key`,
    );
    return;
  }
  let key: KeyObject;
  try {
    key = createPrivateKey(pem);
  } catch {
    add(
      'error',
      'key',
      `${file} holds no private key in PEM`,
      splitPemCertificates(pem).length > 0 ? 'the certificate and key arguments are swapped' : '',
    );
    return;
  }
  if (leaf !== undefined) {
    if (leaf.checkPrivateKey(key)) add('ok', 'key', 'the key matches the certificate');
    else
      add(
        'error',
        'key',
        'the key does not match the certificate',
        'use the key that was issued with it, or issue a new certificate',
      );
  }
  const mode = permissionBits(statSync(file)) & 0o777;
  if ((mode & 0o077) !== 0)
    add(
      'warning',
      'permissions',
      `${file} can be read or written by others (${mode.toString(8).padStart(4, '0')})`,
      `chmod 600 ${file}`,
    );
  else add('ok', 'permissions', `${file} is accessible only to its owner`);
}

function examineValidity(c: X509Certificate, what: string, nowMs: number, add: AddFinding): void {
  const from = Date.parse(c.validFrom);
  const to = Date.parse(c.validTo);
  const days = Math.floor((to - nowMs) / dayMs);
  if (Number.isNaN(from) || Number.isNaN(to))
    add('error', 'validity', `the validity period of ${what} cannot be read`, 'issue a new certificate');
  else if (from > nowMs)
    add('error', 'validity', `${what} is not valid before ${formatDate(from)}`, 'is the clock of this machine right?');
  else if (to <= nowMs)
    add(
      'error',
      'validity',
      `${what} expired on ${formatDate(to)}`,
      'issue a new certificate and replace this file: members load it without a restart',
    );
  else if (days < expiryWarningDays)
    add(
      'warning',
      'validity',
      `${what} expires in ${days} days, on ${formatDate(to)}`,
      'issue a new certificate and replace this file',
    );
  else add('ok', 'validity', `${what} is valid until ${formatDate(to)} (${days} days)`);
}

function examineChain(
  chain: readonly X509Certificate[],
  file: string,
  { nowMs, purpose }: Pick<CertificateCheckOptions, 'nowMs' | 'purpose'>,
  read: (path: string) => string | undefined,
  add: AddFinding,
): void {
  const pem = read(file);
  if (pem === undefined) return;
  const cas: X509Certificate[] = [];
  for (const block of splitPemCertificates(pem)) {
    try {
      cas.push(parseCertificate(block));
    } catch (error) {
      add('error', 'chain', `${file}: a CA certificate cannot be read: ${(error as Error).message}`);
    }
  }
  if (cas.length === 0) {
    add('error', 'chain', `${file} holds no CA certificate`, 'it must be PEM');
    return;
  }
  const leaf = chain[0] as X509Certificate;
  if (cas.some((a) => a.raw.equals(leaf.raw))) {
    add('ok', 'chain', `${file} holds the certificate itself`);
    return;
  }
  // Follow the chain upwards from the leaf. Further certificates in its file may link it to a CA.
  let at = leaf;
  for (let steps = 0; steps <= chain.length; steps++) {
    const trusted = cas.find((a) => isSignerOf(a, at));
    if (trusted !== undefined) {
      if (!trusted.ca)
        add(
          'error',
          'chain',
          `${oneLine(trusted.subject)} in ${file} is not a CA: it may not sign certificates`,
          'make one: cert init',
        );
      else if (!(Date.parse(trusted.validTo) > nowMs && Date.parse(trusted.validFrom) <= nowMs))
        examineValidity(trusted, `the CA ${oneLine(trusted.subject)}`, nowMs, add);
      else examineAsMember(chain, cas, trusted, { nowMs, purpose }, add);
      return;
    }
    const between = chain.find((c) => c !== at && isSignerOf(c, at));
    if (between === undefined) break;
    if (!between.ca) add('error', 'chain', `${oneLine(between.subject)} is not a CA: it may not sign certificates`);
    at = between;
  }
  const sameName = cas.some((a) => a.subject === at.issuer);
  add(
    'error',
    'chain',
    sameName
      ? `a CA of that name is in ${file}, but the certificate was signed with another key`
      : `no CA in ${file} has signed it; the issuer is ${oneLine(at.issuer)}`,
    sameName
      ? 'the CA has been recreated since: issue a new certificate, or trust both CAs'
      : 'pass the CA that issued it, and put intermediate certificates in the certificate file',
  );
}

/** Checks a complete certificate chain by the rules that members and their clients apply. */
function examineAsMember(
  chain: readonly X509Certificate[],
  cas: readonly X509Certificate[],
  top: X509Certificate,
  { nowMs, purpose }: Pick<CertificateCheckOptions, 'nowMs' | 'purpose'>,
  add: AddFinding,
): void {
  const leaf = chain[0] as X509Certificate;
  const usage = purpose === 'client' ? 'client' : 'server';
  const problem = new TrustedCertificates(cas).verify(leaf, chain.slice(1), { usage, nowMs });
  // Validity and usage of the certificate itself are reported separately.
  if (problem === undefined || /expired|key usage/.test(problem))
    add('ok', 'chain', `signed by ${oneLine(top.subject)}`);
  else if (problem.endsWith('unknown authority'))
    add(
      'warning',
      'chain',
      `the issuer name is encoded differently from the subject of ${oneLine(top.subject)}, so etcd cannot find the CA`,
      'issue a new certificate',
    );
  else add('error', 'chain', problem, 'issue one with: cert issue');
}

function isSignerOf(ca: X509Certificate, of: X509Certificate): boolean {
  try {
    return ca.subject === of.issuer && of.verify(ca.publicKey);
  } catch {
    return false;
  }
}

function examineUsage(
  leaf: X509Certificate,
  usages: readonly string[],
  purpose: CertificatePurpose,
  add: AddFinding,
): void {
  if (leaf.ca)
    add(
      'warning',
      'usage',
      'the certificate is itself a CA',
      'use a certificate issued by this CA instead: cert issue',
    );
  // Without this extension, every use is allowed.
  if (usages.length === 0 || usages.includes('anyExtendedKeyUsage')) {
    add('ok', 'usage', 'any');
    return;
  }
  const needs =
    purpose === 'client' ? ['clientAuth'] : purpose === 'server' ? ['serverAuth'] : ['serverAuth', 'clientAuth'];
  const missing = needs.filter((n) => !usages.includes(n));
  if (missing.length === 0) add('ok', 'usage', usages.join(', '));
  else {
    const why = purpose === 'member' && missing.includes('clientAuth') ? ': members are clients of each other' : '';
    add(
      'error',
      'usage',
      `the extended key usage lacks ${missing.join(' and ')}${why}`,
      `issue one with cert issue --for ${purpose}`,
    );
  }
}

function examineNames(
  leaf: X509Certificate,
  names: readonly string[],
  o: CertificateCheckOptions,
  add: AddFinding,
): void {
  if (names.length === 0 && o.purpose !== 'client') {
    add(
      'error',
      'names',
      'there are no subject alternative names, and the common name is not used as a host name',
      'issue one with --host',
    );
    return;
  }
  const missing = o.hosts.filter(
    (h) => (isIP(h) === 0 ? leaf.checkHost(h, { subject: 'never' }) : leaf.checkIP(h)) === undefined,
  );
  for (const h of missing)
    add(
      'error',
      'names',
      `it is not valid for ${h}, only for ${names.join(', ') || 'nothing'}`,
      `issue one with --host ${h}`,
    );
  if (missing.length === 0 && names.length > 0) add('ok', 'names', names.join(', '));
}

function examineStrength(leaf: X509Certificate, add: AddFinding): void {
  const { asymmetricKeyType: kind, asymmetricKeyDetails: details } = leaf.publicKey;
  if (kind === 'rsa' && (details?.modulusLength ?? 0) < rsaBitsMin)
    add(
      'error',
      'strength',
      `an RSA key of ${details?.modulusLength} bits is too short`,
      `use an RSA key of ${rsaBitsMin} bits or more, or an elliptic curve key`,
    );
  const raw = leaf.raw.toString('hex');
  const weak = weakSignatures.find(([, der]) => raw.includes(der));
  if (weak !== undefined && leaf.issuer !== leaf.subject)
    add(
      'error',
      'strength',
      `it is signed with ${weak[0]}, which etcd and tsetcd do not accept`,
      'issue a new certificate',
    );
}

/** Parses a certificate completely. @throws Error */
function parseCertificate(block: string): X509Certificate {
  const c = new X509Certificate(block);
  // Read these properties to surface errors now, since OpenSSL parses them lazily.
  void c.publicKey.asymmetricKeyDetails;
  void c.subjectAltName;
  void c.keyUsage;
  return c;
}

function splitPemCertificates(pem: string): string[] {
  return pem.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [];
}

function parseAltNames(text: string | undefined): string[] {
  return (text ?? '').split(', ').flatMap((n) => {
    const m = /^(?:DNS|IP Address):(.*)$/.exec(n);
    return m === null ? [] : [m[1] ?? ''];
  });
}

/** The common name; if there are several, the last one, as members do. */
function parseCommonName(subject: string): string {
  return [...subject.matchAll(/^CN=(.*)$/gm)].at(-1)?.[1] ?? '';
}

function oneLine(name: string): string {
  return name.replace(/\n/g, ', ');
}

function formatDate(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}
