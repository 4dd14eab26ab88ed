/** A key with a lease belongs to the program that renews it, so bulk changes leave it alone unless told otherwise. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { classifyLockKey } from './lock-key.ts';

export interface LeasedKeyOptions {
  /** Also copies, moves, overwrites and deletes keys that have a lease. */
  readonly includeLeased?: boolean;
}

/** Whether only `includeLeased` is missing for a change of this key. It does not help with a lock's: see `skipsLockKey`. */
export const isSparedForLease = (kv: KeyValue | undefined, { includeLeased = false }: LeasedKeyOptions): boolean =>
  !includeLeased && kv !== undefined && kv.lease !== 0n && classifyLockKey(kv) !== 'lock';
