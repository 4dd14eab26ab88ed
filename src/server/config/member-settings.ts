/** Builds the settings that identify a member, and that determine how it finds its initial cluster. */
import { bracketHost, splitHostPort } from '../../base/host-port.ts';
import type { ServerConfig } from './config.ts';
import { parseUrlListFlag, FlagValueError } from './flag-values.ts';
import { deriveAdvertiseUrls } from './join.ts';
import { ConfigError } from './config-error.ts';
import type { DeferredLogMessage } from './options.ts';
import type { FlagAccessors } from './flag-accessors.ts';

const defaultCluster = 'default=http://localhost:2380';
const defaultAdvertised = { peer: 'http://localhost:2380', client: 'http://localhost:2379' };

/** The member's name, addresses and cluster. */
export function buildMemberSettings(
  { text, number, bool, list, given }: FlagAccessors,
  join: ServerConfig['join'],
  remarks: DeferredLogMessage[],
  defaultHost: () => string | undefined,
) {
  const name = text('name');
  // The default name is harmless until there are other members.
  const mayHavePeers =
    join !== undefined || ['name', 'initial-cluster', 'discovery-token', 'discovery-srv'].some(given);
  if (name === 'default' && mayHavePeers) {
    remarks.push({
      level: 'warn',
      message:
        "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same default name",
      fields: { name },
    });
  }
  if (text('data-dir') === '')
    remarks.push({
      level: 'info',
      message: "'data-dir' was empty; using default",
      fields: { 'data-dir': `${name}.etcd` },
    });
  const dataDir = text('data-dir') === '' ? `${name}.etcd` : text('data-dir');
  const advertise = (kind: 'peer' | 'client', urls: readonly string[]): readonly string[] => {
    if (join !== undefined && !given(kind === 'peer' ? 'initial-advertise-peer-urls' : 'advertise-client-urls'))
      return deriveAdvertiseUrls(list(`listen-${kind}-urls`), defaultHost);
    const port = portOnAllInterfaces(list(`listen-${kind}-urls`)[0]);
    if (port === undefined || urls.length !== 1 || urls[0] !== defaultAdvertised[kind]) return urls;
    const host = defaultHost();
    if (host === undefined) return urls;
    const message = 'detected default host for advertise';
    if (!remarks.some((r) => r.message === message)) remarks.push({ level: 'info', message, fields: { host } });
    return [`http://${bracketHost(host)}:${port}`];
  };
  const advertisePeer = advertise('peer', list('initial-advertise-peer-urls'));
  const advertiseClient = advertise('client', list('advertise-client-urls'));
  // Without `--initial-cluster` or discovery, a member with a non-default name or a detected address forms a
  // single-member cluster under that name and address.
  const discovery = buildDiscoveryConfig({ text, number, bool, list });
  const discovers = discovery !== undefined || text('discovery-srv-name') !== '';
  const clusterText =
    discovers && !given('initial-cluster')
      ? ''
      : text('initial-cluster') === defaultCluster &&
          (name !== 'default' || advertisePeer !== list('initial-advertise-peer-urls'))
        ? advertisePeer.map((u) => `${name === '' ? 'default' : name}=${u}`).join(',')
        : text('initial-cluster');
  const initialCluster = parseInitialCluster(clusterText);
  const state = text('initial-cluster-state');
  if (state !== 'new' && state !== 'existing')
    throw new ConfigError('verify', `unexpected clusterState ${JSON.stringify(state)}`);
  checkDiscovery({ text, list }, clusterText);
  const initialClusterState: ServerConfig['initialClusterState'] = join === undefined ? state : 'existing';

  return {
    name,
    dataDir,
    walDir: text('wal-dir'),
    listenPeerUrls: list('listen-peer-urls'),
    listenClientUrls: list('listen-client-urls'),
    listenClientHttpUrls: list('listen-client-http-urls'),
    listenMetricsUrls: list('listen-metrics-urls'),
    listenConsoleUrls: list('console-listen-urls'),
    publicConsoleUrls: list('console-public-urls'),
    advertiseClientUrls: advertiseClient,
    initialAdvertisePeerUrls: advertisePeer,
    initialCluster,
    initialClusterState,
    initialClusterToken: text('initial-cluster-token'),
    discovery,
    join,
  };
}

/** Parses `name=url,…`; a name may occur several times. @throws ConfigError */
export function parseInitialCluster(text: string): ReadonlyMap<string, readonly string[]> {
  const cluster = new Map<string, string[]>();
  for (const part of text.split(',')) {
    if (part === '') continue;
    const at = part.indexOf('=');
    const name = at < 0 ? part : part.slice(0, at);
    try {
      const urls = parseUrlListFlag(at < 0 ? '' : part.slice(at + 1));
      cluster.set(name, [...(cluster.get(name) ?? []), ...urls].sort());
    } catch (error) {
      if (!(error instanceof FlagValueError)) throw error;
      throw new ConfigError('setup', `error setting up initial cluster: ${error.message}`);
    }
  }
  return cluster;
}

/** The port of a URL that listens on all interfaces; undefined for any other URL. */
function portOnAllInterfaces(url: string | undefined): number | undefined {
  const at = splitHostPort(url?.replace(/^[a-z]+:\/\//, '') ?? '');
  return at?.host === '0.0.0.0' ? at.port : undefined;
}

type DiscoveryAccess = Pick<FlagAccessors, 'text' | 'number' | 'list'> & { bool(name: string): boolean };

function buildDiscoveryConfig({ text, number, bool, list }: DiscoveryAccess): ServerConfig['discovery'] {
  const endpoints = list('discovery-endpoints');
  if (endpoints.length > 0) {
    return Object.freeze({
      kind: 'token',
      token: text('discovery-token'),
      endpoints,
      dialTimeoutMs: number('discovery-dial-timeout'),
      requestTimeoutMs: number('discovery-request-timeout'),
      keepaliveMs: number('discovery-keepalive-time'),
      keepaliveTimeoutMs: number('discovery-keepalive-timeout'),
      insecureTransport: bool('discovery-insecure-transport'),
      insecureSkipVerify: bool('discovery-insecure-skip-tls-verify'),
      certFile: text('discovery-cert'),
      keyFile: text('discovery-key'),
      caFile: text('discovery-cacert'),
      user: text('discovery-user'),
      password: text('discovery-password'),
      serverName: text('discovery-server-name'),
      authToken: text('discovery-auth-token'),
      sendBytesMax: number('discovery-max-request-bytes'),
      receiveBytesMax: number('discovery-max-recv-bytes'),
    });
  }
  const domain = text('discovery-srv');
  return domain === '' ? undefined : Object.freeze({ kind: 'srv', domain, serviceName: text('discovery-srv-name') });
}

/** Checks that only one way to find the initial cluster is configured, and that its settings are complete. */
function checkDiscovery({ text, list }: Pick<FlagAccessors, 'text' | 'list'>, cluster: string): void {
  const endpoints = list('discovery-endpoints');
  const ways = [cluster !== '', text('discovery-srv') !== '', endpoints.length > 0].filter(Boolean).length;
  if (ways > 1) {
    throw new ConfigError(
      'verify',
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
    );
  }
  if ((text('discovery-token') !== '') !== endpoints.length > 0)
    throw new ConfigError('verify', 'both --discovery-token and --discovery-endpoints must be set');
  if (endpoints.some((e) => e.trim() === ''))
    throw new ConfigError('verify', '--discovery-endpoints must not contain empty endpoints');
}
