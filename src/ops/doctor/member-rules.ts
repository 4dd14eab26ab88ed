/** Findings about the cluster as a whole: quorum, versions, data, space, users. */
import { humanBytes } from '../../base/text/human-bytes.ts';
import { compareVersions, majorMinorVersion, etcdServerVersion } from '../../base/version.ts';
import { type DowngradeInfo, type Member, AlarmType } from '../../api/gen/etcdserverpb.ts';
import {
  diagnoseClusterHealth,
  reportsMissingFiles,
  leadsOwnCluster,
  type MemberOverview,
  quotaWarningRatio,
} from '../../client/health/cluster-health.ts';
import type { RespondingMember, RuleContext, DoctorFinding } from './rule-context.ts';
import { brokenPeerLinkCauses } from './peer-url-rules.ts';
import { isLoopback } from '../../client/health/hosts.ts';
import {
  observedMemberId,
  reportsHavingLeader,
  memberIdFromMetrics,
  metricsIfSameMember,
} from '../../client/health/observation.ts';
import { tsetcdVersionFromMetrics } from '../../client/health/metrics-text.ts';
import type { EndpointProbe } from '../../client/health/endpoint-probe.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { faultTolerance } from '../../client/health/fault-tolerance.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { hasMajority } from '../../base/majority.ts';
import { compactionWarning } from '../../client/health/space-advice.ts';

/** Older releases no longer get bug fixes. */
const oldestSupportedVersion = '3.5.0';
/** Releases in which a crash may leave members with inconsistent data. */
const corruptingReleases = { from: '3.5.0', before: '3.5.3' };

/** The remedy when there is certainly no leader. */
const noLeaderRemedy = `start the members that are down; if all are running, check their logs to see why they cannot reach each other: the network, ${brokenPeerLinkCauses}. Never remove one now. If half of the voters or more are permanently lost, use cluster rescue (docs/runbooks/quorum-loss.md)`;
/**
 * The remedy when no probed member has a leader, but the other members may have one. It advises against removing a
 * member or forcing a new cluster, which would lose the writes of those other members.
 */
const leaderElsewhereRemedy =
  'check the other members too, by passing their own addresses to --endpoints, and start those that are down. Never remove one now, and do not force a new cluster: the others may be serving. If they are permanently lost, see docs/runbooks/quorum-loss.md';

/** Follows the commands that free space. They name a revision, so they do not free keys that are deleted later. */
const fullDatabaseRemedy = `${compactionWarning}. If current keys fill the database, delete some with del PREFIX --prefix and run doctor again for new commands, or raise --quota-backend-bytes of all members`;

export function* findMemberProblems(c: RuleContext): Generator<DoctorFinding, void> {
  yield* checkClusterHealth(c);
  yield* checkStall(c);
  yield* checkAlarms(c);
  yield* checkLeaderByMetrics(c);
  yield* checkMembership(c);
  yield* checkVersions(c);
  yield* checkReleases(c);
  yield* checkQuotas(c);
  yield* checkDataHashes(c);
  yield* checkCorruptRows(c);
  yield* checkUsers(c);
}

/** Orders members by their data, the newest first. Changes to leases and users create no revision. */
const compareByNewestData = ({ status: a }: RespondingMember, { status: b }: RespondingMember): number =>
  (b.header?.revision ?? 0) - (a.header?.revision ?? 0) || b.raftAppliedIndex - a.raftAppliedIndex;

const findNewestData = (c: RuleContext): RespondingMember | undefined => c.responding.toSorted(compareByNewestData)[0];

/** Members stop applying writes at different times after they have lost their files, so their copies can differ. */
function describeMissingFiles(c: RuleContext, id: bigint): [what: string, remedy: string] {
  const [own, newest] = [c.responding.find((m) => m.id === id), findNewestData(c)];
  const what = `the data files of ${c.nameOf(id)} were removed or replaced while it was running: it accepts no writes`;
  const rest = 'If the files were moved, move them back. See docs/runbooks/damaged-data.md';
  if (own === undefined || newest === undefined || compareByNewestData(newest, own) === 0)
    return [
      `${what}, and its process may hold the last copy of the data`,
      `${c.commandAt('snapshot save FILE', own?.id)}  # save a snapshot from it before any restart. ${rest}`,
    ];
  return [
    `${what}, and its data is outdated, at revision ${own.status.header?.revision}`,
    `${c.commandAt('snapshot save FILE', newest.id)}  # ${newest.name} has the newest data, at revision ${newest.status.header?.revision}. ${rest}`,
  ];
}

