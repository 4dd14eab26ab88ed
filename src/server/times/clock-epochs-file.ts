/**
 * The file of the `ClockEpoch`es, as JSON. If it is lost, times that a wrong clock showed are no
 * longer corrected. So no failure here reaches the caller.
 */
import { type Disk, DiskError, type DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { ClockEpoch } from './clock-epochs.ts';

/** The file's name in the folder `member`. */
export const clockEpochsFileName = 'revision-clocks';
const format = 1;
/** A larger file is not read: some 100 bytes for each stretch. */
const bytesMax = 64 * 1024;

export interface ClockEpochsFileOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly dir: string;
  readonly thread: DiskThread;
}

export class ClockEpochsFile {
  readonly #options: ClockEpochsFileOptions;
  #written: readonly ClockEpoch[] = [];
  #hasFailed = false;
  #isClosed = false;

  constructor(options: ClockEpochsFileOptions) {
    this.#options = options;
  }

  get #path(): string {
    return `${this.#options.dir}/${clockEpochsFileName}`;
  }

  read(): readonly ClockEpoch[] {
    const { disk, log } = this.#options;
    try {
      const stat = disk.stat(this.#path);
      if (stat === undefined || stat.bytes > bytesMax) return [];
      const file = disk.open(this.#path, { write: false });
      const bytes = Buffer.alloc(stat.bytes);
      try {
        file.read(bytes, 0);
      } finally {
        file.close();
      }
      const content = JSON.parse(bytes.toString()) as { format?: unknown; stretches?: unknown } | null;
      if (content?.format !== format || !Array.isArray(content.stretches)) return [];
      this.#written = content.stretches.filter(isClockEpoch);
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof SyntaxError)) throw error;
      log.warn('it is unknown when the clock was set; times of earlier revisions may be wrong', {
        path: this.#path,
        error: error.message,
      });
    }
    return this.#written;
  }

  /** Does nothing if the list is the one that was written before. */
  write(stretches: readonly ClockEpoch[]): void {
    if (stretches !== this.#written) this.#replace(stretches);
  }

  /** Writes the list if the last write has failed. */
  retry(stretches: readonly ClockEpoch[]): void {
    if (this.#hasFailed) this.#replace(stretches);
  }

  #replace(stretches: readonly ClockEpoch[]): void {
    if (this.#isClosed) return;
    this.#written = stretches;
    this.#hasFailed = false;
    const { disk, dir, thread } = this.#options;
    const draft = `${this.#path}.tmp`;
    const failed = (error: DiskError): void => {
      this.#hasFailed = true;
      this.#options.log.warn(
        'cannot save when the clock was set; times of earlier revisions may be wrong after a restart',
        {
          path: this.#path,
          error: error.message,
        },
      );
    };
    try {
      const file = disk.open(draft, { write: true, create: true, truncate: true });
      const bytes = Buffer.from(`${JSON.stringify({ format, stretches })}\n`);
      thread.submit(
        [
          { kind: 'write', file, bytes, position: 0 },
          { kind: 'sync', file },
          { kind: 'rename', from: draft, to: this.#path },
          { kind: 'syncDir', path: dir },
        ],
        (error) => {
          if (error !== undefined) failed(error);
        },
      );
      // The jobs are still completed.
      file.close();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      failed(error);
    }
  }

  /** Submitted jobs are still completed. */
  close(): void {
    this.#isClosed = true;
  }
}

function isClockEpoch(value: unknown): value is ClockEpoch {
  const { first, boot, offsetMs, sinceMs } = (value ?? {}) as Partial<Record<keyof ClockEpoch, unknown>>;
  return typeof boot === 'string' && [first, offsetMs, sinceMs].every((one) => Number.isFinite(one));
}
