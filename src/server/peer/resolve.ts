/**
 * Looks up peers' names without libuv's thread pool. `dns.lookup` shares the pool with all file
 * operations, so that a few unresponsive name servers could block them. Names come from the hosts
 * file, then from DNS by c-ares, with the system's search list for short names
 * (`base/resolv-conf.ts`). Node handles literal addresses itself. Only the system's own resolver knows
 * all names on Windows and macOS, so it is asked there, with at most one query per name at a time.
 */
import { lookup } from 'node:dns';
import { isIP, type LookupFunction } from 'node:net';
import { dnsSearchNames, parseResolvConf } from '../../base/resolv-conf.ts';
import { lookupInHostsFile } from '../../host/platform/hosts-file.ts';
import { resolvConfPath } from '../../host/platform/paths.ts';
import { type LookupResult, SystemDns } from '../../host/platform/system-dns.ts';

export { dnsSearchNames, parseResolvConf };

/**
 * How long a DNS result is cached, ms. Caching is needed because peers reconnect ten times per second to a member that
 * is down.
 */
const cachedMs = 5000;
/** Maximum number of cached names. A cluster needs as many as it has members. */
const cachedMax = 256;

export interface DnsConfigPaths {
  readonly hosts?: string;
  readonly resolv?: string;
}

/**
 * A `lookup` function for `net.connect` and `http.request`. With `all`, returns addresses of both
 * families, IPv4 first. It never calls back before it has returned: a connection that failed at once would report its
 * error before the HTTP client listens for it.
 */
export function createPeerDnsLookup(
  nowMs: () => number,
  { hosts, resolv = resolvConfPath }: DnsConfigPaths = {},
): LookupFunction {
  const cache = new Map<string, { readonly addresses: readonly string[]; readonly untilMs: number }>();
  const pending = new Map<string, ((found: LookupResult) => void)[]>();
  const dns = resolv === undefined ? { find: querySystemResolver } : new SystemDns(resolv);
  const find = (name: string, done: (found: LookupResult) => void): void => {
    const cached = cache.get(name);
    if (cached !== undefined && cached.untilMs > nowMs()) return void setImmediate(done, cached);
    const keep = (found: LookupResult): void => {
      if (cache.size >= cachedMax) cache.clear();
      if (found.addresses.length > 0) cache.set(name, { addresses: found.addresses, untilMs: nowMs() + cachedMs });
    };
    const listed = lookupInHostsFile(name, hosts);
    if (listed.length > 0) {
      keep({ addresses: listed });
      return void setImmediate(done, { addresses: listed });
    }
    // Concurrent connection attempts to the same member share one query.
    const others = pending.get(name);
    if (others !== undefined) return void others.push(done);
    const waiting = [done];
    pending.set(name, waiting);
    dns.find(name, (found) => {
      pending.delete(name);
      keep(found);
      for (const notify of waiting) setImmediate(notify, found);
    });
  };
  return (name, options, callback) => {
    find(name, ({ addresses, problem }) => {
      const usable = addresses.filter((a) =>
        options.family !== 4 && options.family !== 6 ? true : isIP(a) === options.family,
      );
      const first = usable[0];
      if (first === undefined) {
        callback(
          Object.assign(new Error(`lookup ${name}: ${problem ?? 'no such host'}`), { code: 'ENOTFOUND' }),
          '',
          0,
        );
      } else if (options.all === true) {
        (callback as unknown as (error: null, all: { address: string; family: number }[]) => void)(
          null,
          usable.map((address) => ({ address, family: isIP(address) })),
        );
      } else callback(null, first, isIP(first));
    });
  };
}

function querySystemResolver(name: string, done: (found: LookupResult) => void): void {
  lookup(name, { all: true }, (error, found) => {
    if (error !== null) done({ addresses: [], problem: error.code === 'ENOTFOUND' ? undefined : error.message });
    else done({ addresses: found.sort((a, b) => a.family - b.family).map(({ address }) => address) });
  });
}
