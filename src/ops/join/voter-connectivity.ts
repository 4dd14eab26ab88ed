/**
 * Finds the voters with which a learner has no full connection. With its vote, the cluster could lose
 * fewer members than before: a leader that does not reach this member cannot count on it, and neither
 * can this one if it leads.
 */
import type { MemberHealth } from '../../client/health/presence.ts';
import { checkCluster } from '../../client/health/cluster-check.ts';
import type { Member } from '../../server/consensus/member.ts';
import { formatIdAsHex } from '../../server/membership/ids.ts';
import type { ClientOptions } from '../../client/options.ts';

/** How long to wait for the answer of one member, ms. */
const probeMs = 3000;

export type MemberParticipation = Pick<MemberHealth, 'id' | 'takesPart'>;

/** Asks the cluster which of its members take part; undefined without an answer. */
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
 * Returns the first missing link, as text, or undefined.
 *
 * @param present  called only if this member hears nothing from some voter. One that is down must not keep
 * this member from its vote, which may be meant to replace it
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
  // When a machine hangs or loses power, the connections that it opened stay open here for many minutes.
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
