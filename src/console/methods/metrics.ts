/** Extracts the plotted values from a member's metrics. */
import { parseMetricSamples } from '../../client/health/metrics-text.ts';
import { idToHex } from '../bytes.ts';
import type { ConsoleResponse, PlotMetricName, MemberMetricsSample } from '../protocol.ts';
import { isGrpcProxyMember, memberCallConcurrency, fetchMemberList, reachableMemberUrls } from './cluster.ts';
import { mapWithConcurrency, type ConsoleRequest } from './request.ts';

const listMs = 2_000;

/** The metric that is summed for each plotted value. With `labels`, only matching series are included. */
const series: Readonly<Record<PlotMetricName, { readonly name: string; readonly labels?: string }>> = {
  puts: { name: 'etcd_mvcc_put_total' },
  ranges: { name: 'etcd_mvcc_range_total' },
  txns: { name: 'etcd_mvcc_txn_total' },
  deletes: { name: 'etcd_mvcc_delete_total' },
  watchEvents: { name: 'etcd_debugging_mvcc_events_total' },
  syncSeconds: { name: 'etcd_disk_wal_fsync_duration_seconds_sum' },
  syncs: { name: 'etcd_disk_wal_fsync_duration_seconds_count' },
  commitSeconds: { name: 'etcd_disk_backend_commit_duration_seconds_sum' },
  commits: { name: 'etcd_disk_backend_commit_duration_seconds_count' },
  applySeconds: { name: 'etcd_server_apply_duration_seconds_sum' },
  applies: { name: 'etcd_server_apply_duration_seconds_count' },
  calls: { name: 'grpc_server_handled_total', labels: 'grpc_type="unary"' },
  dbBytes: { name: 'etcd_mvcc_db_total_size_in_bytes' },
  dbBytesInUse: { name: 'etcd_mvcc_db_total_size_in_use_in_bytes' },
  memoryBytes: { name: 'process_resident_memory_bytes' },
  watchers: { name: 'etcd_debugging_mvcc_watcher_total' },
};
const wanted = Object.entries(series) as [PlotMetricName, { readonly name: string; readonly labels?: string }][];

export function parsePlotMetrics(metrics: string): Readonly<Record<PlotMetricName, number>> {
  const sums = Object.fromEntries(wanted.map(([figure]) => [figure, 0])) as Record<PlotMetricName, number>;
  const byName = new Map(wanted.map(([figure, { name, labels }]) => [name, { figure, labels: labels ?? '' }]));
  for (const { name, labels, value } of parseMetricSamples(metrics)) {
    const known = byName.get(name);
    if (known !== undefined && labels.includes(known.labels)) sums[known.figure] += value;
  }
  return sums;
}

export async function handleMetrics({
  access,
  clock,
  signal,
}: ConsoleRequest<'figures'>): Promise<ConsoleResponse<'figures'>> {
  const members = await fetchMemberList(access, { timeoutMs: listMs, signal });
  return {
    members: await mapWithConcurrency(members, memberCallConcurrency, async (m): Promise<MemberMetricsSample> => {
      const line = { id: idToHex(m.ID), name: m.name, at: clock.wall() };
      for (const url of reachableMemberUrls(access, m)) {
        // The cluster view says which member is unreachable, and why.
        const metrics = await access.metrics([url]).catch(() => '');
        if (isGrpcProxyMember(m) ? metrics !== '' : metrics.includes(`server_id="${idToHex(m.ID)}"`))
          return { ...line, values: parsePlotMetrics(metrics), at: clock.wall() };
      }
      return line;
    }),
  };
}
