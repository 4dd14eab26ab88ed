/**
 * CRC-32C (Castagnoli, reflected polynomial 0x82f63b78). Node's `zlib.crc32` uses a different
 * polynomial.
 *
 * Example: `crc32c(0, utf8('123456789'))` is 0xe3069283. Checksums can be chained: that of `a` followed by `b` is
 * `crc32c(crc32c(0, a), b)`. etcd's WAL chains one checksum through all records this way.
 */
import { makeCrc32cTables } from './crc32c-math.ts';
import { type Crc32cExports, crc32cFreeMemoryAt, instantiateCrc32cModule } from './wasm/crc32c-module.ts';
import { crc32cWasm } from './wasm/crc32c-wasm.ts';

/** Shorter inputs are not worth the copy into WebAssembly's memory. */
const wasmBytesMin = 192;
/** Bytes that are copied at a time. They stay in the CPU's first-level cache. */
const wasmBytesMax = 16 * 1024;

const tables = makeCrc32cTables(8);
/** Created for the first long input. */
let byWasm: typeof crcByTables | undefined;

/** Continues `seed` (0 at the start) over `bytes[start, end)`. Returns an unsigned 32-bit value. */
export function crc32c(seed: number, bytes: Uint8Array, start = 0, end = bytes.length): number {
  if (end - start < wasmBytesMin || end > bytes.length) return crcByTables(seed, bytes, start, end);
  return (byWasm ??= createCrcByWasm() ?? crcByTables)(seed, bytes, start, end);
}

function createCrcByWasm(): typeof crcByTables | undefined {
  const wasm = instantiateCrc32cModule<Crc32cExports>(crc32cWasm);
  if (wasm === undefined) return undefined;
  const input = new Uint8Array(wasm.memory.buffer, crc32cFreeMemoryAt);
  const { crc } = wasm;
  return (seed, bytes, start, end) => {
    let result = seed;
    for (let at = start; at < end; at += wasmBytesMax) {
      const length = Math.min(end - at, wasmBytesMax);
      input.set(length === bytes.length ? bytes : new Uint8Array(bytes.buffer, bytes.byteOffset + at, length));
      result = crc(crc32cFreeMemoryAt, crc32cFreeMemoryAt + length, result | 0);
    }
    return result >>> 0;
  };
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
