/** Reads the certificate of a TLS connection's other side, without leaking memory. */
import { X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import { leaksPeerCertificates } from './runtime.ts';

/**
 * The peer's certificate, linked to its chain by `issuerCertificate`; undefined if it has sent none. Follow the links
 * while the socket is open.
 *
 * With `leaksPeerCertificates`, the chain has only the issuers that Node can link, and may end with trusted CAs that
 * the peer has not sent.
 */
export function readPeerCertificate(socket: TLSSocket): X509Certificate | undefined {
  if (!leaksPeerCertificates) return readSentCertificates(socket);
  const raw = socket.getPeerCertificate()?.raw;
  return raw === undefined ? undefined : linkCertificate(raw, () => socket.getPeerCertificate(true));
}

/** The peer's certificate, linked to exactly those that it has sent. With `leaksPeerCertificates`, this leaks them. */
export function readSentCertificates(socket: TLSSocket): X509Certificate | undefined {
  // oxlint-disable-next-line no-restricted-properties
  return socket.getPeerX509Certificate();
}

/** Parses an issuer only on demand, because most handshakes need none. */
function linkCertificate(raw: Buffer, readDetails: () => DetailedPeerCertificate | null): X509Certificate {
  return Object.defineProperty(new X509Certificate(raw), 'issuerCertificate', {
    get(): X509Certificate | undefined {
      const issuer = readDetails()?.issuerCertificate;
      // Node links a root to itself.
      return issuer?.raw === undefined || issuer.raw.equals(raw)
        ? undefined
        : linkCertificate(issuer.raw, () => issuer);
    },
  });
}
