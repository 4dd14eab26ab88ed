/**
 * The formats of the two streams between members. All integers are 8 bytes, big-endian.
 *
 *   message stream   length N, then N bytes of raftpb.Message; a link heartbeat is a message with
 *                    nothing but type MsgHeartbeat
 *   msgapp stream    0x00                       link heartbeat
 *                    0x01 count, per entry: length, raftpb.Entry; then commit
 *                    0x02 length, raftpb.Message
 *
 * In the msgapp stream, both ends remember (term, index), starting with 0,0 on each connection.
 * 0x01 is a MsgApp that continues the previous one: with that term, after that index. Example:
 * after 0x02 with a MsgApp of term 3 whose last entry is 7, the record
 * `01 0000000000000000 0000000000000007` is a MsgApp of term 3, logTerm 3, index 7, without
 * entries, commit 7.
 *
 * Source: etcd server/etcdserver/api/rafthttp.
 */
import { EntryCodec, MessageCodec } from '../../api/gen/raftpb.ts';
import { ProtoWriter } from '../../api/proto-io.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { type Entry, type MemberId, type Message, MessageType } from '../../raft/types.ts';

/** Largest message on a stream, in bytes; etcd's limit. */
export const peerMessageBytesMax = 512 * 1024 * 1024;
/**
 * Maximum number of entries in one record of type 0x01 (a MsgApp continuation). Raft limits a message to 1 MiB, so a
 * higher count cannot be valid.
 */
const entriesMax = 1 << 20;
/** Output buffers larger than this are freed after use, so that one huge message does not hold on to memory. */
const bufferKeptBytes = 4 * 1024 * 1024;

/** Data of an entry from this size on is not copied into the output buffer. A write of its own costs less. */
const uncopiedBytesMin = 64 * 1024;
/** The tag of `Data`, the last field of a raftpb.Entry. */
const entryDataTag = 0x22;

const linkHeartbeat = Buffer.from([0, 0, 0, 0, 0, 0, 0, 2, 8, MessageType.MsgHeartbeat]);
const two32 = 4294967296;

const RecordKind = { heartbeat: 0, entries: 1, message: 2 } as const;

/** A peer violated the stream's format: close the stream. */
export class PeerStreamFrameError extends Error {
  readonly code = 'frame';
}

/** Encodes messages into a buffer, which `take` returns. */
export interface PeerStreamEncoder {
  message(m: Message): void;
  heartbeat(): void;
  /** Bytes that were written and not yet taken. */
  readonly bytes: number;
  /** Returns the written bytes, in parts. They must not be changed, since a part may be the data of an entry. */
  take(): Uint8Array[];
}

/** Decodes messages from chunks of any size. Entries reference the chunks, so these must not be modified afterwards. */
export interface PeerStreamDecoder {
  /** @throws PeerStreamFrameError, ProtoDecodeError */
  push(chunk: Uint8Array, each: (m: Message) => void): void;
}

export function createPeerStreamEncoder(kind: 'message' | 'msgapp'): PeerStreamEncoder {
  return kind === 'message' ? new MessageEncoder() : new MsgAppEncoder();
}

export function createPeerStreamDecoder(
  kind: 'message' | 'msgapp',
  ends: { readonly local: MemberId; readonly remote: MemberId },
): PeerStreamDecoder {
  return kind === 'message' ? new MessageDecoder() : new MsgAppDecoder(ends);
}

abstract class OutputBuffer {
  protected w = new ProtoWriter(4096);
  /** The output that precedes the content of `w`. */
  #parts: Uint8Array[] = [];
  #partsBytes = 0;

  get bytes(): number {
    return this.#partsBytes + this.w.pos;
  }

  take(): Uint8Array[] {
    const parts = this.#parts;
    parts.push(this.w.finish());
    this.#parts = [];
    this.#partsBytes = 0;
    this.w.reset();
    if (this.w.buf.length > bufferKeptBytes) this.w = new ProtoWriter(4096);
    return parts;
  }

