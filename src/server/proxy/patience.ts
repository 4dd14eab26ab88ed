/**
 * Decides how long a caller waits at a proxy that has no member. A client that knows other proxies should leave, and one
 * that does not should wait. The proxy cannot tell them apart, so it soon refuses those clients that repeat a refused
 * call by themselves, here or elsewhere, and lets all others wait.
 */
import { errors, noConnectionStatus, type Status } from '../../api/status.ts';
import { failoverHeader } from '../../client/failover/retry.ts';
import type { CallMetadata } from '../../wire/call.ts';

/** The wait of a caller that has no deadline and may not recover from an error, ms: enough for a member's restart. */
export const longWaitMs = 15_000;
/** The wait of a caller that requires a leader, ms: three election timeouts, as at a member. */
const leaderWaitMs = 3000;
/** The shortest wait before a refusal, ms. It paces the client's attempts. */
const refusalMsMin = 250;
const refusalMsMax = 2500;
/**
 * etcd's Go client makes 100 attempts. If each takes this share of the remaining time, they last until its deadline,
 * for timeouts of up to two minutes.
 */
const goAttemptShare = 1 / 20;
/** The same two minutes for a call without a deadline, such as the login before a keepalive stream, ms. */
const goAttemptMs = 1200;
/**
 * The outage after which a stream ends if its client reopens it, ms. A lease has less time to spare than a watch, and a
 * quiet watch should outlast a reboot.
 */
const reopenedStreamMs = { watch: 5000, quietWatch: 120_000, keepAlive: 1000 };

export interface Patience {
  /** How long a call that has not been sent waits for a member, ms. */
  readonly unsentMs: number;
  /** The status after that time. The caller knows from it that the call had no effect. */
  readonly refusal: Status;
  /** The outage after which a call that was sent fails with an unknown outcome, ms. */
  readonly sentMs: number;
}

export const isGoClient = (metadata: CallMetadata): boolean => metadata.has('client-api-version');
const requiresLeader = (metadata: CallMetadata): boolean => metadata.get('hasleader')?.[0] === 'true';

/** @param remainingMs  the time until the call's deadline, if it has one */
export function decideCallPatience(
  metadata: CallMetadata,
  remainingMs: number | undefined,
  isWrite: boolean,
): Patience {
  if (isGoClient(metadata)) {
    const shareMs = remainingMs === undefined ? goAttemptMs : remainingMs * goAttemptShare;
    const unsentMs = Math.min(refusalMsMax, Math.max(refusalMsMin, shareMs));
    // It repeats a read, such as the login without which it opens no stream.
    return { unsentMs, refusal: noConnectionStatus, sentMs: isWrite ? Infinity : longWaitMs };
  }
  if (metadata.has(failoverHeader)) return { unsentMs: refusalMsMin, refusal: noConnectionStatus, sentMs: longWaitMs };
  // A client that requires a leader expects this refusal.
  if (requiresLeader(metadata)) return { unsentMs: leaderWaitMs, refusal: errors.noLeader, sentMs: longWaitMs };
  return { unsentMs: remainingMs === undefined ? longWaitMs : Infinity, refusal: noConnectionStatus, sentMs: Infinity };
}

/**
 * `watch`: its client can resume each watcher anywhere, since it is sent their positions. `quietWatch`: some watcher has
 * not asked for progress notifications, and would resume after its last event, which may be compacted. `observe`: a
 * long-lived stream without requests.
 */
export type StreamKind = 'watch' | 'quietWatch' | 'keepAlive' | 'observe';

/**
 * Returns the outage after which a client's stream ends, ms. Most clients never reopen a stream, so theirs waits.
 * @param limitMs  replaces only that endless wait. The operator sets it if all clients reopen their streams
 */
export function decideStreamPatienceMs(metadata: CallMetadata, kind: StreamKind, limitMs = Infinity): number {
  if (kind === 'observe') return requiresLeader(metadata) || metadata.has(failoverHeader) ? longWaitMs : limitMs;
  if (isGoClient(metadata)) return reopenedStreamMs[kind];
  return requiresLeader(metadata) ? reopenedStreamMs.watch : limitMs;
}
