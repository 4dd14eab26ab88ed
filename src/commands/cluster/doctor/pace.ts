/**
 * Measures how fast disks and network are now. The histograms of a member count since its start, so
 * two readings are compared. A member notes the way to the others only twice a minute, so reads are
 * timed that a majority has to confirm.
 */
import type { Member } from '../../../api/gen/etcdserverpb.ts';
import { KV } from '../../../api/gen/methods.ts';
import { RpcError } from '../../../api/status.ts';
import { utf8 } from '../../../base/bytes.ts';
import { Client } from '../../../client/client.ts';
import { reasonOf } from '../../../client/errors.ts';
import { Metrics } from '../../../client/metrics-text.ts';
import { ownMetrics, sourceOf } from '../../../client/sighting.ts';
import { parseEndpoint } from '../../../client/options.ts';
import { doubtedOf } from '../../../client/unheard.ts';
import { lookByHttp, type Looking, type Visit } from '../../../client/visit.ts';

/** How long the disks are watched, ms; repeated while a few slow operations prove nothing yet. */
const roundMs = 1000;
const roundsMax = 3;
/** So many slow operations are no accident; nor are fewer that took so many seconds together. */
const slow = { times: 3, seconds: 1 };
/** Number of reads of each kind that are timed. The fastest counts, which no busy moment delayed. */
const readsTimed = 3;

export interface Pace {
  readonly member: bigint;
  readonly metrics?: Metrics | undefined;
  /** The first reading; undefined if the member was restarted since. */
  readonly before?: Metrics | undefined;
  /** How much longer a read takes when a majority has to confirm it, ms. */
  readonly majorityMs?: number | undefined;
}

/** Seconds from which an operation of a disk is slow, and how it is found in the metrics. */
export interface DiskLimits {
  readonly name: string;
  readonly warning: number;
  readonly critical: number;
}

export interface SlowDisk {
  readonly severity: 'warning' | 'critical';
  readonly times: number;
  readonly of: number;
  readonly seconds: number;
}

/** Whether more than one operation in a hundred was slow; `isSure` is false for very few. */
export function slowDisk({ metrics, before }: Pace, limits: DiskLimits): (SlowDisk & { readonly isSure: boolean }) | undefined {
  const found = (['critical', 'warning'] as const).flatMap((severity) => {
    const { count: times = 0, of = 0, bound = 0 } = metrics?.above(limits.name, limits[severity], before) ?? {};
    if (times * 100 <= of) return [];
    return [{ severity, times, of, seconds: bound, isSure: times >= slow.times || times * bound >= slow.seconds }];
  });
  return found.find((f) => f.isSure) ?? found[0];
}

/** The visits with the metrics that were read last. */
export function laterOf(visits: readonly Visit[], paces: readonly Pace[]): readonly Visit[] {
  return visits.map((v) => {
    const metrics = paces.find((p) => p.member === sourceOf(v.metrics))?.metrics;
    return metrics === undefined ? v : { ...v, metrics };
  });
}

interface PaceOptions {
  /** When the metrics were first read, by `performance.now`. */
  readonly sinceMs: number;
  readonly disks: readonly DiskLimits[];
  readonly isStalled: boolean;
  /** The members of the cluster: the rounds go on while the leader has not heard one of them. */
  readonly listed?: readonly Member[] | undefined;
}

/** @param visits  with the first reading of the metrics */
export async function pacesOf(
  visits: readonly Visit[],
  looking: Looking,
  { sinceMs, disks, isStalled, listed = [] }: PaceOptions,
): Promise<Pace[]> {
  const members = new Map(visits.flatMap((v) => (v.status?.header === undefined ? [] : [[v.status.header.memberId, v] as const])));
  const measured = [...members].map(async ([member, v]) => ({
    member,
    majorityMs: isStalled || members.size < 2 ? undefined : await majorityMs(v, looking),
    metrics: ownMetrics(v),
  }));
  const first = await Promise.all(measured);
  if (first.every((p) => p.metrics === undefined)) return first;
  for (let round = 1; ; round++) {
    await new Promise((resolve) => setTimeout(resolve, sinceMs + round * roundMs - performance.now()));
    const paces = await Promise.all(first.map((p) => readAgain(p, members.get(p.member)?.endpoint ?? '', looking)));
    const isOpen = paces.some((p) => disks.some((limits) => slowDisk(p, limits)?.isSure === false));
    const isDoubted = doubtedOf(listed, visits, laterOf(visits, paces)).length > 0;
    if (round === roundsMax || !(isOpen || isDoubted)) return paces;
  }
}

async function readAgain({ metrics: before, ...pace }: Pace, endpoint: string, looking: Looking): Promise<Pace> {
  if (before === undefined) return pace;
  const { code, body = '' } = await lookByHttp(parseEndpoint(endpoint, looking.client.tls !== undefined), '/metrics', looking);
  if (code !== 200) return pace;
  const metrics = new Metrics(body);
  // Behind a load balancer, another member may have answered.
  if ((sourceOf(metrics) ?? pace.member) !== pace.member) return pace;
  // After a restart, the member's counters begin at zero.
  const isSame = metrics.sum('process_start_time_seconds') === before.sum('process_start_time_seconds');
  return { ...pace, metrics, before: isSame ? before : undefined };
}

async function majorityMs({ endpoint, status }: Visit, looking: Looking): Promise<number | undefined> {
  if (status === undefined || status.isLearner || status.leader === 0n) return undefined;
  const client = new Client({ ...looking.client, endpoints: [endpoint], connectTimeoutMs: looking.lookMs, failFast: true });
  const fastest = async (serializable: boolean): Promise<number> => {
    const took: number[] = [];
    while (took.length < readsTimed) {
      const beganMs = performance.now();
      await client
        .call(KV.range, { key: utf8('health'), countOnly: true, serializable }, { timeoutMs: looking.lookMs })
        .catch(unlessRefused);
      took.push(performance.now() - beganMs);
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

/** Permissions are checked after the majority has confirmed the read. */
function unlessRefused(error: unknown): void {
  if (!(error instanceof RpcError && reasonOf(error.status) === 'permissionDenied')) throw error;
}
