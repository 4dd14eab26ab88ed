/** Asks each member for its status, and reports problems. */
import type { Member, StatusResponse } from '../../api/gen/etcdserverpb.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { Clock } from '../../base/clock.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { ClusterAccess } from '../access.ts';
import type { Client } from '../../client/client.ts';
import { diagnoseClusterHealth } from '../../client/health/cluster-health.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import { idToHex } from '../bytes.ts';
import { isKnownRestricted } from '../known-permissions.ts';
import type { ConsoleResponse, HealthFinding, MemberOverview, MemberStatus } from '../protocol.ts';
import { type ConsoleRequest } from './request.ts';
import { rankClients } from '../../api/client-ranking.ts';
import { summarizeDenials } from '../../api/denials.ts';
import { Usage, type UsageResponse } from '../../api/gen/tsetcdpb.ts';
import type { ClientLoad } from '../../api/client-load.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { describeUrlProblem, findUndialableMemberUrls } from '../../base/text/member-url.ts';
import { fetchCurrentMembers } from '../../client/health/member-list.ts';

/** Timeout of a status call, ms. A healthy member responds immediately. */
const statusMs = 2_000;
export const memberCallConcurrency = 16;
/** How long a diagnosis of the members and their connections is cached, ms. */
const diagnosisCacheMs = 10_000;
/** How long a response waits for the first diagnosis when a member is not serving, ms. */
const diagnosisWaitMs = 1_000;
/**
 * Minimum number of voters at which a partial partition can go unnoticed: all members keep serving, although two of
 * them cannot reach each other.
 */
const partialPartitionVotersMin = 3;

/** The URLs at which a member is reached from here; empty for a member that has not started yet. */
export function reachableMemberUrls(access: ClusterAccess, member: Member): readonly string[] {
  return access.detours.get(member.ID) ?? member.clientURLs;
}

/**
 * Whether a member list entry is a gRPC proxy. A proxy lists itself, with ID 0, in place of the real members. Calls to
 * it may be answered by any member.
 */
export const isGrpcProxyMember = ({ ID }: Member): boolean => ID === 0n;

/**
 * Connects to exactly this member. Its URLs may also lead to other members: Kubernetes charts make each member
 * advertise the service address, too.
 * @throws RpcError if no URL leads to the member
 */
export async function connectToMember(
  access: ClusterAccess,
  member: Member,
  options: CallOptions,
): Promise<{ readonly client: Client; readonly status: StatusResponse }> {
  const urls = new Set([...reachableMemberUrls(access, member), ...member.clientURLs]);
  const fetchStatus = async (url: string): Promise<{ client: Client; status: StatusResponse }> => {
    const client = access.member([url]);
    const status = await client.status(options);
    if (!isGrpcProxyMember(member) && status.header?.memberId !== member.ID)
      throw new RpcError({ code: Code.Unavailable, message: `another member answers at ${url}` }, { unsent: true });
    return { client, status };
  };
  return Promise.any([...urls].map(fetchStatus)).catch(({ errors: [first] }: AggregateError) => {
    throw first as RpcError;
  });
}

/** Probes the configured endpoints for members that are unreachable at their advertised URLs. */
async function findAlternateEndpoints(access: ClusterAccess, options: CallOptions): Promise<void> {
  await mapWithConcurrency(access.client.endpoints, memberCallConcurrency, async (endpoint) => {
    const status = await access
      .member([endpoint])
      .status(options)
      .catch(() => undefined);
    if (status?.header !== undefined) access.detours.set(status.header.memberId, [endpoint]);
  });
}

function toMemberStatus(s: StatusResponse, tookMs: number): MemberStatus {
  return {
    version: s.version,
    storageVersion: s.storageVersion,
    dbSize: s.dbSize,
    dbSizeInUse: s.dbSizeInUse,
    quota: s.dbSizeQuota,
    leader: s.leader === 0n ? '' : idToHex(s.leader),
    raftTerm: s.raftTerm,
    raftIndex: s.raftIndex,
    appliedIndex: s.raftAppliedIndex,
    errors: s.errors,
    tookMs,
  };
}

