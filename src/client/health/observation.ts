/** The result of probing one endpoint, and helpers that identify the member behind it. */
import { diskStalledStatus } from '../../api/status.ts';
import { reportsMissingFiles } from './cluster-health.ts';
import type { ScrapedMetrics } from './metrics-text.ts';
import type { EndpointProbe } from './endpoint-probe.ts';

export type Observation = Pick<
  EndpointProbe,
  'endpoint' | 'address' | 'status' | 'metrics' | 'failure' | 'upMs' | 'knownMembers'
>;

/** The kinds of probe failure in which nothing responded. Any other kind proves that a member is running. */
const noResponseKinds: ReadonlySet<string> = new Set(['refused', 'silent', 'unknown-name', 'invalid-address']);
export const didEndpointRespond = ({ status, failure }: Pick<EndpointProbe, 'status' | 'failure'>): boolean =>
  status !== undefined || (failure !== undefined && !noResponseKinds.has(failure.kind));

/**
 * Returns the id of the member at an endpoint. If there is no status, for example because the login was rejected, the
 * id is taken from the metrics.
 */
export function observedMemberId({ status, metrics }: Pick<EndpointProbe, 'status' | 'metrics'>): bigint | undefined {
  return status?.header === undefined ? memberIdFromMetrics(metrics) : status.header.memberId;
}

/**
 * Returns the id of the member that served the metrics. Behind a load balancer, this may differ from the member that
 * sent the status.
 */
export function memberIdFromMetrics(metrics: ScrapedMetrics | undefined): bigint | undefined {
  const [, id] = /server_id="([0-9a-f]+)"/.exec(metrics?.all('etcd_server_id')[0]?.labels ?? '') ?? [];
  return id === undefined ? undefined : BigInt(`0x${id}`);
}

/** Whether the member reports itself as the leader. */
export const claimsLeadership = ({ status }: Pick<EndpointProbe, 'status'>): boolean =>
  status !== undefined && status.leader !== 0n && status.leader === status.header?.memberId;

/** Whether the member reports that it has a leader; undefined if neither its status nor its metrics show that. */
export function reportsHavingLeader({ status, metrics }: Pick<Observation, 'status' | 'metrics'>): boolean | undefined {
  if (status !== undefined) return status.leader !== 0n;
  const leader = metrics?.sum('etcd_server_has_leader');
  return leader === undefined ? undefined : leader > 0;
}

/** Whether the member reports that its disk is stalled, or its files are missing. etcd reports neither. */
export function reportsStalledDisk({ status, metrics }: Pick<Observation, 'status' | 'metrics'>): boolean {
  if (status === undefined) return metrics?.sum('tsetcd_disk_stalled') === 1;
  return status.errors.includes(diskStalledStatus.message) || reportsMissingFiles(status);
}

/** The metrics, if they come from the member that sent the status. */
export function metricsIfSameMember({
  status,
  metrics,
}: Pick<EndpointProbe, 'status' | 'metrics'>): ScrapedMetrics | undefined {
  return (memberIdFromMetrics(metrics) ?? observedMemberId({ status })) === observedMemberId({ status })
    ? metrics
    : undefined;
}

/** How long two members need to connect after startup, even on a busy machine, ms. */
const connectMs = 10_000;

/** Whether the member has been up long enough to connect to all its peers. */
export const hadTimeToConnectPeers = ({ upMs }: Pick<Observation, 'upMs'>): boolean =>
  upMs !== undefined && upMs > connectMs;
