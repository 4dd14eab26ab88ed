/** The state transitions of the continuous backup recorder, as pure functions. */
import { progressBytes } from '../../wire/server/limits.ts';

/**
 * - `resuming`: changes cannot be restored yet. The watch is not open, or the chain has no base backup.
 * - `following`: changes arrive and are stored.
 * - `stalled`: the cluster, the watch or the storage is failing. The recorder keeps retrying.
 * - `storage-full`: too many changes are waiting to be stored. The watch is closed until they are.
 * - `draining`: a stop was requested, and the recorder waits for the changes acknowledged before it.
 * - `stopped`: the chain has ended, or the recorder has stopped.
 */
export type RecorderState = 'resuming' | 'following' | 'stalled' | 'storage-full' | 'draining' | 'stopped';

export interface RecorderFacts {
  readonly hasEnded: boolean;
  readonly isStopRequested: boolean;
  readonly isBufferFull: boolean;
  readonly hasProblem: boolean;
  readonly hasBase: boolean;
  readonly isWatchOpen: boolean;
}

export function nextRecorderState(state: RecorderState, facts: RecorderFacts): RecorderState {
  if (state === 'stopped' || facts.hasEnded) return 'stopped';
  if (facts.isStopRequested) return 'draining';
  if (facts.isBufferFull) return 'storage-full';
  if (facts.hasProblem) return 'stalled';
  return facts.hasBase && facts.isWatchOpen ? 'following' : 'resuming';
}

/** If the watch delivers nothing for this long although the revision has increased, it moves to another member, ms. */
const stuckMs = 20_000;
/**
 * If the watch delivers nothing for this long although the revision has increased, it switches to unfragmented
 * messages, ms. Longer than the probe interval, since a change made just before a probe may still be in flight.
 */
const slowMs = 7500;

/** The position of the watch at a given monotonic time. */
export interface WatchProgress {
  readonly revision: number;
  /** Bytes that have arrived after that revision. */
  readonly partialBytes: number;
  readonly atMs: number;
}

/** A few bytes are no progress, since pings and probes use the same connection. */
export const hasWatchAdvanced = (before: WatchProgress, now: WatchProgress): boolean =>
  now.revision !== before.revision || now.partialBytes >= before.partialBytes + progressBytes;

/** @param isIdle  no changes are expected: the cluster has no later revision, or the watch is deliberately closed */
export function classifyWatchProgress(
  before: WatchProgress,
  now: WatchProgress,
  isIdle: boolean,
): 'healthy' | 'waiting' | 'slow' | 'stuck' {
  if (isIdle || hasWatchAdvanced(before, now)) return 'healthy';
  const silentMs = now.atMs - before.atMs;
  if (silentMs > stuckMs) return 'stuck';
  return silentMs > slowMs ? 'slow' : 'waiting';
}
