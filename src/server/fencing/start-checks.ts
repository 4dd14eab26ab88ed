/**
 * Asks the other members before raft starts. Each check returns why the start is refused, or undefined; with
 * `--unsafe-skip-fencing`, none refuses.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Backend } from '../../store/backend.ts';
import type { ServerConfig } from '../config/config.ts';
import { hasServed } from '../membership/cluster.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { readStoredMembers } from '../membership/conf-state.ts';
import { formatIdAsHex } from '../membership/ids.ts';
import type { MemberIdentity, RemoteClusterSource, RemoteClusterView } from '../membership/remote-cluster.ts';
import { byId, decide, peerGraceMs, type Verdict } from './decide.ts';
import type { Evidence, Members } from './evidence.ts';
import { Markers } from './markers.ts';

/** How long an ordinary start waits for an answer, ms: the machines of other members may be off. */
const quickProbeMs = 1000;

export interface StartCheckOptions {
  readonly config: ServerConfig;
  readonly remote?: RemoteClusterSource | undefined;
  readonly backend: Pick<Backend, 'get' | 'entries'>;
  readonly disk: Disk;
  readonly log: Log;
  readonly paths: { readonly dataDir: string; readonly memberDir: string };
}

/** Checks a start with an empty data directory against the member list of a peer. */
export async function checkEmptyStart(
  { config, remote }: Pick<StartCheckOptions, 'config' | 'remote'>,
  { clusterId, members }: RemoteClusterView,
  memberId: MemberId,
): Promise<string | undefined> {
  if (config.skipFencing || decide('emptyStart', { memberId, theirs: members }).action === 'accept') return undefined;
  const { name = '', peerUrls = [] } = members.find(byId(memberId)) ?? {};
  const id = formatIdAsHex(memberId);
  const elsewhere = peerUrls.filter((url) => !config.listenPeerUrls.includes(url));
  const [there, serving] = await Promise.all([
    // This process does not list members yet, so another one answers.
    remote?.members(elsewhere, peerGraceMs, true),
    remote?.serves === undefined ? 'unknown' : remote.serves(clusterId, otherUrls(members, memberId), peerGraceMs),
  ]);
  if (there?.clusterId === clusterId)
    return (
      `member ${id} runs at ${elsewhere.join(',')} with its data, and must not start here a second time, with an empty data directory. Leave it there. ` +
      'For a further member, start with another --name, addresses of its own, and --join'
    );
  return (
    `member ${id} has already been bootstrapped, but its data directory is empty: writes that it acknowledged could be lost. ` +
    (serving === undefined
      ? 'The others have no leader, so they cannot replace it now. Start all members that have their data. ' +
        'If those are no majority, go on with the newest of them, which tsetcd cluster rescue finds, and let this one join it'
      : `Unless it runs elsewhere with its data, remove it from the cluster and add it again: etcdctl member remove ${id}; etcdctl member add ${name} --peer-urls=${peerUrls.join(',')}`)
  );
}

/** Checks a start with data. @param initialUrls  the peer URLs of the others in `--initial-cluster` */
export async function checkDataStart(
  options: StartCheckOptions,
  own: MemberIdentity,
  initialUrls: readonly string[],
): Promise<string | undefined> {
  const { config, paths, backend } = options;
  // A forced new cluster does not talk to the members of the old one.
  if (config.forceNewCluster || config.skipFencing) return undefined;
  const members = readStoredMembers(backend);
  // The store of a member that is still joining may contain only the founder.
  const isAlone = members.length === 1 && members[0]?.id === own.memberId;
  const now = await fetchCurrentMembers(options, own, isAlone ? initialUrls : otherUrls(members, own.memberId));
  // It has removed the others, so it would never hear that it was replaced, and clients would write to it.
  const hasLeft = isAlone && now.length > 0 && !now.some(byId(own.memberId));
  const isHere = (m: ClusterMember): boolean => m.peerUrls.some((url) => config.initialAdvertisePeerUrls.includes(url));
  const successor = hasLeft ? now.find((m) => !hasServed(m) && isHere(m)) : undefined;
  const runningAt = await findRunningTwin(options, own, members, now);
  const { rule } = decide('dataStart', { successor, runningAt });
  const id = formatIdAsHex(own.memberId);
  const choice =
    'To join it, start with an empty data directory, and keep this one. To continue with this data instead, stop the members of that cluster';
  if (rule === 'replaced')
    return `the cluster waits for a new member at ${successor?.peerUrls.join(',')}, but ${paths.dataDir} holds the data of member ${id}, which has left that cluster and would go on alone. ${choice}`;
  if (rule === 'copied')
    return (
      `member ${id} runs already, at ${runningAt}, and ${paths.dataDir} is a copy of its data: of two processes that answer as one member, either could lose acknowledged writes. ` +
      'For a further member, start with an empty data directory and --join. If this one is to take the place of the other, stop that first'
    );
  if (hasLeft)
    options.log.warn(
      `this member is alone, and a cluster with the same id runs without it: clients see other data there than here. ${choice}`,
      { 'data-dir': paths.dataDir, 'peer-urls': now.flatMap((m) => m.peerUrls) },
    );
  return undefined;
}