/** Yields the health findings that `doctor` shares with the web console, adding command-line remedies. */
function* checkClusterHealth(c: RuleContext): Generator<DoctorFinding, void> {
  const lines = c.lines();
  const voters = lines.filter((m) => !m.learner);
  const here = voters.filter((m) => m.takesPart !== false).length;
  const leader = c.health.leader === 0n ? '' : c.health.leader.toString(16);
  const saveFirstRemedy =
    voters.some((m) => reportsMissingFiles(m.status)) &&
    `restart or replace no member until you have saved the newest data: ${c.commandAt('snapshot save FILE', findNewestData(c)?.id)}`;
  for (const { kind, severe, member, detail = '' } of c.responding.length === 0
    ? []
    : diagnoseClusterHealth(lines, leader)) {
    const id = BigInt(`0x${member ?? '0'}`);
    const name = c.nameOf(id);
    const found = (what: string, remedy: string): DoctorFinding => ({
      id: kind,
      severity: severe ? 'critical' : 'warning',
      member,
      what,
      remedy,
    });
    switch (kind) {
      case 'no-leader':
        yield mayLeadElsewhere(c)
          ? found(
              `no leader is known at ${c.responding.map(({ probe }) => quoteIfUnprintable(argumentToBytes(probe.endpoint))).join(', ')}. Either the cluster has no leader and accepts no writes, or the other members have a leader that this endpoint cannot reach`,
              leaderElsewhereRemedy,
            )
          : found(
              `the cluster has no leader: ${voters.filter((m) => m.status !== undefined || m.takesPart !== false).length} of ${voters.length} voters are up, and nothing can be written`,
              saveFirstRemedy || noLeaderRemedy,
            );
        break;
      case 'quorum-at-risk':
        yield found(
          `${here} of ${voters.length} voters are up: ${hasMajority(here, voters.length) ? 'if one more fails, writes stop' : 'no quorum, so writes fail'}`,
          saveFirstRemedy ||
            (voters.every((m) => m.takesPart !== false || m.presence === 'unstarted') && unstartedVoterRemedy(c)) ||
            'start the members that are down, or replace them: cluster replace',
        );
        break;
      case 'cut-off':
        yield found(
          `${name} is cut off from the others: it accepts no writes, and its data may be stale`,
          'check that the members can reach each other at their peer URLs and that their peer certificates are valid; its log shows the reason',
        );
        break;
      case 'disk-stalled':
        yield found(
          `the disk of ${name} is stalled: the member accepts no writes, and does not count towards the quorum`,
          'check its disk or volume, and do not stop another member meanwhile. It recovers when the disk does; if the disk is lost: cluster replace',
        );
        break;
      case 'files-missing':
        yield found(...describeMissingFiles(c, id));
        break;
      case 'two-clusters':
        yield found(
          `${name} leads a cluster of its own, since it was rescued or forced into a new cluster while the others were down: each side accepts writes that the other never gets`,
          `take a snapshot of both. To continue without ${name}: stop it, then cluster replace. To continue with it: stop the others, and let them join it with empty data directories (server --join)`,
        );
        break;
      case 'apart':
        yield found(...describeDisconnectedMembers(c, id, BigInt(`0x${detail}`)));
        break;
      case 'invalid-url':
        yield found(
          `${name} has an invalid URL: ${detail}`,
          `${c.command(`member update ${member} --peer-urls=URL`)}  # for a peer URL; correct a client URL in its --advertise-client-urls`,
        );
        break;
      case 'unstarted':
        yield found(
          `${name} was added, and never started`,
          leader === ''
            ? 'start it, with server --join or --initial-cluster-state=existing: it cannot be removed while the cluster has no leader'
            : `${c.command(`member remove ${member}`)}  # skip this if the member is starting now. To keep the member, start it with --initial-cluster-state=existing. If it did run before and has data, the other members have lost theirs: use cluster rescue`,
        );
        break;
      case 'learner':
        yield found(`${name} is still a learner, which has no vote`, learnerRemedy(c, lines, member));
        break;
      case 'versions':
        // During a downgrade, the downgrade finding gives the remedy, since the newest version may no longer start.
        if (findActiveDowngrade(c) === undefined)
          yield found(
            `the members run different versions: ${detail}`,
            'finish the upgrade: restart each member with the newest of these versions',
          );
        break;
      case 'quota-near':
        yield found(`the database of ${name} uses ${detail} of its quota`, quotaRemedy(c, id));
        break;
      case 'fragmented':
        yield found(
          `${detail} of the database file of ${name} is unused`,
          c.isLearner(id)
            ? 'promote it first (member promote), because a learner cannot be defragmented'
            : c.commandAt('defrag', id),
        );
        break;
      case 'lagging':
        yield found(`${name} is ${detail} entries behind`, 'check its disk and network: `top` shows their latencies');
        break;
      case 'unreachable':
        // A down member is usually reported through its failed endpoint. Report it here if no probe of its endpoints
        // failed, as when several members advertise the same address (such as etcd's default) and another one responded
        // there.
        if (
          c.memberHealth(id)?.takesPart === false &&
          !c.facts.probes.some((v) => v.failure !== undefined && c.membersAdvertising(v).some((m) => m.ID === id))
        )
          yield found(
            `${name} is down: ${quoteIfUnprintable(argumentToBytes(detail))}`,
            'start it, or replace it: cluster replace',
          );
        break;
      // These two problems are reported by the alarm check instead.
      case 'no-space':
      case 'corrupt':
    }
  }
}

