/**
 * Checks whether enough members would be started after a change of the configuration
 * (`--strict-reconfig-check`), before the change is proposed. A member counts as started when it
 * has published its name.
 */
import { errors, type Status } from '../../api/status.ts';
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMember } from './member-json.ts';
import { hasMajority } from '../../base/majority.ts';

/**
 * Whether a majority of the voters would be started after a membership change.
 * @param left  the member that is removed, if any
 * @param joins  the number of new voters
 * @param joinsStarted  how many of the new voters count as started
 */
function enoughStarted(
  members: readonly ClusterMember[],
  left: MemberId | undefined,
  joins: number,
  joinsStarted: number,
): boolean {
  let voters = joins;
  let started = joinsStarted;
  for (const m of members) {
    if (m.isLearner || m.id === left) continue;
    voters++;
    if (m.name !== '') started++;
  }
  return hasMajority(started, voters);
}

/**
 * Checks whether a voter may be added. A single started member may always get a second one;
 * otherwise no cluster could grow from one member.
 */
export function checkAddVoter(members: readonly ClusterMember[]): Status | undefined {
  const voters = members.filter((m) => !m.isLearner);
  if (voters.length === 1 && voters[0]?.name !== '') return undefined;
  return enoughStarted(members, undefined, 1, 0) ? undefined : errors.memberNotEnoughStartedUnknown;
}

/** Checks whether this member may be removed. The last voter can never be removed. */
export function checkRemoveMember(members: readonly ClusterMember[], id: MemberId): Status | undefined {
  return enoughStarted(members, id, 0, 0) ? undefined : errors.memberNotEnoughStartedUnknown;
}

/** Checks whether this learner may become a voter. It counts as started. */
export function checkPromoteMember(members: readonly ClusterMember[], id: MemberId): Status | undefined {
  return enoughStarted(members, id, 1, 1) ? undefined : errors.memberNotEnoughStartedUnknown;
}
