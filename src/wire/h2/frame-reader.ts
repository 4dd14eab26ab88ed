/** Splits the bytes that a client sends into the connection preface and whole frames. */
import { Http2ErrorCode, http2FrameBytesMax, http2FrameHeaderBytes, H2Error, http2Preface } from './frames.ts';

export interface FrameReceiver {
  /** Whether the rest of the input is to be ignored. */
  readonly closing: boolean;
  /** Handles a frame whose header is at `b[at]`, and whose payload is `[start, end)`. */
  onFrame(b: Buffer, at: number, start: number, end: number): void;
}

export class FrameReader {
  readonly #receiver: FrameReceiver;
  #prefaceSeen = 0;
  /**
   * Buffers a frame that has only partly arrived. It is sized for the frame header at first, and for the whole frame
   * once the length is known.
   */
  #partial: Buffer | undefined = undefined;
  #partialFill = 0;

  constructor(receiver: FrameReceiver) {
    this.#receiver = receiver;
  }

  /**
   * Passes on each frame that this chunk completes. Only frames that span chunks are copied.
   * @throws H2Error for an invalid preface or an oversized frame
   */
  read(chunk: Buffer): void {
    let p = 0;
    const n = chunk.length;
    while (this.#prefaceSeen < http2Preface.length) {
      if (p === n) return;
      if (chunk[p++] !== http2Preface[this.#prefaceSeen++])
        throw new H2Error(Http2ErrorCode.protocolError, 'bad connection preface');
    }
    while (this.#partial !== undefined) {
      if (p === n) return;
      p = this.#fill(this.#partial, chunk, p);
      if (this.#receiver.closing) return;
    }
    while (n - p >= http2FrameHeaderBytes) {
      const end = p + http2FrameHeaderBytes + this.#frameLength(chunk, p);
      if (end > n) break;
      this.#receiver.onFrame(chunk, p, p + http2FrameHeaderBytes, end);
      p = end;
      if (this.#receiver.closing) return;
    }
    if (p === n) return;
    const size =
      n - p >= http2FrameHeaderBytes ? http2FrameHeaderBytes + this.#frameLength(chunk, p) : http2FrameHeaderBytes;
    this.#partial = Buffer.allocUnsafeSlow(size);
    this.#partialFill = chunk.copy(this.#partial, 0, p, n);
  }

  /** Discards an incomplete frame. */
  discard(): void {
    this.#partial = undefined;
  }

  #frameLength(b: Buffer, at: number): number {
    const length = ((b[at] as number) << 16) | ((b[at + 1] as number) << 8) | (b[at + 2] as number);
    if (length > http2FrameBytesMax) throw new H2Error(Http2ErrorCode.frameSizeError, 'frame too large');
    return length;
  }

  /** Copies bytes into the incomplete frame; returns where the rest of the chunk begins. */
  #fill(partial: Buffer, chunk: Buffer, p: number): number {
    const took = Math.min(partial.length - this.#partialFill, chunk.length - p);
    chunk.copy(partial, this.#partialFill, p, p + took);
    this.#partialFill += took;
    if (this.#partialFill < partial.length) return p + took;
    const size = http2FrameHeaderBytes + this.#frameLength(partial, 0);
    if (partial.length < size) {
      // The frame's size is now known, so replace the header-sized buffer with one for the whole frame.
      const whole = Buffer.allocUnsafeSlow(size);
      partial.copy(whole);
      this.#partial = whole;
      if (this.#partialFill < size) return p + took;
    }
    this.#partial = undefined;
    this.#receiver.onFrame(partial, 0, http2FrameHeaderBytes, size);
    return p + took;
  }
}
