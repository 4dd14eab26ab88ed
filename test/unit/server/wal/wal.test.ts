// @module-tag windows-disk
import { describe, expect, test } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { crc32c } from '../../../../src/base/crc32c.ts';
import { EntryCodec, HardStateCodec } from '../../../../src/api/gen/raftpb.ts';
import { Record as RecordCodec } from '../../../../src/api/gen/walpb.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { WalRecordType } from '../../../../src/server/wal/format.ts';
import { WalRecordWriter } from '../../../../src/server/wal/record-writer.ts';
import { readWal, replayWalReadOnly } from '../../../../src/server/wal/replay.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';
import {
  closeAndWait,
  confState,
  contentOf,
  dir,
  entries,
  entry,
  createMachine,
  metadata,
  noSnapshot,
  saveAndWait,
  state,
  usedBytes,
} from './harness.ts';
import { listLockedSegments } from '../../../support/store/wal-segments.ts';

function codeOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    if (error instanceof WalError) return error.code;
    throw error;
  }
  return 'no error';
}

describe('WalRecordWriter', () => {
  test('writes the same header for a new WAL as etcd, byte for byte', () => {
    const m = createMachine();
    WAL.create(m.options, Buffer.from('08c0c0caafc1ba96892e1087d5edba8fd59dc104', 'hex'));
    // The expected bytes were recorded from etcd 3.7.1.
    expect(Buffer.from(usedBytes(m, `${dir}/0000000000000000-0000000000000000.wal`)).toString('hex')).toBe(
      '04000000000000840804100000000000' +
        '1d000000000000830801108d9cf9161a1408c0c0caafc1ba96892e1087d5edba8fd59dc104000000' +
        '0e00000000000082080510878cc58d0d1a04080010'.padEnd(42, '0'),
    );
  });

  test('equals the generated codecs on random records', () => {
    const random = new SeededRandom(3);
    const writer = new WalRecordWriter(64);
    let crc = 0;
    let want = Buffer.alloc(0);
    const frame = (type: number, data: Uint8Array): void => {
      crc = crc32c(crc, data);
      const body = RecordCodec.encode({ type, crc, data });
      const padding = -body.length & 7;
      const head = Buffer.alloc(8);
      head.writeUInt32LE(body.length);
      if (padding !== 0) head[7] = 0x80 + padding;
      want = Buffer.concat([want, head, body, Buffer.alloc(padding)]);
    };
    for (let i = 0; i < 500; i++) {
      if (random.u32() % 4 === 0) {
        const hs = {
          term: random.u32() * (random.u32() % 1000),
          vote: random.u64() >> BigInt(random.u32() % 64),
          commit: random.u32(),
        };
        writer.state(hs);
        frame(WalRecordType.state, HardStateCodec.encode(hs));
      } else {
        const e = {
          Type: random.u32() % 3,
          Term: random.u32() % 500,
          Index: random.u32() * (random.u32() % 2000),
          Data: random.bytes(random.u32() % (random.u32() % 10 === 0 ? 70_000 : 200)),
        };
        writer.entry(e);
        frame(WalRecordType.entry, EntryCodec.encode(e));
      }
    }
    expect(writer.crc).toBe(crc);
    expect(Buffer.from(writer.bytes.subarray(0, writer.length)).equals(want)).toBe(true);
  });

  test('S-088: a reused buffer leaves no old bytes in padding', () => {
    const writer = new WalRecordWriter(4096);
    writer.record(WalRecordType.metadata, Buffer.alloc(3000, 0xff));
    writer.reset();
    writer.crc = 0;
    writer.entry({ Type: 0, Term: 1, Index: 1, Data: Buffer.from('x') });
    const clean = new WalRecordWriter(4096);
    clean.entry({ Type: 0, Term: 1, Index: 1, Data: Buffer.from('x') });
    expect(writer.bytes.subarray(0, writer.length)).toEqual(clean.bytes.subarray(0, clean.length));
  });
});

