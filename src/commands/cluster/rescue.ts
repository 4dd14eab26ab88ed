import { resolve } from 'node:path';
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { Maintenance } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { reasonOf } from '../../base/error-with-reason.ts';
import { silentLog } from '../../base/log.ts';
import { Client } from '../../client/client.ts';
import { isGrpcProxyMemberList, fetchMemberList } from '../../client/health/member-list.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import { secondConnectionOptions, unresolvableEndpoint } from '../cli/connection/client-options.ts';
import { parseRevisionBump } from '../cli/flags/bump-flag.ts';
import { promptYesNo, requireTerminal } from '../cli/terminal/confirm.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand, type FlagsOf, type FlagSpec, resultFormats } from '../cli/spec.ts';
import { badArgsError, CommandError, ExitCode } from '../process/exit.ts';
import { writeStdout, writeStderr } from '../process/output.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import {
  reachableClientUrls,
  formatJoinCommand,
  formatJoinSettings,
  isSecure,
  otherSettingsHint,
} from '../../ops/start-commands.ts';
import { listenForPeerConnection } from '../../ops/peer-listener.ts';
import type * as offlineTools from '../util/offline.ts';
import type { RescueCopySpace, SurvivingMember } from '../util/offline.ts';
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import type { OfflineToolContext } from '../../server/offline/tool-context.ts';
import { runOfflineTool } from '../util/run-tool.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { sleep } from '../../base/sleep.ts';
import { processClock } from '../../host/process-clock.ts';
import { hasMajority } from '../../base/majority.ts';
import { quoteShellWord } from '../../base/text/shell-word.ts';

/** Timeout for probing a member, ms. */
const probeMs = 3000;
/** Time for a new leader to learn the commit index, ms. */
const newLeaderMs = 1000;

const setupScriptHint =
  'With the files of `cluster init`, `admin/setup.sh --add-members` replaces member add and member update: see docs/runbooks/quorum-loss.md.';

const rescueFlags = [
  {
    name: 'bump-revision',
    type: 'uint',
    default: String(defaultRevisionBump),
    usage:
      'raise the revision by this amount and compact the history, so that no revision is used twice; 0 does neither',
  },
  { name: 'dry-run', type: 'bool', usage: 'only show what would be lost' },
  { name: 'yes', type: 'bool', usage: 'do not ask for confirmation' },
  {
    name: 'end-other-members',
    type: 'bool',
    usage:
      'proceed even if other members may be running: they stop permanently, and writes that only they have are lost',
  },
  { name: 'timeout', type: 'duration', default: '5s', usage: 'how long to wait for a data directory that is in use' },
  {
    name: 'wal-dir',
    type: 'string',
    value: 'DIR',
    usage: "the member's WAL directory, if it is outside the data directory; only with a single data directory",
    complete: 'files',
  },
] as const satisfies readonly FlagSpec[];
type RescueFlags = FlagsOf<typeof rescueFlags>;

