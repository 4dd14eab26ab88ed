/**
 * Writes an image (a full copy) of the buckets other than `key` to each new log segment, one slice per commit. The
 * images in earlier segments then become obsolete.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { KeyIndex } from '../index/key-index.ts';
import { encodeBucketImage } from './format.ts';

/** The number of bytes of bucket entries written with each commit: about 1 ms of work. */
const sliceBytes = 48 * 1024;

export class BucketImageWriter {
  /** The key at which the next part of the bucket copy begins; undefined when no copy is being written. */
  #from: Uint8Array | undefined;
  #isFirst = false;
  /** The log segment in which the current copy of the buckets began. */
  #segment = 0;

  get isInProgress(): boolean {
    return this.#from !== undefined;
  }

  begin(segment: number): void {
    this.#from = emptyBytes;
    this.#isFirst = true;
    this.#segment = segment;
  }

  /**
   * Encodes the next part of the image (the full copy of the buckets other than `key`) as a log record.
   * @returns undefined if no image is being written. With the last part, `whole` is the segment in which the image
   * began
   */
  next(
    index: Pick<KeyIndex, 'bucketSlice'>,
  ): { readonly record: Buffer; readonly whole: number | undefined } | undefined {
    const from = this.#from;
    if (from === undefined) return undefined;
    const slice = index.bucketSlice(from, sliceBytes);
    const record = encodeBucketImage({
      first: this.#isFirst,
      last: slice.next === undefined,
      from,
      to: slice.next,
      entries: slice.entries,
    });
    this.#isFirst = false;
    this.#from = slice.next;
    return { record, whole: slice.next === undefined ? this.#segment : undefined };
  }
}
