/** The keys under which each kind of reader looks for an instance of a service. */
import { splitHostPort } from '../base/host-port.ts';
import { OperationError } from '../base/operation-error.ts';
import { quote } from '../base/text/quote.ts';
import { formatEndpoint } from '../client/recipes/services.ts';

/** How long resolvers may cache a DNS record. It matches the default drain time. */
const dnsTtlSeconds = 5;
const portMax = 65_535;

export interface Instance {
  readonly service: string;
  readonly address: string;
  /** `grpc`, `traefik` or `dns=DOMAIN`. */
  readonly formats: readonly string[];
  /** Additional keys, each as `KEY=VALUE`. */
  readonly puts: readonly string[];
}

const usageError = (text: string): OperationError => new OperationError('usage', text, { reason: 'invalidInstance' });

/** Returns the values by key. @throws OperationError */
export function planInstanceKeys(instance: Instance): Map<string, string> {
  if (instance.service === '' || instance.service.endsWith('/'))
    throw usageError('the service name must not be empty or end with a slash');
  const keys = new Map<string, string>();
  const pairs = [...instance.formats.map((format) => formatKey(format, instance)), ...instance.puts.map(parsePut)];
  for (const [key, value] of pairs) {
    if (keys.has(key)) throw usageError(`the key ${quote(key)} is given twice`);
    keys.set(key, value);
  }
  if (keys.size === 0) throw usageError('there is no key to register: pass --as or --put');
  return keys;
}

function formatKey(format: string, { service, address }: Instance): [string, string] {
  const { host = '', port = 0 } = splitHostPort(address) ?? {};
  if (!/^[\w.:%[\]-]+$/.test(address) || host === '' || port < 1 || port > portMax)
    throw usageError(`the address must be HOST:PORT, such as 10.0.0.5:80, not ${quote(address)}`);
  if (format === 'grpc') return [`${service}/${address}`, formatEndpoint(address)];
  // Traefik and CoreDNS both treat dots as separators.
  const id = `${host}-${port}`.toLowerCase().replace(/[^a-z0-9]/g, '-');
  if (format === 'traefik') {
    if (!/^[\w-]+$/.test(service))
      throw usageError(`a service name for Traefik has only letters, digits, - and _, unlike ${quote(service)}`);
    return [`traefik/http/services/${service}/loadbalancer/servers/${id}/url`, `http://${address}`];
  }
  if (!format.startsWith('dns=')) throw usageError(`--as takes grpc, traefik or dns=DOMAIN, not ${quote(format)}`);
  const name = `${service}.${format.slice('dns='.length).replace(/\.$/, '')}`.toLowerCase();
  const labels = name.split('.').reverse();
  if (!labels.every((label) => /^[\w-]{1,63}$/.test(label))) throw usageError(`${quote(name)} is not a valid DNS name`);
  return [`/skydns/${labels.join('/')}/${id}`, JSON.stringify({ host, port, ttl: dnsTtlSeconds })];
}

function parsePut(text: string): [string, string] {
  const at = text.indexOf('=');
  if (at < 1) throw usageError(`--put takes KEY=VALUE, not ${quote(text)}`);
  return [text.slice(0, at), text.slice(at + 1)];
}