export const rescueCommand = defineCommand({
  name: 'rescue',
  args: '<data directory>…',
  tsetcdOnly: true,
  summary: 'Force a new cluster from one member after permanent quorum loss',
  longWork: { afterInterrupt: 'Keep the members stopped. Run the command again to finish.' },
  about: [
    'Reads the data directories of the surviving members, which must be stopped, selects the one with the newest log, and reports what would be lost. After confirmation, that member becomes a single-member cluster at its next start and keeps its whole log. It continues one billion revisions later, without history, unless etcd ran it last. A copy of its directory is saved beside it; the other directories are never changed.',
    'If the directories are on different machines, inspect each with --dry-run and choose the highest term, then the highest index. The command first probes the other members, at their own URLs and at the given endpoints, so that it does not split a working cluster.',
    'The probes carry your credentials, also those of the current context. A member that rejects the login or the certificate counts as running. If it is unclear whether a member is running, nothing is changed without --end-other-members.',
  ],
  examples: [
    { command: 'cluster rescue /var/lib/etcd --dry-run', about: 'shows its last log entry, and what would be lost' },
    { command: 'cluster rescue /mnt/m1/etcd /mnt/m4/etcd', about: 'recovers from the newer of two directories' },
  ],
  flags: rescueFlags,
  complete: ['files'],
  formats: resultFormats,
  async run(inv) {
    const { flags, args } = inv;
    if (args.length === 0)
      throw badArgsError('cluster rescue needs the data directories of the surviving members', 'missingArgument');
    if (args.includes(''))
      throw badArgsError(
        'cluster rescue: the path of a data directory is empty; is a variable not set?',
        'emptyArgument',
      );
    const bumpRevision = parseRevisionBump(flags);
    const walDir = flags.string('wal-dir');
    if (walDir !== '' && args.length > 1)
      throw badArgsError('--wal-dir can only be used with a single data directory', 'walDirWithMultipleDataDirs');
    await inv.printer();
    const left = await readSurvivors(inv, walDir);
    const [newest] = left.found;
    if (newest === undefined) return 1;
    checkSameCluster(left.found);
    const doubts = await refuseLiveCluster(inv, newest, left.found);
    const explain = inv.printsJson ? writeStderr : writeStdout;
    const result = { dataDir: newest.dataDir, memberId: newest.memberId.toString(16) };
    explain(formatRescueReport(left, newest, doubts, bumpRevision));
    if (walDir !== '')
      explain(
        `  The log in ${walDir} is that of ${nameOf(newest, newest.memberId)}: check that ${newest.dataDir} is the same member's directory.\n`,
      );
    confirmAbandonedMembers(inv, doubts);
    if (flags.bool('dry-run')) return inv.printResult({ dryRun: true, ...result }, '');
    if (!flags.bool('yes')) {
      requireTerminal(inv);
      if (!(await promptYesNo(`Force a new cluster with ${nameOf(newest, newest.memberId)} as its only member?`)))
        return 0;
      await checkAgain(inv, walDir, left.found, doubts);
    }
    const own = newest.members.find((m) => m.id === newest.memberId);
    const [peerUrls, clientUrls] = [own?.peerUrls ?? [], own?.clientUrls ?? []];
    const copy = await runOfflineTool(
      inv,
      (offline, tool) =>
        offline.forceSingleMemberCluster(
          { ...tool, storageLog: silentLog },
          {
            dataDir: newest.dataDir,
            walDir,
            copy: offline.defaultRescueCopyPath(newest.dataDir),
            peerUrls,
            bumpRevision,
          },
        ),
      newest.dataDir,
    );
    const address = (urls: readonly string[], port: number): string =>
      `${urls[0]?.startsWith('https:') ? 'https' : 'http'}://ADDRESS:${port}`;
    const next = {
      ...{ name: 'NAME', dataDir: 'DIR', peerUrls: [address(peerUrls, 2380)], clientUrl: address(clientUrls, 2379) },
      join: clientUrls.length === 0 ? ['HOST'] : reachableClientUrls(clientUrls, peerUrls),
      how: { user: flags.string('user').replace(/:.*/s, ''), certificate: true },
    };
    const join = formatJoinCommand(next);
    const usesTls = isSecure([...next.peerUrls, next.clientUrl]);
    explain(
      `\n${newest.dataDir} is ready; its previous state is saved in ${copy}${walDir === '' ? '' : ` and ${copy}.wal`}. Start its member with its usual ${usesTls ? 'configuration' : 'flags'}.\n` +
        `If its peer URL is no longer ${quoteIfUnprintable(argumentToBytes(peerUrls.join(',')))}, then run: tsetcd member update ${result.memberId} --peer-urls=URL\n` +
        `Once it is serving, start each of the other members with an empty data directory; never start them with their old ones:\n\n` +
        (usesTls
          ? `  tsetcd member add NAME --learner --peer-urls ${address(peerUrls, 2380)}\n\n${setupScriptHint}\n${formatJoinSettings(next)}`
          : `  ${join}\n\n${otherSettingsHint}\n`),
    );
    return inv.printResult({ ...result, copy, joinCommand: join }, '');
  },
});

interface SurvivingData {
  /** The surviving members, with the most up-to-date raft log first. */
  readonly found: readonly SurvivingMember[];
  readonly beyond: ReadonlyMap<SurvivingMember, number>;
  /** Disk space for the safety copy of the data directory that a rescue makes; undefined if that copy exists. */
  readonly space: RescueCopySpace | undefined;
}

