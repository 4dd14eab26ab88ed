/**
 * Moves leadership away from a slow disk, but only to members that are demonstrably faster (rule F-11).
 *
 * While one write of the leader is overdue, it appends empty entries (probes), each after a quorum of the other voters
 * has synced the previous one. If they sync several in a row before the leader's single write completes, they are that
 * many times faster, and can elect a leader without it. The reverse cannot hold as well, so leadership does not flap.
 */
import { emptyBytes } from '../../base/bytes.ts';
import { formatDuration } from '../../base/duration.ts';
import { majoritySize } from '../../base/majority.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import type { MemberComponentOptions } from './component-options.ts';

/** The number of probes. It exceeds the number of syncs in the longest WAL write, which starts a new segment. */
const probesNeeded = 4;

export interface HandoverFacts {
  /** How long the leader's current write has taken so far, ms. */
  readonly waitMs: number;
  readonly electionMs: number;
  /** The number of probes appended during that write. */
  readonly probes: number;
  /** The other voters that have synced the last probe; before the first, an entry that the leader is waiting for. */
  readonly ahead: readonly MemberId[];
  readonly voterCount: number;
}

export function decideHandover(facts: HandoverFacts): 'stay' | 'probe' | 'transfer' {
  const { waitMs, electionMs, probes, ahead, voterCount } = facts;
  if (waitMs < electionMs / 2 || ahead.length < majoritySize(voterCount)) return 'stay';
  if (probes < probesNeeded) return 'probe';
  return waitMs >= electionMs ? 'transfer' : 'stay';
}

type SlowLeaderOptions = Pick<MemberComponentOptions, 'config' | 'log' | 'memberId' | 'raft'>;

export class SlowLeaderHandover {
  readonly #options: SlowLeaderOptions;
  #waitMs = 0;
  #probes = 0;
  #lastProbeIndex = 0;
  #transfers = 0;

  constructor(options: SlowLeaderOptions) {
    this.#options = options;
  }

  /** Call this on every tick. `waitMs` is 0 unless this member is the leader and waits for its disk. */
  check(waitMs: number, isStalled: boolean): void {
    const { config, memberId, raft } = this.#options;
    if (waitMs <= this.#waitMs) this.#probes = 0;
    this.#waitMs = waitMs;
    // Waiting for earlier probes is no reason for more, or a slow leader would never become idle.
    const isIdle = this.#probes === 0 && raft.lastIndex === this.#lastProbeIndex && !isStalled;
    if (waitMs === 0 || isIdle) return;
    const { applied, confState, leadTransferee, progress } = raft.status();
    if (leadTransferee !== noMemberId) return;
    const index = this.#probes === 0 ? applied + 1 : this.#lastProbeIndex;
    const ahead = confState.voters.filter((id) => id !== memberId && (progress.get(id)?.match ?? 0) >= index);
    const voterCount = confState.voters.length;
    const decision = decideHandover({ waitMs, electionMs: config.electionMs, probes: this.#probes, ahead, voterCount });
    if (decision === 'probe' && raft.propose(emptyBytes) === 'ok') {
      this.#probes++;
      this.#lastProbeIndex = raft.lastIndex;
    }
    // If a transfer fails, the next one goes to another voter.
    if (decision === 'transfer') this.#transfer(ahead[this.#transfers++ % ahead.length] as MemberId);
  }

  #transfer(to: MemberId): void {
    const { config, log, memberId, raft } = this.#options;
    log.warn('leader cannot write to its disk; handing leadership over', {
      'local-member-id': memberId,
      'transferee-member-id': to,
      took: formatDuration(this.#waitMs),
      'expected-duration': formatDuration(config.electionMs),
    });
    this.#probes = 0;
    raft.transferLeader(to);
  }
}