/** After a mistaken `member add`, one removal cures several findings, which must not contradict each other. */
function unstartedVoterRemedy(c: RuleContext): string | undefined {
  const voters = c.health.members.filter((m) => !m.learner);
  const added = voters.find((m) => m.presence === 'unstarted');
  // With an odd number, the voter is more likely an initial member whose start is still to come.
  if (added === undefined || voters.length % 2 === 1 || c.health.leader === 0n) return undefined;
  return `${c.command(`member remove ${added.id.toString(16)}`)}  # if ${c.nameOf(added.id)} was added by mistake; otherwise start it`;
}

function quotaRemedy(c: RuleContext, id: bigint): string {
  // Once the alarm is raised, freeing space on one member does not bring writes back.
  const alarm = [...checkAlarms(c)].find((finding) => finding.id === 'no-space');
  if (alarm !== undefined) return alarm.remedy;
  return c.isLearner(id)
    ? 'promote it (member promote), then defragment it; a learner cannot be defragmented'
    : `${c.freeSpaceCommand(id)}  # ${fullDatabaseRemedy}`;
}

const lostVotersRemedy =
  'If the voters are permanently lost, cluster rescue also works on a learner: docs/runbooks/quorum-loss.md';

/** The next step towards promoting a learner. */
function learnerRemedy(c: RuleContext, lines: readonly MemberOverview[], member: string | undefined): string {
  const voters = lines.filter((m) => !m.learner).length;
  if (voters === 0)
    return `run doctor again with the endpoint of a voter (--endpoints=URL): a learner neither lists the members nor promotes one. ${lostVotersRemedy}`;
  if (c.health.leader === 0n)
    return `first make sure that there is a leader: only then can it be promoted (member promote). ${lostVotersRemedy}`;
  if (!hasCaughtUp(lines, member)) return 'wait until it has caught up: only then can it be promoted (member promote)';
  if (c.memberHealth(BigInt(`0x${member ?? '0'}`))?.apartFrom !== undefined)
    return 'first fix its connections to the other members (see the other warning): after its promotion (member promote), the quorum would depend on the members that it can reach';
  if (voters === 1)
    return 'let a third member join first (server --join): a cluster of two voters tolerates no failure';
  return c.command(`member promote ${member}`);
}

function* checkStall(c: RuleContext): Generator<DoctorFinding, void> {
  if (c.facts.isStalled === true)
    yield {
      id: 'stalled',
      severity: 'critical',
      what: 'the members have a leader, but the cluster does not respond: requests that need a quorum time out',
      remedy: "check the leader's disk and CPU, and the network between the members: their logs show what was slow",
    };
}

