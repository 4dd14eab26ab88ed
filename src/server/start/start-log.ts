/** The log lines of a starting member, with the same messages and fields as etcd's. */
import type { MemberFacade } from '../consensus/facade.ts';
import type { Backend } from '../../store/backend.ts';
import { formatDuration } from '../../base/duration.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { Log, LogFields } from '../../base/log.ts';
import type { ServerConfig } from '../config/config.ts';
import { featureGates } from '../config/flag-table.ts';
import { etcdServerVersion } from '../../base/version.ts';
import type { ServerOptions } from '../server-types.ts';
import { buildVersion } from '../../base/release.ts';

export function logBackendQuota(config: ServerConfig, log: Log): void {
  const bytes = config.quotaBackendBytes;
  const name = { 'quota-name': 'v3-applier' };
  if (bytes < 0) log.info('disabled backend quota', { ...name, 'quota-size-bytes': bytes });
  else if (bytes === 2147483648)
    log.info('enabled backend quota with default value', {
      ...name,
      'quota-size-bytes': bytes,
      'quota-size': humanBytes(bytes),
    });
  else log.info('enabled backend quota', { ...name, 'quota-size-bytes': bytes, 'quota-size': humanBytes(bytes) });
}

/** Fields about the discovery service, without secrets. */
function discoveryFields({ discovery }: ServerConfig): LogFields {
  const d = discovery?.kind === 'token' ? discovery : undefined;
  return {
    'discovery-token': d?.token ?? '',
    'discovery-endpoints': d?.endpoints.join(',') ?? '',
    'discovery-dial-timeout': formatDuration(d?.dialTimeoutMs ?? 2000),
    'discovery-request-timeout': formatDuration(d?.requestTimeoutMs ?? 5000),
    'discovery-keepalive-time': formatDuration(d?.keepaliveMs ?? 2000),
    'discovery-keepalive-timeout': formatDuration(d?.keepaliveTimeoutMs ?? 6000),
    'discovery-insecure-transport': d?.insecureTransport ?? true,
    'discovery-insecure-skip-tls-verify': d?.insecureSkipVerify ?? false,
    'discovery-cert': d?.certFile ?? '',
    'discovery-key': d?.keyFile ?? '',
    'discovery-cacert': d?.caFile ?? '',
    'discovery-user': d?.user ?? '',
  };
}

export function logServerStart(options: ServerOptions, initialized: boolean): void {
  const { config, log, runtime } = options;
  const cluster = [...config.initialCluster].flatMap(([name, urls]) => urls.map((u) => `${name}=${u}`)).join(',');
  log.info('starting an etcd server', {
    'etcd-version': etcdServerVersion,
    'git-sha': `tsetcd ${buildVersion}`,
    'go-version': runtime.name,
    'go-os': runtime.os,
    'go-arch': runtime.arch,
    'max-cpu-set': runtime.cpus,
    'max-cpu-available': runtime.cpus,
    'member-initialized': initialized,
    name: config.name,
    'data-dir': config.dataDir,
    'wal-dir': config.walDir,
    'wal-dir-dedicated': config.walDir,
    'member-dir': `${config.dataDir}/member`,
    'force-new-cluster': config.forceNewCluster,
    'heartbeat-interval': formatDuration(config.heartbeatMs),
    'election-timeout': formatDuration(config.electionMs),
    'initial-election-tick-advance': config.initialElectionTickAdvance,
    'snapshot-count': config.snapshotCount,
    'max-wals': config.maxWals,
    'max-snapshots': config.maxSnapshots,
    'snapshot-catchup-entries': config.snapshotCatchupEntries,
    'initial-advertise-peer-urls': config.initialAdvertisePeerUrls,
    'listen-peer-urls': config.listenPeerUrls,
    'advertise-client-urls': config.advertiseClientUrls,
    'listen-client-urls': config.listenClientUrls,
    'listen-metrics-urls': config.listenMetricsUrls,
    'local-address': '',
    cors: config.cors,
    'host-whitelist': config.hostWhitelist,
    'initial-cluster': initialized ? '' : cluster,
    'initial-cluster-state': config.initialClusterState,
    'initial-cluster-token': initialized ? '' : config.initialClusterToken,
    'quota-backend-bytes': config.quotaBackendBytes,
    'max-request-bytes': config.maxRequestBytes,
    'max-concurrent-streams': config.maxConcurrentStreams,
    'pre-vote': config.preVote,
    'feature-gates': [...config.featureGates]
      .filter(([name, on]) => featureGates.find((g) => g.name === name)?.value !== on)
      .map(([name, on]) => `${name}=${on}`)
      .join(','),
    'initial-corrupt-check': config.initialCorruptCheck,
    'corrupt-check-time-interval': formatDuration(config.corruptCheckTimeMs),
    'compact-check-time-interval': formatDuration(config.compactHashCheckTimeMs),
    'auto-compaction-mode': config.autoCompactionMode === '' ? 'periodic' : config.autoCompactionMode,
    'auto-compaction-retention': formatDuration(
      config.autoCompactionMode === 'periodic'
        ? config.autoCompactionRetentionValue
        : config.autoCompactionRetentionValue / 1e6,
    ),
    'auto-compaction-interval': formatDuration(
      config.autoCompactionMode === 'periodic'
        ? config.autoCompactionRetentionValue
        : config.autoCompactionRetentionValue / 1e6,
    ),
    ...discoveryFields(config),
    'downgrade-check-interval': formatDuration(config.downgradeCheckMs),
    'max-learners': config.maxLearners,
    'v2-deprecation': 'write-only',
  });
}

/** Logs the size of an existing member's store. */
export function logRecoveredBackend(
  log: Log,
  { sizeBytes, sizeInUseBytes }: Pick<Backend, 'sizeBytes' | 'sizeInUseBytes'>,
): void {
  log.info('recovered v3 backend', {
    'backend-size-bytes': sizeBytes,
    'backend-size': humanBytes(sizeBytes),
    'backend-size-in-use-bytes': sizeInUseBytes,
    'backend-size-in-use': humanBytes(sizeInUseBytes),
  });
}

/** Logs the IDs and URLs of the assembled member. */
export function logMemberServing({ config, log }: ServerOptions, { memberId, clusterId, cluster }: MemberFacade): void {
  log.info('starting etcd server', {
    'local-member-id': memberId,
    'local-server-version': etcdServerVersion,
    ...(cluster.version === undefined
      ? { 'cluster-version': 'to_be_decided' }
      : { 'cluster-id': clusterId, 'cluster-version': cluster.version }),
  });
  log.info('now serving peer/client/metrics', {
    'local-member-id': memberId,
    'initial-advertise-peer-urls': config.initialAdvertisePeerUrls,
    'listen-peer-urls': config.listenPeerUrls,
    'advertise-client-urls': config.advertiseClientUrls,
    'listen-client-urls': config.listenClientUrls,
    'listen-metrics-urls': config.listenMetricsUrls,
  });
}
