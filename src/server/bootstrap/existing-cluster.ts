/** Starts a member that joins a running cluster, by fetching the member list from its peers. */
import {
  BootstrapError,
  type BootstrapResult,
  type BootstrapOptions,
  emptyLogBootstrapState,
  refuseStartIf,
} from './bootstrap-options.ts';
import { checkInitialCluster, type NewClusterState } from './new-cluster.ts';
import {
  checkJoinableClusterVersion,
  type RemoteClusterSource,
  type RemoteClusterView,
} from '../membership/remote-cluster.ts';
import { compareMinorVersions, isPreviousMinorVersion } from '../../base/version.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ServerConfig } from '../config/config.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import { WAL, type WalOptions } from '../wal/wal.ts';
import { checkEmptyStart } from '../fencing/start-checks.ts';
import type { PeerUrlComparer } from './url-comparer.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** Time limit for the list of members (etcd's bootstrap timeout). */
const remoteMembersMs = 10_000;
const secondStartMs = 1000;
/** Timeout for fetching a peer's version: etcd's request timeout with the default election timeout. */
const remoteVersionMs = 7000;
/** Timeout for asking whether the cluster is being downgraded, when that is unlikely. */
const remoteDowngradeMs = 1000;

/**
 * A member of this cluster that has lost its data must not rejoin as if it were new: it has forgotten its votes and
 * acknowledgements (rule G-R-3).
 */
export async function refuseAlreadyBootstrapped(options: BootstrapOptions, first: NewClusterState): Promise<void> {
  const { config, remote } = options;
  const urls = otherInitialPeerUrls(config);
  if (remote === undefined || urls.length === 0) return;
  const cluster = await remote.members(urls, secondStartMs);
  if (cluster === undefined) return;
  refuseStartIf(await checkEmptyStart(options, cluster, first.memberId));
  refuseNewClusterIfAdded(cluster, first.memberId, config);
}

/**
 * Refuses to bootstrap a new cluster if this member was added to a running one. It would compute a different member ID
 * than it was assigned, and the other members would reject it.
 */
function refuseNewClusterIfAdded(
  { members }: RemoteClusterView,
  memberId: MemberId,
  { name, initialCluster }: ServerConfig,
): void {
  const own = formatUrls(initialCluster.get(name) ?? []);
  const added = members.find(
    (m) => m.id !== memberId && m.name === '' && m.clientUrls.length === 0 && formatUrls(m.peerUrls) === own,
  );
  if (added === undefined) return;
  throw new BootstrapError(
    `a running cluster is waiting for this member, which was added to it as ${formatIdAsHex(added.id)}: start it with --initial-cluster-state=existing, and with the current members in --initial-cluster`,
    { reason: 'memberAddedToRunningCluster' },
  );
}

/**
 * Returns the other members if they have already bootstrapped the cluster. This member must then get its log from them,
 * like a joining member, instead of writing the initial entries of a new cluster.
 *
 * The reason is that members restored from a backup start with a snapshot at the index of those entries. If this member
 * wrote the entries, raft would assume that it has the snapshot's data, and never send the snapshot.
 */
export async function findBootstrappedPeers(
  options: BootstrapOptions,
  first: NewClusterState,
): Promise<readonly ClusterMember[]> {
  const { config, remote } = options;
  const found = await Promise.all(
    otherInitialPeerUrls(config).map(async (url): Promise<readonly ClusterMember[]> => {
      const cluster = await remote?.members([url], secondStartMs, true);
      if (remote?.hasBegun === undefined || cluster?.clusterId !== first.clusterId) return [];
      if (!cluster.members.some((m) => m.id === first.memberId)) return [];
      // Refuse to start if this peer's member list shows that this member has lost its data, which raft cannot detect.
      // `refuseAlreadyBootstrapped` checks the same, but this peer may not have responded then.
      refuseStartIf(await checkEmptyStart(options, cluster, first.memberId));
      return (await remote.hasBegun(url, remoteVersionMs)) ? cluster.members : [];
    }),
  );
  return found.find((members) => members.length > 0)?.filter((m) => m.id !== first.memberId) ?? [];
}

/** Peer URLs of the initial cluster's other members, sorted. */
export function otherInitialPeerUrls(config: ServerConfig): string[] {
  const urls: string[] = [];
  for (const [name, peerUrls] of config.initialCluster) if (name !== config.name) urls.push(...peerUrls);
  return urls.sort();
}

/**
 * Fetches the peers that a joining member connects to while its own store lists no members. If the member has been
 * removed meanwhile, no leader will connect to it, so it can learn of the removal only by connecting to a peer itself.
 * Returns an empty list if no peer is known or responds; the member then waits for a leader to connect.
 */
export async function fetchRemotePeers(
  { config, remote }: BootstrapOptions,
  memberId: MemberId,
  clusterId: bigint,
): Promise<readonly ClusterMember[]> {
  const urls = otherInitialPeerUrls(config);
  const cluster = urls.length === 0 ? undefined : await remote?.members(urls, remoteMembersMs);
  return cluster?.clusterId === clusterId ? cluster.members.filter((m) => m.id !== memberId) : [];
}

/**
 * Starts a member that was added to a running cluster. It gets its member and cluster IDs from the peers, and
 * everything else through raft.
 */