describe('WAL save and open', () => {
  test('returns the saved entries and hard state after reopening', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 5), state(1, 3));
    await saveAndWait(
      m,
      wal,
      [{ Type: 1, Term: 2, Index: 6, Data: Buffer.from('change') }, entry(7, 2, new Uint8Array(0))],
      state(2, 5),
    );
    await closeAndWait(m, wal);
    const opened = WAL.open(m.options, noSnapshot);
    expect(contentOf(opened)).toEqual({
      metadata: metadata.toString('hex'),
      hardState: { term: 2, vote: 7n, commit: 5 },
      entries: [
        '1/1/0 entry 1',
        '2/1/0 entry 2',
        '3/1/0 entry 3',
        '4/1/0 entry 4',
        '5/1/0 entry 5',
        '6/2/1 change',
        '7/2/0 ',
      ],
      snapshots: ['0/0 '],
      lastIndex: 7,
    });
    expect(opened.repair).toBeUndefined();
    await saveAndWait(m, opened.wal, entries(8, 9, 2), state(2, 9));
    await closeAndWait(m, opened.wal);
    expect(readWal(m.disk, dir, noSnapshot).entries.map((e) => e.Index)).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9]);
  });

  test('replaces the tail when new entries overlap it', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 6, 1), state(1, 2));
    await saveAndWait(m, wal, entries(4, 5, 2), state(2, 2));
    expect(wal.lastIndex).toBe(5);
    await closeAndWait(m, wal);
    expect(readWal(m.disk, dir, noSnapshot).entries.map((e) => `${e.Index}/${e.Term}`)).toEqual([
      '1/1',
      '2/1',
      '3/1',
      '4/2',
      '5/2',
    ]);
  });

  test('preserves terms, indexes and votes beyond 32 bits', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    const big = 2 ** 40;
    let done = false;
    wal.saveSnapshot({ index: big, term: 3, confState }, () => (done = true));
    await m.clock.run(() => done);
    await saveAndWait(m, wal, [entry(big + 1, 2 ** 33)], { term: 2 ** 33, vote: 2n ** 64n - 1n, commit: big + 1 });
    await closeAndWait(m, wal);
    const { entries: got, hardState } = readWal(m.disk, dir, { index: big, term: 3 });
    expect(got.map((e) => [e.Index, e.Term])).toEqual([[big + 1, 2 ** 33]]);
    expect(hardState).toEqual({ term: 2 ** 33, vote: 2n ** 64n - 1n, commit: big + 1 });
  });

  test('entries at and below the start snapshot are left out', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 5), state(1, 5));
    wal.saveSnapshot({ index: 4, term: 1, confState }, () => {});
    await saveAndWait(m, wal, entries(6, 7), state(1, 6));
    await closeAndWait(m, wal);
    const opened = WAL.open(m.options, { index: 4, term: 1 });
    expect(opened.entries.map((e) => e.Index)).toEqual([5, 6, 7]);
    expect(readWal(m.disk, dir, noSnapshot).snapshots.map((s) => [s.index, s.term, s.confState?.voters])).toEqual([
      [0, 0, undefined],
      [4, 1, [7n]],
    ]);
    await closeAndWait(m, opened.wal);
    expect(codeOf(() => WAL.open(m.options, { index: 5, term: 1 }))).toBe('snapshot-not-found');
    expect(codeOf(() => WAL.open(m.options, { index: 4, term: 2 }))).toBe('snapshot-mismatch');
  });

  test('drops entries that conflict with a received snapshot', async () => {
    // At the index of a received snapshot, the log has either no entry or one of another term.
    for (const last of [6, 10]) {
      const m = createMachine();
      const wal = WAL.create(m.options, metadata);
      await saveAndWait(m, wal, entries(1, last, 1), state(1, 3));
      const snapshot = { index: 7, term: 2, confState };
      wal.saveSnapshot(snapshot, () => undefined);
      await saveAndWait(m, wal, [], state(2, 7));
      await closeAndWait(m, wal);
      expect(readWal(m.disk, dir, snapshot)).toMatchObject({ entries: [], lastIndex: 7 });
      const longer = readWal(m.disk, dir, noSnapshot);
      expect(longer.lastIndex).toBe(Math.min(last, 7));
      const again = WAL.open(m.options, snapshot);
      await saveAndWait(m, again.wal, entries(8, 9, 2), state(2, 9));
      await closeAndWait(m, again.wal);
      expect(readWal(m.disk, dir, snapshot).entries.map((e) => [e.Index, e.Term])).toEqual([
        [8, 2],
        [9, 2],
      ]);
    }
    // A local snapshot matches the log, so the entries after it are kept.
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 10, 1), state(1, 8));
    wal.saveSnapshot({ index: 7, term: 1, confState }, () => undefined);
    await closeAndWait(m, wal);
    expect(readWal(m.disk, dir, { index: 7, term: 1 }).lastIndex).toBe(10);
    expect(readWal(m.disk, dir, noSnapshot).lastIndex).toBe(10);
  });

  test('refuses to open at a snapshot above the commit index', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 3), state(1, 3));
    wal.saveSnapshot({ index: 9, term: 1, confState }, () => {});
    await closeAndWait(m, wal);
    expect(codeOf(() => WAL.open(m.options, { index: 9, term: 1 }))).toBe('snapshot-not-found');
    expect(codeOf(() => readWal(m.disk, dir, { index: 9, term: 1 }))).toBe('snapshot-not-found');
    // The failed open released its file locks.
    expect(WAL.open(m.options, noSnapshot).lastIndex).toBe(3);
  });

  test('raises the commit index to a snapshot that matches an entry in the log', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    // The commit index was still in memory when the member was killed.
    await saveAndWait(m, wal, entries(1, 6, 1), state(1, 4));
    wal.saveSnapshot({ index: 5, term: 1, confState }, () => {});
    await closeAndWait(m, wal);
    expect(readWal(m.disk, dir, { index: 5, term: 1 }).hardState.commit).toBe(5);
    const opened = WAL.open(m.options, { index: 5, term: 1 });
    expect(opened.hardState).toEqual(state(1, 5));
    expect(opened.entries.map((e) => e.Index)).toEqual([6]);
    await closeAndWait(m, opened.wal);
    expect(readWal(m.disk, dir, noSnapshot).hardState.commit).toBe(5);
  });

  test('refuses to open a WAL marked as having lost entries, even after a power loss', async () => {
    const m = createMachine({ faults: { crashKeeps: 'nothing' } });
    const wal = WAL.create(m.options, metadata);
    m.disk.settle();
    await saveAndWait(m, wal, entries(1, 3), state(1, 3));
    const error = wal.lost(12);
    expect(error.code).toBe('lost');
    expect(error.message).toMatch(
      /up to index 12, .* ends at index 3 .*\/entries-lost\).*remove this member .* add it again/i,
    );
    m.disk.crash();
    expect(() => WAL.open(m.options, noSnapshot)).toThrow(error.message);
    // As a last resort, deleting the marker file lets the WAL open again.
    m.disk.unlink(`${dir}/entries-lost`);
    expect(WAL.open(m.options, noSnapshot).lastIndex).toBe(3);
  });

  test('refuses to open after markStoreDataMissing, with the recorded reason', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    wal.markStoreDataMissing('the others were restored; restore this one');
    await closeAndWait(m, wal);
    const reopen = (): unknown => WAL.open(m.options, noSnapshot);
    expect(codeOf(reopen)).toBe('lacks-store');
    expect(reopen).toThrow(/^wal: the others were restored; restore this one \([^ ]*\/entries-lost\)$/);
  });

  test('create rejects an existing WAL and replaces a partially created one', async () => {
    const m = createMachine();
    m.disk.mkdir(`${dir}.tmp/rubbish`, 0o700);
    const wal = WAL.create(m.options, metadata);
    expect(m.disk.list('/data/member')).toEqual(['snap', 'wal']);
    expect(WAL.exists(m.disk, dir)).toBe(true);
    expect(codeOf(() => WAL.create(m.options, metadata))).toBe('exists');
    await closeAndWait(m, wal);
  });

  test('create accepts an empty directory and rejects a non-empty one', () => {
    const m = createMachine();
    m.disk.mkdir(dir, 0o700);
    WAL.create(m.options, metadata);
    const other = { ...m.options, dir: '/data/wals' };
    m.disk.mkdir('/data/wals/precious', 0o700);
    expect(() => WAL.create(other, metadata)).toThrow('ENOTEMPTY');
    expect(m.disk.list('/data/wals')).toEqual(['precious']);
  });

  test('create renames the directory to wal.broken.* when it fails', () => {
    const m = createMachine();
    let syncs = 0;
    m.disk.syncDir = () => {
      if (++syncs === 2) throw new DiskError({ code: 'EIO', op: 'syncDir', path: '/data/member' });
    };
    expect(() => WAL.create(m.options, metadata)).toThrow('EIO');
    expect(m.disk.list('/data/member')).toEqual(['snap', 'wal.broken.20231114.221320.000000']);
  });

  test('a second opener is refused while the first holds the segments', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    expect(codeOf(() => WAL.open(m.options, noSnapshot))).toBe('locked');
    await closeAndWait(m, wal);
    expect(codeOf(() => WAL.open(m.options, noSnapshot))).toBe('no error');
  });
});

