/**
 * Refuses to go on alone while the other members serve, or need only this one to serve. They would be
 * removed and stop, and with them the writes that this member has missed would be lost.
 *
 * That concerns `--force-new-cluster`, which is often left in the settings after an emergency when the
 * cluster has grown again, and each start after `cluster rescue` until something was written: machines
 * that were given up may have returned in the meantime.
 *
 * A refused start leaves a note, and later ones are refused until it is removed. Most supervisors start the
 * member again and again, and one of these starts would come while it does not reach the others.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import type { MemberId } from '../../raft/types.ts';
import { readStoredMembers } from '../membership/conf-state.ts';
import type { MemberIdentity, RemoteClusterSource } from '../membership/remote-cluster.ts';
import { BootstrapError, type BootstrapOptions, type LocalRaftLog } from './bootstrap-options.ts';
import { stripTrailingSlashes } from './data-dir.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** What would end the other members, and how to start this one instead. */
interface RefusalWording {
  readonly what: string;
  readonly remedy: string;
}

/** How long to wait for an answer, ms. If this member led, the others need an election first. */
const probeTimeoutMs = 5000;

/** The note of a refused start, in the member's directory. */
export const forceRefusedMarkerFile = 'others-ran';
const forceRefusedMarkerText =
  'The other members ran when this one was to go on alone. Remove this file to do so when they are stopped.\n';

type ForceCheckOptions = Pick<BootstrapOptions, 'config' | 'remote' | 'backend' | 'log' | 'disk' | 'paths'>;
/** `left`: the members that this one has removed to go on alone, if nothing was written since. */
type LocalMember = MemberIdentity & { readonly left: readonly ClusterMember[] };

/** @throws BootstrapError */
export async function refuseUnsafeForce(options: ForceCheckOptions, own: LocalMember): Promise<void> {
  const { config, disk, paths, log } = options;
  const hasLeft = own.left.length > 0;
  if (!config.forceNewCluster && !hasLeft) return removeForceRefusedMarker(disk, paths.memberDir);
  const words: RefusalWording = hasLeft
    ? {
        what: 'this one, which was forced to go on alone (cluster rescue) while they were away,',
        remedy: preRescueCopyAdvice(options),
      }
    : { what: '--force-new-cluster', remedy: 'Start it without the flag' };
  const path = `${paths.memberDir}/${forceRefusedMarkerFile}`;
  const why =
    (await describeAffectedMembers(options, own, words)) ??
    (disk.stat(path) === undefined
      ? undefined
      : `the other members ran at an earlier start, and may still do: ${words.what} would end them. ${words.remedy}`);
  if (why === undefined) return;
  try {
    const file = disk.open(path, { write: true, create: true, truncate: true });
    file.write(utf8Bytes(forceRefusedMarkerText), 0);
    file.sync();
    file.close();
    disk.syncDir(paths.memberDir);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    log.warn('failed to note that other members run: do not start this one again before they are stopped', {
      path,
      error: error.message,
    });
  }
  throw new BootstrapError(`${why}. To go on with this data alone, stop the others first, and remove ${path}`);
}

/**
 * Refuses a rescued directory when the member has returned to the others with its copy. The settings of
 * its service may still name this one, and after a power failure the others do not run yet.
 *
 * @throws BootstrapError
 */
export async function refuseOutdatedRescueDir(
  { config: { dataDir, walDir }, copyInUse }: BootstrapOptions,
  own: LocalRaftLog,
): Promise<void> {
  const copy = await copyInUse?.(own);
  if (copy === undefined) return;
  throw new BootstrapError(
    `${dataDir} was forced to go on alone (cluster rescue), but this member has run with the copy ${copy} since: here it would serve older data, and end the other members. ` +
      `Start it with --data-dir ${copy}${walDir === '' ? '' : ` --wal-dir ${copy}.wal`}. ${outdatedDataCopyMessage(dataDir)}`,
  );
}

/** A restored member has the same ids and a shorter log, so a copy from before the restore seems to be newer. */
export const outdatedDataCopyMessage = (dataDir: string): string =>
  `But if ${dataDir} was restored from a backup after that copy was last used, the copy is the older one. Then, or to go on with ${dataDir} all the same, move the copy away`;

/** @throws DiskError */
export function removeForceRefusedMarker(disk: Disk, memberDir: string): void {
  const path = `${memberDir}/${forceRefusedMarkerFile}`;
  if (disk.stat(path) !== undefined) disk.unlink(path);
}

