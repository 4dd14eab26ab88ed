/** Reads the certificate of a TLS connection's other side, despite a leak and an endless loop in Node. */
import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { isBun, leaksPeerCertificates } from './runtime.ts';

/** The most certificates whose chains are remembered. */
const chainsMax = 4096;
/** A remembered chain is read again after this time, or after a tenth of the time since it was first seen, ms. */
const chainAgeMsMin = 10_000;

interface SentChain {
  readonly issuer: X509Certificate | undefined;
  readonly firstMs: number;
  readonly readMs: number;
}

/**
 * With `leaksPeerCertificates`, each reading of the CA certificates that a peer has sent leaks them, and peers redial
 * often. So they are remembered for each leaf. No verdict is: they are checked anew at every handshake.
 */
export class SentChains {
  readonly #chains = new Map<string, SentChain>();

  /** Must be called when the CAs or the revocations change, since peers may then have changed their chains too. */
  clear(): void {
    this.#chains.clear();
  }

  /** @param read  returns the first certificate of the chain */
  findIssuer(key: string, nowMs: number, read: () => X509Certificate | undefined): X509Certificate | undefined {
    const known = this.#chains.get(key);
    if (known !== undefined && nowMs - known.readMs < Math.max(chainAgeMsMin, (nowMs - known.firstMs) / 10))
      return known.issuer;
    const issuer = read();
    if (this.#chains.size >= chainsMax) this.#chains.clear();
    this.#chains.set(key, { issuer, firstMs: known?.firstMs ?? nowMs, readMs: nowMs });
    return issuer;
  }
}

/**
 * The peer's certificate, linked by `issuerCertificate` to the others that it has sent; undefined if it has sent none.
 *
 * Follow that link only if the verdict depends on them, and while the socket is open. `getPeerCertificate(true)` is no
 * substitute: it drops sent certificates, adds trusted ones, and never returns if two trusted CAs have signed each other.
 */
export function readPeerCertificate(socket: TLSSocket, chains = new SentChains()): X509Certificate | undefined {
  // oxlint-disable-next-line no-restricted-properties
  const readAll = (): X509Certificate | undefined => socket.getPeerX509Certificate();
  if (!leaksPeerCertificates) return readAll();
  const { raw, fingerprint256 } = socket.getPeerCertificate() ?? {};
  if (raw === undefined) return undefined;
  // A chain that OpenSSL has refused must not hide a revoked CA in one that it accepts.
  const key = `${socket.authorized} ${fingerprint256}`;
  let found: { readonly issuer: X509Certificate | undefined } | undefined;
  // Node returns the sent certificates only once.
  return Object.defineProperty(new X509Certificate(raw), 'issuerCertificate', {
    get: () =>
      (found ??= { issuer: chains.findIssuer(key, performance.now(), () => readAll()?.issuerCertificate) }).issuer,
  });
}

/**
 * Every outgoing TLS socket needs this before its handshake ends. Node then calls `getPeerCertificate(true)`, which
 * never returns if two trusted CAs have signed each other. Only Bun's checks need that chain, and Bun does return.
 */
export function preventChainLoop<S extends Socket>(socket: S): S {
  return isBun || !('getPeerCertificate' in socket) ? socket : Object.assign(socket, { getPeerCertificate: readLeaf });
}

function readLeaf(this: TLSSocket): PeerCertificate {
  return (Object.getPrototypeOf(this) as TLSSocket).getPeerCertificate.call(this, false);
}
