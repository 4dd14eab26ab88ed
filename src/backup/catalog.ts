/**
 * The catalog of a backup location: a small JSON file (the manifest) beside each backup. The manifest is written after
 * the backup is complete, durable and has been read back, so every listed backup can be restored. Several machines may
 * share one location, since they never write the same file.
 *
 *   etcd-20260102T030405Z-0a1b2c3d.db     the backup
 *   etcd-20260102T030405Z-0a1b2c3d.json   its manifest
 *   etcd-20260102T030405Z-0a1b2c3d.run    exists while the backup is being made (`run-heartbeat.ts`)
 *
 * Manifests of differential backups have version 2. Older releases cannot restore these backups, so they report them
 * and leave them untouched.
 */
import { createHash, randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { BackupError, describeStorageError } from './backup-error.ts';
import { sortNewestFirst } from './retention/retention.ts';
import type { BackupStorage, StorageFileInfo } from './storage/storage.ts';
import type { ContainmentProofFields } from './lineage/containment-proof.ts';
import { finishRunFile, isBackupRunComplete } from './run-file.ts';
import { isFingerprint, type Fingerprint } from './lineage/fingerprint.ts';
import { reasonOf } from '../base/error-with-reason.ts';

const formatVersion = 2;
export const backupFilePrefix = 'etcd-';
/** How many small files are read at the same time. */
const concurrentReadsMax = 16;
const checksumDigits = 16;

export interface Manifest extends ContainmentProofFields {
  readonly format: number;
  /** Name of the backup file. */
  readonly name: string;
  /**
   * When the first bytes of the snapshot arrived, by the clock of the machine that made the backup.
   */
  readonly time: string;
  readonly timeMs: number;
  /** Hexadecimal, like the ids in `member list`. */
  readonly clusterId: string;
  readonly memberId: string;
  /** Name of the machine that made the backup. */
  readonly host: string;
  readonly revision: number;
  /** Version of the server. */
  readonly version: string;
  /** The member's quota. Absent if it did not report one, and in manifests from early releases. */
  readonly quotaBytes?: number;
  /** Size and SHA-256 of the backup file. */
  readonly bytes: number;
  readonly sha256: string;
  /** Id of the encryption key; `age` for files in age's format. */
  readonly keyId?: string;
  /** The backup is from a member whose data differed from that of other members. */
  readonly corrupt?: boolean;
  /** The backup is from a member that did not reach a leader, so it may lack writes from long before its time. */
  readonly leaderless?: boolean;
  /** Public keys for which the backup is encrypted; absent with a passphrase. */
  readonly recipients?: readonly string[];
  /**
   * Id of the cluster history: a sequence of backups of one cluster with no restore or re-creation in between. Absent
   * in manifests from early releases, and in later backups of the same history.
   */
  readonly history?: string;
  /** For the base of a continuous backup: the id of its backup chain. Read it with `backupChainId`. */
  readonly line?: string;
  /** For a differential backup: the full backup it is based on (`differential/`). Absent for full backups. */
  readonly since?: string;
  /**
   * The snapshot's raft term and index, revisions and content checksum. Used to decide whether a later backup belongs
   * to the same cluster history.
   */
  readonly trace?: Fingerprint;
  /** The manifest was edited or is corrupt. */
  readonly isAltered?: true;
}

/** The time before which the backup has every acknowledged write; 0 if that is unknown. */
export const backupCompleteUntilMs = ({ timeMs, leaderless }: Pick<Manifest, 'timeMs' | 'leaderless'>): number =>
  leaderless === true ? 0 : timeMs;

/** A new file name without extension, for all files of one backup. Sorts by time. */
export function newBackupId(timeMs: number): string {
  const time = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${backupFilePrefix}${time}-${randomBytes(4).toString('hex')}`;
}

/** The time in a file name, in the format that manifests use. */
export function timeFromBackupId(backupId: string): string {
  const [, y, mo, d, h, mi, s] = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(backupId) ?? [];
  return `${y}-${mo}-${d}T${h}:${mi}:${s}.000Z`;
}

const fileName = /^(etcd-\d{8}T\d{6}Z-[0-9a-f]{8})\.(db|json|run)((?:\.[0-9a-f]{8})?\.part)?$/;
/** Matches a partial change segment or chain state file (`continuous/`) left by a killed backup job. */
const partialChainFilePattern =
  /^etcd-(?:\d{8}T\d{6}Z-[0-9a-f]{8}\.\d+-\d+\.changes|[0-9a-f]{8}\.line)(?:\.[0-9a-f]{8})?\.part$/;

/**
 * Extracts the backup id and the kind of file (its extension, such as `db` or `json`) from a file name. Returns
 * undefined for files that tsetcd did not write.
 */
export function parseBackupFileName(name: string): { readonly backupId: string; readonly kind: string } | undefined {
  // Nearly all files of a large location are change segments.
  const m = name.endsWith('.changes') ? null : fileName.exec(name);
  return m === null ? undefined : { backupId: m[1] as string, kind: `${m[2]}${m[3] ?? ''}` };
}

const parseBackupId = (name: string): string => parseBackupFileName(name)?.backupId ?? '';

export const isPartialChainFile = (name: string): boolean => partialChainFilePattern.test(name);

export const backupDataFileName = (backupId: string): string => `${backupId}.db`;
export const manifestFileName = (backupId: string): string => `${backupId}.json`;
export const heartbeatFileName = (backupId: string): string => `${backupId}.run`;

/** Computes the checksum of a manifest's fields, which depends on their order. Early releases stored no checksum. */
const manifestChecksum = (fields: object): string =>
  createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, checksumDigits);

export function encodeManifest(manifest: Omit<Manifest, 'format' | 'timeMs'>): Uint8Array {
  const fields = { format: manifest.since === undefined ? 1 : 2, ...manifest };
  return Buffer.from(`${JSON.stringify({ ...fields, sum: manifestChecksum(fields) }, undefined, 2)}\n`, 'utf8');
}

const stringFields = ['name', 'time', 'clusterId', 'memberId', 'host', 'version', 'sha256'] as const;

/** @throws BackupError */
export function parseManifest(file: string, bytes: Uint8Array): Manifest {
  let o: Partial<Record<keyof Manifest, unknown>>;
  let sum: unknown;
  try {
    ({ sum, ...o } = Object(JSON.parse(Buffer.from(bytes).toString('utf8'))) as typeof o & { readonly sum?: unknown });
  } catch {
    throw new BackupError(`${file} is not a valid backup manifest`, undefined, { reason: 'invalidManifest' });
  }
  if (typeof o.format === 'number' && o.format > formatVersion)
    throw new BackupError(`${file} was written by a newer version`, 'upgrade tsetcd', {
      reason: 'unsupportedBackupFormat',
    });
  const timeMs = typeof o.time === 'string' ? Date.parse(o.time) : NaN;
  const sound =
    (o.since === undefined ? o.format === 1 : o.format === 2 && parseBackupFileName(String(o.since))?.kind === 'db') &&
    stringFields.every((name) => typeof o[name] === 'string') &&
    Number.isSafeInteger(o.bytes) &&
    Number.isSafeInteger(o.revision) &&
    typeof (o.quotaBytes ?? 0) === 'number' &&
    [o.keyId, o.history, o.mark, o.contains, o.containsNeeded, o.line, o.since].every(
      (id) => id === undefined || typeof id === 'string',
    ) &&
    (o.recipients === undefined ||
      (Array.isArray(o.recipients) && o.recipients.every((one) => typeof one === 'string'))) &&
    !Number.isNaN(timeMs) &&
    manifestFileName(parseBackupFileName(o.name as string)?.backupId ?? '') === file;
  if (!sound) throw new BackupError(`${file} is not a valid backup manifest`, undefined, { reason: 'invalidManifest' });
  const isAltered = sum !== undefined && sum !== manifestChecksum(o);
  const { trace, ...rest } = o as unknown as Manifest;
  // Ignore a store fingerprint that another release wrote in a different format. It is recomputed from the backup when
  // needed.
  return { ...rest, ...(isFingerprint(trace) ? { trace } : {}), ...(isAltered ? { isAltered } : {}), timeMs };
}

/** Why a backup was left out of the catalog. */
export interface BackupProblem {
  /** If several differential backups lack the same full backup, the newest of them. */
  readonly backupId: string;
  /** Absent if it is missing or cannot be read. */
  readonly manifest?: Manifest;
  /** One line. */
  readonly message: string;
}

export interface BackupCatalog {
  /** Sorted from newest to oldest. */
  readonly entries: readonly Manifest[];
  readonly problems: readonly BackupProblem[];
  /** Backups that were left out only because their full backup is missing or corrupt. */
  readonly incomplete?: readonly Manifest[];
  /**
   * By backup id, the errors for manifests that the storage did not deliver. They are among the problems too, but
   * their backups may be intact.
   */
  readonly unread?: ReadonlyMap<string, BackupError>;
}

/** The storage did not answer, or refused access. */
class ManifestUnreadError extends BackupError {}

/**
 * @param files  the result of `BackupStorage.list`, if the caller already has it
 * @param only  the names of the manifests to read; by default all
 */
export async function readBackupCatalog(
  storage: BackupStorage,
  files?: readonly StorageFileInfo[],
  only?: ReadonlySet<string>,
): Promise<BackupCatalog> {
  const all = (files ?? (await storage.list())).filter(({ name }) => parseBackupFileName(name) !== undefined);
  const stored = new Map(all.map((f) => [f.name, f]));
  const names = all
    .map((f) => f.name)
    .filter((name) => parseBackupFileName(name)?.kind === 'json' && (only?.has(name) ?? true));
  const found: Manifest[] = [];
  const unread = new Map<string, BackupError>();
  /** By name, the backup files that do not match their manifests. */
  const wrong = new Map<string, BackupProblem>();
  const problems = (await findBackupsWithoutManifest(storage, all)).map((name): BackupProblem => {
    const backupId = parseBackupId(name);
    return { backupId, message: `${name} has no ${manifestFileName(backupId)}; \`backup relist\` rebuilds it` };
  });
  const read = async (name: string): Promise<void> => {
    const backupId = parseBackupId(name);
    try {
      const manifest = await readManifest(storage, name);
      // The manifest was removed after the files were listed.
      if (manifest === undefined) return;
      const what = describeFileMismatch(manifest, stored.get(manifest.name));
      if (what === undefined) found.push(manifest);
      else wrong.set(manifest.name, { backupId, manifest, message: what });
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      problems.push({ backupId, message: error.message });
      if (error instanceof ManifestUnreadError) unread.set(backupId, error);
    }
  };
  for (let i = 0; i < names.length; i += concurrentReadsMax)
    await Promise.all(names.slice(i, i + concurrentReadsMax).map(read));
  for (const problem of wrong.values()) problems.push(problem);
  const manifests: Manifest[] = [];
  /** Differential backups whose full backup is unusable, grouped by the reason. */
  const lacking = new Map<string, [Manifest, ...Manifest[]]>();
  for (const manifest of sortNewestFirst(found)) {
    const lack =
      manifest.since === undefined
        ? undefined
        : describeMissingFullBackup(manifest.since, stored.get(manifest.since), wrong.get(manifest.since)?.message);
    if (lack === undefined) manifests.push(manifest);
    else if (lacking.has(lack)) lacking.get(lack)?.push(manifest);
    else lacking.set(lack, [manifest]);
  }
  const catalogue = { entries: manifests, problems, ...(unread.size > 0 && { unread }) };
  if (lacking.size === 0) return catalogue;
  for (const [lack, [newest, ...others]] of lacking)
    problems.push({
      backupId: parseBackupId(newest.name),
      manifest: newest,
      message:
        others.length === 0
          ? `${newest.name} needs ${lack}`
          : `${newest.name} and ${others.length} earlier backups need ${lack}`,
    });
  return { ...catalogue, incomplete: [...lacking.values()].flat() };
}

