/** Reads the machine's hosts file. */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostsFilePath } from './paths.ts';

/**
 * The addresses of a name, IPv4 first, as the resolver returns them for a peer that listens on
 * both; empty if the file does not have the name.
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
