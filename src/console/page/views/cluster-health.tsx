/** The cluster's name and health, as the header shows them on every view. */
import type { JSX } from 'preact';
import type { ClusterOverview, CurrentUserInfo, HealthFinding, MemberOverview } from '../../protocol.ts';
import type { ChangeFeedProblem } from '../feed.ts';
import { t } from '../texts.ts';

/** Whether a finding means that writes fail or get lost. Others are warnings. */
export const isOutage = ({ kind }: HealthFinding): boolean =>
  ['no-leader', 'no-space', 'corrupt', 'two-clusters'].includes(kind);

/** Returns how many voting members take part in the quorum, and how many there are. */
export function countVotersUp(members: readonly MemberOverview[]): readonly [number, number] {
  const voters = members.filter((m) => !m.learner);
  const up = voters.filter((m) => (m.presence === undefined ? m.status !== undefined : m.takesPart !== false));
  return [up.length, voters.length];
}

function summarizeHealth(
  state: ClusterOverview | undefined,
  problem: ChangeFeedProblem | undefined,
  slowDiskCount: number,
): readonly [level: string, text: string] {
  if (problem !== undefined) return ['bad', t.health[problem.kind]];
  // If no member has a status although the watch works, the members are up and this user just may not read their
  // status.
  if (state === undefined || state.members.every((m) => m.status === undefined)) return ['unknown', t.health.unknown];
  const outage = state.findings.find(isOutage)?.kind;
  if (outage !== undefined) return ['bad', t.health[outage as 'no-leader']];
  const [up, all] = countVotersUp(state.members);
  if (up < all) return ['warn', t.health.up(up, all)];
  const warnings = state.findings.length + slowDiskCount;
  return warnings > 0 ? ['warn', t.health.warnings(warnings)] : ['good', t.health.healthy];
}

export interface ClusterBadgeProps {
  readonly me: CurrentUserInfo;
  readonly state: ClusterOverview | undefined;
  readonly trouble: ChangeFeedProblem | undefined;
  /** Known only while the cluster view measures it. */
  readonly slowDiskCount: number;
  readonly onOpen: () => void;
}

/** etcd clusters have no name: without a CLI context, the first endpoint is shown instead. */
export function ClusterBadge({ me, state, trouble, slowDiskCount, onOpen }: ClusterBadgeProps): JSX.Element {
  const [level, text] = summarizeHealth(state, trouble, slowDiskCount);
  return (
    <>
      <bdi class="cluster-name" title={t.health.about(me.clusterId, me.endpoints)}>
        {me.context?.name ?? me.endpoints[0]?.replace(/^\w+:\/\//, '')}
      </bdi>
      {me.context?.protected === true && <span class="badge protected">{t.health.protected}</span>}
      <button type="button" class={`health ${level}`} onClick={onOpen}>
        {text}
      </button>
    </>
  );
}