/** The member list of the first peer that answers; empty if none does, or if it has lost its data. */
async function fetchCurrentMembers(
  { remote, backend, log, paths: { dataDir } }: StartCheckOptions,
  { memberId, clusterId }: MemberIdentity,
  urls: readonly string[],
): Promise<Members> {
  const answers = urls.map(async (url) => {
    const found = await remote?.members([url], quickProbeMs, true);
    if (found?.clusterId !== clusterId) throw new Error('no answer');
    return found.members;
  });
  const now = await Promise.any(answers).catch((): Members => []);
  // Members that start empty compute the ids of the first day from their flags.
  const wasRemoved = ({ id }: ClusterMember): boolean =>
    backend.get('members_removed', utf8Bytes(formatIdAsHex(id))) !== undefined;
  if (now.some(byId(memberId)) || !now.some((m) => !hasServed(m) && wasRemoved(m))) return now;
  // No refusal, since the member that has answered may be the only one that lost its data.
  log.warn(
    'another member does not know this one, and waits for one that was removed: the others may have bootstrapped the cluster again, with empty data directories. ' +
      `Then this may be the only copy of the former data. To continue with it, stop all members and see: tsetcd cluster rescue ${dataDir} --dry-run`,
    { 'data-dir': dataDir },
  );
  return [];
}

/** Where another process answers as this member. Its address may have changed since the data was copied. */
async function findRunningTwin(
  { config: { join, listenPeerUrls }, remote }: StartCheckOptions,
  own: MemberIdentity,
  members: Members,
  now: Members,
): Promise<string | undefined> {
  if (join?.found?.memberId === own.memberId && join.found.clusterId === own.clusterId)
    return 'one of the endpoints of --join';
  // A copy of a single member disturbs nobody, unless it is going to join a cluster.
  if (members.length < 2 && join === undefined) return undefined;
  const urls = new Set([...members, ...now].filter(byId(own.memberId)).flatMap((m) => m.peerUrls));
  // No other process can listen where this one listens.
  for (const url of listenPeerUrls) urls.delete(url);
  return urls.size === 0 ? undefined : remote?.findRunningUrl?.(own, [...urls], quickProbeMs);
}

interface ForcedMember extends MemberIdentity {
  /** The members that a forced start has removed, if nothing was written since. */
  readonly left: Members;
  readonly newerCopy?: string | undefined;
}

/**
 * Checks a start that would remove the others: `--force-new-cluster` is often left in the settings, and machines
 * that were given up may return after a rescue. A refusal is recorded, since a supervisor starts the member again
 * and again, and one of these starts would come while it does not reach the others.
 */
export async function checkForcedStart(options: StartCheckOptions, forced: ForcedMember): Promise<string | undefined> {
  const { config, disk, paths, log } = options;
  const markers = new Markers(disk, paths.memberDir, log);
  if (!config.skipFencing && (config.forceNewCluster || forced.left.length > 0)) {
    const ranBefore = markers.has('others-ran') ? [...markers.read('others-ran').keys()] : undefined;
    const evidence = await gatherForcedStart(options, forced, ranBefore);
    const { rule } = decide('forcedStart', evidence);
    const serving = evidence.own.filter((m) => m.peerUrls.includes(evidence.serving?.url ?? ''));
    if (rule === 'others-serve' || rule === 'quorum-possible')
      markers.tryWrite(
        'others-ran',
        new Set([...(ranBefore ?? []), ...[...evidence.running, ...serving].map((m) => m.id)]),
      );
    if (rule !== undefined) return describeForcedStartRefusal(options, evidence, rule);
  }
  markers.remove('others-ran');
  return undefined;
}

