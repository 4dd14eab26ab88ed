/** Reusable output buffers: a connection has one only while it has something to send. */
import { Writer } from '../../api/proto-io.ts';

/** Initial size of a buffer, enough for the usual output of one turn. */
const writerBytes = 16_384;
/** Buffers that grew larger than this for a big message are not reused. */
const writerBytesMax = 524_288;
/** Limit for all buffers that wait to be reused. */
const freeBytesMax = 4 * 1024 * 1024;

export class WriterPool {
  readonly #free: Writer[] = [];
  #freeBytes = 0;

  take(): Writer {
    const w = this.#free.pop();
    if (w === undefined) return new Writer(writerBytes);
    this.#freeBytes -= w.buf.length;
    return w;
  }

  /** Returns a buffer; the caller must not use it afterwards. */
  give(w: Writer): void {
    if (w.buf.length > writerBytesMax || this.#freeBytes + w.buf.length > freeBytesMax) return;
    this.#freeBytes += w.buf.length;
    w.reset();
    this.#free.push(w);
  }
}

const scratch = new Writer(1_024);

/** An empty writer for immediate use: the next call returns the same one. */
export function scratchWriter(): Writer {
  scratch.reset();
  return scratch;
}
