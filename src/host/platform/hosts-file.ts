/** Reads the machine's hosts file. */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostsFilePath } from './paths.ts';

/**
 * Returns the addresses of a name in the hosts file; empty if it has none. IPv4 addresses come first, as the resolver
 * orders them for a peer that listens on both IPv4 and IPv6.
 */
export function lookupInHostsFile(name: string, path = hostsFilePath): string[] {
  const wanted = name.toLowerCase().replace(/\.$/, '');
  const out: string[] = [];
  try {
    for (const line of readFileSync(path, 'latin1').split('\n')) {
      const [address = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/);
      if (isIP(address) !== 0 && names.some((n) => n.toLowerCase() === wanted)) out.push(address);
    }
  } catch {
    // No hosts file: use DNS.
  }
  if (out.length === 0 && wanted === 'localhost') return ['127.0.0.1', '::1'];
  return [...new Set(out)].sort((a, b) => isIP(a) - isIP(b));
}
