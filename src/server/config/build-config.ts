/** Turns options into one frozen `ServerConfig`, and checks how they depend on each other. */
import { splitHostPort } from '../../base/host-port.ts';
import { formatDuration } from '../../base/duration.ts';
import type { AuditConfig, ServerConfig } from './config.ts';
import { featureGates, serverFlagTable } from './flag-table.ts';
import {
  type ServerFlagValue,
  formatServerFlagValue,
  parseFlagValue,
  parseCompactionRetention,
  parseUrlListFlag,
  FlagValueError,
} from './flag-values.ts';
import { parseJoinConfig, deriveAdvertiseUrls } from './join.ts';
import { ConfigError } from './config-error.ts';
import type { RawServerOptions, DeferredLogMessage } from './options.ts';
import { memoryLimitBytesMin, planMemoryBudget } from './memory-budget.ts';
import { parseLogRotation } from './log-rotation.ts';
import {
  checkHttp2CipherSuites,
  toOpenSslCipherList,
  isSecureUrl,
  unsupportedCipherSuites,
  type TlsConfig,
  parseTlsVersion,
} from './tls.ts';
import { isHttpOrigin } from '../../base/origin.ts';
import { parsePrefixQuotas } from './prefix-quotas.ts';

const electionMsMax = 50_000;
/** etcd's recommended maximums. Exceeding them only logs a warning. */
const quotaBytesAdvised = 8 * 1024 * 1024 * 1024;
const requestBytesAdvised = 10 * 1024 * 1024;
const quotaBytesDefault = 2 * 1024 * 1024 * 1024;
const peerTimeoutMsMin = 5000;
/** With shorter intervals, progress notifications would crowd out events. */
const progressMsMin = 100;

export interface ServerConfigResult {
  readonly config: ServerConfig;
  readonly remarks: readonly DeferredLogMessage[];
}

/** Flags that etcd will remove, with its warning for each. */
const deprecated: readonly (readonly [flag: string, message: string])[] = [
  ['max-snapshots', '--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.'],
  [
    'v2-deprecation',
    '--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.',
  ],
];

/** @throws ConfigError */
function buildAuditConfig(
  text: (name: string) => string,
  list: (name: string) => readonly string[],
): AuditConfig | undefined {
  const file = text('audit-log');
  if (file === '') return undefined;
  try {
    return {
      file,
      prefixes: list('audit-log-prefixes'),
      rotation: parseLogRotation([file], text('audit-log-rotation-config-json')),
    };
  } catch (error) {
    throw new ConfigError('verify', `--audit-log: ${(error as Error).message}`);
  }
}

/**
 * @param defaultHost  returns this machine's external address. Called only for a member that
 * listens on all interfaces and advertises no address; it then advertises this one
 * @param memoryLimitBytes  the memory that the process may use, from which caches are sized
 * @throws ConfigError of kind `verify` or `setup`
 */
export function buildServerConfig(
  options: RawServerOptions,
  defaultHost: () => string | undefined = () => undefined,
  memoryLimitBytes = Infinity,
): ServerConfigResult {
  const remarks: DeferredLogMessage[] = [...options.remarks];
  const flags = typedFlagValues(options);
  const { given } = flags;

  refuseUnavailable(options);
  verify(flags, remarks);
  const join = parseJoinConfig(options);
  // Require `--advertise-client-urls` with `--listen-client-urls`, unless the member uses `--join` or a config file.
  if (
    join === undefined &&
    options.configFile === undefined &&
    given('listen-client-urls') &&
    !given('advertise-client-urls')
  ) {
    throw new ConfigError('verify', '--advertise-client-urls is required when --listen-client-urls is set explicitly', {
      'advertise-client-urls': 'missing',
    });
  }
  for (const [flag, message] of deprecated) if (given(flag)) remarks.push({ level: 'warn', message, fields: {} });

  const gates = resolveGates(options.values.get('feature-gates') as ReadonlyMap<string, boolean>);
  const gate = (name: string): boolean => gates.get(name) === true;
  if (gate('LeaseCheckpointPersist') && !gate('LeaseCheckpoint')) {
    throw new ConfigError(
      'verify',
      'enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint',
    );
  }

  const memberSettings = buildMemberSettings(flags, join, remarks, defaultHost);
  const compaction = buildCompactionSettings(flags);
  warnOfUnadvisedSettings(flags, gate, remarks);
  if (flags.bool('socket-reuse-port')) {
    const message = '--socket-reuse-port has no effect: this member cannot share its ports with another process';
    remarks.push({ level: 'warn', message, fields: { event: 'reusePortIgnored' } });
  }
  const tls = buildTlsSettings(flags, remarks);
  const config: ServerConfig = Object.freeze({
    ...memberSettings,
    ...buildRaftSettings(flags),
    ...buildStoreSettings(flags, gate),
    ...buildMemorySettings(flags, memoryLimitBytes, remarks),
    ...compaction,
    ...buildRequestSettings(flags, gate),
    ...tls,
    ...buildObservabilitySettings(flags, gate),
    featureGates: gates,
  } satisfies ServerConfig);
  return { config, remarks };
}

