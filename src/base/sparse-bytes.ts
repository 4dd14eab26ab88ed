/**
 * The content of a file in memory. Pages that were never written take no memory: they read as zeros, or come from the
 * underlying file (`below`), if there is one.
 */
import type { DiskFile } from './disk.ts';

/** The page size. It is small enough that a preallocated 64 MB WAL segment with a few records takes little memory. */
const pageBytes = 1 << 14;

export class SparseBytes {
  readonly below: DiskFile | undefined;
  readonly #pages = new Map<number, Uint8Array>();
  #length: number;
  /** From this position on, the content of the underlying file is ignored. */
  #belowEnd: number;

  constructor(below?: DiskFile) {
    this.below = below;
    this.#length = this.#belowEnd = below?.size() ?? 0;
  }

  get length(): number {
    return this.#length;
  }

  /**
   * Returns the number of bytes read, which is smaller than requested only at the end of the file.
   */
  read(into: Uint8Array, position: number): number {
    const n = Math.max(0, Math.min(into.length, this.#length - position));
    for (let done = 0; done < n;) {
      const at = position + done;
      const inPage = at % pageBytes;
      const take = Math.min(pageBytes - inPage, n - done);
      const page = this.#pages.get(Math.floor(at / pageBytes));
      if (page === undefined) this.#readBelow(into.subarray(done, done + take), at);
      else into.set(page.subarray(inPage, inPage + take), done);
      done += take;
    }
    return n;
  }

  write(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      const at = position + done;
      const index = Math.floor(at / pageBytes);
      const inPage = at % pageBytes;
      const take = Math.min(pageBytes - inPage, bytes.length - done);
      let page = this.#pages.get(index);
      if (page === undefined) {
        page = new Uint8Array(pageBytes);
        this.#readBelow(page, index * pageBytes);
        this.#pages.set(index, page);
      }
      page.set(bytes.subarray(done, done + take), inPage);
      done += take;
    }
    this.#length = Math.max(this.#length, position + bytes.length);
  }

  /** Shortens or extends the file; new bytes are zero. */
  truncate(bytes: number): void {
    if (bytes < this.#length) {
      const last = Math.floor(bytes / pageBytes);
      for (const index of [...this.#pages.keys()]) if (index > last) this.#pages.delete(index);
      this.#pages.get(last)?.fill(0, bytes % pageBytes);
      this.#belowEnd = Math.min(this.#belowEnd, bytes);
    }
    this.#length = bytes;
  }

  clone(): SparseBytes {
    const copy = new SparseBytes(this.below);
    for (const [index, page] of this.#pages) copy.#pages.set(index, page.slice());
    copy.#length = this.#length;
    copy.#belowEnd = this.#belowEnd;
    return copy;
  }

  #readBelow(into: Uint8Array, position: number): void {
    const bytes = Math.min(into.length, this.#belowEnd - position);
    into.fill(0, bytes > 0 ? this.below?.read(into.subarray(0, bytes), position) : 0);
  }
}
