/**
 * Finds voters that are not connected to a learner in both directions. Promoting such a learner would reduce fault
 * tolerance: if the learner or that voter became leader, it could not count the other one towards a quorum.
 */
import type { MemberHealth } from '../../client/health/presence.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import type { Member } from '../../server/consensus/member.ts';
import { formatIdAsHex } from '../../server/membership/ids.ts';
import type { ClientOptions } from '../../client/options.ts';

/** Timeout for probing one member, ms. */
const probeMs = 3000;

export type MemberParticipation = Pick<MemberHealth, 'id' | 'takesPart'>;

/** Asks the cluster which of its members are participating; undefined without a response. */
export async function fetchMemberParticipation(
  clientOptions: () => Promise<ClientOptions>,
): Promise<readonly MemberParticipation[] | undefined> {
  try {
    return (await checkCluster(await clientOptions(), { timeoutMs: probeMs })).members;
  } catch {
    return undefined;
  }
}

/**
 * Describes the first missing connection; undefined if there is none.
 *
 * @param present  called only if this member cannot reach some voter. A voter that is down must not block the
 * promotion, since this member may be its replacement
 */
export async function findMissingVoterConnection(
  member: Pick<Member, 'memberId' | 'cluster' | 'linkWith'>,
  present: () => Promise<readonly MemberParticipation[] | undefined>,
): Promise<string | undefined> {
  const links = member.cluster
    .members()
    .filter((m) => m.id !== member.memberId && !m.isLearner)
    .map((m) => ({ m, ...member.linkWith(m.id) }))
    .filter(({ reaches, isReached }) => !reaches || !isReached);
  const members = links.some(({ reaches }) => !reaches) ? await present() : undefined;
  const running = members && new Set(members.filter((m) => m.takesPart === true).map((m) => m.id));
  // An inbound connection does not prove that a voter is running: when a machine hangs or loses power, its connections
  // stay open here for many minutes.
  const found = links.find(({ m, reaches, isReached }) => reaches || (running?.has(m.id) ?? isReached));
  if (found === undefined) return undefined;
  const { m, reaches, isReached } = found;
  const name = m.name === '' ? formatIdAsHex(m.id) : m.name;
  const own = member.cluster.member(member.memberId)?.peerUrls ?? [];
  const missing = [
    ...(reaches ? [] : [`this member does not reach ${name} at ${m.peerUrls.join(', ')}`]),
    ...(isReached ? [] : [`${name} does not reach this member at ${own.join(', ')}`]),
  ];
  return `${missing.join(', and ')}: promoting this member would lower the cluster's fault tolerance`;
}
