/** How to start a new member on its machine: a command line, or the settings to change. */
import { isIP } from 'node:net';
import type { Member } from '../api/gen/etcdserverpb.ts';
import { urlHostname, isLoopback } from '../client/health/hosts.ts';
import { defaultQuotaBytes } from '../server/apply/quota.ts';
import { quoteShellWord } from '../base/text/shell-word.ts';

/** Placeholders for certificate files, whose names differ on each machine. */
const clientFiles = ' --cert-file server.crt --key-file server.key';
/** With this flag, a member accepts only clients that have a certificate. */
const clientCaFlag = ' --trusted-ca-file ca.crt';
const peerFiles =
  ' --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt --peer-client-cert-auth';
export const isSecure = (urls: readonly string[]): boolean => urls.some((url) => url.startsWith('https:'));

/** A reminder to add the settings that members do not report, and that the printed command line therefore lacks. */
export const otherSettingsHint =
  'Add the other settings of your members, such as --quota-backend-bytes and --auto-compaction-retention, and all their security settings. ' +
  'If they use --config-file, flags are ignored: put these settings into a copy of that file, in place of initial-cluster and initial-cluster-state.';

/** The `--quota-backend-bytes` flag; empty if the quota is the default or unknown (0). */
const quotaFlag = (bytes: number): string =>
  bytes === 0 || bytes === defaultQuotaBytes ? '' : ` --quota-backend-bytes=${bytes}`;

export interface JoinCommandOptions {
  readonly name: string;
  readonly dataDir: string;
  readonly peerUrls: readonly string[];
  readonly clientUrl: string;
  /** Client URLs of the existing members. */
  readonly join: readonly string[];
  readonly how?: ClusterAuthMethod | undefined;
}

/** How the command authenticated to the cluster; a new member needs the same. */
export interface ClusterAuthMethod {
  /** The user that logged in; empty without a login. */
  readonly user: string;
  /** Whether a client certificate was presented. */
  readonly certificate: boolean;
}

function tlsFileFlags(clientUrl: string, peerUrls: readonly string[], how: ClusterAuthMethod | undefined): string {
  const isPeerSecure = isSecure(peerUrls);
  // Pass the client CA (`--trusted-ca-file`) unless clients are known to connect without certificates. Also pass it if
  // the peer URLs have no TLS: without a peer CA, the new member uses the client CA to verify the other members.
  const asksClients = how?.certificate !== false || !isPeerSecure;
  const forClients = isSecure([clientUrl]) ? `${clientFiles}${asksClients ? clientCaFlag : ''}` : '';
  const forUsers = forClients !== '' && how?.certificate === true ? ' --client-cert-auth' : '';
  return `${forClients}${isPeerSecure ? peerFiles : ''}${forUsers}`;
}

/** The command line with which a member joins in one step. */
export function formatJoinCommand({ name, dataDir, peerUrls, clientUrl, join, how }: JoinCommandOptions): string {
  const login =
    (how?.user ?? '') === '' ? '' : ` --join-user ${quoteShellWord(how?.user ?? '')} --join-password-file password.txt`;
  return (
    `tsetcd server --name ${quoteShellWord(name)} --data-dir ${quoteShellWord(dataDir)} --join ${quoteShellWord(join.join(','))} ` +
    `--listen-peer-urls ${quoteShellWord(peerUrls.join(','))} --listen-client-urls ${quoteShellWord(clientUrl)}${login}${tlsFileFlags(clientUrl, peerUrls, how)}`
  );
}

/**
 * What to change in a copy of an existing member's configuration. Members do not report their CAs, allowed names or
 * revocation lists, so where certificates grant access, a complete command line would drop some of them.
 */
export function formatJoinSettings({ name, peerUrls, clientUrl, join, how }: JoinCommandOptions): string {
  // A listener needs an address.
  const listen = (url: string): string =>
    isIP(urlHostname(url)) === 0 && !isLoopback(urlHostname(url))
      ? url.replace(/^(https?:\/\/)[^:]*/, '$10.0.0.0')
      : url;
  const settings = {
    name,
    join: join.join(','),
    ...(how === undefined || how.user === '' ? {} : { 'join-user': how.user, 'join-password-file': 'password.txt' }),
    'listen-client-urls': listen(clientUrl),
    'advertise-client-urls': clientUrl,
    'listen-peer-urls': [...new Set(peerUrls.map(listen))].join(','),
    'initial-advertise-peer-urls': peerUrls.join(','),
  };
  return (
    "If `cluster init` wrote the cluster's files, install the member's directory; `cluster init NAME=HOST --dir DIR` writes a missing one.\n" +
    "Otherwise copy an existing member's configuration file (/etc/tsetcd/etcd.conf.yml for the systemd unit) or flags. Remove initial-cluster and initial-cluster-state, and set:\n\n" +
    Object.entries(settings)
      .map(([key, value]) => `  ${key}: ${JSON.stringify(value)}\n`)
      .join('') +
    '\nAlso give it its own data-dir, listen-metrics-urls, certificates and keys. Keep all other settings, above all client-cert-auth and the CA of each port.\n'
  );
}

/**
 * The client URLs of a member as other machines reach them. Many members advertise `localhost`, etcd's default; the
 * host of their peer URL is then used instead.
 */