type TypedFlagValues = ReturnType<typeof typedFlagValues>;
type FeatureGateLookup = (name: string) => boolean;

function buildMemorySettings(
  { given, number }: TypedFlagValues,
  limitBytes: number,
  remarks: DeferredLogMessage[],
): Pick<ServerConfig, 'backendCacheBytes' | 'bufferBytes'> {
  const { cacheBytes, bufferBytes } = planMemoryBudget(limitBytes);
  const backendCacheBytes = given('backend-cache-bytes') ? number('backend-cache-bytes') : cacheBytes;
  const fields = { 'memory-limit-bytes': limitBytes, 'backend-cache-bytes': backendCacheBytes };
  if (limitBytes < memoryLimitBytesMin) {
    const message = `the memory limit is below ${memoryLimitBytesMin / 2 ** 20} MiB, so the member may be killed under load; raise the limit`;
    remarks.push({ level: 'warn', message, fields });
  } else if (backendCacheBytes > limitBytes / 2) {
    const message =
      '--backend-cache-bytes is more than half of the memory limit, so the member may be killed; lower it';
    remarks.push({ level: 'warn', message, fields });
  } else if (bufferBytes < planMemoryBudget(Infinity).bufferBytes)
    remarks.push({ level: 'info', message: 'reduced caches and buffers to fit the memory limit', fields });
  return { backendCacheBytes, bufferBytes };
}

/** Typed access to the values of flags. */
function typedFlagValues(options: RawServerOptions) {
  return {
    text: (name: string): string => options.values.get(name) as string,
    number: (name: string): number => options.values.get(name) as number,
    bool: (name: string): boolean => options.values.get(name) as boolean,
    list: (name: string): readonly string[] => options.values.get(name) as readonly string[],
    given: (name: string): boolean => options.given.has(name),
  };
}

