/**
 * Huffman decoding of header strings, eight bits at a time: a tree of tables with 256 entries each,
 * in one flat array. An entry holds either a symbol with its number of bits, or the number of the
 * next table.
 */
import { hpackHuffmanCode } from './hpack-tables.ts';

const isTable = 1 << 20;
/** The number of tables that HPACK's code needs. */
const tablesMax = 15;
/**
 * The decoding tables, 256 entries each. An entry is `isTable | table` (continue in that table), `symbol << 4 | bits`
 * (a symbol that consumes 1 to 8 bits), or 0 for an invalid code (EOS).
 */
let tables = new Int32Array(0);

function build(): void {
  const entries = new Int32Array(256 * tablesMax);
  let count = 1;
  for (let symbol = 0; symbol < 256; symbol++) {
    const code = hpackHuffmanCode.codes[symbol] as number;
    let left = hpackHuffmanCode.lengths[symbol] as number;
    let table = 0;
    while (left > 8) {
      left -= 8;
      const at = table * 256 + ((code >>> left) & 255);
      if (entries[at] === 0) entries[at] = isTable | count++;
      table = (entries[at] as number) & ~isTable;
    }
    const first = table * 256 + ((code << (8 - left)) & 255);
    entries.fill((symbol << 4) | left, first, first + (1 << (8 - left)));
  }
  tables = entries;
}

/** Buffer for decoding strings up to this length; longer ones get their own. */
const scratch = Buffer.allocUnsafeSlow(4_096);

/**
 * Decodes `b[start, end)` to latin1 text; undefined when the code is invalid (bad padding, EOS).
 */
export function huffmanDecode(b: Uint8Array, start: number, end: number): string | undefined {
  if (tables.length === 0) build();
  // The shortest code has five bits.
  const outMax = Math.ceil(((end - start) * 8) / 5);
  const out = outMax <= scratch.length ? scratch : Buffer.allocUnsafe(outMax);
  let n = 0;
  let table = 0;
  let bits = 0;
  let bitCount = 0;
  /** Bits since the last symbol. At the end of the string, these are padding. */
  let pending = 0;
  for (let p = start; p < end; p++) {
    bits = ((bits << 8) | (b[p] as number)) & 0xffff;
    bitCount += 8;
    pending += 8;
    while (bitCount >= 8) {
      const command = tables[table * 256 + ((bits >>> (bitCount - 8)) & 255)] as number;
      if (command === 0) return undefined;
      if (command >= isTable) {
        table = command & ~isTable;
        bitCount -= 8;
      } else {
        out[n++] = command >>> 4;
        bitCount -= command & 15;
        pending = bitCount;
        table = 0;
      }
    }
  }
  // The remaining bits may hold one more symbol, or only padding.
  while (bitCount > 0) {
    const command = tables[table * 256 + ((bits << (8 - bitCount)) & 255)] as number;
    if (command === 0 || command >= isTable || (command & 15) > bitCount) break;
    out[n++] = command >>> 4;
    bitCount -= command & 15;
    pending = bitCount;
    table = 0;
  }
  // Valid padding has fewer than eight bits, all ones.
  if (pending > 7 || (bits & ((1 << pending) - 1)) !== (1 << pending) - 1) return undefined;
  return out.latin1Slice(0, n);
}