export async function joinExistingCluster(
  options: BootstrapOptions,
  walOptions: WalOptions,
  snapshotter: Snapshotter,
): Promise<BootstrapResult> {
  const { config, remote, serverVersion, log } = options;
  await checkInitialCluster(config, options.urls);
  const cluster = await remote?.members(otherInitialPeerUrls(config), remoteMembersMs);
  if (remote === undefined || cluster === undefined) {
    throw new BootstrapError(
      'cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs',
    );
  }
  const memberId = await matchMembers(config, cluster, options.urls);
  refuseStartIf(await checkEmptyStart(options, cluster, memberId));
  const others = cluster.members.filter((m) => m.id !== memberId);
  await checkVersions(others, remote, serverVersion, log);
  checkMaxLearners(config, cluster.members);
  const wal = WAL.create(walOptions, Metadata.encode({ NodeID: memberId, ClusterID: cluster.clusterId }));
  log.info('joining an existing cluster', { 'local-member-id': memberId, 'cluster-id': cluster.clusterId });
  return {
    ...emptyLogBootstrapState(options, wal, snapshotter),
    memberId,
    clusterId: cluster.clusterId,
    remotes: others,
  };
}

/**
 * Finds this member's id in the cluster. The configured members must match those of the cluster by
 * their URLs. @throws BootstrapError
 */
async function matchMembers(
  config: ServerConfig,
  cluster: RemoteClusterView,
  urls: PeerUrlComparer,
): Promise<MemberId> {
  const shown = cluster.members.map(
    (m) =>
      `&{ID:${formatIdAsHex(m.id)} RaftAttributes:{PeerURLs:[${m.peerUrls.join(' ')}] IsLearner:${m.isLearner}} Attributes:{Name:${m.name} ClientURLs:[${m.clientUrls.join(' ')}]}}`,
  );
  const refuse = (why: string): BootstrapError =>
    new BootstrapError(
      `error validating peerURLs {ClusterID:${formatIdAsHex(cluster.clusterId)} Members:[${shown.join(' ')}] RemovedMemberIDs:[]}: ${why}`,
    );
  if (cluster.members.length !== config.initialCluster.size) throw refuse('member count is unequal');
  let own: MemberId | undefined;
  const left = new Map(cluster.members.map((m) => [formatUrls(m.peerUrls), m]));
  // Match identical URLs first. Host names are resolved only for the rest, since the names of a member that is down may
  // not resolve.
  const spelled = [...config.initialCluster].sort(
    ([, a], [, b]) => Number(left.has(formatUrls(b))) - Number(left.has(formatUrls(a))),
  );
  for (const [name, peerUrls] of spelled) {
    let match = left.get(formatUrls(peerUrls));
    for (const m of left.values())
      if (match === undefined && (await urls.compare(m.peerUrls, peerUrls)).same) match = m;
    if (match === undefined) {
      throw refuse(
        `unmatched member while checking PeerURLs (${JSON.stringify(peerUrls)} of ${JSON.stringify(name)} do not belong to any member)`,
      );
    }
    left.delete(formatUrls(match.peerUrls));
    if (name === config.name) own = match.id;
  }
  invariant(own !== undefined, 'the member is part of its cluster');
  return own;
}

function formatUrls(urls: readonly string[]): string {
  return [...urls].sort().join(',');
}

/**
 * Checks that the cluster has no more learners than this member's `--max-learners` allows. Each member enforces its own
 * value, so with different limits one member would accept a learner that another refuses.
 *
 * @throws BootstrapError
 */
export function checkMaxLearners({ maxLearners }: ServerConfig, members: readonly ClusterMember[]): void {
  const learners = members.filter((m) => m.isLearner).length;
  if (learners > maxLearners)
    throw new BootstrapError(
      `membership: too many learner members in cluster: there are ${learners}, and --max-learners is ${maxLearners}; it has to be the same on all members`,
    );
}

/** @throws BootstrapError when no member responds, or when a member reports an incompatible cluster version. */
async function checkVersions(
  others: readonly ClusterMember[],
  remote: RemoteClusterSource,
  serverVersion: string,
  log: Log,
): Promise<void> {
  const found: { readonly member: ClusterMember; readonly cluster: string }[] = [];
  for (const member of others) {
    const cluster = (await remote.version(member.peerUrls, remoteVersionMs))?.cluster ?? 'not_decided';
    if (cluster !== 'not_decided') found.push({ member, cluster });
  }
  // Ask the peers whether a downgrade is enabled. They need a quorum to answer, and a single-member cluster has lost
  // its quorum by adding this member. So use the long timeout only if a downgrade is likely.
  const waitLimitMs = found.some(({ cluster }) => compareMinorVersions(cluster, serverVersion) > 0)
    ? remoteVersionMs
    : remoteDowngradeMs;
  const answers = await Promise.all(found.map(({ member }) => remote.downgradeEnabled(member.peerUrls, waitLimitMs)));
  // A cluster that is being downgraded accepts members of the target version, while its own version
  // is still the next higher one.
  const fits = answers.includes(true)
    ? (cluster: string): boolean => isPreviousMinorVersion(serverVersion, cluster)
    : (cluster: string): boolean =>
        checkJoinableClusterVersion(cluster) === undefined && compareMinorVersions(cluster, serverVersion) <= 0;
  for (const { member, cluster } of found) {
    if (fits(cluster)) continue;
    log.warn('cluster version of remote member is not compatible', {
      'remote-member-id': member.id,
      'remote-member-cluster-version': cluster,
    });
    const why = checkJoinableClusterVersion(cluster);
    throw new BootstrapError(`incompatible with current running cluster${why === undefined ? '' : `: ${why}`}`, {
      reason: 'clusterVersionIncompatible',
    });
  }
  if (found.length === 0) throw new BootstrapError('incompatible with current running cluster');
}
