// @module-tag windows-disk
import { describe, expect, test } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import type { Snapshot } from '../../../../src/raft/types.ts';
import { openWalAtNewestSnapshot } from '../../../../src/server/snap/recover.ts';
import {
  encodeSnapshotFile,
  decodeSnapshotFile,
  Snapshotter,
  SnapshotFileError,
} from '../../../../src/server/snap/snapshotter.ts';
import { WalError } from '../../../../src/server/wal/errors.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { SimCrash } from '../../../simulation/sim-disk.ts';
import {
  closeAndWait,
  confState,
  entries,
  createMachine,
  metadata,
  putFile,
  readFile,
  saveAndWait,
  state,
  type Machine,
} from '../wal/harness.ts';
import { listLockedSegments } from '../../../support/store/wal-segments.ts';

const snapDir = '/data/member/snap';

function snapshot(index: number, term = 1, data = 'membership'): Snapshot {
  return { data: Buffer.from(data), metadata: { index, term, confState } };
}

function snapshotterOf(m: Machine): Snapshotter {
  return new Snapshotter({ disk: m.disk, dir: snapDir, log: m.options.log });
}

/** Saves entries up to `last`, and a snapshot file with its WAL record at each index in `at`. */
async function history(m: Machine, wal: WAL, at: readonly number[], last: number): Promise<Snapshotter> {
  const snapshotter = snapshotterOf(m);
  for (let i = 1; i <= last; i++) {
    await saveAndWait(m, wal, entries(i, i), state(1, i));
    if (!at.includes(i)) continue;
    snapshotter.saveSync(snapshot(i));
    let done = false;
    wal.saveSnapshot({ index: i, term: 1, confState }, () => (done = true));
    await m.clock.run(() => done);
  }
  return snapshotter;
}

/** Returns the snapshot that a start would load, considering only those below the index `below`. */
const newest = (s: Snapshotter, below = Infinity) =>
  s
    .names()
    .filter((n) => n.index < below)
    .map((n) => s.load(n))
    .find((found) => found !== undefined);

