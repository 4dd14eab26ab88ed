/**
 * The heartbeat file (run file) beside each backup in progress, which the backup job updates periodically. It lets
 * backup jobs on any machine distinguish the leftovers of a killed backup job from a backup in progress. Only the
 * storage's clock is used, since it is the same for all machines.
 */
import { clampTimerDelay } from '../base/timer-delay.ts';
import { pluralizeCount } from '../base/text/plural.ts';
import {
  backupDataFileName,
  manifestFileName,
  isPartialChainFile,
  parseBackupFileName,
  heartbeatFileName,
} from './catalog.ts';
import { BackupError, describeStorageError } from './backup-error.ts';
import { partialFileSuffix, type BackupStorage, type StorageFileInfo } from './storage/storage.ts';
import { finishRunFile, isBackupRunComplete } from './run-file.ts';
import { createOnce } from './storage/storage-errors.ts';

/** After this many consecutive failures, assume that the storage forbids removing files. */
const removalFailuresMax = 3;
/** How many heartbeats a backup job writes per `silenceMs`, the time after which a silent job is considered dead. */
const heartbeatsPerTimeout = 10;

export class BackupRunHeartbeat {
  readonly #storage: BackupStorage;
  readonly #name: string;
  readonly #silenceMs: number;
  #text = Buffer.from(`${process.pid}\n`, 'latin1');
  #timer: NodeJS.Timeout | undefined;
  #writing: Promise<void> | undefined;
  /**
   * Time of the last heartbeat by both clocks, since the monotonic clock may stop while the machine sleeps and the wall
   * clock can be changed.
   */
  #last = { mono: performance.now(), wall: Date.now() };
  /** The longest time without a successful update, ms. */
  #quiet = 0;

  /**
   * @param silenceMs  after this time without an update, a backup job is considered dead. Must be the same for all
   * backup jobs that write to the location
   */
  constructor(storage: BackupStorage, backupId: string, silenceMs: number) {
    this.#storage = storage;
    this.#name = heartbeatFileName(backupId);
    this.#silenceMs = silenceMs;
  }

  /** Creates the file. Resolves with the current time of the storage's clock. */
  async begin(): Promise<number> {
    await createOnce(
      this.#storage,
      this.#name,
      () => this.#writeRunFile(),
      () => true,
    );
    const now = (await this.#storage.stat(this.#name))?.changedMs;
    if (now === undefined)
      throw new BackupError(`${this.#storage.name} does not list a file that was just written to it`, undefined, {
        reason: 'heartbeatNotListed',
      });
    const intervalMs = clampTimerDelay(this.#silenceMs / heartbeatsPerTimeout);
    this.#timer = setInterval(() => {
      // Errors are ignored here, since the next update follows soon. `check` throws if updates
      // failed for too long.
      this.#writing ??= this.#writeRunFile()
        .catch(() => undefined)
        .finally(() => (this.#writing = undefined));
    }, intervalMs);
    return now;
  }

  /**
   * Writes the name of the full backup that this backup depends on to the heartbeat file, so that no other backup job
   * removes that full backup.
   */
  async need(name: string): Promise<void> {
    this.#text = Buffer.from(`${process.pid}\n${name}\n`, 'latin1');
    await this.#writing;
    await this.#writeRunFile();
  }

  async #writeRunFile(): Promise<void> {
    const began = { mono: performance.now(), wall: Date.now() };
    await this.#storage.write(this.#name, this.#text);
    this.#trackHeartbeatGap();
    this.#last = began;
  }

  #trackHeartbeatGap(): void {
    this.#quiet = Math.max(this.#quiet, performance.now() - this.#last.mono, Date.now() - this.#last.wall);
  }

