/** Turns options into one frozen `ServerConfig`. */
import { formatDuration } from '../../base/duration.ts';
import type { AuditConfig, ServerConfig } from './config.ts';
import { featureGates } from './flag-table.ts';
import { parseCompactionRetention, FlagValueError } from './flag-values.ts';
import { parseJoinConfig } from './join.ts';
import { ConfigError } from './config-error.ts';
import type { RawServerOptions, DeferredLogMessage } from './options.ts';
import { memoryLimitBytesMin, planMemoryBudget } from './memory-budget.ts';
import { parseLogRotation } from './log-rotation.ts';
import { parsePrefixQuotas } from './prefix-quotas.ts';
import { type FlagAccessors, typedFlagValues } from './flag-accessors.ts';
import { refuseUnavailable, parseZapLogLevel, verifyFlags } from './verify-flags.ts';
import { buildMemberSettings } from './member-settings.ts';
import { buildTlsSettings } from './tls-settings.ts';

/** etcd's recommended maximums. Exceeding them only logs a warning. */
const quotaBytesAdvised = 8 * 1024 * 1024 * 1024;
const requestBytesAdvised = 10 * 1024 * 1024;
const quotaBytesDefault = 2 * 1024 * 1024 * 1024;
const peerTimeoutMsMin = 5000;
/** With shorter intervals, progress notifications would crowd out events. */
const progressMsMin = 100;
/** A shorter scrub interval is probably a number that lacks its unit, ms. */
const scrubMsAdvisedMin = 1000;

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
      // A space after a comma is probably not part of the prefix, but may be, so both forms are audited.
      prefixes: [...new Set(list('audit-log-prefixes').flatMap((prefix) => [prefix, prefix.trim() || prefix]))],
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
  verifyFlags(flags, remarks);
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
  if (compaction.autoFreeSpace && compaction.autoCompactionMode === '') {
    const message = '--auto-free-space never compacts without --auto-compaction-retention: it only defragments';
    remarks.push({ level: 'warn', message, fields: { event: 'autoFreeSpaceWithoutRetention' } });
  }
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

type FeatureGateLookup = (name: string) => boolean;

function buildMemorySettings(
  { given, number }: FlagAccessors,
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

function buildCompactionSettings({ text, bool, list }: FlagAccessors) {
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
  { number, bool }: FlagAccessors,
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
  const scrubMs = number('scrub-interval');
  if (scrubMs > 0 && scrubMs < scrubMsAdvisedMin) {
    const message = `scrub-interval is only ${formatDuration(scrubMs)}, so the member reads its store almost without a pause; write a unit, such as 24h, since a number in the configuration file means nanoseconds`;
    remarks.push({ level: 'warn', message, fields: { event: 'scrubIntervalShort' } });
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

function buildRaftSettings({ number, bool }: FlagAccessors) {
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

function buildStoreSettings({ number, bool }: FlagAccessors, gate: FeatureGateLookup) {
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
    scrubIntervalMs: number('scrub-interval'),
    corruptCheckTimeMs: number('corrupt-check-time'),
    initialCorruptCheck: gate('InitialCorruptCheck'),
    compactHashCheckTimeMs: number('compact-hash-check-time'),
    compactHashCheckEnabled: gate('CompactHashCheck'),
  };
}

function buildRequestSettings({ text, number, bool, list }: FlagAccessors, gate: FeatureGateLookup) {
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
    fastLeaseKeepAlive: gate('FastLeaseKeepAlive'),
    enableGrpcGateway: bool('enable-grpc-gateway'),
    cors: list('cors'),
    hostWhitelist: list('host-whitelist').length === 0 ? ['*'] : list('host-whitelist'),
  };
}

function buildObservabilitySettings({ text, number, bool, list }: FlagAccessors, gate: FeatureGateLookup) {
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
