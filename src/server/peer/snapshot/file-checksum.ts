/** The checksum with which the receiver verifies a transferred store file. */
import { crc32 } from 'node:zlib';
import { parseSegmentName, recordHeaderBytes } from '../../../store/revlog/format.ts';

export interface FileChecksum {
  /** Call this with all bytes in order, in chunks of any length. */
  push(chunk: Uint8Array): void;
  /** The 32-bit checksum of the bytes so far. */
  readonly value: number;
}

export function createFileChecksum(name: string): FileChecksum {
  return parseSegmentName(name) === undefined ? new ByteChecksum() : new RecordChecksum();
}

class ByteChecksum implements FileChecksum {
  value = 0;

  push(chunk: Uint8Array): void {
    this.value = crc32(chunk, this.value);
  }
}

/** A record begins with its checksum and its length, 32 bits each, little-endian. */
const headBytes = 8;
/**
 * The multiplier for mixing checksums. It is odd, so that a change in one record's checksum always changes the result.
 */
const factor = 0x9e3779b1;

/**
 * Combines the checksums of a segment's records, in order. The receiver verifies each record against that record's
 * checksum, so the result covers every byte. Checksumming all bytes a second time would take a tenth of a transfer's
 * CPU time.
 */
class RecordChecksum implements FileChecksum {
  #sum = 1;
  /** Collects a record's checksum and length fields when they are split between two chunks. */
  readonly #head = new Uint8Array(headBytes);
  #headHas = 0;
  /** Bytes of the current record that are in later chunks. */
  #left = 0;

  get value(): number {
    return this.#sum >>> 0;
  }

  push(chunk: Uint8Array): void {
    let at = this.#left;
    while (at < chunk.length) {
      if (this.#headHas === 0 && at + headBytes <= chunk.length) at += this.#take(chunk, at);
      else {
        this.#head[this.#headHas++] = chunk[at++] as number;
        if (this.#headHas < headBytes) continue;
        this.#headHas = 0;
        at += this.#take(this.#head, 0) - headBytes;
      }
    }
    this.#left = at - chunk.length;
  }

  /** Mixes the checksum of the record at `at` into the result, and returns that record's length. */
  #take(bytes: Uint8Array, at: number): number {
    const mixed = Math.imul(this.#sum ^ int32(bytes, at), factor);
    this.#sum = mixed ^ (mixed >>> 15);
    // Advance by at least a record header. A shorter length is invalid, and the receiver rejects it.
    return Math.max(recordHeaderBytes, int32(bytes, at + 4) >>> 0);
  }
}

const int32 = (b: Uint8Array, at: number): number =>
  (b[at] as number) | ((b[at + 1] as number) << 8) | ((b[at + 2] as number) << 16) | ((b[at + 3] as number) << 24);
