/**
 * Decodes CBOR (RFC 8949) to what JSON can express. Kubernetes writes strings as byte strings, and
 * marks real bytes with the tag "expected conversion to base64".
 */
import { isUtf8 } from 'node:buffer';
import { ProtoDecodeError } from '../api/proto-io.ts';
import { asBuffer } from '../base/bytes.ts';
import { CollectionLimit } from './size-limits.ts';

/** Deepest nesting that is accepted. */
const depthMax = 500;
const Major = { Unsigned: 0, Negative: 1, Bytes: 2, Text: 3, List: 4, Map: 5, Tag: 6, Simple: 7 } as const;
const Tag = { Bignum: 2, NegativeBignum: 3, Base64Url: 21, Base64: 22, Hex: 23 } as const;
/** CBOR's "additional information" value for an indefinite-length item, and the break byte that ends such an item. */
const [indefinite, stop] = [31, 0xff];
/** Longest bignum that is accepted, in bytes, since converting it to decimal takes more than linear time. */
const bignumBytesMax = 1024;

/** How byte strings are shown. `text`: as text if they are UTF-8, otherwise as base64. */
type BytesAs = 'text' | 'base64' | 'base64url' | 'hex';
const encodings: Readonly<Record<number, BytesAs>> = {
  [Tag.Base64Url]: 'base64url',
  [Tag.Base64]: 'base64',
  [Tag.Hex]: 'hex',
};

/** Whether a value begins with the tag "self-described CBOR". */
export function isCbor(value: Uint8Array): boolean {
  return value[0] === 0xd9 && value[1] === 0xd9 && value[2] === 0xf7;
}

/**
 * Decodes a value. Maps become `Map`, integers beyond 2^53 `bigint`; other tags are dropped.
 * @throws ProtoDecodeError
 */
export function decodeCbor(value: Uint8Array): unknown {
  const reader = new CborReader(asBuffer(value));
  const content = reader.item(0, 'text');
  if (reader.at !== value.length) throw new ProtoDecodeError('invalid CBOR: more bytes follow the value');
  return content;
}

class CborReader {
  readonly #bytes: Buffer;
  readonly #limit = new CollectionLimit();
  at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  #take(length: number): Buffer {
    if (length > this.#bytes.length - this.at) throw new ProtoDecodeError('invalid CBOR: the value is truncated');
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }

  #head(): readonly [major: number, info: number] {
    const head = this.#take(1).readUInt8();
    return [head >> 5, head & 31];
  }

  #argument(info: number): bigint {
    if (info < 24) return BigInt(info);
    if (info > 27) throw new ProtoDecodeError('invalid CBOR: reserved length');
    const bytes = this.#take(1 << (info - 24));
    return info === 27 ? bytes.readBigUInt64BE() : BigInt(bytes.readUIntBE(0, bytes.length));
  }

  /** Calls `read` for each item of a collection. */
  #each(info: number, read: () => void): void {
    if (info === indefinite) {
      while (this.#bytes[this.at] !== stop) read();
      this.at++;
    } else for (let left = Number(this.#argument(info)); left > 0; left--) read();
  }

  #string(major: number, info: number): Buffer {
    if (info !== indefinite) return this.#take(Number(this.#argument(info)));
    const chunks: Buffer[] = [];
    this.#each(info, () => {
      const [kind, length] = this.#head();
      if (kind !== major) throw new ProtoDecodeError('invalid CBOR: a chunk of a string has another type');
      chunks.push(this.#limit.admit(this.#take(Number(this.#argument(length)))));
    });
    return Buffer.concat(chunks);
  }

  item(depth: number, bytesAs: BytesAs): unknown {
    if (depth > depthMax) throw new ProtoDecodeError('the CBOR is nested too deeply');
    const [major, info] = this.#head();
    switch (major) {
      case Major.Unsigned:
        return narrowBigint(this.#argument(info));
      case Major.Negative:
        return narrowBigint(-1n - this.#argument(info));
      case Major.Bytes: {
        const bytes = this.#string(major, info);
        return bytes.toString(bytesAs !== 'text' ? bytesAs : isUtf8(bytes) ? 'utf8' : 'base64');
      }
      case Major.Text: {
        const bytes = this.#string(major, info);
        if (!isUtf8(bytes)) throw new ProtoDecodeError('invalid CBOR: a text string is not UTF-8');
        return bytes.toString('utf8');
      }
      case Major.List: {
        const list = this.#limit.admit<unknown[]>([]);
        this.#each(info, () => list.push(this.item(depth + 1, bytesAs)));
        return list;
      }
      case Major.Map: {
        const map = this.#limit.admit(new Map<unknown, unknown>());
        this.#each(info, () => map.set(this.#key(depth + 1), this.item(depth + 1, bytesAs)));
        return map;
      }
      case Major.Tag:
        return this.#tagged(Number(this.#argument(info)), depth + 1, bytesAs);
      default:
        return this.#simple(info);
    }
  }

  #key(depth: number): unknown {
    const key = this.item(depth, 'text');
    if (typeof key === 'object' && key !== null) throw new ProtoDecodeError('the CBOR has a list or a map as a key');
    return key;
  }

  #tagged(tag: number, depth: number, bytesAs: BytesAs): unknown {
    if (tag !== Tag.Bignum && tag !== Tag.NegativeBignum) return this.item(depth, encodings[tag] ?? bytesAs);
    const [major, info] = this.#head();
    const bytes = major === Major.Bytes ? this.#string(major, info) : undefined;
    if (bytes === undefined || bytes.length > bignumBytesMax)
      throw new ProtoDecodeError('invalid CBOR: a bignum is malformed or too long');
    const magnitude = BigInt(`0x0${bytes.toString('hex')}`);
    return narrowBigint(tag === Tag.Bignum ? magnitude : -1n - magnitude);
  }

  #simple(info: number): unknown {
    if (info === 20 || info === 21) return info === 21;
    if (info === 22 || info === 23) return null;
    if (info === 25) return float16(this.#take(2).readUInt16BE());
    if (info === 26) return this.#take(4).readFloatBE();
    if (info === 27) return this.#take(8).readDoubleBE();
    throw new ProtoDecodeError('invalid CBOR: unknown simple value');
  }
}

/** Converts to a number, unless that would lose digits. */
function narrowBigint(value: bigint): number | bigint {
  return Number.isSafeInteger(Number(value)) ? Number(value) : value;
}

/** IEEE 754 binary16: a sign, five bits of exponent, ten of fraction. */
function float16(bits: number): number {
  const [sign, exponent, fraction] = [bits >> 15 === 0 ? 1 : -1, (bits >> 10) & 31, bits & 1023];
  if (exponent === 31) return fraction === 0 ? sign * Infinity : NaN;
  return sign * (exponent === 0 ? fraction * 2 ** -24 : (fraction + 1024) * 2 ** (exponent - 25));
}
