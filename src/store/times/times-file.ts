/**
 * Stores a `RevisionTimesTable` (when each revision was written, and by whom) in a file. Losing the file loses only
 * those times, so no failure here is passed on to the caller.
 *
 *     header   magic 'tsetcd-times', version (1 byte), 3 zeros; covered revision (f64), time in the
 *              newest request id (f64, ms since 1970), end of the frames that the header covers
 *              (u32), CRC-32C of everything before
 *     frame    length of the content (u16; highest bit: begins a block), CRC-32C of both (u32),
 *              content: the bytes that were added to the block
 *
 * Frames are appended, and each append also overwrites the header. The header records the revision up to which the file
 * is complete. If the store has later revisions, they were written by a program that does not store times, or their
 * times were lost. Their times count as unknown, rather than as equal to the last recorded time.
 */
import { crc32c } from '../../base/crc32c.ts';
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError, type DiskFile, type DiskOp, type DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import { parentDirPath } from '../files.ts';
import { revisionTimesBlockBytes, type TimeRunBlock, TimeRunCursor } from './run-block.ts';
import { RevisionTimesTable } from './times-table.ts';

const magic = Buffer.from('tsetcd-times');
const version = 1;
const headerBytes = 40;
const frameHead = 6;
const beginsBlock = 0x8000;
/**
 * The maximum number of bytes written by one disk job. Copying and checksumming this much takes 1 ms on the event loop.
 */
const stepBytes = 512 * 1024;
/** The file is rewritten once its frames exceed the table's size by this many bytes. */
const slackBytes = 64 * 1024;
/** Larger files are not read. This is twice the largest table, plus slack. */
export const timesFileBytesMax = 65 * 1024 * 1024;
/**
 * The file also records the timestamp in this member's newest request id, so that ids are not reused after a restart.
 * It is synced whenever that timestamp has advanced by this many ms, which bounds how stale the recorded value can be
 * after a power failure.
 */
const idStepMs = 1000;
/** Pause after a failed write, ms. */
const retryDelayMs = 60_000;

export interface RevisionTimesFileOptions {
  readonly disk: Disk;
  readonly clock: Pick<Clock, 'mono'>;
  readonly log: Log;
  readonly path: string;
  /** Runs the writes, in order with those of the store. */
  readonly thread: DiskThread;
}

export class RevisionTimesFile {
  readonly #options: RevisionTimesFileOptions;
  /** Whether writing has ended, because the member has stopped or the file has a newer format. */
  #isClosed = false;
  #retryAtMs = -Infinity;
  /** Whether the last write failed, and no new write has been started since. */
  #hasFailed = false;
  #file: DiskFile | undefined;
  /** Whether the file is being rewritten under a temporary name. */
  #isDraft = false;
  #table: RevisionTimesTable | undefined;
  /**
   * How much of the table has been written to the file: all blocks before `#block`, and the first `#blockBytes` bytes
   * of that block.
   */
  #block: TimeRunBlock | undefined;
  #blockBytes = 0;
  #end = headerBytes;
  #covered = 0;
  #idMs = 0;

  constructor(options: RevisionTimesFileOptions) {
    this.#options = options;
  }

  /** The timestamp in this member's newest request id, as recorded in the file; 0 if unknown. */
  get idMs(): number {
    return this.#idMs;
  }

