/**
 * Detects that a member's disk has stopped completing writes (rule F-11). Health checks, request admission, the member's
 * status and its metrics all use the resulting state. A disk that is slow, but advances, is not stalled.
 * A member whose files were removed or replaced is, since none of its writes would last (rule F-16).
 */
import { dataFilesMissingStatus, diskStalledStatus, type Status } from '../../api/status.ts';
import { formatDuration } from '../../base/duration.ts';
import { HandleList } from '../../base/handle-list.ts';
import type { Log } from '../../base/log.ts';

/**
 * - `none`: the disk works.
 * - `read-only`: it is stalled, but the cluster has committed nothing without this member, as when all disks hang.
 * - `outdated`: it is stalled, and other members have newer data. Clients are better off there.
 */
export type StallState = 'none' | 'read-only' | 'outdated';

interface DiskFacts {
  /** How long the member has been waiting for its disk without any write completing, ms; 0 if it is not waiting. */
  readonly waitMs: number;
  /** The part of that time in which other voters could apply committed entries, and this member could not, ms. */
  readonly behindMs: number;
}

export interface StallLimits {
  readonly electionMs: number;
  readonly requestTimeoutMs: number;
}

const stallElectionTimeouts = 3;
/** The lower bound for short election timeouts, within which a busy disk may well complete no sync, ms. */
const stallMsMin = 3000;

/** @param previous  the state and the wait at the previous tick */
function decideStallState(
  { waitMs, behindMs }: DiskFacts,
  previous: { readonly state: StallState; readonly waitMs: number },
  { electionMs, requestTimeoutMs }: StallLimits,
): StallState {
  const behindMsMax = Math.max(stallMsMin, stallElectionTimeouts * electionMs);
  if (behindMs >= behindMsMax) return 'outdated';
  // Unless clients have a better member to go to, refuse only the writes that would time out anyway.
  if (previous.state === 'none') return waitMs >= requestTimeoutMs ? 'read-only' : 'none';
  // The end of the overdue write is not enough, or a disk that needs ten seconds per sync would recover after each.
  const hasCompletedInTime = waitMs <= previous.waitMs && previous.waitMs < behindMsMax;
  return waitMs === 0 || hasCompletedInTime ? 'none' : previous.state;
}

export class StallMonitor {
  readonly #limits: StallLimits;
  readonly #log: Log;
  readonly #listeners = new HandleList<(state: StallState) => void>();
  /** The value of `waitMs` when this member fell behind. */
  #behindFromMs = 0;
  state: StallState = 'none';
  /** `DiskFacts.waitMs` at the last tick. */
  waitMs = 0;
  /** Takes effect at the next tick. */
  areFilesMissing = false;
  /** Why the member is stalled, if it is. */
  cause: Status = diskStalledStatus;

  constructor(limits: StallLimits, log: Log) {
    this.#limits = limits;
    this.#log = log;
  }

  /** Call this on every tick. `isBehind`: whether other voters can apply entries that this member has not applied. */
  update(waitMs: number, isBehind: boolean): void {
    if (!isBehind || waitMs <= this.waitMs) this.#behindFromMs = waitMs;
    const before = this.state;
    if (this.areFilesMissing) {
      this.state = isBehind ? 'outdated' : 'read-only';
      this.cause = dataFilesMissingStatus;
    } else {
      this.state = decideStallState({ waitMs, behindMs: waitMs - this.#behindFromMs }, this, this.#limits);
      if (before === 'none') this.cause = diskStalledStatus;
    }
    this.waitMs = waitMs;
    if (this.state === before) return;
    if (this.cause === diskStalledStatus) this.#logChange(before);
    for (const listener of this.#listeners.items()) listener(this.state);
  }

  #logChange(before: StallState): void {
    if (before === 'none')
      this.#log.warn('the disk is stalled; refusing requests until it completes writes again', {
        event: 'diskStalled',
        took: formatDuration(this.waitMs),
      });
    if (this.state === 'none') this.#log.info('the disk has recovered; serving requests', { event: 'diskRecovered' });
  }

  /** Returns a function that unregisters the listener. */
  onChange(listener: (state: StallState) => void): () => void {
    const handle = this.#listeners.add(listener);
    return () => this.#listeners.delete(handle);
  }
}
