/** Decides whether running members forbid a rescue. These are pure functions. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import type { MemberHealth } from '../../client/health/presence.ts';
import { OperationError } from '../../base/operation-error.ts';
import type { SurvivingMember } from '../../server/offline/survivor.ts';
import { isRescued, nameOf } from './survivors.ts';

/** A member that may still run, and the reason for that assumption. */
export interface PossiblyLiveMember {
  readonly who: string;
  readonly why: string;
}

/** What a probe has found, and how a message names that member. */
interface MemberAnswer extends Pick<MemberHealth, 'endpoint' | 'status' | 'takesPart'> {
  readonly who: string;
}

export interface RescueFacts {
  /** The survivors. The rescue holds the locks of their data directories, so they are stopped. */
  readonly found: readonly SurvivingMember[];
  readonly newest: SurvivingMember;
  readonly answers: readonly MemberAnswer[];
  /** The other members whose state is unknown. */
  readonly doubts: readonly PossiblyLiveMember[];
  /** The members of a cluster that still serves; undefined if no endpoint lists them, as behind a gRPC proxy. */
  readonly current?: readonly Member[] | undefined;
  /** Whether the leader's commit index is below the newest survivor's, so that the leader cannot have its data. */
  readonly isLeaderBehind?: boolean;
}

export const isServing = (m: MemberAnswer): boolean =>
  m.status === undefined ? m.takesPart === true : m.status.leader !== 0n;

export const isSurvivor = (found: readonly SurvivingMember[], id: bigint): boolean =>
  found.some((s) => s.memberId === id);

/**
 * Refuses the rescue if the cluster is still serving, or if any member is running, since that member may have the
 * newest raft log.
 * @param hasWalDir  whether the survivor's WAL is outside its data directory
 * @throws OperationError
 */
export function refuseLiveCluster(facts: RescueFacts, hasWalDir: boolean): void {
  const { found, newest, answers, current } = facts;
  // A member that only its peers can reach has no endpoint to show in the message.
  const serving = answers.find((m) => isServing(m) && m.endpoint !== undefined) ?? answers.find(isServing);
  if (serving !== undefined) {
    const at =
      serving.endpoint === undefined
        ? `${serving.who} is active in the cluster, according to its peers`
        : `the cluster has a leader, according to ${serving.who} at ${serving.endpoint}`;
    if (wasBootstrappedAgain(newest, current) || facts.isLeaderBehind === true)
      throw new OperationError(
        'failed',
        `${at}, but the cluster was bootstrapped again without the data in ${newest.dataDir}, which may be the only copy. ` +
          'To continue with the data in that directory, stop the running members and run this command again; all writes since the new bootstrap are then lost. ' +
          // The message advises replacing the member because an etcd member that starts empty alongside restored
          // members never gets their data unless it is re-added.
          `To continue with the running cluster's data, keep ${newest.dataDir}, and replace ${nameOf(newest, newest.memberId)}: tsetcd cluster replace`,
        { reason: 'clusterBootstrappedAgain' },
      );
    const isOut = current !== undefined && !current.some((m) => isSurvivor(found, m.ID));
    const alone = found.find((s) => hasLeft(s, facts));
    if (alone !== undefined)
      throw new OperationError(
        'failed',
        `${at}: there is nothing to rescue. ${rejoinInstructions(alone, isOut, hasWalDir)}`,
        { reason: 'survivorLeftCluster' },
      );
    throw new OperationError(
      'failed',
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
    throw new OperationError(
      'failed',
      `${running.who} at ${running.endpoint} still runs, and its log may be the newest: stop it, and include its data directory`,
      { reason: 'memberStillRunning' },
    );
}

/** Whether a survivor was forced into a new cluster, apart from the serving members. */
function hasLeft(survivor: SurvivingMember, { current = [], answers }: RescueFacts): boolean {
  const servingIds = [
    ...current.map((m) => m.ID),
    ...answers.filter(isServing).flatMap((m) => m.status?.header?.memberId ?? []),
  ];
  return isRescued(survivor) || servingIds.some((id) => survivor.removed.has(id));
}

/**
 * Whether the survivor's commit index can be compared with the running leader's. It cannot if the survivor was
 * restarted with `--force-new-cluster`: it then removed the serving members and committed entries of its own. A
 * survivor that was rescued earlier can still be compared.
 */
export const isComparable = (facts: RescueFacts): boolean => isRescued(facts.newest) || !hasLeft(facts.newest, facts);

/**
 * Explains how a member that was forced into a new cluster can rejoin its former cluster, which is still serving.
 * @param isOut  whether that cluster no longer lists the member
 */
function rejoinInstructions(alone: SurvivingMember, isOut: boolean, hasWalDir: boolean): string {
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
  return `${danger} Start it with the copy from before the rescue, ${copy}${hasWalDir ? ` and ${copy}.wal` : ''}: then no write is lost. Also change the path in the member's service configuration`;
}

/**
 * Whether the running cluster was bootstrapped again without the data of the surviving member `newest`. Such a cluster
 * lists the survivor as never started. If the survivor had replaced one of the initial members, the cluster lists that
 * initial member as never started instead.
 */
export function wasBootstrappedAgain(newest: SurvivingMember, current: readonly Member[] | undefined): boolean {
  const own = newest.members.find((m) => m.id === newest.memberId);
  const listed = current?.find((m) => m.ID === newest.memberId);
  if (listed === undefined) return current?.some((m) => m.clientURLs.length === 0 && newest.removed.has(m.ID)) === true;
  return listed.clientURLs.length === 0 && own !== undefined && own.clientUrls.length > 0;
}
