/**
 * All flags of `etcd` by name: section, type, default, and whether the feature exists here.
 * Parsing, `--help`, environment and config file all use this table. Source: the flags of etcd
 * 3.7.1.
 */

export type ServerFlagKind =
  | 'string'
  | 'bool'
  | 'uint'
  | 'uint32'
  | 'int'
  /** A Go duration string on the command line; nanoseconds in a config file, or for tsetcd's own flags either. */
  | 'duration'
  | 'urls'
  | 'strings'
  | 'gates'
  | 'enum'
  /** Accepted without effect, for old command lines. */
  | 'ignored';

export interface ServerFlagDef {
  readonly section: string;
  readonly name: string;
  readonly kind: ServerFlagKind;
  /** The default value, written as on the command line. */
  readonly value: string;
  readonly help: string;
  /** The flag's key in the config file, with nested keys joined by dots; undefined if it has none. */
  readonly key: string | undefined;
  readonly choices: readonly string[] | undefined;
  /**
   * Set for a feature that tsetcd does not support: the explanation that is shown if the flag is given a non-default
   * value.
   */
  readonly reason: string | undefined;
}

interface FlagExtras {
  readonly key?: string | undefined;
  readonly noKey?: boolean;
  readonly choices?: readonly string[];
  readonly reason?: string;
}

const rows: ServerFlagDef[] = [];

function section(
  title: string,
  add: (flag: (name: string, kind: ServerFlagKind, value: string, help: string, extra?: FlagExtras) => void) => void,
): void {
  add((name, kind, value, help, extra = {}) =>
    rows.push({
      section: title,
      name,
      kind,
      value,
      help,
      key: extra.noKey === true ? undefined : (extra.key ?? name),
      choices: extra.choices,
      reason: extra.reason,
    }),
  );
}

section('Member', (flag) => {
  flag('name', 'string', 'default', 'Human-readable name of this member.');
  flag('data-dir', 'string', '', 'Data directory; ${name}.etcd when empty.');
  flag(
    'wal-dir',
    'string',
    '',
    'Separate directory for the write-ahead log, on a persistent disk. For an existing member, first move member/wal there.',
  );
  flag('snapshot-count', 'uint', '10000', 'Number of applied entries between raft snapshots.');
  flag('heartbeat-interval', 'uint', '100', 'Milliseconds between heartbeats.');
  flag(
    'election-timeout',
    'uint',
    '1000',
    'Milliseconds without a leader before an election; at least five heartbeats.',
  );
  flag('initial-election-tick-advance', 'bool', 'true', 'Shorten the first election timeout after start.');
  flag('listen-peer-urls', 'urls', 'http://localhost:2380', 'URLs to listen on for peer traffic.');
  flag(
    'listen-client-urls',
    'urls',
    'http://localhost:2379',
    'URLs to listen on for client traffic: gRPC, and HTTP unless --listen-client-http-urls is set.',
  );
  flag('listen-client-http-urls', 'urls', '', 'URLs for HTTP client traffic; the client URLs then serve only gRPC.');
  flag('max-snapshots', 'uint', '5', 'Number of raft snapshot files to keep; 0 keeps all. Deprecated by etcd.');
  flag('max-wals', 'uint', '5', 'Number of WAL files to keep; 0 keeps all.');
  flag('memory-mlock', 'bool', 'false', 'Lock memory pages.', {
    reason:
      'a JavaScript engine cannot lock its memory; turn swap off, or run the member in a control group without it',
  });
  flag(
    'quota-backend-bytes',
    'int',
    '0',
    'Size of the store at which writes are refused; 0 means 2 GiB, negative no limit.',
  );
  flag(
    'backend-bbolt-freelist-type',
    'string',
    '',
    'Type of the bbolt freelist, array or map; has no effect in tsetcd.',
  );
  flag('backend-batch-interval', 'duration', '0s', 'Maximum time between store commits; 0 means 100ms.');
  flag('backend-batch-limit', 'int', '0', 'Maximum number of operations per store commit; 0 means 10000.');
  flag(
    'backend-cache-bytes',
    'uint',
    '100663296',
    'Size of the index cache. The index takes about 100 bytes per key; random reads and writes are slower if it does not fit. The default shrinks with a memory limit below 1 GiB.',
  );
  flag(
    'snapshot-send-bytes-per-second',
    'uint',
    '0',
    'Rate limit, in bytes per second, for sending the store to new or lagging members; 0 means no limit.',
  );
  flag('max-txn-ops', 'uint', '128', 'Maximum number of operations in a transaction.');
  flag('max-request-bytes', 'uint', '1572864', 'Maximum size of a client request, in bytes.');
  flag(
    'max-concurrent-streams',
    'uint32',
    '4294967295',
    'Maximum concurrent streams per client connection; the default and 0 mean 10000.',
  );
  flag('grpc-keepalive-min-time', 'duration', '5s', "Minimum interval between a client's pings.");
  flag('grpc-keepalive-interval', 'duration', '2h', 'Time between pings to a client; 0 turns them off.');
  flag('grpc-keepalive-timeout', 'duration', '20s', 'Time a client has to answer a ping; 0 turns it off.');
  flag('socket-reuse-port', 'bool', 'false', 'Accepted with a warning; listeners do not set SO_REUSEPORT.', {
    key: 'socket-options.reuse-port',
  });
  flag('socket-reuse-address', 'bool', 'false', 'SO_REUSEADDR on listeners is always set, so this has no effect.', {
    key: 'socket-options.reuse-address',
  });
  flag('enable-grpc-gateway', 'bool', 'true', 'Serve the JSON gateway under /v3.');
  flag('raft-read-timeout', 'duration', '5s', 'Read timeout of connections between members; at least 5s.', {
    noKey: true,
  });
  flag('raft-write-timeout', 'duration', '5s', 'Write timeout of connections between members; at least 5s.', {
    noKey: true,
  });
  flag(
    'feature-gates',
    'gates',
    '',
    'Feature gates, as Name=true|false, comma separated. TxnModeWriteWithSharedBuffer has no effect in tsetcd.',
  );
});