/** @param ranBefore  the members in the marker; an older release has listed none */
async function gatherForcedStart(
  { config, remote, backend, log }: StartCheckOptions,
  { memberId, clusterId, left, newerCopy }: ForcedMember,
  ranBefore: readonly MemberId[] | undefined,
): Promise<Evidence['forcedStart']> {
  const stored = readStoredMembers(backend);
  const own = [...stored, ...left.filter(({ id }) => !stored.some(byId(id)))];
  const others = own.filter((m) => m.id !== memberId);
  const [ownUrls, urls] = [own.find(byId(memberId))?.peerUrls ?? [], otherUrls(own, memberId)];
  const asked = remote?.serves !== undefined && ownUrls.length > 0 && urls.length > 0 ? remote : undefined;
  if (asked !== undefined)
    log.info('looking whether other members run, since this one would end them by going on alone', {
      'peer-urls': urls,
    });
  const runs = async ({ peerUrls }: ClusterMember): Promise<boolean> => {
    const [known, starts] = await Promise.all([
      asked?.members(peerUrls, peerGraceMs, true),
      asked?.isStartingAt?.(peerUrls, peerGraceMs),
    ]);
    // A member that lost its data knows nobody who has served. It has no writes, and gives this one no majority.
    const hasData = known?.clusterId === clusterId && known.members.some(hasServed);
    return starts === true || (hasData && known.members.some(byId(memberId)));
  };
  const earlierUrls = others
    .filter((m) => ranBefore?.length === 0 || ranBefore?.includes(m.id))
    .flatMap((m) => m.peerUrls);
  // Ask everything at once: each request to a machine that is gone takes the whole time.
  const [isAtOwnAddress = false, url, areRunning, areStopped] = await Promise.all([
    // The advertised address has no effect after the first start, so it may differ from the real one.
    [...ownUrls].sort().join() === [...config.initialAdvertisePeerUrls].sort().join() ||
      asked?.isStartingAt?.(ownUrls, peerGraceMs),
    asked?.serves?.(clusterId, urls, peerGraceMs),
    Promise.all(others.map(runs)),
    earlierUrls.length > 0 && asked?.isStoppedAt?.(earlierUrls, peerGraceMs),
  ]);
  return {
    memberId,
    own,
    hasFlag: config.forceNewCluster,
    hasLeft: left.length > 0,
    newerCopy,
    isAtOwnAddress,
    serving: url === undefined ? undefined : { url, theirs: (await asked?.members([url], peerGraceMs, true))?.members },
    running: others.filter((_, i) => areRunning[i]),
    earlier: ranBefore === undefined ? 'none' : areStopped === true ? 'stopped' : 'unknown',
  };
}

function describeForcedStartRefusal(
  options: StartCheckOptions,
  { memberId, hasLeft, newerCopy, serving, running: [other] }: Evidence['forcedStart'],
  rule: Verdict<'forcedStart'>['rule'],
): string {
  const { dataDir, walDir } = options.config;
  if (rule === 'outdated-rescue')
    return (
      `${dataDir} was forced into a new cluster (cluster rescue), but this member has run with the copy ${newerCopy} since: here it would serve older data, and end the other members. ` +
      `Start it with --data-dir ${newerCopy}${walDir === '' ? '' : ` --wal-dir ${newerCopy}.wal`}. ${outdatedDataCopyMessage(dataDir)}`
    );
  const what = hasLeft
    ? 'this one, which was forced into a new cluster (cluster rescue) while they were away,'
    : '--force-new-cluster';
  const remedy = hasLeft ? preRescueCopyAdvice(options) : 'Start it without the flag';
  const override = 'To continue with this data alone, stop the others first, and start it with --force-new-cluster';
  if (rule === 'others-ran')
    return `the other members ran at an earlier start, and may still do: ${what} would end them. ${remedy}. ${override}; if their machines are down, add --unsafe-skip-fencing`;
  if (rule === 'quorum-possible')
    return `${other?.name || 'a member'} runs at ${other?.peerUrls.join(',')}, and with this one the cluster has a majority: ${what} would end that member, and lose the writes that it has missed. ${remedy}. ${override}`;
  const there = serving?.theirs?.find(byId(memberId));
  if (serving?.theirs !== undefined && there === undefined)
    return `the cluster serves without this member, says ${serving.url}: another one was rescued, too, or this one was removed. To join it, start with an empty data directory and --join, and keep ${dataDir}. ${override}`;
  if (hasLeft && there !== undefined && !hasServed(there))
    return (
      `the other members serve, says ${serving?.url}, but have bootstrapped the cluster again without this data: this one would end them, and lose what was written there since. ` +
      `To continue with theirs, keep ${dataDir}, and replace this member: tsetcd cluster replace. ${override}`
    );
  return `the other members serve, says ${serving?.url}: ${what} would end them, and lose the writes that it has missed. ${remedy}. ${override}`;
}

/** A restored member has the same ids and a shorter log, so a copy from before the restore seems to be newer. */
export const outdatedDataCopyMessage = (dataDir: string): string =>
  `But if ${dataDir} was restored from a backup after that copy was last used, the copy is the older one. Then, or to continue with ${dataDir} all the same, move the copy away`;

/** How to start with the data from before the rescue. */
function preRescueCopyAdvice({ config: { dataDir, walDir }, disk }: StartCheckOptions): string {
  const beside = `${dataDir.replace(/(?<=.)\/+$/, '')}.before-rescue`;
  // This directory may be a copy itself: one that was rescued in its turn, or one that was started with
  // the log that the rescue has changed.
  const copy =
    disk.stat(beside) === undefined ? beside.replace(/\.before-rescue(\.\d+)?(?=\.before-rescue$)/, '') : beside;
  const log = walDir === '' ? '' : `, with --wal-dir at the copy of its log beside that (${copy}.wal)`;
  return (
    `Start it with the copy of its data directory that the rescue kept: ${copy}, or before-rescue in it; of several, the one with the highest number${log}. ` +
    // --force-new-cluster keeps none.
    'Without a copy, replace this member: tsetcd cluster replace'
  );
}

const otherUrls = (members: Members, memberId: MemberId): string[] =>
  members.filter((m) => m.id !== memberId).flatMap((m) => m.peerUrls);
