/**
 * Refuses a data directory that is a copy, while the member that it was copied from runs. Two
 * processes with one id could vote for two leaders in one term, and acknowledge entries that only
 * one of them has.
 *
 * Also refuses data that was to be removed before a member joins, if the member would go on alone with it.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Log } from '../../base/log.ts';
import { readStoredMembers } from '../membership/conf-state.ts';
import { computeClusterId as makeClusterId, formatIdAsHex } from '../membership/ids.ts';
import type { MemberIdentity, RemoteClusterSource } from '../membership/remote-cluster.ts';
import { BootstrapError, type BootstrapOptions } from './bootstrap-options.ts';
import { otherInitialPeerUrls } from './existing-cluster.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** How long to wait for an answer, ms: the machines of other members may be off. */
const probeTimeoutMs = 1000;

interface JoinCheckContext {
  readonly dataDir: string;
  readonly log: Log;
  /** Whether this is the only member of its cluster. */
  readonly isAlone: boolean;
}

/** @throws BootstrapError */
export async function refuseCopiedDataDir(options: BootstrapOptions, own: MemberIdentity): Promise<void> {
  const { config, remote, backend, paths, log } = options;
  const { join, listenPeerUrls } = config;
  // A forced new cluster does not talk to the members of the old one.
  if (config.forceNewCluster) return;
  const members = readStoredMembers(backend);
  if (join?.found !== undefined)
    checkJoinEndpoints(join.found, own, { dataDir: paths.dataDir, log, isAlone: members.length === 1 });
  if (join !== undefined && join.found === undefined && members.length === 1)
    log.warn(
      'no answer from the endpoints of --join; going on with the data that is there, as the only member of its cluster',
      {
        endpoints: join.endpoints,
        'data-dir': paths.dataDir,
      },
    );
  // The store of a member that is still joining may contain only the founder.
  const isSole = members.length === 1 && members[0]?.id === own.memberId;
  if (remote !== undefined && isSole)
    refuseReplaced(options, await fetchCurrentMembers(remote, otherInitialPeerUrls(config), own.clusterId), own);
  // A copy of a single member disturbs nobody, unless it is going to join a cluster.
  if (remote?.findRunningUrl === undefined || (members.length < 2 && join === undefined)) return;
  const others = members.filter((m) => m.id !== own.memberId).flatMap((m) => m.peerUrls);
  const now = await fetchCurrentMembers(remote, others, own.clusterId);
  if (isClusterRebootstrapped(options, now, own)) warnClusterRebootstrapped(options);
  const known = [...members, ...now];
  const urls = new Set(known.filter((m) => m.id === own.memberId).flatMap((m) => m.peerUrls));
  // No other process can listen where this one listens, so do not ask there.
  for (const url of listenPeerUrls) urls.delete(url);
  const where = urls.size === 0 ? undefined : await remote.findRunningUrl(own, [...urls], probeTimeoutMs);
  if (where !== undefined) throw alreadyRunningError(own, paths.dataDir, where);
}

/**
 * Checks what the endpoints of `--join` have answered. This member does not serve yet, so the
 * answer is from another process.
 */
function checkJoinEndpoints(
  found: MemberIdentity,
  own: MemberIdentity,
  { dataDir, log, isAlone }: JoinCheckContext,
): void {
  if (found.memberId === own.memberId && found.clusterId === own.clusterId)
    throw alreadyRunningError(own, dataDir, 'one of the endpoints of --join');
  // A member that has joined before, or that others have joined, may have endpoints or a login in its
  // settings that are no longer right.
  const hasJoined = !isAlone || makeClusterId([own.memberId]) !== own.clusterId;
  if (found.clusterId === own.clusterId || (hasJoined && found.clusterId === 0n)) return;
  if (hasJoined) {
    log.warn(
      '--join names another cluster than that of the data; going on with the data: to join the other, start with an empty data directory',
      {
        'cluster-id': own.clusterId,
        'cluster-id-of-join': found.clusterId,
        'data-dir': dataDir,
      },
    );
    return;
  }
  throw new BootstrapError(
    `${dataDir} holds the data of another cluster (${formatIdAsHex(own.clusterId)}) than the one that --join names, and this member would go on there. ` +
      'To join, start it with an empty data directory; to go on with this data, leave out --join',
  );
}

/**
 * Refuses a member that is alone when its former cluster waits for a new one at its address. It has
 * removed the others, so it would never hear that it was replaced, and clients would write to it.
 */
function refuseReplaced(options: BootstrapOptions, now: readonly ClusterMember[], own: MemberIdentity): void {
  const { config, paths, log } = options;
  if (now.length === 0 || now.some((m) => m.id === own.memberId)) return;
  if (isClusterRebootstrapped(options, now, own)) return warnClusterRebootstrapped(options);
  const added = now.find(
    (m) => m.clientUrls.length === 0 && m.peerUrls.some((url) => config.initialAdvertisePeerUrls.includes(url)),
  );
  const choice =
    'To join it, start with an empty data directory, and keep this one. To go on with this data instead, stop the members of that cluster';
  if (added !== undefined)
    throw new BootstrapError(
      `the cluster waits for a new member at ${added.peerUrls.join(',')}, but ${paths.dataDir} holds the data of member ${formatIdAsHex(own.memberId)}, which has left that cluster and would go on alone. ${choice}`,
    );
  log.warn(
    `this member is alone, and a cluster with the same id runs without it: clients see other data there than here. ${choice}`,
    {
      'data-dir': paths.dataDir,
      'peer-urls': now.flatMap((m) => m.peerUrls),
    },
  );
}

/**
 * Whether the others do not know this member, and wait for one that was removed long ago. Members that
 * start empty compute the ids of the first day from their flags.
 */
function isClusterRebootstrapped(
  { backend }: BootstrapOptions,
  now: readonly ClusterMember[],
  { memberId }: MemberIdentity,
): boolean {
  const wasRemoved = ({ id }: ClusterMember): boolean =>
    backend.get('members_removed', utf8Bytes(formatIdAsHex(id))) !== undefined;
  return !now.some((m) => m.id === memberId) && now.some((m) => m.clientUrls.length === 0 && wasRemoved(m));
}

/** No refusal, since the member that has answered may be the only one that lost its data. */
function warnClusterRebootstrapped({ paths: { dataDir }, log }: BootstrapOptions): void {
  log.warn(
    'another member does not know this one, and waits for one that was removed: the others may have founded the cluster again, with empty data directories. ' +
      `Then this may be the only copy of the former data. To go on with it, stop all members and see: tsetcd cluster rescue ${dataDir} --dry-run`,
    { 'data-dir': dataDir },
  );
}

/**
 * The member list of the first other member that answers. This one's address may have changed since
 * its data was copied.
 */
function fetchCurrentMembers(
  remote: RemoteClusterSource,
  urls: readonly string[],
  clusterId: bigint,
): Promise<readonly ClusterMember[]> {
  const answers = urls.map(async (url) => {
    const found = await remote.members([url], probeTimeoutMs, true);
    if (found?.clusterId !== clusterId) throw new Error('no answer');
    return found.members;
  });
  return Promise.any(answers).catch(() => []);
}

function alreadyRunningError({ memberId }: MemberIdentity, dataDir: string, where: string): BootstrapError {
  return new BootstrapError(
    `member ${formatIdAsHex(memberId)} runs already, at ${where}, and ${dataDir} is a copy of its data: of two processes that answer as one member, either could lose acknowledged writes. ` +
      'For a further member, start with an empty data directory and --join. If this one is to take the place of the other, stop that first',
  );
}
