/** Decides the next step of the job that runs before the number of pods changes. README.md has the decision table. */
import { hasMajority } from '../../base/majority.ts';
import { describePods, hasSeveralClusters, listConfirmed, type PodMember, type PodReport } from './facts.ts';

export type ScaleDownDecision =
  | { readonly action: 'pass' }
  | { readonly action: 'remove'; readonly member: PodMember }
  | { readonly action: 'wait'; readonly reason: string };

export function decideScaleDown(replicas: number, pods: readonly PodReport[]): ScaleDownDecision {
  const leaves = ({ ordinal = -1 }: PodMember | PodReport): boolean => ordinal >= replicas;
  const wait = (why: string): ScaleDownDecision => ({ action: 'wait', reason: `${why}: ${describePods(pods)}` });
  const confirmed = listConfirmed(pods);
  const [cluster] = confirmed;
  if (cluster === undefined || hasSeveralClusters(confirmed)) {
    const mayLoseVoter = pods.some(
      (pod) => (leaves(pod) && pod.state !== 'empty') || pod.membership?.members.some((m) => leaves(m) && !m.isLearner),
    );
    // An upgrade that removes no member may be what repairs the cluster.
    return mayLoseVoter ? wait('removing members needs one cluster with a quorum') : { action: 'pass' };
  }
  const serves = (m: PodMember): boolean => pods.some((pod) => pod.ordinal === m.ordinal && pod.state === 'serving');
  // Members that do not serve go first, so that every intermediate cluster has a quorum if the last one has.
  const leaving = cluster.members.filter(leaves).sort((a, b) => Number(serves(a)) - Number(serves(b)));
  const [member] = leaving;
  if (member === undefined) return { action: 'pass' };
  const staying = cluster.members.filter((m) => !leaves(m) && !m.isLearner);
  // Members outside the StatefulSet are not probed. The cluster itself refuses a removal if too many of them are down.
  const available = staying.filter((m) => m.ordinal === undefined || serves(m));
  return hasMajority(available.length, staying.length)
    ? { action: 'remove', member }
    : wait('the remaining members would have no quorum');
}