describe('Snapshotter', () => {
  test('saves a snapshot durably in a file named after its term and index', async () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    let failure: unknown = 'not done';
    s.save(snapshot(0x12ab, 3, 'x'.repeat(5000)), (error) => (failure = error));
    expect(failure).toBe('not done');
    await m.clock.run();
    expect(failure).toBeUndefined();
    expect(m.disk.list(snapDir)).toEqual(['0000000000000003-00000000000012ab.snap']);
    expect(newest(s)?.metadata).toEqual({ index: 0x12ab, term: 3, confState });
    expect(Buffer.from(newest(s)?.data ?? []).toString()).toBe('x'.repeat(5000));
    m.disk.faults.crashKeeps = 'nothing';
    m.disk.crash();
    expect(newest(snapshotterOf(m))?.metadata?.index).toBe(0x12ab);
  });

  test('does not write an empty snapshot', async () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    let done = false;
    s.save({ data: new Uint8Array(0), metadata: undefined }, () => (done = true));
    s.saveSync({ data: new Uint8Array(0), metadata: { index: 0, term: 0, confState: undefined } });
    await m.clock.run();
    expect(done).toBe(true);
    expect(m.disk.list(snapDir)).toEqual([]);
  });

  test('passes a sync error to the callback and leaves no snapshot', async () => {
    const m = createMachine();
    m.disk.faults.syncError = 1;
    let code: string | undefined;
    snapshotterOf(m).save(snapshot(5), (error) => (code = error?.code));
    await m.clock.run();
    expect(code).toBe('EIO');
    expect(snapshotterOf(m).names()).toEqual([]);
  });

  test('truncates a temporary file left by an earlier attempt', async () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    for (const index of [5, 6])
      putFile(m, `${snapDir}/tmp-0000000000000001-000000000000000${index}.snap`, Buffer.alloc(5000, 1));
    s.saveSync(snapshot(5));
    let done = false;
    s.save(snapshot(6), () => (done = true));
    await m.clock.run(() => done);
    expect(s.names().map((name) => s.read(name).metadata?.index)).toEqual([6, 5]);
  });

  test('renames corrupt files to .broken and falls back to an older snapshot', () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    for (const i of [3, 5, 9, 12]) s.saveSync(snapshot(i));
    putFile(m, `${snapDir}/0000000000000001-000000000000000c.snap`, new Uint8Array(0));
    m.disk.flipBit(`${snapDir}/0000000000000001-0000000000000009.snap`, 20, 3);
    expect(newest(s)?.metadata?.index).toBe(5);
    expect(m.disk.list(snapDir)).toEqual([
      '0000000000000001-0000000000000003.snap',
      '0000000000000001-0000000000000005.snap',
      '0000000000000001-0000000000000009.snap.broken',
      '0000000000000001-000000000000000c.snap.broken',
    ]);
    expect(newest(s, 5)?.metadata?.index).toBe(3);
  });

  test('detects every flipped bit and every truncation', () => {
    const bytes = encodeSnapshotFile(snapshot(77, 2));
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const bad = bytes.slice();
      bad[bit >> 3] = (bad[bit >> 3] as number) ^ (1 << (bit & 7));
      expect(() => decodeSnapshotFile(bad, 'x')).toThrow(SnapshotFileError);
    }
    for (let n = 0; n < bytes.length; n++)
      expect(() => decodeSnapshotFile(bytes.slice(0, n), 'x')).toThrow(SnapshotFileError);
  });

  test('ignores a file whose name does not match its content', () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    s.saveSync(snapshot(3));
    m.disk.rename(
      `${snapDir}/0000000000000001-0000000000000003.snap`,
      `${snapDir}/0000000000000001-0000000000000004.snap`,
    );
    expect(newest(s)).toBeUndefined();
  });

  test('purges old snapshots, old databases and orphaned temporary files', async () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    for (const i of [1, 2, 3, 4]) s.saveSync(snapshot(i));
    for (const i of [7, 8, 9]) putFile(m, s.databasePath(i), Buffer.from('db'));
    for (const name of ['tmp123', 'tmp-0000000000000001-0000000000000009.snap', 'db.tmp.1', 'db'])
      putFile(m, `${snapDir}/${name}`, Buffer.from('x'));
    expect(s.removeOrphans().sort()).toEqual(['db.tmp.1', 'tmp-0000000000000001-0000000000000009.snap', 'tmp123']);
    expect(s.purge(0)).toEqual([]);
    // The newest snapshot recorded in the WAL is kept regardless of the retention count, since a start needs it.
    s.recorded(2);
    expect(s.purge(1)).toEqual(['0000000000000001-0000000000000001.snap']);
    await m.clock.run();
    s.recorded(9);
    expect(s.purge(2)).toEqual(['0000000000000001-0000000000000002.snap', '0000000000000007.snap.db']);
    expect(s.releaseDatabases(9)).toEqual(['0000000000000007.snap.db', '0000000000000008.snap.db']);
    await m.clock.run();
    expect(m.disk.list(snapDir)).toEqual([
      '0000000000000001-0000000000000003.snap',
      '0000000000000001-0000000000000004.snap',
      '0000000000000009.snap.db',
      'db',
    ]);
    expect(m.warnings).toEqual([]);
    s.close();
  });

  test('purges an obsolete received store regardless of the retention count', async () => {
    const m = createMachine();
    const s = snapshotterOf(m);
    for (const i of [5, 9]) {
      m.disk.mkdir(s.databasePath(i), 0o700);
      putFile(m, `${s.databasePath(i)}/1.seg`, Buffer.from('x'));
    }
    s.purge(0);
    await m.clock.run();
    expect(m.disk.list(snapDir)).toHaveLength(2);
    // The store at the newest snapshot's index is kept, since raft may still need it.
    s.recorded(9);
    s.purge(0);
    await m.clock.run();
    expect([m.disk.list(snapDir), m.warnings]).toEqual([['0000000000000009.snap.db'], []]);
    s.close();
  });
});

test('Snapshotter.releaseDatabases warns and keeps the files when listing the directory fails', () => {
  const m = createMachine();
  const s = snapshotterOf(m);
  putFile(m, s.databasePath(7), Buffer.from('db'));
  const disk = Object.create(m.disk, {
    list: {
      value: () => {
        throw new DiskError({ code: 'EMFILE', op: 'list', path: snapDir });
      },
    },
  }) as typeof m.disk;
  expect(new Snapshotter({ disk, dir: snapDir, log: m.options.log }).releaseDatabases(9)).toEqual([]);
  expect(m.warnings).toHaveLength(1);
  expect(s.releaseDatabases(9)).toEqual(['0000000000000007.snap.db']);
});

