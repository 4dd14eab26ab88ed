/** Checks many consecutive records at once. */
import { crc32c } from '../../../base/crc32c.ts';
import { recordHeaderBytes, revlogRecordTypeMax } from '../format.ts';
import { sharedChecksumCopier, rowCopierInputBytes, type WasmRowCopier } from '../row-copier.ts';

/** Number of leading bytes that a record's checksum does not cover: the checksum itself. */
const crcBytes = 4;
const typeAt = 8;

const isPlausibleHeader = (length: number, type: number): boolean =>
  length >= recordHeaderBytes && type > 0 && type <= revlogRecordTypeMax;

/**
 * Skips the intact records that lie completely within [from, to) of a copier's input buffer.
 * @returns the offset after the last of them
 */
function skipIntactRecords(copier: WasmRowCopier, from: number, to: number): number {
  const { inputView } = copier;
  let at = from;
  while (at + recordHeaderBytes <= to) {
    const length = inputView.getUint32(at + crcBytes, true);
    if (at + length > to || !isPlausibleHeader(length, inputView.getUint8(at + typeAt))) break;
    if (copier.inputCrc(at + crcBytes, at + length) !== inputView.getUint32(at, true)) break;
    at += length;
  }
  return at;
}

/**
 * Checks some records from `b[at]` on, which is faster than checking each on its own. The first record's header must be
 * in the buffer.
 * @returns the offset up to which the records are known to be intact. The record there may be intact, too
 */
export function findIntactRecordsEnd(b: Buffer, at: number): number {
  const copier = sharedChecksumCopier();
  if (copier === undefined || b.readUInt32LE(at + crcBytes) > rowCopierInputBytes) return at;
  const part = b.subarray(at, at + rowCopierInputBytes);
  copier.input.set(part);
  return at + skipIntactRecords(copier, 0, part.length);
}

/** Checks the records of a segment that arrives in chunks of any length. */
export class SegmentRecordVerifier {
  readonly #copier = sharedChecksumCopier();
  readonly #head = Buffer.alloc(recordHeaderBytes);
  #headBytes = 0;
  /** Number of bytes of the current record that follow its header. */
  #missing = 0;
  #crc = 0;
  #isCorrupt = false;
  /** Offset of the current record. Does not advance past a corrupt record. */
  offset = 0;

  /** Whether all records received so far are intact, and the data does not end in the middle of a record. */
  get isWhole(): boolean {
    return !this.#isCorrupt && this.#headBytes === 0;
  }

  push(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length; at += rowCopierInputBytes) {
      const part = chunk.subarray(at, at + rowCopierInputBytes);
      this.#copier?.input.set(part);
      this.#check(part);
    }
  }

  /**
   * Verifies the records in `part` without allocating per record, since a store has millions. The WebAssembly copier's
   * input buffer must hold the same bytes as `part`.
   */
  #check(part: Uint8Array): void {
    for (let at = 0; at < part.length && !this.#isCorrupt;) {
      if (this.#headBytes === 0 && this.#copier !== undefined) {
        const end = skipIntactRecords(this.#copier, at, part.length);
        this.offset += end - at;
        at = end;
      }
      if (this.#headBytes < recordHeaderBytes) {
        while (this.#headBytes < recordHeaderBytes && at < part.length)
          this.#head[this.#headBytes++] = part[at++] as number;
        if (this.#headBytes < recordHeaderBytes) return;
        this.#begin();
      } else {
        const end = Math.min(part.length, at + this.#missing);
        this.#crc = this.#copier?.inputCrc(at, end, this.#crc) ?? crc32c(this.#crc, part, at, end);
        this.#missing -= end - at;
        at = end;
      }
      if (this.#missing === 0 && !this.#isCorrupt) this.#end();
    }
  }

  #begin(): void {
    const length = this.#head.readUInt32LE(crcBytes);
    this.#isCorrupt = !isPlausibleHeader(length, this.#head[typeAt] as number);
    this.#missing = length - recordHeaderBytes;
    this.#crc = crc32c(0, this.#head, crcBytes);
  }

  #end(): void {
    this.#isCorrupt = this.#crc !== this.#head.readUInt32LE(0);
    if (this.#isCorrupt) return;
    this.offset += this.#head.readUInt32LE(crcBytes);
    this.#headBytes = 0;
  }
}
