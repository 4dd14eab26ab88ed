/**
 * Transfers leadership before a graceful shutdown, so that the cluster need not wait for an election timeout, and when
 * the leader's store is corrupt.
 */
import type { MemberId } from '../../raft/types.ts';
import type { MembershipChanger } from './member-changes.ts';
import type { MemberComponentOptions } from './component-options.ts';

type HandoverOptions = Pick<
  MemberComponentOptions,
  'config' | 'clock' | 'memberId' | 'raft' | 'log' | 'transport' | 'cluster' | 'leadership'
>;

/** `done` runs after the transfer or an election timeout, or at once if there is nothing to transfer. */
export function handOverLeadership(
  options: HandoverOptions,
  changes: Pick<MembershipChanger, 'moveLeader'>,
  done: () => void,
): void {
  const { cluster, memberId, log, config, clock, leadership } = options;
  const { isLeader, lead } = leadership;
  const ids = { 'local-member-id': memberId, 'current-leader-member-id': lead };
  if (!isLeader) log.info('skipped leadership transfer; local server is not leader', ids);
  if (isLeader && cluster.members().filter((m) => !m.isLearner).length <= 1)
    log.info('skipped leadership transfer for single voting member cluster', ids);
  const best = isLeader ? chooseSuccessor(options) : undefined;
  if (best === undefined) {
    done();
    return;
  }
  let over = false;
  const finish = (): void => {
    if (over) return;
    over = true;
    done();
  };
  changes.moveLeader(best, finish);
  clock.after(config.electionMs, finish);
}

/**
 * Transfers leadership from a member that cannot send its store, to a voter that is up to date.
 * @returns false if this member does not lead, or there is no such voter
 */
export function handOverForCorruption(
  options: HandoverOptions,
  changes: Pick<MembershipChanger, 'moveLeader'>,
): boolean {
  const { leadership, raft, log } = options;
  const successor = leadership.isLeader ? chooseSuccessor(options, raft.status().applied) : undefined;
  if (successor === undefined) return false;
  log.warn('leader cannot send its store because of a corrupt record; handing leadership over', {
    event: 'corruptLeaderHandover',
    'transferee-member-id': successor,
  });
  changes.moveLeader(successor, () => undefined);
  return true;
}

/**
 * The connected voter with the longest log, which is not the one whose disk or link is slow. Among equals, the one
 * that has been connected longest.
 */
function chooseSuccessor({ cluster, transport, memberId, raft }: HandoverOptions, matchMin = 0): MemberId | undefined {
  const { progress } = raft.status();
  const voters = cluster.members().flatMap(({ id, isLearner }) => {
    const since = isLearner || id === memberId ? undefined : transport.activeSince(id);
    return since === undefined ? [] : [{ id, since, match: progress.get(id)?.match ?? 0 }];
  });
  return voters.filter(({ match }) => match >= matchMin).sort((a, b) => b.match - a.match || a.since - b.since)[0]?.id;
}