describe('WAL ordering and group commit', () => {
  test('batches saves that arrive during a sync and calls back in order', async () => {
    const m = createMachine({ faults: { latencyMinMs: 5 } });
    const batches: number[] = [];
    const wal = WAL.create(
      { ...m.options, observer: { synced: () => batches.push(order.length), wrote: () => {} } },
      metadata,
    );
    const order: number[] = [];
    for (let i = 1; i <= 10; i++) wal.save([entry(i)], state(1, i - 1), true, () => order.push(i));
    expect(order).toEqual([]);
    await m.clock.run(() => order.length === 10);
    expect(order).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
    // The first save is written alone, and the other nine as one batch.
    expect(batches).toEqual([0, 1]);
    expect(m.clock.mono()).toBe(10);
  });

  test('completes a commit-index-only save without I/O, but after earlier saves', async () => {
    const m = createMachine({ faults: { latencyMinMs: 5 } });
    const wal = WAL.create(m.options, metadata);
    const order: string[] = [];
    wal.save([entry(1)], state(1, 0), true, () => order.push('a'));
    wal.save([], state(1, 1), false, () => order.push('b'));
    wal.save([entry(2)], undefined, true, () => order.push('c'));
    wal.save([], state(1, 2), false, () => order.push('d'));
    await m.clock.run(() => order.includes('a'));
    expect(order).toEqual(['a', 'b']);
    expect(m.clock.mono()).toBe(5);
    await m.clock.run(() => order.length === 4);
    expect(order).toEqual(['a', 'b', 'c', 'd']);
    expect(m.clock.mono()).toBe(10);
    const before = m.disk.operations;
    wal.save([], state(1, 2), false, () => order.push('e'));
    expect(order).toHaveLength(4);
    await m.clock.run();
    expect(order[4]).toBe('e');
    expect(m.disk.operations).toBe(before);
    await closeAndWait(m, wal);
    expect(readWal(m.disk, dir, noSnapshot).hardState.commit).toBe(2);
  });

  test('a new term or vote is synced even when the caller does not ask for it', async () => {
    const m = createMachine({ faults: { crashKeeps: 'nothing' } });
    const wal = WAL.create(m.options, metadata);
    let done = false;
    wal.save([], { term: 5, vote: 9n, commit: 0 }, false, () => (done = true));
    await m.clock.run(() => done);
    m.disk.crash();
    expect(WAL.open(m.options, noSnapshot).hardState).toEqual({ term: 5, vote: 9n, commit: 0 });
  });

  test('a vote within the same term is synced even when the caller does not ask for it', async () => {
    const m = createMachine({ faults: { crashKeeps: 'nothing' } });
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, [], { term: 5, vote: 0n, commit: 0 });
    let done = false;
    wal.save([], { term: 5, vote: 9n, commit: 0 }, false, () => (done = true));
    await m.clock.run(() => done);
    m.disk.crash();
    expect(WAL.open(m.options, noSnapshot).hardState).toEqual({ term: 5, vote: 9n, commit: 0 });
  });

  test('writes buffered hard states once too many accumulate', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, [entry(1)], state(1, 0));
    const before = m.disk.operations;
    for (let i = 0; i < 3000; i++) wal.save([], state(1, 1), false, () => {});
    await m.clock.run();
    expect(m.disk.operations).toBeGreaterThan(before);
    await closeAndWait(m, wal);
  });

  test('logs a warning for a slow sync', async () => {
    const m = createMachine({ faults: { latencyMinMs: 1500 } });
    const synced: number[] = [];
    const wal = WAL.create({ ...m.options, observer: { synced: (ms) => synced.push(ms), wrote: () => {} } }, metadata);
    await saveAndWait(m, wal, [entry(1)], state(1, 0));
    expect(m.warnings).toEqual(['slow fdatasync']);
    expect(synced).toEqual([1500]);
  });

  test('passes the walBeforeSync and walAfterSync failpoints before calling back', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    const held: { name: string; next: () => void }[] = [];
    setFailpoints({
      hit: () => undefined,
      pass: (name, next) => void held.push({ name, next: () => next(undefined) }),
    });
    try {
      let done = false;
      wal.save([entry(1)], undefined, true, () => (done = true));
      expect(held.map((h) => h.name)).toEqual(['walBeforeSync']);
      const operations = m.disk.operations;
      await m.clock.run();
      expect(m.disk.operations).toBe(operations);
      held[0]?.next();
      await m.clock.run();
      expect(held.map((h) => h.name)).toEqual(['walBeforeSync', 'walAfterSync']);
      expect(done).toBe(false);
      held[1]?.next();
      expect(done).toBe(true);
    } finally {
      setFailpoints(undefined);
    }
  });

  test('close waits for pending saves and ignores later ones', async () => {
    const m = createMachine({ faults: { latencyMinMs: 5 } });
    const wal = WAL.create(m.options, metadata);
    const order: string[] = [];
    wal.save([entry(1)], state(1, 0), true, () => order.push('saved'));
    void wal.close().then(() => order.push('closed'));
    await m.clock.run(() => order.length === 2);
    expect(order).toEqual(['saved', 'closed']);
    wal.save([entry(2)], undefined, true, () => order.push('never'));
    await m.clock.run();
    expect(order).toEqual(['saved', 'closed']);
  });
});

