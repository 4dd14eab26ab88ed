/**
 * Checks that the rows of a segment ascend, and lie within its revisions. Among rows of equal size, a misplaced block can
 * leave every checksum intact. The segment arrives in chunks of any length; the result counts only if its records are
 * intact.
 */
import { isRowRecordType, recordHeaderBytes, revisionKeyBytes, rowMainRevision, rowSubRevision } from '../format.ts';
import type { LogSegmentFile } from '../log-file.ts';

const rowHeadBytes = recordHeaderBytes + revisionKeyBytes;

export class RowOrderCheck {
  readonly #file: Pick<LogSegmentFile, 'mayHold'>;
  /** The first bytes of a record whose revision is not complete yet. */
  #head = Buffer.alloc(0);
  /** The number of bytes of the current record that are still to come. */
  #skip = 0;
  #main = -1;
  #sub = 0;
  isOrdered = true;

  constructor(file: Pick<LogSegmentFile, 'mayHold'>) {
    this.#file = file;
  }

  push(chunk: Buffer): void {
    const b = this.#head.length === 0 ? chunk : Buffer.concat([this.#head, chunk]);
    let at = this.#skip;
    while (this.isOrdered && at + rowHeadBytes <= b.length) {
      if (isRowRecordType(b[at + 8] as number)) this.#pass(rowMainRevision(b, at), rowSubRevision(b, at));
      at += Math.max(b.readUInt32LE(at + 4), recordHeaderBytes);
    }
    this.#skip = Math.max(0, at - b.length);
    this.#head = Buffer.from(b.subarray(at, at + rowHeadBytes));
  }

  #pass(main: number, sub: number): void {
    this.isOrdered = this.#file.mayHold(main) && (main - this.#main || sub - this.#sub) > 0;
    this.#main = main;
    this.#sub = sub;
  }
}
