/**
 * The catalogue of a place: a small JSON file (the entry) beside each backup. The entry is written
 * after the backup is complete, durable and has been read back, so every listed backup can be
 * restored. Several machines may write to one place, since no two of them write the same file.
 *
 *   etcd-20260102T030405Z-0a1b2c3d.db     the backup
 *   etcd-20260102T030405Z-0a1b2c3d.json   its entry
 *   etcd-20260102T030405Z-0a1b2c3d.run    exists while the backup is being made (`run-heartbeat.ts`)
 *
 * Entries of backups that continue a whole one have version 2. Older programs could not restore
 * these backups, so they name them and leave them alone.
 */
import { createHash, randomBytes } from 'node:crypto';
import { basename } from 'node:path';
import { BackupError, describeStorageError } from './backup-error.ts';
import { sortNewestFirst } from './retention/retention.ts';
import type { BackupStorage, StorageFileInfo } from './storage/storage.ts';
import type { ContainmentProofFields } from './lineage/containment-proof.ts';
import { finishRunFile, isBackupRunComplete } from './run-file.ts';
import { isFingerprint, type Fingerprint } from './lineage/fingerprint.ts';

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
  /** The member's quota. Absent if it did not report one, and in entries of early versions. */
  readonly quotaBytes?: number;
  /** Size and SHA-256 of the backup file. */
  readonly bytes: number;
  readonly sha256: string;
  /** Id of the encryption key; `age` for files in age's format. */
  readonly keyId?: string;
  /** The backup is from a member whose data differed from that of other members. */
  readonly corrupt?: boolean;
  /** Public keys for which the backup is encrypted; absent with a passphrase. */
  readonly recipients?: readonly string[];
  /**
   * Id of the history: equal for backups that continue one another. Absent in entries of early
   * versions, and in backups that continue those.
   */
  readonly history?: string;
  /** If this is the base of a continuous backup: the id of its line (`continuous/`). */
  readonly line?: string;
  /**
   * The file contains only what the store has beyond this whole backup (`difference/`). Absent for
   * whole backups.
   */
  readonly since?: string;
  /** Data about the store, with which later backups are compared. */
  readonly trace?: Fingerprint;
  /** Somebody edited the entry, or a bit of it flipped. */
  readonly isAltered?: true;
}

/** A new file name without extension, for all files of one backup. Sorts by time. */
export function newBackupId(timeMs: number): string {
  const time = new Date(timeMs).toISOString().replace(/[-:]|\.\d+/g, '');
  return `${backupFilePrefix}${time}-${randomBytes(4).toString('hex')}`;
}

/** The time in a file name, in the format that entries use. */
export function timeFromBackupId(stem: string): string {
  const [, y, mo, d, h, mi, s] = /(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z/.exec(stem) ?? [];
  return `${y}-${mo}-${d}T${h}:${mi}:${s}.000Z`;
}

const fileName = /^(etcd-\d{8}T\d{6}Z-[0-9a-f]{8})\.(db|json|run)((?:\.[0-9a-f]{8})?\.part)?$/;
/**
 * Changes, or the state of their line (`continuous/`), left from a run that was killed while
 * writing them.
 */
const partialChainFilePattern =
  /^etcd-(?:\d{8}T\d{6}Z-[0-9a-f]{8}\.\d+-\d+\.changes|[0-9a-f]{8}\.line)(?:\.[0-9a-f]{8})?\.part$/;

/**
 * Which backup a file belongs to, and what kind of file it is. Returns undefined for files that
 * tsetcd did not write.
 */
export function parseBackupFileName(name: string): { readonly stem: string; readonly kind: string } | undefined {
  const m = fileName.exec(name);
  return m === null ? undefined : { stem: m[1] as string, kind: `${m[2]}${m[3] ?? ''}` };
}

export const isPartialChainFile = (name: string): boolean => partialChainFilePattern.test(name);

export const backupDataFileName = (stem: string): string => `${stem}.db`;
export const manifestFileName = (stem: string): string => `${stem}.json`;
export const heartbeatFileName = (stem: string): string => `${stem}.run`;

/** Checksum of an entry's other fields, in their order; absent in entries of early versions. */
const manifestChecksum = (fields: object): string =>
  createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, checksumDigits);

