/**
 * Stops a member without its files once the others work without it. Its data only gets more outdated, and its clients'
 * watches and waits for locks would never end. When it exits, they move to another member.
 */
import type { Timer } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { noMemberId } from '../../raft/types.ts';
import { UnusableDataError } from '../bootstrap/data-dir.ts';
import type { MemberFacade } from '../consensus/facade.ts';

/** A leader without a quorum steps down within two election timeouts, and its followers forget it within two more. */
const electionTimeouts = 5;

/**
 * Call this when the files are missing, and cancel the timer when they return.
 *
 * Such a member counts towards no quorum. So a leader that lasts has a quorum without it, and every committed entry.
 * The commit index cannot show that: a new leader sends none to a member that does not answer.
 */
export function exitOnceOutdated(
  member: Pick<MemberFacade, 'clock' | 'config' | 'leader' | 'memberId'>,
  log: Log,
  exit: (error: Error) => void,
): Timer {
  const { heartbeatMs, electionMs } = member.config;
  let ledMs = 0;
  const timer = member.clock.every(heartbeatMs, () => {
    ledMs = member.leader === noMemberId || member.leader === member.memberId ? 0 : ledMs + heartbeatMs;
    if (ledMs < electionTimeouts * electionMs) return;
    timer.cancel();
    const message = "this member's data files were removed or replaced, and the others work without it";
    log.error(`${message}; exiting`, { event: 'dataFilesMissingExit' });
    exit(
      new UnusableDataError(
        `${message}: move the files back and start it, or replace it. See docs/runbooks/damaged-data.md`,
        { reason: 'dataFilesMissing' },
      ),
    );
  });
  return timer;
}
