/**
 * Finds the line that a new run can continue: of the lines of this cluster, the one that was
 * updated last.
 */
import { Auth, Lease, Maintenance } from '../../api/gen/methods.ts';
import { Code, RpcError } from '../../api/status.ts';
import type { Client } from '../../client/client.ts';
import type { Disk } from '../../base/disk.ts';
import { BackupError } from '../backup-error.ts';
import type { Manifest } from '../catalog.ts';
import type { BackupEncryption, BackupEncryptor } from '../crypto/encryption.ts';
import type { BackupStorage } from '../storage/storage.ts';
import { markerToLeaseId, markerLeaseTtlSeconds } from '../lineage/containment-proof.ts';
import { RestoreGraph } from '../restore/restore-planner.ts';
import { backupHistoryId } from '../lineage/fingerprint.ts';
import { readBackupCatalog } from '../catalog.ts';
import { groupSegmentsByChain, readChainStates } from './chain.ts';
import type { BackupChainState } from './chain-state.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { parseSegmentFile, type ParsedSegmentName } from './segment.ts';
import { SegmentScratchFile } from '../restore/scratch-file.ts';

/**
 * A member reads its revision and its raft index at slightly different moments, so the difference
 * may vary by this much.
 */
const skewMax = 100;

export interface ResumableChain {
  readonly line: string;
  readonly state: BackupChainState;
  /** Its last base. Undefined if that was never completed, or if changes after it are missing. */
  readonly base: Manifest | undefined;
  /** Names of all its known bases, sorted from oldest to newest. */
  readonly bases: readonly string[];
  /** The last piece; undefined if there is none yet. */
  readonly last: ParsedSegmentName | undefined;
}

/**
 * Approximate number of raft entries that did not change the store's revision.
 * @param before  an earlier number. A member that is cut off from the others reports fewer, so all
 * members are asked before the cluster is taken for another one
 */
export async function countNonRevisionEntries(client: Client, timeoutMs: number, before = 0): Promise<number> {
  const ask = async (): Promise<number> => {
    const { header, raftAppliedIndex, raftIndex } = await client.call(Maintenance.status, {}, { timeoutMs });
    return (raftAppliedIndex || raftIndex) - Math.max(1, header?.revision ?? 1);
  };
  const idle = await ask();
  if (!hasFewerNonRevisionEntries(idle, before)) return idle;
  // Calls that begin together go to different members.
  const all = await Promise.allSettled(client.endpoints.map(ask));
  return Math.max(idle, ...all.map((one) => (one.status === 'fulfilled' ? one.value : idle)));
}

/**
 * Whether the cluster has fewer raft entries without a revision than before. Then it was restored
 * or created again.
 */
export const hasFewerNonRevisionEntries = (idle: number, before: number): boolean => idle + skewMax < before;

/**
 * The auth revision, which increases with each change of users and roles, and is negative while
 * authentication is enabled: enabling it does not increase the revision. Undefined if the etcd
 * version does not report it.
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
 * Whether this run encrypts with the same key as the last one. This is required, since the changes
 * after a backup are read with the key of that backup.
 * @param note  key data of this run
 */
export async function usesSameEncryptionKey(
  { state, base, last }: ResumableChain,
  {
    place,
    disk,
    key,
    note,
  }: { place: BackupStorage; disk: Disk; key: BackupEncryption | undefined; note: BackupEncryptor['note'] | undefined },
): Promise<boolean> {
  const textOf = (of: Partial<BackupEncryptor['note']> | undefined): string =>
    JSON.stringify([of?.keyId, of?.recipients]);
  if ([state, base].some((of) => textOf(of) !== textOf(note))) return false;
  if (key?.isOf === undefined) return true;
  if (last === undefined) return false;
  const scratch = new SegmentScratchFile(disk);
  try {
    return await key.isOf(
      scratch.add(parseSegmentFile(await readWholeStorageFile(place, last.name), last.name).body, last.name),
    );
  } catch (error) {
    // The piece is damaged, so a new base is needed anyway.
    if (error instanceof BackupError) return false;
    throw error;
  } finally {
    scratch.close();
  }
}

