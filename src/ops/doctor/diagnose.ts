/** Derives findings from facts. A pure function, so that tests can simulate every problem. */
import { RuleContext, type DoctorFinding } from './rule-context.ts';
import type { DoctorFacts } from './facts.ts';
import { findMetricProblems } from './metric-rules.ts';
import { findMemberProblems } from './member-rules.ts';
import { findConnectivityProblems } from './connectivity-rules.ts';

export interface DoctorReport {
  /** `unknown`: the checks that ran found nothing, but the members could not be checked. */
  readonly verdict: 'healthy' | 'warning' | 'critical' | 'unknown';
  /** Number of members; 0 if they could not be listed. */
  readonly members: number;
  /** Fault tolerance: the number of members that may fail before the cluster can no longer write. */
  readonly spare: number;
  readonly findings: readonly DoctorFinding[];
  readonly unseen: readonly string[];
}

export function diagnoseCluster(facts: DoctorFacts, program: string): DoctorReport {
  const c = new RuleContext(facts, program);
  const found = [...findMemberProblems(c), ...findConnectivityProblems(c), ...findMetricProblems(c)];
  const findings = [
    ...found.filter((f) => f.severity === 'critical'),
    ...found.filter((f) => f.severity === 'warning'),
  ];
  const { members, leader, faultTolerance } = c.health;
  return {
    verdict: findings[0]?.severity ?? (c.met.length === 0 || facts.members === undefined ? 'unknown' : 'healthy'),
    // The member list is unknown if only learners or proxies responded, since they do not report it.
    members: facts.members === undefined ? 0 : members.length,
    // Without a leader, report a fault tolerance of 0. With one, report at least 0: a leader proves that there is a
    // quorum, even if too few members could be reached from here.
    spare: leader === 0n && faultTolerance > 0 ? 0 : Math.max(0, faultTolerance),
    findings,
    unseen: facts.unseen,
  };
}