function* checkAlarms(c: RuleContext): Generator<DoctorFinding, void> {
  const wasRemoved = (id: bigint): boolean => id !== 0n && c.facts.members?.some((m) => m.ID === id) === false;
  // Check for corruption first. `alarm disarm` clears every alarm, so members with inconsistent data would accept
  // writes again.
  const isCorrupt = c.facts.alarms.some(({ memberID, alarm }) => alarm !== AlarmType.NOSPACE && !wasRemoved(memberID));
  for (const { memberID, alarm } of c.facts.alarms) {
    if (alarm !== AlarmType.NOSPACE && !wasRemoved(memberID)) yield corruptAlarmFinding(c, memberID);
    else {
      const found = alarm === AlarmType.NOSPACE ? noSpaceFinding(c, memberID) : staleCorruptAlarmFinding(c, memberID);
      yield isCorrupt
        ? {
            ...found,
            remedy: 'first fix the inconsistent data (see below), because alarm disarm clears all alarms at once',
          }
        : found;
    }
  }
}

/**
 * Whether the voters that are not known to be down could form a quorum and have a leader. Also true if no endpoint
 * listed the members, since a proxy may have routed the probes to a partitioned member.
 */
function mayLeadElsewhere({ facts, health }: RuleContext): boolean {
  const voters = health.members.filter((m) => !m.learner);
  return facts.members === undefined || hasMajority(voters.filter((m) => m.takesPart !== false).length, voters.length);
}

/** The cluster refuses to promote a learner that has less than 90% of the log. A few entries are always in flight. */
function hasCaughtUp(lines: readonly MemberOverview[], id: string | undefined): boolean {
  const ahead = Math.max(...lines.map((m) => m.status?.raftIndex ?? 0));
  return (lines.find((m) => m.id === id)?.status?.raftIndex ?? 0) >= 0.9 * ahead - 100;
}

/**
 * Without a quorum, logins fail, so members refuse to report their status. Their metrics still show whether they have a
 * leader.
 */
function* checkLeaderByMetrics({ facts, responding }: RuleContext): Generator<DoctorFinding, void> {
  const reported = facts.probes.flatMap(({ endpoint, metrics }) => {
    const leader = metrics?.sum('etcd_server_has_leader');
    // A learner keeps reporting its last leader forever, so it counts only if it has lost all its peers.
    const isLearner = (metrics?.sum('etcd_server_is_learner') ?? 0) > 0;
    if (isLearner) return metrics?.sum('etcd_network_active_peers') === 0 ? [{ endpoint, leader: 0 }] : [];
    return leader === undefined ? [] : [{ endpoint, leader }];
  });
  if (responding.length > 0 || reported.length === 0 || reported.some(({ leader }) => leader > 0)) return;
  yield {
    id: 'no-leader',
    severity: 'critical',
    endpoint: reported[0]?.endpoint,
    what: `${reported.map(({ endpoint }) => quoteIfUnprintable(argumentToBytes(endpoint))).join(', ')}: the metrics show no leader there, so nobody can log in. Either the cluster has no leader and accepts no writes, or the other members have a leader that this endpoint cannot reach`,
    remedy: leaderElsewhereRemedy,
  };
}

/** Text and remedy for two members that have no connection with each other. */
function describeDisconnectedMembers(c: RuleContext, a: bigint, b: bigint): [what: string, remedy: string] {
  const urlOf = (id: bigint): string =>
    quoteIfUnprintable(argumentToBytes(c.facts.members?.find((m) => m.ID === id)?.peerURLs[0] ?? ''));
  // Find the members that the cluster now depends on: if one of them failed, no remaining voter would be connected to a
  // quorum.
  const { members } = c.health;
  const needed = members.filter(
    ({ id, takesPart }) =>
      takesPart === true &&
      id !== a &&
      id !== b &&
      faultTolerance(members.map((m) => (m.id === id ? { ...m, takesPart: false } : m))) < 0,
  );
  const names = needed.map((m) => c.nameOf(m.id)).join(' or ');
  const hasWrongScheme = [a, b].some((id) => c.facts.wrongSchemeUrls?.includes(urlOf(id)));
  return [
    `${c.nameOf(a)} (${urlOf(a)}) and ${c.nameOf(b)} (${urlOf(b)}) have no connection with each other${names === '' ? '' : `: without ${names}, nothing can be written`}`,
    hasWrongScheme
      ? 'correct the scheme of their peer URLs with member update (see the other warnings): docs/runbooks/enable-tls.md'
      : `let each reach the peer URL of the other: check firewalls, routes and DNS. To test, run curl -k ${urlOf(b)}/version on the machine of ${c.nameOf(a)}, and curl -k ${urlOf(a)}/version on the machine of ${c.nameOf(b)}`,
  ];
}

