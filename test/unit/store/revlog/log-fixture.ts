// A test fixture for the revision log without a backend. It holds the segment files, the bitmaps of compacted rows, and
// a list of the rows written.
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';
import { encodeSegmentHeader, encodeRowRecord, rowRecordBytes } from '../../../../src/store/revlog/format.ts';
import { LogSegmentFile, logStartPosition } from '../../../../src/store/revlog/log-file.ts';
import { SegmentStore } from '../../../../src/store/revlog/log-store.ts';
import { SegmentReaderPool } from '../../../../src/store/revlog/segment-readers.ts';

export interface Row {
  readonly segment: number;
  readonly offset: number;
  readonly size: number;
  readonly main: number;
  readonly sub: number;
  readonly kv: Buffer;
}

export const headerOf = (first: number, last = first, generation = 0): LogSegmentFile['header'] => ({
  first,
  last,
  generation,
  before: logStartPosition,
  commitsBefore: 0,
  deadAsOf: logStartPosition,
});

/** A revision log that the test drives. Rows stay in memory until it calls `write`, and `roll` starts a new segment. */
export class LogFixture {
  readonly disk = new MemoryDisk({ defer: (fn) => fn() });
  readonly readers = new SegmentReaderPool(this.disk);
  readonly gone: LogSegmentFile[] = [];
  readonly store = new SegmentStore(
    IndexPageStore.create({ disk: this.disk, path: '/index.pages', cacheBytes: 1 << 20 }),
    (f) => void this.gone.push(f),
  );
  readonly rows: Row[] = [];

  constructor() {
    this.#begin(1);
  }

  #begin(segment: number): void {
    const file = LogSegmentFile.create(this.disk, '', headerOf(segment));
    this.store.addTail(file);
    this.store.appendRecord(encodeSegmentHeader(file.header));
  }

  add(main: number, sub: number, bytes: number): void {
    const { store } = this;
    const { tail } = store;
    const kv = Buffer.alloc(bytes, main + sub);
    const size = rowRecordBytes(false, bytes);
    const offset = tail.end;
    const at = store.reserve(size);
    encodeRowRecord(store.chunk!.bytes, at, size, main, sub, false, kv);
    tail.noteRow(main, sub, offset, size);
    this.rows.push({ segment: tail.first, offset, size, main, sub, kv });
  }

  write(): void {
    for (const c of this.store.chunks) {
      if (c.submitted === c.used) continue;
      c.file.file.write(c.bytes.subarray(c.submitted, c.used), c.base + c.submitted);
      c.submitted = c.used;
    }
  }

  roll(): void {
    this.write();
    const { tail } = this.store;
    tail.file.write(tail.finish([]), tail.end);
    tail.finished(this.readers);
    this.#begin(tail.last + 1);
  }

  read({ segment, offset, size, main, sub }: Row): Uint8Array {
    return this.store.readRow(segment, offset, size, main, sub);
  }
}

/** Creates a log with three segments of about 800 KB, and a fourth that is still in memory. */
export function makeLog(keepBytes: number): LogFixture {
  const made = new LogFixture();
  const random = new SeededRandom(3);
  let main = 2;
  for (let segment = 0; segment < 4; segment++) {
    if (segment > 0) made.roll();
    for (let i = 0; i < 250; i++) {
      made.add(main, i % 3, [0, 3, 40, 300, 2000, 9000][random.u32() % 6] as number);
      if (i % 3 === 2) main += 1 + (random.u32() % 2);
    }
    made.add(++main, 0, segment === 1 ? 300_000 : 70_000);
    main++;
  }
  made.store.pruneChunks(keepBytes);
  return made;
}
