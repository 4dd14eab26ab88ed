/**
 * Finds members that came back without their data.
 *
 * A tsetcd stops then. An etcd stops only if another member answers while it starts. If it is the
 * first to start after a power failure, it votes as a new member, also for one that lacks writes which
 * it had acknowledged itself. So such a vote must not count.
 */
import type { MemberId } from '../../raft/types.ts';
import { hasMemberEverServed } from './peer-admission.ts';
import type { ClusterMember } from '../membership/member-json.ts';

export interface PeerDataLossDetectorOptions {
  readonly memberId: MemberId;
  /** The members in this member's store. */
  readonly members: () => readonly ClusterMember[];
}

export class PeerDataLossDetector {
  readonly #options: PeerDataLossDetectorOptions;
  readonly #ids = new Set<MemberId>();

  constructor(options: PeerDataLossDetectorOptions) {
    this.#options = options;
  }

  /**
   * Whether the vote of a peer that lists these members could cost acknowledged writes. It cannot when no
   * other member has data. And when most members lost theirs, they elect each other without this one: its
   * data is the best that is left.
   */
  isHarmful(peer: MemberId, theirs: readonly ClusterMember[]): boolean {
    const voters = this.#options.members().filter((m) => !m.isLearner);
    if (!hasMemberEverServed(voters.find((m) => m.id === peer)) || theirs.some(hasMemberEverServed)) {
      this.#ids.delete(peer);
      return false;
    }
    this.#ids.add(peer);
    const othersHaveData = voters.some((m) => m.id !== this.#options.memberId && !this.#ids.has(m.id));
    return othersHaveData && this.#ids.size <= voters.length / 2;
  }
}
