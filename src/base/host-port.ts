/** `host:port` or `[v6]:port`; undefined when there is no port. */
export function splitHostPort(authority: string): { host: string; port: number } | undefined {
  const m = /^(?:[^@]*@)?(?:\[([^\]]*)\]|([^:]*)):(\d+)$/.exec(authority);
  if (m === null) return undefined;
  return { host: m[1] ?? m[2] ?? '', port: Number(m[3]) };
}

/** A host as it is written in a URL or before a port: an IPv6 address gets brackets. */
export const bracketHost = (host: string): string => (host.includes(':') ? `[${host}]` : host);

/**
 * The options for Node's `listen`. As in Go, "all interfaces" of either address family means both families, which Node
 * provides only if it gets no host.
 */
export function toListenOptions(address: { readonly host?: string | undefined; readonly port?: number | undefined }): {
  host?: string;
  port: number;
} {
  const { host = '', port = 0 } = address;
  return ['', '0.0.0.0', '::'].includes(host) ? { port } : { host, port };
}

/**
 * The server name for a TLS handshake with a host. It has no final dot, and is empty for an IP address (RFC 6066 §3).
 * Go's servers reject a handshake with that dot.
 */
export const tlsServerName = (host: string): string => (/:|^\d+(\.\d+){3}$/.test(host) ? '' : host.replace(/\.+$/, ''));