/**
 * Checks the members' quotas. The member with the smallest quota blocks writes for the whole cluster once it is full.
 */
function* checkQuotas(c: RuleContext): Generator<DoctorFinding, void> {
  const known = c
    .lines()
    .flatMap(({ id, status }) => (status === undefined || status.quota <= 0 ? [] : [{ id, quota: status.quota }]));
  const largest = Math.max(...known.map((m) => m.quota));
  for (const { id, quota } of known.filter((m) => m.quota < largest))
    yield {
      id: 'quotas-differ',
      severity: 'warning',
      member: id,
      what: `${c.nameOf(BigInt(`0x${id}`))} has a smaller quota (${humanBytes(quota)}) than other members (${humanBytes(largest)}): all writes stop when it is reached`,
      remedy: `restart it with --quota-backend-bytes=${largest}`,
    };
}

function noSpaceFinding(c: RuleContext, id: bigint): DoctorFinding {
  // A member with an alarm counts as full somewhat below its quota. etcd raises the alarm as soon as a write would
  // exceed the quota, so the database may never reach that size.
  const hasAlarm = (m: MemberOverview): boolean =>
    c.facts.alarms.some((a) => a.alarm === AlarmType.NOSPACE && a.memberID.toString(16) === m.id);
  const isFull = (m: MemberOverview): boolean =>
    m.status !== undefined &&
    m.status.quota > 0 &&
    m.status.dbSize >= m.status.quota * (hasAlarm(m) ? quotaWarningRatio : 1);
  const learners = c.lines().filter((m) => m.learner && isFull(m));
  const first = learners.map((m) => `${c.command(`member remove ${m.id}`)}; `).join('');
  const names = learners.map((m) => c.nameOf(BigInt(`0x${m.id}`))).join(', ');
  const why =
    learners.length === 0
      ? ''
      : `this removes ${names}, because a learner cannot be defragmented and would raise the alarm again. Afterwards, add it back with an empty data directory  # `;
  return {
    id: 'no-space',
    severity: 'critical',
    member: id.toString(16),
    what: `${c.nameOf(id)} has no space left: the cluster rejects writes`,
    remedy: `${first}${c.freeSpaceCommand()} && ${c.command('alarm disarm')}  # ${why}${fullDatabaseRemedy}`,
  };
}

const corruptRowText =
  'a record is corrupt on the disk of the member: its key, or an earlier version of it, cannot be read. All other keys are still served';
const corruptKeyRemedy = "check the disk. The member's log names the key: write it again, or delete it";
const salvageRemedy = 'docs/runbooks/damaged-data.md shows how to copy the intact data to another disk';
const corruptRowRemedy = `${corruptKeyRemedy}, and then compact; ${salvageRemedy}`;

/** Reports a corrupt record on disk even if no CORRUPT alarm is raised, since disarming the alarm repairs nothing. */
function* checkCorruptRows({ facts, responding }: RuleContext): Generator<DoctorFinding, void> {
  if (facts.isCorrupt === true) {
    if (!facts.alarms.some(({ alarm }) => alarm !== AlarmType.NOSPACE))
      yield { id: 'damaged-row', severity: 'warning', what: corruptRowText, remedy: corruptRowRemedy };
    return;
  }
  for (const { id, name, probe } of responding) {
    const count = metricsIfSameMember(probe)?.sum('tsetcd_store_unrepaired_records') ?? 0;
    if (count === 0 && facts.corruptMembers?.includes(id) !== true) continue;
    yield {
      id: 'damaged-row',
      severity: 'warning',
      member: id.toString(16),
      what: `${name} has ${pluralizeCount(Math.max(count, 1), 'corrupt record')} on its disk, still unrepaired`,
      remedy:
        "check the disk. The member's log names the records. On a single member, write or delete their keys, and then compact; see docs/runbooks/damaged-data.md",
    };
  }
}

/**
 * The finding for a CORRUPT alarm. If members disagree and it is unknown whose data is wrong, the alarm has member id
 * 0.
 */
