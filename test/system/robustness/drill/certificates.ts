/**
 * Creates the test cluster's certificates in process. Starting openssl for each would take longer than the test itself.
 */
import { type IssuedCertificate, issueCertificate, createCa } from '../../../../src/ops/certificates/issue.ts';
import type { CertificatePurpose } from '../../../../src/ops/certificates/common.ts';

const dayMs = 24 * 60 * 60 * 1000;

export interface Certificates {
  readonly caFile: string;
  readonly member: IssuedCertificate;
  /** The certificate for connections between members. */
  readonly peer: IssuedCertificate;
  readonly client: IssuedCertificate;
}

/** @param peersEndSoon  makes the peer certificate expire tomorrow; the other certificates are valid for a year */
export async function makeCertificates(dir: string, peersEndSoon: boolean): Promise<Certificates> {
  const nowMs = Date.now();
  const longAgoMs = nowMs - 300 * dayMs;
  const authority = await createCa(dir, { name: 'drill', days: 3650, nowMs: longAgoMs, force: false });
  const issue = (name: string, purpose: CertificatePurpose, more = {}): Promise<IssuedCertificate> => {
    const hosts = purpose === 'client' ? [] : ['127.0.0.1'];
    return issueCertificate(dir, { name, purpose, commonName: name, hosts, days: 365, nowMs, force: false, ...more });
  };
  return {
    caFile: authority.certFile,
    member: await issue('member', 'member'),
    peer: await issue('peer', 'member', peersEndSoon ? { days: 301, nowMs: longAgoMs } : {}),
    client: await issue('client', 'client'),
  };
}

/** The flags that make a member require certificates from clients and peers. */
export const tlsFlags = ({ caFile, member, peer }: Certificates): readonly string[] => [
  ...[
    `--cert-file=${member.certFile}`,
    `--key-file=${member.keyFile}`,
    `--trusted-ca-file=${caFile}`,
    '--client-cert-auth',
  ],
  ...[
    `--peer-cert-file=${peer.certFile}`,
    `--peer-key-file=${peer.keyFile}`,
    `--peer-trusted-ca-file=${caFile}`,
    '--peer-client-cert-auth',
  ],
];
