/**
 * Starts a member that has run before, from its snapshot, log and store. These must agree with each other (rules D-6,
 * F-6, F-12).
 */
import {
  type BootstrapResult,
  type BootstrapOptions,
  emptyLogBootstrapState,
  refuseStartIf,
} from './bootstrap-options.ts';
import { checkJoinData } from './join-data.ts';
import { Markers } from '../fencing/markers.ts';
import { checkDataStart, checkForcedStart, checkRemovedStart } from '../fencing/start-checks.ts';
import { bootstrapNewCluster, computeNewClusterState } from './new-cluster.ts';
import { findRejoinableMembers, recordForcedRemovals, wasRestored } from '../fencing/raft-log.ts';
import { checkMaxLearners, findBootstrappedPeers, fetchRemotePeers, otherInitialPeerUrls } from './existing-cluster.ts';
import { findWalMismatch, isOfAnotherCluster } from './choose-database.ts';
import { findNewerVersion, readKnownMemberIds } from './inspect-data-dir.ts';
import { snapshotLegacyEntries } from './legacy-log.ts';
import { checkFlaggedMembers } from './flagged-members.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import type { Log } from '../../base/log.ts';
import { type ConfState, emptyConfState, type Entry, type HardState, type MemberId } from '../../raft/types.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import { readStoredMembers, unknownIdsInConfState, confStateWithoutUnknownIds } from '../membership/conf-state.ts';
import type { Backend } from '../../store/backend.ts';
import { openWalAtNewestSnapshot, type RecoveredWal } from '../snap/recover.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import type { WalOptions } from '../wal/wal.ts';
import { restoredMarkerFile, UnusableDataError } from './data-dir.ts';
import { isOnlyVoter, planForceNewCluster } from './force-new-cluster.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** The member's persisted state from its last run. */
interface PersistedState {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly recovered: RecoveredWal;
  readonly snapshotIndex: number;
  readonly snapshotTerm: number;
  readonly backend: Backend;
}

export async function bootstrapFromDataDir(
  options: BootstrapOptions,
  walOptions: WalOptions,
  snapshotter: Snapshotter,
): Promise<BootstrapResult> {
  const recovered = openWalAtNewestSnapshot(walOptions, snapshotter, options.inspectedWal);
  const { wal } = recovered;
  try {
    const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(recovered.metadata);
    const { index: snapshotIndex = 0, term: snapshotTerm = 0 } = recovered.snapshot?.metadata ?? {};
    const backend = await finishSnapshotInstall(options, recovered, snapshotter);
    const former: PersistedState = { memberId, clusterId, recovered, snapshotIndex, snapshotTerm, backend };
    const empty = recovered.entries.length === 0 && recovered.hardState.term === 0 && snapshotIndex === 0;
    if (empty && backend.consistentIndex === 0) return await retryFirstStart(options, former, snapshotter);
    refuseMismatchedData(options, former);
    const current = { ...options, backend };
    checkJoinData(current, former);
    const isRestoredAlone = isFirstStartOfLoneRestore(options, former);
    refuseStartIf(await checkDataStart(current, former, otherInitialPeerUrls(options.config), { isRestoredAlone }));
    const forcedOut = findRejoinableMembers(recovered.entries);
    const newerCopy =
      forcedOut.length > 0 ? await options.copyInUse?.({ wal: recovered, snapshotIndex, snapshotTerm }) : undefined;
    refuseStartIf(await checkForcedStart(current, { ...former, forcedOut, newerCopy }));
    await checkRemovedStart(current, { ...former, forcedOut });
    checkFlaggedMembers(current, memberId);
    const state = await resumeFromLog(options, former, snapshotter);
    // After a forced start, the next start needs the log.
    return options.config.forceNewCluster || forcedOut.length > 0 ? state : await snapshotLegacyEntries(state);
  } catch (error) {
    await wal.close();
    throw error;
  }
}