export function encodeManifest(entry: Omit<Manifest, 'format' | 'timeMs'>): Uint8Array {
  const fields = { format: entry.since === undefined ? 1 : 2, ...entry };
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
    throw new BackupError(`${file} is not a valid backup manifest`);
  }
  if (typeof o.format === 'number' && o.format > formatVersion)
    throw new BackupError(`${file} was written by a newer version`, 'use a newer tsetcd');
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
    manifestFileName(parseBackupFileName(o.name as string)?.stem ?? '') === file;
  if (!sound) throw new BackupError(`${file} is not a valid backup manifest`);
  const isAltered = sum !== undefined && sum !== manifestChecksum(o);
  const { trace, ...rest } = o as unknown as Manifest;
  // Ignore a trace that another version wrote in a different form. If it is needed, the backup is
  // read again.
  return { ...rest, ...(isFingerprint(trace) ? { trace } : {}), ...(isAltered ? { isAltered } : {}), timeMs };
}

export interface BackupCatalog {
  /** Sorted from newest to oldest. */
  readonly entries: readonly Manifest[];
  /** Why backups were left out, one line for each. */
  readonly problems: readonly string[];
  /** Backups that were left out only because the whole one that they need is missing or damaged. */
  readonly incomplete?: readonly Manifest[];
}

/** @param files  the result of `place.list`, if the caller already has it */
export async function readBackupCatalog(
  place: BackupStorage,
  files?: readonly StorageFileInfo[],
): Promise<BackupCatalog> {
  const all = files ?? (await place.list());
  const stored = new Map(all.map((f) => [f.name, f]));
  const names = all.map((f) => f.name).filter((name) => parseBackupFileName(name)?.kind === 'json');
  const found: Manifest[] = [];
  /** What is wrong with files that have an entry. */
  const wrong = new Map<string, string>();
  const problems = (await findBackupsWithoutManifest(place, all)).map(
    (name) =>
      `${name} has no ${manifestFileName(parseBackupFileName(name)?.stem ?? '')}; \`backup relist\` rebuilds it`,
  );
  const read = async (name: string): Promise<void> => {
    try {
      const entry = await readManifest(place, name);
      // The entry was removed after the files were listed.
      if (entry === undefined) return;
      const what = describeFileMismatch(entry, stored.get(entry.name));
      if (what === undefined) found.push(entry);
      else wrong.set(entry.name, what);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      problems.push(error.message);
    }
  };
  for (let i = 0; i < names.length; i += concurrentReadsMax)
    await Promise.all(names.slice(i, i + concurrentReadsMax).map(read));
  problems.push(...wrong.values());
  const entries: Manifest[] = [];
  /** Backups that lack their whole one, by what that lacks. */
  const lacking = new Map<string, Manifest[]>();
  for (const entry of sortNewestFirst(found)) {
    const lack =
      entry.since === undefined
        ? undefined
        : describeMissingFullBackup(entry.since, stored.get(entry.since), wrong.get(entry.since));
    if (lack === undefined) entries.push(entry);
    else lacking.set(lack, [...(lacking.get(lack) ?? []), entry]);
  }
  if (lacking.size === 0) return { entries, problems };
  for (const [lack, [newest, ...others]] of lacking)
    problems.push(
      others.length === 0
        ? `${newest?.name} needs ${lack}`
        : `${newest?.name} and ${others.length} before it need ${lack}`,
    );
  return { entries, problems, incomplete: [...lacking.values()].flat() };
}

/** Returns undefined if the backup file matches its entry. */
function describeFileMismatch({ name, bytes }: Manifest, file: StorageFileInfo | undefined): string | undefined {
  if (file === undefined) return `${name} is missing`;
  if (file.fault !== undefined) return `${name} cannot be read: ${file.fault}`;
  return file.bytes === bytes ? undefined : `${name} is ${file.bytes} bytes long instead of ${bytes}`;
}

/**
 * Names a whole backup that others need, and says what is wrong with it. Returns undefined if it is
 * there.
 * @param wrong  the result of `describeFileMismatch`, if it has an entry
 */