  /** Writes an entry with its length. */
  protected entry(entry: Entry): void {
    const { w } = this;
    const start = this.open();
    const data = entry.Data;
    if (data.length < uncopiedBytesMin) {
      EntryCodec.write(entry, w);
      return this.close(start);
    }
    EntryCodec.write({ ...entry, Data: emptyBytes }, w);
    w.varint32(entryDataTag);
    w.varint32(data.length);
    this.close(start, data.length);
    this.#parts.push(w.finish(), data);
    this.#partsBytes += w.pos + data.length;
    w.reset();
  }

  protected u64(value: number): void {
    const w = this.w;
    w.reserve(8);
    w.buf.writeUInt32BE(Math.floor(value / two32), w.pos);
    w.buf.writeUInt32BE(value % two32, w.pos + 4);
    w.pos += 8;
  }

  /** Reserves space for a length, which `close` fills in. */
  protected open(): number {
    this.u64(0);
    return this.w.pos;
  }

  protected close(start: number, followingBytes = 0): void {
    const { w } = this;
    const length = w.pos - start + followingBytes;
    w.buf.writeUInt32BE(Math.floor(length / two32), start - 8);
    w.buf.writeUInt32BE(length % two32, start - 4);
  }
}

class MessageEncoder extends OutputBuffer implements PeerStreamEncoder {
  message(m: Message): void {
    const start = this.open();
    MessageCodec.write(m, this.w);
    this.close(start);
  }

  heartbeat(): void {
    this.w.raw(linkHeartbeat);
  }
}

class MsgAppEncoder extends OutputBuffer implements PeerStreamEncoder {
  #term = 0;
  #index = 0;

  message(m: Message): void {
    const { w } = this;
    w.reserve(1);
    if (m.index === this.#index && m.logTerm === this.#term && m.logTerm === m.term) {
      w.buf[w.pos++] = RecordKind.entries;
      this.u64(m.entries.length);
      for (const entry of m.entries) this.entry(entry);
      this.#index += m.entries.length;
      this.u64(m.commit);
      return;
    }
    w.buf[w.pos++] = RecordKind.message;
    const start = this.open();
    MessageCodec.write(m, w);
    this.close(start);
    this.#term = m.term;
    this.#index = m.entries.at(-1)?.Index ?? m.index;
  }

  heartbeat(): void {
    this.w.reserve(1);
    this.w.buf[this.w.pos++] = RecordKind.heartbeat;
  }
}

