/** Gets a snapshot from the most suitable member. */
import { KV, Maintenance } from '../api/gen/methods.ts';
import type { StatusResponse } from '../api/gen/etcdserverpb.ts';
import { Code, RpcError } from '../api/status.ts';
import { utf8Bytes } from '../base/bytes.ts';
import type { Client } from '../client/client.ts';
import { etcdErrorName } from '../client/errors.ts';
import { downloadVerifiedSnapshot, type SnapshotSource } from '../ops/snapshot-stream.ts';
import type { Manifest } from './catalog.ts';
import type { SnapshotInfo } from './take-backup.ts';
import { hasQuotaForMarkerLease, grantMarker } from './lineage/marker-leases.ts';
import { OperationError } from '../base/operation-error.ts';
import { formatRpcError } from '../client/rpc-error-text.ts';
import { type ClusterAccess, toOperationError } from '../ops/cluster-access.ts';
import type { Reporter } from '../ops/reporter.ts';

interface Member {
  readonly endpoint: string;
  readonly client: Client;
  readonly status: StatusResponse;
  /** The CORRUPT alarm names this member: its data differs from that of other members. */
  readonly isCorrupt: boolean;
}

/** Matches a CORRUPT alarm in a member's status. If it names no member, no majority of members had the same data. */
const corruptAlarm = /^\s*(?:memberID:\s*(\d+)\s+)?alarm:\s*CORRUPT/;

/**
 * Parses the text of a CORRUPT alarm, and returns a list with the id of the corrupt member (0 means all members).
 * Returns an empty list for any other text.
 */
function corruptMember(text: string): bigint[] {
  const m = corruptAlarm.exec(text);
  return m === null ? [] : [BigInt(m[1] ?? 0)];
}

/** A member that lags by more revisions than this is tried last. */
const revisionsBehindMax = 1000;

/**
 * Returns the responding members, best first: up to date, and not the leader, which is the busiest. A member without a
 * leader ranks lower, since it may lack recent writes. A corrupt member ranks last.
 */
async function rankSnapshotSources(cluster: ClusterAccess, open: Client[], stop?: AbortSignal): Promise<Member[]> {
  let failed: unknown;
  const candidates = (await cluster.targetEndpoints()).map(
    async (endpoint): Promise<Omit<Member, 'isCorrupt'> | undefined> => {
      const client = await cluster.connect(endpoint);
      open.push(client);
      try {
        return {
          endpoint,
          client,
          status: await client.call(Maintenance.status, {}, { timeoutMs: cluster.timeoutMs, signal: stop }),
        };
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        failed ??= error;
        return undefined;
      }
    },
  );
  const answered = (await Promise.all(candidates)).filter((m) => m !== undefined);
  if (answered.length === 0) throw toOperationError(failed);
  // Each member reports the alarms of all members.
  const corrupt = new Set(answered.flatMap(({ status }) => status.errors.flatMap(corruptMember)));
  const members = answered.map((m) => ({
    ...m,
    isCorrupt: corrupt.has(0n) || corrupt.has(m.status.header?.memberId ?? 0n),
  }));
  if (new Set(members.map((m) => m.status.header?.clusterId)).size > 1)
    throw new OperationError('failed', 'the endpoints belong to several clusters: back up one at a time', {
      reason: 'multipleClusters',
    });
  const revision = (m: Member): number => m.status.header?.revision ?? 0;
  const newest = Math.max(...members.map(revision));
  const cost = (m: Member): number => {
    const { leader, header, isLearner } = m.status;
    const isBehind = newest - revision(m) > revisionsBehindMax;
    return (
      Number(m.isCorrupt) * 8 +
      Number(leader === 0n) * 4 +
      Number(isBehind || isLearner) * 2 +
      Number(leader === header?.memberId)
    );
  };
  return members
    .map((m) => ({ m, cost: cost(m) }))
    .sort((a, b) => a.cost - b.cost || revision(b.m) - revision(a.m))
    .map(({ m }) => m);
}

/**
 * These codes mean that the member got no response from its leader. Other errors, such as missing permissions, show
 * that it did. If etcd's own timeout expires first, it resets the stream, which appears as `Canceled`.
 */
const leaderUnreachableCodes: ReadonlySet<Code> = new Set([
  Code.Unavailable,
  Code.DeadlineExceeded,
  Code.Canceled,
  Code.Unknown,
]);

/**
 * Whether the member has applied all writes acknowledged so far. Checked with a linearizable read,
 * for which the member asks the leader. Its status would not prove this, since a member that has
 * just been partitioned still reports its leader.
 */
async function isUpToDate({ client, status }: Member, timeoutMs: number): Promise<boolean> {
  if (status.leader === 0n) return false;
  try {
    await client.call(KV.range, { key: utf8Bytes('health'), countOnly: true }, { timeoutMs });
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    return !leaderUnreachableCodes.has(error.code) && etcdErrorName(error.status) !== 'notSupportedForLearner';
  }
  return true;
}

