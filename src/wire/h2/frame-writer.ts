/**
 * Encodes the outgoing frames of a server connection, and collects them for one write to the socket. The connection
 * decides what flow control allows, and when to write.
 */
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import type { ProtoWriter } from '../../api/proto-io.ts';
import {
  Http2Flag,
  http2FrameBytesMax,
  http2FrameHeaderBytes,
  Http2FrameType,
  writeFrameHeaderAt,
  writeFrameHeader,
  writePingFrame,
} from './frames.ts';
import { HpackEncoder } from './hpack-encoder.ts';
import { scratchWriter, type OutputBufferPool } from './writer-pool.ts';

/**
 * Parts up to this size are copied into the connection's buffer; larger ones are passed to the
 * socket directly.
 */
export const inlineCopyBytesMax = 4_096;

export interface FrameWriterOwner {
  /** Called whenever output is added. The owner must call `writeTo` soon. */
  markDirty(): void;
}

export class FrameWriter {
  readonly #owner: FrameWriterOwner;
  readonly #pool: OutputBufferPool;
  #writer: ProtoWriter | undefined = undefined;
  #sealed = 0;
  /** The last DATA frame in the buffer: its stream, and where it begins and ends. */
  #dataStream = 0;
  #dataAt = 0;
  #dataEnd = -1;
  #chunks: Uint8Array[] = [];
  #chunkBytes = 0;
  readonly #encoder = new HpackEncoder();

  constructor(owner: FrameWriterOwner, pool: OutputBufferPool) {
    this.#owner = owner;
    this.#pool = pool;
  }

  /** Whether `out` was called since the last write. If not, `writeTo` does nothing. */
  get hasOutput(): boolean {
    return this.#writer !== undefined;
  }

  /** Bytes collected since the last write. */
  get pendingBytes(): number {
    return this.#chunkBytes + (this.#writer === undefined ? 0 : this.#writer.pos - this.#sealed);
  }

  /** Applies the peer's HEADER_TABLE_SIZE setting. */
  setHeaderTableSize(bytes: number): void {
    this.#encoder.setTableSize(bytes);
  }

  /** The buffer that collects outgoing frames until the next flush writes them to the socket. */
  out(): ProtoWriter {
    let w = this.#writer;
    if (w === undefined) {
      w = this.#pool.take();
      this.#writer = w;
      this.#sealed = 0;
      this.#dataEnd = -1;
    }
    this.#owner.markDirty();
    return w;
  }

  /**
   * Returns the output buffer for `length` bytes of DATA, which the caller writes next. They are appended to the
   * stream's last frame if nothing else follows it: a client handles one large frame faster than many small ones.
   */
  dataOut(id: number, length: number): ProtoWriter {
    const w = this.out();
    const joined = w.pos - this.#dataAt - http2FrameHeaderBytes + length;
    if (
      w.pos !== this.#dataEnd ||
      id !== this.#dataStream ||
      joined > http2FrameBytesMax ||
      this.#dataAt < this.#sealed
    ) {
      this.#dataStream = id;
      this.#dataAt = w.pos;
      writeFrameHeader(w, length, Http2FrameType.data, 0, id);
    } else writeFrameHeaderAt(w.buf, this.#dataAt, joined, Http2FrameType.data, 0, id);
    this.#dataEnd = w.pos + length;
    return w;
  }

  /** Writes the response headers of a successful call. */
  grpcHeaders(id: number): void {
    const w = this.out();
    const at = w.pos;
    w.reserve(http2FrameHeaderBytes);
    w.pos = at + http2FrameHeaderBytes;
    this.#encoder.writeGrpcHeaders(w);
    writeFrameHeaderAt(w.buf, at, w.pos - at - http2FrameHeaderBytes, Http2FrameType.headers, Http2Flag.endHeaders, id);
  }

  /** Writes the trailers of a successful call. */
  grpcOk(id: number): void {
    const w = this.out();
    const at = w.pos;
    w.reserve(http2FrameHeaderBytes);
    w.pos = at + http2FrameHeaderBytes;
    this.#encoder.writeGrpcOk(w);
    writeFrameHeaderAt(
      w.buf,
      at,
      w.pos - at - http2FrameHeaderBytes,
      Http2FrameType.headers,
      Http2Flag.endHeaders | Http2Flag.endStream,
      id,
    );
  }

  /**
   * Writes any other header block; with `status` 0, trailers. A block larger than one frame
   * continues in CONTINUATION frames.
   */
  headers(id: number, status: number, fields: readonly (readonly [string, string])[], endStream: boolean): void {
    const block = scratchWriter();
    this.#encoder.writeFields(block, status, fields);
    const w = this.out();
    let at = 0;
    do {
      const n = Math.min(block.pos - at, http2FrameBytesMax);
      const last = at + n === block.pos;
      writeFrameHeader(
        w,
        n,
        at === 0 ? Http2FrameType.headers : Http2FrameType.continuation,
        (last ? Http2Flag.endHeaders : 0) | (endStream && at === 0 ? Http2Flag.endStream : 0),
        id,
      );
      w.raw(block.buf.subarray(at, at + n));
      at += n;
    } while (at < block.pos);
  }

  /**
   * Writes the content of a DATA frame. Small parts are copied; large ones are kept by reference
   * until they are sent.
   */
  writeBytes(bytes: Uint8Array): void {
    const w = this.out();
    if (bytes.length <= inlineCopyBytesMax) {
      w.raw(bytes);
      return;
    }
    this.#seal(w);
    this.#chunks.push(bytes);
    this.#chunkBytes += bytes.length;
  }

  #seal(w: ProtoWriter): void {
    if (w.pos === this.#sealed) return;
    this.#chunks.push(w.buf.subarray(this.#sealed, w.pos));
    this.#chunkBytes += w.pos - this.#sealed;
    this.#sealed = w.pos;
  }

  /** Writes the collected frames, followed by an acknowledgement of the ping with the payload `pingToAck`. */
  writeTo(socket: Socket, pingToAck: Buffer | undefined): void {
    const w = this.#writer;
    if (w === undefined) return;
    if (pingToAck !== undefined) writePingFrame(w, pingToAck, true);
    this.#writer = undefined;
    if (w.pos === 0 && this.#chunks.length === 0) return this.#pool.give(w);
    // A TLS socket never completes a write at once, so its buffer is reused only when it reports completion.
    const onWritten = (socket as Partial<TLSSocket>).encrypted === true ? this.#reuseWhenWritten(w) : undefined;
    if (this.#chunks.length === 0) {
      socket.write(w.buf.subarray(0, w.pos), onWritten);
    } else {
      this.#seal(w);
      socket.cork();
      const last = this.#chunks.pop() as Uint8Array;
      for (const chunk of this.#chunks) socket.write(chunk);
      socket.write(last, onWritten);
      socket.uncork();
      this.#chunks = [];
      this.#chunkBytes = 0;
    }
    // If the socket buffers nothing, the kernel has copied all bytes and the buffer can be reused.
    // Otherwise the socket still refers to it.
    if (onWritten === undefined && socket.writableLength === 0) this.#pool.give(w);
  }

  #reuseWhenWritten(w: ProtoWriter): (error?: Error | null) => void {
    return (error) => {
      if (error === undefined || error === null) this.#pool.give(w);
    };
  }

  /** Releases the unsent output of a closed connection. */
  discard(): void {
    this.#chunks = [];
    this.#writer = undefined;
  }
}