describe('WAL segments', () => {
  test('a batch that reaches the size limit starts a new segment', async () => {
    const m = createMachine({ segmentBytes: 4096 });
    const wal = WAL.create(m.options, metadata);
    for (let i = 1; i <= 60; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc(200, i))], state(1, i - 1));
    const names = listLockedSegments(m.disk, dir);
    expect(names.length).toBe(4);
    expect(names[0]).toBe('0000000000000000-0000000000000000.wal');
    for (const [i, name] of names.entries()) {
      expect(name.startsWith(i.toString(16).padStart(16, '0'))).toBe(true);
      const size = m.disk.stat(`${dir}/${name}`)?.bytes as number;
      // A finished segment is truncated to its used length, which its last batch may have taken over the limit.
      if (i < names.length - 1)
        expect(size).toBe(
          usedBytes(m, `${dir}/${name}`).length + ((8 - (usedBytes(m, `${dir}/${name}`).length % 8)) % 8),
        );
      else expect(size).toBe(4096);
    }
    await closeAndWait(m, wal);
    const opened = WAL.open(m.options, noSnapshot);
    expect(opened.entries.map((e) => e.Index)).toEqual(entries(1, 60).map((e) => e.Index));
    expect(opened.hardState.commit).toBe(59);
    await closeAndWait(m, opened.wal);
    expect(m.disk.list(dir)).toEqual(names);
  });

  test('the name of a segment is its sequence and the next index', async () => {
    const m = createMachine({ segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 17, 1, 200), state(1, 0));
    await saveAndWait(m, wal, entries(18, 18), state(1, 0));
    expect(listLockedSegments(m.disk, dir)[1]).toBe('0000000000000001-0000000000000012.wal');
    await closeAndWait(m, wal);
  });

  test('the next segment is preallocated as the log grows and used on rotation', async () => {
    const m = createMachine({ segmentBytes: 8192 });
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 10, 1, 200), state(1, 0));
    expect(m.disk.list(dir)).toHaveLength(1);
    await saveAndWait(m, wal, entries(11, 22, 1, 200), state(1, 0));
    await m.clock.run();
    expect(m.disk.list(dir)).toEqual(['0.tmp', '0000000000000000-0000000000000000.wal']);
    expect(m.disk.stat(`${dir}/0.tmp`)?.bytes).toBe(8192);
    await saveAndWait(m, wal, entries(23, 45, 1, 200), state(1, 0));
    await m.clock.run();
    expect(m.disk.list(dir).filter((n) => n.endsWith('.wal'))).toHaveLength(2);
    await closeAndWait(m, wal);
    expect(m.disk.list(dir).filter((n) => n.endsWith('.tmp'))).toHaveLength(0);
  });

  test('lack of space for preallocation is a warning, not a fatal error', async () => {
    const m = createMachine({ segmentBytes: 1 << 20 });
    const wal = WAL.create(m.options, metadata);
    m.disk.faults.freeBytes = 700_000;
    await saveAndWait(m, wal, entries(1, 3000, 1, 200), state(1, 0));
    await m.clock.run();
    expect(m.warnings).toEqual(['failed to preallocate space when creating a new WAL']);
    expect(m.fatal).toEqual([]);
    expect(m.disk.list(dir)).toHaveLength(1);
    await closeAndWait(m, wal);
  });

  test('a segment that would not fit is not begun, so that it leaves the last free space alone', async () => {
    const m = createMachine({ segmentBytes: 4 << 20 });
    const wal = WAL.create(m.options, metadata);
    m.disk.faults.freeBytes = 5_000_000;
    await saveAndWait(m, wal, entries(1, 2200, 1, 1000), state(1, 0));
    await m.clock.run();
    expect(m.disk.list(dir)).toHaveLength(1);
    await closeAndWait(m, wal);
  });

  test('releaseTo keeps the segment containing the index, and purge removes released ones', async () => {
    const m = createMachine({ segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    for (let i = 1; i <= 60; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc(200, i))], state(1, i - 1));
    const names = listLockedSegments(m.disk, dir);
    const indexOf = (name: string): number => Number.parseInt(name.slice(17, 33), 16);
    expect(names.length).toBeGreaterThan(5);
    expect(wal.purge(2)).toEqual([]);
    const third = indexOf(names[3] as string);
    wal.releaseTo(third - 1);
    expect(listLockedSegments(m.disk, dir)[0]).toBe(names[2]);
    wal.releaseTo(third);
    expect(listLockedSegments(m.disk, dir)[0]).toBe(names[3]);
    expect(wal.purge(0)).toEqual([]);
    // Simulate another program holding a lock on the second segment.
    const other = m.disk.open(`${dir}/${names[1]}`, { write: true });
    expect(other.lock()).toBe(true);
    expect(wal.purge(2)).toEqual([names[0]]);
    other.close();
    await m.clock.run();
    expect(wal.purge(2)).toEqual([names[1], names[2]]);
    await m.clock.run();
    expect(m.disk.list(dir).filter((n) => n.endsWith('.wal'))).toEqual(names.slice(3));
    wal.releaseTo(1_000_000);
    expect(listLockedSegments(m.disk, dir)).toHaveLength(1);
    await closeAndWait(m, wal);
    expect(codeOf(() => WAL.open(m.options, noSnapshot))).toBe('segment-not-found');
  });

  test('open fails with a gap error when a middle segment is missing', async () => {
    const m = createMachine({ segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    for (let i = 1; i <= 40; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc(200, i))], state(1, i - 1));
    const names = listLockedSegments(m.disk, dir);
    await closeAndWait(m, wal);
    m.disk.unlink(`${dir}/${names[1]}`);
    expect(codeOf(() => WAL.open(m.options, noSnapshot))).toBe('gap');
  });

  test('open succeeds or fails with ends-early when the last segment is missing', async () => {
    const m = createMachine({ segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    for (let i = 1; i <= 40; i++) await saveAndWait(m, wal, [entry(i, 1, Buffer.alloc(200, i))], state(1, i));
    const names = listLockedSegments(m.disk, dir);
    await closeAndWait(m, wal);
    m.disk.unlink(`${dir}/${names[names.length - 1]}`);
    // The loss may be undetectable, since the remaining segments are intact and cover their own last commit index.
    const code = codeOf(() => WAL.open(m.options, noSnapshot));
    expect(['ends-early', 'no error']).toContain(code);
  });
});

