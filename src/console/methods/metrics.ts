/** Extracts the plotted values from a member's metrics. */
import { parseMetricSamples, ScrapedMetrics, tsetcdVersionFromMetrics } from '../../client/health/metrics-text.ts';
import { idToHex } from '../bytes.ts';
import type { ConsoleResponse, PlotMetricName, MemberMetricsSample } from '../protocol.ts';
import { isGrpcProxyMember, memberCallConcurrency, reachableMemberUrls } from './cluster.ts';
import { type ConsoleRequest } from './request.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';
import { fetchCurrentMembers } from '../../client/health/member-list.ts';

const listMs = 2_000;

/** The metric that is summed for each plotted value. */
const series: Readonly<Record<PlotMetricName, string>> = {
  puts: 'etcd_mvcc_put_total',
  ranges: 'etcd_mvcc_range_total',
  txns: 'etcd_mvcc_txn_total',
  deletes: 'etcd_mvcc_delete_total',
  watchEvents: 'etcd_debugging_mvcc_events_total',
  syncSeconds: 'etcd_disk_wal_fsync_duration_seconds_sum',
  syncs: 'etcd_disk_wal_fsync_duration_seconds_count',
  applySeconds: 'etcd_server_apply_duration_seconds_sum',
  applies: 'etcd_server_apply_duration_seconds_count',
  dbBytes: 'etcd_mvcc_db_total_size_in_bytes',
  memoryBytes: 'process_resident_memory_bytes',
};
const plotNames = new Map(Object.entries(series).map(([plot, metric]) => [metric, plot as PlotMetricName]));

export function parsePlotMetrics(metrics: string): Readonly<Record<PlotMetricName, number>> {
  const sums = Object.fromEntries(Object.keys(series).map((plot) => [plot, 0])) as Record<PlotMetricName, number>;
  for (const { name, value } of parseMetricSamples(metrics)) {
    const plot = plotNames.get(name);
    if (plot !== undefined) sums[plot] += value;
  }
  return sums;
}

const parseRelease = (metrics: string): string | undefined =>
  tsetcdVersionFromMetrics(new ScrapedMetrics(/^tsetcd_build_info.*\n/m.exec(metrics)?.[0] ?? ''));

export async function handleMetrics({
  access,
  clock,
  signal,
}: ConsoleRequest<'figures'>): Promise<ConsoleResponse<'figures'>> {
  const members = await fetchCurrentMembers(access.client, { timeoutMs: listMs, signal });
  return {
    members: await mapWithConcurrency(members, memberCallConcurrency, async (m): Promise<MemberMetricsSample> => {
      const line = { id: idToHex(m.ID), name: m.name, at: clock.wall() };
      for (const url of reachableMemberUrls(access, m)) {
        // Ignore errors, since the cluster view already reports unreachable members and the reason.
        const metrics = await access.metrics([url]).catch(() => '');
        if (isGrpcProxyMember(m) ? metrics !== '' : metrics.includes(`server_id="${idToHex(m.ID)}"`))
          return { ...line, values: parsePlotMetrics(metrics), release: parseRelease(metrics), at: clock.wall() };
      }
      return line;
    }),
  };
}
