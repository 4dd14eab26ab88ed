/**
 * Judges a cluster's health from what its members report. The commands and the console share it.
 */
import { dataFilesMissingStatus } from '../../api/status.ts';
import { faultTolerance } from './fault-tolerance.ts';

/**
 * The state of a member, as seen from this client.
 *
 * - `serves`: it responds and has a leader.
 * - `cut-off`: it responds, but has no leader, so it accepts no writes and its data may be stale. Or it leads a
 * separate cluster, because it was rescued or forced to form a new cluster while the others were down.
 * - `stalled`: it responds, but its disk completes no writes or its files are missing, so it does not count towards the quorum.
 * - `refuses`: it responds, but rejects this client's login, certificate or TLS settings.
 * - `unreachable`: it cannot be reached from here, but it is running: its peers are connected to it, or its peer port
 * accepts connections.
 * - `unknown`: it does not respond, and there is no evidence of whether it is running.
 * - `unstarted`: it was added, but has never started.
 * - `gone`: it is down. It responds at no address, and no peer is connected to it.
 */
export type MemberState =
  | 'serves'
  | 'cut-off'
  | 'stalled'
  | 'refuses'
  | 'unreachable'
  | 'unknown'
  | 'unstarted'
  | 'gone';

export interface MemberStatus {
  readonly version: string;
  readonly storageVersion: string;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly quota: number;
  readonly leader: string;
  readonly raftTerm: number;
  readonly raftIndex: number;
  readonly appliedIndex: number;
  readonly errors: readonly string[];
  readonly tookMs: number;
}

export interface MemberOverview {
  readonly id: string;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** Describes each of those URLs to which nobody can connect. */
  readonly urlProblems?: readonly string[] | undefined;
  readonly learner: boolean;
  readonly status?: MemberStatus | undefined;
  /** The reason why the member's status could not be fetched. */
  readonly unreachable?: string | undefined;
  /** The result of `classifyMembers`. If absent, a member counts as up if it responds, and as down otherwise. */
  readonly presence?: MemberState | undefined;
  readonly takesPart?: boolean | undefined;
  /** Ids of running members to which this member has no connection. */
  readonly apartFrom?: readonly string[] | undefined;
}

/** A problem that the console and `doctor` report. The console looks up its description and remedy by `kind`. */
export interface HealthFinding {
  readonly kind:
    | 'no-leader'
    | 'quorum-at-risk'
    | 'unreachable'
    | 'cut-off'
    | 'disk-stalled'
    | 'files-missing'
    | 'two-clusters'
    | 'apart'
    | 'invalid-url'
    | 'no-space'
    | 'corrupt'
    | 'quota-near'
    | 'fragmented'
    | 'learner'
    | 'versions'
    | 'lagging'
    | 'unstarted';
  readonly severe: boolean;
  readonly member?: string | undefined;
  readonly detail?: string | undefined;
}

/** Warning thresholds. */
export const quotaWarningRatio = 0.8;
const fragmentedRatio = 0.5;
const fragmentedBytes = 64 * 1024 * 1024;
/** Log entries by which a member may lag behind the leader without a warning. */
export const raftLagWarningEntries = 5_000;

/** Whether a member leads a separate cluster, while the members that still list it have a different leader. */
export const leadsOwnCluster = <Id>(member: {
  readonly id: Id;
  readonly presence?: MemberState | undefined;
  readonly status?: { readonly leader: Id } | undefined;
}): boolean => member.presence === 'cut-off' && member.status?.leader === member.id;

/** Whether the member reports that its data files were removed or replaced while it was running. */
export const reportsMissingFiles = (status: { readonly errors: readonly string[] } | undefined): boolean =>
  status?.errors.includes(dataFilesMissingStatus.message) === true;

export function diagnoseClusterHealth(members: readonly MemberOverview[], leader: string): readonly HealthFinding[] {
  const findings: HealthFinding[] = [];
  const voters = members.filter((m) => !m.learner);
  const down = members.filter((m) => m.status === undefined && m.clientUrls.length > 0);
  // A member whose state is unknown raises no alarm here; it is reported as unreachable.
  const counted = voters.map(({ id, learner, apartFrom, ...m }) => {
    return {
      id,
      learner,
      apartFrom,
      takesPart: m.presence === undefined ? m.status !== undefined : m.takesPart !== false,
    };
  });
  const missing = counted.filter((m) => !m.takesPart).length;
  const faultToleranceCount = faultTolerance(counted);
  if (leader === '') findings.push({ kind: 'no-leader', severe: true });
  else if (missing > 0 && faultToleranceCount <= 0) findings.push({ kind: 'quorum-at-risk', severe: true });
  for (const m of down) {
    // A learner that is down does not affect the quorum.
    const isMissing = !m.learner && (m.presence === undefined || m.takesPart === false);
    findings.push({ kind: 'unreachable', severe: isMissing, member: m.id, detail: m.unreachable });
  }
  if (leader !== '')
    for (const m of members)
      if (m.presence === 'cut-off')
        findings.push({ kind: leadsOwnCluster(m) ? 'two-clusters' : 'cut-off', severe: !m.learner, member: m.id });
  for (const m of members)
    if (reportsMissingFiles(m.status)) findings.push({ kind: 'files-missing', severe: true, member: m.id });
    else if (m.presence === 'stalled') findings.push({ kind: 'disk-stalled', severe: !m.learner, member: m.id });
  for (const { id, apartFrom = [] } of members)
    for (const other of apartFrom)
      if (id < other) findings.push({ kind: 'apart', severe: false, member: id, detail: other });
  for (const { id, urlProblems = [] } of members)
    for (const detail of urlProblems) findings.push({ kind: 'invalid-url', severe: false, member: id, detail });
  // Report a member without client URLs as unstarted, unless it is known to take part in the cluster: a running member
  // publishes its client URLs only after it has caught up.
  for (const m of members)
    if (m.clientUrls.length === 0 && m.takesPart !== true)
      findings.push({ kind: 'unstarted', severe: false, member: m.id });
  for (const m of members)
    if (m.learner && m.status !== undefined) findings.push({ kind: 'learner', severe: false, member: m.id });
  const responding = members.flatMap(({ id, status }) => (status === undefined ? [] : [{ id, status }]));
  const versions = new Set(responding.map(({ status }) => status.version));
  if (versions.size > 1) findings.push({ kind: 'versions', severe: false, detail: [...versions].sort().join(', ') });
  const ahead = Math.max(...responding.map(({ status }) => status.raftIndex));
  for (const { id, status } of responding) {
    const { dbSize, dbSizeInUse, quota } = status;
    if (quota > 0 && dbSize > quota * quotaWarningRatio)
      findings.push({
        kind: 'quota-near',
        severe: dbSize >= quota,
        member: id,
        detail: `${Math.round((100 * dbSize) / quota)} %`,
      });
    if (dbSize > fragmentedBytes && dbSizeInUse < dbSize * fragmentedRatio)
      findings.push({
        kind: 'fragmented',
        severe: false,
        member: id,
        detail: `${Math.round(100 - (100 * dbSizeInUse) / dbSize)} %`,
      });
    const behind = ahead - status.appliedIndex;
    if (behind > raftLagWarningEntries)
      findings.push({ kind: 'lagging', severe: false, member: id, detail: String(behind) });
  }
  return findings;
}
