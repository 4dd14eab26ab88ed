/** Finds the backup chain that a new backup job can resume: the most recently updated chain of this cluster. */
import { Auth, Lease, Maintenance } from '../../api/gen/methods.ts';
import { inferRevisionBumps } from '../../api/revision-bump.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { Client } from '../../client/client.ts';
import type { Disk } from '../../base/disk.ts';
import { BackupError } from '../backup-error.ts';
import { backupChainId, type Manifest, readBackupCatalog } from '../catalog.ts';
import type { BackupEncryption, BackupEncryptor } from '../crypto/encryption.ts';
import type { BackupStorage } from '../storage/storage.ts';
import { markerToLeaseId, markerLeaseTtlSeconds } from '../lineage/containment-proof.ts';
import { RestoreGraph } from '../restore/restore-planner.ts';
import { backupHistoryId } from '../lineage/fingerprint.ts';
import { formatKeyIds } from '../differential/full-backup.ts';
import { groupSegmentsByChain, readChainStates } from './chain.ts';
import type { BackupChainState } from './chain-state.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { parseSegmentFile, type ParsedSegmentName } from './segment.ts';
import { SegmentScratchFile } from '../restore/scratch-file.ts';

/**
 * Tolerance for comparing counts of non-revision entries. A member reads its revision and its raft index at slightly
 * different moments, so their difference may vary by this much.
 */
const skewMax = 100;

export interface ResumableChain {
  readonly chainId: string;
  readonly state: BackupChainState;
  /** The chain's last base backup. Undefined if it was never completed, or if changes after it are missing. */
  readonly base: Manifest | undefined;
  /** Names of all known base backups of the chain, oldest first. */
  readonly bases: readonly string[];
  /** The last change segment; undefined if there is none yet. */
  readonly last: ParsedSegmentName | undefined;
}

/**
 * Returns the approximate number of raft entries that did not change the store's revision. A decrease means that the
 * cluster was restored or re-created.
 * @param before  an earlier count. A member that reports a lower count may just be partitioned, so all members are then
 * queried and the highest count is returned
 */
export async function countNonRevisionEntries(client: Client, timeoutMs: number, before = 0): Promise<number> {
  const fetchCount = async (): Promise<number> => {
    const { header, raftAppliedIndex, raftIndex } = await client.call(Maintenance.status, {}, { timeoutMs });
    return (raftAppliedIndex || raftIndex) - Math.max(1, header?.revision ?? 1);
  };
  const count = await fetchCount();
  if (!hasFewerNonRevisionEntries(count, before)) return count;
  // Concurrent calls go to different members.
  const all = await Promise.allSettled(client.endpoints.map(fetchCount));
  return Math.max(count, ...all.map((one) => (one.status === 'fulfilled' ? one.value : count)));
}

/**
 * Whether the cluster has fewer raft entries without a revision than before, which means that it was restored or
 * re-created.
 */
export const hasFewerNonRevisionEntries = (count: number, before: number): boolean => count + skewMax < before;

/**
 * The auth revision, which increases with each change to users and roles. It is negated while authentication is
 * enabled, because enabling does not increase it. Undefined if the etcd version does not report it.
 */
export async function fetchAuthRevision(client: Client, timeoutMs: number): Promise<number | undefined> {
  try {
    const { enabled, authRevision } = await client.call(Auth.authStatus, {}, { timeoutMs });
    return enabled ? -authRevision : authRevision;
  } catch (error) {
    if (error instanceof RpcError && error.code === Code.Unimplemented) return undefined;
    throw error;
  }
}

/**
 * Whether this backup job encrypts with the same key as the one that last wrote the chain. The keys must match because
 * changes are decrypted with the key of their base backup.
 * @param note  encryption metadata of this job
 */
export async function usesSameEncryptionKey(
  { state, base, last }: ResumableChain,
  {
    storage,
    disk,
    key,
    note,
  }: {
    storage: BackupStorage;
    disk: Disk;
    key: BackupEncryption | undefined;
    note: BackupEncryptor['note'] | undefined;
  },
): Promise<boolean> {
  if ([state, base].some((of) => formatKeyIds(of) !== formatKeyIds(note))) return false;
  if (key?.isOf === undefined) return true;
  if (last === undefined) return false;
  const scratch = new SegmentScratchFile(disk);
  try {
    return await key.isOf(
      scratch.add(parseSegmentFile(await readWholeStorageFile(storage, last.name), last.name).body, last.name),
    );
  } catch (error) {
    // The segment is corrupt, so a new base backup is needed anyway.
    if (error instanceof BackupError) return false;
    throw error;
  } finally {
    scratch.close();
  }
}

