/** DNS SRV records, by which clients find members and members find each other. */
import { lookup, Resolver } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { dnsSearchNames, parseResolvConf } from '../base/resolv-conf.ts';
import { bracketHost } from '../base/host-port.ts';
import { queryNameServers } from './platform/name-servers.ts';

/** Timeout of a DNS query, ms. */
const queryTimeoutMs = 5000;
/** Queries to one server before it counts as unresponsive. */
const queryAttempts = 2;
const resolverOptions = { timeout: queryTimeoutMs, tries: queryAttempts } as const;

export interface SrvRecord {
  /** The target host name, without the trailing dot. */
  readonly target: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
}

/**
 * Uses the system's DNS servers, or those in `TSETCD_DNS_SERVERS` (`address:port`,
 * comma-separated).
 */
function resolver(): Resolver {
  const out = new Resolver(resolverOptions);
  const servers = process.env.TSETCD_DNS_SERVERS ?? '';
  if (servers !== '') out.setServers(servers.split(','));
  return out;
}

/**
 * Looks up the records of `_SERVICE._tcp.DOMAIN`. Sorts them by priority, lowest first, and
 * randomly by weight within one priority (RFC 2782). Completes a short domain with the system's
 * search list.
 * @throws Error with Go's message
 */
export async function lookupSrv(
  service: string,
  domain: string,
  resolvConf = '/etc/resolv.conf',
): Promise<SrvRecord[]> {
  const name = `_${service}._tcp.${domain}`;
  const resolverInstance = resolver();
  let failure: unknown;
  for (const full of dnsSearchNames(name, parseResolvConf(readFileOrEmpty(resolvConf), hostname()))) {
    try {
      const found = await queryNameServers(resolverInstance, resolverOptions, (server) =>
        server.resolveSrv(full.replace(/\.$/, '')),
      );
      return sortByPriorityAndWeight(
        found.map((r) => ({ target: r.name.replace(/\.$/, ''), port: r.port, priority: r.priority, weight: r.weight })),
      );
    } catch (error) {
      // If lookups failed in different ways, report an unresponsive DNS server in preference to "no such host".
      if (failure === undefined || reason(failure) === noSuchHost) failure = error;
    }
  }
  throw new Error(`lookup ${name} on ${serverOf(resolverInstance)}: ${reason(failure)}`, { cause: failure });
}

/** The content of a file; empty when it does not exist. */
function readFileOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

function serverOf(resolverInstance: Resolver): string {
  const server = resolverInstance.getServers()[0] ?? '';
  return isIP(server) === 0 ? server : `${bracketHost(server)}:53`;
}

const noSuchHost = 'no such host';

function reason(error: unknown): string {
  const { code } = error as NodeJS.ErrnoException;
  if (code === 'ENOTFOUND' || code === 'ENODATA') return noSuchHost;
  if (code === 'ESERVFAIL') return 'server misbehaving';
  if (code === 'ETIMEOUT') return 'i/o timeout';
  if (code === 'ECONNREFUSED') return 'connection refused';
  return (error as Error).message;
}

function sortByPriorityAndWeight(records: readonly SrvRecord[]): SrvRecord[] {
  const out: SrvRecord[] = [];
  const left = [...records].sort((a, b) => a.priority - b.priority || a.weight - b.weight);
  while (left.length > 0) {
    const priority = left[0]?.priority;
    const same = left.filter((r) => r.priority === priority);
    let pick = Math.random() * same.reduce((sum, r) => sum + r.weight, 0);
    const next = same.find((r) => (pick -= r.weight) <= 0) ?? (same[0] as SrvRecord);
    out.push(next);
    left.splice(left.indexOf(next), 1);
  }
  return out;
}

/**
 * Resolves a host name to its IP addresses. If `host` is already an IP address, it is the only result.
 * @throws Error with Go's message
 */
export async function lookupHost(host: string): Promise<string[]> {
  if (isIP(host) !== 0) return [host];
  try {
    return (await lookup(host, { all: true })).map((a) => a.address);
  } catch (error) {
    throw new Error(`lookup ${host}: ${reason(error)}`, { cause: error });
  }
}

export interface DiscoveredEndpoint {
  /** `https://host:port` or `http://…`. */
  readonly url: string;
  readonly record: SrvRecord;
}

/**
 * Finds the endpoints for clients of a domain, those with TLS first.
 * @throws Error when there are no records of either kind
 */
export async function discoverClients(domain: string, serviceName: string): Promise<DiscoveredEndpoint[]> {
  const suffix = serviceName === '' ? '' : `-${serviceName}`;
  const out: DiscoveredEndpoint[] = [];
  const failures: string[] = [];
  for (const [scheme, service] of [
    ['https', 'etcd-client-ssl'],
    ['http', 'etcd-client'],
  ] as const) {
    try {
      for (const record of await lookupSrv(`${service}${suffix}`, domain))
        out.push({ url: `${scheme}://${formatSrvAddress(record)}`, record });
    } catch (error) {
      failures.push((error as Error).message);
    }
  }
  if (failures.length === 2) throw new Error(`dns lookup errors: ${failures.join(' and ')}`);
  return out;
}

export function formatSrvAddress({ target, port }: Pick<SrvRecord, 'target' | 'port'>): string {
  return `${bracketHost(target)}:${port}`;
}