/** Returns undefined if the backup file matches its manifest. */
function describeFileMismatch({ name, bytes }: Manifest, file: StorageFileInfo | undefined): string | undefined {
  if (file === undefined) return `${name} is missing`;
  if (file.fault !== undefined) return `${name} cannot be read: ${file.fault}`;
  return file.bytes === bytes ? undefined : `${name} is ${file.bytes} bytes long instead of ${bytes}`;
}

/**
 * Describes why a full backup that others depend on is unusable. Returns undefined if it is present.
 * @param wrong  the result of `describeFileMismatch`, if the backup has a manifest
 */
function describeMissingFullBackup(
  name: string,
  file: StorageFileInfo | undefined,
  wrong?: string,
): string | undefined {
  if (file === undefined)
    return `${name}, which is missing: copy it to this location, or delete the backups that depend on it`;
  const what = wrong ?? (file.fault === undefined ? undefined : `${name} cannot be read: ${file.fault}`);
  return what?.replace(name, `${name}, which`);
}

/**
 * Returns undefined if there is no manifest.
 * @throws BackupError if the manifest cannot be read or parsed
 */
async function readManifest(storage: BackupStorage, name: string): Promise<Manifest | undefined> {
  let bytes: Uint8Array | undefined;
  try {
    bytes = await storage.read(name);
  } catch (error) {
    const why = describeStorageError(error);
    const isCorrupt = reasonOf(error) === 'manifestTooLarge' || (error as NodeJS.ErrnoException).code === 'ELOOP';
    throw new (isCorrupt ? BackupError : ManifestUnreadError)(
      why.includes(name) ? why : `${name} cannot be read: ${why}`,
      undefined,
      { cause: error },
    );
  }
  return bytes === undefined ? undefined : parseManifest(name, bytes);
}