describe('recovery from snapshot and WAL', () => {
  test('uses the newest intact snapshot recorded in the WAL', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    const s = await history(m, wal, [4, 8], 10);
    // Simulate a crash after writing the snapshot file, but before recording it in the WAL.
    s.saveSync(snapshot(10));
    await closeAndWait(m, wal);
    const r = openWalAtNewestSnapshot(m.options, s);
    expect(r.snapshot?.metadata?.index).toBe(8);
    expect(r.entries.map((e) => e.Index)).toEqual([9, 10]);
    await closeAndWait(m, r.wal);
    m.disk.flipBit(`${snapDir}/0000000000000001-0000000000000008.snap`, 9, 1);
    const older = openWalAtNewestSnapshot(m.options, s);
    expect(older.snapshot?.metadata?.index).toBe(4);
    expect(older.entries.map((e) => e.Index)).toEqual([5, 6, 7, 8, 9, 10]);
    await closeAndWait(m, older.wal);
    for (const name of s.names()) m.disk.unlink(`${snapDir}/${name.name}`);
    const none = openWalAtNewestSnapshot(m.options, s);
    expect(none.snapshot).toBeUndefined();
    expect(none.entries).toHaveLength(10);
  });

  test('ignores a recorded snapshot above the commit index (rule D-8)', async () => {
    const m = createMachine();
    const wal = WAL.create(m.options, metadata);
    const s = await history(m, wal, [4], 6);
    s.saveSync(snapshot(20, 2));
    let done = false;
    wal.saveSnapshot({ index: 20, term: 2, confState }, () => (done = true));
    await m.clock.run(() => done);
    m.disk.crash();
    const r = openWalAtNewestSnapshot(m.options, s);
    expect(r.snapshot?.metadata?.index).toBe(4);
    expect(r.lastIndex).toBe(6);
    // The leader sends the snapshot again, and this time the commit index is saved too.
    r.wal.saveSnapshot({ index: 20, term: 2, confState }, () => {});
    await saveAndWait(m, r.wal, [], state(2, 20));
    await saveAndWait(m, r.wal, entries(21, 22, 2), state(2, 21));
    await closeAndWait(m, r.wal);
    const after = openWalAtNewestSnapshot(m.options, s);
    expect(after.snapshot?.metadata).toMatchObject({ index: 20, term: 2 });
    expect(after.entries.map((e) => e.Index)).toEqual([21, 22]);
  });

  test('fails when no snapshot is usable and the start of the WAL is purged (rule F-7)', async () => {
    const m = createMachine({ segmentBytes: 1024 });
    const wal = WAL.create(m.options, metadata);
    const s = await history(m, wal, [30], 40);
    wal.releaseTo(30);
    wal.purge(1);
    await m.clock.run();
    await closeAndWait(m, wal);
    const fine = openWalAtNewestSnapshot(m.options, s);
    expect(fine.entries[0]?.Index).toBe(31);
    await closeAndWait(m, fine.wal);
    m.disk.flipBit(`${snapDir}/0000000000000001-000000000000001e.snap`, 9, 1);
    expect(() => openWalAtNewestSnapshot(m.options, s)).toThrow(WalError);
    expect(m.disk.list(snapDir)).toEqual(['0000000000000001-000000000000001e.snap.broken']);
  });

  test('succeeds after a crash at any point of saving a snapshot and releasing the WAL', async () => {
    for (let seed = 1; seed <= 6; seed++) {
      for (let k = 1; ; k++) {
        const m = createMachine({ seed: seed * 1000 + k, segmentBytes: 1024 });
        const wal = WAL.create(m.options, metadata);
        await saveAndWait(m, wal, entries(1, 12, 1, 100), state(1, 12));
        m.disk.settle();
        const s = snapshotterOf(m);
        const epoch = m.disk.epoch;
        m.disk.crashAt = m.disk.operations + k;
        try {
          // Save the snapshot file before its WAL record (rule D-7 in docs/internals/rules.md), using the disk threads
          // as production code does.
          s.save(snapshot(12), () => {
            wal.saveSnapshot({ index: 12, term: 1, confState }, () => {
              wal.save(entries(13, 24, 1, 100), state(1, 20), true, () => {
                wal.releaseTo(12);
                wal.purge(1);
              });
            });
          });
          await m.clock.run();
        } catch (error) {
          if (!(error instanceof SimCrash)) throw error;
        }
        const crashed = m.disk.epoch !== epoch;
        if (!crashed) m.disk.crash();
        const r = openWalAtNewestSnapshot(m.options, snapshotterOf(m));
        expect(r.lastIndex).toBeGreaterThanOrEqual(12);
        expect(r.hardState.commit).toBeGreaterThanOrEqual(12);
        expect(
          readFile(m, `/data/member/wal/${listLockedSegments(m.disk, '/data/member/wal')[0]}`).length,
        ).toBeGreaterThan(0);
        if (!crashed) break;
      }
    }
  });
});
