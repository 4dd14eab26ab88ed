/** Reads the certificate of a TLS connection's other side, and leaks memory only where that cannot be avoided. */
import { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { leaksPeerCertificates } from './runtime.ts';

/**
 * The peer's certificate, linked by `issuerCertificate` to the others that it has sent; undefined if it has sent none.
 *
 * With `leaksPeerCertificates`, following that link leaks them. So follow it only if the verdict depends on them, and
 * while the socket is open. `getPeerCertificate(true)` is no substitute: it drops sent certificates, adds trusted ones,
 * and never returns if two trusted CAs have signed each other.
 */
export function readPeerCertificate(socket: TLSSocket): X509Certificate | undefined {
  // oxlint-disable-next-line no-restricted-properties
  const readAll = (): X509Certificate | undefined => socket.getPeerX509Certificate();
  if (!leaksPeerCertificates) return readAll();
  const raw = socket.getPeerCertificate()?.raw;
  if (raw === undefined) return undefined;
  let all: X509Certificate | undefined;
  // Node returns the sent certificates only once.
  return Object.defineProperty(new X509Certificate(raw), 'issuerCertificate', {
    get: () => (all ??= readAll())?.issuerCertificate,
  });
}
