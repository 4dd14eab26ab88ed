/**
 * A writer and a bounds-checked reader for the protobuf wire format. The generated codecs (`gen/`) call these two
 * classes for each field.
 *
 * 64-bit fields come in two kinds. Ids are `bigint` and exact. Counters (revisions, indexes, terms, sizes) are
 * `number`, and are clamped to the safe integer range, since clients may send any 64-bit value.
 *
 * Source: protobuf encoding reference; field numbers from `proto/`.
 */
import { varintSize, writeBigVarint, writeVarint } from '../base/varint.ts';

/**
 * The maximum message nesting depth that a decoder accepts. Go's limit is 10,000. Transactions can nest as deep as
 * `--max-txn-ops`, which defaults to 128.
 */
export const protoNestingDepthMax = 1000;

/** A malformed protobuf body. The transport answers it with Internal, as grpc-go does. */
export class ProtoDecodeError extends Error {
  readonly code = 'decode';
}

/** What a caller may pass to an encoder: any subset of the fields, at every level. */
export type MessageInit<T> = T extends Uint8Array | bigint | number | string | boolean | undefined
  ? T
  : T extends readonly (infer U)[]
    ? readonly MessageInit<U>[]
    : { readonly [K in keyof T]?: MessageInit<T[K]> | undefined };

/** Encodes and decodes one message type. */
export interface ProtoCodec<T> {
  /** Full name, such as `etcdserverpb.RangeRequest`. */
  readonly typeName: string;
  /** A message with every field at its default. */
  create(): T;
  /** Missing and `undefined` fields have their default value. The caller owns the result. */
  encode(message: MessageInit<T>): Uint8Array;
  /** Appends the message body (no tag, no length) to `w`. */
  write(message: MessageInit<T>, w: ProtoWriter): void;
  /**
   * Decodes a message. Its `bytes` fields are views of `body`, which must not be changed
   * afterwards.
   * @throws ProtoDecodeError
   */
  decode(body: Uint8Array): T;
  read(r: ProtoReader, end: number): T;
}

const utf8Strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const two32 = 4294967296;
/** Initial size of a writer's buffer. */
const writerBytes = 256;

/** A growing output buffer. `reset` makes it reusable; `finish` returns a copy of the content. */
export class ProtoWriter {
  buf: Buffer;
  pos = 0;

  constructor(capacity = writerBytes) {
    this.buf = Buffer.allocUnsafeSlow(capacity);
  }

  reset(): void {
    this.pos = 0;
  }

  /** Returns a copy of the written bytes. */
  finish(): Uint8Array {
    const out = Buffer.allocUnsafe(this.pos);
    this.buf.copy(out, 0, 0, this.pos);
    return out;
  }

  /** Ensures capacity for `n` more bytes. */
  reserve(n: number): void {
    if (this.pos + n <= this.buf.length) return;
    const grown = Buffer.allocUnsafeSlow(Math.max(this.buf.length * 2, this.pos + n));
    this.buf.copy(grown, 0, 0, this.pos);
    this.buf = grown;
  }

  /** An unsigned 32-bit varint: tags, lengths, enums that are not negative. */
  varint32(v: number): void {
    this.reserve(5);
    // The usual case: tags, and lengths of keys.
    if (v < 128) this.buf[this.pos++] = v;
    else this.pos = writeVarint(this.buf, this.pos, v);
  }

  /** A safe integer as int64 or uint64. Negative numbers take ten bytes. */
  int64(v: number): void {
    this.reserve(10);
    if (v >= 0 && v < 128) this.buf[this.pos++] = v;
    else this.pos = writeVarint(this.buf, this.pos, v);
  }

  bigint64(v: bigint): void {
    this.reserve(10);
    this.pos = writeBigVarint(this.buf, this.pos, v);
  }

  /** 32 bits, little-endian. */
  fixed32(v: number): void {
    this.reserve(4);
    this.pos = this.buf.writeUInt32LE(v >>> 0, this.pos);
  }

  fixed64(v: bigint): void {
    this.reserve(8);
    this.pos = this.buf.writeBigUInt64LE(BigInt.asUintN(64, v), this.pos);
  }

  /** Raw bytes, no length. */
  raw(v: Uint8Array): void {
    this.reserve(v.length);
    this.buf.set(v, this.pos);
    this.pos += v.length;
  }

