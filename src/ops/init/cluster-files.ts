/** The settings and text files that `cluster init` writes. Pure functions. */
import { isIP } from 'node:net';
import { stringify } from 'yaml';
import deploy from './deploy-files.json' with { type: 'json' };
import { formatClientUrl, formatPeerUrl, type MemberSpec, usageError } from './member-spec.ts';
import { bracketHost } from '../../base/host-port.ts';

/** The content of a member's configuration file. */
export type MemberSettings = Readonly<Record<string, unknown>>;
/** Contents by file name. */
export type TextFiles = Readonly<Record<string, string>>;

export interface BackupJobSpec {
  readonly location: string;
  /** Where the job serves its metrics. */
  readonly host: string;
  readonly port: number;
}

export const configFileName = 'etcd.conf.yml';
const skipAddressCheck = 'skip-client-san-verification';

const defaultDataDir = (name: unknown): string => `/var/lib/tsetcd/${String(name)}.etcd`;
/** A listener needs an address. 0.0.0.0 covers IPv6 too. */
const listenHost = (host: string): string => (isIP(host) === 0 ? '0.0.0.0' : bracketHost(host));
/** Such members connect to each other from addresses that their certificates do not name. */
const mixesFamilies = (members: readonly MemberSpec[]): boolean =>
  [4, 6].every((family) => members.some(({ host }) => isIP(host) === family));

/** The settings that the members of a new cluster share. */
export function buildBootstrapSettings(members: readonly MemberSpec[], token: string): MemberSettings {
  const tls = (dir: string): MemberSettings => ({
    'cert-file': `/etc/tsetcd/${dir}/member.crt`,
    'key-file': `/etc/tsetcd/${dir}/member.key`,
    'trusted-ca-file': `/etc/tsetcd/${dir}/ca.crt`,
    'client-cert-auth': true,
  });
  return {
    'initial-cluster': members.map((m) => `${m.name}=${formatPeerUrl(m)}`).join(','),
    'initial-cluster-token': token,
    // A cluster grows by two members at a time.
    'max-learners': 2,
    'auto-compaction-mode': 'periodic',
    'auto-compaction-retention': '1h',
    'quota-backend-bytes': 8 * 1024 ** 3,
    'client-transport-security': tls('pki'),
    'peer-transport-security': { ...tls('peer-pki'), ...(mixesFamilies(members) ? { [skipAddressCheck]: true } : {}) },
  };
}

/**
 * The settings of members that join: those of an existing member, including the administrator's changes.
 * @throws OperationError if the existing members would reject the new ones
 */
export function buildJoinSettings(
  model: MemberSettings,
  { existing, added }: Readonly<Record<'existing' | 'added', readonly MemberSpec[]>>,
): MemberSettings {
  const peerTls = model['peer-transport-security'] as MemberSettings | undefined;
  if (mixesFamilies([...existing, ...added]) && peerTls?.[skipAddressCheck] !== true)
    throw usageError(
      'mixedAddressFamilies',
      `to mix IPv4 and IPv6 addresses, first set "${skipAddressCheck}: true" under peer-transport-security in each member's ${configFileName}, and install it`,
    );
  const omitted = ['initial-cluster', 'initial-cluster-state', 'force-new-cluster'];
  if (model['data-dir'] === defaultDataDir(model['name'])) omitted.push('data-dir');
  const kept = Object.entries(model).filter(([key]) => !omitted.includes(key));
  return { ...Object.fromEntries(kept), join: existing.map(formatClientUrl).join(',') };
}

export function renderMemberFiles(member: MemberSpec, shared: MemberSettings): TextFiles {
  const host = listenHost(member.host);
  const own = {
    name: member.name,
    'data-dir': shared['data-dir'] ?? defaultDataDir(member.name),
    'listen-client-urls': `https://${host}:${member.clientPort}`,
    'advertise-client-urls': formatClientUrl(member),
    'listen-peer-urls': `https://${host}:${member.peerPort}`,
    'initial-advertise-peer-urls': formatPeerUrl(member),
    'listen-metrics-urls': `http://${host}:${member.metricsPort}`,
  };
  const settings = new Map([...Object.entries(own), ...Object.entries(shared).filter(([key]) => !(key in own))]);
  return {
    // Quotes keep names such as `no` and `1e3` text.
    [configFileName]: stringify(settings, { defaultStringType: 'QUOTE_DOUBLE', defaultKeyType: 'PLAIN', lineWidth: 0 }),
    'tsetcd.service': deploy.memberUnit,
    'install.sh': deploy.installScript,
  };
}

export const formatBackupLocation = ({ location }: BackupJobSpec): string => `BACKUP_LOCATION='${location}'`;
export const formatBackupMetrics = ({ host, port }: BackupJobSpec): string =>
  `BACKUP_METRICS='http://${listenHost(host)}:${port}'`;

export function renderBackupFiles(job: BackupJobSpec, members: readonly MemberSpec[], token: string): TextFiles {
  return {
    'backup.env': `# Cluster ${token}
${formatBackupLocation(job)}
${formatBackupMetrics(job)}
BACKUP_FLAGS='--keep=7d,4w --recipients-file=/etc/tsetcd/backup/recipients.txt'
ETCDCTL_ENDPOINTS='${members.map(formatClientUrl).join(',')}'
ETCDCTL_CACERT=/etc/tsetcd/backup/pki/ca.crt
ETCDCTL_CERT=/etc/tsetcd/backup/pki/backup.crt
ETCDCTL_KEY=/etc/tsetcd/backup/pki/backup.key
`,
    'tsetcd-backup.service': deploy.backupUnit.replace(/^#(\w+)=\/mnt\/backups\n/gm, (_, key: string) =>
      job.location.startsWith('/') ? `${key}="${job.location}"\n` : '',
    ),
    'install.sh': deploy.installScript,
  };
}

export function renderAdminFiles(job: BackupJobSpec, members: readonly MemberSpec[], context: string): TextFiles {
  return {
    'prometheus.yml': `rule_files: [alerts.yml]
scrape_configs:
  - job_name: etcd
    static_configs:
      - targets: [${members.map((m) => `"${bracketHost(m.host)}:${m.metricsPort}"`).join(', ')}] # members
  - job_name: etcd-backup
    static_configs:
      - targets: ["${bracketHost(job.host)}:${job.port}"]
`,
    'alerts.yml': deploy.alertRules,
    'setup.sh': deploy.setupScript.replace('@CONTEXT@', context),
  };
}