section('Clustering', (flag) => {
  flag(
    'initial-advertise-peer-urls',
    'urls',
    'http://localhost:2380',
    'Peer URLs that this member advertises to the cluster.',
  );
  flag(
    'initial-cluster',
    'string',
    'default=http://localhost:2380',
    'Initial members of the cluster, as comma-separated name=url pairs.',
  );
  flag('initial-cluster-state', 'enum', 'new', "'new' for a new cluster, 'existing' to join one.", {
    choices: ['new', 'existing'],
  });
  flag(
    'initial-cluster-token',
    'string',
    'etcd-cluster',
    'Token from which the IDs of a new cluster and its members are derived.',
  );
  flag(
    'join',
    'strings',
    '',
    'Join the running cluster at these client endpoints (comma-separated HOST[:PORT]) as a learner, which is promoted when it has caught up.',
  );
  flag(
    'join-user',
    'string',
    '',
    'User with the root role who adds this member; the password comes from TSETCD_JOIN_PASSWORD or --join-password-file.',
  );
  flag('join-password-file', 'string', '', 'File whose first line is the password of --join-user.');
  flag('advertise-client-urls', 'urls', 'http://localhost:2379', 'Client URLs that this member advertises.');
  flag('discovery-token', 'string', '', 'Discovery: token.', { key: 'discovery-config.token' });
  flag('discovery-endpoints', 'strings', '', 'Discovery: endpoints.', { key: 'discovery-config.client.endpoints' });
  flag('discovery-dial-timeout', 'duration', '2s', 'Discovery: dial timeout.', {
    key: 'discovery-config.client.dial-timeout',
  });
  flag('discovery-request-timeout', 'duration', '5s', 'Discovery: request timeout.', {
    key: 'discovery-config.client.request-timeout',
  });
  flag('discovery-keepalive-time', 'duration', '2s', 'Discovery: keepalive interval.', {
    key: 'discovery-config.client.keepalive-time',
  });
  flag('discovery-keepalive-timeout', 'duration', '6s', 'Discovery: keepalive timeout.', {
    key: 'discovery-config.client.keepalive-timeout',
  });
  flag('discovery-insecure-transport', 'bool', 'true', 'Discovery: no TLS.', {
    key: 'discovery-config.client.secure.insecure-transport',
  });
  flag('discovery-insecure-skip-tls-verify', 'bool', 'false', "Discovery: do not verify the server's certificate.", {
    key: 'discovery-config.client.secure.insecure-skip-tls-verify',
  });
  flag('discovery-cert', 'string', '', 'Discovery: client certificate.', {
    key: 'discovery-config.client.secure.cert',
  });
  flag('discovery-key', 'string', '', 'Discovery: client key.', { key: 'discovery-config.client.secure.key' });
  flag('discovery-cacert', 'string', '', 'Discovery: CA bundle.', { key: 'discovery-config.client.secure.cacert' });
  flag('discovery-user', 'string', '', 'Discovery: user, or user:password.', {
    key: 'discovery-config.client.auth.username',
  });
  flag('discovery-password', 'string', '', 'Discovery: password.', { key: 'discovery-config.client.auth.password' });
  flag('discovery-fallback', 'enum', 'exit', "What to do when discovery fails; only 'exit'.", {
    noKey: true,
    choices: ['exit', 'proxy'],
  });
  flag('discovery-srv', 'string', '', 'DNS domain whose SRV records name the members.');
  flag('discovery-srv-name', 'string', '', 'Suffix of the SRV service name.');
  flag('strict-reconfig-check', 'bool', 'true', 'Refuse membership changes that would lose the quorum.');
  flag(
    'pre-vote',
    'bool',
    'true',
    "Enable raft's pre-vote phase, so that a rejoining member does not disrupt the leader.",
  );
  flag('auto-compaction-retention', 'string', '0', 'How much history auto-compaction retains; 0 disables it.');
  flag(
    'auto-compaction-mode',
    'string',
    'periodic',
    "'periodic' (a duration, hours without a unit) or 'revision' (a number of revisions).",
  );
  flag(
    'auto-free-space',
    'bool',
    'false',
    'When the database exceeds 80 % of the quota, compact as far as --auto-compaction-retention allows, defragment, and clear the NOSPACE alarm.',
  );
  flag(
    'scrub-interval',
    'duration',
    '24h0m0s',
    'Time in which the member reads all segments of its store once, to find and repair corruption; 0 disables that.',
  );
  flag(
    'quota-prefix-bytes',
    'strings',
    '',
    'PREFIX=N: refuse puts under PREFIX once its keys and their history take N bytes. Repeatable.',
  );
  flag('v2-deprecation', 'enum', 'write-only', 'Has no effect, as in etcd.', {
    choices: ['write-only', 'write-only-skip-check', 'write-only-drop-data', 'gone'],
  });
});

