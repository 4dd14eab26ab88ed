/**
 * CRC-32C (Castagnoli, reflected polynomial 0x82f63b78), eight bytes per step. Node's `zlib.crc32` uses a different
 * polynomial.
 *
 * Example: `crc32c(0, utf8('123456789'))` is 0xe3069283. Checksums can be chained: that of `a` followed by `b` is
 * `crc32c(crc32c(0, a), b)`. etcd's WAL chains one checksum through all records this way.
 */
import { type Crc32cFolder, createCrc32cFolder, foldBytesMax, foldBytesMin } from './wasm/crc32c-fold.ts';

const tables = makeCrc32cTables(8);
/** Created for the first long input. */
let folder: { readonly fold: Crc32cFolder | undefined } | undefined;

/**
 * Makes `count` tables of 256 numbers in one array. Table k has the effect of a byte that is
 * followed by k zero bytes.
 */
export function makeCrc32cTables(count: number): Int32Array {
  const t = new Int32Array(count * 256);
  for (let n = 0; n < 256; n++) {
    let c = n;
    for (let bit = 0; bit < 8; bit++) c = c & 1 ? (c >>> 1) ^ 0x82f63b78 : c >>> 1;
    t[n] = c;
  }
  for (let i = 256; i < count * 256; i++) {
    const before = t[i - 256] as number;
    t[i] = (before >>> 8) ^ (t[before & 255] as number);
  }
  return t;
}

/** Continues `seed` (0 at the start) over `bytes[start, end)`. Returns an unsigned 32-bit value. */
export function crc32c(seed: number, bytes: Uint8Array, start = 0, end = bytes.length): number {
  return end - start < foldBytesMin ? crcByTables(seed, bytes, start, end) : crcByFolding(seed, bytes, start, end);
}

function crcByFolding(seed: number, bytes: Uint8Array, start: number, end: number): number {
  const { fold } = (folder ??= { fold: createCrc32cFolder() });
  if (fold === undefined || end > bytes.length) return crcByTables(seed, bytes, start, end);
  let crc = seed;
  let at = start;
  while (end - at >= foldBytesMin) {
    const part = bytes.subarray(at, Math.min(end, at + foldBytesMax));
    const remainder = fold(~crc, part);
    crc = crcByTables(~0, remainder, 0, remainder.length);
    at += part.length;
  }
  return crcByTables(crc, bytes, at, end);
}

function crcByTables(seed: number, bytes: Uint8Array, start: number, end: number): number {
  const t = tables;
  let c = ~seed;
  let i = start;
  for (const whole = end - 7; i < whole; i += 8) {
    c ^=
      (bytes[i] as number) |
      ((bytes[i + 1] as number) << 8) |
      ((bytes[i + 2] as number) << 16) |
      ((bytes[i + 3] as number) << 24);
    c =
      (t[1792 + (c & 255)] as number) ^
      (t[1536 + ((c >>> 8) & 255)] as number) ^
      (t[1280 + ((c >>> 16) & 255)] as number) ^
      (t[1024 + (c >>> 24)] as number) ^
      (t[768 + (bytes[i + 4] as number)] as number) ^
      (t[512 + (bytes[i + 5] as number)] as number) ^
      (t[256 + (bytes[i + 6] as number)] as number) ^
      (t[bytes[i + 7] as number] as number);
  }
  for (; i < end; i++) c = (c >>> 8) ^ (t[(c ^ (bytes[i] as number)) & 255] as number);
  return ~c >>> 0;
}
