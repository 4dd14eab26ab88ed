/**
 * A lock with several holders: the oldest keys of its queue. A key is named `NAME/permit-RANDOM/LEASE`, so that one
 * session can hold several permits. RANDOM is 16 hexadecimal digits, followed by the limit, which later waiters obey.
 */
import { randomBytes } from 'node:crypto';
import { copyBytes, utf8Bytes } from '../../base/bytes.ts';
import { type Bytes, toBytes } from '../arguments.ts';
import { Mutex } from './mutex.ts';
import { checkSession, type Session } from './session.ts';
import { lockWaiterKey } from './wait-queue.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/**
 * A distributed lock that admits up to `limit` holders, in order of arrival. It has the methods of `Mutex`. Each object
 * holds one permit; objects may share a session. If limits differ, each waiter obeys the smallest among itself and those
 * ahead of it. A `Mutex` of the same name counts as a limit of 1.
 *
 *   const permit = new Semaphore(session, 'reboot', 2);
 *   await permit.lock();
 *   try { … } finally { await permit.unlock(); }
 */
export class Semaphore extends Mutex {
  /** This holder's key in the store. */
  override readonly key: Uint8Array;

  /** @param limit  the maximum number of holders, at least 1 */
  constructor(session: Session, name: Bytes, limit: number) {
    checkArgumentCount(arguments, 3, 'new Semaphore(session, name, limit)');
    checkSession(session, 'a Semaphore');
    if (!Number.isSafeInteger(limit) || limit < 1)
      throw new TypeError(`the limit must be a whole number of holders, at least 1, not ${String(limit)}`);
    super(session, name);
    this.holders = limit;
    const permit = utf8Bytes(`/permit-${randomBytes(8).toString('hex')}${limit.toString(16)}/`);
    this.ownKey = lockWaiterKey(Buffer.concat([toBytes(name, 'name'), permit]), session.lease);
    this.key = copyBytes(this.ownKey);
  }
}