export async function handleClusterState({
  access,
  params: { brief },
  clock,
  signal,
}: ConsoleRequest<'cluster'>): Promise<ConsoleResponse<'cluster'>> {
  const options = { timeoutMs: statusMs, signal };
  const alarms = access.client.alarms(options).catch(() => []);
  let revision = 0;
  const reports: { member: string; usage: UsageResponse | undefined }[] = [];
  const fetchStatus = async (m: Member): Promise<MemberOverview> => {
    const line = {
      id: idToHex(m.ID),
      name: m.name,
      peerUrls: m.peerURLs,
      clientUrls: m.clientURLs,
      urlProblems: findUndialableMemberUrls(m).map(describeUrlProblem),
      learner: m.isLearner,
    };
    if (m.clientURLs.length === 0) return line;
    const began = performance.now();
    try {
      const { client, status } = await connectToMember(access, m, options);
      const tookMs = performance.now() - began;
      // etcd has no such report, and only administrators may see it.
      if (brief !== true && !isKnownRestricted(access))
        reports.push({ member: m.name, usage: await client.call(Usage.report, {}, options).catch(() => undefined) });
      revision = Math.max(revision, status.header?.revision ?? 0);
      return { ...line, status: toMemberStatus(status, tookMs) };
    } catch (error) {
      return { ...line, unreachable: rootCauseMessage(error) };
    }
  };
  const known = await fetchCurrentMembers(access.client, options);
  let members = await mapWithConcurrency(known, memberCallConcurrency, fetchStatus);
  if (access.detours.size === 0 && members.some((m) => m.unreachable !== undefined)) {
    await findAlternateEndpoints(access, options);
    const lines = known.map((m, i) => [m, members[i] as MemberOverview] as const);
    members = await mapWithConcurrency(lines, memberCallConcurrency, async ([m, line]) =>
      line.unreachable !== undefined && access.detours.has(m.ID) ? fetchStatus(m) : line,
    );
  }
  const leader = members.map((m) => m.status?.leader ?? '').find((id) => id !== '') ?? '';
  const isImpaired = members.some((m) => m.status === undefined || m.status.leader === '');
  if (isImpaired || (brief !== true && members.filter((m) => !m.learner).length >= partialPartitionVotersMin)) {
    const { latest, found: soon } = diagnoseMembers(access, known, members, clock);
    // The page does not wait for the complete diagnosis. Later responses include it.
    const timeout = new Promise<readonly MemberHealth[]>((resolve) =>
      clock.after(isImpaired ? diagnosisWaitMs : 0, () => resolve([])),
    );
    const found = latest ?? (await Promise.race([soon, timeout]));
    members = members.map((line, i) => {
      const { presence, takesPart, apartFrom, why = '' } = found[i] ?? {};
      return {
        ...line,
        presence,
        takesPart,
        apartFrom: apartFrom?.map(idToHex),
        ...(line.unreachable === undefined || why === '' ? {} : { unreachable: why }),
      };
    });
  }
  // Only a leader can list the alarms.
  const isLeaderless = leader === '' && members.some((m) => m.status !== undefined);
  const raised = (isLeaderless ? [] : await alarms).map(({ memberId, alarm }): HealthFinding => ({
    kind: alarm === 'NOSPACE' ? 'no-space' : 'corrupt',
    severe: true,
    member: idToHex(memberId),
  }));
  return {
    members,
    leader,
    revision,
    clients: sumOverMembers(reports.flatMap((report) => rankClients([report]))),
    denials: summarizeDenials(reports.map(({ usage }) => usage)),
    findings: [...raised, ...diagnoseClusterHealth(members, leader)],
  };
}

/** Returns one entry per client, whose `member` lists the members that it uses. */
export function sumOverMembers(loads: readonly ClientLoad[]): ClientLoad[] {
  const sums = new Map<string, ClientLoad>();
  for (const load of [...loads].sort((a, b) => a.member.localeCompare(b.member))) {
    const id = JSON.stringify([load.address, load.user, load.userAgent]);
    const sum = sums.get(id);
    sums.set(id, {
      ...load,
      ...(sum && {
        member: `${sum.member}, ${load.member}`,
        callsPerSecond: sum.callsPerSecond + load.callsPerSecond,
        bytesPerSecond: sum.bytesPerSecond + load.bytesPerSecond,
        keysScannedPerSecond: sum.keysScannedPerSecond + load.keysScannedPerSecond,
        watchers: sum.watchers + load.watchers,
      }),
    });
  }
  return [...sums.values()];
}

interface Diagnosis {
  /** Cache key: the member statuses for which this diagnosis was made. */
  readonly about: string;
  readonly untilMs: number;
  readonly found: Promise<readonly MemberHealth[]>;
  /** The last completed diagnosis for the same statuses. It stays available while a new one is running. */
  latest: readonly MemberHealth[] | undefined;
}
const diagnoses = new WeakMap<ClusterAccess, Diagnosis>();

/**
 * Finds out why members are not serving: they may be down, partitioned, rejecting this user, or only unreachable from
 * here. Also checks whether the serving members can reach each other. This takes seconds and many connections, so the
 * result is cached briefly, as long as the members and the leaders that they report stay the same.
 */
function diagnoseMembers(
  access: ClusterAccess,
  known: readonly Member[],
  lines: readonly MemberOverview[],
  clock: Clock,
): Diagnosis {
  const about = lines.map(({ id, status }) => `${id} ${status?.leader ?? 'silent'}`).join();
  const before = diagnoses.get(access);
  if (before?.about === about && before.untilMs > clock.mono()) return before;
  const found = checkCluster(access.network, { members: known, timeoutMs: statusMs }).then(
    ({ members }) => members,
    () => [],
  );
  const latest = before?.about === about ? before.latest : undefined;
  const judgement: Diagnosis = { about, untilMs: clock.mono() + diagnosisCacheMs, found, latest };
  diagnoses.set(access, judgement);
  void found.then((members) => (judgement.latest = members));
  return judgement;
}

/** The innermost cause says why no member responded; the outer error only reports a timeout. */
export function rootCauseMessage(error: unknown): string {
  let at = error as Error;
  while (at.cause instanceof Error) at = at.cause;
  return at.message;
}
