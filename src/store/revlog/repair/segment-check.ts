/** Verifies the checksums and the order of one segment's records on the disk, a chunk at a time, for the scrub. */
import { DiskError, type DiskFile } from '../../../base/disk.ts';
import type { LogSegmentFile } from '../log-file.ts';
import { SegmentRecordVerifier } from '../recovery/record-verifier.ts';
import type { StoreContext } from '../store-context.ts';
import { RowOrderCheck } from './row-order-check.ts';

/** `gone`: a rewrite has replaced the segment, or the store is closed. `skipped`: it cannot be opened now. */
export type SegmentCheckResult = 'more' | 'intact' | 'corrupt' | 'gone' | 'skipped';

export class SegmentCheck {
  readonly #parts: StoreContext;
  readonly #file: LogSegmentFile;
  #verifier: SegmentRecordVerifier | undefined;
  #order: RowOrderCheck | undefined;
  #position = 0;
  #end: number | undefined;

  constructor(parts: StoreContext, file: LogSegmentFile) {
    this.#parts = parts;
    this.#file = file;
  }

  /** The approximate number of bytes to read. */
  get bytes(): number {
    return this.#file.end;
  }

  /**
   * Reads and verifies the next chunk, past the page cache. No file stays open between calls. The store repairs what it
   * can of a corrupt segment.
   * @param buffer  the memory for the chunk, in use until `done` is called
   */
  next(buffer: Buffer, done: (result: SegmentCheckResult) => void): void {
    const { disk, state, housekeeping } = this.#parts;
    const segment = this.#file;
    if (this.#isGone) return done('gone');
    let file: DiskFile | undefined;
    try {
      file = disk.open(segment.path, { write: false });
      // A finished file that has lost its end is read beyond it, which fails.
      this.#end ??= segment.sealed ? Math.max(file.size(), segment.end + 1) : state.durableBytesOf(segment);
    } catch (error) {
      file?.close();
      if (!(error instanceof DiskError)) throw error;
      return done(['ENOENT', 'EIO'].includes(error.code) ? this.#conclude(false) : 'skipped');
    }
    const [opened, end, position] = [file, this.#end, this.#position];
    const into = buffer.subarray(0, Math.min(buffer.length, end - position));
    housekeeping.thread.submit([{ kind: 'read', file, into, position, uncached: true }], (error) => {
      opened.close();
      if (this.#isGone) return done('gone');
      if (error !== undefined) return done(error.code === 'EIO' ? this.#conclude(false) : 'skipped');
      const verifier = (this.#verifier ??= new SegmentRecordVerifier());
      const order = (this.#order ??= new RowOrderCheck(segment));
      verifier.push(into);
      order.push(into);
      this.#position += into.length;
      done(this.#position < end ? 'more' : this.#conclude(verifier.isWhole && order.isOrdered));
    });
  }

  get #isGone(): boolean {
    const { isClosed, isRetired, failure } = this.#parts;
    return this.#file.retired || isClosed || isRetired || failure !== undefined;
  }

  #conclude(isIntact: boolean): SegmentCheckResult {
    const file = this.#file;
    file.failedRewrites = 0;
    if (!isIntact) {
      // Rewrite it even if the examination finds nothing, which reads neither past the page cache nor the footer.
      file.isRewriteDue = true;
      this.#parts.options.log.warn('the scrub found a corrupt log segment', { event: 'scrubFound', path: file.path });
    }
    if (!isIntact || file.damage !== undefined) this.#parts.repairs.examine(file);
    return isIntact ? 'intact' : 'corrupt';
  }
}