/** Names of backups that look complete but have no manifest, usually because they were copied without it. */
export async function findBackupsWithoutManifest(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
): Promise<string[]> {
  const names = new Set(files.map((f) => f.name));
  const found: string[] = [];
  for (const name of names) {
    const { backupId = '', kind } = parseBackupFileName(name) ?? {};
    if (kind !== 'db' || names.has(manifestFileName(backupId))) continue;
    const runFile = heartbeatFileName(backupId);
    if (names.has(runFile) && !(await isBackupRunComplete(storage, runFile))) continue;
    // The backup may have been finished during the listing, or since.
    const manifest = await storage.stat(manifestFileName(backupId)).catch((error) => void describeStorageError(error));
    if (manifest === undefined) found.push(name);
  }
  return found;
}

/**
 * Normalizes a backup name given by the user. Accepts a name with its directory (as shells complete it), with the
 * manifest's extension, or without an extension.
 */
export const normalizeBackupName = (text: string): string =>
  backupDataFileName(basename(text).replace(/\.(db|json)$/, ''));

/**
 * Reads one backup's manifest, even if other manifests are unreadable.
 * @throws BackupError
 */
export async function readManifestByName(storage: BackupStorage, name: string): Promise<Manifest> {
  const backupId = parseBackupFileName(normalizeBackupName(name))?.backupId;
  const manifest = backupId === undefined ? undefined : await readManifest(storage, manifestFileName(backupId));
  const file = backupId === undefined ? undefined : await storage.stat(backupDataFileName(backupId));
  if (manifest === undefined && file !== undefined)
    throw new BackupError(`${file.name} has no manifest in ${storage.name}`, '`backup relist` rebuilds it', {
      reason: 'manifestMissing',
    });
  if (manifest === undefined)
    throw new BackupError(`no backup ${name} in ${storage.name}`, '`backup list` shows the available backups', {
      reason: 'backupNotFound',
    });
  const wrong = describeFileMismatch(manifest, file);
  if (wrong !== undefined) throw new BackupError(wrong);
  const lack =
    manifest.since === undefined
      ? undefined
      : describeMissingFullBackup(manifest.since, await storage.stat(manifest.since));
  if (lack !== undefined)
    throw new BackupError(`${manifest.name} needs ${lack}`, undefined, { reason: 'fullBackupUnavailable' });
  return manifest;
}

