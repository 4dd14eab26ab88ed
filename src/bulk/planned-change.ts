/** One planned change of a key: what is written, and under which condition. */
import type { Compare, RequestOp } from '../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { compare } from '../client/client.ts';

/** One planned change. A move has two operations that belong together. */
export interface PlannedChange {
  /** Created, deleted, changed, moved. */
  readonly sign: '+' | '-' | '~' | '>';
  /** The key to show to users. */
  readonly key: Uint8Array;
  /** The conditions: every written or deleted key is unchanged since the plan was made. */
  readonly compare: readonly MessageInit<Compare>[];
  readonly operations: readonly MessageInit<RequestOp>[];
  readonly bytes: number;
}

/** A key that exists with a different value, and may not be overwritten. */
export interface KeyConflict {
  readonly sign: '!';
  readonly key: Uint8Array;
  /** The value is the same, but the key has another lease, and would be deleted with it. */
  readonly leased?: boolean;
}

/** The condition that a key is unchanged; 0 for one that did not exist. */
export const modRevisionGuard = (key: Uint8Array, modRevision: number): MessageInit<Compare> =>
  compare.modRevision(key, '=', modRevision);

/** A condition that always fails, since no revision is negative: its change is counted as lost. */
export const alwaysFalseCompare = (key: Uint8Array): ReturnType<typeof modRevisionGuard> => modRevisionGuard(key, -1);
