/** Reusable output buffers: a connection has one only while it has something to send. */
import { ProtoWriter } from '../../api/proto-io.ts';

/** Initial size of a buffer, enough for the usual output of one turn. */
const writerBytes = 16_384;
/** Buffers that grew larger than this for a big message are not reused. */
const writerBytesMax = 524_288;
/** Limit for all buffers that wait to be reused. */
const freeBytesMax = 4 * 1024 * 1024;

export class OutputBufferPool {
  readonly #free: ProtoWriter[] = [];
  #freeBytes = 0;

  take(): ProtoWriter {
    const w = this.#free.pop();
    if (w === undefined) return new ProtoWriter(writerBytes);
    this.#freeBytes -= w.buf.length;
    return w;
  }

  /** Returns a buffer; the caller must not use it afterwards. */
  give(w: ProtoWriter): void {
    if (w.buf.length > writerBytesMax || this.#freeBytes + w.buf.length > freeBytesMax) return;
    this.#freeBytes += w.buf.length;
    w.reset();
    this.#free.push(w);
  }
}

const scratch = new ProtoWriter(1_024);

/** An empty writer for immediate use: the next call returns the same one. */
export function scratchWriter(): ProtoWriter {
  scratch.reset();
  return scratch;
}