/**
 * Whether a backup's manifest is gone. `removeBackup` deletes the manifest first, so this identifies a removed backup.
 */
export async function wasBackupRemoved(storage: BackupStorage, { name }: Manifest): Promise<boolean> {
  return (await storage.stat(manifestFileName(parseBackupFileName(name)?.backupId ?? ''))) === undefined;
}

const removalMarker = Buffer.from('removing\n', 'latin1');
const markerFileName = ({ name }: Manifest): string => heartbeatFileName(parseBackupFileName(name)?.backupId ?? '');

/** Writes a backup's removal marker. Returns false if that fails, as on a full disk. */
export const announceRemoval = (storage: BackupStorage, manifest: Manifest): Promise<boolean> =>
  storage.write(markerFileName(manifest), removalMarker).then(
    () => true,
    () => false,
  );

/** Whether a backup's removal marker is known to exist. */
export const isRemovalAnnounced = (storage: BackupStorage, manifest: Manifest): Promise<boolean> =>
  storage.read(markerFileName(manifest)).then(
    (bytes) => bytes !== undefined && removalMarker.equals(bytes),
    () => false,
  );

export const withdrawRemoval = (storage: BackupStorage, manifest: Manifest): Promise<void> =>
  finishRunFile(storage, markerFileName(manifest));

/**
 * Removes a backup: first its manifest, then its file.
 * @param isNeeded  a last check whether the backup must be kept. It is called after the removal has been announced in
 * the backup's `.run` file, where concurrent backup jobs can see it
 * @param isAnnounced  the caller has already announced the removal
 * @returns false if the backup is needed and was kept
 */
export async function removeBackup(
  storage: BackupStorage,
  manifest: Manifest,
  isNeeded = async (): Promise<boolean> => false,
  isAnnounced = false,
): Promise<boolean> {
  const backupId = parseBackupFileName(manifest.name)?.backupId ?? '';
  // Write a removal marker first. If the process is killed between removing the manifest and the backup file, the
  // marker tells a later backup job to finish. If the disk is too full for the marker, continue without it.
  if (!isAnnounced) await announceRemoval(storage, manifest);
  try {
    if (await isNeeded()) {
      await withdrawRemoval(storage, manifest);
      return false;
    }
    await storage.remove(manifestFileName(backupId));
  } catch (error) {
    await withdrawRemoval(storage, manifest).catch(() => undefined);
    throw error;
  }
  await storage.remove(manifest.name);
  await storage.remove(heartbeatFileName(backupId));
  return true;
}

/** The id of the backup chain whose base this backup is; undefined if it is not part of a continuous backup. */
export const backupChainId = (manifest: Pick<Manifest, 'line'>): string | undefined => manifest.line;
