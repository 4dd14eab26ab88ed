/**
 * The members and their roles. A joint configuration has two sets of voters, the incoming and the outgoing half.
 * Immutable: a configuration change creates a new object.
 */
import type { ConfState, MemberId } from '../types.ts';

export interface MembershipConfig {
  /** The voters; in a joint configuration, those of the incoming half. */
  readonly voters: ReadonlySet<MemberId>;
  /** The voters of the outgoing half of a joint configuration; otherwise empty. */
  readonly votersOutgoing: ReadonlySet<MemberId>;
  /** Learners are never voters of either half. */
  readonly learners: ReadonlySet<MemberId>;
  /** Voters of the outgoing half that become learners when the joint configuration ends. */
  readonly learnersNext: ReadonlySet<MemberId>;
  readonly autoLeave: boolean;
}

export const emptyMembershipConfig: MembershipConfig = {
  voters: new Set(),
  votersOutgoing: new Set(),
  learners: new Set(),
  learnersNext: new Set(),
  autoLeave: false,
};

export function isJointConfig(config: MembershipConfig): boolean {
  return config.votersOutgoing.size > 0;
}

/** All members, in ascending order of their ids. */
export function configMemberIds(config: MembershipConfig): MemberId[] {
  return sortedIds(new Set([...config.voters, ...config.votersOutgoing, ...config.learners, ...config.learnersNext]));
}

/** Converts a configuration to raft's ConfState, with ascending ids as in etcd. */
export function configToConfState(config: MembershipConfig): ConfState {
  return {
    voters: sortedIds(config.voters),
    learners: sortedIds(config.learners),
    votersOutgoing: sortedIds(config.votersOutgoing),
    learnersNext: sortedIds(config.learnersNext),
    autoLeave: config.autoLeave,
  };
}

/** Describes why a configuration is invalid; undefined if it is valid. */
export function validateMembershipConfig(config: MembershipConfig): string | undefined {
  for (const id of config.learners) {
    if (config.voters.has(id) || config.votersOutgoing.has(id))
      return `${id.toString(16)} is both a learner and a voter`;
  }
  for (const id of config.learnersNext) {
    if (!config.votersOutgoing.has(id))
      return `${id.toString(16)} is about to become a learner, but is not an outgoing voter`;
    if (config.voters.has(id)) return `${id.toString(16)} is about to become a learner, but is also an incoming voter`;
  }
  if (!isJointConfig(config) && config.autoLeave) return 'automatic leave without a joint configuration';
  if (config.voters.size === 0 && (config.learners.size > 0 || isJointConfig(config))) return 'no voters';
  return undefined;
}

function sortedIds(ids: ReadonlySet<MemberId>): MemberId[] {
  return [...ids].sort((a, b) => (a < b ? -1 : a > b ? 1 : 0));
}
