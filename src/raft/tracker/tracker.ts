/**
 * The members of the current configuration and the progress of each. Counts commits, votes and
 * active members.
 */
import { mustExist } from '../../base/invariant.ts';
import {
  configToConfState,
  emptyMembershipConfig,
  configMemberIds,
  type MembershipConfig,
} from '../confchange/config.ts';
import { jointCommittedIndex, jointVoteResult } from '../quorum/joint.ts';
import type { VoteResult } from '../quorum/majority.ts';
import type { ConfState, MemberId } from '../types.ts';
import { Progress } from './progress.ts';

export class ProgressTracker {
  readonly #maxInflightMsgs: number;
  #config: MembershipConfig = emptyMembershipConfig;
  #byId: ReadonlyMap<MemberId, Progress> = new Map();
  #all: readonly Progress[] = [];
  #incoming: readonly Progress[] = [];
  #outgoing: readonly Progress[] = [];

  constructor(maxInflightMsgs: number) {
    this.#maxInflightMsgs = maxInflightMsgs;
  }

  get config(): MembershipConfig {
    return this.#config;
  }

  /** The progress of all members, sorted by id, so that messages are sent in a deterministic order. */
  get members(): readonly Progress[] {
    return this.#all;
  }

  get(id: MemberId): Progress | undefined {
    return this.#byId.get(id);
  }

  isVoter(id: MemberId): boolean {
    return this.#config.voters.has(id) || this.#config.votersOutgoing.has(id);
  }

  /** Whether there is only one voter. */
  get isSingleVoter(): boolean {
    return this.#incoming.length === 1 && this.#outgoing.length === 0;
  }

  /** Whether there are two voters, which must agree on everything. */
  get hasTwoVoters(): boolean {
    return this.#incoming.length === 2 && this.#outgoing.length === 0;
  }

  /** Whether there is only one member, counting learners too. */
  get isLone(): boolean {
    return this.#byId.size <= 1;
  }

  confState(): ConfState {
    return configToConfState(this.#config);
  }

  /**
   * Adopts a new configuration. Existing members keep their progress; new ones are probed from
   * `lastIndex`.
   */
  adopt(config: MembershipConfig, lastIndex: number): void {
    const byId = new Map<MemberId, Progress>();
    for (const id of configMemberIds(config)) {
      const isLearner = config.learners.has(id);
      const progress = this.#byId.get(id) ?? new Progress(id, lastIndex, isLearner, this.#maxInflightMsgs);
      progress.isLearner = isLearner;
      byId.set(id, progress);
    }
    this.#config = config;
    this.#byId = byId;
    this.#all = [...byId.values()];
    const member = (id: MemberId): Progress => mustExist(byId.get(id), 'every voter has a progress');
    this.#incoming = [...config.voters].map(member);
    this.#outgoing = [...config.votersOutgoing].map(member);
  }

  /** The highest index that a quorum has in its durable logs. */
  committedIndex(): number {
    const single = this.#incoming[0];
    if (single !== undefined && this.isSingleVoter) return single.match;
    return this.quorumIndex(matchOf);
  }

  /** The highest value of `of` that a quorum has reached; Infinity without voters. */
  quorumIndex(of: (progress: Progress) => number): number {
    return jointCommittedIndex(this.#incoming.map(of), this.#outgoing.map(of));
  }

  /** Whether these members, which may be the same one, are a quorum by themselves. */
  isQuorum(a: MemberId, b: MemberId): boolean {
    return this.quorumIndex(({ id }) => (id === a || id === b ? 1 : 0)) === 1;
  }

  clearVotes(): void {
    for (const progress of this.#all) progress.vote = undefined;
  }

  /** Records a vote. Only the first one of each member counts. */
  recordVote(id: MemberId, granted: boolean): void {
    const progress = this.#byId.get(id);
    if (progress !== undefined) progress.vote ??= granted;
  }

  /** Number of granted and refused votes. */
  votes(): { readonly granted: number; readonly refused: number } {
    let granted = 0;
    let refused = 0;
    for (const { id, vote } of this.#all) {
      if (vote === undefined || !this.isVoter(id)) continue;
      if (vote) granted++;
      else refused++;
    }
    return { granted, refused };
  }

  voteResult(): VoteResult {
    return jointVoteResult(this.#incoming.map(voteOf), this.#outgoing.map(voteOf));
  }

  /** Whether a quorum has responded since the `recentActive` flags were last cleared. */
  isQuorumActive(): boolean {
    return jointVoteResult(this.#incoming.map(activeOf), this.#outgoing.map(activeOf)) === 'won';
  }
}

function matchOf(progress: Progress): number {
  return progress.match;
}

function voteOf(progress: Progress): boolean | undefined {
  return progress.vote;
}

function activeOf(progress: Progress): boolean {
  return progress.recentActive;
}
