/**
 * Makes a backup in this order: write it, read it back, make it durable, write its manifest. So an incomplete backup is
 * never listed, even after a crash.
 */
import { createHash } from 'node:crypto';
import { hostname } from 'node:os';
import type { DiskFile } from '../base/disk.ts';
import { BackupError } from './backup-error.ts';
import {
  backupDataFileName,
  type Manifest,
  manifestFileName,
  encodeManifest,
  newBackupId,
  parseManifest,
} from './catalog.ts';
import { DifferentialBackup } from './differential/differential-backup.ts';
import { pinBaseFullBackup } from './differential/full-backup.ts';
import type { BackupEncryption, BackupEncryptor } from './crypto/encryption.ts';
import { identifyBackupHistory, BaseMismatch } from './lineage/history.ts';
import type { BackupStorage, StagedFile } from './storage/storage.ts';
import { markerToLeaseId, deriveMarkerId } from './lineage/containment-proof.ts';
import { BackupRunHeartbeat, cleanUpKilledBackupRuns } from './run-heartbeat.ts';
import type { Fingerprinter } from './lineage/fingerprint.ts';
import { FileNotListedError, waitUntilFilesListed } from './wait-listed.ts';
import { createFileOnce, createOnce } from './storage/storage-errors.ts';

export { BaseMismatch };

/** What the member reported about itself. */
export interface SnapshotInfo {
  readonly clusterId: string;
  readonly memberId: string;
  readonly version: string;
  readonly quotaBytes?: number;
  /** The marker lease could not be granted. */
  readonly unmarked?: boolean;
  /** The member's data differs from that of other members. */
  readonly corrupt?: boolean;
  /** The member did not reach a leader. */
  readonly leaderless?: boolean;
  /** The endpoints that must have the snapshot's data: they have a leader, and no alarm says that their data differs. */
  readonly comparableEndpoints?: readonly string[];
  /** For a differential backup: the full backup it is based on. */
  readonly since?: Manifest | undefined;
}

export interface ChainBaseOptions {
  /** See `BackupHistoryOptions`. */
  readonly lostChains: ReadonlySet<string>;
  /**
   * Called with the snapshot's revision once it has been read. Returns the id of the backup chain that contains this
   * revision.
   * @throws if the cluster was rolled back
   */
  idAt(revision: number): Promise<string>;
}

export interface MakeBackupOptions {
  readonly storage: BackupStorage;
  /** Undefined = no encryption. */
  readonly key: BackupEncryption | undefined;
  readonly timeMs: number;
  /** A backup job is considered dead after this long without a heartbeat, ms; see `BackupRunHeartbeat`. */
  readonly silenceMs: number;
  /** Set if this backup is the base of a continuous backup. */
  readonly chain?: ChainBaseOptions | undefined;
  /** Make a differential backup if there is a full backup younger than this, ms. By default, every backup is full. */
  readonly fullEveryMs?: number;
  /**
   * Delivers the entire snapshot. If a member fails midway, calls `restart`, which discards its data, and continues
   * with another member. Finally grants a lease with the id `marker` through the same member.
   * @param findFullBackup  returns a full backup of the cluster that can serve as a base. If there is one, the snapshot may be
   * a differential backup
   */
  take(
    write: (bytes: Uint8Array) => void,
    restart: () => void,
    marker: bigint,
    findFullBackup: (clusterId: string) => Promise<Manifest | undefined>,
  ): Promise<SnapshotInfo>;
  /**
   * Reads a snapshot completely and passes its content to the fingerprinter.
   * @param taken  set for the new snapshot, but not for that of an earlier backup
   * @throws if the snapshot could not be restored
   */
  check(snapshot: DiskFile, tracer: Fingerprinter, taken?: SnapshotInfo): Promise<{ readonly revision: number }>;
}

export interface BackupResult {
  readonly entry: Manifest;
  /** Number of incomplete backups of other backup jobs that were removed. */
  readonly cleared: number;
  /**
   * Marker leases that are no longer needed: those of earlier backups that this one contains, and of incomplete backups
   * that were removed.
   */
  readonly markersServed?: readonly bigint[];
  /** Messages for the user, one line each. */
  readonly notes?: readonly string[];
}

