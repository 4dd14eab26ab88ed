/** Health and metrics of `backup run` as a service. */
import type { Clock } from '../base/clock.ts';
import { MetricsRegistry } from '../base/metrics.ts';
import { backupCompleteUntilMs, type Manifest, timeFromBackupId } from './catalog.ts';
import type { RecorderEvent } from './continuous/recorder.ts';
import type { RecorderState } from './continuous/recorder-state.ts';

/**
 * The continuous backup counts as hung if it has not confirmed for this long that it is up to date, ms. Even on an idle
 * cluster, it confirms that twice a minute.
 */
const changesLagMsMax = 2 * 60_000;
/** Grace period after the next backup is due, ms. */
const backupGraceMs = 5 * 60_000;

export class BackupJobStatus {
  readonly metrics = new MetricsRegistry();
  readonly #clock: Pick<Clock, 'wall'>;
  readonly #everyMs: number;
  /** Undefined unless the job is continuous. */
  #recorder: RecorderState | undefined;
  #hasAttemptFailed = false;
  #isLastBackupLeaderless = false;
  #failureCount = 0;
  #storedBytes = 0;
  #revision = 0;
  #backupRevision = 0;
  /** Wall-clock timestamps; 0 means never. */
  #storedUntilMs = 0;
  #changeMs = 0;
  #backupMs = 0;
  #backupCompleteUntilMs = 0;
  #fullBackupMs = 0;
  #backupDurationMs = 0;

  constructor(
    clock: Pick<Clock, 'wall'>,
    { everyMs, isContinuous }: { readonly everyMs: number; readonly isContinuous: boolean },
  ) {
    this.#clock = clock;
    this.#everyMs = everyMs;
    this.#recorder = isContinuous ? 'resuming' : undefined;
    const gauge = (name: string, help: string, value: () => number): void =>
      this.metrics.read(`tsetcd_backup_${name}`, 'gauge', help, value);
    const time = (name: string, help: string, ms: () => number): void =>
      gauge(`${name}_timestamp_seconds`, `${help}; 0 for never.`, () => ms() / 1000);
    // Changes cannot be restored until there is a backup to start from.
    const ifRestorable = (value: number): number => (this.#backupMs === 0 ? 0 : value);
    gauge('ready', 'Whether backups are being stored on schedule (1) or not (0).', () =>
      Number(this.problem === undefined),
    );
    gauge('stored_revision', 'The newest revision that can be restored.', () => ifRestorable(this.#revision));
    time('stored_until', 'All changes up to this time are stored', () => ifRestorable(this.#storedUntilMs));
    time('last_change', 'Time of the last change that this process stored', () => this.#changeMs);
    time('last_backup', 'Time of the last full or differential backup', () => this.#backupMs);
    time('last_full_backup', 'Time of the last full backup', () => this.#fullBackupMs);
    this.metrics.read(
      'tsetcd_backup_failures_total',
      'counter',
      'Failures that were logged and retried.',
      () => this.#failureCount,
    );
    this.metrics.read(
      'tsetcd_backup_stored_bytes_total',
      'counter',
      'Bytes of backups and changes written.',
      () => this.#storedBytes,
    );
  }

  /**
   * Why the job is not ready; undefined if it is. Also checks the age of the backups, since a hung job reports no
   * failure.
   */
  get problem(): string | undefined {
    const nowMs = this.#clock.wall();
    if (this.#isLastBackupLeaderless) return 'the last backup is from a member without a leader';
    if (this.#backupMs === 0) return 'no backup has been made yet';
    if (this.#recorder === undefined && this.#hasAttemptFailed) return 'the last backup failed';
    if (this.#recorder !== undefined && this.#recorder !== 'following') return `the recorder is ${this.#recorder}`;
    if (this.#recorder !== undefined && nowMs - this.#storedUntilMs > changesLagMsMax)
      return `changes are stored only up to ${new Date(this.#storedUntilMs).toISOString()}`;
    if (nowMs - this.#backupMs > 2 * Math.max(this.#everyMs, this.#backupDurationMs) + backupGraceMs)
      return `the next backup is overdue; the last one is from ${new Date(this.#backupMs).toISOString()}`;
    return undefined;
  }

  backupMade(manifest: Manifest): void {
    this.#hasAttemptFailed = false;
    this.#storedBytes += manifest.bytes;
    this.#backupDurationMs = this.#clock.wall() - manifest.timeMs;
    // A continuous backup shows by its changes whether it is up to date.
    this.#isLastBackupLeaderless = this.#recorder === undefined && manifest.leaderless === true;
    if (!this.#isLastBackupLeaderless) this.#noteBackup(manifest);
  }

  /**
   * Records a failed backup attempt.
   * @param isBackupMade  true if the backup itself succeeded, and only the removal of old backups failed
   */
  failed({ isBackupMade = false } = {}): void {
    this.#failureCount++;
    this.#hasAttemptFailed = !isBackupMade;
  }

  observe(event: RecorderEvent): void {
    if (event.type === 'state') this.#recorder = event.state;
    else if (event.type === 'base') this.#noteBackup(event.entry);
    else if (event.type === 'stored') {
      this.#storedBytes += event.bytes;
      if (event.bytes > 0) this.#changeMs = event.arrivedMs ?? event.untilMs;
      if (event.lacksBase === true) return;
      // A base backup can be ahead of a lagging chain.
      this.#revision = Math.max(event.revision, this.#backupRevision);
      this.#storedUntilMs = Math.max(event.untilMs, this.#backupCompleteUntilMs);
    }
  }

  #noteBackup(manifest: Manifest): void {
    const { timeMs, since, revision } = manifest;
    const untilMs = backupCompleteUntilMs(manifest);
    this.#backupCompleteUntilMs = untilMs;
    this.#backupMs = timeMs;
    this.#backupRevision = revision;
    this.#fullBackupMs = since === undefined ? timeMs : Date.parse(timeFromBackupId(since));
    if (this.#recorder !== undefined && untilMs < this.#storedUntilMs) return;
    this.#storedUntilMs = untilMs;
    this.#revision = revision;
  }
}
