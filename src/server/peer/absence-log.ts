/**
 * Remembers, in the member's directory, which members this one's cluster has gone on without, and until
 * when: this member had a leader while it had no connection with them.
 *
 * If such a member says that this one was removed, it may have been forced to go on alone meanwhile
 * (`removal-notices.ts`).
 */
import type { Clock, Timer } from '../../base/clock.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { MemberId } from '../../raft/types.ts';
import {
  type MemberTimestamps,
  overwriteMemberTimestamps,
  readMemberTimestamps,
} from '../membership/member-timestamps.ts';
import { absenceLogFileName } from '../membership/state-file-names.ts';
import type { ClusterMember } from '../membership/member-json.ts';

const title = 'members without which the others had a leader, and until when, in seconds since 1970:';
const checkIntervalMs = 1000;
/** How often the times on the disk are renewed, seconds. */
export const absenceLogSaveSeconds = 5;
/**
 * How long after its start a member has no opinion about others that it has not met since, ms. They may
 * have been forced to go on alone while it was down, because its cluster was lost.
 */
export const absenceStartupGraceMs = 30_000;

export interface AbsenceLogOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly memberDir: string;
  readonly clock: Pick<Clock, 'mono' | 'wall' | 'every'>;
  readonly memberId: MemberId;
  readonly members: () => readonly ClusterMember[];
  readonly isConnectedWith: (id: MemberId) => boolean;
  /** Whether this member was connected with that one since its start. */
  readonly hasEverConnected: (id: MemberId) => boolean;
  /** Whether there is a leader, which is connected to this member or, if it is this one, to a majority. */
  readonly isLed: () => boolean;
}

export class AbsenceLog {
  readonly #options: AbsenceLogOptions;
  readonly #path: string;
  readonly #until: Map<MemberId, number>;
  readonly #startedMs: number;
  readonly #timer: Timer;
  #savedSeconds = 0;
  /** Since when there has been a leader, monotonic ms. */
  #leaderSinceMs: number | undefined;
  #isSpaceReserved: boolean;
  #isWarned = false;

  constructor(options: AbsenceLogOptions) {
    const { disk, log, memberDir, clock } = options;
    this.#options = options;
    this.#path = `${memberDir}/${absenceLogFileName}`;
    this.#until = readMemberTimestamps(disk, this.#path, log);
    this.#isSpaceReserved = disk.stat(this.#path) !== undefined;
    this.#startedMs = clock.mono();
    this.#timer = clock.every(checkIntervalMs, () => this.#check());
  }

  /** For each of these members, how long ago the cluster last went on without it, in seconds. */
  get secondsAgo(): MemberTimestamps {
    this.#check();
    const now = this.#nowSeconds;
    // If a time seems to lie in the future, the clock is wrong.
    return new Map([...this.#until].map(([id, until]) => [id, Math.max(0, now - until)]));
  }

  /** For how long there has been a leader since this member started, in seconds. */
  get secondsWithLeader(): number {
    this.#check();
    return this.#leaderSinceMs === undefined ? 0 : (this.#options.clock.mono() - this.#leaderSinceMs) / 1000;
  }

  close(): void {
    this.#timer.cancel();
    if (this.#until.size > 0) this.#save();
  }

  get #nowSeconds(): number {
    return Math.floor(this.#options.clock.wall() / 1000);
  }

  #check(): void {
    const { clock, memberId, members, isConnectedWith, hasEverConnected: hasMet, isLed } = this.#options;
    const [now, all, hasLeader] = [this.#nowSeconds, members(), isLed()];
    const isYoung = clock.mono() - this.#startedMs < absenceStartupGraceMs;
    this.#leaderSinceMs = hasLeader ? (this.#leaderSinceMs ?? clock.mono()) : undefined;
    const before = this.#until.size;
    let isNew = false;
    for (const { id } of all) {
      if (id === memberId) continue;
      if (isConnectedWith(id)) this.#until.delete(id);
      else if (hasLeader && (!isYoung || hasMet(id))) {
        isNew ||= !this.#until.has(id);
        this.#until.set(id, now);
      }
    }
    // Without a member list, the store has not been read.
    if (all.length > 0) for (const id of this.#until.keys()) if (!all.some((m) => m.id === id)) this.#until.delete(id);
    const isDue = this.#until.size > 0 && hasLeader && Math.abs(now - this.#savedSeconds) >= absenceLogSaveSeconds;
    // Take the room for the note while the disk has some.
    const needsRoom = !this.#isSpaceReserved && all.length > 1;
    if (isNew || this.#until.size < before || isDue || needsRoom) this.#save();
  }

  /** Without a sync, which could hold the member up. */
  #save(): void {
    this.#savedSeconds = this.#nowSeconds;
    this.#isSpaceReserved = true;
    try {
      overwriteMemberTimestamps(this.#options.disk, this.#path, { title, ids: this.#until });
    } catch (error) {
      if (!this.#isWarned)
        this.#options.log.warn(
          'failed to note which members the cluster has gone on without: after a restart, this one may believe them that it was removed',
          {
            path: this.#path,
            error: String(error),
          },
        );
      this.#isWarned = true;
    }
  }
}
