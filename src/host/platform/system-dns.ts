/** Asks the name servers of `resolv.conf` directly, through c-ares, which needs no thread of the pool. */
import { Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { dnsSearchNames, parseResolvConf, type ResolvConf } from '../../base/resolv-conf.ts';
import { queryNameServers } from './name-servers.ts';
import { resolverCachesAnswers } from './runtime.ts';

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

export interface LookupResult {
  readonly addresses: readonly string[];
  /** The error, if the lookup failed for a reason other than a nonexistent name. */
  readonly problem?: string | undefined;
}

/** DNS as configured in `resolv.conf`, which is read again when it changes. */
export class SystemDns {
  readonly #path: string;
  readonly #endsAtFailure: boolean;
  #text = '';
  #resolver: Resolver;
  #conf: ResolvConf = parseResolvConf('', hostname());

  /** @param endsAtFailure  only a nonexistent name leads to the next search domain, where another host may have it */
  constructor(path: string, { endsAtFailure = false } = {}) {
    this.#endsAtFailure = endsAtFailure;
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
        if (found.addresses.length > 0 || (this.#endsAtFailure && found.problem !== undefined)) return done(found);
        problem ??= found.problem;
        next(i + 1);
      });
    };
    next(0);
  }

  /** Fails the queries under way. */
  cancel(): void {
    this.#resolver.cancel();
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
  // After a refused connection, Node replaces its resolver, which ends the other queries with this code.
  ['EDESTRUCTION', 'no name server answers'],
]);