export function reachableClientUrls(clientUrls: readonly string[], peerUrls: readonly string[]): readonly string[] {
  const peer = peerUrls.find((url) => url.startsWith('http') && !isLoopback(urlHostname(url)));
  const [, host] = /^https?:\/\/(\[[^\]]*\]|[^:/]*)/.exec(peer ?? '') ?? [];
  if (host === undefined) return clientUrls;
  return clientUrls.map((url) =>
    isLoopback(urlHostname(url)) ? url.replace(/^(https?:\/\/)(\[[^\]]*\]|[^:/]*)/, `$1${host}`) : url,
  );
}

const parsePort = (url: string): number => Number(/:(\d+)$/.exec(url)?.[1] ?? 0);

/**
 * Chooses a new member's client port: the first `preferred` port that no member on the same machine uses. The fallback
 * is the new member's peer port minus one, as in 2379 and 2380.
 */
function chooseClientPort(
  preferred: readonly number[],
  peerUrls: readonly string[],
  members: readonly Member[],
): number {
  const machineOf = (url: string): string => (isLoopback(urlHostname(url)) ? 'localhost' : urlHostname(url));
  const machines = new Set(peerUrls.map(machineOf));
  const neighbours = members.filter((m) => m.peerURLs.some((url) => machines.has(machineOf(url))));
  const taken = new Set([...peerUrls, ...neighbours.flatMap((m) => [...m.clientURLs, ...m.peerURLs])].map(parsePort));
  const peerPort = parsePort(peerUrls[0] ?? '');
  const choices = [...preferred, peerPort - 1, ...Array.from({ length: taken.size + 1 }, (_, i) => peerPort + 1 + i)];
  return choices.find((port) => port > 0 && !taken.has(port)) ?? 2379;
}

/**
 * @param members  the cluster's members; may contain the new one, which is recognised by its URLs
 * @param replaced  client URLs of the member being replaced, whose port clients may know
 */
export function planNewMember(
  name: string,
  peerUrls: readonly string[],
  members: readonly Member[],
  how: ClusterAuthMethod | undefined,
  replaced: readonly string[],
): JoinCommandOptions {
  const join = [...new Set(members.flatMap((m) => reachableClientUrls(m.clientURLs, m.peerURLs)))];
  // Assume the same scheme and client port as for the other members.
  const [, scheme = 'http://', port = '2379'] = /^(https?:\/\/).*:(\d+)$/.exec(join[0] ?? '') ?? [];
  const host = /^https?:\/\/(.*):\d+$/.exec(peerUrls[0] ?? '')?.[1] ?? 'ADDRESS';
  const own = `${scheme}${host}:${chooseClientPort([...replaced.map(parsePort), Number(port)], peerUrls, members)}`;
  const dataDir = `/var/lib/${name.replace(/[^\w.-]/g, '_')}.etcd`;
  return { name, dataDir, peerUrls, clientUrl: own, join, how };
}

function formatInitialCluster({ name, peerUrls }: JoinCommandOptions, members: readonly Member[]): string {
  return members.flatMap((m) => m.peerURLs.map((url) => `${peerUrls.includes(url) ? name : m.name}=${url}`)).join(',');
}

/** The counterpart of `formatMemberStartCommands` for a cluster whose users log in with certificates. */
export function formatMemberStartSettings(options: JoinCommandOptions, members: readonly Member[]): string {
  return (
    `Start it on its machine, with an empty data directory.\n${formatJoinSettings(options)}` +
    `If it runs etcd, replace join with: --initial-cluster-state existing --initial-cluster ${quoteShellWord(formatInitialCluster(options, members))}\n\n`
  );
}

/** @param quotaBytes  as the members report it; 0 if unknown */
export function formatMemberStartCommands(
  name: string,
  peerUrls: readonly string[],
  members: readonly Member[],
  how?: ClusterAuthMethod,
  replaced: readonly string[] = [],
  quotaBytes = 0,
): string {
  const options = planNewMember(name, peerUrls, members, how, replaced);
  const { dataDir, clientUrl: own } = options;
  const peers = quoteShellWord(peerUrls.join(','));
  const initial = formatInitialCluster(options, members);
  const files = tlsFileFlags(own, peerUrls, how);
  return (
    `Start it on its machine, with an empty data directory${files === '' ? '' : ' and its certificates'}:\n\n` +
    `  ${formatJoinCommand(options)}${quotaFlag(quotaBytes)}\n\n` +
    `or etcd, with the same version as the other members:\n\n` +
    `  etcd --name ${quoteShellWord(name)} --data-dir ${quoteShellWord(dataDir)} --initial-cluster-state existing --initial-cluster ${quoteShellWord(initial)} --listen-peer-urls ${peers} ` +
    `--initial-advertise-peer-urls ${peers} --listen-client-urls ${quoteShellWord(own)} --advertise-client-urls ${quoteShellWord(own)}${files}${quotaFlag(quotaBytes)}\n\n` +
    `${otherSettingsHint}\n\n` +
    (how?.certificate === true || isSecure(peerUrls)
      ? `These commands assume one CA for both ports. It is safer to start from an existing configuration.\n${formatJoinSettings(options)}\n`
      : '')
  );
}
