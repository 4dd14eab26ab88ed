import type { LogRotation } from '../../base/log.ts';
import type { JoinConfig } from './join.ts';
import type { TlsConfig, TlsVersion } from './tls.ts';

/** `--audit-log` and its related flags. */
export interface AuditConfig {
  readonly file: string;
  readonly prefixes: readonly string[];
  readonly rotation: LogRotation;
}

/**
 * The frozen configuration of a member. Code that receives it never reads the environment or the command line.
 * Durations are in ms, sizes in bytes.
 */
export interface ServerConfig {
  readonly name: string;
  readonly dataDir: string;
  /** The WAL directory. If empty, `<data-dir>/member/wal` is used. */
  readonly walDir: string;
  readonly listenPeerUrls: readonly string[];
  readonly listenClientUrls: readonly string[];
  /** URLs for HTTP only; if there are any, the client URLs serve only gRPC. */
  readonly listenClientHttpUrls: readonly string[];
  readonly listenMetricsUrls: readonly string[];
  readonly listenConsoleUrls: readonly string[];
  /** Public origins of the console behind a proxy. */
  readonly publicConsoleUrls: readonly string[];
  readonly advertiseClientUrls: readonly string[];
  readonly initialAdvertisePeerUrls: readonly string[];
  /** From member name to peer URLs. */
  readonly initialCluster: ReadonlyMap<string, readonly string[]>;
  readonly initialClusterState: 'new' | 'existing';
  readonly initialClusterToken: string;
  /** How to discover the initial cluster when it is not given. */
  readonly discovery: SrvDiscoveryConfig | TokenDiscoveryConfig | undefined;
  /** The running cluster to join. */
  readonly join: JoinConfig | undefined;
  readonly forceNewCluster: boolean;
  /** Skips the startup checks that detect emptied, copied or restored data directories (see `fencing/`). */
  readonly skipFencing: boolean;
  readonly strictReconfigCheck: boolean;
  readonly initialElectionTickAdvance: boolean;
  readonly preVote: boolean;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly snapshotCount: number;
  readonly snapshotCatchupEntries: number;
  readonly maxSnapshots: number;
  readonly maxWals: number;
  readonly maxTxnOps: number;
  readonly maxRequestBytes: number;
  readonly maxConcurrentStreams: number;
  readonly maxLearners: number;
  /** The storage quota. 0 means the default of 2 GiB; a negative value means no limit. */
  readonly quotaBackendBytes: number;
  readonly backendBatchIntervalMs: number;
  readonly backendBatchLimit: number;
  readonly backendCacheBytes: number;
  /** Size of each of the member's large buffers. See `MemoryBudget.bufferBytes`. */
  readonly bufferBytes: number;
  readonly snapshotSendBytesPerSecond: number;
  readonly autoCompactionMode: '' | 'periodic' | 'revision';
  readonly autoFreeSpace: boolean;
  /** The time in which the scrub reads the whole store; not positive if it is off. */
  readonly scrubIntervalMs: number;
  /** Storage quotas in bytes, by key prefix. */
  readonly quotaPrefixBytes: ReadonlyMap<string, number>;
  readonly compactionBatchLimit: number;
  readonly compactionSleepMs: number;
  readonly watchProgressNotifyMs: number;
  readonly warningApplyMs: number;
  readonly warningUnaryRequestMs: number;
  /** Whether log lines about slow calls show their keys. */
  readonly logRequestKeys: boolean;
  readonly grpcKeepaliveMinMs: number;
  readonly grpcKeepaliveIntervalMs: number;
  readonly grpcKeepaliveTimeoutMs: number;
  readonly unsafeNoFsync: boolean;
  readonly corruptCheckTimeMs: number;
  readonly initialCorruptCheck: boolean;
  readonly compactHashCheckTimeMs: number;
  readonly compactHashCheckEnabled: boolean;
  readonly bcryptCost: number;
  readonly authToken: string;
  readonly authTokenTtlSeconds: number;
  readonly leaseCheckpoint: boolean;
  readonly leaseCheckpointPersist: boolean;
  /** Whether the leader renews a known lease without first applying the committed entries. */
  readonly fastLeaseKeepAlive: boolean;
  readonly enableGrpcGateway: boolean;
  /** Origins of `--cors`; `['*']` allows all. */
  readonly cors: readonly string[];
  /** Host names that are accepted without TLS; `['*']` allows all. */
  readonly hostWhitelist: readonly string[];
  /** TLS of the client ports. */
  readonly clientTls: TlsConfig;
  readonly peerTls: TlsConfig;
  /** Cipher suites by Go's names, as given; empty: the default. */
  readonly cipherSuites: readonly string[];
  /** The cipher suites as an OpenSSL list, with the default filled in. */
  readonly cipherList: string;
  readonly tlsMinVersion: TlsVersion;
  /** If undefined, the highest supported TLS version is allowed. */
  readonly tlsMaxVersion: TlsVersion | undefined;
  readonly selfSignedCertValidityYears: number;
  /** Serves profiles and the log level under /debug. */
  readonly enablePprof: boolean;
  readonly metricsLevel: 'basic' | 'extensive';
  readonly logLevel: string;
  /** Undefined without `--audit-log`. */
  readonly audit: AuditConfig | undefined;
  /**
   * The value of `--auto-compaction-retention`: ms in periodic mode, otherwise a number of revisions. 0 disables
   * automatic compaction.
   */
  readonly autoCompactionRetentionValue: number;
  readonly bootstrapDefragThresholdMb: number;
  readonly raftReadTimeoutMs: number;
  readonly raftWriteTimeoutMs: number;
  /** Only logged. */
  readonly downgradeCheckMs: number;
  /**
   * Whether lease revocations are accepted until 10,000 committed entries wait to be applied, instead of the usual
   * 5,000 (feature gate PriorityRequest).
   */
  readonly priorityRequest: boolean;
  /** Undefined if tracing is disabled. */
  readonly tracing: TracingConfig | undefined;
  readonly featureGates: ReadonlyMap<string, boolean>;
}

/** Settings for sending spans to a collector. */
export interface TracingConfig {
  /** The collector's address, as `host:port`. */
  readonly address: string;
  readonly serviceName: string;
  /** The service instance ID that is reported with the spans; empty if not set. */
  readonly instanceId: string;
  /** Number of calls sampled per million. Applies only when the caller sends no sampling decision. */
  readonly samplesPerMillion: number;
}

/**
 * Discovery by the SRV records `_etcd-server-ssl-NAME._tcp.DOMAIN` and
 * `_etcd-server-NAME._tcp.DOMAIN`.
 */
export interface SrvDiscoveryConfig {
  readonly kind: 'srv';
  readonly domain: string;
  /** The NAME part of the SRV records; empty if not set. */
  readonly serviceName: string;
}

/**
 * Discovery through a registry kept in another etcd cluster. An empty path or name means that the option is not set.
 */
export interface TokenDiscoveryConfig {
  readonly kind: 'token';
  readonly token: string;
  readonly endpoints: readonly string[];
  readonly dialTimeoutMs: number;
  readonly requestTimeoutMs: number;
  readonly keepaliveMs: number;
  readonly keepaliveTimeoutMs: number;
  readonly insecureTransport: boolean;
  readonly insecureSkipVerify: boolean;
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
  readonly user: string;
  readonly password: string;
  readonly serverName: string;
  /** A token to use instead of a login. */
  readonly authToken: string;
  /** Message size limits; 0 selects the client's default. */
  readonly sendBytesMax: number;
  readonly receiveBytesMax: number;
}