  bytes(v: Uint8Array): void {
    this.varint32(v.length);
    this.raw(v);
  }

  string(v: string): void {
    const start = this.pos;
    // Every UTF-16 unit takes at most three bytes of UTF-8.
    this.reserve(5 + v.length * 3);
    if (v.length < 42) {
      // At most 126 bytes: the length fits in one byte.
      const n = this.buf.utf8Write(v, start + 1);
      this.buf[start] = n;
      this.pos = start + 1 + n;
    } else {
      this.varint32(Buffer.byteLength(v));
      this.pos += this.buf.utf8Write(v, this.pos);
    }
  }

  /** Begins a length-delimited message; pass the returned position to `endMessage`. */
  beginMessage(): number {
    this.reserve(1);
    return this.pos++;
  }

  /**
   * Ends a message and writes its length prefix. If the length needs more than the one reserved byte, shifts the
   * content to make space.
   */
  endMessage(mark: number): void {
    const length = this.pos - mark - 1;
    if (length < 128) {
      this.buf[mark] = length;
      return;
    }
    const extra = varintSize(length) - 1;
    this.reserve(extra);
    this.buf.copyWithin(mark + 1 + extra, mark + 1, this.pos);
    const end = this.pos + extra;
    this.pos = mark;
    this.varint32(length);
    this.pos = end;
  }
}

const uint64Scratch = new DataView(new ArrayBuffer(8));

/**
 * Combines two unsigned 32-bit halves into one integer. Going through a scratch buffer allocates one BigInt; arithmetic
 * would allocate four.
 */
export function uint64FromHalves(high: number, low: number): bigint {
  uint64Scratch.setUint32(0, high);
  uint64Scratch.setUint32(4, low);
  return uint64Scratch.getBigUint64(0);
}

/** Reads the fields of one message body. Never reads beyond the end of the buffer. */
export class ProtoReader {
  readonly buf: Uint8Array;
  pos = 0;
  depth = 0;

  constructor(buf: Uint8Array) {
    this.buf = buf;
  }

  /** Reads a varint and keeps 32 bits, as for tags, enums, bools and lengths. */
  varint32(): number {
    const b = this.buf;
    let p = this.pos;
    let byte = b[p++];
    if (byte === undefined) throw new ProtoDecodeError('unexpected EOF');
    if (byte < 128) {
      this.pos = p;
      return byte;
    }
    let v = byte & 127;
    for (let shift = 7; shift < 70; shift += 7) {
      byte = b[p++];
      if (byte === undefined) throw new ProtoDecodeError('unexpected EOF');
      // Five bytes hold 32 bits.
      if (shift < 35) v |= (byte & 127) << shift;
      if (byte < 128) {
        if (shift === 63 && byte > 1) break;
        this.pos = p;
        return v >>> 0;
      }
    }
    throw new ProtoDecodeError('variable length integer overflow');
  }

  #lo = 0;
  #hi = 0;

