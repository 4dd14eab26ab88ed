/**
 * Preallocates the next segment. Once the current segment is half full, a spare file is filled with zeros in proportion
 * to further growth. So the next segment is ready in time, and its syncs need not allocate space. Small and short-lived
 * logs never pay this cost. Nor do logs with large writes, for which the zeros would double the amount written, and
 * save little.
 *
 * The zeros are written and synced in chunks, and not on the WAL's own disk thread, since one large sync would delay
 * the WAL's syncs. They use the thread of the raft snapshot files, which is nearly idle; an additional thread would
 * cost 6 MB.
 */
import { type Disk, DiskError, type DiskFile, type DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';

/** Bytes of zeros that are written and synced at a time. A slow disk (50 MB/s) needs 20 ms for them. */
const sliceBytesMax = 1 << 20;
/** From this average size of a segment's writes on, the next segment is not preallocated. */
const largeWriteBytes = 128 * 1024;
/** With less free disk space than this, a segment is always preallocated, since that also reserves its space. */
const freeBytesMin = 2 ** 30;

export interface PreallocatedWalSegment {
  readonly path: string;
  readonly file: DiskFile;
  /** Whether the file was not filled, because the writes were large. */
  readonly isSkipped?: boolean;
}

export class WalSegmentPreallocator {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #log: Log;
  readonly #segmentBytes: number;
  readonly #freeBytes: () => number;
  readonly #reservedBytes: number | undefined;
  #thread: DiskThread | undefined;
  #spare: PreallocatedWalSegment | undefined;
  /** Bytes of zeros written so far. */
  #filled = 0;
  #filling = false;
  /** Set if the spare segment could not be filled; it is not retried until the next segment. */
  #gaveUp = false;
  #closed = false;
  /** The number of writes to the current segment, and the position after the first one. */
  #writes = 0;
  #firstPosition = 0;
  #isSkipped = false;

  constructor(options: {
    readonly disk: Disk;
    readonly dir: string;
    readonly log: Log;
    readonly segmentBytes: number;
    readonly freeBytes: () => number;
    /** If given, a segment is preallocated only if all of it fits, and leaves this much space. */
    readonly reservedBytes?: number;
  }) {
    this.#disk = options.disk;
    this.#dir = options.dir;
    this.#log = options.log;
    this.#segmentBytes = options.segmentBytes;
    this.#freeBytes = options.freeBytes;
    this.#reservedBytes = options.reservedBytes;
  }

  /** Call this after each write, when the current segment has grown to `position`. */
  advance(position: number): void {
    if (this.#writes++ === 0) this.#firstPosition = position;
    const half = this.#segmentBytes / 2;
    if (position < half || this.#filling || this.#gaveUp || this.#closed) return;
    const hasLargeWrites = position - this.#firstPosition >= this.#writes * largeWriteBytes;
    this.#isSkipped = hasLargeWrites && this.#freeBytes() >= freeBytesMin;
    if (this.#isSkipped) return;
    // Fill two bytes for each byte that the segment has grown since it was half full, plus one chunk in advance.
    const wanted = Math.min(this.#segmentBytes, (position - half) * 2 + sliceBytesMax);
    if (this.#filled >= wanted) return;
    if (this.#hasSpace()) this.#fill();
    else if (this.#disk.stat(this.#dir) === undefined) this.#giveUp(`${this.#dir} is missing`);
    else this.#giveUp(`too little free space in ${this.#dir}`);
  }

  /** On a nearly full disk, the store needs the last bytes: for its commits, and for the rewrites that free more. */
  #hasSpace(): boolean {
    if (this.#reservedBytes === undefined) return true;
    return this.#freeBytes() >= this.#segmentBytes - this.#filled + this.#reservedBytes;
  }

  /**
   * Hands over the file for the next segment: the preallocated one, or a new empty file if none is ready. The file is
   * locked. The caller must extend it to the full segment size.
   */
  take(): PreallocatedWalSegment {
    // Do not use a file that is still being filled: the zeros could overwrite records.
    const spare = this.#filling ? undefined : this.#spare;
    const isSkipped = this.#isSkipped;
    this.#spare = undefined;
    this.#filled = this.#writes = 0;
    this.#gaveUp = this.#isSkipped = false;
    return { ...(spare ?? this.#create()), isSkipped };
  }

  /** The disk thread for preallocation, which is also used for other WAL work that is not urgent. */
  thread(): DiskThread {
    this.#thread ??= this.#disk.thread('snap');
    return this.#thread;
  }

  /** Removes the spare file. Calls `done` when the thread has finished all its work. */
  close(done: () => void): void {
    this.#closed = true;
    if (this.#spare !== undefined && !this.#filling) this.#drop(this.#spare);
    this.#spare = undefined;
    const thread = this.#thread;
    if (thread === undefined) {
      done();
      return;
    }
    // The thread runs jobs in order, so this empty job finishes after all others.
    thread.submit([], () => done());
    thread.close();
  }

  #create(): PreallocatedWalSegment {
    // Use the first free file name. Existing files may belong to a segment that is being opened, or be abandoned
    // preallocated segments.
    let n = 0;
    while (this.#disk.stat(this.#pathOf(n)) !== undefined) n++;
    const path = this.#pathOf(n);
    const file = this.#disk.open(path, { write: true, create: true, mode: 0o600 });
    file.lock();
    return { path, file };
  }

  #pathOf(n: number): string {
    return `${this.#dir}/${n}.tmp`;
  }

  #fill(): void {
    try {
      this.#spare ??= this.#create();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return this.#giveUp(error.message);
    }
    const spare = this.#spare;
    const upTo = Math.min(this.#segmentBytes, this.#filled + sliceBytesMax);
    this.#filling = true;
    this.thread().submit(
      [
        { kind: 'allocate', file: spare.file, bytes: upTo },
        { kind: 'sync', file: spare.file },
      ],
      (error) => {
        this.#filling = false;
        if (this.#spare !== spare || this.#closed) {
          this.#drop(spare);
          return;
        }
        if (error !== undefined) {
          this.#giveUp(error.message);
          return;
        }
        this.#filled = upTo;
      },
    );
  }

  /** This is not fatal: the next segment then starts as an empty file. Only a failed write of records is fatal. */
  #giveUp(error: string): void {
    this.#log.warn('failed to preallocate space when creating a new WAL', { error });
    if (this.#spare !== undefined) this.#drop(this.#spare);
    this.#gaveUp = true;
    this.#spare = undefined;
    this.#filled = 0;
  }

  #drop(spare: PreallocatedWalSegment): void {
    spare.file.close();
    try {
      this.#disk.unlink(spare.path);
    } catch (error) {
      // Only warn, since the next startup removes leftover preallocated segments.
      this.#log.warn('failed to remove a preallocated WAL segment', { path: spare.path, error: String(error) });
    }
  }
}
