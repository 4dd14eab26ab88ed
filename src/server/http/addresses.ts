/** Converts listen URLs to addresses, and reserves ports before anything is served on them. */
import { type Server } from 'node:net';
import { splitHostPort, toListenOptions } from '../../base/host-port.ts';
import { lookupInHostsFile } from '../../host/platform/hosts-file.ts';
import { bindServer, BoundPort, type ListenAddress } from '../../wire/server/port.ts';
import { decodeIpv6Zone } from '../../base/text/member-url.ts';

/**
 * Parses `http://host:port` or `unix://path`. As in Go, `localhost` means its IPv4 address if there
 * is one, and "all interfaces" of either family means both families.
 */
export function parseListenAddress(url: string, hostsFile?: string): ListenAddress {
  const m = /^([a-z]+):\/\/(.*)$/.exec(url);
  const rest = m?.[2] ?? '';
  if (m?.[1]?.startsWith('unix') === true) return { path: rest };
  const at = splitHostPort(decodeIpv6Zone(rest));
  const host = at?.host ?? '';
  const port = at?.port ?? 0;
  if (host === 'localhost') return { host: lookupInHostsFile(host, hostsFile)[0] ?? '127.0.0.1', port };
  return { host: toListenOptions({ host }).host ?? '', port };
}

/** Formats a listen URL as `host:port`, as in etcd's log. */
export function formatListenAddress(url: string): string {
  return url.replace(/^[a-z]+:\/\//, '');
}

/**
 * A port that is bound at program start, so that an address conflict is detected before any data is changed. It is
 * served once the member is ready.
 */
export class ReservedPort extends BoundPort {
  readonly url: string;
  /**
   * Whether this TLS port also accepts plaintext, because its address is listed both with and without TLS. The first
   * byte of each connection shows which one the client uses.
   */
  plainToo = false;

  private constructor(url: string, server: Server) {
    super(server);
    this.url = url;
  }

  /** @throws the system's error, such as EADDRINUSE */
  static async reserve(url: string): Promise<ReservedPort> {
    return new ReservedPort(url, await bindServer(parseListenAddress(url)));
  }

  /** The URL with the port that the system picked. */
  get boundUrl(): string {
    return this.number === 0 ? this.url : this.url.replace(/:0$/, `:${this.number}`);
  }
}