  #split64(): void {
    const b = this.buf;
    let lo = 0;
    let hi = 0;
    for (let i = 0; ; i++) {
      const byte = b[this.pos++];
      if (byte === undefined) throw new ProtoDecodeError('unexpected EOF');
      const v = byte & 127;
      if (i < 4) lo |= v << (7 * i);
      else if (i === 4) {
        lo |= v << 28;
        hi |= v >>> 4;
      } else if (i < 9) hi |= v << (7 * i - 32);
      else {
        if (byte > 1) break;
        hi |= v << 31;
      }
      if (byte < 128) {
        this.#lo = lo >>> 0;
        this.#hi = hi >>> 0;
        return;
      }
    }
    throw new ProtoDecodeError('variable length integer overflow');
  }

  /** Reads a signed 64-bit integer as a number, clamped to ±(2^53 − 1). */
  int64(): number {
    const byte = this.buf[this.pos];
    if (byte !== undefined && byte < 128) {
      this.pos++;
      return byte;
    }
    this.#split64();
    return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, (this.#hi | 0) * two32 + this.#lo));
  }

  /** Reads an unsigned 64-bit integer as a number, clamped to 2^53 − 1. */
  uint64(): number {
    const byte = this.buf[this.pos];
    if (byte !== undefined && byte < 128) {
      this.pos++;
      return byte;
    }
    this.#split64();
    return Math.min(Number.MAX_SAFE_INTEGER, this.#hi * two32 + this.#lo);
  }

  bigUint64(): bigint {
    const byte = this.buf[this.pos];
    if (byte === 0) {
      this.pos++;
      return 0n;
    }
    this.#split64();
    return uint64FromHalves(this.#hi, this.#lo);
  }

  bigInt64(): bigint {
    return BigInt.asIntN(64, this.bigUint64());
  }

  int32(): number {
    return this.varint32() | 0;
  }

  bool(): boolean {
    const byte = this.buf[this.pos];
    if (byte !== undefined && byte < 128) {
      this.pos++;
      return byte !== 0;
    }
    this.#split64();
    return this.#lo !== 0 || this.#hi !== 0;
  }

  fixed32(): number {
    const at = this.pos;
    this.#advance(4);
    const b = this.buf;
    return (
      ((b[at] as number) |
        ((b[at + 1] as number) << 8) |
        ((b[at + 2] as number) << 16) |
        ((b[at + 3] as number) << 24)) >>>
      0
    );
  }

  fixed64(): bigint {
    const low = this.fixed32();
    return (BigInt(this.fixed32()) << 32n) | BigInt(low);
  }

  /** Reads the next length-delimited field. The result is a view of the reader's buffer, not a copy. */
  bytes(): Uint8Array {
    const end = this.messageEnd();
    const v = this.buf.subarray(this.pos, end);
    this.pos = end;
    return v;
  }

  string(): string {
    const v = this.bytes();
    try {
      return utf8Strict.decode(v);
    } catch {
      throw new ProtoDecodeError('string field contains invalid UTF-8');
    }
  }

  /** Reads a length and returns where the body ends. */
  messageEnd(): number {
    const length = this.varint32();
    const end = this.pos + length;
    if (end > this.buf.length) throw new ProtoDecodeError('unexpected EOF');
    return end;
  }

  enter(): void {
    if (++this.depth > protoNestingDepthMax) throw new ProtoDecodeError('message nesting too deep');
  }

  leave(pos: number, end: number): void {
    this.depth--;
    if (pos !== end) throw new ProtoDecodeError('field runs past the end of its message');
  }

  /** Skips one field whose tag was just read. */
  skip(tag: number): void {
    if (tag >>> 3 === 0) throw new ProtoDecodeError('invalid field number');
    switch (tag & 7) {
      case 0:
        this.#split64();
        return;
      case 1:
        this.#advance(8);
        return;
      case 2:
        this.#advance(this.varint32());
        return;
      case 3: {
        this.enter();
        for (;;) {
          const inner = this.varint32();
          if ((inner & 7) === 4) {
            if (inner >>> 3 !== tag >>> 3) throw new ProtoDecodeError('mismatching end group marker');
            break;
          }
          this.skip(inner);
        }
        this.depth--;
        return;
      }
      case 5:
        this.#advance(4);
        return;
      default:
        throw new ProtoDecodeError('invalid wire type');
    }
  }

  #advance(n: number): void {
    this.pos += n;
    if (this.pos > this.buf.length) throw new ProtoDecodeError('unexpected EOF');
  }
}

/**
 * The writer that `ProtoCodec.encode` reuses. It is undefined while in use, so that a nested `encode` call creates its
 * own writer.
 */
let scratch: ProtoWriter | undefined;
const scratchBytesMax = 1 << 20;

/** Builds a codec from its other parts, deriving `encode` from `write` and `decode` from `read`. */
export function createProtoCodec<T>(parts: Omit<ProtoCodec<T>, 'encode' | 'decode'>): ProtoCodec<T> {
  return {
    ...parts,
    encode: (message) => encodeWith(parts, message),
    decode: (body) => parts.read(new ProtoReader(body), body.length),
  };
}

function encodeWith<T>(parts: Pick<ProtoCodec<T>, 'write'>, message: MessageInit<T>): Uint8Array {
  const w = scratch ?? new ProtoWriter();
  scratch = undefined;
  w.reset();
  parts.write(message, w);
  const out = w.finish();
  // Do not keep the buffer of a huge message.
  if (w.buf.length <= scratchBytesMax) scratch = w;
  return out;
}
