import type { ConsoleErrorResponse } from '../protocol.ts';

export class ConsoleRequestError extends Error {
  readonly reason: ConsoleErrorResponse['reason'];
  /** The server did not answer. */
  readonly away: boolean;
  /** Whether the requested change might have been applied despite this error. */
  readonly mayBeDone: boolean;

  constructor(failure: ConsoleErrorResponse, down = false) {
    super(failure.error);
    this.reason = failure.reason;
    this.away = down;
    this.mayBeDone = failure.mayBeDone === true;
  }

  /** The token has expired, or there is none. */
  get sessionEnded(): boolean {
    return this.reason === 'login' || this.reason === 'closed';
  }
}

/** Whether a request failed because the revision that it needs is compacted. */
export const isCompactedError = (error: unknown): boolean =>
  error instanceof ConsoleRequestError && error.reason === 'compacted';

/** Whether a write was refused because the owner of a lease could no longer renew it. The user may confirm it. */
export const isLeaseTakenError = (error: unknown): boolean =>
  error instanceof ConsoleRequestError && error.reason === 'takes-lease';
