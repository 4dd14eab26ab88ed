// Builders for the cluster states that the tests of Kubernetes pods share.
import type { Membership, PodMember, PodReport } from '../../../../src/ops/pod/facts.ts';
import { computeClusterId } from '../../../../src/server/membership/ids.ts';

/** The ID of a cluster that was bootstrapped with pods 0 to 2. In these tests, pod N has member ID N + 10. */
export const clusterId = computeClusterId([10n, 11n, 12n]);

export function list(ordinals: readonly number[], changes: Record<number, Partial<PodMember>> = {}): Membership {
  const members = ordinals.map((ordinal): PodMember => ({
    id: BigInt(ordinal + 10),
    ordinal,
    isLearner: false,
    stage: 'served',
    ...changes[ordinal],
  }));
  return { clusterId, members };
}

export const serving = (ordinal: number, membership = list([0, 1, 2])): PodReport => ({
  ordinal,
  state: 'serving',
  membership,
});
export const running = (ordinal: number, membership = list([0, 1, 2])): PodReport => ({
  ordinal,
  state: 'running',
  membership,
});
export const empty = (ordinal: number): PodReport => ({ ordinal, state: 'empty' });
export const used = (ordinal: number): PodReport => ({ ordinal, state: 'used' });
export const silent = (ordinal: number): PodReport => ({ ordinal, state: 'silent' });
