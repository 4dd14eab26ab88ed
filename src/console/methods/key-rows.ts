/**
 * Reads the rows of the table that lists the keys under a prefix. Details such as the time of the last write are
 * fetched separately, and only for the visible rows.
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { keyAfter } from '../../base/bytes.ts';
import { fetchRevisionTimesAndUsers } from '../../client/revision-metadata.ts';
import { clusterCallTimeoutMs, type ClusterAccess } from '../access.ts';
import {
  idToHex,
  mergeOverlappingRanges,
  parseLeaseIdField,
  parseJsonBytes,
  parseWireRange,
  toJsonBytes,
} from '../bytes.ts';
import type { ConsoleResponse, KeyRow } from '../protocol.ts';
import { readRangePages, readRangeWithStaleFallback } from '../reads.ts';
import { detectValueKind, previewValue } from '../values.ts';
import { failFastWithoutLeader } from './cluster-health.ts';
import { type ConsoleRequest, requireArrayField, requireUintField } from './request.ts';
import { mapWithConcurrency } from '../../bulk/map-concurrently.ts';

/** Limits per response: rows, bytes of values read, and leases (each lease needs a call). */
const rowsMax = 10_000;
const valueBytesMax = 8 * 1024 * 1024;
const leasesMax = 500;
const rangesMax = 1_000;
/** Maximum number of rows in one request for details. This is more than fit on a screen. */
const detailsMax = 200;
const callsAtOnce = 8;

export async function handleKeyRows({
  access,
  params,
  signal,
}: ConsoleRequest<'rows'>): Promise<ConsoleResponse<'rows'>> {
  const ranges = mergeOverlappingRanges(requireArrayField(params.ranges, 'ranges', rangesMax).map(parseWireRange));
  const limit = Math.min(rowsMax, requireUintField(params.limit, 'the limit'));
  const rows: KeyRow[] = [];
  const leases = new Set<string>();
  let [total, bytes, revision] = [0, 0, 0];
  let last: Uint8Array | undefined;
  const isFull = (): boolean => rows.length >= limit || bytes >= valueBytesMax || leases.size >= leasesMax;
  for (const range of ranges) {
    if (isFull()) {
      total += (await readRangeWithStaleFallback(access, { ...range, countOnly: true }, signal)).count;
      continue;
    }
    const before = total;
    for await (const page of readRangePages(access, range, { keysOnly: false, signal })) {
      total = before + page.total;
      revision ||= page.revision;
      for (const kv of page.kvs) {
        if (isFull()) break;
        rows.push(toKeyRow(kv));
        if (kv.lease !== 0n) leases.add(idToHex(kv.lease));
        bytes += kv.value.length;
        last = kv.key;
      }
      if (isFull()) break;
    }
  }
  const next = last !== undefined && rows.length < total ? toJsonBytes(keyAfter(last)) : undefined;
  return { rows, total, next, revision, ttls: await fetchTtls(access, leases, signal) };
}

function toKeyRow({ key, value, modRevision, lease }: KeyValue): KeyRow {
  const kind = detectValueKind(value);
  return {
    key: toJsonBytes(key),
    modRevision,
    lease: lease === 0n ? '' : idToHex(lease),
    size: value.length,
    kind,
    preview: kind === 'text' ? (previewValue(value) as string) : '',
  };
}

/**
 * Fetches the remaining TTL of each lease, in seconds. TTLs that cannot be read are omitted, since the table is useful
 * without them.
 */
async function fetchTtls(
  access: ClusterAccess,
  leases: ReadonlySet<string>,
  signal: AbortSignal,
): Promise<Record<string, number>> {
  const ttls: Record<string, number> = {};
  if (leases.size === 0) return ttls;
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const reading = mapWithConcurrency([...leases], callsAtOnce, async (lease) => {
    ttls[lease] = (await access.client.leaseTimeToLive(parseLeaseIdField(lease), options)).TTL;
  });
  await failFastWithoutLeader(access, options, reading).catch(() => undefined);
  return ttls;
}

export async function handleKeyRowDetails({
  access,
  params,
  signal,
}: ConsoleRequest<'details'>): Promise<ConsoleResponse<'details'>> {
  const rows = (requireArrayField(params.rows, 'rows', detailsMax) as readonly (Partial<KeyRow> | null)[]).map(
    (row) => ({
      key: parseJsonBytes(row?.key, 'a key'),
      revision: requireUintField(row?.modRevision, 'a revision'),
      lease: row?.lease ?? '',
    }),
  );
  const options = { timeoutMs: clusterCallTimeoutMs, signal };
  const written: Record<number, { time: number | undefined; user: string }> = {};
  // The keys of one transaction share its time and user.
  const byRevision = new Map(rows.map(({ revision, key }) => [revision, key]));
  await mapWithConcurrency([...byRevision], callsAtOnce, async ([revision, key]) => {
    const found = (await fetchRevisionTimesAndUsers(access.client, key, [revision], options)).get(revision);
    if (found !== undefined) written[revision] = { time: found.time?.getTime(), user: found.user };
  }).catch(() => undefined);
  const leases = new Set(rows.map(({ lease }) => lease).filter((lease) => lease !== ''));
  return { written, ttls: await fetchTtls(access, leases, signal) };
}