describe('WAL on a failing disk', () => {
  test('a sync error is fatal and no later save is acknowledged', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, [entry(1)], state(1, 0));
    m.disk.faults.syncError = 1;
    const done: number[] = [];
    wal.save([entry(2)], undefined, true, () => done.push(2));
    wal.save([entry(3)], undefined, true, () => done.push(3));
    await m.clock.run();
    m.disk.faults.syncError = 0;
    wal.save([entry(4)], undefined, true, () => done.push(4));
    wal.saveSnapshot({ index: 2, term: 1, confState }, () => done.push(5));
    await m.clock.run();
    expect(done).toEqual([]);
    expect(m.fatal.map((e) => [e.code, e.op, e.path])).toEqual([
      ['EIO', 'sync', `${dir}/0000000000000000-0000000000000000.wal`],
    ]);
    await closeAndWait(m, wal);
    // Entry 1 was acknowledged. The kernel dropped the pages of entry 2.
    m.disk.crash();
    expect(WAL.open(m.options, noSnapshot).lastIndex).toBe(1);
  });

  test('ENOSPC in a write is fatal, and a restart works once there is space', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    let acked = 0;
    m.disk.faults.freeBytes = 30_000;
    for (let i = 1; i <= 1000 && m.fatal.length === 0; i++) {
      wal.save([entry(i, 1, Buffer.alloc(200, i))], state(1, i - 1), true, () => (acked = i));
      await m.clock.run();
    }
    expect(m.fatal.map((e) => e.code)).toEqual(['ENOSPC']);
    expect(acked).toBeGreaterThan(50);
    await closeAndWait(m, wal);
    m.disk.faults.freeBytes = 1 << 30;
    m.disk.crash();
    const opened = WAL.open(m.options, noSnapshot);
    expect(opened.lastIndex).toBe(acked);
    await saveAndWait(m, opened.wal, [entry(acked + 1)], state(1, acked));
    await closeAndWait(m, opened.wal);
  });

  test('save throws when the next segment cannot be created', async () => {
    const m = createMachine({ segmentBytes: 2048 });
    const wal = WAL.create(m.options, metadata);
    m.disk.open = () => {
      throw Object.assign(new Error('EMFILE'));
    };
    expect(() => wal.save(entries(1, 20, 1, 200), undefined, true, () => {})).toThrow('EMFILE');
  });
});

