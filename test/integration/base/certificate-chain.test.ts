// Tests the verification of certificate chains.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import {
  parseSubjectAltNames,
  hostnameMismatchText,
  isCertValidForHost,
  TrustedCertificates,
  type CertificateUsage,
} from '../../../src/base/certificate-chain.ts';
import { TestCA, type CertKeyPair } from '../../support/certificates.ts';
import { scratch } from '../../support/member.ts';

const temp = scratch();
const read = (path: string): X509Certificate => new X509Certificate(readFileSync(path));

const root = new TestCA(`${temp.dir}/root`, 'root');
const middle = new TestCA(`${temp.dir}/middle`, 'middle', root);
const low = new TestCA(`${temp.dir}/low`, 'low', middle);
const leaf = low.issue('leaf', { san: 'IP:127.0.0.1' });

const unknown = 'x509: certificate signed by unknown authority';
const usage = 'x509: certificate specifies an incompatible key usage';

function fault(
  pair: CertKeyPair,
  trusted: readonly TestCA[],
  how: { readonly sent?: readonly TestCA[]; readonly usage?: CertificateUsage; readonly nowMs?: number } = {},
): string | undefined {
  const pool = new TrustedCertificates(trusted.map((a) => read(a.ca)));
  const sent = (how.sent ?? []).map((a) => read(a.ca));
  return pool.verify(read(pair.cert), sent, { usage: how.usage ?? 'client', nowMs: how.nowMs ?? Date.now() });
}

describe('certificate chain verification', () => {
  it('accepts a chain to any trusted certificate, root or not', () => {
    expect(fault(leaf, [low])).toBeUndefined();
    expect(fault(leaf, [middle])).toBe(unknown);
    expect(fault(leaf, [middle], { sent: [low] })).toBeUndefined();
    expect(fault(leaf, [root], { sent: [low] })).toBe(unknown);
    // The peer may send its chain in any order, and include unneeded certificates.
    expect(fault(leaf, [root], { sent: [root, middle, low] })).toBeUndefined();
    expect(fault(leaf, [])).toBe(unknown);
    const itself = new TrustedCertificates([read(leaf.cert)]);
    expect(itself.verify(read(leaf.cert), [], { usage: 'server', nowMs: Date.now() })).toBeUndefined();
  });

  it('rejects an issuer with the right name but a different key', () => {
    const twin = new TestCA(`${temp.dir}/twin`, 'low');
    expect(fault(leaf, [twin])).toBe(unknown);
    expect(fault(leaf, [twin, low])).toBeUndefined();
    expect(fault(leaf, [root], { sent: [twin, middle] })).toBe(unknown);
  });

  it('rejects an issuer that is not a CA or may not sign certificates', () => {
    const plain = new TestCA(`${temp.dir}/plain`, 'plain', root, ['basicConstraints=CA:FALSE']);
    const sealed = new TestCA(`${temp.dir}/sealed`, 'sealed', root, [
      'basicConstraints=CA:TRUE',
      'keyUsage=digitalSignature',
    ]);
    for (const by of [plain, sealed]) {
      const pair = by.issue('x');
      expect(fault(pair, [root], { sent: [by] })).toBe(unknown);
      expect(fault(pair, [by])).toBe(unknown);
    }
  });

  it("enforces a CA's path length constraint", () => {
    const last = new TestCA(`${temp.dir}/last`, 'last', root, ['basicConstraints=critical,CA:TRUE,pathlen:0']);
    const beyond = new TestCA(`${temp.dir}/beyond`, 'beyond', last);
    expect(fault(last.issue('x'), [root], { sent: [last] })).toBeUndefined();
    expect(fault(beyond.issue('x'), [root], { sent: [beyond, last] })).toBe(unknown);
  });

  it('rejects a chain with a certificate that is expired or not yet valid', () => {
    const day = 86_400_000;
    expect(fault(leaf, [low], { nowMs: Date.now() + 11 * day })).toMatch(
      /^x509: certificate has expired or is not yet valid: current time .* is after /,
    );
    expect(fault(leaf, [low], { nowMs: Date.now() - day })).toMatch(/ is before /);
    const long = low.issue('long', { days: 100 });
    expect(fault(long, [low], { nowMs: Date.now() + 50 * day })).toMatch(/ is after /);
  });

  it('rejects name constraints and unknown critical extensions', () => {
    const bound = new TestCA(`${temp.dir}/bound`, 'bound', root, ['nameConstraints=permitted;DNS:.example']);
    const odd = new TestCA(`${temp.dir}/odd`, 'odd', root, ['1.2.3.4=critical,ASN1:UTF8String:x']);
    const harmless = new TestCA(`${temp.dir}/harmless`, 'harmless', root, ['1.2.3.4=DER:ff']);
    expect(fault(bound.issue('x'), [bound])).toBe('x509: unhandled critical extension');
    expect(fault(odd.issue('x'), [root], { sent: [odd] })).toBe('x509: unhandled critical extension');
    expect(fault(harmless.issue('x'), [root], { sent: [harmless] })).toBeUndefined();
  });
});

describe('certificate usage verification', () => {
  it('checks only the extended key usage, and accepts anyExtendedKeyUsage', () => {
    const kubernetes = root.issue('kubernetes', { keyUsage: 'keyEncipherment,dataEncipherment' });
    const any = root.issue('any', { usage: 'anyExtendedKeyUsage' });
    const server = root.issue('server', { usage: 'serverAuth' });
    for (const pair of [kubernetes, any])
      for (const side of ['client', 'server'] as const) expect(fault(pair, [root], { usage: side })).toBeUndefined();
    expect(fault(server, [root], { usage: 'server' })).toBeUndefined();
    expect(fault(server, [root], { usage: 'client' })).toBe(usage);
  });

  it("rejects a usage that the issuing CA's extended key usage excludes", () => {
    const servers = new TestCA(`${temp.dir}/servers`, 'servers', root, ['extendedKeyUsage=serverAuth']);
    const pair = servers.issue('x');
    expect(fault(pair, [root], { sent: [servers], usage: 'server' })).toBeUndefined();
    expect(fault(pair, [root], { sent: [servers], usage: 'client' })).toBe(usage);
  });
});

describe('subject alternative names', () => {
  it('are parsed into IP addresses and host names, respecting quotes', () => {
    expect(parseSubjectAltNames('DNS:a, IP Address:1.2.3.4, URI:x, DNS:*.b, DNS:"c, IP Address:6.6.6.6"')).toEqual({
      addresses: ['1.2.3.4'],
      hosts: ['a', '*.b', 'c, IP Address:6.6.6.6'],
    });
    expect(parseSubjectAltNames(undefined)).toEqual({ addresses: [], hosts: [] });
  });

  it('are used for host name verification instead of the common name', () => {
    const address = { name: '127.0.0.1', isAddress: true };
    const host = { name: 'old', isAddress: false };
    const old = read(root.issue('old').cert);
    expect(isCertValidForHost(read(leaf.cert), address)).toBe(true);
    for (const h of [address, host]) expect(isCertValidForHost(old, h)).toBe(false);
    expect(hostnameMismatchText(old, host)).toBe(
      'x509: certificate relies on legacy Common Name field, use SANs instead',
    );
    expect(hostnameMismatchText(old, address)).toBe(
      "x509: cannot validate certificate for 127.0.0.1 because it doesn't contain any IP SANs",
    );
    expect(hostnameMismatchText(read(leaf.cert), { ...address, name: '::1' })).toBe(
      'x509: certificate is valid for 127.0.0.1, not ::1',
    );
  });
});
