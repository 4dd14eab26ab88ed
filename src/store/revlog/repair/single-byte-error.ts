/**
 * Locates a single wrong byte in a record from its checksum. The result is only used to identify the row: wider
 * corruption can look like one wrong byte (with a chance of 1 in 16 million per byte of the record), so a corrected
 * value is never served.
 */
import { crc32c } from '../../../base/crc32c.ts';

/** CRC-32C, with its bits reversed. */
const polynomial = 0x82f63b78;
const lengthAt = 4;
const typeAt = 8;

/** Lookup table that reverses the CRC by one byte, indexed by the top byte of the CRC state. */
const reverseCrcTable = Int32Array.from({ length: 256 }, (_, byte) => {
  let state = byte << 24;
  for (let bit = 0; bit < 8; bit++) state = state < 0 ? ((state ^ polynomial) << 1) | 1 : state << 1;
  return state;
});

/**
 * @param record  exactly the bytes of one record, whose length field may be wrong
 * @returns a corrected copy if one byte explains the wrong checksum; otherwise `record` itself
 */
export function correctSingleByteError(record: Buffer): Buffer {
  if (record.length <= typeAt || record.readUInt32LE(lengthAt) !== record.length) return record;
  // A CRC is linear, so the XOR of the stored and the computed checksum is the CRC of just the flipped bits followed by
  // zeros. Run the CRC backwards to find their position.
  let difference = crc32c(0, record, lengthAt) ^ record.readUInt32LE(0);
  let wrong: { readonly at: number; readonly bits: number } | undefined;
  for (let at = record.length - 1; at >= typeAt && difference !== 0; at--) {
    difference = (difference << 8) ^ (reverseCrcTable[difference >>> 24] as number);
    // Prefer the earliest matching position, since a position in a long value may match by chance.
    if (difference >>> 8 === 0) wrong = { at, bits: difference };
  }
  if (wrong === undefined) return record;
  const copy = Buffer.from(record);
  copy[wrong.at] = (copy[wrong.at] as number) ^ wrong.bits;
  return copy;
}
