/**
 * Shortens a long input to about 200 bytes that have the same CRC-32C, with WebAssembly's vector instructions.
 *
 * The CRC's polynomial divides x^209 + x^144 + x^54 + x^39 + x^14 + 1, and so also its eighth power, in which the same
 * exponents count bytes instead of bits. The remainder of a division by that multiple therefore has the input's
 * checksum, and the division takes only five XORs per byte.
 */
import { crc32cFoldWasm } from './crc32c-fold-wasm.ts';
import { type WebAssemblyApi, webAssemblyIfEnabled } from './web-assembly.ts';

/** Shorter inputs are not worth the copy. */
export const foldBytesMin = 768;
/** The input and its quotient fit into the CPU's first-level cache. */
export const foldBytesMax = 16 * 1024;
const degree = 209;
const vectorBytes = 16;
/** The input is at address 0. The `degree` bytes before the quotient stay zero. */
const quotientAt = foldBytesMax + 1024;

interface FoldExports {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly fold: (from: number, end: number, window: number, to: number) => void;
}

/**
 * Returns the remainder, which is valid until the next call. Its checksum must start from a CRC register of zero.
 * @param register  the CRC register before `input`
 * @param input  between `foldBytesMin` and `foldBytesMax` bytes
 */
export type Crc32cFolder = (register: number, input: Uint8Array) => Uint8Array;

/** Returns undefined without WebAssembly, its vector instructions, or enough address space for its memory. */
export function createCrc32cFolder(): Crc32cFolder | undefined {
  const assembly = webAssemblyIfEnabled() as WebAssemblyApi | undefined;
  if (assembly === undefined) return undefined;
  let instance: FoldExports;
  try {
    instance = new assembly.Instance(new assembly.Module(Buffer.from(crc32cFoldWasm, 'base64'))).exports as FoldExports;
  } catch {
    return undefined;
  }
  const { fold, memory } = instance;
  const bytes = new Uint8Array(memory.buffer);
  const view = new DataView(memory.buffer);
  return (register, input) => {
    const { length } = input;
    const quotientBytes = (length - degree) & -vectorBytes;
    bytes.set(input);
    view.setInt32(0, view.getInt32(0, true) ^ register, true);
    fold(0, quotientBytes, quotientAt - degree, quotientAt);
    bytes.fill(0, quotientAt + quotientBytes, quotientAt + length);
    fold(quotientBytes, length, quotientAt + quotientBytes - degree, quotientBytes);
    return bytes.subarray(quotientBytes, length);
  };
}