function readSurvivors(inv: CommandInvocation, walDir: string): Promise<SurvivingData> {
  const read = async (offline: typeof offlineTools, real: OfflineToolContext): Promise<SurvivingData> => {
    const tool = { ...real, storageLog: silentLog };
    const found: SurvivingMember[] = [];
    for (const dir of inv.args) found.push(await offline.readSurvivingMember(tool, resolveDotSegments(dir), walDir));
    const beyond = new Map<SurvivingMember, number>();
    found.sort(offline.compareByNewestLog);
    for (const s of found) beyond.set(s, offline.countDivergentEntries(found[0] ?? s, s));
    const [newest] = found;
    const space =
      newest === undefined || isRescued(newest)
        ? undefined
        : await offline.measureRescueCopySpace(tool, { dataDir: newest.dataDir, walDir });
    return { found, beyond, space };
  };
  // Pass an empty `dataDir`, so that under root each new lock file gets the owner of its own directory. The tool may
  // have to create a lock file in any of the data directories.
  return runOfflineTool(inv, read, '').catch((error: unknown) => {
    if (!(error instanceof CommandError) || reasonOf(error.cause) !== 'dataDirInUse') throw error;
    throw new CommandError(
      ExitCode.Error,
      `${error.message}: its member is still running. Stop the member, and run this command again (docs/runbooks/quorum-loss.md)`,
      { reason: 'dataDirInUse' },
    );
  });
}

/**
 * Checks again after the prompt: in the meantime, members may have come back, or the service manager may have started
 * this one.
 * @throws CommandError if the situation has changed since the prompt
 */
async function checkAgain(
  inv: CommandInvocation<RescueFlags>,
  walDir: string,
  before: readonly SurvivingMember[],
  known: readonly PossiblyLiveMember[],
): Promise<void> {
  const { found } = await readSurvivors(inv, walDir);
  const changed = found.find((s) => {
    const then = before.find((b) => b.dataDir === s.dataDir);
    return then?.lastIndex !== s.lastIndex || then.lastTerm !== s.lastTerm;
  });
  if (changed !== undefined)
    throw new CommandError(
      ExitCode.Error,
      `nothing was done: ${nameOf(changed, changed.memberId)} (${changed.dataDir}) was started while this prompt was open. Stop it, and run the command again`,
      { reason: 'memberStartedMeanwhile' },
    );
  const [newest] = found;
  if (newest === undefined) return;
  const doubts = await refuseLiveCluster(inv, newest, found);
  confirmAbandonedMembers(
    inv,
    doubts.filter(({ who }) => !known.some((d) => d.who === who)),
  );
}

/**
 * Resolves a path that ends in `.` or `..`. The safety copy of a data directory is named by appending a suffix to its
 * path, and would otherwise end up inside the directory.
 */
