/**
 * Node looks up only the address families that the machine has besides loopback. On a machine without IPv4, that hides
 * 127.0.0.1, where servers on `localhost` listen.
 */
import type { LookupFunction } from 'node:net';

export const isLocalhost = (host: string): boolean => /^localhost\.?$/i.test(host);

/** The flags with which `net.connect` calls `dns.lookup`. */
export const getDialHints = (): number =>
  process.platform === 'win32' ? 0 : process.getBuiltinModule('node:dns').ADDRCONFIG;

const lookup: LookupFunction = (host, options, done) =>
  process.getBuiltinModule('node:dns').lookup(host, { ...options, hints: 0 }, done);

/** Options for `net.connect` or `http.request` that try both families for `localhost`. Empty for any other host. */
export function localhostDialOptions(host: string): { lookup?: LookupFunction; autoSelectFamily?: true } {
  return isLocalhost(host) ? { lookup, autoSelectFamily: true } : {};
}

/** If all addresses of a name fail, Node's error has an empty message. Fills in those of the attempts. */
export function describeAllAttempts(error: Error): void {
  if (error instanceof AggregateError && error.message === '')
    error.message = (error.errors as Error[]).map(({ message }) => message).join('; ');
}
