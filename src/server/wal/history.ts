/**
 * Reads committed entries from the WAL while it is in use, for members that need entries which are no longer in memory.
 *
 * The WAL may contain entries that a later leader's entries overwrite further on. So an entry is returned only when a
 * later hard state shows that it is committed.
 */
import type { Clock } from '../../base/clock.ts';
import type { Disk, DiskFile, DiskThread } from '../../base/disk.ts';
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import type { Entry } from '../../raft/types.ts';
import { WalRecordType, type WalSegmentName } from './format.ts';
import { decodeWalEntry, decodeWalSnapshot, decodeWalHardState, listWalSegments } from './replay.ts';
import { WalSegmentReader } from './segment-reader.ts';

/** Bytes of records that are decoded in one turn: about 1 ms. */
const bytesPerTurn = 256 * 1024;
/** Number of bytes that the disk thread reads ahead, so that the event loop finds them in the page cache. */
const readAheadBytes = 1024 * 1024;

/** The position in the WAL at which the last complete record ends: a segment's sequence number and a byte offset. */
export interface WalEndPosition {
  readonly sequence: number;
  readonly bytes: number;
}

export interface WalHistoryReaderOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dir: string;
  readonly thread: DiskThread;
  /** Raft index of the first entry to read. */
  readonly from: number;
  readonly end: () => WalEndPosition;
}

export class WalHistoryReader {
  readonly #options: WalHistoryReaderOptions;
  /** Entries that were read from the WAL but not yet returned by `next`. The first one has the raft index `#first`. */
  #entries: Entry[] = [];
  #first: number;
  #commit = 0;
  #segment: OpenSegment | undefined;
  #isFinished = false;
  readonly #scratch = Buffer.allocUnsafeSlow(readAheadBytes);

  constructor(options: WalHistoryReaderOptions) {
    this.#options = options;
    this.#first = options.from;
  }

  /**
   * The next entries: about 256 KiB, or a single larger entry. Undefined at the end of the log, or if the following
   * entries are not contiguous with the last one returned.
   *
   * @throws WalError, ProtoDecodeError, DiskError
   */
  async next(): Promise<readonly Entry[] | undefined> {
    while (this.#commit < this.#first || this.#entries.length === 0) {
      if (this.#isFinished) return undefined;
      await this.#readSome();
    }
    const entries = this.#entries.splice(0, this.#commit - this.#first + 1);
    this.#first += entries.length;
    return entries;
  }

  close(): void {
    this.#isFinished = true;
    this.#entries = [];
    this.#segment?.file.close();
    this.#segment = undefined;
  }

  async #readSome(): Promise<void> {
    const segment = (this.#segment ??= this.#open());
    if (segment === undefined) {
      this.#isFinished = true;
      return;
    }
    await this.#readAhead(segment);
    const { reader } = segment;
    for (const until = reader.offset + bytesPerTurn; reader.offset < until && !this.#isFinished;) {
      if (reader.next() === 'record') this.#consumeRecord(reader);
      else {
        segment.file.close();
        this.#segment = this.#open(segment);
        this.#isFinished = this.#segment === undefined;
        return;
      }
    }
  }

  /** Opens the segment after `former`; without `former`, the segment that may contain the first requested entry. */
  #open(former?: OpenSegment): OpenSegment | undefined {
    const { disk, dir, end } = this.#options;
    const names = listWalSegments(disk, dir);
    const name =
      former === undefined
        ? names.findLast((s) => s.index <= this.#first)
        : names.find((s) => s.sequence === former.name.sequence + 1);
    const last = end();
    if (name === undefined || name.sequence > last.sequence) return undefined;
    const file = disk.open(`${dir}/${name.name}`, { write: false });
    const bytes = name.sequence === last.sequence ? last.bytes : file.size();
    const reader = new WalSegmentReader(
      { path: file.path, size: () => bytes, read: (into, position) => file.read(into, position) },
      { crc: former?.reader.crc ?? 0, isLast: false },
    );
    return { name, file, bytes, reader, readTo: 0 };
  }

  /** Waits until the next part of the segment is in the page cache. */
  async #readAhead(segment: OpenSegment): Promise<void> {
    const { file, bytes, reader } = segment;
    const { thread, clock } = this.#options;
    if (segment.readTo >= Math.min(bytes, reader.offset + bytesPerTurn)) return yieldToEventLoop(clock);
    const into = this.#scratch.subarray(0, Math.min(readAheadBytes, bytes - segment.readTo));
    const position = segment.readTo;
    segment.readTo += into.length;
    await new Promise<void>((resolve, reject) =>
      thread.submit([{ kind: 'read', file, into, position }], (error) =>
        error === undefined ? resolve() : reject(error),
      ),
    );
  }

  #consumeRecord(record: WalSegmentReader): void {
    if (record.type === WalRecordType.entry) this.#entry(decodeWalEntry(record));
    else if (record.type === WalRecordType.state)
      this.#commit = Math.max(this.#commit, decodeWalHardState(record).commit);
    else if (record.type === WalRecordType.snapshot) {
      const { index, term } = decodeWalSnapshot(record);
      // If no entry matches the snapshot's index and term, the snapshot came from the leader and replaced the whole
      // log. Stop reading, since later entries do not continue the ones read so far.
      if (index >= this.#first && this.#entries[index - this.#first]?.Term !== term) this.#isFinished = true;
    }
  }

  #entry(entry: Entry): void {
    const at = entry.Index - this.#first;
    if (at > this.#entries.length) this.#isFinished = true;
    else {
      // A new leader's entry overwrites all entries from its index on.
      this.#entries.length = Math.max(at, 0);
      if (at >= 0) this.#entries.push(entry);
    }
  }
}

interface OpenSegment {
  readonly name: WalSegmentName;
  readonly file: DiskFile;
  readonly bytes: number;
  readonly reader: WalSegmentReader;
  /** The offset up to which the disk thread has read ahead. */
  readTo: number;
}
