/**
 * Measures current disk and network latency. A member's histograms are cumulative since its start, so two samples are
 * compared. A member measures its peer round-trip time only twice a minute, so linearizable reads are timed instead.
 */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import { RpcError } from '../../api/status.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import { Client } from '../../client/client.ts';
import { etcdErrorName } from '../../client/errors.ts';
import { ScrapedMetrics } from '../../client/health/metrics-text.ts';
import { metricsIfSameMember, memberIdFromMetrics } from '../../client/health/observation.ts';
import { parseEndpoint } from '../../client/options.ts';
import { findSuspectedSilentMembers } from '../../client/health/silent-members.ts';
import { probeHttp, type ProbeOptions, type EndpointProbe } from '../../client/health/endpoint-probe.ts';
import { sleep } from '../../base/sleep.ts';
import type { OperationClock } from '../../base/clock.ts';

/**
 * Duration of one round of disk sampling, ms. Rounds repeat while there are too few slow operations to be conclusive.
 */
const roundMs = 1000;
const roundsMax = 3;
/** Slow operations are significant once there are this many, or once they total this many seconds. */
const slowOperationThresholds = { times: 3, seconds: 1 };
/**
 * Number of linearizable reads, and of serializable reads, that are timed. The fastest of each is used, to exclude
 * momentary load.
 */
const readsTimed = 3;

export interface MemberLatencySample {
  readonly member: bigint;
  readonly metrics?: ScrapedMetrics | undefined;
  /**
   * The first sample of the member's metrics, the baseline for `metrics`; undefined if the member has restarted since.
   */
  readonly before?: ScrapedMetrics | undefined;
  /** How much longer a linearizable read takes than a serializable one, ms. */
  readonly majorityMs?: number | undefined;
}

/** The name of a disk latency metric, and the thresholds in seconds from which an operation is slow. */
export interface DiskLatencyLimits {
  readonly name: string;
  readonly warning: number;
  readonly critical: number;
}

export interface SlowDiskEvidence {
  readonly severity: 'warning' | 'critical';
  readonly times: number;
  readonly of: number;
  readonly seconds: number;
}

/**
 * Reports a slow disk if more than 1% of its operations exceeded a latency threshold; otherwise returns undefined.
 * `isSure` is false if there were too few slow operations to be conclusive.
 */
export function detectSlowDisk(
  { metrics, before }: MemberLatencySample,
  limits: DiskLatencyLimits,
): (SlowDiskEvidence & { readonly isSure: boolean }) | undefined {
  const found = (['critical', 'warning'] as const).flatMap((severity) => {
    const { count: times = 0, of = 0, bound = 0 } = metrics?.above(limits.name, limits[severity], before) ?? {};
    if (times * 100 <= of) return [];
    return [
      {
        severity,
        times,
        of,
        seconds: bound,
        isSure: times >= slowOperationThresholds.times || times * bound >= slowOperationThresholds.seconds,
      },
    ];
  });
  return found.find((f) => f.isSure) ?? found[0];
}

/** Returns the probes with their metrics replaced by the newer ones from the latency measurement. */
export function probesWithLatestMetrics(
  probes: readonly EndpointProbe[],
  latencies: readonly MemberLatencySample[],
): readonly EndpointProbe[] {
  return probes.map((v) => {
    const metrics = latencies.find((p) => p.member === memberIdFromMetrics(v.metrics))?.metrics;
    return metrics === undefined ? v : { ...v, metrics };
  });
}

interface LatencyOptions {
  readonly clock: OperationClock;
  /** When the metrics were first read, by `clock.mono`. */
  readonly sinceMs: number;
  readonly disks: readonly DiskLatencyLimits[];
  readonly isStalled: boolean;
  /** The members of the cluster. Rounds continue while the leader has not heard from one of them. */
  readonly listed?: readonly Member[] | undefined;
}

/** @param probes  probes with the first sample of the metrics */
export async function measureMemberLatencies(
  probes: readonly EndpointProbe[],
  probeOptions: ProbeOptions,
  { clock, sinceMs, disks, isStalled, listed = [] }: LatencyOptions,
): Promise<MemberLatencySample[]> {
  const members = new Map(
    probes.flatMap((v) => (v.status?.header === undefined ? [] : [[v.status.header.memberId, v] as const])),
  );
  const measured = [...members].map(async ([member, v]) => ({
    member,
    majorityMs: isStalled || members.size < 2 ? undefined : await measureQuorumReadMs(v, probeOptions, clock),
    metrics: metricsIfSameMember(v),
  }));
  const first = await Promise.all(measured);
  if (first.every((p) => p.metrics === undefined)) return first;
  for (let round = 1; ; round++) {
    await sleep(clock, sinceMs + round * roundMs - clock.mono());
    const latencies = await Promise.all(
      first.map((p) => rereadMetrics(p, members.get(p.member)?.endpoint ?? '', probeOptions)),
    );
    const isOpen = latencies.some((p) => disks.some((limits) => detectSlowDisk(p, limits)?.isSure === false));
    const isDoubted = findSuspectedSilentMembers(listed, probes, probesWithLatestMetrics(probes, latencies)).length > 0;
    if (round === roundsMax || !(isOpen || isDoubted)) return latencies;
  }
}

async function rereadMetrics(
  { metrics: before, ...latency }: MemberLatencySample,
  endpoint: string,
  probeOptions: ProbeOptions,
): Promise<MemberLatencySample> {
  if (before === undefined) return latency;
  const { code, body = '' } = await probeHttp(
    parseEndpoint(endpoint, probeOptions.client.tls !== undefined),
    '/metrics',
    probeOptions,
  );
  if (code !== 200) return latency;
  const metrics = new ScrapedMetrics(body);
  // Behind a load balancer, another member may have answered.
  if ((memberIdFromMetrics(metrics) ?? latency.member) !== latency.member) return latency;
  // After a restart, the member's counters begin at zero.
  const isSame = metrics.sum('process_start_time_seconds') === before.sum('process_start_time_seconds');
  return { ...latency, metrics, before: isSame ? before : undefined };
}

async function measureQuorumReadMs(
  { endpoint, status }: EndpointProbe,
  probeOptions: ProbeOptions,
  clock: OperationClock,
): Promise<number | undefined> {
  if (status === undefined || status.isLearner || status.leader === 0n) return undefined;
  const client = new Client({
    ...probeOptions.client,
    endpoints: [endpoint],
    connectTimeoutMs: probeOptions.probeTimeoutMs,
    failFast: true,
  });
  const fastest = async (serializable: boolean): Promise<number> => {
    const took: number[] = [];
    while (took.length < readsTimed) {
      const beganMs = clock.mono();
      await client
        .call(
          KV.range,
          { key: utf8Bytes('health'), countOnly: true, serializable },
          { timeoutMs: probeOptions.probeTimeoutMs },
        )
        .catch(ignoreAuthError);
      took.push(clock.mono() - beganMs);
    }
    return Math.min(...took);
  };
  try {
    const wayMs = await fastest(true);
    return Math.max(0, (await fastest(false)) - wayMs);
  } catch (error) {
    if (error instanceof RpcError) return undefined;
    throw error;
  } finally {
    client.close();
  }
}

/** Permissions are checked after the quorum has confirmed the read, so a denied read can still be timed. */
function ignoreAuthError(error: unknown): void {
  if (!(error instanceof RpcError && etcdErrorName(error.status) === 'permissionDenied')) throw error;
}
