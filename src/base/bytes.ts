/** Functions for byte strings: order, conversion, fixed-width integers. */

declare global {
  // Buffer's direct encoders. They exist in every Node release, but not in its type declarations.
  interface Buffer {
    utf8Write(text: string, offset?: number, length?: number): number;
    latin1Write(text: string, offset?: number, length?: number): number;
    utf8Slice(start?: number, end?: number): string;
    latin1Slice(start?: number, end?: number): string;
  }
}

export const emptyBytes = new Uint8Array(0);

/** Compares by unsigned bytes; a prefix comes first. This is etcd's key order. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

const surrogatePattern = /[\ud800-\udfff]/;

/**
 * Sorts strings by their UTF-8 bytes, as Go does. JavaScript's native order is the same, and much faster, unless a
 * character is above U+FFFF.
 */
export function sortStringsByUtf8(texts: string[]): string[] {
  return texts.some((text) => surrogatePattern.test(text))
    ? texts.sort((a, b) => compareBytes(utf8Bytes(a), utf8Bytes(b)))
    : texts.sort();
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && Buffer.compare(a, b) === 0;
}

/** A Buffer over the same memory. */
export function asBuffer(b: Uint8Array): Buffer {
  return b instanceof Buffer ? b : Buffer.from(b.buffer, b.byteOffset, b.byteLength);
}

/** Converts each byte to one character, for use as a map key. */
export function bytesToLatin1(b: Uint8Array): string {
  return asBuffer(b).latin1Slice(0, b.length);
}

export function latin1ToBytes(s: string): Uint8Array {
  return Buffer.from(s, 'latin1');
}

export function utf8Bytes(s: string): Uint8Array {
  return Buffer.from(s, 'utf8');
}

/** Decodes UTF-8; invalid bytes become replacement characters. */
export function utf8Text(b: Uint8Array): string {
  return asBuffer(b).utf8Slice(0, b.length);
}

/**
 * A copy that shares no memory with its source, or with anything else. A small copy by `Buffer.from` would keep a whole
 * block of Node's pool in memory.
 */
export function copyBytes(b: Uint8Array): Uint8Array {
  const out = Buffer.allocUnsafeSlow(b.length);
  out.set(b);
  return out;
}

/**
 * Copies a message of plain objects and arrays, with `copyBytes` for its bytes. Decoded bytes are views, so a message that
 * is kept would otherwise hold the whole page, response or file window that it came from.
 */
export function copyMessage<T>(message: T): T {
  // A planned change names its key several times.
  const copies = new Map<Uint8Array, Uint8Array>();
  const copy = (part: unknown): unknown => {
    if (typeof part !== 'object' || part === null) return part;
    if (ArrayBuffer.isView(part)) return copies.getOrInsertComputed(part as Uint8Array, copyBytes);
    if (Array.isArray(part)) return part.map(copy);
    const fields: Record<string, unknown> = { ...part };
    for (const name in fields) fields[name] = copy(fields[name]);
    return fields;
  };
  return copy(message) as T;
}

/**
 * Returns the exclusive range end that selects all keys with this prefix. If the prefix is empty or all 0xff, that is a
 * single zero byte, which means "no upper bound".
 */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const byte = prefix[i] ?? 0;
    if (byte < 0xff) {
      const end = copyBytes(prefix.subarray(0, i + 1));
      end[i] = byte + 1;
      return end;
    }
  }
  return new Uint8Array(1);
}

/** Whether a range end means "no upper bound": a single zero byte, as in etcd. */
export function isUnboundedRangeEnd(rangeEnd: Uint8Array): boolean {
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}

/** The first possible key after this one. */
export function keyAfter(key: Uint8Array): Uint8Array {
  const after = Buffer.alloc(key.length + 1);
  after.set(key);
  return after;
}

export function hasPrefix(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false;
  // Backwards, since related prefixes differ at their ends.
  for (let i = prefix.length - 1; i >= 0; i--) if (key[i] !== prefix[i]) return false;
  return true;
}