const readChunkBytes = 1024 * 1024;
/** Smaller clock skew is not reported, ms. */
export const clockSkewWarningMs = 600_000;

/**
 * Returns a warning if this machine's clock differs too much from the storage's clock, which all machines share.
 * `restore --at` relies on backup times, so the user should fix the wrong clock before a restore is needed.
 */
function describeClockSkew({ name }: BackupStorage, timeMs: number, storageTimeMs: number): string[] {
  if (!(Math.abs(storageTimeMs - timeMs) > clockSkewWarningMs) || !Number.isFinite(storageTimeMs)) return [];
  const [here, there] = [timeMs, storageTimeMs].map((ms) => new Date(ms).toISOString());
  return [
    `the clock of this machine says ${here}, but the clock of ${name} says ${there}: \`restore --at\` uses this machine's clock, so check which one is wrong`,
  ];
}

/** @throws BaseMismatch if a full backup is required */
export async function makeBackup(options: MakeBackupOptions): Promise<BackupResult> {
  const { storage, timeMs, silenceMs, fullEveryMs: everyMs = 0 } = options;
  const began = performance.now();
  const backupId = newBackupId(timeMs);
  const hold = new BackupRunHeartbeat(storage, backupId, silenceMs);
  const notes: string[] = [];
  const report = (line: string): number => notes.push(line);
  let stage: StagedFile | undefined;
  let hasLeftovers = false;
  let mayBeSeen = false;
  try {
    const now = await hold.begin();
    notes.push(...describeClockSkew(storage, timeMs, now));
    const cleared = await cleanUpKilledBackupRuns(storage, await storage.list(), now, silenceMs, report);
    const seal = await options.key?.begin();
    stage = await storage.stage(backupDataFileName(backupId));
    const marker = deriveMarkerId(backupDataFileName(backupId));
    const findFullBackup = async (clusterId: string): Promise<Manifest | undefined> =>
      everyMs === 0
        ? undefined
        : pinBaseFullBackup(storage, hold, { clusterId, nowMs: timeMs, everyMs, note: seal?.note }, report);
    const taken = await writeSnapshotFile(stage.file, seal, (out, restart) =>
      options.take(out, restart, markerToLeaseId(marker), findFullBackup),
    );
    const { bytes, sha256 } = await hashBackupFile(stage.file);
    if (bytes !== taken.bytes || sha256 !== taken.sha256)
      throw new BackupError(`${storage.name} returned different data than was written to it`);
    const snapshot = seal === undefined ? stage.file : seal.reader(stage.file);
    const newest = taken.since === undefined ? snapshot : DifferentialBackup.in(snapshot)?.snapshot;
    if (newest === undefined) throw new TypeError('no difference');
    const { markersServed, ...found } = await identifyBackupHistory(newest, {
      ...options,
      ...taken,
      check: (file, tracer) => options.check(file, tracer, file === newest ? taken : undefined),
      lostChains: options.chain?.lostChains,
      report,
    });
    const chainId = await options.chain?.idAt(found.revision);
    const staged = stage;
    await createOnce(
      storage,
      backupDataFileName(backupId),
      () => staged.keep(),
      (stored) => stored.bytes === bytes,
    );
    // `keep` leaves the file open if it was refused.
    staged.file.close();
    const text = encodeManifest({
      name: backupDataFileName(backupId),
      // Use the time when the snapshot's first bytes arrived, not when the command started. Otherwise `restore --at`
      // could choose a backup with writes made after the target time.
      time: new Date(timeMs + Math.ceil(taken.firstAt - began)).toISOString(),
      clusterId: taken.clusterId,
      memberId: taken.memberId,
      host: hostname(),
      version: taken.version,
      ...(taken.quotaBytes === undefined ? {} : { quotaBytes: taken.quotaBytes }),
      bytes,
      sha256,
      ...seal?.note,
      ...found,
      mark: marker,
      ...(chainId === undefined ? {} : { line: chainId }),
      ...(taken.unmarked === true ? { unmarked: true } : {}),
      ...(taken.corrupt === true ? { corrupt: true } : {}),
      ...(taken.leaderless === true ? { leaderless: true } : {}),
      ...(taken.since === undefined ? {} : { since: taken.since.name }),
    });
    hold.check();
    if (taken.since !== undefined && (await storage.stat(taken.since.name)) === undefined)
      throw new BaseMismatch(taken.since);
    mayBeSeen = true;
    await createFileOnce(storage, manifestFileName(backupId), text);
    await verifyBackupListed(storage, backupId, bytes);
    stage = undefined;
    const markersOfCleared = cleared.map((name) => markerToLeaseId(deriveMarkerId(name)));
    return {
      entry: parseManifest(manifestFileName(backupId), text),
      cleared: cleared.length,
      markersServed: [...markersServed, ...markersOfCleared],
      notes,
    };
  } catch (error) {
    // If something cannot be removed now, a later backup job removes it.
    const failed = (): boolean => (hasLeftovers = true);
    // Another machine may have seen the manifest and already removed earlier backups. So keep this backup unless its
    // manifest is certainly not in the storage.
    const stays =
      mayBeSeen &&
      !(error instanceof FileNotListedError) &&
      (await storage.stat(manifestFileName(backupId)).catch(failed)) !== undefined;
    if (!stays) {
      await storage.remove(manifestFileName(backupId)).catch(failed);
      await stage?.abandon().catch(failed);
    }
    throw error;
  } finally {
    await hold.end(hasLeftovers).catch(() => undefined);
  }
}

