/**
 * The state that results from raft's log: keys, leases, users, alarms and members, all read from
 * the store.
 */
import type { MemberId } from '../../raft/types.ts';
import { AlarmStore } from '../alarm/alarm-store.ts';
import { Applier } from '../apply/applier.ts';
import { BackendQuota } from '../apply/quota.ts';
import { BucketAuthStore } from '../auth/bucket-auth-store.ts';
import { Lessor, minLeaseTtl } from '../lease/lessor.ts';
import { CorruptRowHandler } from '../maintenance/corrupt-row-handler.ts';
import { ClusterMembership } from '../membership/cluster.ts';
import { WatchableStore } from '../mvcc/store.ts';
import type { Backend } from '../../store/backend.ts';
import type { CurrentStore } from './current-store.ts';
import { adviseReplacement } from './startup-repair.ts';
import { logBackendQuota } from './start-log.ts';
import type { CleanupStack } from './cleanup-stack.ts';
import type { ServerOptions } from '../server-types.ts';

/** Interval between checkpoints of a lease, ms. */
const checkpointIntervalMs = 5 * 60_000;

export interface ReplicatedState {
  readonly cluster: ClusterMembership;
  readonly lessor: Lessor;
  readonly auth: BucketAuthStore;
  readonly kv: WatchableStore;
  readonly alarms: AlarmStore;
  /** Applies entries to all other parts of this state. */
  readonly applier: Applier;
  readonly corruptRows: CorruptRowHandler;
}

export interface ReplicatedStateOptions {
  readonly server: ServerOptions;
  readonly store: CurrentStore;
  readonly backend: Backend;
  readonly memberId: MemberId;
  readonly clusterId: bigint;
}

export function openReplicatedState(
  { server, store, backend, memberId, clusterId }: ReplicatedStateOptions,
  undo: CleanupStack,
): ReplicatedState {
  const { config, clock, leaseClock, log } = server;
  const { slot } = store;
  const cluster = new ClusterMembership(slot, clusterId);
  const lessor = new Lessor({
    clock: leaseClock === undefined ? clock : { mono: () => leaseClock.mono(), defer: (fn) => clock.defer(fn) },
    backend: slot,
    minTtl: minLeaseTtl(config.electionMs, config.heartbeatMs),
    checkpointIntervalMs: config.leaseCheckpoint ? checkpointIntervalMs : undefined,
    persistCheckpoints: () =>
      config.leaseCheckpointPersist || (cluster.version !== undefined && cluster.version >= '3.6.0'),
  });
  undo.push(() => lessor.close());
  const auth = new BucketAuthStore({
    backend: slot,
    tokens: server.tokens,
    hasher: server.hasher,
    bcryptCost: config.bcryptCost,
    certificateUsers: config.clientTls.clientCertAuth,
    log,
  });
  undo.push(() => auth.close());
  if (config.authToken.startsWith('simple')) log.info('simple token is not cryptographically signed');
  const corruptRows = new CorruptRowHandler({
    clock,
    log,
    backend: () => slot.current,
    store: () => store.backend,
    hasPeers: () => cluster.members().length > 1,
    adviseReplacement: () => adviseReplacement(cluster.members(), config.name),
  });
  store.onExamined = () => corruptRows.repairKnownRows();
  undo.push(() => corruptRows.close());
  corruptRows.startedWith(store.corruptAtOpen, store.backend.revisionLostAtOpen);
  store.backend.resumeRepairs();
  const kv = new WatchableStore({
    backend,
    clock: server.runtimeMetrics?.turns.measured(clock, 'mvcc') ?? clock,
    log,
    compactionBatchRows: config.compactionBatchLimit,
    compactionSleepMs: config.compactionSleepMs,
    hashedKeysMax: server.sizes?.hashedKeysMax ?? (config.compactHashCheckEnabled ? Infinity : undefined),
    reportCorruptRow: corruptRows.met,
    firstIntactRev: () => corruptRows.firstIntactRev,
  });
  undo.push(() => kv.close());
  for (const m of cluster.members()) {
    log.info('recovered/added member from store', {
      'cluster-id': clusterId,
      'local-member-id': memberId,
      'recovered-remote-peer-id': m.id,
      'recovered-remote-peer-urls': m.peerUrls,
      'recovered-remote-peer-is-learner': m.isLearner,
    });
  }
  if (cluster.version !== undefined)
    log.info('set cluster version from store', { 'cluster-version': cluster.version.split('.', 2).join('.') });
  log.info('kvstore restored', { 'current-rev': kv.currentRev });
  logBackendQuota(config, log);
  const alarms = new AlarmStore(slot);
  const applier = new Applier({
    kv,
    backend: slot,
    lessor,
    alarms,
    auth,
    cluster,
    quota: new BackendQuota(config.quotaBackendBytes, slot),
    servesCorruptRows: () => corruptRows.areServed,
  });
  return { cluster, lessor, auth, kv, alarms, applier, corruptRows };
}
