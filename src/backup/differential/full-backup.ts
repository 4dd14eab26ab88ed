/**
 * Chooses the whole backup that a new one continues, and keeps it from being removed meanwhile.
 *
 * Two runs must not come between one another: one continues a whole backup while the other removes
 * it. So the first names that backup in its sign of life before it looks whether it is being
 * removed. The second writes the sign of the removal before it looks whether somebody names the
 * backup. At least one of them sees the other, and gives way.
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

/** A difference of more than this share of the whole backup is the last one, unless it is small. */
const shareMax = 0.5;
const smallBytes = 1024 * 1024;
/** Regular runs do not begin at exactly the same time of the day. */
const earlyMsMax = 5 * 60_000;

export interface ChooseFullBackupOptions {
  readonly clusterId: string;
  readonly nowMs: number;
  /** An older whole backup is not continued. */
  readonly everyMs: number;
  /** How the new backup is encrypted. */
  readonly note: BackupEncryptor['note'] | undefined;
}

/** Keys as text: the backups that need one another must open with the same ones. */
const formatKeyIds = (of: Partial<BackupEncryptor['note']> | undefined): string =>
  JSON.stringify([of?.keyId, of?.recipients]);

/** Undefined if the next backup should be whole. */
export function chooseBaseFullBackup(
  { entries }: BackupCatalog,
  { clusterId, nowMs, everyMs, note }: ChooseFullBackupOptions,
): Manifest | undefined {
  // Whether it is the same passphrase is not known without reading the whole backup.
  if (note?.keyId === ageKeyId && (note.recipients ?? []).length === 0) return undefined;
  const mayBe = (e: Manifest): boolean =>
    e.clusterId === clusterId && e.corrupt !== true && formatKeyIds(e) === formatKeyIds(note);
  // A time that has not come yet says nothing.
  const last = entries.find((e) => mayBe(e) && e.timeMs <= nowMs);
  const whole = last?.since === undefined ? last : entries.find((e) => e.name === last.since);
  if (
    last === undefined ||
    whole?.trace === undefined ||
    nowMs - whole.timeMs >= everyMs - Math.min(earlyMsMax, everyMs / 10)
  )
    return undefined;
  // From a wrong revision on, the difference would lack rows, and with a wrong checksum it could not
  // be restored. Entries of early versions show only the first.
  if (whole.isAltered === true || fingerprintRevision(whole.trace) !== Math.max(1, whole.revision)) return undefined;
  return last === whole || last.bytes < Math.max(smallBytes, shareMax * whole.bytes) ? whole : undefined;
}

/** Like `chooseBaseFullBackup`; the backup stays until the run has ended. */
export async function pinBaseFullBackup(
  place: BackupStorage,
  hold: BackupRunHeartbeat,
  options: ChooseFullBackupOptions,
): Promise<Manifest | undefined> {
  const whole = chooseBaseFullBackup(await readBackupCatalog(place), options);
  if (whole === undefined) return undefined;
  await hold.need(whole.name);
  const stem = parseBackupFileName(whole.name)?.stem ?? '';
  const isGoing =
    (await place.read(heartbeatFileName(stem))) !== undefined &&
    !(await isBackupRunComplete(place, heartbeatFileName(stem)));
  return isGoing || (await place.stat(manifestFileName(stem))) === undefined ? undefined : whole;
}

/**
 * Leaves out the whole backups that others need which stay. The others come first, so that none is
 * left without its whole one.
 * @param gone  backups that the rules do not keep
 * @param tell  called if backups stay only because a file does not say what it needs
 */
export function filterRemovableBackups(
  gone: readonly Manifest[],
  entries: readonly Manifest[],
  files: readonly StorageFileInfo[],
  tell: (line: string) => void = () => undefined,
): Manifest[] {
  const names = new Set(gone.map((e) => e.name));
  const needed = new Set(entries.flatMap((e) => (e.since === undefined || names.has(e.name) ? [] : [e.since])));
  const listed = new Set(entries.map((e) => e.name));
  // A backup without an entry does not say what it needs: it may be any whole one before it.
  const lone = files.filter(({ name }) => parseBackupFileName(name)?.kind === 'db' && !listed.has(name));
  const mayNeed = (e: Manifest): StorageFileInfo | undefined =>
    lone.find(({ name }) => timeFromBackupId(e.name) <= timeFromBackupId(name));
  const held = gone.filter((e) => e.since === undefined && !needed.has(e.name) && mayNeed(e) !== undefined);
  for (const e of held) needed.add(e.name);
  const [first] = held;
  if (first !== undefined)
    tell(`kept ${pluralizeCount(held.length, 'old backup')}: ${mayNeed(first)?.name} may need one of them\n`);
  const free = gone.filter((e) => !needed.has(e.name));
  return [...free.filter((e) => e.since !== undefined), ...free.filter((e) => e.since === undefined)];
}

/**
 * Whether a backup that is being made, or was listed meanwhile, needs this one. Call it after the
 * sign of its removal was written.
 * @param known  the entries that were there when the removal was decided
 */
export async function isFullBackupNeeded(
  place: BackupStorage,
  { name }: Manifest,
  known: readonly Manifest[],
): Promise<boolean> {
  const before = new Set(known.map((e) => manifestFileName(parseBackupFileName(e.name)?.stem ?? '')));
  for (const file of await place.list()) {
    const { stem = '', kind } = parseBackupFileName(file.name) ?? {};
    if ((kind !== 'run' && kind !== 'json') || before.has(file.name) || name.startsWith(stem)) continue;
    try {
      const text = await place.read(file.name);
      // A run that has just ended may have listed its backup after the files.
      if (text === undefined) return true;
      if (
        kind === 'run'
          ? Buffer.from(text).toString('latin1').includes(name)
          : parseManifest(file.name, text).since === name
      )
        return true;
    } catch (error) {
      // Whatever cannot be understood was left out of the decision, too.
      if (!(error instanceof BackupError)) describeStorageError(error);
    }
  }
  return false;
}
