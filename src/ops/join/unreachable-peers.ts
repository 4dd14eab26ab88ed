/** Explains why a joining member got no answer from the others. */

export interface PeerFailure {
  readonly url: string;
  /** The error of the latest request; undefined if there was a response. */
  readonly error: string | undefined;
}

/** A member that rejects a certificate after the handshake may just close the connection. */
const isTlsFailure = ({ url, error = '' }: PeerFailure): boolean =>
  /^(https|unixs):/i.test(url) && /tls|ssl|x509|certificate|EOF|ECONNRESET|EPIPE|socket hang up/i.test(error);

export function describeUnreachablePeers(failures: readonly PeerFailure[]): string {
  const list = failures.map(({ url, error }) => (error === undefined ? url : `${url}: ${error.trim()}`)).join(', ');
  return failures.some(isTlsFailure)
    ? `no TLS connection to a member at its peer URL (${list}): check --peer-cert-file, --peer-key-file and --peer-trusted-ca-file. The certificate must be valid for this machine's address; that member's log says why it refused one`
    : `no member answers at its peer URL (${list}): the peer URLs must be reachable from this machine; if they are wrong, change them with tsetcd member update`;
}
