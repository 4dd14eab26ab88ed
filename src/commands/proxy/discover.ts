/** Finds endpoints in DNS SRV records for the gateway and the gRPC proxy, and verifies their TLS certificates. */
import { connect } from 'node:tls';
import { describeDialErrors, hostLookupOptions } from '../../wire/dial/host-lookup.ts';
import type { Log } from '../../base/log.ts';
import { discoverClients, formatSrvAddress, type DiscoveredEndpoint } from '../../host/srv.ts';
import { memberCheckOptions } from '../../host/platform/certificate-rules.ts';
import { preventChainLoop } from '../../host/platform/peer-certificate.ts';
import { normalizePem } from '../../base/pem.ts';
import { readRenewableFile } from '../../host/platform/read-renewable.ts';
import { tlsServerName } from '../../base/host-port.ts';

/** How long to wait for an endpoint's certificate, ms. */
const checkMs = 5000;

export interface SrvDiscoveryFlags {
  readonly domain: string;
  readonly serviceName: string;
  /** If true, endpoints without TLS are accepted too, and no certificates are verified. */
  readonly insecure: boolean;
  /** The file with trusted CA certificates; empty for the system's. */
  readonly caFile: string;
}

/**
 * Returns the endpoints in the domain's SRV records; none if no domain is given.
 * @throws Error when the records cannot be read
 */
export async function discoverProxyEndpoints(flags: SrvDiscoveryFlags, log: Log): Promise<DiscoveredEndpoint[]> {
  const { domain } = flags;
  if (domain === '') return [];
  const found = await discoverClients(domain, flags.serviceName);
  const fields = { 'srv-server': domain, endpoints: found.map((e) => e.url) };
  log.info('discovered cluster from SRV', fields);
  if (flags.insecure) return found;
  log.info('validating discovered SRV endpoints', fields);
  const ca = flags.caFile === '' ? undefined : normalizePem(readRenewableFile(flags.caFile));
  const good: DiscoveredEndpoint[] = [];
  const failures: string[] = [];
  for (const endpoint of found) {
    const failure = endpoint.url.startsWith('https:') ? await tlsFailure(endpoint, domain, ca) : 'is insecure';
    if (failure === undefined) good.push(endpoint);
    else failures.push(`"${endpoint.url}" ${failure}`);
  }
  const checked = { 'srv-server': domain, endpoints: good.map((e) => e.url) };
  if (failures.length > 0)
    log.warn('failed to validate discovered endpoints', { ...checked, error: failures.join(',') });
  else log.info('using validated discovered SRV endpoints', checked);
  return good;
}

/** Why an endpoint's certificate is not valid for the domain; undefined when it is. */
function tlsFailure(
  { record }: DiscoveredEndpoint,
  domain: string,
  ca: Buffer | undefined,
): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({
      ...memberCheckOptions,
      ...hostLookupOptions,
      host: record.target,
      port: record.port,
      servername: tlsServerName(domain),
      ca,
    });
    const done = (failure?: string): void => {
      socket.destroy();
      resolve(failure);
    };
    socket.setTimeout(checkMs, () => done(`failed to connect ${formatSrvAddress(record)} (i/o timeout)`));
    preventChainLoop(socket).once('secureConnect', () => done());
    describeDialErrors(socket).once('error', (error) =>
      done(`failed to connect ${formatSrvAddress(record)} (${error.message})`),
    );
  });
}