function corruptAlarmFinding(c: RuleContext, id: bigint): DoctorFinding {
  const about = { id: 'corrupt', severity: 'critical', member: id.toString(16) } as const;
  const disarm = c.command('alarm disarm');
  if (c.facts.isCorrupt === true)
    return {
      ...about,
      what: corruptRowText,
      remedy: `${corruptKeyRemedy}; compact the history; ${salvageRemedy}; then ${disarm}`,
    };
  if (c.facts.members?.length === 1 && c.facts.hashes.length === 0)
    return {
      ...about,
      what: 'the CORRUPT alarm is active: a record is corrupt on the disk, or the data differed between this member and former members',
      remedy: `see the log of the member. If it names a corrupt record, follow docs/runbooks/damaged-data.md. If not, take a snapshot, verify the data, and then run: ${disarm}`,
    };
  if (c.facts.members?.length === 1)
    return {
      ...about,
      what: 'the CORRUPT alarm is still active, so the cluster may refuse writes, although no corrupt record remains. The alarm was raised either by a hash mismatch with members that have since been removed, or by a corrupt record that has since been dropped',
      remedy: `${disarm}  # when you have taken a snapshot and verified the data yourself, since no other member is left to compare the data with`,
    };
  const compare = c.commandAt('endpoint hashkv');
  if (id === 0n)
    return {
      ...about,
      what: 'the members do not hold the same data, and it is unknown which one is wrong',
      remedy: `${compare}  # shows which members differ. Take a snapshot of each before anything else, then replace the one that is wrong`,
    };
  return {
    ...about,
    what: `${c.nameOf(id)} has different data from the other members`,
    remedy: `${compare}  # shows the difference. Take a snapshot of the member, then member remove ${id.toString(16)} and let it join with an empty data directory; then alarm disarm`,
  };
}

/**
 * The finding for a CORRUPT alarm whose member no longer exists: it was removed, or belonged to the cluster from which
 * a backup was restored.
 */
function staleCorruptAlarmFinding(c: RuleContext, id: bigint): DoctorFinding {
  return {
    id: 'corrupt',
    severity: 'critical',
    member: id.toString(16),
    what: `the alarm of a member that has been removed, ${id.toString(16)}, is still active: the cluster rejects writes`,
    remedy: c.command('alarm disarm'),
  };
}

function* checkMembership(c: RuleContext): Generator<DoctorFinding, void> {
  const members = c.facts.members ?? [];
  const voters = members.filter((m) => !m.isLearner).length;
  const down = c.health.members.find((m) => !m.learner && m.presence === 'gone');
  // Report an even number of voters only if it can be fixed: without a leader, no member can be added or removed.
  if (voters > 0 && voters % 2 === 0 && (c.health.leader !== 0n || c.responding.length === 0))
    yield {
      id: 'even-voters',
      severity: 'warning',
      what: `${voters} voters tolerate no more failures than ${voters - 1} would`,
      remedy:
        unstartedVoterRemedy(c) ??
        (down !== undefined && c.health.leader !== 0n && c.health.faultTolerance >= 0
          ? `${c.command(`member remove ${down.id.toString(16)}`)}  # ${c.nameOf(down.id)} is down; or start it again with its data`
          : 'add another member with server --join; it joins as a learner, and is promoted when it has caught up'),
    };
  for (const { ID, clientURLs } of members)
    if (clientURLs.length === 0 && c.memberHealth(ID)?.takesPart === true)
      yield {
        id: 'unstarted',
        severity: 'warning',
        member: ID.toString(16),
        what: `${c.nameOf(ID)} is joining: it is running, but has not caught up with the others yet`,
        remedy: 'wait until it has caught up; its log shows the progress, or what blocks it',
      };
  const names = members.map((m) => m.name).filter((name) => name !== '');
  const twice = new Set(names.filter((name, i) => names.indexOf(name) !== i));
  for (const name of twice) {
    const same = members.filter((m) => m.name === name);
    yield {
      id: 'same-name',
      severity: 'warning',
      what: `${same.length} members have the name ${c.nameOf(same[0]?.ID ?? 0n)}: ${same.map((m) => m.ID.toString(16)).join(', ')}`,
      remedy: 'give each member a unique --name',
    };
  }
  const clusters = new Set(c.responding.map(({ status }) => status.header?.clusterId.toString(16)));
  if (clusters.size > 1)
    yield {
      id: 'two-clusters',
      severity: 'critical',
      what: `the endpoints belong to ${clusters.size} clusters: ${[...clusters].join(', ')}`,
      remedy:
        'give the endpoints of one cluster; if these members were meant to form one cluster, they were started with different --initial-cluster or --initial-cluster-token, or one was restored alone. Take a snapshot of the one that is separate, stop it, and run cluster replace with the endpoints of the others',
    };
  else yield* checkDivergedMembers(c, members);
  yield* checkDuplicateMembers(c);
}

