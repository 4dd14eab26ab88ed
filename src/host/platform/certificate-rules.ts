/** Where the runtime judges certificates differently from Go: Node's host names, and Bun's TLS library, BoringSSL. */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import {
  checkServerIdentity,
  type ConnectionOptions,
  type DetailedPeerCertificate,
  type PeerCertificate,
  type TLSSocket,
} from 'node:tls';
import {
  hasWeakSignature,
  isCertValidForHost,
  isSignerOf,
  parseChainCertificate,
  peerCertificateChain,
  type TrustedCertificates,
  weakSignatureText,
} from '../../base/certificate-chain.ts';
import { isBun } from './runtime.ts';

/** Whether handshakes fail with this certificate because of its key usage. BoringSSL has no switch for that check. */
export const hasUnsupportedKeyUsage = (certificate: X509Certificate): boolean =>
  isBun && parseChainCertificate(certificate)?.lacksDigitalSignature === true;

/**
 * Checks a certificate that the runtime has accepted, since BoringSSL accepts SHA-1. As in Go, the signatures of trusted
 * certificates do not count, nor those of certificates that the chain does not need.
 * @returns the reason for rejecting it
 */
export function findWeakSignature(leaf: X509Certificate, loadTrusted: () => TrustedCertificates): string | undefined {
  if (!isBun) return undefined;
  const presented = peerCertificateChain(leaf);
  if (![leaf, ...presented].some(hasWeakSignature)) return undefined;
  const trusted = loadTrusted().all;
  const reached = new Set([leaf]);
  for (const at of reached) {
    if (trusted.some(({ raw }) => raw.equals(at.raw))) return undefined;
    if (hasWeakSignature(at)) continue;
    for (const ca of [...trusted, ...presented]) if (!reached.has(ca) && isSignerOf(ca, at)) reached.add(ca);
  }
  return weakSignatureText;
}

/**
 * Whether the other side has sent a certificate in this handshake, whose chain needs no further check. Node also calls
 * a resumed TLS 1.3 session authorized if it never had a certificate, and Bun needs `findWeakSignature`.
 */
export const isVerifiedByRuntime = (socket: Pick<TLSSocket, 'authorized' | 'isSessionReused'>): boolean =>
  !isBun && socket.authorized && !socket.isSessionReused();

/** Options that refuse SHA-1 on connections that otherwise leave verification to the runtime. */
export const signatureCheckOptions: Pick<ConnectionOptions, 'checkServerIdentity'> = isBun
  ? { checkServerIdentity: (host, leaf) => checkSignatures(leaf) ?? checkServerIdentity(host, leaf) }
  : {};

/** A `checkServerIdentity` callback that also accepts the names that only Go does, such as `*.etcd`. */
export function checkMemberIdentity(name: string, leaf: PeerCertificate): Error | undefined {
  const problem = checkServerIdentity(name, leaf);
  if (problem === undefined || leaf.raw === undefined) return problem;
  return isCertValidForHost(new X509Certificate(leaf.raw), { name, isAddress: isIP(name) !== 0 }) ? undefined : problem;
}

/** Like `signatureCheckOptions`, for connections to members. */
export const memberCheckOptions: Pick<ConnectionOptions, 'checkServerIdentity'> = {
  checkServerIdentity: (host, leaf) => checkSignatures(leaf) ?? checkMemberIdentity(host, leaf),
};

/** Like `findWeakSignature`, for a `checkServerIdentity` callback. */
export function checkSignatures(leaf: PeerCertificate): Error | undefined {
  if (!isBun) return undefined;
  const chain = new Set([leaf as DetailedPeerCertificate]);
  for (const { issuerCertificate } of chain) if (issuerCertificate?.raw !== undefined) chain.add(issuerCertificate);
  // The chain ends with the trusted certificate.
  const signed = [...chain].slice(0, Math.max(1, chain.size - 1));
  return signed.some(({ raw }) => hasWeakSignature(new X509Certificate(raw)))
    ? new Error(weakSignatureText)
    : undefined;
}