/** Returns the members in order. Those that cannot be shown to be up to date come last. */
async function* upToDateFirst(
  members: readonly Member[],
  timeoutMs: number,
): AsyncGenerator<Member & { readonly isSure: boolean }, void> {
  const doubtful: Member[] = [];
  for (const m of members)
    if (!m.isCorrupt && (await isUpToDate(m, timeoutMs))) yield { ...m, isSure: true };
    else doubtful.push(m);
  for (const m of doubtful) yield { ...m, isSure: false };
}

function describeSourceProblem({ isCorrupt, status }: Member): string {
  if (isCorrupt) return 'its data differs from that of other members (alarm CORRUPT)';
  const why =
    status.leader === 0n ? 'it has no leader' : status.isLearner ? 'it is a learner' : 'it does not reach the leader';
  return `${why}, so the newest writes may be missing from its snapshot`;
}

async function tryDifferentialBackup(
  since: Manifest,
  source: SnapshotSource,
  write: (bytes: Uint8Array) => void,
  stop: AbortSignal,
): Promise<boolean> {
  const { takeDifferentialBackup } = await import('./differential/take-differential.ts');
  return takeDifferentialBackup(source, { since, write, stop });
}

const idText = (id: bigint | undefined): string => (id ?? 0n).toString(16);

/** The cluster id in the format that manifests use. */
export async function fetchClusterIdHex(cluster: ClusterAccess): Promise<string> {
  const open: Client[] = [];
  try {
    return idText((await rankSnapshotSources(cluster, open))[0]?.status.header?.clusterId);
  } finally {
    for (const client of open) client.close();
  }
}

/**
 * Returns the endpoint that a backup would try first, and logs why its snapshot may be unsound.
 * @throws OperationError if no member responds, or the endpoints belong to several clusters
 */
export async function chooseSnapshotEndpoint(cluster: ClusterAccess, reporter: Reporter): Promise<string> {
  const open: Client[] = [];
  try {
    for await (const member of upToDateFirst(await rankSnapshotSources(cluster, open), cluster.timeoutMs)) {
      if (!member.isSure) reporter.log(`${member.endpoint}: ${describeSourceProblem(member)}`);
      return member.endpoint;
    }
    throw new TypeError('no member');
  } finally {
    for (const client of open) client.close();
  }
}

/**
 * Fetches a snapshot, or the changes since a full backup.
 * @param marker  the id of the marker lease to grant afterwards, if any
 * @param findFullBackup  see `MakeBackupOptions.take`
 */
export async function fetchSnapshotFromBestMember(
  { cluster, reporter }: { readonly cluster: ClusterAccess; readonly reporter: Reporter },
  write: (bytes: Uint8Array) => void,
  restart: () => void,
  stop: AbortSignal,
  marker: bigint | undefined,
  findFullBackup = async (_clusterId: string): Promise<Manifest | undefined> => undefined,
): Promise<SnapshotInfo> {
  const open: Client[] = [];
  try {
    const members = await rankSnapshotSources(cluster, open, stop);
    let left = members.length;
    for await (const member of upToDateFirst(members, cluster.timeoutMs)) {
      const { endpoint, client, status, isSure, isCorrupt } = member;
      const consequence = isCorrupt ? ', so its backup does not replace earlier ones' : '';
      if (!isSure) reporter.log(`${endpoint}: ${describeSourceProblem(member)}${consequence}`);
      try {
        left--;
        const clusterId = idText(status.header?.clusterId);
        const full = isSure ? await findFullBackup(clusterId) : undefined;
        const source = { client, cluster, reporter };
        const isContinued = full !== undefined && (await tryDifferentialBackup(full, source, write, stop));
        if (!isContinued) await downloadVerifiedSnapshot(source, write, stop);
        // Skip the marker lease unless the member is known to be up to date (`isSure`). On a member that is not
        // connected to the leader, the grant would just block.
        const marked =
          marker !== undefined &&
          isSure &&
          hasQuotaForMarkerLease(status) &&
          (await grantMarker(client, marker, status.raftTerm, cluster.timeoutMs));
        return {
          clusterId,
          memberId: idText(status.header?.memberId),
          version: status.version,
          comparableEndpoints: members.flatMap((m) =>
            isCorrupt || m.isCorrupt || m.status.leader === 0n ? [] : m.endpoint,
          ),
          ...(status.dbSizeQuota > 0 ? { quotaBytes: status.dbSizeQuota } : {}),
          ...(marked ? {} : { unmarked: true }),
          ...(isCorrupt ? { corrupt: true } : {}),
          // Learners and corrupt members serve no linearizable reads, so only their status can tell.
          ...(status.leader === 0n || !(isSure || isCorrupt || status.isLearner) ? { leaderless: true } : {}),
          ...(isContinued ? { since: full } : {}),
        };
      } catch (error) {
        const another = error instanceof RpcError || error instanceof OperationError;
        if (!another || left === 0) throw error;
        reporter.log(`${endpoint}: ${formatRpcError(error)}; trying another member`);
        restart();
      }
    }
    throw new TypeError('no member');
  } finally {
    for (const client of open) client.close();
  }
}
