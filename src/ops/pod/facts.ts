/** What the Helm chart's pods and jobs know when they decide. Pods are identified by their StatefulSet ordinal. */

export interface PodMember {
  readonly id: bigint;
  /** Undefined for a member that runs outside the StatefulSet. */
  readonly ordinal: number | undefined;
  readonly isLearner: boolean;
  /** Before it first serves clients, a member is `initial` if the cluster was bootstrapped with it, otherwise `added`. */
  readonly stage: 'initial' | 'added' | 'served';
}

export interface Membership {
  readonly clusterId: bigint;
  readonly members: readonly PodMember[];
}

/** A pod that the headless Service lists. */
export type PodReport = { readonly ordinal: number } & (
  | {
      /** A member runs. If it is `serving`, a quorum has confirmed its list; otherwise the list may be outdated. */
      readonly state: 'serving' | 'running';
      readonly membership: Membership;
      /** Why it did not serve. */
      readonly problem?: string;
    }
  | {
      /** No member runs, and the volume is `empty` or `used`; or the pod does not answer. */
      readonly state: 'empty' | 'used' | 'silent';
      readonly membership?: undefined;
      readonly problem?: string;
    }
);

/** The member lists that a quorum has confirmed. */
export function listConfirmed(pods: readonly PodReport[]): Membership[] {
  return pods.flatMap((pod) => (pod.state === 'serving' ? [pod.membership] : []));
}

export function hasSeveralClusters(lists: readonly Membership[]): boolean {
  return new Set(lists.map(({ clusterId }) => clusterId)).size > 1;
}

const stateTexts: Readonly<Record<PodReport['state'], string>> = {
  serving: 'serves',
  running: 'runs a member that does not serve',
  empty: 'has an empty volume',
  used: 'has data but runs no member',
  silent: 'does not answer',
};

export function describePods(pods: readonly PodReport[]): string {
  const texts = pods.map(
    ({ ordinal, state, problem }) =>
      `pod ${ordinal} ${stateTexts[state]}${problem === undefined ? '' : ` (${problem})`}`,
  );
  return texts.join('; ') || 'no other pod is in DNS';
}