/**
 * Finds several processes that respond as the same member. Members started with etcd's defaults on separate machines
 * have the same id, so together they look like one healthy member.
 */
function* checkDuplicateMembers({ facts, responding }: RuleContext): Generator<DoctorFinding, void> {
  for (const { id } of responding) {
    const locations = new Map<number, string>();
    for (const probe of facts.probes) {
      // A gRPC proxy forwards a member's status, but serves its own metrics.
      const started =
        memberIdFromMetrics(probe.metrics) === id ? probe.metrics?.sum('process_start_time_seconds') : undefined;
      if (started !== undefined && !locations.has(started)) locations.set(started, probe.endpoint);
    }
    // Require two different endpoints, since at a single address a restart would look the same as a duplicate.
    const endpoints = [...new Set(locations.values())];
    if (endpoints.length < 2) continue;
    yield {
      id: 'same-id',
      severity: 'critical',
      member: id.toString(16),
      what: `${endpoints.map((endpoint) => quoteIfUnprintable(argumentToBytes(endpoint))).join(', ')} are ${endpoints.length} processes with the same member id: each accepts writes that the others never get`,
      remedy:
        'take a snapshot of each, keep one, and let the others join it with empty data directories: server --join. Either the processes were started without --initial-cluster, or one has a copy of the data directory of the other',
    };
  }
}

/** The leader that a member reports: 0 if it has none, undefined if it does not say. */
function reportedLeader(probe: EndpointProbe): bigint | undefined {
  if (reportsHavingLeader(probe) === false) return 0n;
  const isLeader = (probe.metrics?.sum('etcd_server_is_leader') ?? 0) > 0;
  return probe.status?.leader ?? (isLeader ? observedMemberId(probe) : undefined);
}

/**
 * Finds endpoints that report this cluster's id but no longer belong to it: members that were removed while
 * partitioned, and members that now form a separate cluster after a rescue or a forced new cluster.
 */
function* checkDivergedMembers({ facts }: RuleContext, members: readonly Member[]): Generator<DoctorFinding, void> {
  const isMember = (id: bigint | undefined): boolean => members.some((m) => m.ID === id);
  const seen = facts.probes.flatMap((probe) => {
    const id = observedMemberId(probe);
    return id === undefined
      ? []
      : [
          {
            id,
            endpoint: probe.endpoint,
            where: quoteIfUnprintable(argumentToBytes(probe.endpoint)),
            leader: reportedLeader(probe),
          },
        ];
  });
  const known = seen.find(({ leader }) => isMember(leader));
  if (known === undefined) return;
  const other = seen.find(({ leader }) => leader !== undefined && leader !== 0n && !isMember(leader));
  if (other !== undefined)
    yield {
      id: 'two-clusters',
      severity: 'critical',
      endpoint: other.endpoint,
      what: `${known.where} and ${other.where} have different leaders, and do not know each other: each accepts writes that the other never gets`,
      remedy:
        'give the endpoints of one cluster. If they were one, and each was rescued or forced into a new cluster: take a snapshot of both, keep one, and let the other join it with an empty data directory',
    };
  for (const { id, where, endpoint, leader } of seen)
    if (leader === 0n && !isMember(id))
      yield {
        id: 'cut-off',
        severity: 'warning',
        endpoint,
        what: `${where} is not a member of the cluster that ${known.where} belongs to, and knows no leader: clients may read stale data there`,
        remedy:
          'if it was removed from this cluster, stop it, and take it out of the endpoints that clients use; if it belongs to another cluster, check that cluster separately',
      };
}

/** The downgrade that is under way. */
const findActiveDowngrade = (c: RuleContext): DowngradeInfo | undefined =>
  c.responding.find(({ status }) => status.downgradeInfo?.enabled === true)?.status.downgradeInfo;