/**
 * Whether `tsetcd snapshot restore` has made this directory for a single member, which has not run yet. etcd's scripts
 * keep etcd's behaviour, and `checkFlaggedMembers` has a stricter rule for `backup restore`.
 */
function isFirstStartOfLoneRestore({ disk, paths, usesEtcdTools }: BootstrapOptions, former: PersistedState): boolean {
  if (usesEtcdTools === true || !wasRestored(former)) return false;
  // A restore writes one log entry for each member.
  return (
    former.snapshotIndex === 1 &&
    former.recovered.entries.length === 0 &&
    disk.stat(`${paths.memberDir}/${restoredMarkerFile}`) === undefined
  );
}

/**
 * Returns the store, after installing a snapshot from the leader that was saved but not yet installed when the member
 * stopped.
 */
async function finishSnapshotInstall(
  options: BootstrapOptions,
  recovered: RecoveredWal,
  snapshotter: Snapshotter,
): Promise<Backend> {
  const { backend, disk, log } = options;
  const metadata = recovered.snapshot?.metadata;
  if (metadata === undefined || backend.consistentIndex >= metadata.index) return backend;
  if (disk.stat(snapshotter.databasePath(metadata.index)) === undefined) return backend;
  log.info('Recovering from snapshot backend', {
    'snapshot-index': metadata.index,
    'consistent-index': backend.consistentIndex,
  });
  return options.installDatabase(metadata);
}

/** Repeats the member's first start, which was interrupted before it wrote an entry or a vote (rule D-11). */
async function retryFirstStart(
  options: BootstrapOptions,
  former: PersistedState,
  snapshotter: Snapshotter,
): Promise<BootstrapResult> {
  const { memberId, clusterId, recovered } = former;
  const { wal } = recovered;
  if (options.config.initialClusterState === 'existing')
    return {
      ...emptyLogBootstrapState(options, wal, snapshotter),
      memberId,
      clusterId,
      remotes: await fetchRemotePeers(options, memberId, clusterId),
    };
  const first = await computeNewClusterState(options);
  if (first.memberId !== memberId || first.clusterId !== clusterId)
    throw new UnusableDataError(
      `${options.paths.walDir} was made for member ${formatIdAsHex(memberId)} of cluster ${formatIdAsHex(clusterId)}, not for this configuration`,
      { reason: 'walOfAnotherMember' },
    );
  return bootstrapNewCluster(options, { first, others: await findBootstrappedPeers(options, first), wal, snapshotter });
}

/**
 * Checks that the member can restart from its persisted state.
 * @throws UnusableDataError if the store, log and snapshots do not belong together, if a newer release wrote them, or
 * if the member was removed from the cluster
 */
function refuseMismatchedData({ config, paths, serverVersion }: BootstrapOptions, former: PersistedState): void {
  const { memberId, recovered, snapshotIndex, snapshotTerm, backend } = former;
  const newer = findNewerVersion(backend, serverVersion);
  if (newer !== undefined)
    throw new UnusableDataError(
      `invalid downgrade; server version is lower than determined cluster version (server ${serverVersion}, data ${newer})`,
    );
  if (backend.get('members_removed', utf8Bytes(formatIdAsHex(memberId))) !== undefined)
    // Keep etcd's wording, since start scripts search for this message.
    throw new UnusableDataError(
      `the member has been permanently removed from the cluster (ID ${formatIdAsHex(memberId)}); its data directory must be removed`,
      { reason: 'memberRemoved' },
    );
  const position = { path: paths.backendDir, index: backend.consistentIndex, term: backend.consistentTerm };
  const mismatch = findWalMismatch(position, { wal: recovered, snapshotIndex, snapshotTerm }, paths.walDir);
  if (mismatch !== undefined) throw mismatch;
  if (
    !config.forceNewCluster &&
    isOfAnotherCluster(readKnownMemberIds(backend), position, recovered, recovered.snapshot)
  )
    throw new UnusableDataError(
      `the WAL in ${paths.walDir} belongs to member ${formatIdAsHex(memberId)}, which is not in the cluster of ${paths.backendDir}: check --wal-dir`,
      { reason: 'walOfAnotherMember' },
    );
}

