/**
 * Decodes MessagePack to JSON-compatible values, and encodes them again. Existing libraries are not used because they
 * decode maps to objects, which reorder numeric keys and allow only string keys.
 */
import { ProtoDecodeError, ProtoWriter } from '../api/proto-io.ts';
import { asBuffer } from '../base/bytes.ts';
import { CollectionLimit } from './size-limits.ts';
import type { JsonTree } from './json-text.ts';

/** Deepest nesting that is accepted. */
const depthMax = 500;

/**
 * Decodes a value. Maps become `Map`, integers beyond 2^53 `bigint`, bytes base64, times ISO 8601.
 * @throws ProtoDecodeError
 */
export function decodeMsgpack(value: Uint8Array): unknown {
  const reader = new MsgpackReader(asBuffer(value));
  const content = reader.value(0);
  if (reader.at !== value.length) throw new ProtoDecodeError('invalid MessagePack: more bytes follow the value');
  return content;
}

class MsgpackReader {
  readonly #bytes: Buffer;
  readonly #limit = new CollectionLimit();
  at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  #take(length: number): Buffer {
    if (length > this.#bytes.length - this.at) throw new ProtoDecodeError('the MessagePack is truncated');
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }

  /** An unsigned number of 1, 2 or 4 bytes. */
  #size(bytes: number): number {
    return this.#take(bytes).readUIntBE(0, bytes);
  }

  value(depth: number): unknown {
    if (depth > depthMax) throw new ProtoDecodeError('the MessagePack is nested too deeply');
    const head = this.#size(1);
    if (head < 0x80) return head;
    if (head >= 0xe0) return head - 256;
    if (head < 0x90) return this.#map(head & 15, depth);
    if (head < 0xa0) return this.#list(head & 15, depth);
    if (head < 0xc0) return this.#text(head & 31);
    switch (head) {
      case 0xc0:
        return null;
      case 0xc2:
      case 0xc3:
        return head === 0xc3;
      case 0xca:
        return this.#take(4).readFloatBE();
      case 0xcb:
        return this.#take(8).readDoubleBE();
      case 0xcf:
        return narrowBigint(this.#take(8).readBigUInt64BE());
      case 0xd3:
        return narrowBigint(this.#take(8).readBigInt64BE());
    }
    if (head >= 0xc4 && head <= 0xc6) return this.#take(this.#size(1 << (head - 0xc4))).toString('base64');
    if (head >= 0xc7 && head <= 0xc9) return this.#extension(this.#size(1 << (head - 0xc7)));
    if (head >= 0xcc && head <= 0xce) return this.#size(1 << (head - 0xcc));
    if (head >= 0xd0 && head <= 0xd2) return this.#take(1 << (head - 0xd0)).readIntBE(0, 1 << (head - 0xd0));
    if (head >= 0xd4 && head <= 0xd8) return this.#extension(1 << (head - 0xd4));
    if (head >= 0xd9 && head <= 0xdb) return this.#text(this.#size(1 << (head - 0xd9)));
    if (head === 0xdc || head === 0xdd) return this.#list(this.#size(head === 0xdc ? 2 : 4), depth);
    if (head === 0xde || head === 0xdf) return this.#map(this.#size(head === 0xde ? 2 : 4), depth);
    throw new ProtoDecodeError('no MessagePack');
  }

  #text(length: number): string {
    const bytes = this.#take(length);
    try {
      return utf8.decode(bytes);
    } catch {
      throw new ProtoDecodeError('a MessagePack string is not valid UTF-8');
    }
  }

  #list(length: number, depth: number): unknown[] {
    const list = this.#limit.admit<unknown[]>([]);
    while (list.length < length) list.push(this.value(depth + 1));
    return list;
  }

  #map(size: number, depth: number): Map<unknown, unknown> {
    const map = this.#limit.admit(new Map<unknown, unknown>());
    for (let i = 0; i < size; i++) {
      const key = this.value(depth + 1);
      map.set(key, this.value(depth + 1));
    }
    return map;
  }

  #extension(length: number): unknown {
    const type = this.#take(1).readInt8();
    const data = this.#take(length);
    if (type !== -1)
      return this.#limit.admit(new Map(Object.entries({ extension: type, data: data.toString('base64') })));
    const [seconds, nanos] =
      length === 4
        ? [data.readUInt32BE(), 0]
        : length === 8
          ? [Number(data.readBigUInt64BE() & 0x3ffffffffn), data.readUInt32BE() >>> 2]
          : length === 12
            ? [Number(data.readBigInt64BE(4)), data.readUInt32BE()]
            : [NaN, 0];
    const time = new Date(seconds * 1000);
    if (Number.isNaN(time.getTime())) throw new ProtoDecodeError('a time in the MessagePack is out of range');
    return time.toISOString().replace('.000Z', nanos === 0 ? 'Z' : `.${String(nanos).padStart(9, '0')}Z`);
  }
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Converts to a number, unless that would lose digits. */
function narrowBigint(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

/**
 * Encodes each item in its shortest form, as most programs do.
 * @throws ProtoDecodeError for an integer beyond 64 bits
 */
export function encodeMsgpack(content: JsonTree): Uint8Array {
  const writer = new ProtoWriter();
  const bytes = Buffer.alloc(9);
  /** Writes a type byte, then a number of `size` bytes. */
  const head = (first: number, size: number, value: number): void => {
    bytes[0] = first;
    if (size > 0) bytes.writeUIntBE(value, 1, size);
    writer.raw(bytes.subarray(0, 1 + size));
  };
  const sized = (
    length: number,
    small: number,
    smallMax: number,
    [first8, first16, first32]: readonly [number, number, number],
  ): void => {
    if (length <= smallMax) head(small | length, 0, 0);
    else if (length < 0x100 && first8 !== 0) head(first8, 1, length);
    else if (length < 0x10000) head(first16, 2, length);
    else head(first32, 4, length);
  };
  const integer = (n: bigint): void => {
    if (n >= 0n && n < 0x100000000n) return sized(Number(n), 0, 127, [0xcc, 0xcd, 0xce]);
    if (n < 0n && n >= -32n) return head(Number(n) & 0xff, 0, 0);
    for (const [first, size] of [
      [0xd0, 1],
      [0xd1, 2],
      [0xd2, 4],
    ] as const)
      if (n < 0n && BigInt.asIntN(size * 8, n) === n) return head(first, size, Number(BigInt.asUintN(size * 8, n)));
    if (BigInt.asUintN(64, n) !== n && BigInt.asIntN(64, n) !== n)
      throw new ProtoDecodeError(`${n} is too large for MessagePack`);
    bytes[0] = n < 0n ? 0xd3 : 0xcf;
    bytes.writeBigUInt64BE(BigInt.asUintN(64, n), 1);
    writer.raw(bytes);
  };
  const write = (v: JsonTree): void => {
    if (v === null) head(0xc0, 0, 0);
    else if (typeof v === 'boolean') head(v ? 0xc3 : 0xc2, 0, 0);
    else if (typeof v === 'bigint' || Number.isSafeInteger(v)) integer(BigInt(v as bigint | number));
    else if (typeof v === 'number') {
      bytes[0] = 0xcb;
      bytes.writeDoubleBE(v, 1);
      writer.raw(bytes);
    } else if (typeof v === 'string') {
      const text = Buffer.from(v, 'utf8');
      sized(text.length, 0xa0, 31, [0xd9, 0xda, 0xdb]);
      writer.raw(text);
    } else if (v instanceof Map) {
      sized(v.size, 0x80, 15, [0, 0xde, 0xdf]);
      for (const [name, item] of v as ReadonlyMap<string, JsonTree>) {
        write(name);
        write(item);
      }
    } else {
      const list = v as readonly JsonTree[];
      sized(list.length, 0x90, 15, [0, 0xdc, 0xdd]);
      list.forEach(write);
    }
  };
  write(content);
  return writer.finish();
}
