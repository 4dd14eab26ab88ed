/** Keeps a lock or a leadership until the command is interrupted. */
import type { Session } from '../../client/concurrency/session.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { waitForAbort } from '../process/signals.ts';

/** How long to ask for the reason of a loss, ms. */
const lossReasonTimeoutMs = 1000;

/**
 * Resolves once `stop` fires.
 * @param lost  fires when the key is gone
 * @param what  precedes the error's text
 * @throws CommandError when it is lost before
 */
export async function holdLockUntilStopped(
  stop: AbortSignal,
  session: Session,
  lost: AbortSignal,
  what = '',
): Promise<void> {
  await Promise.race([waitForAbort(stop), waitForAbort(lost)]);
  if (stop.aborted) return;
  const isOver = async (): Promise<boolean> =>
    (await session.client.leaseTimeToLive(session.lease, { timeoutMs: lossReasonTimeoutMs })).TTL <= 0;
  const expired = session.lost.aborted || (await isOver().catch(() => true));
  throw new CommandError(
    ExitCode.Error,
    `${what}${expired ? 'session expired' : 'the key was deleted, and another client may hold it now'}`,
  );
}
