/** DNS queries that move on to the next name server when one fails, as those of the C library and of Go do. */
import { Resolver } from 'node:dns/promises';

type ResolverOptions = ConstructorParameters<typeof Resolver>[0];

/** Node and Bun treat these answers as final, although they only say that this server cannot help. */
const serverFailureCodes: ReadonlySet<unknown> = new Set(['ESERVFAIL', 'EREFUSED', 'ENOTIMP']);

const isServerFailure = (error: unknown): boolean => serverFailureCodes.has((error as { code?: unknown }).code);

/**
 * Runs a query, and after a server's failure repeats it beginning with each of the other servers. An answer that the
 * name does not exist is final. The resolver itself skips servers that do not answer.
 *
 * @param options  the options with which `resolver` was made
 * @throws the error of the last query
 */
export async function queryNameServers<T>(
  resolver: Resolver,
  options: ResolverOptions,
  query: (resolver: Resolver) => Promise<T>,
): Promise<T> {
  try {
    return await query(resolver);
  } catch (error) {
    let failure = error;
    const servers = resolver.getServers();
    // The first server comes last: it has probably failed, but a resolver also prefers those that were quick before.
    for (let first = 1; first <= servers.length && servers.length > 1 && isServerFailure(failure); first++) {
      const next = new Resolver(options);
      next.setServers([...servers.slice(first), ...servers.slice(0, first)]);
      try {
        return await query(next);
      } catch (later) {
        failure = later;
      }
    }
    throw failure;
  }
}

/**
 * Looks up the names of an address at every name server, if there are several. `dns.reverse` stops at a server that
 * fails, and reports that as a missing name.
 */
export async function reverseAtOtherServers(address: string): Promise<string[]> {
  const resolver = new Resolver();
  if (resolver.getServers().length < 2) return [];
  return queryNameServers(resolver, undefined, (server) => server.resolvePtr(toReverseName(address))).catch(() => []);
}

/** The name of an address's PTR record (RFC 1035 §3.5, RFC 3596 §2.5). */
export function toReverseName(address: string): string {
  if (!address.includes(':')) return `${address.split('.').reverse().join('.')}.in-addr.arpa`;
  const [head = [], tail = []] = address.split('::').map((part) => (part === '' ? [] : part.split(':')));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
  return `${groups
    .flatMap((group) => group.padStart(4, '0').split(''))
    .reverse()
    .join('.')}.ip6.arpa`;
}
