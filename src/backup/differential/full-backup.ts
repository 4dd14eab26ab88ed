/**
 * Chooses the full backup on which to base a differential backup, and protects it from removal in the meantime.
 *
 * Two backup jobs can race: job A bases a backup on a full backup while job B removes it. So each announces its intent
 * before it checks for the other. A writes the full backup's name to its heartbeat file, then checks for a removal
 * marker. B writes the removal marker, then checks whether a heartbeat file names the backup. At least one of them sees
 * the other and backs off.
 */
import { pluralizeCount } from '../../base/text/plural.ts';
import { ageKeyId } from '../crypto/age-file.ts';
import { BackupError, describeStorageError } from '../backup-error.ts';
import {
  type BackupCatalog,
  type Manifest,
  manifestFileName,
  parseManifest,
  parseBackupFileName,
  readBackupCatalog,
  heartbeatFileName,
  timeFromBackupId,
} from '../catalog.ts';
import type { BackupEncryptor } from '../crypto/encryption.ts';
import type { BackupStorage, StorageFileInfo } from '../storage/storage.ts';
import type { BackupRunHeartbeat } from '../run-heartbeat.ts';
import { isBackupRunComplete } from '../run-file.ts';
import { fingerprintRevision } from '../lineage/fingerprint.ts';
import { isStorageUnavailable, StorageRefusedError } from '../storage/storage-errors.ts';

/**
 * The next backup is a full one once a differential backup reaches both this fraction of its full backup's size and
 * `smallBytes`.
 */
const shareMax = 0.5;
const smallBytes = 1024 * 1024;
/** Tolerance for scheduled runs, which do not start at exactly the same time each day. */
const earlyMsMax = 5 * 60_000;

export interface ChooseFullBackupOptions {
  readonly clusterId: string;
  readonly nowMs: number;
  /** Maximum age of the full backup on which a differential backup is based. */
  readonly everyMs: number;
  /** How the new backup is encrypted. */
  readonly note: BackupEncryptor['note'] | undefined;
}

/** The encryption keys as text, for comparison: backups that depend on one another must use the same keys. */
export const formatKeyIds = (of: Partial<BackupEncryptor['note']> | undefined): string =>
  JSON.stringify([of?.keyId, of?.recipients]);

/** Returns undefined if the next backup should be a full one. */
export function chooseBaseFullBackup(
  { entries }: BackupCatalog,
  { clusterId, nowMs, everyMs, note }: ChooseFullBackupOptions,
): Manifest | undefined {
  // With passphrase encryption, always take a full backup. Both backups would need the same passphrase, which cannot be
  // checked without reading the existing full backup.
  if (note?.keyId === ageKeyId && (note.recipients ?? []).length === 0) return undefined;
  const mayBe = (e: Manifest): boolean =>
    e.clusterId === clusterId && e.corrupt !== true && formatKeyIds(e) === formatKeyIds(note);
  // Ignore backups dated in the future.
  const last = entries.find((e) => mayBe(e) && e.timeMs <= nowMs);
  const full = last?.since === undefined ? last : entries.find((e) => e.name === last.since);
  if (
    last === undefined ||
    full?.trace === undefined ||
    nowMs - full.timeMs >= everyMs - Math.min(earlyMsMax, everyMs / 10)
  )
    return undefined;
  // Do not build on a full backup whose manifest was altered. With a wrong revision, the differential backup would lack
  // rows; with a wrong checksum, it could not be restored. Manifests from early releases never have `isAltered`, so
  // also compare the revision with the one in the fingerprint.
  if (full.isAltered === true || fingerprintRevision(full.trace) !== Math.max(1, full.revision)) return undefined;
  return last === full || last.bytes < Math.max(smallBytes, shareMax * full.bytes) ? full : undefined;
}

/**
 * Like `chooseBaseFullBackup`, and protects the backup from removal until the backup job ends.
 * @param report  called if that fails, as in a write-once bucket
 */
