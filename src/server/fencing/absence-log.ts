/** Records, for each disconnected peer, the last time at which this member's cluster had a leader without that peer. */
import type { Clock } from '../../base/clock.ts';
import type { MemberId } from '../../raft/types.ts';
import type { AbsenceFile } from './absence-file.ts';
import { byId, hasServedIn, leaderlessMs } from './decide.ts';
import type { FencingTransport, Members, MemberTimes } from './evidence.ts';
import type { Markers } from './markers.ts';

/** How often the times on disk are updated, in seconds. */
const saveSeconds = 5;

export interface AbsenceLogOptions {
  readonly markers: Markers;
  readonly clock: Pick<Clock, 'mono' | 'wall'>;
  readonly memberId: MemberId;
  readonly members: () => Members;
  readonly transport: Pick<FencingTransport, 'activeSince' | 'hasEverConnected'>;
  /**
   * Whether the cluster has a working leader: another member that is connected to this one, or this member with a
   * connected majority.
   */
  readonly isLed: () => boolean;
}

export class AbsenceLog {
  /**
   * Whether the recorded absences cover this member's whole past. False if it has served clients in a multi-member
   * cluster without recording them; it then cannot know when the cluster had a leader without a given peer.
   */
  readonly isComplete: boolean;
  readonly #options: AbsenceLogOptions;
  readonly #file: AbsenceFile;
  readonly #until: Map<MemberId, number>;
  readonly #startedMs: number;
  #isCreated: boolean;
  #savedSeconds = 0;
  /** Since when the cluster has had a leader, monotonic ms. */
  #leaderSinceMs: number | undefined;

  constructor(options: AbsenceLogOptions) {
    const { markers, members, memberId, clock } = options;
    this.#options = options;
    this.#until = markers.read('gone-on-without');
    this.#file = markers.openAbsences();
    this.#startedMs = clock.mono();
    this.#isCreated = markers.has('gone-on-without');
    this.isComplete = this.#isCreated || members().length < 2 || !hasServedIn(members(), memberId);
    // Open the file, and reserve its space, before the disk can hang or fill up.
    if (this.isComplete) this.#file.writeNow(this.#until);
    this.#isCreated = this.isComplete;
  }

  /** For each absent member, how long ago the cluster last had a leader without it, in seconds. */
  get secondsAgo(): MemberTimes {
    this.update();
    // A recorded time in the future means that the clock is wrong, so clamp the age to 0.
    return new Map([...this.#until].map(([id, until]) => [id, Math.max(0, this.#nowSeconds - until)]));
  }

  /** How long the cluster has had a leader without interruption since this member started, in seconds. */
  get secondsWithLeader(): number {
    this.update();
    return this.#leaderSinceMs === undefined ? 0 : (this.#options.clock.mono() - this.#leaderSinceMs) / 1000;
  }

  /** Must be called every second. */
  update(): void {
    const { clock, memberId, members, transport, isLed } = this.#options;
    const [now, all, hasLeader] = [this.#nowSeconds, members(), isLed()];
    // Shortly after startup, do not record a peer that has never connected as absent. It may have legitimately forced a
    // new cluster while this member was down.
    const isEstablished = clock.mono() - this.#startedMs >= leaderlessMs;
    this.#leaderSinceMs = hasLeader ? (this.#leaderSinceMs ?? clock.mono()) : undefined;
    const before = [...this.#until.keys()].join();
    for (const { id } of all) {
      if (id === memberId) continue;
      if (transport.activeSince(id) !== undefined) this.#until.delete(id);
      else if (hasLeader && (isEstablished || transport.hasEverConnected(id))) this.#until.set(id, now);
    }
    // Forget peers that are no longer members. An empty member list only means that the store has not been read yet.
    if (all.length > 0) for (const id of this.#until.keys()) if (!all.some(byId(id))) this.#until.delete(id);
    const isDue = this.#until.size > 0 && Math.abs(now - this.#savedSeconds) >= saveSeconds;
    if ([...this.#until.keys()].join() !== before || (hasLeader && (isDue || !this.#isCreated))) this.#save();
  }

  close(): void {
    if (this.#until.size > 0) this.#file.writeNow(this.#until);
    this.#file.close();
  }

  get #nowSeconds(): number {
    return Math.floor(this.#options.clock.wall() / 1000);
  }

  #save(): void {
    this.#savedSeconds = this.#nowSeconds;
    this.#isCreated = true;
    this.#file.writeInBackground(this.#until);
  }
}
