/** Findings about prefix quotas, and about what fills the store. */
import type { PrefixUsage } from '../../api/gen/tsetcdpb.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';
import { quotaWarningRatio } from '../../client/health/cluster-health.ts';
import type { DoctorFinding, RuleContext } from './rule-context.ts';
import { describeLargestPrefixes } from '../../client/health/space-advice.ts';

const formatQuotas = (quotas: readonly PrefixUsage[]): string =>
  quotas
    .map((q) => `${quoteIfUnprintable(q.prefix)}=${q.quotaBytes}`)
    .sort()
    .join(', ') || 'none';

export function* findQuotaProblems(c: RuleContext): Generator<DoctorFinding, void> {
  const members = [...(c.facts.usage ?? [])].map(([id, { quotas }]) => ({ name: c.nameOf(id), quotas }));
  if (new Set(members.map((m) => formatQuotas(m.quotas))).size > 1)
    yield {
      id: 'prefix-quotas-differ',
      severity: 'warning',
      what: `the members have different prefix quotas: ${members.map((m) => `${m.name} has ${formatQuotas(m.quotas)}`).join('; ')}`,
      remedy: 'start all members with the same --quota-prefix-bytes: each checks only the writes that it receives',
    };
  const nearlyFull = members.flatMap((m) => m.quotas).filter((q) => q.usedBytes > q.quotaBytes * quotaWarningRatio);
  for (const [prefix, { usedBytes, quotaBytes }] of new Map(nearlyFull.map((q) => [quoteIfUnprintable(q.prefix), q])))
    yield {
      id: 'prefix-quota-near',
      severity: 'warning',
      what: `the prefix ${prefix} uses ${humanBytes(usedBytes)} of its quota of ${humanBytes(quotaBytes)}, including history`,
      remedy: 'delete keys under it and compact, or raise --quota-prefix-bytes',
    };
}

/** Adds the largest prefixes to a finding about a full store. */
export function nameLargestPrefixes({ facts }: RuleContext, finding: DoctorFinding): DoctorFinding {
  const largest = [...(facts.usage?.values() ?? [])].flatMap((usage) => usage.largestPrefixes);
  if (finding.id !== 'quota-near' && finding.id !== 'no-space') return finding;
  return { ...finding, what: `${finding.what}. ${describeLargestPrefixes(largest)}` };
}
