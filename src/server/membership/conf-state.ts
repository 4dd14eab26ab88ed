/**
 * Compares raft's ConfState with the member list in the store, which is authoritative. A configuration change may be
 * committed but then rejected when it is applied, so the log can name a member that was never added. If such an ID
 * counted as a voter, it would count towards every quorum but never respond.
 */
import { utf8Text } from '../../base/bytes.ts';
import type { ConfState, MemberId } from '../../raft/types.ts';
import type { BackendView } from '../../store/backend.ts';
import { decodeMember, type ClusterMember } from './member-json.ts';

/**
 * Reads the members from a store, without those that were ever removed: some releases of etcd 3.5
 * put removed members back into the bucket at a restart.
 */
export function readStoredMembers(store: Pick<BackendView, 'entries'>): ClusterMember[] {
  const removed = new Set(store.entries('members_removed').map(([key]) => utf8Text(key)));
  return store
    .entries('members')
    .filter(([key]) => !removed.has(utf8Text(key)))
    .map(([, value]) => decodeMember(value));
}

/** @throws SyntaxError for a key that is not a member ID */
export function readRemovedIds(store: Pick<BackendView, 'entries'>): MemberId[] {
  return store.entries('members_removed').map(([key]) => BigInt(`0x${utf8Text(key)}`));
}

export function readClusterVersion(store: Pick<BackendView, 'entries'>): string | undefined {
  const version = store.entries('cluster').find(([key]) => utf8Text(key) === 'clusterVersion')?.[1];
  return version === undefined ? undefined : utf8Text(version);
}

/** The configuration that corresponds to these members. */
export function confStateOfMembers(members: readonly ClusterMember[]): ConfState {
  const ids = (learners: boolean): MemberId[] =>
    members
      .filter((m) => m.isLearner === learners)
      .map((m) => m.id)
      .sort((a, b) => (a < b ? -1 : 1));
  return { voters: ids(false), learners: ids(true), votersOutgoing: [], learnersNext: [], autoLeave: false };
}

/** The ids in a configuration that do not belong to `known`, ascending. */
export function unknownIdsInConfState(confState: ConfState, known: ReadonlySet<MemberId>): MemberId[] {
  const { voters, votersOutgoing, learners, learnersNext } = confState;
  const ids = new Set([...voters, ...votersOutgoing, ...learners, ...learnersNext]);
  return [...ids].filter((id) => !known.has(id)).sort((a, b) => (a < b ? -1 : 1));
}

/** The configuration with only the ids in `known`. */
export function confStateWithoutUnknownIds(confState: ConfState, known: ReadonlySet<MemberId>): ConfState {
  const kept = (ids: readonly MemberId[]): MemberId[] => ids.filter((id) => known.has(id));
  const votersOutgoing = kept(confState.votersOutgoing);
  return {
    voters: kept(confState.voters),
    learners: kept(confState.learners),
    votersOutgoing,
    learnersNext: kept(confState.learnersNext),
    autoLeave: confState.autoLeave && votersOutgoing.length > 0,
  };
}
