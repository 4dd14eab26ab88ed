/** Asks the members for their busiest clients and prefix quotas. etcd has no such report, and only root may see it. */
import { Usage, type UsageResponse } from '../../api/gen/tsetcdpb.ts';
import { Code, RpcError } from '../../api/status.ts';
import { Client } from '../../client/client.ts';
import { quotaWarningRatio } from '../../client/health/cluster-health.ts';
import type { EndpointProbe, ProbeOptions } from '../../client/health/endpoint-probe.ts';
import { indexScanMs } from '../../client/health/space-advice.ts';
import { formatRpcError } from '../../client/rpc-error-text.ts';

/** Returns the reports by member id. If a store is nearly full, one of them has the largest prefixes. */
export async function fetchUsageReports(
  probes: readonly EndpointProbe[],
  options: ProbeOptions,
  hasAlarm: boolean,
): Promise<{ readonly reports: ReadonlyMap<bigint, UsageResponse>; readonly unseen: readonly string[] }> {
  const unseen: string[] = [];
  const responding = probes.flatMap(({ endpoint, status }) => (status === undefined ? [] : [{ endpoint, ...status }]));
  const members = new Map(responding.map((member) => [member.header?.memberId ?? 0n, member]));
  const full = [...members.values()].find(
    (m) => hasAlarm || (m.dbSizeQuota > 0 && m.dbSize > m.dbSizeQuota * quotaWarningRatio),
  );
  const reports = [...members].map(async ([id, member]): Promise<[bigint, UsageResponse][]> => {
    const client = new Client({ ...options.client, endpoints: [member.endpoint], failFast: true });
    const largestPrefixes = member === full;
    const timeoutMs = largestPrefixes ? indexScanMs : options.probeTimeoutMs;
    try {
      return [[id, await client.call(Usage.report, { largestPrefixes }, { timeoutMs })]];
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      if (error.code !== Code.Unimplemented && !member.isLearner)
        unseen.push(`prefix quotas and the busiest clients: ${formatRpcError(error)}`);
      return [];
    } finally {
      client.close();
    }
  });
  return { reports: new Map((await Promise.all(reports)).flat()), unseen };
}