export async function pinBaseFullBackup(
  storage: BackupStorage,
  hold: BackupRunHeartbeat,
  options: ChooseFullBackupOptions,
  report: (line: string) => void,
): Promise<Manifest | undefined> {
  const files = await storage.list();
  const full = chooseBaseFullBackup(await readBackupCatalog(storage, files), options);
  if (full === undefined) return undefined;
  try {
    await hold.need(full.name);
  } catch (error) {
    report(
      `Warning: this is a full backup, because a differential one must replace a file in ${storage.name}, which failed: ${describeStorageError(error)}`,
    );
    return undefined;
  }
  const backupId = parseBackupFileName(full.name)?.backupId ?? '';
  const marker = heartbeatFileName(backupId);
  const hasMarker = await storage.read(marker).then(
    (bytes) => bytes !== undefined,
    async (error: unknown) => {
      // If a user may list only a prefix, some services refuse to read a missing object instead of reporting it.
      if (!(error instanceof StorageRefusedError) || (await storage.list()).some(({ name }) => name === marker))
        throw error;
      return false;
    },
  );
  const isGoing = hasMarker && !(await isBackupRunComplete(storage, marker));
  if (isGoing || (await storage.stat(manifestFileName(backupId))) === undefined) return undefined;
  for (const line of describeArchivedFiles(full, files)) report(line);
  return full;
}

/** Returns a warning if a backup, or the full backup that it needs, cannot be read at once. */
export const describeArchivedFiles = ({ name, since }: Manifest, files: readonly StorageFileInfo[]): string[] =>
  files
    .filter((file) => file.isArchived === true && (file.name === name || file.name === since))
    .map(
      (file) =>
        `Warning: a restore needs ${file.name}, which is in an archive storage class and must be retrieved first`,
    );

/**
 * Returns the expired backups that can be removed: all except full backups that a retained backup depends on.
 * Differential backups come first, so that an interrupted removal leaves none without its full backup.
 * @param expired  backups that the retention rules do not keep
 * @param report  called if backups are kept only because a backup without a manifest may depend on them
 */
export function filterRemovableBackups(
  expired: readonly Manifest[],
  manifests: readonly Manifest[],
  files: readonly StorageFileInfo[],
  report: (line: string) => void = () => undefined,
): Manifest[] {
  const names = new Set(expired.map((e) => e.name));
  const needed = new Set(manifests.flatMap((e) => (e.since === undefined || names.has(e.name) ? [] : [e.since])));
  const listed = new Set(manifests.map((e) => e.name));
  // A backup without a manifest may depend on any earlier full backup.
  const unlisted = files.filter(({ name }) => parseBackupFileName(name)?.kind === 'db' && !listed.has(name));
  const mayNeed = (e: Manifest): StorageFileInfo | undefined =>
    unlisted.find(({ name }) => timeFromBackupId(e.name) <= timeFromBackupId(name));
  const held = expired.filter((e) => e.since === undefined && !needed.has(e.name) && mayNeed(e) !== undefined);
  for (const e of held) needed.add(e.name);
  const [first] = held;
  if (first !== undefined)
    report(
      `kept ${pluralizeCount(held.length, 'old backup')}: ${mayNeed(first)?.name} has no manifest, and may be a differential backup that needs one of them\n`,
    );
  const free = expired.filter((e) => !needed.has(e.name));
  return [...free.filter((e) => e.since !== undefined), ...free.filter((e) => e.since === undefined)];
}

/**
 * The names of the full backups on which a backup in progress, or one added in the meantime, depends. Call it after
 * writing the removal markers.
 * @param known  the manifests that existed when the removal was decided
 * @returns undefined if any may be needed
 */
export async function findNewlyNeededFullBackups(
  storage: BackupStorage,
  known: readonly Manifest[],
): Promise<Set<string> | undefined> {
  const knownIds = new Set(known.map((e) => parseBackupFileName(e.name)?.backupId));
  const needed = new Set<string>();
  for (const file of await storage.list()) {
    const { backupId, kind } = parseBackupFileName(file.name) ?? {};
    if ((kind !== 'run' && kind !== 'json') || knownIds.has(backupId)) continue;
    try {
      const text = await storage.read(file.name);
      // The file has disappeared, so its backup job may have just finished and written a manifest that the listing lacks.
      if (text === undefined) return undefined;
      const name =
        kind === 'run' ? Buffer.from(text).toString('latin1').split('\n')[1] : parseManifest(file.name, text).since;
      if (name !== undefined) needed.add(name);
    } catch (error) {
      if (isStorageUnavailable(error)) return undefined;
      // Ignore files that cannot be parsed. They were also ignored when the backup was selected for removal.
      if (!(error instanceof BackupError)) describeStorageError(error);
    }
  }
  return needed;
}
