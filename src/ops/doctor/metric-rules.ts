/** Findings from the members' metrics: leadership, disk, network, descriptors, history. */
import { inferRevisionBumps } from '../../api/revision-bump.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import type { ScrapedMetrics } from '../../client/health/metrics-text.ts';
import { metricsIfSameMember } from '../../client/health/observation.ts';
import { compactionWarning } from '../../client/health/space-advice.ts';
import type { RuleContext, DoctorFinding, RespondingMember } from './rule-context.ts';
import { pluralizeCount } from '../../base/text/plural.ts';
import { type DiskLatencyLimits, detectSlowDisk } from './latency.ts';
import { adviseOnConnectionLimit } from '../../wire/server/limits.ts';

/**
 * Disk latency thresholds in seconds. Latency at the warning level can cost a member its leadership; at the critical
 * level, client requests time out.
 */
export const diskLatencyThresholds: readonly (DiskLatencyLimits &
  Pick<DoctorFinding, 'id' | 'remedy'> & { readonly verb: string })[] = [
  {
    id: 'slow-disk',
    name: 'etcd_disk_wal_fsync_duration_seconds',
    verb: 'syncs its log',
    warning: 0.1,
    critical: 1,
    remedy: 'give it a dedicated SSD: `check perf` measures its throughput',
  },
  {
    id: 'slow-commits',
    name: 'etcd_disk_backend_commit_duration_seconds',
    verb: 'commits its database',
    warning: 0.25,
    critical: 2.5,
    remedy: 'use a faster disk, or reduce the load',
  },
];
/** Thresholds for the round-trip time to other members, ms. */
const roundTripMs = { warning: 150, critical: 1000 };

/**
 * Thresholds for reporting leader changes and late leader heartbeats. `least` is the minimum count and `perHour` the
 * minimum rate since the member started. `now` is the minimum increase while `doctor` runs, and applies instead to a
 * member that has been up for more than `recentHours`.
 */
const leaderChanges = { least: 5, perHour: 1, now: 2 };
const lateHeartbeats = { least: 20, perHour: 60, now: 2 };
/**
 * Counters are cumulative since a member's start, so they would still reflect an incident weeks later. For a member
 * with more hours of uptime than this, a counter is reported only while it is rising.
 */
const recentHours = 24;
/** How long a start after an unclean stop is mentioned, ms. */
const uncleanStartMs = 3_600_000;
const descriptorShare = 0.8;
/** Thresholds for free disk space. A member reserves 64 MiB at a time for its WAL, and as much again for its store. */
const freeBytes = { warning: 512 * 2 ** 20, critical: 128 * 2 ** 20 };
/** Numbers of stored revisions, in total and per key, that warrant a warning. */
const history = { least: 100_000, perKey: 10 };

export function* findMetricProblems(c: RuleContext): Generator<DoctorFinding, void> {
  for (const member of c.responding) {
    const metrics = metricsIfSameMember(member.probe);
    const about = { member: member.id.toString(16) };
    yield* checkLatency(c, member, about);
    if (metrics === undefined) continue;
    yield* checkEventRates(c, member, metrics, about);
    const used = (metrics.sum('process_open_fds') ?? 0) / (metrics.sum('process_max_fds') ?? Infinity);
    if (used > descriptorShare)
      yield {
        ...about,
        id: 'descriptors',
        severity: 'warning',
        what: `${member.name} has used ${Math.round(100 * used)} % of its file descriptor limit`,
        remedy: 'raise the limit: LimitNOFILE= of its systemd unit, or ulimit -n',
      };
    const [open = 0, limit = Infinity] = ['tsetcd_connections', 'tsetcd_connections_max'].map((name) =>
      metrics.sum(name),
    );
    if (open > descriptorShare * limit)
      yield {
        ...about,
        id: 'connections',
        severity: 'warning',
        what: `${member.name} has ${open} connections, and refuses new clients at its limit of ${limit}`,
        remedy: `${adviseOnConnectionLimit(limit)}. At the limit, its log names the busiest address`,
      };
    const free = metrics.sum('tsetcd_disk_free_bytes') ?? Infinity;
    if (free < freeBytes.warning)
      yield {
        ...about,
        id: 'disk-space',
        severity: free < freeBytes.critical ? 'critical' : 'warning',
        what: `${member.name} has ${humanBytes(free)} left on its disk, and stops when that is full`,
        remedy: `remove other files there, or give it a larger disk. If history fills it (docs/runbooks/nospace.md), run: ${c.freeSpaceCommand(member.id)}  # ${compactionWarning}`,
      };
    yield* checkRevisionCount(c, member, metrics, about);
  }
}

