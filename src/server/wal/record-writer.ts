/**
 * Encodes WAL records into the buffer that is written to the disk; format.ts describes the fields. The encoder is
 * hand-written, so that each entry is read once for its CRC and copied once. The CRC precedes the data, so it must be
 * calculated first.
 *
 * The buffer is deliberately not shared with the disk thread. Copying each entry into shared memory is slow: 0.3 µs for
 * 300 unaligned bytes. Copying the whole batch there at once, aligned, costs a third of that per entry.
 */
import { writeBigVarint, writeVarint } from '../../base/varint.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { Entry, HardState } from '../../raft/types.ts';
import { walFrameHeaderBytes, walRecordPadding, WalRecordType } from './format.ts';

/** Maximum size of frame, record header and padding: 8 + 2 + 6 + 6 + 7 bytes. */
const overheadBytesMax = 29;
/** Maximum size of an entry without its data: type, term, index and length, each with its tag. */
const entryHeadBytesMax = 40;
/** If a large batch has grown the buffer beyond this size, the buffer is not reused. */
const reusedBytesMax = 4 << 20;

const head = new Uint8Array(entryHeadBytesMax);
const noBytes = new Uint8Array(0);

export class WalRecordWriter {
  readonly #initialBytes: number;
  bytes: Uint8Array;
  /** Bytes written since `reset`; a multiple of 8. */
  length = 0;
  /** The running checksum, including the last record. The writer of the next batch continues from it. */
  crc = 0;

  constructor(initialBytes: number) {
    this.#initialBytes = initialBytes;
    this.bytes = new Uint8Array(initialBytes);
  }

  reset(): void {
    this.length = 0;
    if (this.bytes.length > reusedBytesMax) this.bytes = new Uint8Array(this.#initialBytes);
  }

  /** Writes the first record of a segment, which repeats the running checksum. */
  crcRecord(): void {
    this.#record(WalRecordType.crc, 0, noBytes);
  }

  record(type: WalRecordType, data: Uint8Array): void {
    this.#record(type, 0, data);
  }

  /** Writes a raftpb.HardState: 1 term, 2 vote and 3 commit, always all three. */
  state(state: HardState): void {
    head[0] = 0x08;
    let p = writeVarint(head, 1, state.term);
    head[p++] = 0x10;
    p = writeBigVarint(head, p, state.vote);
    head[p++] = 0x18;
    p = writeVarint(head, p, state.commit);
    this.#record(WalRecordType.state, p, noBytes);
  }

  /** Writes a raftpb.Entry: 1 type (unless normal), 2 term, 3 index, 4 data (unless empty). */
  entry(entry: Entry): void {
    let p = 0;
    if (entry.Type !== 0) {
      head[p++] = 0x08;
      p = writeVarint(head, p, entry.Type);
    }
    head[p++] = 0x10;
    p = writeVarint(head, p, entry.Term);
    head[p++] = 0x18;
    p = writeVarint(head, p, entry.Index);
    const data = entry.Data;
    if (data.length !== 0) {
      head[p++] = 0x22;
      p = writeVarint(head, p, data.length);
    }
    this.#record(WalRecordType.entry, p, data);
  }

  /** Writes a frame. Its data are the first `headLength` bytes of `head`, and `tail`. */
  #record(type: WalRecordType, headLength: number, tail: Uint8Array): void {
    const dataLength = headLength + tail.length;
    let crc = this.crc;
    if (headLength !== 0) crc = crc32c(crc, head, 0, headLength);
    if (tail.length !== 0) crc = crc32c(crc, tail);
    this.crc = crc;
    if (this.length + dataLength + overheadBytesMax > this.bytes.length) this.#grow(dataLength + overheadBytesMax);
    const b = this.bytes;
    const start = this.length;
    let p = start + walFrameHeaderBytes;
    b[p++] = 0x08;
    b[p++] = type;
    b[p++] = 0x10;
    p = writeVarint(b, p, crc);
    if (dataLength !== 0) {
      b[p++] = 0x1a;
      p = writeVarint(b, p, dataLength);
      for (let i = 0; i < headLength; i++) b[p++] = head[i] as number;
      if (tail.length !== 0) {
        b.set(tail, p);
        p += tail.length;
      }
    }
    const n = p - start - walFrameHeaderBytes;
    const padding = walRecordPadding(n);
    for (let i = 0; i < padding; i++) b[p++] = 0;
    b[start] = n;
    b[start + 1] = n >>> 8;
    b[start + 2] = n >>> 16;
    b[start + 3] = n >>> 24;
    b[start + 4] = 0;
    b[start + 5] = 0;
    b[start + 6] = 0;
    b[start + 7] = padding === 0 ? 0 : 0x80 | padding;
    this.length = p;
  }

  #grow(more: number): void {
    let capacity = this.bytes.length * 2;
    while (capacity < this.length + more) capacity *= 2;
    const grown = new Uint8Array(capacity);
    grown.set(this.bytes.subarray(0, this.length));
    this.bytes = grown;
  }
}
