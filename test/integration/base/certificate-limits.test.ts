// Tests the limits of certificate chain verification: chain length, number of signature checks, and signature
// algorithms.
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { TrustedCertificates } from '../../../src/base/certificate-chain.ts';
import { TestCA } from '../../support/certificates.ts';
import { scratch } from '../../support/member.ts';

const temp = scratch();
const read = (path: string): X509Certificate => new X509Certificate(readFileSync(path));
const unknown = 'x509: certificate signed by unknown authority';
const root = new TestCA(`${temp.dir}/root`, 'root');

function fault(leaf: string, trusted: readonly string[], sent: readonly string[] = []): string | undefined {
  return new TrustedCertificates(trusted.map(read)).verify(read(leaf), sent.map(read), {
    usage: 'server',
    nowMs: Date.now(),
  });
}

it('chain verification allows at most ten intermediate certificates', () => {
  const chain: TestCA[] = [];
  for (let i = 1; i <= 11; i++)
    chain.push(new TestCA(`${temp.dir}/${i}`, `intermediate CA ${i}`, chain.at(-1) ?? root));
  const sent = chain.map((ca) => ca.ca);
  const [tenth, eleventh] = chain.slice(-2).map((ca) => ca.issue('leaf').cert) as [string, string];
  expect([fault(tenth, [root.ca], sent), fault(eleventh, [root.ca], sent)]).toEqual([undefined, unknown]);
  expect(fault(eleventh, [chain[0]?.ca ?? ''], sent)).toBeUndefined();
});

it('chain verification checks at most 30 signatures for one certificate', () => {
  const leaf = root.issue('leaf').cert;
  const twin = new TestCA(`${temp.dir}/twin`, 'root').ca;
  const twins = (n: number): string[] => Array<string>(n).fill(twin);
  expect([fault(leaf, [...twins(29), root.ca]), fault(leaf, [...twins(30), root.ca])]).toEqual([undefined, unknown]);
});

it('chain verification rejects SHA-1 signatures, including RSA-PSS with SHA-1', () => {
  const openssl = (...args: readonly string[]): void =>
    void execFileSync('openssl', args, { cwd: temp.dir, stdio: 'pipe' });
  const key = ['-newkey', 'rsa:2048', '-nodes', '-keyout'];
  openssl('req', '-x509', ...key, 'rsa.key', '-out', 'rsa.pem', '-days', '5', '-subj', '/CN=rsa');
  openssl('req', ...key, 'leaf.key', '-out', 'leaf.csr', '-subj', '/CN=leaf');
  const signed = (name: string, ...how: readonly string[]): string => {
    const by = ['-CA', 'rsa.pem', '-CAkey', 'rsa.key', '-CAcreateserial', '-days', '5'];
    openssl('x509', '-req', '-in', 'leaf.csr', ...by, ...how, '-out', `${name}.pem`);
    return `${temp.dir}/${name}.pem`;
  };
  const pss = ['-sigopt', 'rsa_padding_mode:pss'];
  const insecure = 'x509: cannot verify signature: insecure algorithm';
  const trusted = [`${temp.dir}/rsa.pem`];
  expect([
    fault(signed('sha256', '-sha256'), trusted),
    fault(signed('sha1', '-sha1'), trusted),
    fault(signed('pss256', '-sha256', ...pss), trusted),
    fault(signed('pss1', '-sha1', ...pss), trusted),
  ]).toEqual([undefined, insecure, undefined, insecure]);
});