export interface ResumeChainOptions {
  readonly storage: BackupStorage;
  readonly client: Client;
  readonly timeoutMs: number;
  readonly clusterId: string;
  /** The cluster's current revision. */
  readonly revision: number;
  /** Chains that cannot be resumed, because the cluster's history has diverged from theirs. */
  readonly ended: ReadonlySet<string>;
  /**
   * The cluster's compaction revision. A chain that ends before it cannot be resumed, and trying would waste up to a
   * minute.
   */
  readonly compacted: number;
}

interface ChainSearchResult {
  /** Undefined if no chain can be resumed. The content of the changes is compared later, when the watch starts. */
  readonly joined?: ResumableChain;
  /** The newest chain, if it is ahead of the cluster, which means that the cluster was rolled back. */
  readonly lost?: string;
}

export async function findResumableChain({
  storage,
  client,
  timeoutMs,
  clusterId,
  revision,
  ended,
  compacted,
}: ResumeChainOptions): Promise<ChainSearchResult> {
  const files = await storage.list();
  const chains = groupSegmentsByChain(files);
  const states = [...(await readChainStates(storage, files))]
    .filter(([, s]) => s.clusterId === clusterId)
    .sort(([, a], [, b]) => b.timeMs - a.timeMs);
  const [newest] = states;
  if (newest === undefined) return {};
  const [{ entries }, nonRevisionEntries] = await Promise.all([
    readBackupCatalog(storage, files),
    countNonRevisionEntries(client, timeoutMs, Math.max(...states.map(([, state]) => state.nonRevisionEntries))),
  ]);
  const graph = new RestoreGraph(entries, files);
  const goesFurther = (state: BackupChainState): boolean =>
    state.revision > revision || hasFewerNonRevisionEntries(nonRevisionEntries, state.nonRevisionEntries);
  /** History ids (`backupHistoryId`) of the chains seen so far that have changes which the cluster has lost. */
  const lostHistories = new Set<string>();
  for (const [chainId, state] of states) {
    const chainBases = entries.filter((e) => backupChainId(e) === chainId);
    if (goesFurther(state)) for (const one of chainBases) lostHistories.add(backupHistoryId(one));
    if (ended.has(chainId) || goesFurther(state) || state.revision < compacted) continue;
    // After a recovery was undone, its backups are the newest. Only a new base makes a restore choose this cluster.
    const isLaterRecovery = (e: Manifest): boolean =>
      e.clusterId === clusterId && e.timeMs > state.timeMs && inferRevisionBumps(revision, e.revision) > 0;
    if (entries.some(isLaterRecovery)) continue;
    // Skip a chain if a newer chain of the same history has changes that the cluster has lost. Resuming it would record
    // those revisions a second time, with different content.
    if (chainBases.some((e) => lostHistories.has(backupHistoryId(e)))) continue;
    const base = chainBases.find((e) => e.corrupt !== true) ?? chainBases[0];
    // Another cluster may have the same id. A chain without changes has no revisions to compare, so the only proof that
    // it belongs to this cluster is the lease granted after its base backup (the marker lease). A cluster over its
    // quota cannot grant that lease. In that case accept an unchanged revision as proof, or each restart would begin a
    // new chain.
    const lacksProof = base === undefined || (base.unmarked === true && revision > state.revision);
    if (state.tail.length === 0 && lacksProof) continue;
    if (!(await hasMarkerLease(client, timeoutMs, entries, base))) continue;
    const joined = {
      chainId,
      state,
      bases: [...new Set([...(state.bases ?? []), ...chainBases.map(({ name }) => name)])].sort(),
      last: chains.get(chainId)?.at(-1),
      base:
        base !== undefined && base.corrupt !== true && graph.pathFrom(base).revision >= state.revision
          ? base
          : undefined,
    };
    return { joined };
  }
  return goesFurther(newest[1]) ? { lost: newest[0] } : {};
}

/**
 * Whether the cluster still has a backup's marker lease. A cluster that was re-created or restored from an older backup
 * does not (`containment-proof.ts`). Checks the later backups of the same history too, since each one revokes the
 * marker leases of earlier ones.
 */
export async function hasMarkerLease(
  client: Client,
  timeoutMs: number,
  manifests: readonly Manifest[],
  base: Manifest | undefined,
): Promise<boolean> {
  if (base === undefined) return true;
  const marked = manifests.filter(
    (e) => e.clusterId === base.clusterId && e.revision >= base.revision && e.mark !== undefined && e.unmarked !== true,
  );
  for (const { mark = '' } of marked.filter((e) => backupHistoryId(e) === backupHistoryId(base))) {
    const { grantedTTL } = await client.call(Lease.leaseTimeToLive, { ID: markerToLeaseId(mark) }, { timeoutMs });
    if (grantedTTL === markerLeaseTtlSeconds) return true;
  }
  return marked.length === 0;
}