/** The member's name, addresses and cluster. */
function buildMemberSettings(
  { text, number, bool, list, given }: TypedFlagValues,
  join: ServerConfig['join'],
  remarks: DeferredLogMessage[],
  defaultHost: () => string | undefined,
) {
  const name = text('name');
  if (name === 'default') {
    remarks.push({
      level: 'warn',
      message:
        "it isn't recommended to use default name, please set a value for --name. Note that etcd might run into issue when multiple members have the same default name",
      fields: { name },
    });
  }
  if (text('data-dir') === '')
    remarks.push({
      level: 'warn',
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
    return [`http://${host.includes(':') ? `[${host}]` : host}:${port}`];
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

function buildCompactionSettings({ text, bool, list }: TypedFlagValues) {
  const mode = text('auto-compaction-mode') === 'revision' ? 'revision' : 'periodic';
  let retention: number;
  try {
    retention = parseCompactionRetention(mode, text('auto-compaction-retention'));
  } catch (error) {
    if (!(error instanceof FlagValueError)) throw error;
    throw new ConfigError('setup', `error parsing CompactionRetention: ${error.message}`);
  }

  return {
    autoCompactionMode: retention === 0 ? '' : mode,
    autoCompactionRetentionValue: retention,
    autoFreeSpace: bool('auto-free-space'),
    quotaPrefixBytes: parsePrefixQuotas(list('quota-prefix-bytes')),
  } as const;
}

/** Warns of settings that are allowed but not recommended. */
function warnOfUnadvisedSettings(
  { number, bool }: TypedFlagValues,
  gate: FeatureGateLookup,
  remarks: DeferredLogMessage[],
): void {
  const quota = number('quota-backend-bytes');
  if (quota > quotaBytesAdvised) {
    remarks.push({
      level: 'warn',
      message: 'quota exceeds the maximum value',
      fields: { 'quota-name': 'v3-applier', 'quota-size-bytes': quota, 'quota-maximum-size-bytes': quotaBytesAdvised },
    });
  }
  if (number('max-request-bytes') > requestBytesAdvised) {
    remarks.push({
      level: 'warn',
      message: 'exceeded recommended request limit',
      fields: { 'max-request-bytes': number('max-request-bytes'), 'recommended-request-bytes': requestBytesAdvised },
    });
  }
  if (number('max-learners') < 0) throw new ConfigError('setup', 'membership: too many learner members in cluster');
  const progress = number('watch-progress-notify-interval');
  if (progress > 0 && progress < progressMsMin) {
    remarks.push({
      level: 'warn',
      message: 'adjusting watch progress notify interval to minimum period',
      fields: { 'min-watch-progress-notify-interval': formatDuration(progressMsMin) },
    });
  }
  if (gate('LeaseCheckpoint') && !gate('LeaseCheckpointPersist')) {
    const message =
      'Detected that checkpointing is enabled without persistence. Consider enabling feature gate LeaseCheckpointPersist';
    remarks.push({ level: 'warn', message, fields: {} });
  }
  if (bool('unsafe-no-fsync')) {
    remarks.push({
      level: 'warn',
      message: 'unsafe no-fsync is enabled: a crash of the machine loses acknowledged writes',
      fields: {},
    });
  }
}

function buildTlsSettings({ text, number, bool, list }: TypedFlagValues, remarks: DeferredLogMessage[]) {
  const clientTls = tlsConfig('', { text, bool, list });
  const peerTls = tlsConfig('peer-', { text, bool, list });
  checkPeerSchemes(peerTls, { list }, remarks);
  checkSchemes(clientTls, { list }, remarks);

  const suites = list('cipher-suites');
  if (list('listen-client-urls').some(isSecureUrl)) asSetup(() => checkHttp2CipherSuites(suites));
  const missing = unsupportedCipherSuites(suites);
  if (missing.length > 0)
    remarks.push({
      level: 'warn',
      message: 'ignoring TLS cipher suites that this build does not support',
      fields: { missing },
    });
  return {
    clientTls,
    peerTls,
    cipherSuites: suites,
    cipherList: asSetup(() => toOpenSslCipherList(suites)),
    tlsMinVersion: parseTlsVersion(text('tls-min-version')) ?? 'TLSv1.2',
    tlsMaxVersion: parseTlsVersion(text('tls-max-version')),
    selfSignedCertValidityYears: number('self-signed-cert-validity'),
  } as const;
}

function buildRaftSettings({ number, bool }: TypedFlagValues) {
  return {
    forceNewCluster: bool('force-new-cluster'),
    skipFencing: bool('unsafe-skip-fencing'),
    strictReconfigCheck: bool('strict-reconfig-check'),
    initialElectionTickAdvance: bool('initial-election-tick-advance'),
    preVote: bool('pre-vote'),
    heartbeatMs: number('heartbeat-interval'),
    electionMs: number('election-timeout'),
    snapshotCount: number('snapshot-count') === 0 ? 10_000 : number('snapshot-count'),
    snapshotCatchupEntries: number('snapshot-catchup-entries'),
    maxSnapshots: number('max-snapshots'),
    maxWals: number('max-wals'),
  };
}

function buildStoreSettings({ number, bool }: TypedFlagValues, gate: FeatureGateLookup) {
  const quota = number('quota-backend-bytes');
  const progress = number('watch-progress-notify-interval');
  return {
    maxTxnOps: number('max-txn-ops'),
    maxRequestBytes: number('max-request-bytes'),
    maxConcurrentStreams: number('max-concurrent-streams'),
    maxLearners: number('max-learners'),
    quotaBackendBytes: quota === 0 ? quotaBytesDefault : quota,
    backendBatchIntervalMs: number('backend-batch-interval') <= 0 ? 100 : number('backend-batch-interval'),
    backendBatchLimit: number('backend-batch-limit') <= 0 ? 10_000 : number('backend-batch-limit'),
    snapshotSendBytesPerSecond: number('snapshot-send-bytes-per-second'),
    compactionBatchLimit: number('compaction-batch-limit') <= 0 ? 1000 : number('compaction-batch-limit'),
    compactionSleepMs: number('compaction-sleep-interval') <= 0 ? 10 : number('compaction-sleep-interval'),
    watchProgressNotifyMs: progress <= 0 ? 600_000 : Math.max(progressMsMin, progress),
    unsafeNoFsync: bool('unsafe-no-fsync'),
    corruptCheckTimeMs: number('corrupt-check-time'),
    initialCorruptCheck: gate('InitialCorruptCheck'),
    compactHashCheckTimeMs: number('compact-hash-check-time'),
    compactHashCheckEnabled: gate('CompactHashCheck'),
  };
}

function buildRequestSettings({ text, number, bool, list }: TypedFlagValues, gate: FeatureGateLookup) {
  return {
    warningApplyMs: number('warning-apply-duration'),
    warningUnaryRequestMs: number('warning-unary-request-duration'),
    logRequestKeys: bool('log-request-keys'),
    grpcKeepaliveMinMs: number('grpc-keepalive-min-time'),
    grpcKeepaliveIntervalMs: number('grpc-keepalive-interval'),
    grpcKeepaliveTimeoutMs: number('grpc-keepalive-timeout'),
    bcryptCost: number('bcrypt-cost'),
    authToken: text('auth-token'),
    authTokenTtlSeconds: number('auth-token-ttl'),
    leaseCheckpoint: gate('LeaseCheckpoint'),
    leaseCheckpointPersist: gate('LeaseCheckpointPersist'),
    enableGrpcGateway: bool('enable-grpc-gateway'),
    cors: list('cors').length === 0 ? ['*'] : list('cors'),
    hostWhitelist: list('host-whitelist').length === 0 ? ['*'] : list('host-whitelist'),
  };
}

function buildObservabilitySettings({ text, number, bool, list }: TypedFlagValues, gate: FeatureGateLookup) {
  return {
    enablePprof: bool('enable-pprof'),
    metricsLevel: text('metrics') === 'extensive' ? 'extensive' : 'basic',
    logLevel: parseZapLogLevel(text('log-level')) ?? 'info',
    audit: buildAuditConfig(text, list),
    bootstrapDefragThresholdMb: number('bootstrap-defrag-threshold-megabytes'),
    raftReadTimeoutMs: Math.max(peerTimeoutMsMin, number('raft-read-timeout')),
    raftWriteTimeoutMs: Math.max(peerTimeoutMsMin, number('raft-write-timeout')),
    downgradeCheckMs: number('downgrade-check-time'),
    priorityRequest: gate('PriorityRequest'),
    tracing: buildTracingConfig({ text, number, bool }),
  } as const;
}

const defaultCluster = 'default=http://localhost:2380';
const defaultAdvertised = { peer: 'http://localhost:2380', client: 'http://localhost:2379' };

/** The port of a URL that listens on all interfaces; undefined for any other URL. */
function portOnAllInterfaces(url: string | undefined): number | undefined {
  const at = splitHostPort(url?.replace(/^[a-z]+:\/\//, '') ?? '');
  return at?.host === '0.0.0.0' ? at.port : undefined;
}

/** Refuses flags that ask for something unavailable, rather than ignore them. */
function refuseUnavailable(options: RawServerOptions): void {
  for (const flag of serverFlagTable) {
    if (flag.reason === undefined || flag.kind === 'ignored') continue;
    const value = options.values.get(flag.name) as ServerFlagValue;
    if (formatServerFlagValue(value) === formatServerFlagValue(parseFlagValue(flag, flag.value))) continue;
    failVerification(`--${flag.name} is not supported by this build: ${flag.reason}`, 'unsupportedFlag');
  }
  if (options.values.get('discovery-fallback') === 'proxy') {
    throw new ConfigError('verify', 'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"');
  }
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

const samplingRateMax = 1_000_000;

/** Builds the tracing settings. Returns undefined, without validating the other tracing flags, if tracing is off. */
function buildTracingConfig({
  text,
  number,
  bool,
}: Pick<FlagAccessors, 'text' | 'number' | 'bool'>): ServerConfig['tracing'] {
  if (!bool('enable-distributed-tracing')) return undefined;
  const rate = number('distributed-tracing-sampling-rate');
  // "configurition" is misspelled in etcd's message, too.
  const bad = (why: string): ConfigError =>
    new ConfigError('verify', `distributed tracing configurition is not valid: (${why})`);
  if (rate < 0) throw bad('tracing sampling rate must be positive');
  if (rate > samplingRateMax) throw bad(`tracing sampling rate must be less than ${samplingRateMax}`);
  const address = text('distributed-tracing-address');
  return Object.freeze({
    address: address === '' ? 'localhost:4317' : address,
    serviceName: text('distributed-tracing-service-name'),
    instanceId: text('distributed-tracing-instance-id'),
    samplesPerMillion: rate,
  });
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

interface FlagAccessors {
  text(name: string): string;
  number(name: string): number;
  bool(name: string): boolean;
  list(name: string): readonly string[];
  given(name: string): boolean;
}

const logLevels = ['debug', 'info', 'warn', 'error', 'dpanic', 'panic', 'fatal'];

/** Parses the name of a log level as zap does; undefined when there is no such level. */
export function parseZapLogLevel(name: string): string | undefined {
  const lower = name.toLowerCase();
  if (name !== lower && name !== name.toUpperCase()) return undefined;
  if (lower === '') return 'info';
  if (lower === 'warning') return 'warn';
  return logLevels.includes(lower) ? lower : undefined;
}

/** Checks flags that depend on each other, in etcd's order and with its messages. */
function verify(flags: FlagAccessors, remarks: DeferredLogMessage[]): void {
  if (flags.list('listen-client-http-urls').length === 0) {
    remarks.push({
      level: 'warn',
      message: 'Running http and grpc server on single port. This is not recommended for production.',
      fields: {},
    });
  }
  verifyLogFlags(flags);
  verifyUrlFlags(flags);
  verifyTimingFlags(flags);
  verifyTlsVersions(flags);
}

function failVerification(message: string, reason?: string): never {
  throw new ConfigError('verify', message, {}, { reason });
}

function verifyLogFlags({ text, bool, list }: FlagAccessors): void {
  // etcd panics on an unknown log level. Use the same exit code and message.
  if (parseZapLogLevel(text('log-level')) === undefined)
    throw new ConfigError('panic', `panic: unrecognized level: ${JSON.stringify(text('log-level'))}`);
  if (text('logger') === 'capnslog') failVerification('--logger=capnslog is removed in v3.5');
  if (text('logger') !== 'zap') failVerification(`unknown logger option ${JSON.stringify(text('logger'))}`);
  if (text('log-format') !== 'json' && text('log-format') !== 'console') {
    failVerification(`unknown log format: ${text('log-format')}, supported values json, console`);
  }
  const outputs = list('log-outputs');
  if (outputs.includes('systemd/journal'))
    failVerification(
      '--log-outputs systemd/journal is not supported by this build: write to stderr, which systemd forwards to the journal',
      'unsupportedFlag',
    );
  if (outputs.length > 1 && outputs.includes('default')) {
    failVerification(`multi logoutput for "default" is not supported yet`);
  }
  if (bool('enable-log-rotation')) {
    try {
      parseLogRotation(outputs, text('log-rotation-config-json'));
    } catch (error) {
      failVerification((error as Error).message);
    }
  }
}

function verifyUrlFlags({ list }: FlagAccessors): void {
  const quoted = (name: string): string => JSON.stringify(list(name).join(','));
  for (const urls of [
    list('listen-peer-urls'),
    list('listen-client-urls'),
    list('listen-client-http-urls'),
    list('listen-metrics-urls'),
    list('console-listen-urls'),
  ])
    for (const url of urls) checkBindable(url);
  for (const url of list('console-public-urls'))
    if (!isHttpOrigin(url))
      failVerification(
        `--console-public-urls must be https://NAME or http://NAME, without a path (got ${url})`,
        'invalidConsolePublicUrl',
      );
  for (const url of list('initial-advertise-peer-urls'))
    if (hasNoHost(url))
      failVerification(
        `--initial-advertise-peer-urls ${quoted('initial-advertise-peer-urls')} must be "host:port" (unexpected empty host (${url}))`,
      );
  for (const url of list('advertise-client-urls'))
    if (hasNoHost(url))
      failVerification(
        `--advertise-client-urls ${quoted('advertise-client-urls')} must be in the format "host:port", "unix:/path/to/socket" or "unixs:/path/to/socket" (unexpected empty host (${url}))`,
      );
}

function verifyTimingFlags({ text, number }: FlagAccessors): void {
  const tick = number('heartbeat-interval');
  const election = number('election-timeout');
  if (tick <= 0) failVerification(`--heartbeat-interval must be >0 (set to ${tick}ms)`);
  if (election <= 0) failVerification(`--election-timeout must be >0 (set to ${election}ms)`);
  if (5 * tick > election)
    failVerification(
      `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${tick}ms]`,
    );
  if (election > electionMsMax)
    failVerification(`--election-timeout[${election}ms] is too long, and should be set less than ${electionMsMax}ms`);
  const mode = text('auto-compaction-mode');
  if (mode === '') failVerification('undefined auto-compaction-mode');
  if (mode !== 'periodic' && mode !== 'revision')
    failVerification(`unknown auto-compaction-mode ${JSON.stringify(mode)}`);
  if (number('compact-hash-check-time') <= 0)
    failVerification(
      `--compact-hash-check-time must be >0 (set to ${formatDuration(number('compact-hash-check-time'))})`,
    );
}

function verifyTlsVersions({ text, list }: FlagAccessors): void {
  try {
    const lowest = parseTlsVersion(text('tls-min-version'));
    const highest = parseTlsVersion(text('tls-max-version'));
    if (lowest === 'TLSv1.3' && highest === 'TLSv1.2') {
      failVerification(
        `min version (${text('tls-min-version')}) is greater than max version (${text('tls-max-version')})`,
      );
    }
    if (lowest === 'TLSv1.3' && list('cipher-suites').length > 0) {
      failVerification('cipher suites cannot be configured when only TLS1.3 is enabled');
    }
  } catch (error) {
    failVerification((error as Error).message);
  }
}

function tlsConfig(
  prefix: '' | 'peer-',
  { text, bool, list }: Pick<FlagAccessors, 'text' | 'list'> & { bool(name: string): boolean },
): TlsConfig {
  const client = prefix === '';
  return Object.freeze({
    certFile: text(`${prefix}cert-file`),
    keyFile: text(`${prefix}key-file`),
    clientCertFile: text(`${prefix}client-cert-file`),
    clientKeyFile: text(`${prefix}client-key-file`),
    trustedCaFile: text(`${prefix}trusted-ca-file`),
    crlFile: text(client ? 'client-crl-file' : 'peer-crl-file'),
    clientCertAuth: bool(`${prefix}client-cert-auth`),
    allowedCommonNames: list(client ? 'client-cert-allowed-cn' : 'peer-cert-allowed-cn'),
    allowedHostnames: list(client ? 'client-cert-allowed-hostname' : 'peer-cert-allowed-hostname'),
    skipClientSanVerification: bool(
      client ? 'client-skip-client-san-verification' : 'peer-skip-client-san-verification',
    ),
    auto: bool(`${prefix}auto-tls`),
  });
}

/**
 * Checks the client URLs against the TLS settings: a TLS URL needs a certificate, and a plaintext URL logs a warning if
 * a certificate is configured.
 */
function checkSchemes(tls: TlsConfig, { list }: Pick<FlagAccessors, 'list'>, remarks: DeferredLogMessage[]): void {
  const files = tls.certFile !== '' || tls.keyFile !== '';
  if (files && tls.auto)
    remarks.push({ level: 'warn', message: 'ignoring client auto TLS since certs given', fields: {} });
  const certain = files || tls.auto;
  for (const url of [...list('listen-client-urls'), ...list('listen-client-http-urls')]) {
    if (isSecureUrl(url)) {
      if (certain) continue;
      throw new ConfigError(
        'setup',
        `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url} with HTTPS scheme`,
      );
    }
    if (certain) {
      remarks.push({
        level: 'warn',
        message: 'scheme is http or unix while key and cert files are present; ignoring key and cert files',
        fields: { 'client-url': url },
      });
    }
    if (tls.clientCertAuth) {
      remarks.push({
        level: 'warn',
        message: 'scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL',
        fields: { 'client-url': url },
      });
    }
  }
  if (!certain && list('listen-metrics-urls').some(isSecureUrl)) {
    throw new ConfigError(
      'setup',
      'client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url',
    );
  }
  if (!certain && list('console-listen-urls').some(isSecureUrl)) {
    throw new ConfigError(
      'setup',
      'client TLS key/cert (--cert-file, --key-file) must be provided for a console url with HTTPS scheme',
      {},
      { reason: 'consoleCertificateMissing' },
    );
  }
}

function checkPeerSchemes(tls: TlsConfig, { list }: Pick<FlagAccessors, 'list'>, remarks: DeferredLogMessage[]): void {
  const warn = (message: string, fields: Readonly<Record<string, unknown>>): void =>
    void remarks.push({ level: 'warn', message, fields });
  const files = tls.certFile !== '' || tls.keyFile !== '';
  if (files && tls.auto) warn('ignoring peer auto TLS since certs given', {});
  for (const url of list('listen-peer-urls')) {
    if (isSecureUrl(url)) {
      if (files || tls.auto) continue;
      throw new ConfigError(
        'setup',
        `cannot listen on TLS for ${url.replace(/^[a-z]+:\/\//, '')}: KeyFile and CertFile are not presented`,
      );
    }
    const fields = { 'peer-url': url };
    if (files || tls.auto)
      warn('scheme is HTTP while key and cert files are present; ignoring key and cert files', fields);
    if (tls.clientCertAuth) {
      warn('scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL', fields);
    }
  }
}

function asSetup<T>(make: () => T): T {
  try {
    return make();
  } catch (error) {
    throw new ConfigError('setup', (error as Error).message);
  }
}

/** Whether a URL has no host, in which case no client or peer could connect to it. */
function hasNoHost(url: string): boolean {
  return /^https?:/.test(url) && splitHostPort(url.replace(/^[a-z]+:\/\//, '').replace(/[/?#].*$/, ''))?.host === '';
}

/** Checks that a listen URL has an IP address, since the address of a host name may change. */
function checkBindable(url: string): void {
  const m = /^([a-z]+):\/\/(.*)$/.exec(url);
  if (m === null || m[1]?.startsWith('unix') === true) return;
  const at = splitHostPort((m[2] ?? '').replace(/[/?#].*$/, ''));
  if (at !== undefined && at.port > 65535)
    throw new ConfigError('setup', `listen tcp: address ${at.port}: invalid port`);
  if (at === undefined) throw new ConfigError('verify', `missing port in address (${url})`);
  if (at.host === 'localhost') return;
  if (!/^\d{1,3}(\.\d{1,3}){3}$/.test(at.host) && !at.host.includes(':'))
    throw new ConfigError('verify', `expected IP in URL for binding (${url})`);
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

/**
 * Returns the value of every feature gate: its explicit setting, else that of `AllAlpha` or `AllBeta`, else its
 * default.
 */
function resolveGates(given: ReadonlyMap<string, boolean>): ReadonlyMap<string, boolean> {
  const all = new Map<string, boolean>();
  for (const gate of featureGates) {
    const group = given.get(gate.stage === 'ALPHA' ? 'AllAlpha' : 'AllBeta');
    const spread = gate.name.startsWith('All') ? undefined : group;
    all.set(gate.name, given.get(gate.name) ?? spread ?? gate.value);
  }
  return all;
}