const client = 'client-transport-security';
const peer = 'peer-transport-security';
section('Security', (flag) => {
  const tls = (name: string, kind: ServerFlagKind, value: string, help: string, key: string): void =>
    flag(name, kind, value, help, { key });
  tls(
    'cert-file',
    'string',
    '',
    'Server certificate for client connections, followed by any intermediate certificates.',
    `${client}.cert-file`,
  );
  tls('key-file', 'string', '', 'Private key of that certificate.', `${client}.key-file`);
  tls(
    'client-cert-auth',
    'bool',
    'false',
    'Require clients to present a certificate signed by the trusted CA.',
    `${client}.client-cert-auth`,
  );
  tls(
    'client-cert-file',
    'string',
    '',
    'Certificate that this member presents when it acts as a client.',
    `${client}.client-cert-file`,
  );
  tls('client-key-file', 'string', '', 'Private key of that certificate.', `${client}.client-key-file`);
  flag(
    'client-crl-file',
    'string',
    '',
    'Revocation lists (CRLs) for client certificates: one in DER, or several in PEM.',
    { noKey: true },
  );
  tls(
    'client-cert-allowed-hostname',
    'strings',
    '',
    'Host names allowed in client certificates.',
    `${client}.allowed-hostname`,
  );
  tls(
    'trusted-ca-file',
    'string',
    '',
    'CA certificates with which to verify clients. If set, clients need a certificate, even with --client-cert-auth=false.',
    `${client}.trusted-ca-file`,
  );
  tls('auto-tls', 'bool', 'false', 'Generate a self-signed certificate for client connections.', `${client}.auto-tls`);
  tls(
    'peer-cert-file',
    'string',
    '',
    'Server certificate for peer connections, followed by any intermediate certificates.',
    `${peer}.cert-file`,
  );
  tls('peer-key-file', 'string', '', 'Private key of that certificate.', `${peer}.key-file`);
  tls(
    'peer-client-cert-auth',
    'bool',
    'false',
    'Require peers to present a certificate signed by the peer CA.',
    `${peer}.client-cert-auth`,
  );
  tls(
    'peer-client-cert-file',
    'string',
    '',
    'Client certificate that this member presents to peers.',
    `${peer}.client-cert-file`,
  );
  tls('peer-client-key-file', 'string', '', 'Private key of that certificate.', `${peer}.client-key-file`);
  tls(
    'peer-trusted-ca-file',
    'string',
    '',
    'CA certificates with which to verify peers. If set, peers need a certificate, even with --peer-client-cert-auth=false.',
    `${peer}.trusted-ca-file`,
  );
  tls('peer-cert-allowed-cn', 'strings', '', 'Common names allowed in peer certificates.', `${peer}.allowed-cn`);
  tls(
    'peer-cert-allowed-hostname',
    'strings',
    '',
    'Host names allowed in peer certificates.',
    `${peer}.allowed-hostname`,
  );
  tls('peer-auto-tls', 'bool', 'false', 'Generate a self-signed certificate for peer connections.', `${peer}.auto-tls`);
  tls(
    'self-signed-cert-validity',
    'uint',
    '1',
    'Validity of generated certificates, in years.',
    'self-signed-cert-validity',
  );
  flag('peer-crl-file', 'string', '', 'Revocation lists (CRLs) for peer certificates: one in DER, or several in PEM.', {
    noKey: true,
  });
  tls(
    'peer-skip-client-san-verification',
    'bool',
    'false',
    "Do not verify the subject alternative names of peers' client certificates.",
    `${peer}.skip-client-san-verification`,
  );
  tls('cipher-suites', 'strings', '', 'TLS cipher suites.', 'cipher-suites');
  flag('cors', 'urls', '', 'Origins of the web pages that may call this member; * means all.');
  flag('host-whitelist', 'strings', '*', 'Host headers accepted without TLS; * means all.');
  tls('tls-min-version', 'string', 'TLS1.2', 'Lowest TLS version: TLS1.2 or TLS1.3.', 'tls-min-version');
  tls('tls-max-version', 'string', '', 'Highest TLS version: TLS1.2 or TLS1.3.', 'tls-max-version');
});

