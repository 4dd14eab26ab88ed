/**
 * Looks up peers' names without libuv's thread pool. `dns.lookup` shares the pool with all file
 * operations, so that a few unresponsive name servers could block them. Names come from the hosts
 * file, then from DNS by c-ares, with the system's search list for short names
 * (`base/resolv-conf.ts`). Node handles literal addresses itself. Only the system's own resolver knows
 * all names on Windows and macOS, so it is asked there, with at most one query per name at a time.
 */
import { lookup } from 'node:dns';
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { isIP, type LookupFunction } from 'node:net';
import { hostname } from 'node:os';
import { dnsSearchNames, parseResolvConf, type ResolvConf } from '../../base/resolv-conf.ts';
import { lookupInHostsFile } from '../../host/platform/hosts-file.ts';
import { resolvConfPath } from '../../host/platform/paths.ts';
import { resolverCachesAnswers } from '../../host/platform/runtime.ts';
import { queryNameServers } from '../../host/platform/name-servers.ts';

export { dnsSearchNames, parseResolvConf };

/**
 * Timeout of the first DNS query, ms, and the number of attempts; later attempts wait longer. The attempts may outlast
 * the connect timeout of 2 s. An answer that arrives after that is used by the next connection attempt.
 */
const resolverOptions = { timeout: 700, tries: 3 } as const;
/**
 * How long to wait for IPv6 addresses when the IPv4 ones are known, ms: some name servers never
 * answer for IPv6 (RFC 8305 §3).
 */
const otherFamilyMs = 50;
/**
 * How long a DNS result is cached, ms. Caching is needed because peers reconnect ten times per second to a member that
 * is down.
 */
const cachedMs = 5000;
/** Maximum number of cached names. A cluster needs as many as it has members. */
const cachedMax = 256;

interface LookupResult {
  readonly addresses: readonly string[];
  /** The error, if the lookup failed for a reason other than a nonexistent name. */
  readonly problem?: string | undefined;
}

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

/** DNS as configured in `resolv.conf`, which is read again when it changes. */
class SystemDns {
  readonly #path: string;
  #text = '';
  #resolver: Resolver;
  #conf: ResolvConf = parseResolvConf('', hostname());

  constructor(path: string) {
    this.#path = path;
    this.#resolver = new Resolver(resolverOptions);
  }

  find(name: string, done: (found: LookupResult) => void): void {
    this.#refresh();
    const resolver = this.#resolver;
    const names = dnsSearchNames(name, this.#conf);
    let problem: string | undefined;
    const next = (i: number): void => {
      const candidate = names[i];
      if (candidate === undefined) return done({ addresses: [], problem });
      resolveAddresses(resolver, candidate, (found) => {
        if (found.addresses.length > 0) return done(found);
        problem ??= found.problem;
        next(i + 1);
      });
    };
    next(0);
  }

  #refresh(): void {
    let text = '';
    try {
      text = readFileSync(this.#path, 'latin1');
    } catch {
      // Without `resolv.conf`, the name server is the local machine, as in c-ares.
    }
    // A resolver remembers which name servers are down, so keep it unless it would hide a peer's new address.
    if (text === this.#text && !resolverCachesAnswers) return;
    this.#text = text;
    this.#conf = parseResolvConf(text, hostname());
    this.#resolver = new Resolver(resolverOptions);
    try {
      if (this.#conf.servers.length > 0) this.#resolver.setServers(this.#conf.servers);
    } catch {
      // Node rejects some name server addresses (link-local ones with an interface suffix). Ignore the error, since
      // c-ares has read the system's `resolv.conf` itself.
    }
  }
}

/** Queries both address families at once. */
function resolveAddresses(resolver: Resolver, name: string, done: (found: LookupResult) => void): void {
  let four: readonly string[] | undefined;
  let six: readonly string[] | undefined;
  let problem: string | undefined;
  let timer: NodeJS.Timeout | undefined;
  let over = false;
  const finish = (): void => {
    if (over) return;
    over = true;
    clearTimeout(timer);
    done({ addresses: [...(four ?? []), ...(six ?? [])], problem });
  };
  const query = (method: 'resolve4' | 'resolve6'): Promise<readonly string[]> =>
    queryNameServers(resolver, resolverOptions, (server) => server[method](name)).catch(
      ({ code = '', message }: NodeJS.ErrnoException) => {
        if (code !== 'ENOTFOUND' && code !== 'ENODATA') problem ??= dnsErrorTexts.get(code) ?? message;
        return [];
      },
    );
  void query('resolve4').then((addresses) => {
    four = addresses;
    if (six !== undefined) finish();
    else if (four.length > 0) timer = setTimeout(finish, otherFamilyMs);
  });
  void query('resolve6').then((addresses) => {
    six = addresses;
    if (four !== undefined) finish();
  });
}

/** The error texts of Go's resolver. */
const dnsErrorTexts: ReadonlyMap<string, string> = new Map([
  ['ETIMEOUT', 'i/o timeout'],
  ['ESERVFAIL', 'server misbehaving'],
  ['EREFUSED', 'server misbehaving'],
  ['ECONNREFUSED', 'no name server answers'],
]);