/** Resumes from raft's persisted state; with `--force-new-cluster`, as the only member. */
async function resumeFromLog(
  options: BootstrapOptions,
  former: PersistedState,
  snapshotter: Snapshotter,
): Promise<BootstrapResult> {
  const { config, log } = options;
  const { memberId, clusterId, recovered, snapshotIndex, snapshotTerm, backend } = former;
  const { wal } = recovered;
  const { consistentIndex } = backend;
  // The commit index in the WAL may be too low, since a change of only the commit index is not synced. Every entry that
  // the store has applied was committed.
  const commit = Math.max(recovered.hardState.commit, consistentIndex);
  const confState = checkedConfState(
    (consistentIndex >= snapshotIndex ? backend.confState : undefined) ??
      recovered.snapshot?.metadata?.confState ??
      emptyConfState(),
    backend,
    log,
  );
  const withRaft = (
    hardState: HardState,
    entries: readonly Entry[],
    remotes: readonly ClusterMember[],
  ): BootstrapResult => ({
    memberId,
    clusterId,
    wal,
    snapshotter,
    raftInitial: { hardState, confState, entries, snapshotIndex, snapshotTerm, applied: consistentIndex },
    snapshotIndex,
    repaired: recovered.repair !== undefined,
    remotes,
    backend,
  });
  const ids = { 'cluster-id': clusterId, 'local-member-id': memberId };
  if (config.forceNewCluster) {
    const committed = recovered.entries.slice(0, commit - snapshotIndex);
    // Keep the uncommitted entries if this member is already the only voter, as when `--force-new-cluster` was left in
    // the configuration. A sole voter acknowledges a write as soon as it is in its log, so after a crash, acknowledged
    // writes may be beyond the saved commit index.
    const entries = isOnlyVoter({ config, memberId, backend, entries: committed }) ? recovered.entries : committed;
    const { hardState, added } = planForceNewCluster({
      config,
      memberId,
      backend,
      entries,
      snapshotIndex,
      snapshotTerm,
      hardState: recovered.hardState,
    });
    log.info('forcing restart member', { ...ids, 'wal-commit-index': commit, 'commit-index': hardState.commit });
    recordForcedRemovals(new Markers(options.disk, options.paths.memberDir, log), added, options.clock.wall());
    await new Promise<void>((resolve) => wal.save(added, hardState, true, resolve));
    return withRaft(hardState, [...entries, ...added], []);
  }
  checkMaxLearners(config, readStoredMembers(backend));
  log.info('restarting local member', { ...ids, 'commit-index': commit });
  // Only a member that is still joining has to fetch its peers. One that bootstrapped its cluster has them in its log.
  const joins = consistentIndex === 0 && (config.initialClusterState === 'existing' || recovered.lastIndex === 0);
  const remotes = joins ? await fetchRemotePeers(options, memberId, clusterId) : [];
  return withRaft({ ...recovered.hardState, commit }, recovered.entries, remotes);
}

/**
 * Removes IDs that belong to no member from raft's ConfState. A store that an earlier version converted from etcd's
 * format may contain some. They would count towards every quorum but never vote, so that no leader might ever be
 * elected.
 */
function checkedConfState(confState: ConfState, backend: Backend, log: Log): ConfState {
  const known = new Set(readStoredMembers(backend).map((m) => m.id));
  const strangers = known.size === 0 ? [] : unknownIdsInConfState(confState, known);
  if (strangers.length === 0) return confState;
  log.warn(
    "raft's configuration names voters or learners that are not members of the cluster; continuing without them",
    {
      'unknown-member-ids': strangers.map(formatIdAsHex),
      'member-ids': [...known].map(formatIdAsHex),
    },
  );
  const checked = confStateWithoutUnknownIds(confState, known);
  backend.setConfState(checked);
  return checked;
}