section('Auth', (flag) => {
  flag('auth-token', 'string', 'simple', "Auth token type: 'simple', or 'jwt' with options.");
  flag('bcrypt-cost', 'uint', '10', 'bcrypt cost of password hashes, 4 to 31.');
  flag('auth-token-ttl', 'uint', '300', 'Seconds after which an unused simple token expires.');
});

section('Profiling and Monitoring', (flag) => {
  flag('enable-pprof', 'bool', 'false', 'Serve CPU and heap profiles of V8 under /debug/pprof.');
  flag('metrics', 'string', 'basic', "'extensive' adds histograms of gRPC calls.");
  flag('listen-metrics-urls', 'urls', '', 'Additional URLs for /metrics and /health.');
});

section('Console', (flag) => {
  flag('console-listen-urls', 'urls', '', 'URLs to serve the web console on. Visitors log in as users of the cluster.');
  flag(
    'console-public-urls',
    'strings',
    '',
    'Public URLs of the console behind a reverse proxy, as https://NAME. A login is then always required.',
  );
});

section('Logging', (flag) => {
  flag('logger', 'string', 'zap', "Logger type; only 'zap' is supported.");
  flag('log-outputs', 'strings', 'default', "'stderr', 'stdout' or file paths, comma separated.");
  flag('log-level', 'string', 'info', 'debug, info, warn, error, panic or fatal.');
  flag('log-format', 'string', 'json', 'json or console.');
  flag('enable-log-rotation', 'bool', 'false', 'Rotate the log file when it reaches its size limit.');
  flag(
    'log-rotation-config-json',
    'string',
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    'Log rotation settings as JSON: size in megabytes, retention in days and files, local time in file names, gzip.',
  );
  flag(
    'audit-log',
    'string',
    '',
    'Audit log file, with one line per request: user, keys and result, but never values.',
  );
  flag(
    'audit-log-prefixes',
    'strings',
    '',
    'Audit key requests only for these prefixes; other requests are always audited.',
  );
  flag(
    'audit-log-rotation-config-json',
    'string',
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    'Rotation settings of the audit log, in the same format as for the log.',
  );
  flag(
    'log-request-keys',
    'bool',
    'false',
    'Include keys in slow-request log lines; by default only their lengths are logged.',
  );
  flag('warning-unary-request-duration', 'duration', '300ms', 'Log a warning for requests that take longer than this.');
});

