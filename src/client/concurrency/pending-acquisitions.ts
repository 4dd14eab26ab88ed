/** The calls of one object that are acquiring its lock. A release cancels them, so that none acquires it afterwards. */
import { LeaseExpiredError } from '../errors.ts';

export interface Acquisition {
  isCancelled: boolean;
  /** Deletes the call's key, if it has one of its own. Never rejects. */
  leave?: () => Promise<void>;
}

export const cancelledError = (): LeaseExpiredError =>
  new LeaseExpiredError('the wait was cancelled by unlock or resign');

export class PendingAcquisitions {
  readonly #results = new Map<Acquisition, Promise<unknown>>();

  /** Starts a call. The returned promise must reach the program as it is, not through an `async` function. */
  run<T>(acquire: (acquisition: Acquisition) => Promise<T>): Promise<T> {
    const acquisition = { isCancelled: false };
    const result = acquire(acquisition).finally(() => this.#results.delete(acquisition));
    this.#results.set(acquisition, result);
    return result;
  }

  /** Marks the calls in progress as cancelled, and returns them. */
  cancel(): Acquisition[] {
    for (const [acquisition, result] of this.#results) {
      acquisition.isCancelled = true;
      // A program that never awaits the call, and releases at shutdown, must not die of an unhandled rejection.
      result.catch(() => undefined);
    }
    return [...this.#results.keys()];
  }
}