  /**
   * Throws if the heartbeat was interrupted for more than half of `silenceMs`. After the full `silenceMs`, other backup
   * jobs consider this one dead and may remove its files.
   * @throws BackupError
   */
  check(): void {
    this.#trackHeartbeatGap();
    if (this.#quiet > this.#silenceMs / 2)
      throw new BackupError(
        `${this.#storage.name} could not be written to for ${Math.round(this.#quiet / 1000)} s, and other jobs may have deleted parts of the backup`,
        undefined,
        { reason: 'heartbeatExpired' },
      );
  }

  /**
   * @param left  parts of the backup could not be removed. The heartbeat file is then kept, so that a later backup job
   * recognizes and removes them.
   */
  async end(left = false): Promise<void> {
    clearInterval(this.#timer);
    await this.#writing;
    if (!left) await finishRunFile(this.#storage, this.#name);
  }
}

/**
 * Removes the leftovers of killed backup jobs. A backup job creates its heartbeat file first and removes it last, so a
 * backup without a manifest is incomplete only if it has a heartbeat file. Without one, the backup was copied there and
 * is kept.
 *
 * @param report  called if an incomplete backup could not be removed; write permission does not always include delete
 * permission. Heartbeat files without a backup are harmless and not reported
 * @returns names of the incomplete backups that were removed
 */
export async function cleanUpKilledBackupRuns(
  storage: BackupStorage,
  files: readonly StorageFileInfo[],
  nowMs: number,
  silenceMs: number,
  report: (problem: string) => void = () => undefined,
): Promise<readonly string[]> {
  const byBackupId = new Map<string, StorageFileInfo[]>();
  for (const file of files) {
    const backupId = parseBackupFileName(file.name)?.backupId;
    if (backupId !== undefined) byBackupId.set(backupId, [...(byBackupId.get(backupId) ?? []), file]);
  }
  const remains: { readonly data: string; readonly names: readonly string[]; readonly isBackup: boolean }[] = files
    .filter(({ name, changedMs }) => isPartialChainFile(name) && nowMs - changedMs > silenceMs)
    .map(({ name }) => ({ data: name, names: [name], isBackup: false }));
  for (const [backupId, parts] of byBackupId) {
    if (parts.some((f) => nowMs - f.changedMs <= silenceMs)) continue;
    const has = (name: string): boolean => parts.some((f) => f.name === name);
    const [data, manifest, sign] = [
      backupDataFileName(backupId),
      manifestFileName(backupId),
      heartbeatFileName(backupId),
    ];
    // Keep files written long after the last heartbeat, since the killed job cannot have written them. This happens if
    // someone copies a location's files: first the heartbeat file, and later the backup.
    const diedMs = (parts.find((f) => f.name === sign)?.changedMs ?? -Infinity) + silenceMs;
    const isLeft = (name: string): boolean => parts.some((f) => f.name === name && f.changedMs <= diedMs);
    const whole = has(manifest) || (has(data) && has(sign) && (await isBackupRunComplete(storage, sign)));
    const stays = (name: string): boolean =>
      name === manifest ||
      (name === data && (whole || !isLeft(name))) ||
      (name === data + partialFileSuffix && !isLeft(name));
    const left = parts.map((f) => f.name).filter((name) => !stays(name));
    // Remove the heartbeat file last. As long as it exists, a later backup job can recognize the other files.
    left.sort((a, b) => Number(a === sign) - Number(b === sign));
    const isBackup = !whole && left.some((name) => name === data || name === data + partialFileSuffix);
    if (left.length > 0) remains.push({ data, names: left, isBackup });
  }
  // Remove large files first, in case later removals fail.
  remains.sort((a, b) => Number(b.isBackup) - Number(a.isBackup));
  const unfinished = remains.filter((one) => one.isBackup).length;
  const cleared: string[] = [];
  let why = '';
  for (let i = 0, refusals = 0; i < remains.length && refusals < removalFailuresMax; i++) {
    const { data, names, isBackup } = remains[i] as (typeof remains)[number];
    try {
      for (const name of names) await storage.remove(name);
      refusals = 0;
      if (isBackup) cleared.push(data);
    } catch (error) {
      why = describeStorageError(error);
      refusals++;
    }
  }
  if (cleared.length < unfinished)
    report(
      `the files of ${pluralizeCount(unfinished - cleared.length, 'unfinished backup')} could not be removed: ${why}`,
    );
  return cleared;
}