section('Distributed tracing', (flag) => {
  flag('enable-distributed-tracing', 'bool', 'false', 'Send traces to a collector.');
  flag('distributed-tracing-address', 'string', 'localhost:4317', 'Address of the collector.');
  flag('distributed-tracing-service-name', 'string', 'etcd', 'Service name in traces.');
  flag('distributed-tracing-instance-id', 'string', '', 'Instance id in traces.');
  flag('distributed-tracing-sampling-rate', 'int', '0', 'Number of spans sampled per million.');
});

section('Features', (flag) => {
  flag('corrupt-check-time', 'duration', '0s', 'Interval between corruption checks across members; 0 disables them.');
  flag('compact-hash-check-time', 'duration', '1m0s', "Time between the leader's checks of compaction hashes.");
  flag('compaction-batch-limit', 'int', '0', 'Maximum number of revisions per compaction batch; 0 means 1000.');
  flag('compaction-sleep-interval', 'duration', '0s', 'Pause between compaction batches; 0 means 10ms.');
  flag('watch-progress-notify-interval', 'duration', '0s', 'Time between progress notifications; 0 means 10m.');
  flag('warning-apply-duration', 'duration', '100ms', 'Log a warning for applies that take longer than this.');
  flag(
    'bootstrap-defrag-threshold-megabytes',
    'uint',
    '0',
    'Defragment at startup if that frees at least this many megabytes; 0 disables it.',
  );
  flag('max-learners', 'int', '1', 'Learners allowed.');
  flag(
    'snapshot-catchup-entries',
    'uint',
    '5000',
    'Maximum number of applied raft entries kept in memory, so that slow followers can catch up.',
  );
  flag('downgrade-check-time', 'duration', '5s', 'Interval between downgrade status checks; has no effect in tsetcd.');
});

section('Unsafe feature', (flag) => {
  flag('force-new-cluster', 'bool', 'false', 'Force a new single-member cluster from this data directory.');
  flag('unsafe-no-fsync', 'bool', 'false', 'Disable fsync: a machine crash loses acknowledged writes.');
  flag(
    'unsafe-skip-fencing',
    'bool',
    'false',
    'Skip the start-up checks for a wiped, copied, restored or forced data directory; writes may be lost.',
  );
});

section('Meta', (flag) => {
  flag(
    'config-file',
    'string',
    '',
    'YAML or JSON configuration file; flags and environment variables are then ignored.',
    {
      noKey: true,
    },
  );
  flag('version', 'bool', 'false', 'Print the version and exit.', { noKey: true });
  flag('help', 'bool', 'false', 'Print this help and exit.', { noKey: true });
  flag('h', 'bool', 'false', 'Print this help and exit.', { noKey: true });
});

