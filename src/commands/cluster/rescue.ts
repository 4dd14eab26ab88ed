import { resolve } from 'node:path';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { reasonOf } from '../../base/error-with-reason.ts';
import { silentLog } from '../../base/log.ts';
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
import { checkSameCluster, checkUnchanged, isRescued, nameOf } from '../../ops/rescue/survivors.ts';
import { isSurvivor, type PossiblyLiveMember, refuseLiveCluster } from '../../ops/rescue/decide.ts';
import { collectRescueFacts } from '../../ops/rescue/collect-facts.ts';
import type * as offlineTools from '../util/offline.ts';
import type { RescueCopySpace, SurvivingMember } from '../util/offline.ts';
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import type { OfflineToolContext } from '../../server/offline/tool-context.ts';
import { runOfflineTool } from '../util/run-tool.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { processClock } from '../../host/process-clock.ts';
import { hasMajority } from '../../base/majority.ts';

const setupScriptHint =
  'With the files of `cluster init`, `admin/setup.sh --add-members` replaces member add and member update: see docs/runbooks/quorum-loss.md.';

const rescueFlags = [
  {
    name: 'bump-revision',
    isQuantity: true,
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
    const survivors = await readSurvivors(inv, walDir);
    const [newest] = survivors.found;
    if (newest === undefined) return 1;
    checkSameCluster(survivors.found);
    const doubts = await checkOtherMembers(inv, newest, survivors.found);
    const explain = inv.printsJson ? writeStderr : writeStdout;
    const result = { dataDir: newest.dataDir, memberId: newest.memberId.toString(16) };
    explain(formatRescueReport(survivors, newest, doubts, bumpRevision));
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
      await checkAgain(inv, walDir, survivors.found, doubts);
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
  checkUnchanged(before, found);
  const [newest] = found;
  if (newest === undefined) return;
  const doubts = await checkOtherMembers(inv, newest, found);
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

/**
 * @returns the members whose state is unknown
 * @throws OperationError if a member is running
 */
async function checkOtherMembers(
  inv: CommandInvocation<RescueFlags>,
  newest: SurvivingMember,
  found: readonly SurvivingMember[],
): Promise<readonly PossiblyLiveMember[]> {
  const options = await inv.clientOptions();
  // Probe only endpoints that the user gave. The default endpoint is this machine's own member, which is stopped.
  const isNamed = inv.flags.given('endpoints') || inv.flags.given('discovery-srv');
  const facts = await collectRescueFacts(newest, found, {
    client: { ...options, endpoints: isNamed ? options.endpoints.filter((e) => e !== unresolvableEndpoint) : [] },
    clientAt: (endpoints) => secondConnectionOptions(options, endpoints),
    clock: processClock,
  });
  refuseLiveCluster(facts, inv.flags.string('wal-dir') !== '');
  return facts.doubts.map(({ who, why }) => ({ who, why: quoteIfUnprintable(argumentToBytes(why)) }));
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
  const namesOf = (members: SurvivingMember['members']): string =>
    members
      .map((m) => name(m.id))
      .sort()
      .join(', ');
  const down = newest.members.filter((m) => !isSurvivor(found, m.id));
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
