/** Reads log rows in place, reusing one object for all of them, since there may be millions. */
import {
  KeyValueReader,
  revlogRecordType,
  rowMainRevision,
  rowSubRevision,
  rowValueEnd,
  rowValueStart,
} from '../format.ts';

export class RowRecordReader extends KeyValueReader {
  /** The buffer with the row; the key is in it. */
  bytes: Buffer = Buffer.alloc(0);
  main = 0;
  sub = 0;
  tombstone = false;
  segment = 0;
  offset = 0;
  size = 0;

  /**
   * Reads the row whose record begins at `at` of a buffer.
   *
   * @param segment, offset  where it is in the log
   */
  readRow(b: Buffer, at: number, segment: number, offset: number): this {
    this.bytes = b;
    this.main = rowMainRevision(b, at);
    this.sub = rowSubRevision(b, at);
    this.tombstone = b[at + 8] === revlogRecordType.tombstone;
    this.segment = segment;
    this.offset = offset;
    this.size = b.readUInt32LE(at + 4);
    this.read(b, rowValueStart(b, at), rowValueEnd(b, at));
    return this;
  }
}