export interface ResumeChainOptions {
  readonly place: BackupStorage;
  readonly client: Client;
  readonly timeoutMs: number;
  readonly clusterId: string;
  /** The cluster's current revision. */
  readonly revision: number;
  /** Lines that turned out to belong to another history. */
  readonly ended: ReadonlySet<string>;
  /**
   * The cluster has no changes before this revision. So a line that ends earlier cannot be continued,
   * and a run would lose up to a minute with each one that it tries.
   */
  readonly compacted: number;
}

interface ChainSearchResult {
  /**
   * Undefined if no line can be continued. The content of the changes is compared later, when the
   * watch begins.
   */
  readonly joined?: ResumableChain;
  /** The newest line, if it goes further than the cluster, which was therefore set back. */
  readonly lost?: string;
}

export async function findResumableChain({
  place,
  client,
  timeoutMs,
  clusterId,
  revision,
  ended,
  compacted,
}: ResumeChainOptions): Promise<ChainSearchResult> {
  const files = await place.list();
  const lines = groupSegmentsByChain(files);
  const states = [...(await readChainStates(place, files))]
    .filter(([, s]) => s.clusterId === clusterId)
    .sort(([, a], [, b]) => b.timeMs - a.timeMs);
  const [newest] = states;
  if (newest === undefined) return {};
  const [{ entries }, idle] = await Promise.all([
    readBackupCatalog(place, files),
    countNonRevisionEntries(client, timeoutMs, Math.max(...states.map(([, state]) => state.idle))),
  ]);
  const graph = new RestoreGraph(entries, files);
  const goesFurther = (state: BackupChainState): boolean =>
    state.revision > revision || hasFewerNonRevisionEntries(idle, state.idle);
  /** Histories of newer lines whose changes the cluster has lost. */
  const lostHistories = new Set<string>();
  for (const [line, state] of states) {
    const ofLine = entries.filter((e) => e.line === line);
    if (goesFurther(state)) for (const one of ofLine) lostHistories.add(backupHistoryId(one));
    if (ended.has(line) || goesFurther(state) || state.revision < compacted) continue;
    // If the run continued this line, the same revision would have two states in one history.
    if (ofLine.some((e) => lostHistories.has(backupHistoryId(e)))) continue;
    const base = ofLine.find((e) => e.corrupt !== true) ?? ofLine[0];
    // Nothing proves that the line belongs to this cluster: another one may have the same id, and
    // may not have completed its first backup yet.
    if (base === undefined && state.tail.length === 0) continue;
    if (!(await hasMarkerLease(client, timeoutMs, entries, base))) continue;
    const joined = {
      line,
      state,
      bases: [...new Set([...(state.bases ?? []), ...ofLine.map(({ name }) => name)])].sort(),
      last: lines.get(line)?.at(-1),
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
 * Whether the cluster still has the lease that a backup created as its mark. A cluster that was
 * created again, or restored from an older backup, does not have it (`containment-proof.ts`). Checks later
 * backups too, since each one revokes the marks of earlier ones.
 */
async function hasMarkerLease(
  client: Client,
  timeoutMs: number,
  entries: readonly Manifest[],
  base: Manifest | undefined,
): Promise<boolean> {
  if (base === undefined) return true;
  const marked = entries.filter(
    (e) => e.clusterId === base.clusterId && e.revision >= base.revision && e.mark !== undefined && e.unmarked !== true,
  );
  for (const { mark = '' } of marked) {
    const { grantedTTL } = await client.call(Lease.leaseTimeToLive, { ID: markerToLeaseId(mark) }, { timeoutMs });
    if (grantedTTL === markerLeaseTtlSeconds) return true;
  }
  return marked.length === 0;
}
