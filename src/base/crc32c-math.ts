/** Arithmetic modulo the polynomial of CRC-32C: its lookup tables, and a change of seed. */

/** The polynomial without its highest term, reflected: the highest bit is x^0. */
const crc32cPolynomial = 0x82f63b78;
/** The polynomials 1 and x^8, reflected. */
const one = 0x80000000 | 0;
const xToThe8 = one >>> 8;
/** A length is split into digits of this many bits. Most lengths have one or two. */
const digitBits = 11;
const digitCount = 2 ** digitBits;

/** `powers[k][d]` is x^(8n) for the length n whose digit k is d. Created when a length first has that digit. */
const powers: Int32Array[] = [];

/**
 * Makes `count` tables of 256 numbers in one array. Table k has the effect of a byte that is
 * followed by k zero bytes.
 */
export function makeCrc32cTables(count: number): Int32Array {
  const t = new Int32Array(count * 256);
  for (let n = 0; n < 256; n++) {
    let c = n;
    for (let bit = 0; bit < 8; bit++) c = c & 1 ? (c >>> 1) ^ crc32cPolynomial : c >>> 1;
    t[n] = c;
  }
  for (let i = 256; i < count * 256; i++) {
    const before = t[i - 256] as number;
    t[i] = (before >>> 8) ^ (t[before & 255] as number);
  }
  return t;
}

/**
 * Returns `crc32c(seed, bytes)` without reading the bytes. A CRC is linear: if two seeds differ by d, the checksums of
 * the same n bytes differ by d · x^(8n).
 * @param known  `crc32c(knownSeed, bytes)`
 * @param length  of `bytes`; less than 2^32
 */
export function reseedCrc32c(seed: number, knownSeed: number, known: number, length: number): number {
  let difference = seed ^ knownSeed;
  for (let k = 0, rest = length; rest > 0; k++, rest >>>= digitBits)
    difference = multiply(difference, (powers[k] ??= makePowers(k))[rest % digitCount] as number);
  return (known ^ difference) >>> 0;
}

function makePowers(k: number): Int32Array {
  let base = xToThe8;
  for (let i = 0; i < k * digitBits; i++) base = multiply(base, base);
  const table = new Int32Array(digitCount).fill(one);
  for (let d = 1; d < digitCount; d++) table[d] = multiply(table[d - 1] as number, base);
  return table;
}

/** Multiplies two reflected polynomials, modulo the CRC's. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bits = a, term = b; bits !== 0; bits <<= 1) {
    product ^= term & (bits >> 31);
    term = (term >>> 1) ^ (crc32cPolynomial & -(term & 1));
  }
  return product;
}