const fileAlone = 'Configuration file only';
section(fileAlone, (flag) => {
  flag('client-cert-allowed-cn', 'strings', '', 'Common names allowed in client certificates.', {
    key: `${client}.allowed-cn`,
  });
  flag(
    'client-skip-client-san-verification',
    'bool',
    'false',
    'Do not verify the subject alternative names of client certificates on the metrics port.',
    {
      key: `${client}.skip-client-san-verification`,
    },
  );
  flag('discovery-server-name', 'string', '', 'Discovery: server name expected in the certificate.', {
    key: 'discovery-config.client.secure.server-name',
  });
  flag('discovery-auth-token', 'string', '', 'Discovery: auth token to use instead of a login.', {
    key: 'discovery-config.client.auth.token',
  });
  flag('discovery-max-request-bytes', 'int', '0', 'Discovery: largest request; 0 means 2 MiB.', {
    key: 'discovery-config.client.max-request-bytes',
  });
  flag('discovery-max-recv-bytes', 'int', '0', 'Discovery: maximum response size; 0 means no limit.', {
    key: 'discovery-config.client.max-recv-bytes',
  });
  // etcd's CRL field has no JSON tag, so Go's decoder uses the field name as the key. That key is the only way to set a
  // revocation list in etcd's config file.
  flag(
    'client-crl-file',
    'string',
    '',
    'Revocation lists (CRLs) for client certificates: one in DER, or several in PEM.',
    {
      key: 'clienttlsinfo.crlfile',
    },
  );
  flag('peer-crl-file', 'string', '', 'Revocation lists (CRLs) for peer certificates: one in DER, or several in PEM.', {
    key: 'peertlsinfo.crlfile',
  });
  flag('grpc-additional-server-options', 'strings', '', 'Only for Go programs that embed etcd; rejected in a file.');
});

section('Ignored', (flag) => {
  for (const name of [
    'cluster-active-size',
    'cluster-remove-delay',
    'cluster-sync-interval',
    'config',
    'force',
    'max-result-buffer',
    'max-retry-attempts',
    'peer-heartbeat-interval',
    'peer-election-timeout',
    'retry-interval',
    'snapshot',
    'v',
    'vv',
    'test.coverprofile',
    'test.outputdir',
  ]) {
    flag(name, 'ignored', '', '', { noKey: true });
  }
});

export const serverFlagTable: readonly ServerFlagDef[] = rows.filter((row) => row.section !== fileAlone);

/** Settings of etcd's config file that have no flag. */
export const configFileOnlySettings: readonly ServerFlagDef[] = rows.filter((row) => row.section === fileAlone);

/** Feature gates with stage and default. */
export const featureGates: readonly {
  readonly name: string;
  readonly value: boolean;
  readonly stage: 'ALPHA' | 'BETA';
}[] = [
  { name: 'AllAlpha', value: false, stage: 'ALPHA' },
  { name: 'AllBeta', value: false, stage: 'BETA' },
  { name: 'CompactHashCheck', value: false, stage: 'ALPHA' },
  { name: 'FastLeaseKeepAlive', value: true, stage: 'BETA' },
  { name: 'InitialCorruptCheck', value: false, stage: 'ALPHA' },
  { name: 'LeaseCheckpoint', value: false, stage: 'ALPHA' },
  { name: 'LeaseCheckpointPersist', value: false, stage: 'ALPHA' },
  { name: 'PriorityRequest', value: false, stage: 'ALPHA' },
  { name: 'SetMemberLocalAddr', value: false, stage: 'ALPHA' },
  { name: 'StopGRPCServiceOnDefrag', value: false, stage: 'ALPHA' },
  { name: 'TxnModeWriteWithSharedBuffer', value: true, stage: 'BETA' },
];

export function flagEnvVarName(flag: string): string {
  return `ETCD_${flag.toUpperCase().replaceAll('-', '_')}`;
}
