/** Finds out which earlier backup a snapshot continues. `fingerprint.ts` describes how. */
import { randomBytes } from 'node:crypto';
import type { DiskFile } from '../../base/disk.ts';
import { BackupError, describeStorageError } from '../backup-error.ts';
import { backupChainId, type Manifest, readBackupCatalog } from '../catalog.ts';
import type { BackupEncryption } from '../crypto/encryption.ts';
import type { BackupStorage } from '../storage/storage.ts';
import { ContainedBackupSet, buildContainmentFields } from './containment-proof.ts';
import { backupHistoryId, canPositionPrecede, type FingerprintedBackup, Fingerprinter } from './fingerprint.ts';

/** There is no proof that the store contains everything in the full backup chosen as the base. */
export class BaseMismatch extends BackupError {
  constructor({ name }: Manifest) {
    super(`there is no proof that this cluster continues the history of ${name}`);
  }
}

export interface BackupHistoryOptions {
  readonly storage: BackupStorage;
  readonly clusterId: string;
  /**
   * The snapshot is from a corrupt member. Such a backup never counts as containing a healthy member's backup, so it
   * cannot cause that backup to be pruned.
   */
  readonly corrupt?: boolean;
  /** This backup's marker lease could not be granted. */
  readonly unmarked?: boolean;
  /**
   * Ids of backup chains whose last changes the cluster has lost. The new backup never gets the history id of such a
   * chain, even if the snapshot contains all of the chain's backups.
   */
  readonly lostChains?: ReadonlySet<string> | undefined;
  /** The snapshot has only the rows written after this full backup. */
  readonly since?: Manifest | undefined;
  /** Encryption of the new backup. */
  readonly key: BackupEncryption | undefined;
  check(snapshot: DiskFile, tracer: Fingerprinter): Promise<{ readonly revision: number }>;
  /** Called with messages for the user. */
  report(line: string): void;
}

type HistoryMatch = Pick<Manifest, 'revision' | 'history' | 'contains' | 'containsNeeded' | 'trace'> & {
  readonly markersServed: readonly bigint[];
};

/**
 * Reads a snapshot completely.
 * @throws errors of `check`; BaseMismatch
 */
export async function identifyBackupHistory(snapshot: DiskFile, options: BackupHistoryOptions): Promise<HistoryMatch> {
  const { storage, clusterId, corrupt = false, unmarked = false, lostChains, since, check, report } = options;
  const catalogue = await readBackupCatalog(storage);
  const manifests = catalogue.entries.filter((e) => e.clusterId === clusterId && (corrupt || e.corrupt !== true));
  const earlier = manifests.flatMap((e) => (e.trace === undefined ? [] : [{ ...e, trace: e.trace }]));
  const known = earlier.length > 0 ? earlier : await fingerprintLegacyBackup(manifests, options);
  const tracer = new Fingerprinter(known);
  // A compaction may have removed the row of the newest revision.
  const revision = Math.max((await check(snapshot, tracer)).revision, tracer.revision, since?.revision ?? 0);
  const trace = tracer.trace(options.key !== undefined || since !== undefined);
  if (tracer.hasMarkerLease && catalogue.entries.length + catalogue.problems.length === 0)
    report(
      `${storage.name} contained no backup, although this cluster was backed up before: if you expected earlier backups there, check that its disk is mounted and its name is correct`,
    );
  const proven = tracer.contained().filter((e) => !corrupt || e.corrupt === true);
  // `markersServed` lists the marker leases of earlier backups that can now be revoked. Leave it empty if this backup
  // is from a corrupt member or has no marker lease itself: the next backup then needs those leases to prove that it
  // contains the earlier backups.
  const proof = {
    ...buildContainmentFields(proven, manifests, since?.name),
    markersServed: corrupt || unmarked ? [] : tracer.foundMarkerLeases,
  };
  const nearest = tracer.findPredecessor(revision);
  const isLost = manifests.some(
    (e) =>
      lostChains?.has(backupChainId(e) ?? '') === true &&
      nearest !== undefined &&
      backupHistoryId(e) === backupHistoryId(nearest),
  );
  const from = isLost ? undefined : nearest;
  if (since !== undefined) {
    const contained = new ContainedBackupSet(manifests);
    contained.addContentOf(proof);
    if (!contained.has(since) || from === undefined || backupHistoryId(from) !== backupHistoryId(since))
      throw new BaseMismatch(since);
  }
  // If the earlier backup has no history id, the new one has none either. Early versions wrote no
  // id.
  if (from !== undefined)
    return { revision, ...(from.history === undefined ? {} : { history: from.history }), ...proof, trace };
  const [last] = known;
  // Warn that the cluster seems restored or re-created, unless the mismatch may be due to a corrupt member.
  if (last !== undefined && !corrupt) {
    const unclear = !isLost && canPositionPrecede(last, { revision, trace });
    const unread = [...(catalogue.unread ?? [])].find(([backupId]) => backupId > last.name)?.[1];
    const why =
      unread !== undefined
        ? `this backup cannot be compared with the previous one: ${unread.message}`
        : unclear
          ? `there is no proof that this cluster continues the history of ${last.name}, revision ${last.revision}: its marker lease was not granted, has expired, or was lost with later writes`
          : `this cluster does not continue the history of ${last.name}, revision ${last.revision}: it has since been recreated or restored`;
    report(`${why}; the earlier backups form a separate history, whose newest backup is always kept`);
  }
  return { revision, history: randomBytes(8).toString('hex'), ...proof, trace };
}

/**
 * If no manifest has a fingerprint because other releases wrote them, computes one by reading the backup with the
 * highest revision.
 */
async function fingerprintLegacyBackup(
  manifests: readonly Manifest[],
  { storage, key, check, report }: BackupHistoryOptions,
): Promise<(FingerprintedBackup & Manifest)[]> {
  const [furthest] = [...manifests].sort((a, b) => b.revision - a.revision);
  if (furthest === undefined) return [];
  try {
    const file = await storage.open(furthest.name);
    try {
      const tracer = new Fingerprinter();
      await check(furthest.keyId === undefined || key?.open === undefined ? file : key.open(file), tracer);
      return [{ ...furthest, revision: tracer.revision, trace: tracer.trace(false) }];
    } finally {
      file.close();
    }
  } catch (error) {
    report(
      `${furthest.name} cannot be compared with this backup, and is kept as a separate history: ${describeStorageError(error)}`,
    );
    return [];
  }
}
