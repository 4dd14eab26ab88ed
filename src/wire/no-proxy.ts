/** The rules of the `no_proxy` variable. */
import { BlockList, isIP } from 'node:net';

/**
 * Whether a host is reached without a proxy. This is always so for the local machine, as in Go
 * programs, and for hosts in `list`: `*`, a domain with its subdomains, an IP address, or a network
 * such as 10.0.0.0/8. Except for networks, each may have a port.
 */
export function bypassesProxy(url: URL, list: string): boolean {
  const host = url.hostname.replace(/^\[|\]$/g, '').toLowerCase();
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  const family = isIP(host) === 6 ? 'ipv6' : 'ipv4';
  const networks = new BlockList();
  networks.addSubnet('127.0.0.0', 8);
  networks.addAddress('::1', 'ipv6');
  if (host === 'localhost') return true;
  for (const item of list.toLowerCase().split(/[\s,]+/)) {
    if (item === '*') return true;
    const [, address = '', bits = ''] = /^([\d.]+|[\da-f:.]+)\/(\d+)$/.exec(item) ?? [];
    const kind = isIP(address);
    if (kind !== 0 && Number(bits) <= (kind === 6 ? 128 : 32))
      networks.addSubnet(address, Number(bits), kind === 6 ? 'ipv6' : 'ipv4');
    const [, named = '', onPort = port] = /^\[?(.*?)\]?(?::(\d+))?$/.exec(isIP(item) === 6 ? `[${item}]` : item) ?? [];
    const domain = named.replace(/^\*?\./, '');
    if (domain !== '' && onPort === port && (host === domain || (isIP(host) === 0 && host.endsWith(`.${domain}`))))
      return true;
  }
  return isIP(host) !== 0 && networks.check(host, family);
}
