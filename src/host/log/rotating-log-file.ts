/**
 * A log file that is rotated when it is full: it is renamed to `NAME-2006-01-02T15-04-05.000.EXT`, and a new one is
 * created. Old files are compressed (`.gz`) and deleted by count and age, in the background. Their names sort in the
 * order of writing, even after the clock was set back. Source: lumberjack, which etcd uses.
 */
import { createReadStream, createWriteStream, existsSync, openSync, readdirSync, renameSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename, dirname, extname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import type { LogRotation } from '../../base/log.ts';

const dayMs = 24 * 60 * 60 * 1000;

interface OldFile {
  readonly path: string;
  readonly stamp: string;
  readonly compressed: boolean;
}

export class RotatingLogFile {
  readonly bytesMax: number;
  readonly #path: string;
  readonly #rotation: LogRotation;
  readonly #prefix: string;
  readonly #extension: string;
  #tidying: Promise<void> = Promise.resolve();

  constructor(path: string, rotation: LogRotation) {
    this.#path = path;
    this.#rotation = rotation;
    this.bytesMax = rotation.bytesMax;
    this.#extension = extname(path);
    this.#prefix = `${basename(path, this.#extension)}-`;
    this.#scheduleCleanup();
  }

  /**
   * Renames the full file and opens a new one. Returns undefined if that fails; writing then continues in the full
   * file. The file may already be missing: it was deleted or moved, or the previous rotation could not open a new one.
   */
  replace(): number | undefined {
    try {
      if (existsSync(this.#path))
        renameSync(this.#path, join(dirname(this.#path), `${this.#prefix}${this.#stamp()}${this.#extension}`));
      const fd = openSync(this.#path, 'a', 0o600);
      this.#scheduleCleanup();
      return fd;
    } catch {
      return undefined;
    }
  }

  /**
   * Returns the timestamp for a rotated file's name: the current time, but always later than the newest existing
   * file's. The clock may have been set back (as at the end of daylight saving time), or two files may be rotated
   * within one millisecond.
   */
  #stamp(): string {
    const now = this.#now();
    const [newest] = this.#oldFiles();
    return newest === undefined || newest.stamp < now ? now : formatFileTimestamp(parseFileTimestamp(newest.stamp) + 1);
  }

  #now(): string {
    const ms = Date.now();
    return formatFileTimestamp(this.#rotation.localTime ? ms - new Date(ms).getTimezoneOffset() * 60_000 : ms);
  }

  #scheduleCleanup(): void {
    // If this fails, the next rotation tries again.
    this.#tidying = this.#tidying.then(() => this.#removeAndCompress()).catch(() => undefined);
  }

  /** Lists the rotated files, newest first. */
  #oldFiles(): OldFile[] {
    const found: OldFile[] = [];
    for (const name of readdirSync(dirname(this.#path))) {
      if (!name.startsWith(this.#prefix)) continue;
      const compressed = name.endsWith('.gz');
      const plain = compressed ? name.slice(0, -3) : name;
      if (!plain.endsWith(this.#extension)) continue;
      const stamp = plain.slice(this.#prefix.length, plain.length - this.#extension.length);
      if (/^\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}$/.test(stamp))
        found.push({ path: join(dirname(this.#path), name), stamp, compressed });
    }
    return found.sort((a, b) => (a.stamp < b.stamp ? 1 : -1));
  }

  async #removeAndCompress(): Promise<void> {
    const { filesMax, daysMax, compress } = this.#rotation;
    if (filesMax === 0 && daysMax === 0 && !compress) return;
    const now = this.#now();
    const oldest = parseFileTimestamp(now) - daysMax * dayMs;
    const kept: OldFile[] = [];
    // Delete first: on a full disk, there would be no space for compressing.
    for (const [i, file] of this.#oldFiles().entries()) {
      // A timestamp in the future says nothing about the file's age.
      const isOver =
        daysMax > 0 &&
        (file.stamp > now
          ? statSync(file.path).mtimeMs < Date.now() - daysMax * dayMs
          : parseFileTimestamp(file.stamp) < oldest);
      if ((filesMax > 0 && i >= filesMax) || isOver) await rm(file.path, { force: true });
      else kept.push(file);
    }
    for (const file of compress ? kept : []) {
      if (file.compressed) continue;
      const to = `${file.path}.gz`;
      try {
        await pipeline(createReadStream(file.path), createGzip(), createWriteStream(to, { mode: 0o600 }));
      } catch (error) {
        // Delete the partly written archive: it would be mistaken for a complete one, and wastes space on a full disk.
        await rm(to, { force: true });
        throw error;
      }
      await rm(file.path, { force: true });
    }
  }
}

/** The time in a file's name, such as `2006-01-02T15-04-05.000`, as if it were UTC. */
const formatFileTimestamp = (ms: number): string => new Date(ms).toISOString().slice(0, 23).replaceAll(':', '-');

function parseFileTimestamp(stamp: string): number {
  const [day = '', time = ''] = stamp.split('T');
  return Date.parse(`${day}T${time.replaceAll('-', ':')}Z`);
}
