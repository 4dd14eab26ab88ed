/**
 * Opens finished segments when they are read, and closes the least recently used ones. A store has
 * one segment per 64 MiB, and file descriptors are limited.
 *
 * The files are opened only for reading. Opening one for writing would make the overlay file system
 * of a container copy it as a whole.
 */
import { DiskError, type Disk, type DiskFile, type PathComparison } from '../../base/disk.ts';

/** Number of segments that may be open by default, which is enough for a store of 6 GiB. */
export const openSegmentsMin = 96;

/** Errors of `open` after which closing another file may help. */
const tooManyOpen = new Set(['EMFILE', 'ENFILE']);

export class SegmentReaderPool {
  readonly #disk: Disk;
  readonly #openMax: number;
  /** The readers with an open file. */
  readonly #open: SegmentReader[] = [];
  /** Position at which the next search for a file to close begins. */
  #hand = 0;

  constructor(disk: Disk, openMax = openSegmentsMin) {
    this.#disk = disk;
    this.#openMax = openMax;
  }

  /**
   * Returns a read-only file whose descriptor the pool opens on demand, and may close between reads. The pool reopens
   * the file by its path, so do not rename it before calling `close` on the result.
   */
  reader(path: string): DiskFile {
    return new SegmentReader(this, path);
  }

  open(reader: SegmentReader): DiskFile {
    while (this.#open.length >= this.#openMax) this.#closeOne();
    for (;;) {
      try {
        const file = this.#disk.open(reader.path, { write: false });
        this.#open.push(reader);
        return file;
      } catch (error) {
        if (!(error instanceof DiskError) || !tooManyOpen.has(error.code) || this.#open.length === 0) throw error;
        this.#closeOne();
      }
    }
  }

  forget(reader: SegmentReader): void {
    const at = this.#open.indexOf(reader);
    if (at >= 0) this.#open.splice(at, 1);
  }

  /** Closes one file that has not been read recently, chosen by the second-chance (clock) algorithm. */
  #closeOne(): void {
    for (;;) {
      this.#hand = this.#hand >= this.#open.length ? 0 : this.#hand;
      const reader = this.#open[this.#hand] as SegmentReader;
      if (!reader.wasRead) {
        reader.rest();
        return;
      }
      reader.wasRead = false;
      this.#hand++;
    }
  }
}

class SegmentReader implements DiskFile {
  readonly path: string;
  readonly #readers: SegmentReaderPool;
  #file: DiskFile | undefined;
  #closed = false;
  wasRead = false;

  constructor(readers: SegmentReaderPool, path: string) {
    this.#readers = readers;
    this.path = path;
  }

  size(): number {
    return this.#use('size').size();
  }

  read(into: Uint8Array, position: number): number {
    return this.#use('read').read(into, position);
  }

  onePass<T>(pass: (read: DiskFile['read']) => T): T {
    const file = this.#use('read');
    if (file.onePass === undefined) return pass((into, position) => this.read(into, position));
    // The pool may close the file descriptor while `pass` is running. In that case, fall back to a normal read, which
    // reopens the file.
    return file.onePass((read) =>
      pass((into, position) => (this.#file === file ? read(into, position) : this.read(into, position))),
    );
  }

  comparePath(path: string): PathComparison {
    return this.#file?.comparePath?.(path) ?? 'unknown';
  }

  /** Closes the descriptor until the next read. */
  rest(): void {
    this.#readers.forget(this);
    this.#file?.close();
    this.#file = undefined;
  }

  close(): void {
    this.#closed = true;
    this.rest();
  }

  write(): never {
    return this.#refuse('write');
  }
  truncate(): never {
    return this.#refuse('truncate');
  }
  allocate(): never {
    return this.#refuse('allocate');
  }
  sync(): never {
    return this.#refuse('sync');
  }
  lock(): never {
    return this.#refuse('lock');
  }

  #use(op: string): DiskFile {
    this.wasRead = true;
    if (this.#file !== undefined) return this.#file;
    // Never reopen a closed file: its path may now belong to another store.
    if (this.#closed) this.#refuse(op);
    return (this.#file = this.#readers.open(this));
  }

  #refuse(op: string): never {
    throw new DiskError({ code: 'EBADF', op, path: this.path });
  }
}
