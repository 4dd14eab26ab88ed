/** One planned change of a key: what is written, and under which condition. */
import type { Compare, RequestOp } from '../api/gen/etcdserverpb.ts';
import type { Init } from '../api/proto-io.ts';
import { compare } from './client.ts';

/** One planned change. A move has two operations that belong together. */
export interface PairChange {
  /** Created, deleted, changed, moved. */
  readonly sign: '+' | '-' | '~' | '>';
  /** The key to show to users. */
  readonly key: Uint8Array;
  /** The conditions: every written or deleted key is unchanged since the plan was made. */
  readonly compare: readonly Init<Compare>[];
  readonly operations: readonly Init<RequestOp>[];
  readonly bytes: number;
}

/** A key that exists with a different value, and may not be overwritten. */
export interface Conflict {
  readonly sign: '!';
  readonly key: Uint8Array;
  /** The value is the same, but the key has another lease, and would be deleted with it. */
  readonly leased?: boolean;
}

/** The condition that a key is unchanged; 0 for one that did not exist. */
export const unchangedSince = (key: Uint8Array, modRevision: number): Init<Compare> => compare.modRevision(key, '=', modRevision);

/** A condition that always fails, since no revision is negative: its change is counted as lost. */
export const neverTrue = (key: Uint8Array): ReturnType<typeof unchangedSince> => unchangedSince(key, -1);