function describeMissingFullBackup(
  name: string,
  file: StorageFileInfo | undefined,
  wrong?: string,
): string | undefined {
  if (file === undefined) return `${name}, which is missing: copy that here, or delete what needs it`;
  const what = wrong ?? (file.fault === undefined ? undefined : `${name} cannot be read: ${file.fault}`);
  return what?.replace(name, `${name}, which`);
}

/**
 * Returns undefined if there is no entry. @throws BackupError if the entry cannot be read or parsed
 */
async function readManifest(place: BackupStorage, name: string): Promise<Manifest | undefined> {
  let bytes: Uint8Array | undefined;
  try {
    bytes = await place.read(name);
  } catch (error) {
    const why = describeStorageError(error);
    throw new BackupError(why.includes(name) ? why : `${name} cannot be read: ${why}`, undefined, { cause: error });
  }
  return bytes === undefined ? undefined : parseManifest(name, bytes);
}

/**
 * Names of backups that seem complete but have no entry. Mostly somebody copied them without it.
 */
export async function findBackupsWithoutManifest(
  place: BackupStorage,
  files: readonly StorageFileInfo[],
): Promise<string[]> {
  const names = new Set(files.map((f) => f.name));
  const found: string[] = [];
  for (const name of names) {
    const { stem = '', kind } = parseBackupFileName(name) ?? {};
    if (kind !== 'db' || names.has(manifestFileName(stem))) continue;
    if (!names.has(heartbeatFileName(stem)) || (await isBackupRunComplete(place, heartbeatFileName(stem))))
      found.push(name);
  }
  return found;
}

/**
 * The name of the backup that the user means. Accepts a name with its folder (as shells complete
 * it), with the extension of the entry, or without extension.
 */
export const normalizeBackupName = (text: string): string =>
  backupDataFileName(basename(text).replace(/\.(db|json)$/, ''));

/** Returns the entry with this name, even if other entries cannot be read. @throws BackupError */
export async function readManifestByName(place: BackupStorage, name: string): Promise<Manifest> {
  const stem = parseBackupFileName(normalizeBackupName(name))?.stem;
  const entry = stem === undefined ? undefined : await readManifest(place, manifestFileName(stem));
  const file = stem === undefined ? undefined : await place.stat(backupDataFileName(stem));
  if (entry === undefined && file !== undefined)
    throw new BackupError(`${file.name} has no manifest in ${place.name}`, '`backup relist` rebuilds it');
  if (entry === undefined)
    throw new BackupError(`no backup ${name} in ${place.name}`, '`backup list` shows the available backups');
  const wrong = describeFileMismatch(entry, file);
  if (wrong !== undefined) throw new BackupError(wrong);
  const lack =
    entry.since === undefined ? undefined : describeMissingFullBackup(entry.since, await place.stat(entry.since));
  if (lack !== undefined) throw new BackupError(`${entry.name} needs ${lack}`);
  return entry;
}

/**
 * Whether somebody removed a backup in the same way as `removeBackup`, which removes the entry
 * first.
 */
export async function wasBackupRemoved(place: BackupStorage, { name }: Manifest): Promise<boolean> {
  return (await place.stat(manifestFileName(parseBackupFileName(name)?.stem ?? ''))) === undefined;
}

/**
 * Removes a backup: first its entry, then its file.
 * @param isNeeded  asked when other runs can see that the backup is being removed
 * @returns false if it is needed, and stays
 */
export async function removeBackup(
  place: BackupStorage,
  entry: Manifest,
  isNeeded = async (): Promise<boolean> => false,
): Promise<boolean> {
  const stem = parseBackupFileName(entry.name)?.stem ?? '';
  // If the process is killed between the two steps, this file shows a later run that the rest can
  // be removed. If the disk is full, remove the backup without it.
  await place.write(heartbeatFileName(stem), Buffer.from('removing\n', 'latin1')).catch(() => undefined);
  try {
    if (await isNeeded()) {
      await finishRunFile(place, heartbeatFileName(stem));
      return false;
    }
    await place.remove(manifestFileName(stem));
  } catch (error) {
    await finishRunFile(place, heartbeatFileName(stem)).catch(() => undefined);
    throw error;
  }
  await place.remove(entry.name);
  await place.remove(heartbeatFileName(stem));
  return true;
}
