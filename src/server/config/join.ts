/**
 * `--join`: the member joins a running cluster, found by the client endpoints of some of its
 * members.
 */
import { bracketHost, splitHostPort } from '../../base/host-port.ts';
import { ConfigError } from './config-error.ts';
import type { RawServerOptions } from './options.ts';

export interface JoinConfig {
  /** Client endpoints of the cluster to join, each as `host:port` or as a URL with a port. */
  readonly endpoints: readonly string[];
  /** The user to log in as, if the cluster has users; empty without login. */
  readonly user: string;
  /** The file that contains the password; empty if not set. */
  readonly passwordFile: string;
  /**
   * The IDs of the member that responded at one of the `--join` endpoints during startup; undefined if none responded.
   * Both IDs are 0 if that member rejected the login.
   */
  readonly found?: { readonly memberId: bigint; readonly clusterId: bigint } | undefined;
}

const clientPort = 2379;

/** Undefined when `--join` is not given. @throws ConfigError */
export function parseJoinConfig({ values, given }: Pick<RawServerOptions, 'values' | 'given'>): JoinConfig | undefined {
  const refuse = (why: string, reason?: string): never => {
    throw new ConfigError('verify', why, {}, { reason });
  };
  const text = (name: string): string => values.get(name) as string;
  const hosts = values.get('join') as readonly string[];
  const [user, passwordFile] = [text('join-user'), text('join-password-file')];
  if (hosts.length === 0) {
    if (user !== '' || passwordFile !== '')
      refuse('--join-user and --join-password-file require --join', 'joinCredentialsWithoutJoin');
    return undefined;
  }
  if (given.has('force-new-cluster'))
    refuse('--force-new-cluster uses the existing data: leave out --join for this start', 'joinWithForceNewCluster');
  const others = ['initial-cluster', 'discovery-srv', 'discovery-endpoints'].filter((name) => given.has(name));
  if (others.length > 0)
    refuse(
      `--join discovers the cluster's members: leave out ${others.map((name) => `--${name}`).join(' and ')}`,
      'joinWithMemberList',
    );
  if (given.has('initial-cluster-state') && text('initial-cluster-state') === 'new')
    refuse('--join always joins an existing cluster: leave out --initial-cluster-state', 'joinWithNewClusterState');
  if (user.includes(':'))
    refuse(
      '--join-user takes only a name: put the password in --join-password-file or TSETCD_JOIN_PASSWORD',
      'joinUserWithPassword',
    );
  return Object.freeze({
    endpoints: hosts.map(
      (host) => normalizeJoinEndpoint(host) ?? refuse(invalidHostMessage(host), 'invalidJoinEndpoint'),
    ),
    user,
    passwordFile,
  });
}

const invalidHostMessage = (host: string): string =>
  `--join: ${JSON.stringify(host)} is neither HOST, HOST:PORT nor a URL of a client port`;

/** Adds the default port when there is none; undefined for an invalid endpoint. */
function normalizeJoinEndpoint(host: string): string | undefined {
  const [, scheme = '', rest = ''] = /^(https?:\/\/)?([^/?#@\s]+)\/?$/.exec(host.trim()) ?? [];
  if (rest === '') return undefined;
  if (splitHostPort(rest) !== undefined) return `${scheme}${rest}`;
  if (/^[0-9a-f:.%]*:[0-9a-f:.%]*:[0-9a-f:.%]*$/i.test(rest)) return `${scheme}[${rest}]:${clientPort}`;
  return /^(\[[^\]]+\]|[^:[\]]+)$/.test(rest) ? `${scheme}${rest}:${clientPort}` : undefined;
}

/** Host and port of a given endpoint; undefined when it is invalid. */
export function parseJoinAddress(host: string): { readonly host: string; readonly port: number } | undefined {
  return splitHostPort(normalizeJoinEndpoint(host)?.replace(/^https?:\/\//, '') ?? '');
}

/**
 * Derives advertise URLs from listen URLs, by replacing a wildcard address such as 0.0.0.0 with this machine's address.
 */
export function deriveAdvertiseUrls(listen: readonly string[], host: () => string | undefined): readonly string[] {
  return listen.map((url) => {
    const [, scheme, all, port] = /^(https?:\/\/)(0\.0\.0\.0|\[::\])(:\d+)$/.exec(url) ?? [];
    const address = all === undefined ? undefined : host();
    return address === undefined ? url : `${scheme}${bracketHost(address)}${port}`;
  });
}