/**
 * Checks that the new backup appears in the storage's listing. The backup is already complete, so a stop signal or
 * unresponsive storage is not an error.
 * @throws FileNotListedError
 */
async function verifyBackupListed(storage: BackupStorage, backupId: string, bytes: number): Promise<void> {
  try {
    if ((await storage.stat(backupDataFileName(backupId)))?.bytes !== bytes)
      throw new FileNotListedError(
        `${backupDataFileName(backupId)} was deleted from ${storage.name} by another process`,
      );
    await waitUntilFilesListed(storage, [manifestFileName(backupId), backupDataFileName(backupId)]);
  } catch (error) {
    if (error instanceof FileNotListedError) throw error;
  }
}

/** Writes what `take` delivers to `file`, encrypted if there is a `seal`. */
export async function writeSnapshotFile(
  file: DiskFile,
  seal: BackupEncryptor | undefined,
  take: (write: (bytes: Uint8Array) => void, restart: () => void) => Promise<SnapshotInfo>,
): Promise<SnapshotInfo & { readonly bytes: number; readonly sha256: string; readonly firstAt: number }> {
  let bytes = 0;
  let hash = createHash('sha256');
  const out = (b: Uint8Array): void => {
    file.write(b, bytes);
    hash.update(b);
    bytes += b.length;
  };
  let writer = seal?.writer(out);
  /**
   * When the first bytes of the snapshot arrived, by `performance.now()`. The member had created
   * the snapshot by then.
   */
  let firstAt: number | undefined;
  const taken = await take(
    (b) => {
      firstAt ??= performance.now();
      if (writer === undefined) out(b);
      else writer.write(b);
    },
    () => {
      firstAt = undefined;
      file.truncate(0);
      bytes = 0;
      hash = createHash('sha256');
      writer = seal?.writer(out);
    },
  );
  writer?.end();
  return { ...taken, bytes, sha256: hash.digest('hex'), firstAt: firstAt ?? performance.now() };
}

/** Reads a whole file, and returns its size and SHA-256. */
export async function hashBackupFile(
  file: DiskFile,
  progress?: (bytes: number) => void,
): Promise<{ readonly bytes: number; readonly sha256: string }> {
  const hash = createHash('sha256');
  const chunk = Buffer.allocUnsafe(readChunkBytes);
  let bytes = 0;
  for (;;) {
    const n = file.read(chunk, bytes);
    if (n === 0) return { bytes, sha256: hash.digest('hex') };
    hash.update(chunk.subarray(0, n));
    bytes += n;
    progress?.(bytes);
    await new Promise((resolve) => setImmediate(resolve));
  }
}