const resolveDotSegments = (dir: string): string => (/(^|\/)\.\.?\/*$/.test(dir) ? resolve(dir) : dir);

const isRescued = ({ rescuedFrom }: SurvivingMember): boolean => rescuedFrom !== undefined;

function nameOf({ members }: SurvivingMember, id: bigint): string {
  const name = members.find((m) => m.id === id)?.name ?? '';
  return name === '' ? formatUnpaddedHexId(id) : quoteIfUnprintable(argumentToBytes(name));
}

/** @throws CommandError */
function checkSameCluster(found: readonly SurvivingMember[]): void {
  const [first] = found;
  for (const [i, s] of found.entries()) {
    if (s.clusterId !== first?.clusterId)
      throw badArgsError(
        `${s.dataDir} belongs to cluster ${formatUnpaddedHexId(s.clusterId)}, and ${first?.dataDir} to ${formatUnpaddedHexId(first?.clusterId ?? 0n)}`,
        'dataDirsOfDifferentClusters',
      );
    const twin = found.slice(0, i).find((o) => o.memberId === s.memberId);
    if (twin !== undefined)
      throw badArgsError(
        `${s.dataDir} and ${twin.dataDir} belong to the same member: pass only the newer copy`,
        'dataDirsOfSameMember',
      );
  }
  const removed = found.find((s) => s.removed.has(s.memberId));
  if (removed !== undefined)
    throw new CommandError(
      ExitCode.Error,
      `nothing was done: ${nameOf(removed, removed.memberId)} (${removed.dataDir}) was removed from its cluster, and cannot be used. The other members may have later writes, so look for their data directories first. ` +
        `If nothing else is left, start a new cluster with the removed member's data: tsetcd util snapshot restore ${quoteShellWord(`${removed.dataDir}/member/snap/db`)} --skip-hash-check --data-dir NEW --bump-revision=${defaultRevisionBump} --mark-compacted`,
      { reason: 'survivorRemoved' },
    );
  // Two raft logs are comparable only while their members belong to the same cluster, so check whether one member has
  // removed the other.
  for (const s of found)
    for (const other of found)
      if (s.removed.has(other.memberId)) {
        const [own, left] = [nameOf(s, s.memberId), nameOf(other, other.memberId)];
        throw new CommandError(
          ExitCode.Error,
          `nothing was done: for ${own} (${s.dataDir}), ${left} (${other.dataDir}) is no longer a member. ` +
            `Either ${left} was removed, or an earlier rescue forced ${own} into a new cluster. Each may have writes that the other lacks, and only one can be kept, so pass only the directory that you want to keep. ` +
            `If nothing was written on ${own} since that rescue, pass the copy that the rescue saved (${s.dataDir}.before-rescue or ${s.dataDir}/before-rescue) instead of ${s.dataDir}`,
          { reason: 'survivorsDiverged' },
        );
      }
}

/** A member that may still run, and the reason for that assumption. */
interface PossiblyLiveMember {
  readonly who: string;
  readonly why: string;
}

/**
 * Refuses the rescue if the cluster is still serving, or if any member is running, since that member may have the
 * newest raft log.
 *
 * @returns the members whose state is unknown
 * @throws CommandError if a member is running
 */
async function refuseLiveCluster(
  inv: CommandInvocation<RescueFlags>,
  newest: SurvivingMember,
  found: readonly SurvivingMember[],
): Promise<readonly PossiblyLiveMember[]> {
  const options = await inv.clientOptions();
  // Probe only endpoints that the user gave. The default endpoint is this machine's own member, which is stopped.
  const isNamed = inv.flags.given('endpoints') || inv.flags.given('discovery-srv');
  const { members, unknownEndpoints } = await checkCluster(
    { ...options, endpoints: isNamed ? options.endpoints.filter((e) => e !== unresolvableEndpoint) : [] },
    {
      timeoutMs: probeMs,
      clusterId: newest.clusterId,
      members: newest.members.map((m) => ({
        ID: m.id,
        name: m.name,
        peerURLs: [...m.peerUrls],
        clientURLs: [...m.clientUrls],
        isLearner: m.isLearner,
      })),
    },
  );
  const known = members.map((m) => ({ ...m, who: nameOf(newest, m.id) }));
  const answers = [...known, ...unknownEndpoints.map((s) => ({ ...s, who: 'a member', takesPart: undefined }))];
  const isServing = (m: Pick<MemberHealth, 'status' | 'takesPart'>): boolean =>
    m.status === undefined ? m.takesPart === true : m.status.leader !== 0n;
  // A member that only its peers can reach has no endpoint to show in the message.
  const serving = answers.find((m) => isServing(m) && m.endpoint !== undefined) ?? answers.find(isServing);
  // This command holds the locks of these data directories, so their members are stopped.
  const isHere = (id: bigint): boolean => found.some((s) => s.memberId === id);
  if (serving !== undefined) {
    const now = await fetchCurrentMembers(inv, [serving, ...answers.filter(isServing)]);
    const at =
      serving.endpoint === undefined
        ? `${serving.who} is active in the cluster, according to its peers`
        : `the cluster has a leader, according to ${serving.who} at ${serving.endpoint}`;
    const servingIds = [
      ...(now ?? []).map((m) => m.ID),
      ...answers.filter(isServing).flatMap((m) => m.status?.header?.memberId ?? []),
    ];
    const hasLeft = (s: SurvivingMember): boolean => isRescued(s) || servingIds.some((id) => s.removed.has(id));
    // Decide whether the survivor's commit index can be compared with the running leader's. It cannot if the survivor
    // was restarted with `--force-new-cluster`: it then removed the serving members and committed entries of its own. A
    // survivor that this command rescued earlier can still be compared.
    const isComparable = isRescued(newest) || !hasLeft(newest);
    if (wasBootstrappedAgain(newest, now) || (isComparable && (await isLeaderBehind(inv, newest, answers))))
      throw new CommandError(
        ExitCode.Error,
        `${at}, but the cluster was bootstrapped again without the data in ${newest.dataDir}, which may be the only copy. ` +
          'To continue with the data in that directory, stop the running members and run this command again; all writes since the new bootstrap are then lost. ' +
          // The message advises replacing the member because an etcd member that starts empty alongside restored
          // members never gets their data unless it is re-added.
          `To continue with the running cluster's data, keep ${newest.dataDir}, and replace ${nameOf(newest, newest.memberId)}: tsetcd cluster replace`,
        { reason: 'clusterBootstrappedAgain' },
      );
    const isOut = now !== undefined && !now.some((m) => isHere(m.ID));
    const alone = found.find(hasLeft);
    if (alone !== undefined)
      throw new CommandError(
        ExitCode.Error,
        `${at}: there is nothing to rescue. ${rejoinInstructions(inv, alone, isOut)}`,
        { reason: 'survivorLeftCluster' },
      );
    throw new CommandError(
      ExitCode.Error,
      `${at}: there is nothing to rescue. ${
        isOut
          ? `The cluster is running without ${found.map((s) => nameOf(newest, s.memberId)).join(', ')}: never start a removed member with its old data. Rejoin with an empty data directory (tsetcd server --join), and keep ${found.map((s) => s.dataDir).join(', ')}. ` +
            'If the others have lost their data and bootstrapped the cluster again, stop them instead, and run this command again'
          : 'Start this member again with its data, or replace it: tsetcd cluster replace'
      }`,
      { reason: isOut ? 'clusterRunsWithoutSurvivor' : 'clusterHasLeader' },
    );
  }
  const running = answers.find((m) => m.status !== undefined);
  if (running !== undefined)
    throw new CommandError(
      ExitCode.Error,
      `${running.who} at ${running.endpoint} still runs, and its log may be the newest: stop it, and include its data directory`,
      { reason: 'memberStillRunning' },
    );
  const others = known.filter((m) => m.mayLive && !isHere(m.id));
  const doubts = [
    ...others,
    ...unknownEndpoints.map((s) => ({ who: `an unidentified member at ${s.endpoint}`, why: s.why })),
  ];
  // The other members may be running at new addresses that the survivor does not know. To detect them, listen on the
  // survivor's peer URLs, to which they would keep connecting.
  if (newest.members.some((m) => !isHere(m.id))) {
    const url = await listenForPeerConnection(newest.members.filter((m) => isHere(m.id)).flatMap((m) => m.peerUrls));
    if (url !== undefined)
      doubts.push({
        who: 'another member',
        why: `the peer URL ${url} still receives connections, so that member is probably running`,
      });
  }
  return doubts.map(({ who, why }) => ({
    who,
    why: quoteIfUnprintable(argumentToBytes(why)),
  }));
}

/**
 * Explains how a member that was forced into a new cluster can rejoin its former cluster, which is still serving.
 * @param isOut  whether that cluster no longer lists the member
 */
function rejoinInstructions({ flags }: CommandInvocation<RescueFlags>, alone: SurvivingMember, isOut: boolean): string {
  const { dataDir, rescuedFrom: copy } = alone;
  const name = nameOf(alone, alone.memberId);
  const danger = `Do not start ${name} with ${dataDir}: it was forced into a new cluster, and could stop the running members.`;
  const back = isOut
    ? `let ${name} join with an empty data directory: tsetcd server --join`
    : `replace ${name}: tsetcd cluster replace`;
  if (copy === undefined || isOut)
    return (
      `${danger} This member and the running cluster may each have writes that the other lacks. ` +
      `To continue with the running cluster's data, keep ${dataDir}, and ${back}. To continue with this data (${dataDir}), stop the running members first`
    );
  return `${danger} Start it with the copy from before the rescue, ${copy}${flags.string('wal-dir') === '' ? '' : ` and ${copy}.wal`}: then no write is lost. Also change the path in the member's service configuration`;
}

/**
 * The current members of the cluster; undefined if no endpoint reports them, as behind a gRPC proxy, which lists
 * itself.
 */
async function fetchCurrentMembers(
  inv: CommandInvocation,
  serving: readonly Pick<MemberHealth, 'endpoint'>[],
): Promise<readonly Member[] | undefined> {
  const endpoints = [...new Set(serving.flatMap(({ endpoint }) => endpoint ?? []))];
  if (endpoints.length === 0) return undefined;
  try {
    const options = secondConnectionOptions(await inv.clientOptions(), endpoints);
    const { members } = await fetchMemberList(options, probeMs);
    return isGrpcProxyMemberList(members) ? undefined : members;
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  }
}

/**
 * Whether the running cluster was bootstrapped again without the data of the surviving member `newest`. Such a cluster
 * lists the survivor as never started. If the survivor had replaced one of the initial members, the cluster lists that
 * initial member as never started instead.
 */
function wasBootstrappedAgain(newest: SurvivingMember, now: readonly Member[] | undefined): boolean {
  const own = newest.members.find((m) => m.id === newest.memberId);
  const there = now?.find((m) => m.ID === newest.memberId);
  if (there === undefined) return now?.some((m) => m.clientURLs.length === 0 && newest.removed.has(m.ID)) === true;
  return there.clientURLs.length === 0 && own !== undefined && own.clientUrls.length > 0;
}

/**
 * Whether the leader's commit index is below the survivor's, so that the leader cannot have the survivor's data. A new
 * leader needs a moment to learn the commit index, so it is queried twice.
 */
async function isLeaderBehind(
  inv: CommandInvocation,
  newest: SurvivingMember,
  answers: readonly Pick<MemberHealth, 'endpoint' | 'status'>[],
): Promise<boolean> {
  const leader = answers.find(({ status }) => status !== undefined && status.leader === status.header?.memberId);
  if (leader?.endpoint === undefined || (leader.status?.raftIndex ?? 0) >= newest.commit) return false;
  await sleep(processClock, newLeaderMs);
  const again = await queryEndpoint(inv, leader.endpoint, (client) =>
    client.call(Maintenance.status, {}, { timeoutMs: probeMs }),
  );
  return again !== undefined && again.leader === again.header?.memberId && again.raftIndex < newest.commit;
}

/** Queries one member; undefined if it does not respond. */
async function queryEndpoint<T>(
  inv: CommandInvocation,
  endpoint: string,
  call: (client: Client) => Promise<T>,
): Promise<T | undefined> {
  const client = new Client(secondConnectionOptions(await inv.clientOptions(), [endpoint]));
  try {
    return await call(client);
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  } finally {
    client.close();
  }
}

/** @throws CommandError unless the user has confirmed that these members may be abandoned */
function confirmAbandonedMembers(inv: CommandInvocation<RescueFlags>, doubts: readonly PossiblyLiveMember[]): void {
  if (doubts.length === 0 || inv.flags.bool('end-other-members')) return;
  throw new CommandError(
    ExitCode.Error,
    `nothing was done: other members may still be running, and the cluster may still be serving.\n${doubts.map(({ who, why }) => `  ${who}: ${why}\n`).join('')}` +
      'Pass their addresses, as reachable from this machine, with --endpoints, and give the credentials and certificates that they require (--user, --cacert, --cert, --key). ' +
      'Pass --end-other-members only if you are sure that they are lost: a member that is still running then stops permanently, and writes that only it has are lost.',
    { reason: 'membersMayBeRunning' },
  );
}

const entriesText = (n: number): string => (n === 1 ? '1 entry' : `${n} entries`);

function formatRescueReport(
  { found, beyond, space }: SurvivingData,
  newest: SurvivingMember,
  doubts: readonly PossiblyLiveMember[],
  bumpRevision: number,
): string {
  const name = (id: bigint): string => nameOf(newest, id);
  const isHere = (m: { readonly id: bigint }): boolean => found.some((s) => s.memberId === m.id);
  const namesOf = (members: SurvivingMember['members']): string =>
    members
      .map((m) => name(m.id))
      .sort()
      .join(', ');
  const down = newest.members.filter((m) => !isHere(m));
  const downNames = namesOf(down);
  const silent = namesOf(down.filter((m) => !doubts.some(({ who }) => who === name(m.id))));
  const voters = newest.members.filter((m) => !m.isLearner);
  // Find the voters that could restart and form a quorum again. This excludes a member that was already rescued, since
  // it now has its own cluster, and a member that lacks acknowledged writes, since it refuses to start.
  const here = voters.filter((m) => found.some((s) => s.memberId === m.id && !isRescued(s) && s.lost === undefined));
  const lines = [`Cluster ${formatUnpaddedHexId(newest.clusterId)}, ${newest.members.length} members:`];
  for (const s of found) {
    lines.push(
      `  ${name(s.memberId)}: log up to index ${s.lastIndex} of term ${s.lastTerm}${s === newest && found.length > 1 ? ', the newest' : ''} (${s.dataDir}${isRescued(s) ? ', already rescued, with no writes since' : ''})`,
    );
    if (s.lost !== undefined) lines.push(`    It lacks writes that were acknowledged: ${s.lost}`);
  }
  if (silent !== '') lines.push(`  ${silent}: no data directory given, and no answer`);
  for (const { who, why } of doubts) lines.push(`  ${who}: may be running; ${why}`);
  if (hasMajority(here.length, voters.length) && voters.length > 1)
    lines.push(
      '',
      `${namesOf(here)} are a majority: if you start them with their data at their old addresses, the cluster recovers and nothing is lost.`,
    );
  lines.push('', `Forcing a new cluster from ${name(newest.memberId)}:`);
  const open = newest.lastIndex - newest.commit;
  lines.push(
    open > 0
      ? `  Its whole log is kept, including the tail (${entriesText(open)}) that was not yet known to be committed.`
      : '  Its whole log is kept.',
  );
  for (const s of found) {
    const more = beyond.get(s) ?? 0;
    if (s !== newest && more > 0)
      lines.push(
        `  ${name(s.memberId)} has ${entriesText(more)} of an older term that are lost: they were never committed or acknowledged.`,
      );
  }
  if (downNames !== '')
    lines.push(
      `  Writes that only ${downNames} had are lost; their number is unknown.`,
      '  They may only be unreachable from this machine. If so, there will be two clusters, each with its own writes.',
    );
  const dropped = namesOf(newest.members.filter((m) => m.id !== newest.memberId));
  if (dropped !== '')
    lines.push(
      `  Removed from the cluster: ${dropped}. They can join again, with empty data directories.`,
      '  The cluster then has one member, and no fault tolerance until others have joined.',
    );
  if (space !== undefined)
    lines.push(
      `  Its directory is copied first, which takes up to ${humanBytes(space.bytes)}; ${humanBytes(space.freeBytes)} are free on that disk.`,
    );
  lines.push(
    '',
    'Before you decide (docs/runbooks/quorum-loss.md):',
    `  ${name(newest.memberId)} has the data of ${describeRevision(newest)}.`,
    '  A backup may be newer. If `tsetcd backup list --from LOCATION` shows a higher revision, restore that instead.',
    '  A standby may be newer too: `tsetcd make-mirror --promote --dry-run STANDBY` shows the last revision that it has received.',
  );
  const bump = Math.max(newest.bumpedBy, newest.isEtcd ? 0 : bumpRevision);
  if (bump > 0)
    lines.push(
      `  The rescue ${newest.bumpedBy === bump ? 'has added' : 'adds'} ${bump} to that revision, and compacts the history, so watchers must read their keys again.`,
    );
  else if (dropped !== '' || newest.lost !== undefined)
    lines.push(
      '  The revisions of lost writes are used again, so fencing tokens can repeat, and watchers can miss changes.',
      newest.isEtcd
        ? "  The revision cannot be raised in etcd's data directory. The runbook shows how to keep revisions increasing."
        : '  To prevent that, leave out --bump-revision=0.',
    );
  return `${lines.join('\n')}\n`;
}

function describeRevision({ revision }: SurvivingMember): string {
  if (revision === undefined) return 'an unknown revision, since a part of its store is corrupt';
  const { min, max } = revision;
  return min === max
    ? `revision ${min}`
    : `revision ${max} at most: its store has revision ${min}, and the later writes are only in its log`;
}
