/** The recorder's decisions, as pure functions. */

/**
 * - `resuming`: changes cannot be restored yet. The watch is not open, or the chain has no base.
 * - `following`: changes arrive and are stored.
 * - `stalled`: the cluster, the watch or the storage fails. The recorder keeps trying.
 * - `storage-full`: too many changes wait for the storage. The watch is closed until it takes them.
 * - `draining`: the recorder was told to stop, and waits for the changes acknowledged before that.
 * - `stopped`: the chain has ended, or the recorder has.
 */
export type RecorderState = 'resuming' | 'following' | 'stalled' | 'storage-full' | 'draining' | 'stopped';

export interface RecorderFacts {
  readonly hasEnded: boolean;
  readonly isStopRequested: boolean;
  readonly isBufferFull: boolean;
  readonly hasFault: boolean;
  readonly hasBase: boolean;
  readonly isWatchOpen: boolean;
}

export function nextRecorderState(state: RecorderState, facts: RecorderFacts): RecorderState {
  if (state === 'stopped' || facts.hasEnded) return 'stopped';
  if (facts.isStopRequested) return 'draining';
  if (facts.isBufferFull) return 'storage-full';
  if (facts.hasFault) return 'stalled';
  return facts.hasBase && facts.isWatchOpen ? 'following' : 'resuming';
}

/** If the watch delivers nothing for this long although the revision has increased, it moves to another member, ms. */
const stuckMs = 20_000;
/** The same, before it asks for undivided messages, ms. More than a probe interval: a change made just before a probe is on its way. */
const slowMs = 7500;

/** How far the watch had come at a time of the monotonic clock. */
export interface WatchProgress {
  readonly revision: number;
  /** Rows of the next revision that have arrived. */
  readonly partialRows: number;
  readonly atMs: number;
}

/** @param isIdle  nothing is to be expected: the cluster has no later revision, or the watch is closed on purpose */
export function classifyWatchProgress(
  before: WatchProgress,
  now: WatchProgress,
  isIdle: boolean,
): 'healthy' | 'waiting' | 'slow' | 'stuck' {
  if (isIdle || now.revision !== before.revision || now.partialRows > before.partialRows) return 'healthy';
  const silentMs = now.atMs - before.atMs;
  if (silentMs > stuckMs) return 'stuck';
  return silentMs > slowMs ? 'slow' : 'waiting';
}
