// Tests the messages for OpenSSL's certificate errors, which errors are rechecked by Go's rules, and reading a peer's
// certificate chain.
import type { X509Certificate } from 'node:crypto';
import { expect, it } from 'vitest';
import {
  opensslErrorToGoText,
  shouldReverifyByGoRules,
  hostnameMismatchText,
  peerCertificateChain,
} from '../../../src/base/certificate-chain.ts';

const now = Date.UTC(2026, 0, 2, 3, 4, 5, 678);
const certificate = (more: object): X509Certificate => more as unknown as X509Certificate;
const valid = certificate({ validFrom: 'Jan  1 00:00:00 2026 GMT', validTo: 'Jan  2 00:00:00 2026 GMT' });

it.each([
  ['CERT_HAS_EXPIRED', now, 'current time 2026-01-02T03:04:05Z is after 2026-01-02T00:00:00Z'],
  ['CERT_NOT_YET_VALID', Date.UTC(2025, 11, 31), 'current time 2025-12-31T00:00:00Z is before 2026-01-01T00:00:00Z'],
])('opensslErrorToGoText includes the current time and the validity bound for %s', (code, at, words) => {
  expect(opensslErrorToGoText(code, valid, at)).toBe(`x509: certificate has expired or is not yet valid: ${words}`);
});

it("opensslErrorToGoText handles an invalid date, and maps chain errors to Go's messages", () => {
  expect(opensslErrorToGoText('CERT_HAS_EXPIRED', certificate({ validFrom: 'x', validTo: 'x' }), now)).toContain(
    ' is after unknown',
  );
  expect(
    ['INVALID_CA', 'PATH_LENGTH_EXCEEDED', 'CERT_SIGNATURE_FAILURE', undefined].map((code) =>
      opensslErrorToGoText(code, valid, now),
    ),
  ).toEqual([
    'x509: invalid certificate authority in the chain',
    'x509: invalid certificate authority in the chain',
    'x509: certificate signed by unknown authority',
    'x509: certificate signed by unknown authority',
  ]);
});

it('shouldReverifyByGoRules selects only the errors on which Go and OpenSSL may differ', () => {
  const codes = [
    'INVALID_PURPOSE',
    'UNABLE_TO_GET_ISSUER_CERT',
    'SELF_SIGNED_CERT_IN_CHAIN',
    'CERT_HAS_EXPIRED',
    'CERT_REVOKED',
    undefined,
  ];
  expect(codes.map(shouldReverifyByGoRules)).toEqual([true, true, true, false, false, false]);
});

it('peerCertificateChain follows issuers, and terminates on a cycle', () => {
  const root = certificate({ issuerCertificate: undefined });
  const middle = certificate({ issuerCertificate: root });
  expect(peerCertificateChain(certificate({ issuerCertificate: middle }))).toEqual([middle, root]);
  expect(peerCertificateChain(root)).toEqual([]);
  const circle = { issuerCertificate: undefined as unknown };
  circle.issuerCertificate = circle;
  expect(peerCertificateChain(certificate(circle))).toHaveLength(20);
});

it('hostnameMismatchText lists the names that the certificate is valid for', () => {
  const host = { name: 'h', isAddress: false };
  const address = { name: '10.0.0.1', isAddress: true };
  const both = certificate({ subjectAltName: 'DNS:a, DNS:b, IP Address:10.0.0.2', subject: 'CN=h' });
  expect(hostnameMismatchText(both, host)).toBe('x509: certificate is valid for a, b, not h');
  expect(hostnameMismatchText(both, address)).toBe('x509: certificate is valid for 10.0.0.2, not 10.0.0.1');
  const addresses = certificate({ subjectAltName: 'IP Address:10.0.0.2', subject: 'O=x\nCN=h' });
  const neither = 'x509: certificate is not valid for any names, but wanted to match h';
  expect([hostnameMismatchText(addresses, host), hostnameMismatchText(certificate({ subject: 'O=x' }), host)]).toEqual([
    neither,
    neither,
  ]);
  expect(hostnameMismatchText(certificate({ subject: 'O=x\nCN=h' }), host)).toContain(
    'relies on legacy Common Name field',
  );
});