/** Says which members run, and what to do instead; undefined when this one may go on alone. */
async function describeAffectedMembers(
  { config, remote, backend, log }: ForceCheckOptions,
  { memberId, clusterId, left }: LocalMember,
  words: RefusalWording,
): Promise<string | undefined> {
  if (remote?.serves === undefined) return undefined;
  const hasLeft = left.length > 0;
  const stored = readStoredMembers(backend);
  const members = [...stored, ...left.filter(({ id }) => !stored.some((m) => m.id === id))];
  const own = members.find((m) => m.id === memberId);
  const others = members.filter((m) => m !== own).flatMap((m) => m.peerUrls);
  if (own === undefined || others.length === 0) return undefined;
  log.info('looking whether other members run, since this one would end them by going on alone', {
    'peer-urls': others,
  });
  // At another address, it is a copy that founds a cluster of its own: the others do not meet it. The
  // advertised address alone does not tell that, since it has no effect after the first start.
  const isAtHome =
    formatUrls(own.peerUrls) === formatUrls(config.initialAdvertisePeerUrls) ||
    remote.isStartingAt?.(own.peerUrls, probeTimeoutMs);
  // Ask everything at once: each question to a machine that is gone takes the whole time.
  const [home, url, running] = await Promise.all([
    isAtHome,
    remote.serves(clusterId, others, probeTimeoutMs),
    probeRunningMembers(remote, members, { memberId, clusterId }),
  ]);
  if (home !== true) return undefined;
  if (url === undefined) return describeRecoverableQuorum(members, running, memberId, words);
  const now = await remote.members([url], probeTimeoutMs, true);
  const there = now?.members.find((m) => m.id === memberId);
  if (now !== undefined && there === undefined)
    return hasLeft
      ? `the cluster serves without this member, says ${url}: another one was rescued, too, or this one was removed. To join it, start with an empty data directory and --join, and keep ${config.dataDir}`
      : undefined;
  if (hasLeft && there?.clientUrls.length === 0)
    return (
      `the other members serve, says ${url}, but have founded the cluster again without this data: this one would end them, and lose what was written there since. ` +
      `To go on with theirs, keep ${config.dataDir}, and replace this member: tsetcd cluster replace`
    );
  return `the other members serve, says ${url}: ${words.what} would end them, and lose the writes that it has missed. ${words.remedy}`;
}

/** How to start with the data from before the rescue. */
function preRescueCopyAdvice({ config: { dataDir, walDir }, disk }: ForceCheckOptions): string {
  const beside = `${stripTrailingSlashes(dataDir)}.before-rescue`;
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

/** This member, and those of the others that answer and belong to its cluster. */
async function probeRunningMembers(
  remote: RemoteClusterSource,
  members: readonly ClusterMember[],
  { memberId, clusterId }: MemberIdentity,
): Promise<readonly ClusterMember[]> {
  const runs = async ({ id, peerUrls }: ClusterMember): Promise<boolean> => {
    if (id === memberId) return true;
    const [known, starts] = await Promise.all([
      remote.members(peerUrls, probeTimeoutMs, true),
      remote.isStartingAt?.(peerUrls, probeTimeoutMs),
    ]);
    if (starts === true) return true;
    // In the list of a member that lost its data and was started with an empty directory, nobody has
    // served. It has no writes, and gives this one no majority.
    const hasData = known?.members.some((m) => m.clientUrls.length > 0) === true;
    return hasData && known?.clusterId === clusterId && known.members.some((m) => m.id === memberId);
  };
  const answers = await Promise.all(members.map(runs));
  return members.filter((_, i) => answers[i]);
}

/**
 * Names a member that runs if those that do are a majority together with this one: a start without the
 * flag brings the cluster back, with all writes.
 */
function describeRecoverableQuorum(
  members: readonly ClusterMember[],
  running: readonly ClusterMember[],
  memberId: MemberId,
  { what, remedy }: RefusalWording,
): string | undefined {
  const other = running.find((m) => m.id !== memberId);
  const votersOf = (list: readonly ClusterMember[]): number => list.filter((m) => !m.isLearner).length;
  if (other === undefined || votersOf(running) <= votersOf(members) / 2) return undefined;
  return (
    `${other.name === '' ? 'a member' : other.name} runs at ${other.peerUrls.join(',')}, and with this one the cluster has a majority: ${what} would end that member, ` +
    `and lose the writes that it has missed. ${remedy}`
  );
}

const formatUrls = (urls: ClusterMember['peerUrls']): string => [...urls].sort().join();
