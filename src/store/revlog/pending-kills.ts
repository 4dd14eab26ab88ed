/**
 * Buffers the revisions removed by compaction since the last commit, so that many of them can be written as one kill
 * record (a log record that lists removed revisions).
 */
import { encodeKillRecord, killEntryBytes, writeKillEntry } from './format.ts';

/** The maximum size of the revision list in one log record, in bytes. */
const bytesMax = 4000 * killEntryBytes;

export class KillRecordBuffer {
  readonly #bytes = Buffer.allocUnsafeSlow(bytesMax);
  #used = 0;

  get isFull(): boolean {
    return this.#used === bytesMax;
  }

  add(main: number, sub: number): void {
    writeKillEntry(this.#bytes, this.#used, main, sub);
    this.#used += killEntryBytes;
  }

  /** Empties the buffer, and returns its compacted revisions as one log record; undefined if there are none. */
  take(): Buffer | undefined {
    if (this.#used === 0) return undefined;
    const record = encodeKillRecord(this.#bytes, this.#used);
    this.#used = 0;
    return record;
  }

  each(visit: (main: number, sub: number) => void): void {
    for (let o = 0; o < this.#used; o += killEntryBytes)
      visit(
        this.#bytes.readUInt16LE(o + 4) * 4294967296 + this.#bytes.readUInt32LE(o),
        this.#bytes.readUInt32LE(o + 6),
      );
  }
}