describe('S-016: WAL validation on open', () => {
  /** Builds a WAL from the given records, with a valid CRC chain. */
  function logOf(build: (w: WalRecordWriter) => void): ReturnType<typeof createMachine> {
    const m = createMachine();
    m.disk.mkdir(dir, 0o700);
    const w = new WalRecordWriter(4096);
    w.crcRecord();
    w.record(WalRecordType.metadata, metadata);
    w.record(WalRecordType.snapshot, Buffer.from('08001000', 'hex'));
    build(w);
    const file = m.disk.open(`${dir}/0000000000000000-0000000000000000.wal`, { write: true, create: true });
    file.write(w.bytes.subarray(0, w.length), 0);
    file.truncate(65_536);
    return m;
  }
  const openCode = (build: (w: WalRecordWriter) => void): string => {
    const m = logOf(build);
    return codeOf(() => WAL.open(m.options, noSnapshot));
  };

  test.each<[string, string, (w: WalRecordWriter) => void]>([
    ['a jump in the index', 'gap', (w) => [entry(1), entry(3)].forEach((e) => w.entry(e))],
    ['index zero', 'corrupt', (w) => w.entry(entry(0))],
    ['term zero', 'corrupt', (w) => w.entry(entry(1, 0))],
    ['an impossibly high term', 'corrupt', (w) => w.entry(entry(1, Number.MAX_SAFE_INTEGER))],
    ['a decreasing term', 'corrupt', (w) => [entry(1, 2), entry(2, 1)].forEach((e) => w.entry(e))],
    ['an unknown entry type', 'corrupt', (w) => w.entry({ ...entry(1), Type: 3 })],
    ['an empty configuration change', 'corrupt', (w) => w.entry({ ...entry(1), Type: 1, Data: new Uint8Array(0) })],
    [
      'a committed entry replaced',
      'corrupt',
      (w) => {
        w.entry(entry(1, 1));
        w.state(state(1, 1));
        w.entry(entry(1, 2));
      },
    ],
    [
      'a hard state behind the term of its entries',
      'corrupt',
      (w) => {
        w.entry(entry(1, 5));
        w.state(state(4, 0));
      },
    ],
    ['a commit index beyond the log', 'ends-early', (w) => w.state(state(1, 1))],
    ['a hard state without a field', 'corrupt', (w) => w.record(WalRecordType.state, Buffer.from('08011801', 'hex'))],
    ['a hard state as an entry', 'corrupt', (w) => w.record(WalRecordType.entry, Buffer.from('080110071801', 'hex'))],
    ['an entry as a hard state', 'corrupt', (w) => w.record(WalRecordType.state, Buffer.from('10011801', 'hex'))],
    ['conflicting metadata', 'metadata-conflict', (w) => w.record(WalRecordType.metadata, Buffer.from('0801', 'hex'))],
    [
      'a snapshot record of etcd 3.4',
      'no error',
      (w) => w.record(WalRecordType.snapshot, Buffer.from('08051001', 'hex')),
    ],
    ['a snapshot at term zero', 'corrupt', (w) => w.record(WalRecordType.snapshot, Buffer.from('08051000', 'hex'))],
    ['a mismatched CRC record', 'corrupt', (w) => ((w.crc ^= 1), w.crcRecord())],
    ['valid records', 'no error', (w) => (w.entry(entry(1)), w.state(state(1, 1)))],
  ])('a log with %s gives "%s"', (_name, code, build) => {
    expect(openCode(build)).toBe(code);
  });

  test('the error names file, offset, record and what to do', () => {
    const m = logOf((w) => [entry(1), entry(3)].forEach((e) => w.entry(e)));
    expect(() => WAL.open(m.options, noSnapshot)).toThrow(
      /entry 3 follows entry 1 \(.*0000000000000000-0000000000000000\.wal, offset \d+, record 4\); if the cluster has other members, remove this member .* only one, keep its data directory/,
    );
    const advice = (code: 'gap' | 'corrupt'): string => new WalError(code, 'x', { path: 'p' }).message;
    expect(advice('corrupt')).toBe(advice('gap'));
  });
});

describe('WAL.open with an earlier replay', () => {
  test.each([
    { change: 'nothing', added: [] },
    { change: 'an entry', added: entries(4, 4) },
    { change: 'a segment', added: entries(4, 80, 1, 1000) },
  ])('reads the log again only if it has changed: $change was added', async ({ added }) => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    await saveAndWait(m, wal, entries(1, 3), state(1, 3));
    const inspected = replayWalReadOnly(m.disk, dir, noSnapshot);
    for (const one of added) await saveAndWait(m, wal, [one]);
    await closeAndWait(m, wal);

    const opened = WAL.open(m.options, noSnapshot, inspected);
    expect(opened.entries === inspected.result.entries).toBe(added.length === 0);
    await saveAndWait(m, opened.wal, [entry(opened.lastIndex + 1)]);
    expect(readWal(m.disk, dir, noSnapshot).lastIndex).toBe(4 + added.length);
  });
});