  /** Reads the valid part of the file. */
  read(): RevisionTimesTable {
    const { disk, path, log } = this.#options;
    const table = new RevisionTimesTable();
    try {
      const stat = disk.stat(path);
      if (stat === undefined || stat.bytes > timesFileBytesMax) return table;
      const file = disk.open(path, { write: false });
      const bytes = Buffer.alloc(stat.bytes);
      try {
        file.read(bytes, 0);
      } finally {
        file.close();
      }
      if (bytes.subarray(0, magic.length).equals(magic) && (bytes[magic.length] as number) > version) {
        this.#isClosed = true;
        log.warn(
          'the revision times were written by a newer version; no times are recorded until that version runs again',
          { path },
        );
        return table;
      }
      if (readAll(bytes, table)) this.#idMs = bytes.readDoubleLE(24);
      else log.warn('the times of revisions are corrupt; some are unknown', { event: 'revisionTimesCorrupt', path });
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof ProtoDecodeError)) throw error;
      log.warn('the times of revisions cannot be read; they are unknown', {
        event: 'revisionTimesUnreadable',
        path,
        error: error.message,
      });
      return new RevisionTimesTable();
    }
    return table;
  }

  /**
   * Writes the part of the table that the file does not have yet. A large part is split into several disk jobs.
   * @param bytesMax  the size limit for the first disk job, in bytes
   */
  write(table: RevisionTimesTable, idMs: number, bytesMax = stepBytes): void {
    if (this.#isClosed || this.#options.clock.mono() < this.#retryAtMs) return;
    const ageMs = idMs - this.#idMs;
    if (table === this.#table && table.last === this.#covered && ageMs < idStepMs) return;
    try {
      if (table !== this.#table || this.#end > 2 * table.bytes + slackBytes) this.#startNewFile(table);
      this.#continueWriting(table, idMs, bytesMax);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#failed(error);
    }
  }

  /**
   * Whether the in-memory table has been replaced by `table` since the last write, for example by a rebuild. If so, the
   * file is out of date, and the next `write` starts a new one.
   */
  isFromOtherTable(table: RevisionTimesTable): boolean {
    return this.#table !== undefined && this.#table !== table;
  }

  /** Repeats `write` if the last write failed, without waiting for the retry delay. Does nothing otherwise. */
  retry(table: RevisionTimesTable, idMs: number, bytesMax?: number): void {
    if (!this.#hasFailed) return;
    this.#retryAtMs = -Infinity;
    this.write(table, idMs, bytesMax);
  }

  #startNewFile(table: RevisionTimesTable): void {
    const { disk, path } = this.#options;
    this.#hasFailed = false;
    this.#file?.close();
    this.#file = undefined;
    this.#file = disk.open(`${path}.tmp`, { write: true, create: true, truncate: true });
    this.#isDraft = true;
    this.#table = table;
    this.#block = undefined;
    this.#blockBytes = 0;
    this.#end = headerBytes;
  }

  #continueWriting(table: RevisionTimesTable, idMs: number, bytesMax: number): void {
    const { path, thread } = this.#options;
    const file = this.#file as DiskFile;
    const ops: DiskOp[] = [];
    const frames = this.#nextFrames(table, bytesMax);
    if (frames.length > 0) ops.push({ kind: 'write', file, bytes: frames, position: this.#end });
    this.#end += frames.length;
    if (this.#block === table.blocks.at(-1)) {
      this.#covered = table.last;
      ops.push({ kind: 'write', file, bytes: encodeHeader(table.last, idMs, this.#end), position: 0 });
      if (frames.length > 0 || idMs - this.#idMs >= idStepMs) {
        this.#idMs = idMs;
        ops.push({ kind: 'sync', file });
      }
      if (this.#isDraft)
        ops.push({ kind: 'rename', from: `${path}.tmp`, to: path }, { kind: 'syncDir', path: parentDirPath(path) });
      this.#isDraft = false;
    }
    thread.submit(ops, (error) => {
      if (file !== this.#file) return;
      if (error !== undefined) this.#failed(error);
      else if (this.#isDraft) this.#continueWriting(table, idMs, stepBytes);
    });
  }

  /** Encodes about `bytesMax` of the table's unwritten bytes as file frames, and advances the write position. */
  #nextFrames(table: RevisionTimesTable, bytesMax: number): Uint8Array {
    const { blocks } = table;
    const out: Uint8Array[] = [];
    let bytes = 0;
    const first = blocks[0];
    let i = first === undefined || this.#block === undefined ? 0 : Math.max(0, this.#block.number - first.number);
    for (; i < blocks.length && bytes < bytesMax; i++) {
      const block = blocks[i] as TimeRunBlock;
      const from = block === this.#block ? this.#blockBytes : 0;
      const content = block.bytes.subarray(from);
      this.#block = block;
      this.#blockBytes = from + content.length;
      if (content.length === 0) continue;
      const frame = encodeFrame(content, from === 0);
      out.push(frame);
      bytes += frame.length;
    }
    return out.length === 1 ? (out[0] as Uint8Array) : Buffer.concat(out);
  }

  #failed(error: DiskError): void {
    const { log, path, clock } = this.#options;
    log.warn(
      'the times of revisions cannot be saved; after a restart, the times of revisions written since the last save may be unknown',
      { event: 'revisionTimesNotSaved', path, error: error.message },
    );
    this.#retryAtMs = clock.mono() + retryDelayMs;
    this.#hasFailed = true;
    this.#closeFile();
  }

  /** Closes the file. Submitted jobs are still completed. */
  #closeFile(): void {
    this.#file?.close();
    this.#file = undefined;
    this.#table = undefined;
  }

  close(): void {
    this.#isClosed = true;
    this.#closeFile();
  }
}

function readAll(bytes: Buffer, table: RevisionTimesTable): boolean {
  const steps = decodeRevisionTimes(bytes, table);
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

function encodeHeader(covered: number, idMs: number, end: number): Uint8Array {
  const b = Buffer.alloc(headerBytes);
  magic.copy(b);
  b[magic.length] = version;
  b.writeDoubleLE(covered, 16);
  b.writeDoubleLE(idMs, 24);
  b.writeUInt32LE(end, 32);
  b.writeUInt32LE(crc32c(0, b, 0, 36), 36);
  return b;
}

function encodeFrame(content: Uint8Array, isFirst: boolean): Uint8Array {
  const b = Buffer.allocUnsafe(frameHead + content.length);
  const length = content.length | (isFirst ? beginsBlock : 0);
  b.writeUInt16LE(length, 0);
  b.set(content, frameHead);
  b.writeUInt32LE(crc32c(length, content), 2);
  return b;
}

/**
 * Decodes a revision times file into an empty table, and yields after each block.
 * @returns false if the file is corrupt or incomplete
 */
export function* decodeRevisionTimes(b: Buffer, table: RevisionTimesTable): Generator<void, boolean, void> {
  if (b.length < headerBytes || !b.subarray(0, magic.length).equals(magic)) return false;
  const isSound = b.readUInt32LE(36) === crc32c(0, b, 0, 36);
  const covered = isSound ? b.readDoubleLE(16) : 0;
  const end = isSound ? b.readUInt32LE(32) : b.length;
  const block = Buffer.allocUnsafe(revisionTimesBlockBytes);
  let used = 0;
  let at = headerBytes;
  while (at + frameHead <= b.length) {
    const length = b.readUInt16LE(at);
    const content = b.subarray(at + frameHead, at + frameHead + (length & ~beginsBlock));
    const begins = (length & beginsBlock) !== 0;
    if (content.length !== (length & ~beginsBlock) || b.readUInt32LE(at + 2) !== crc32c(length, content)) break;
    if (begins) {
      addRuns(block.subarray(0, used), table);
      used = 0;
      yield;
    }
    if (content.length === 0 || used + content.length > revisionTimesBlockBytes) break;
    block.set(content, used);
    used += content.length;
    at += frameHead + content.length;
  }
  addRuns(block.subarray(0, used), table);
  const isWhole = isSound && at >= end;
  // The last entry's time applies up to the revision in the header only if the file is complete. Otherwise, it is known
  // to apply only to that entry's first revision.
  if (isWhole) table.last = Math.max(table.last, covered);
  return isWhole;
}

function addRuns(bytes: Uint8Array, table: RevisionTimesTable): void {
  const runs = new TimeRunCursor(bytes);
  while (runs.next()) table.begin(runs);
}

/** Encodes the table for another member, in chunks: all revisions starting at `from`, and a few earlier ones. */
export function* encodeRevisionTimes(table: RevisionTimesTable, from: number): Generator<Uint8Array, void, void> {
  const contents = table.blocksFrom(from).map((block) => block.bytes);
  const end = contents.reduce((sum, content) => sum + frameHead + content.length, headerBytes);
  yield encodeHeader(table.last, 0, end);
  for (const content of contents) yield encodeFrame(content, true);
}
