/**
 * Computes how a membership change affects fault tolerance, the number of voters that may fail. Shown before members
 * are added, promoted, removed or replaced.
 */
import type { Member } from '../api/gen/etcdserverpb.ts';
import { faultTolerance, type QuorumParticipant } from '../client/health/fault-tolerance.ts';
import type { MemberHealth } from '../client/health/presence.ts';
import type { ClusterHealth } from '../client/health/cluster-check.ts';
import type { ClusterAccess } from './cluster-access.ts';
import { hasMajority } from '../base/majority.ts';

/** Timeout for probing one member, ms. */
const probeMs = 3000;
/**
 * How long a healthy member may lack a leader or a connection to the others, ms, as during an election or on a busy
 * machine.
 */
export const electionGraceMs = 3000;

export interface FaultToleranceChange {
  /** Text with the number of members that may fail, now and afterwards. */
  readonly text: string;
  readonly isWorse: boolean;
  /** Whether the cluster can no longer write afterwards. */
  readonly stops: boolean;
}

/**
 * Finds out which of the listed members are running, and which non-members respond at the endpoints.
 * @param includeJustStarted  also report missing connections for members that have just started
 */
export async function probeClusterHealth(
  cluster: ClusterAccess,
  members: readonly Member[],
  clusterId: bigint,
  includeJustStarted = false,
): Promise<ClusterHealth> {
  const options = await cluster.clientOptions();
  const { endpoints } = await cluster.client();
  // Loading HTTP and TLS would slow down the start of `member list`.
  const { checkCluster } = await import('../client/health/cluster-check.ts');
  return checkCluster({ ...options, endpoints }, { members, clusterId, timeoutMs: probeMs, includeJustStarted });
}

/** Like `probeClusterHealth`, but returns only the listed members. */
export const probeMemberPresence = async (
  ...of: Parameters<typeof probeClusterHealth>
): Promise<readonly MemberHealth[]> => (await probeClusterHealth(...of)).members;

/**
 * Returns the members that the new member `next` is not connected to, if those missing connections would reduce fault
 * tolerance once `next` replaces `old`. Otherwise returns an empty list, for example when `old` lacks the same
 * connections.
 */
export function peersMissingFromSuccessor(
  next: MemberHealth,
  old: bigint,
  present: readonly MemberHealth[],
): readonly MemberHealth[] {
  const others = present.filter((m) => m.id !== next.id && m.id !== old);
  const voter = { learner: false, takesPart: true };
  const now = faultTolerance(present.filter((m) => m.id !== next.id));
  const after = faultTolerance([...others, { ...voter, id: next.id, apartFrom: next.apartFrom }]);
  if (after >= Math.min(now, faultTolerance([...others, voter]))) return [];
  return others.filter((m) => next.apartFrom?.includes(m.id) === true);
}

const votersOf = (members: readonly QuorumParticipant[]): readonly QuorumParticipant[] =>
  members.filter((m) => !m.learner);

/**
 * Compares the fault tolerance before and after a membership change.
 * @param members  the current members. The cluster has just responded, so a quorum is running even if fewer are
 * reachable from here
 * @param changed  the members after the change
 * @param then  the words for "after the change" in the resulting text
 */
export function computeFaultToleranceChange(
  members: readonly QuorumParticipant[],
  changed: readonly QuorumParticipant[],
  then = 'afterwards',
): FaultToleranceChange {
  const seen = faultTolerance(members);
  const unknown = (list: readonly QuorumParticipant[]): number =>
    votersOf(list).filter((m) => m.takesPart === undefined).length;
  const unseen = Math.min(Math.max(0, -seen), unknown(members));
  // `unseen` voters are in an unknown state, but must be running for the cluster to have a quorum. If the change
  // removes a voter in an unknown state, assume that it was one of them.
  const left = Math.max(0, unseen - Math.max(0, unknown(members) - unknown(changed)));
  const [now, after] = [Math.max(0, seen), faultTolerance(changed) + left];
  const [voters, votersThen] = [votersOf(members).length, votersOf(changed).length];
  const may = `${now} of ${voters} voters may fail now`;
  // Growing from one voter to two is a special case: a single voter depends on no other member, but two voters both
  // have to be up.
  const losesFreedom = voters === 1 && votersThen === 2;
  const isApart = hasMajority(votersOf(changed).filter((m) => m.takesPart === true).length, votersThen);
  const thenText =
    after < 0
      ? `nothing can be written ${then}: ${isApart ? `the ${votersThen} voters do not reach each other` : `no quorum among ${votersThen} voters`}`
      : `${after} of ${votersThen} ${then}${losesFreedom ? ', and both are then needed for writes' : ''}`;
  return { text: `${may}, ${thenText}`, isWorse: after < now || losesFreedom, stops: after < 0 };
}
