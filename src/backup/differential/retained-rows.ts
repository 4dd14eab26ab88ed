/**
 * The rows of a full backup that survived a later compaction. Each is stored as one 64-bit number, 44 bits for the main
 * revision and 20 for the sub revision, so that millions can be sorted in place.
 *
 * In a file they are sorted, and each row is two varints: the delta from the previous main revision, and the sub
 * revision. The list is compressed (RFC 1951).
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { ProtoReader } from '../../api/proto-io.ts';
import { writeVarint } from '../../base/varint.ts';
import { BackupError } from '../backup-error.ts';

const subBits = 20;
const subFactor = 2 ** subBits;
/** The low 32 bits of a packed row hold the sub revision and 12 bits of the main revision. */
const lowFactor = 2 ** 12;
const mainMax = 2 ** 44 - 1;
/** This many rows take 512 MiB of memory. A store with more keys gets only full backups. */
export const retainedRowsMax = 2 ** 26;
const initialCapacity = 1024;
/** A low compression level, since members may be serving requests at the same time. */
const compressionLevel = 1;
const packedBytes = 1024 * 1024;
const bytesMax = 2 ** 30;
const rowBytesMax = 10;
/**
 * Limits for sorting rows with a bitmap, which has one bit per possible (main, sub) revision. The bitmap may take no
 * more memory than the rows themselves, and at most 256 MiB.
 */
const bitsPerRowMax = 64;
const bitsMax = 2 ** 31;

type RowCallback = (main: number, sub: number) => void;

/** There are too many rows, or their revisions are too high: only a full backup is possible. */
export class TooManyRetainedRowsError extends Error {}

export class RetainedRowSet {
  #rows = new BigUint64Array(initialCapacity);
  #halves = new Uint32Array(this.#rows.buffer);
  #count = 0;
  #mainMax = 0;
  #subMax = 0;

  get count(): number {
    return this.#count;
  }

  /**
   * @param bytes  pairs of varints: main revision, sub revision
   * @throws TooManyRetainedRowsError
   */
  add(bytes: Uint8Array): void {
    const reader = new ProtoReader(bytes);
    while (!isAtEnd(reader)) this.addRow(readNextVarint(reader), readNextVarint(reader));
  }

  /** @throws TooManyRetainedRowsError */
  addRow(main: number, sub: number): void {
    if (main > mainMax || sub >= subFactor || this.#count === retainedRowsMax) throw new TooManyRetainedRowsError();
    if (this.#count === this.#rows.length) this.#grow();
    this.#halves[2 * this.#count] = (main % lowFactor) * subFactor + sub;
    this.#halves[2 * this.#count + 1] = Math.floor(main / lowFactor);
    this.#count++;
    if (main > this.#mainMax) this.#mainMax = main;
    if (sub > this.#subMax) this.#subMax = sub;
  }

  #grow(): void {
    const rows = new BigUint64Array(2 * this.#rows.length);
    rows.set(this.#rows);
    this.#rows = rows;
    this.#halves = new Uint32Array(rows.buffer);
  }

  pack(): Buffer {
    const parts: Buffer[] = [];
    let part = Buffer.allocUnsafe(0);
    let at = 0;
    let last = 0;
    const take = (main: number, sub: number): void => {
      if (at + rowBytesMax > part.length) {
        parts.push(part.subarray(0, at));
        part = Buffer.allocUnsafe(packedBytes);
        at = 0;
      }
      at = writeVarint(part, writeVarint(part, at, main - last), sub);
      last = main;
    };
    const bits = (this.#mainMax + 1) * (this.#subMax + 1);
    if (bits <= Math.min(bitsMax, this.#count * bitsPerRowMax)) this.#eachByBits(bits, take);
    else this.#eachSorted(take);
    return deflateRawSync(Buffer.concat([...parts, part.subarray(0, at)]), {
      level: compressionLevel,
      chunkSize: packedBytes,
    });
  }

  #eachSorted(take: RowCallback): void {
    this.#rows.subarray(0, this.#count).sort();
    for (let i = 0; i < this.#count; i++) take(this.#mainAt(i), this.#subAt(i));
  }

  /** Orders the rows with a bitmap, which is five times faster than sorting. */
  #eachByBits(bits: number, take: RowCallback): void {
    const subs = this.#subMax + 1;
    const words = new Int32Array(Math.ceil(bits / 32));
    for (let i = 0; i < this.#count; i++) {
      const bit = this.#mainAt(i) * subs + this.#subAt(i);
      words[bit >>> 5] = (words[bit >>> 5] as number) | (1 << bit);
    }
    for (let i = 0; i < words.length; i++)
      for (let word = words[i] as number; word !== 0; word &= word - 1) {
        const bit = i * 32 + 31 - Math.clz32(word & -word);
        const main = Math.floor(bit / subs);
        take(main, bit - main * subs);
      }
  }

  #mainAt(i: number): number {
    return (this.#halves[2 * i + 1] as number) * lowFactor + ((this.#halves[2 * i] as number) >>> subBits);
  }

  #subAt(i: number): number {
    return (this.#halves[2 * i] as number) & (subFactor - 1);
  }
}

/** Reads packed rows in order. */
export class RetainedRowReader {
  readonly #reader: ProtoReader;
  /** The next row; main is Infinity at the end. */
  main = 0;
  sub = 0;

  /** @throws BackupError */
  constructor(packed: Uint8Array, name: string) {
    try {
      this.#reader = new ProtoReader(inflateRawSync(packed, { maxOutputLength: bytesMax }));
    } catch (error) {
      throw new BackupError(`${name} cannot be decompressed`, undefined, { cause: error });
    }
    this.next();
  }

  next(): void {
    if (isAtEnd(this.#reader)) this.main = Infinity;
    else {
      this.main += readNextVarint(this.#reader);
      this.sub = readNextVarint(this.#reader);
    }
  }
}

const isAtEnd = ({ pos, buf }: ProtoReader): boolean => pos >= buf.length;

/** @throws BackupError */
function readNextVarint(reader: ProtoReader): number {
  try {
    return reader.uint64();
  } catch (error) {
    throw new BackupError('a list of records is truncated', undefined, { cause: error });
  }
}
