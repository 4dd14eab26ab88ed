/** One round of `backup run`: when to try again, and when to remove old backups. */
import { revokeMarkerLeases } from './lineage/marker-leases.ts';
import { fetchClusterIdHex, fetchSnapshotFromBestMember } from './snapshot-source.ts';
import type { Manifest } from './catalog.ts';
import type { BackupEncryption } from './crypto/encryption.ts';
import type { EndpointCheck } from './continuous/endpoint-check.ts';
import type { ChainBaseOptions, BackupResult } from './take-backup.ts';
import type { RetentionRule } from './retention/retention.ts';
import { backupStillExists, pruneBackups } from './retention/prune.ts';
import { isOutOfSpaceError } from './storage/storage.ts';
import { BackupError } from './backup-error.ts';
import type { ClusterAccess } from '../ops/cluster-access.ts';
import type { StorageContext } from './storage-context.ts';
import * as backups from './backups.ts';

export interface BackupRunOptions {
  readonly cluster: ClusterAccess;
  readonly key: BackupEncryption | undefined;
  readonly rules: readonly RetentionRule[];
  readonly stop: AbortSignal;
  /** A differential backup is made if there is a full backup younger than this, ms. */
  readonly fullEveryMs: number;
  /** An unfinished backup is deleted after this long without a heartbeat, ms. */
  readonly silenceMs: number;
  /** Both are set if this backup is the base of a continuous backup. */
  readonly chain?: ChainBaseOptions;
  readonly endpointCheck?: EndpointCheck;
  /** Gets the lines about removed backups, with their line ends. */
  readonly report: (line: string) => void;
  /** Called once the manifest is written, before old backups are removed. */
  readonly onMade: (result: BackupResult) => Promise<void>;
  /** Returns the error to throw if only the removal of old backups has failed. */
  readonly toPruneError: (error: unknown, backup: Manifest) => unknown;
}

/** Makes a backup, and then removes old backups. */
export async function runBackup(context: StorageContext, options: BackupRunOptions): Promise<void> {
  const { storage } = context;
  const { cluster, rules, stop, report } = options;
  const prune = (clusterId: string, made?: Manifest): Promise<number> =>
    pruneBackups(backups, storage, rules, { clusterId, made, report, stop });
  const result = await attemptBackup(context, options).catch(async (error: unknown) => {
    if (rules.length === 0 || !isOutOfSpaceError(error)) throw error;
    context.quiet();
    // Old backups are normally removed after a new one was made. If there is no space for a new one, remove them first.
    if ((await prune(await fetchClusterIdHex(cluster))) === 0) throw error;
    return attemptBackup(context, options);
  });
  const { entry, markersServed = [] } = result;
  context.quiet();
  await options.onMade(result);
  await revokeMarkerLeases(cluster, markersServed);
  if (rules.length === 0) return;
  const stillExists = await prune(entry.clusterId, entry)
    .then(() => backupStillExists(backups, storage, entry))
    .catch((error: unknown) => {
      throw options.toPruneError(error, entry);
    });
  if (!stillExists)
    throw new BackupError(
      `${entry.name} was made, but is not in ${storage.name} any more`,
      'check what else deletes files in the backup location',
      { reason: 'newBackupMissing' },
    );
}

/** Takes a full backup instead if a differential one does not fit its base. */
async function attemptBackup(context: StorageContext, options: BackupRunOptions): Promise<BackupResult> {
  const { offline, tool, storage, reporter } = context;
  const { cluster, key, stop, fullEveryMs, silenceMs, chain, endpointCheck } = options;
  let granted: bigint[] = [];
  try {
    return await backups.makeBackup({
      storage,
      key,
      timeMs: Date.now(),
      silenceMs,
      chain,
      fullEveryMs,
      take: async (write, restart, marker, findFullBackup) => {
        const taken = await fetchSnapshotFromBestMember(
          { cluster, reporter },
          write,
          restart,
          stop,
          marker,
          findFullBackup,
        );
        granted = [marker];
        return taken;
      },
      check: async (snapshot, tracer, taken) => {
        const progress: typeof tool.progress = (p) => {
          stop.throwIfAborted();
          tool.progress?.(p);
        };
        if (endpointCheck !== undefined && taken !== undefined) {
          if (taken.since === undefined)
            return endpointCheck.checkSnapshot({ offline, tool: { ...tool, progress } }, snapshot, taken, tracer);
          await endpointCheck.checkProxy(context, await cluster.client(), stop);
        }
        return offline.checkSnapshotRestorable({ ...tool, progress }, snapshot, tracer);
      },
    });
  } catch (error) {
    // Revoke the marker leases that the failed attempt granted. Otherwise a backup job that always fails would
    // accumulate leases. (A marker lease proves that a later snapshot contains a backup's data.)
    await revokeMarkerLeases(cluster, granted);
    if (error instanceof backups.BaseMismatch) return attemptBackup(context, { ...options, fullEveryMs: 0 });
    throw error;
  }
}
