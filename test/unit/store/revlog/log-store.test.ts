// Tests that LogStore finds rows in files and in memory, and that later compactions do not affect its snapshots.
import { beforeAll, describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';
import { encodeSegmentHeader, encodeRowRecord, rowValue } from '../../../../src/store/revlog/format.ts';
import { LogSegmentFile, RowDirectory } from '../../../../src/store/revlog/log-file.ts';
import { SegmentStore } from '../../../../src/store/revlog/log-store.ts';
import { RangeRowCollector } from '../../../../src/store/range-row-collector.ts';
import { VersionList, versionBatchMax } from '../../../../src/store/version-list.ts';
import { headerOf, LogFixture, makeLog, type Row } from './log-fixture.ts';
import { mentioning, withReason } from '../../../support/error-reason.ts';

describe.each([0, 600_000, Infinity])('SegmentStore with %d bytes cached', (keepBytes) => {
  let made: LogFixture;
  beforeAll(() => {
    made = makeLog(keepBytes);
  });

  it('reads rows in any order', () => {
    const random = new SeededRandom(5);
    const { rows } = made;
    const mixed = rows.map((_, i) => rows[(i * 7 + (random.u32() % 5)) % rows.length] as Row);
    const kept: [Row, Uint8Array][] = [];
    for (const list of [rows, [...rows].reverse(), rows.filter((_, i) => i % 2 === 0), mixed])
      for (const r of list) kept.push([r, made.read(r)]);
    // Later reads must not have overwritten the buffers of earlier ones.
    for (const [r, kv] of kept) if (Buffer.compare(kv, r.kv) !== 0) throw new Error(`row ${r.main}.${r.sub}`);
  });

  it('collects batches of rows in any order, up to the byte limit', () => {
    const { rows, store } = made;
    for (const [step, bytesMax] of [
      [1, 1 << 20],
      [1, 20_000],
      [3, 50_000],
      [rows.length - 1, 10_000],
    ] as const) {
      const list = new VersionList();
      const wanted = Array.from({ length: versionBatchMax }, (_, i) => rows[(400 + i * step) % rows.length] as Row);
      for (const r of wanted) list.add(r.main, r.sub, r.offset, r.size, r.segment);
      const into = new RangeRowCollector();
      for (let i = 0; i < list.count;) {
        const before = into.bytes;
        const next = store.gatherRows(list, i, into, bytesMax);
        expect(next).toBeGreaterThan(i);
        const last = (wanted[next - 1] as Row).kv.length + 6;
        expect(into.bytes - before - last).toBeLessThanOrEqual(bytesMax);
        if (next < list.count) expect(into.bytes - before).toBeGreaterThan(bytesMax);
        i = next;
      }
      const expected = new RangeRowCollector();
      for (const r of wanted) expected.add(r.kv, 0, r.kv.length);
      expect(Buffer.compare(Buffer.concat(into.take()), Buffer.concat(expected.take()))).toBe(0);
    }
  });

  it('finds a row by revision, and nothing for an absent revision', () => {
    const { store, rows } = made;
    const byRevision = new Map(rows.map((r) => [`${r.main}.${r.sub}`, r]));
    for (let main = 0; main < (rows.at(-1) as Row).main + 3; main++)
      for (let sub = 0; sub < 4; sub++) {
        const expected = byRevision.get(`${main}.${sub}`);
        const found = store.findRevision(main, sub);
        const same =
          found?.file.first === expected?.segment &&
          found?.row.offset === expected?.offset &&
          found?.row.size === expected?.size;
        if (
          !same ||
          (found !== undefined && Buffer.compare(rowValue(found.row.bytes, found.row.at), (expected as Row).kv) !== 0)
        )
          throw new Error(`revision ${main}.${sub}`);
      }
  });

  it('finds rows when a row directory is evicted or corrupt on disk', () => {
    const { store, rows, disk } = made;
    const [first] = store.files;
    if (first === undefined) throw new Error('there is a file');
    for (const isWrong of [false, true]) {
      for (const file of store.files) file.dropDirectory();
      // If `isWrong` is set, corrupt the index of row offsets at the end of the segment file.
      const file = disk.open(first.path, { write: true });
      const former = Buffer.alloc(4000);
      file.read(former, first.end + 16);
      if (isWrong) for (let at = 12; at < former.length; at += 16) file.write(Buffer.from([1]), first.end + 16 + at);
      for (const r of rows) {
        const found = store.findRevision(r.main, r.sub);
        if (found?.row.offset !== r.offset || found.file.first !== r.segment)
          throw new Error(`row ${r.main}.${r.sub}, wrong: ${isWrong}`);
        if (store.findRevision(r.main, r.sub + 7) !== undefined)
          throw new Error(`there is no row ${r.main}.${r.sub + 7}`);
      }
      file.write(former, first.end + 16);
      file.close();
    }
  });

  it('reads byte ranges that span memory and files', () => {
    const { store, rows } = made;
    for (const file of store.files) {
      const whole = Buffer.concat([
        encodeSegmentHeader(file.header),
        ...rows.filter((r) => r.segment === file.first).map((r) => recordOf(r)),
      ]);
      for (const [from, to] of [
        [0, file.end],
        [96, 97],
        [200, 300_000],
        [255_000, 270_000],
        [file.end - 10, file.end],
      ] as const)
        expect(Buffer.compare(store.readByteRange(file, from, to), whole.subarray(from, to))).toBe(0);
      const into = Buffer.alloc(5000);
      expect(Buffer.compare(store.readByteRange(file, 100, 5100, into), whole.subarray(100, 5100))).toBe(0);
      expect(Buffer.compare(store.readByteRange(file, 100, 5101, into), whole.subarray(100, 5101))).toBe(0);
    }
  });
});

function recordOf(r: Row): Buffer {
  const b = Buffer.alloc(r.size);
  encodeRowRecord(b, 0, r.size, r.main, r.sub, false, r.kv);
  return b;
}

describe('SegmentStore.pruneChunks', () => {
  it('evicts the oldest chunks first, and keeps unwritten chunks and the last one', () => {
    const made = new LogFixture();
    for (let i = 0; i < 40; i++) made.add(2 + i, 0, 60_000);
    const all = made.store.chunks.length;
    expect(all).toBe(10);
    made.store.pruneChunks(0);
    expect(made.store.chunks).toHaveLength(all);
    made.write();
    made.store.chunks[3]!.underWay = 1;
    made.store.pruneChunks(0);
    expect(made.store.chunks).toHaveLength(all - 3);
    made.store.chunks[0]!.underWay = 0;
    made.store.pruneChunks(3 * 256 * 1024);
    expect(made.store.chunks).toHaveLength(3);
    made.store.pruneChunks(0);
    expect(made.store.chunks).toHaveLength(1);
    for (const r of made.rows) expect(Buffer.compare(made.read(r), r.kv)).toBe(0);
    const first = made.rows[0] as Row;
    const last = made.rows.at(-1) as Row;
    expect(made.store.fromMemory(first.segment, first.offset)).toBeUndefined();
    expect(made.store.fromMemory(last.segment, last.offset)?.at).toBe(last.offset - made.store.chunks[0]!.base);
    expect(made.store.fromMemory(last.segment, last.offset + last.size)).toBeUndefined();
  });
});

describe('SegmentStore with a corrupt row', () => {
  it.each(['alone', 'behind another', 'gathered'])('throws only for that row when it is read (%s)', (how) => {
    const made = makeLog(0);
    const [before, bad, after] = made.rows.slice(20, 23) as [Row, Row, Row];
    made.disk.open(made.store.files[0]!.path, { write: true }).write(Buffer.of(1, 2, 3), bad.offset + 20);
    const what = {
      path: made.store.files[0]!.path,
      offset: bad.offset,
      reason: 'rowChecksumMismatch',
      what: mentioning(`${bad.main}.${bad.sub}`),
    };
    const read = (r: Row): void => {
      if (how !== 'gathered') return void made.read(r);
      const list = new VersionList();
      list.add(r.main, r.sub, r.offset, r.size, r.segment);
      made.store.gatherRows(list, 0, new RangeRowCollector(), 1 << 20);
    };
    if (how !== 'alone') read(before);
    expect(() => read(bad)).toThrow(expect.objectContaining(what));
    read(after);
    // Reading an intact row under the wrong revision also fails.
    expect(() => made.read({ ...after, main: after.main + 1 })).toThrow(withReason('rowChecksumMismatch'));
  });
});

describe('SegmentStore snapshots', () => {
  it('see only the rows marked dead before they were taken', () => {
    const random = new SeededRandom(8);
    const made = makeLog(0);
    const { store, rows } = made;
    const dead = new Set<Row>();
    const views: { snapshot: ReturnType<SegmentStore['snapshot']>; dead: Set<Row> }[] = [];
    const fileOf = (r: Row): LogSegmentFile => store.fileOf(r.segment) as LogSegmentFile;
    for (let i = 0; i < 600; i++) {
      if (i % 150 === 20) views.push({ snapshot: store.snapshot(0), dead: new Set(dead) });
      const r = rows[random.u32() % rows.length] as Row;
      expect(store.markDead(fileOf(r), r.offset, r.size)).toBe(!dead.has(r));
      dead.add(r);
    }
    for (const file of store.files)
      expect(file.deadBytes).toBe(
        [...dead].filter((r) => r.segment === file.first).reduce((sum, r) => sum + r.size, 0),
      );
    for (const r of rows) {
      if (store.isDead(fileOf(r), r.offset) !== dead.has(r)) throw new Error(`row ${r.main}.${r.sub}`);
      for (const v of views)
        if (v.snapshot.isDead(fileOf(r), r.offset) !== v.dead.has(r))
          throw new Error(`row ${r.main}.${r.sub} of a view`);
    }
    for (const v of views) v.snapshot.release();
    expect(store.snapshots.size).toBe(0);
    expect(store.files.map((f) => f.pins)).toEqual([0, 0, 0, 0]);
  });

  it('keep a replaced segment until the last one is released', () => {
    const made = makeLog(0);
    const { store, gone } = made;
    const old = store.files.slice(0, 2) as [LogSegmentFile, LogSegmentFile];
    for (const r of made.rows.slice(0, 400))
      store.markDead(store.fileOf(r.segment) as LogSegmentFile, r.offset, r.size);
    const [one, two] = [store.snapshot(0), store.snapshot(0)];
    const by = LogSegmentFile.create(made.disk, '', headerOf(1, 2, 1));
    store.replace(old, by);
    expect(store.files.map((f) => [f.first, f.last])).toEqual([
      [1, 2],
      [3, 3],
      [4, 4],
    ]);
    expect([store.fileOf(1), store.fileOf(2), store.fileOf(3)]).toEqual([by, by, store.files[1]]);
    expect([store.fileOf(0), store.fileOf(5)]).toEqual([undefined, undefined]);
    expect(store.retiredBytes).toBe(old[0].end + old[1].end);
    one.release();
    expect(gone).toEqual([]);
    // The old files' bitmaps of compacted rows are freed, but the reader `two` still has its own copy.
    expect(old.map((f) => f.bitmaps)).toEqual([[], []]);
    const r = made.rows[0] as Row;
    expect(two.isDead(old[0], r.offset)).toBe(true);
    expect(store.isDead(old[0], r.offset)).toBe(false);
    two.release();
    expect(gone).toEqual(old);
    expect(store.retiredBytes).toBe(0);
    // Without readers, a replaced segment is deleted immediately.
    store.replace([store.files[1] as LogSegmentFile], LogSegmentFile.create(made.disk, '', headerOf(3, 3, 1)));
    expect(gone).toHaveLength(3);
  });
});

it('SegmentStore.fileOfRevision returns the segment whose range contains the revision', () => {
  const disk = new MemoryDisk({ defer: (fn) => fn() });
  const store = new SegmentStore(
    IndexPageStore.create({ disk, path: '/index.pages', cacheBytes: 1 << 20 }),
    () => undefined,
  );
  const spans = [[2, 0, 4, 1], undefined, [4, 2, 4, 5], [6, 0, 6, 0], undefined, [8, 1, 9, 0]] as const;
  const files = spans.map((span, i) => {
    const file = new LogSegmentFile('', disk.open(`/${i}`, { write: true, create: true }), headerOf(i + 1));
    file.setDirectory(new RowDirectory());
    if (span !== undefined) {
      file.noteRow(span[0], span[1], 96, 40);
      file.noteRow(span[2], span[3], 200, 40);
    }
    return file;
  });
  for (const list of [files, files.slice(0, 5), files.slice(1, 2)]) {
    store.setFiles(list);
    for (let main = 1; main < 11; main++)
      for (let sub = 0; sub < 7; sub++) {
        const at = main * 10 + sub;
        const expected = list.find(
          (f) =>
            f.rows > 0 &&
            f.firstMain * 10 + f.firstSub <= at &&
            (at <= f.lastMain * 10 + f.lastSub || f === list.at(-1)),
        );
        if (store.fileOfRevision(main, sub) !== expected) throw new Error(`${main}.${sub} of ${list.length} files`);
      }
  }
});
