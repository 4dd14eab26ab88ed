/** Tells a held lock from an outage, and both from a failed job. */
import { KV } from '../../api/gen/methods.ts';
import { equalBytes, prefixEnd } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import { isTimeoutOrUnavailable } from '../../bulk/txn-splitter.ts';
import type { Session } from '../../client/concurrency/session.ts';
import { isConflict } from '../cli/flags/conflict-status.ts';
import { firstCheckMsMin, noAnswerError, type WaitLimit } from '../cli/flags/wait-limit.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { CommandError, ExitCode } from '../process/exit.ts';

/** When a waiter checks that it has a rival, ms: soon enough for any limit that does not begin with `tryLock`. */
const rivalCheckMs = firstCheckMsMin / 4;

/** Tells why a `--timeout` has expired, since it also expires in an outage. Dispose of it when the wait is over. */
export class RivalCheck implements Disposable {
  /** Whether another client was in the lock's queue during the wait. */
  wasSeen = false;
  readonly #inv: CommandInvocation;
  readonly #session: Session;
  readonly #timer: NodeJS.Timeout | undefined;

  constructor(inv: CommandInvocation, session: Session, { ms }: WaitLimit) {
    this.#inv = inv;
    this.#session = session;
    if (ms >= firstCheckMsMin && ms < Infinity)
      this.#timer = setTimeout(() => void this.#readQueue().catch(() => undefined), rivalCheckMs);
  }

  /** The queue may be empty by now, if the holder has just left. @throws CommandError in an outage */
  async confirm(): Promise<void> {
    await this.#readQueue().catch((error: unknown) => {
      throw isTimeoutOrUnavailable(error) ? noAnswerError() : error;
    });
    if (!this.wasSeen) throw noAnswerError();
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
  }

  async #readQueue(): Promise<void> {
    const queue = argumentToBytes(`${this.#inv.args[0]}/`);
    const request = { key: queue, rangeEnd: prefixEnd(queue), keysOnly: true, limit: 2 };
    const { kvs } = await this.#inv.call(KV.range, request, { timeoutMs: firstCheckMsMin });
    const own = argumentToBytes(`/${this.#session.lease.toString(16)}`);
    this.wasSeen ||= kvs.some(({ key }) => !equalBytes(key.subarray(-own.length), own));
  }
}

/** For `--once-per` and `--conflict-exit-code`: leaves status 1 to the job, and to a held lock. */
export function withOwnStatus(error: Error): Error {
  if (!(error instanceof OperationError) || isConflict(error)) return error;
  const isLost = error.reason === 'sessionExpired' || error.reason === 'lockKeyDeleted';
  const { message, cause, reason } = error;
  return new CommandError(isLost ? ExitCode.LockLost : ExitCode.NotStarted, message, { cause, reason });
}
