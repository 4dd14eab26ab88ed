/**
 * The write-ahead log's format, which is etcd's.
 *
 * A log is a directory with segments `SSSSSSSSSSSSSSSS-IIIIIIIIIIIIIIII.wal`: sequence number and
 * index of the first entry that it may contain, with 16 hex digits each. A segment consists of
 * frames, followed by zeros.
 *
 *   frame    8 bytes   little-endian: low 56 bits = N; top byte = 0x80 + P when P > 0, else 0
 *            N bytes   walpb.Record: 1 type (varint), 2 crc (varint), 3 data (bytes; left out when
 *                      there is none)
 *            P bytes   zeros up to a multiple of 8
 *
 * `crc` is the CRC-32C of the data of all records since the beginning of the log, including this
 * one. Each segment begins with a record of type crc, which has no data and repeats the checksum of
 * the previous segment. The metadata follow, and in all but the first segment the hard state.
 *
 * Worked example, the first 24 bytes of every log: `04 00 00 00 00 00 00 84 | 08 04 10 00 | 00 00
 * 00 00` is a crc record of four bytes, padded by four, with the value 0.
 */

export const WalRecordType = { metadata: 1, entry: 2, state: 3, crc: 4, snapshot: 5 } as const;
export type WalRecordType = (typeof WalRecordType)[keyof typeof WalRecordType];

/** A batch that ends at or after this offset closes its segment. 64 million bytes, not 64 MiB. */
export const walSegmentBytesDefault = 64_000_000;

export const walFrameHeaderBytes = 8;

/** A disk writes a sector completely or not at all. */
export const sectorBytes = 512;

export interface WalSegmentName {
  readonly name: string;
  readonly sequence: number;
  /** Index of the first entry that the segment may contain. */
  readonly index: number;
}

export function formatWalSegmentName(sequence: number, index: number): string {
  return `${hex16(sequence)}-${hex16(index)}.wal`;
}

export function parseWalSegmentName(name: string): WalSegmentName | undefined {
  const m = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/.exec(name);
  if (m === null) return undefined;
  const sequence = Number.parseInt(m[1] as string, 16);
  const index = Number.parseInt(m[2] as string, 16);
  return Number.isSafeInteger(sequence) && Number.isSafeInteger(index) ? { name, sequence, index } : undefined;
}

/** Number of padding bytes after a record of `n` bytes. */
export function walRecordPadding(n: number): number {
  return -n & 7;
}

export function hex16(n: number): string {
  return n.toString(16).padStart(16, '0');
}