/** Releases of tsetcd may report the same etcd version. Only their metrics tell them apart. */
function* checkReleases(c: RuleContext): Generator<DoctorFinding, void> {
  const members = c.responding.flatMap(({ name, probe }) => {
    const metrics = metricsIfSameMember(probe);
    const release = metrics && tsetcdVersionFromMetrics(metrics);
    return release === undefined ? [] : [{ name, release: quoteIfUnprintable(argumentToBytes(release)) }];
  });
  if (new Set(members.map((m) => m.release)).size > 1)
    yield {
      id: 'versions',
      severity: 'warning',
      what: `the members run different tsetcd releases: ${members.map((m) => `${m.name} runs ${m.release}`).join(', ')}`,
      remedy: 'finish the upgrade or the rollback, so that all members run the same release',
    };
}

function* checkVersions(c: RuleContext): Generator<DoctorFinding, void> {
  const under = findActiveDowngrade(c);
  if (under !== undefined)
    yield {
      id: 'downgrade',
      severity: 'warning',
      what: `a downgrade to ${majorMinorVersion(under.targetVersion)} is in progress`,
      remedy: `${c.command('downgrade cancel')}  # cancels the downgrade; to finish it instead, wait until \`endpoint status\` shows the target as every member's storage version, then stop each member, convert a tsetcd member's data with \`tsetcd util migrate-to-etcd\`, and start etcd ${majorMinorVersion(under.targetVersion)}`,
    };
  for (const { id, name, status } of c.responding) {
    const { version } = status;
    const about = {
      member: id.toString(16),
      remedy: `upgrade, one minor version at a time; ${majorMinorVersion(etcdServerVersion)} is current`,
    };
    if (
      compareVersions(version, corruptingReleases.from) >= 0 &&
      compareVersions(version, corruptingReleases.before) < 0
    )
      yield {
        ...about,
        id: 'version-corrupts',
        severity: 'critical',
        what: `${name} runs ${version}, in which a crash can leave the data inconsistent`,
      };
    else if (compareVersions(version, oldestSupportedVersion) < 0)
      yield {
        ...about,
        id: 'version-old',
        severity: 'warning',
        what: `${name} runs ${version}, which no longer receives fixes`,
      };
  }
}

function* checkDataHashes(c: RuleContext): Generator<DoctorFinding, void> {
  // Another cluster has different data; the `two-clusters` finding reports that.
  const isOfCluster = (id: bigint): boolean =>
    c.health.members.length === 0 || c.health.members.some((m) => m.id === id && !leadsOwnCluster(m));
  const found = c.facts.hashes.filter((h) => isOfCluster(h.member));
  for (const comparable of new Set(found.map((h) => h.comparable))) {
    const same = found.filter((h) => h.comparable === comparable);
    if (new Set(same.map((h) => h.hash)).size < 2) continue;
    yield {
      id: 'different-data',
      severity: 'critical',
      what: `members hold different data: ${same.map((h) => `${c.nameOf(h.member)} ${h.hash}`).join(', ')}`,
      remedy: `${c.commandAt('endpoint hashkv')}  # shows the hashes again. Take a snapshot of each member before anything else, then replace the one that is wrong`,
    };
  }
}

function* checkUsers(c: RuleContext): Generator<DoctorFinding, void> {
  const { authEnabled, users: defined, ownCertificate } = c.facts;
  if (authEnabled !== false) return;
  const addRoot = c.facts.hasRoot === true ? '' : `${c.command('user add root')} && `;
  // Suggest the command with `--confirm`, since pasting it carelessly would lock out all clients.
  const enable = `${addRoot}${c.command('auth enable --confirm')}  # requests without a user are then rejected`;
  if (defined > 0)
    yield {
      id: 'auth-forgotten',
      severity: 'warning',
      what: `${pluralizeCount(defined, 'user')} ${defined === 1 ? 'is' : 'are'} defined, but authentication is disabled`,
      remedy: enable,
    };
  const open = c.responding.find(({ probe }) => !isLoopback(probe.host));
  if (open !== undefined && ownCertificate === undefined)
    yield {
      id: 'open-to-all',
      severity: 'warning',
      endpoint: open.probe.endpoint,
      what: 'anyone who can reach the members can read and change all keys: they require neither a login nor a client certificate',
      remedy: `${enable}; or start the members with --client-cert-auth`,
    };
}