/** Buffers chunks and returns slices of exact lengths. Bytes within one chunk are not copied. */
class InputBuffer {
  #chunks: Uint8Array[] = [];
  /** Number of consumed bytes in the first chunk. */
  #at = 0;
  #bytes = 0;

  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
  }

  /** The next `n` bytes; undefined while they are incomplete. */
  take(n: number): Uint8Array | undefined {
    if (n > this.#bytes) return undefined;
    if (n === 0) return emptyBytes;
    const first = this.#chunks[0] as Uint8Array;
    this.#bytes -= n;
    if (first.length - this.#at >= n) {
      const out = first.subarray(this.#at, this.#at + n);
      this.#at += n;
      if (this.#at === first.length) {
        this.#chunks.shift();
        this.#at = 0;
      }
      return out;
    }
    const out = Buffer.allocUnsafeSlow(n);
    let filled = 0;
    let used = 0;
    while (filled < n) {
      const chunk = this.#chunks[used] as Uint8Array;
      const part = chunk.subarray(this.#at, this.#at + n - filled);
      out.set(part, filled);
      filled += part.length;
      this.#at += part.length;
      if (this.#at === chunk.length) {
        used++;
        this.#at = 0;
      }
    }
    this.#chunks.splice(0, used);
    return out;
  }

  u64(): number | undefined {
    const b = this.take(8);
    if (b === undefined) return undefined;
    const view = Buffer.from(b.buffer, b.byteOffset, 8);
    return view.readUInt32BE(0) * two32 + view.readUInt32BE(4);
  }
}

function checkedLength(length: number): number {
  if (length > peerMessageBytesMax)
    throw new PeerStreamFrameError(`a record of ${length} bytes is above the limit of ${peerMessageBytesMax}`);
  return length;
}

class MessageDecoder implements PeerStreamDecoder {
  readonly #in = new InputBuffer();
  #length: number | undefined;

  push(chunk: Uint8Array, each: (m: Message) => void): void {
    this.#in.push(chunk);
    for (;;) {
      if (this.#length === undefined) {
        const length = this.#in.u64();
        if (length === undefined) return;
        this.#length = checkedLength(length);
      }
      const body = this.#in.take(this.#length);
      if (body === undefined) return;
      this.#length = undefined;
      const m = MessageCodec.decode(body);
      if (m.type === MessageType.MsgHeartbeat && m.from === 0n && m.to === 0n) continue;
      each(m);
    }
  }
}

class MsgAppDecoder implements PeerStreamDecoder {
  readonly #in = new InputBuffer();
  readonly #local: MemberId;
  readonly #remote: MemberId;
  #term = 0;
  #index = 0;
  /** The type byte of the record being decoded; undefined between records. */
  #kind: number | undefined;
  #length: number | undefined;
  #entriesLeft: number | undefined;
  #entries: Entry[] = [];

  constructor(ends: { readonly local: MemberId; readonly remote: MemberId }) {
    this.#local = ends.local;
    this.#remote = ends.remote;
  }

  push(chunk: Uint8Array, each: (m: Message) => void): void {
    this.#in.push(chunk);
    for (;;) {
      if (this.#kind === undefined) {
        this.#kind = this.#in.take(1)?.[0];
        if (this.#kind === undefined) return;
      }
      switch (this.#kind) {
        case RecordKind.heartbeat:
          break;
        case RecordKind.entries: {
          const m = this.#readEntries();
          if (m === undefined) return;
          each(m);
          break;
        }
        case RecordKind.message: {
          const body = this.#body();
          if (body === undefined) return;
          const m = MessageCodec.decode(body);
          this.#term = m.term;
          this.#index = m.entries.at(-1)?.Index ?? m.index;
          each(m);
          break;
        }
        default:
          throw new PeerStreamFrameError(`unknown record type ${this.#kind}`);
      }
      this.#kind = undefined;
    }
  }

  #body(): Uint8Array | undefined {
    if (this.#length === undefined) {
      const length = this.#in.u64();
      if (length === undefined) return undefined;
      this.#length = checkedLength(length);
    }
    const body = this.#in.take(this.#length);
    if (body !== undefined) this.#length = undefined;
    return body;
  }

  #readEntries(): Message | undefined {
    if (this.#entriesLeft === undefined) {
      const count = this.#in.u64();
      if (count === undefined) return undefined;
      if (count > entriesMax)
        throw new PeerStreamFrameError(`a record of ${count} entries is above the limit of ${entriesMax}`);
      this.#entriesLeft = count;
    }
    while (this.#entriesLeft > 0) {
      const body = this.#body();
      if (body === undefined) return undefined;
      this.#entries.push(EntryCodec.decode(body));
      this.#entriesLeft--;
    }
    const commit = this.#in.u64();
    if (commit === undefined) return undefined;
    if (!Number.isSafeInteger(commit)) throw new PeerStreamFrameError('the commit index is out of range');
    const entries = this.#entries;
    this.#entries = [];
    this.#entriesLeft = undefined;
    const index = this.#index;
    this.#index += entries.length;
    return {
      ...MessageCodec.create(),
      type: MessageType.MsgApp,
      from: this.#remote,
      to: this.#local,
      term: this.#term,
      logTerm: this.#term,
      index,
      entries,
      commit,
    };
  }
}
