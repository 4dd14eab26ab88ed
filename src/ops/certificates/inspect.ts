/** Finds problems in an existing certificate, its key and its CA, by the rules of tsetcd and etcd. */
import { createPrivateKey, X509Certificate, type KeyObject } from 'node:crypto';
import { statSync } from 'node:fs';
import { isIP } from 'node:net';
import { hasWeakSignature, isSignerOf, TrustedCertificates, isCertValidForHost } from '../../base/certificate-chain.ts';
import { permissionBits } from '../../host/platform/file-system.ts';
import { dayMs, type CertificatePurpose, readText } from './common.ts';
import { findStrictProblem } from './strict-rules.ts';
import { keyUsageLimit } from '../../base/tls-info.ts';
import { hasUnsupportedKeyUsage } from '../../host/platform/certificate-rules.ts';
import { describeCommentedCa, isPrivateKeyBlock, readPemBlocks, splitPemCertificates } from '../../base/pem.ts';

/** Remaining days below which a certificate causes a warning. */
const expiryWarningDays = 30;
const rsaBitsMin = 2048;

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
    | 'strength'
    | 'strict clients';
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
    const key = readPemBlocks(pem).some(isPrivateKeyBlock);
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
  const ca = o.caFile === undefined ? undefined : examineChain(chain, o.caFile, o, read, add);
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
      'issue one with --cn USER, unless its client logs in with a password',
    );
  else if (commonName !== '')
    add('ok', 'common name', o.purpose === 'client' ? `the user is ${commonName}` : commonName);
  examineStrength(leaf, add);
  const strict = findStrictProblem(ca === undefined ? chain : [...chain, ca]);
  if (strict !== undefined) add('warning', 'strict clients', strict.text, strict.advice);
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
  if (readPemBlocks(pem).some(({ isEncrypted }) => isEncrypted)) {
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

/** Returns the CA in `file` that has signed the chain, if any. */
function examineChain(
  chain: readonly X509Certificate[],
  file: string,
  { nowMs, purpose }: Pick<CertificateCheckOptions, 'nowMs' | 'purpose'>,
  read: (path: string) => string | undefined,
  add: AddFinding,
): X509Certificate | undefined {
  const pem = read(file);
  if (pem === undefined) return undefined;
  const commented = describeCommentedCa(pem, file);
  if (commented !== undefined) add('warning', 'chain', commented, 'delete the block, or remove the comment marks');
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
    return undefined;
  }
  const leaf = chain[0] as X509Certificate;
  if (cas.some((a) => a.raw.equals(leaf.raw))) {
    add('ok', 'chain', `${file} holds the certificate itself`);
    return undefined;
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
      return trusted;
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
  return undefined;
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
  else if (chain.slice(1).some(hasWeakSignature))
    add(
      'error',
      'chain',
      'an intermediate CA is signed with SHA-1 or MD5, which etcd and tsetcd do not accept',
      'issue that CA again',
    );
  else if (problem.endsWith('unknown authority'))
    add(
      'warning',
      'chain',
      `the issuer name is encoded differently from the subject of ${oneLine(top.subject)}, so etcd cannot find the CA`,
      'issue a new certificate',
    );
  else add('error', 'chain', problem, 'issue one with: cert issue');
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
  if (hasUnsupportedKeyUsage(leaf)) add('error', 'usage', keyUsageLimit.cause, keyUsageLimit.remedy);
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
    (name) =>
      !isCertValidForHost(leaf, { name, isAddress: isIP(name) !== 0 }) &&
      leaf.checkHost(name, { subject: 'never' }) === undefined,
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