/** Describes the members that have recently started after an unclean stop. They run again, so this is no finding. */
export function listUncleanStarts({ responding }: RuleContext): string[] {
  return responding.flatMap(({ name, probe }) => {
    const { upMs = Infinity } = probe;
    if (metricsIfSameMember(probe)?.sum('tsetcd_started_after_unclean_stop') !== 1 || upMs >= uncleanStartMs) return [];
    const ago = upMs < 60_000 ? 'less than a minute' : pluralizeCount(Math.floor(upMs / 60_000), 'minute');
    return `${name} started ${ago} ago after an unclean stop. If its log shows no error before that, it was killed or its machine failed: check the kernel log and its memory limit`;
  });
}

type FindingSubject = Pick<DoctorFinding, 'member'>;

function* checkLatency(
  { facts }: RuleContext,
  { id, name, status }: RespondingMember,
  about: FindingSubject,
): Generator<DoctorFinding, void> {
  const latency = facts.latencies?.find((p) => p.member === id);
  if (latency === undefined) return;
  for (const { verb, remedy, id: kind, ...limits } of diskLatencyThresholds) {
    const found = detectSlowDisk(latency, limits);
    if (found?.isSure !== true) continue;
    const { severity, times, of, seconds } = found;
    const what = `${name} ${verb} slowly: during this check it took ${Math.round(seconds * 1000)} ms or more in ${times} of ${of} samples`;
    yield { ...about, id: kind, severity, what, remedy };
  }
  // A linearizable read on a follower takes two round trips: to the leader, and from the leader to the other members.
  const tripMs = (latency.majorityMs ?? 0) / (status.leader === id ? 1 : 2);
  if (tripMs > roundTripMs.warning)
    yield {
      ...about,
      id: 'slow-network',
      severity: tripMs > roundTripMs.critical ? 'critical' : 'warning',
      what: `${name} has high latency to its peers: ${Math.round(tripMs)} ms per round trip during this check`,
      remedy: 'check the network between the members, or raise --heartbeat-interval and --election-timeout',
    };
}

function* checkEventRates(
  { facts }: RuleContext,
  { id, name }: RespondingMember,
  metrics: ScrapedMetrics,
  about: FindingSubject,
): Generator<DoctorFinding, void> {
  const startedMs = 1000 * (metrics.sum('process_start_time_seconds') ?? NaN);
  const hours = Math.max(0, facts.nowMs - startedMs) / 3_600_000;
  const latency = facts.latencies?.find((p) => p.member === id);
  /** Describes how often a counter has increased, such as `5 times in 4.0 hours`; undefined if below the thresholds. */
  const timesOf = (counter: string, { least, perHour, now }: typeof leaderChanges): string | undefined => {
    const times = metrics.sum(counter) ?? 0;
    const since = hours < 1 ? pluralizeCount(Math.ceil(hours * 60), 'minute') : `${hours.toFixed(1)} hours`;
    if (hours <= recentHours)
      return times >= least && times > hours * perHour ? `${times} times in ${since}` : undefined;
    const risen = (latency?.metrics?.sum(counter) ?? 0) - (latency?.before?.sum(counter) ?? Infinity);
    return risen >= now ? `${risen} times during this check` : undefined;
  };
  const lastHour = metrics.sum('tsetcd_leader_changes_last_hour');
  const changes =
    lastHour === undefined
      ? timesOf('etcd_server_leader_changes_seen_total', leaderChanges)
      : lastHour >= leaderChanges.least
        ? `${lastHour} times in the last hour`
        : undefined;
  if (changes !== undefined)
    yield {
      ...about,
      id: 'leader-changes',
      severity: 'warning',
      what: `${name} has seen the leader change ${changes}`,
      remedy: "check the members' disks and network, or raise --heartbeat-interval and --election-timeout",
    };
  const late = timesOf('etcd_server_heartbeat_send_failures_total', lateHeartbeats);
  if (late !== undefined)
    yield {
      ...about,
      id: 'late-heartbeats',
      severity: 'warning',
      what: `${name} has sent its heartbeats late ${late}`,
      remedy: 'its disk or CPU is overloaded: add capacity, or raise --heartbeat-interval and --election-timeout',
    };
}

function* checkRevisionCount(
  c: RuleContext,
  { id, name, status }: RespondingMember,
  metrics: ScrapedMetrics,
  about: FindingSubject,
): Generator<DoctorFinding, void> {
  const compacted = metrics.sum('etcd_debugging_mvcc_compact_revision');
  const keys = metrics.sum('etcd_debugging_mvcc_keys_total');
  if (compacted === undefined || keys === undefined) return;
  const [oldest, newest] = [Math.max(0, compacted), status.header?.revision ?? 0];
  // A promotion skips billions of revisions.
  const kept = newest - oldest - inferRevisionBumps(oldest, newest);
  if (kept < history.least || kept < keys * history.perKey) return;
  yield {
    ...about,
    id: 'history',
    severity: 'warning',
    what: `${name} keeps ${kept} old revisions for ${keys} keys`,
    remedy: `${c.freeSpaceCommand(id)}  # to compact regularly: --auto-compaction-retention=1h`,
  };
}
