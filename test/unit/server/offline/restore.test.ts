// Tests restoring a snapshot to a data directory: content, membership, the raft log, invalid input and crashes.
// @module-tag windows-disk
import { describe, expect, it } from 'vitest';
import { AlarmMember, AlarmType, Metadata } from '../../../../src/api/gen/etcdserverpb.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Clock } from '../../../../src/base/clock.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { decodeConfChangeEntry } from '../../../../src/raft/confchange/codec.ts';
import {
  DataDirLockedError,
  resolveDataDirPaths,
  UnusableDataError,
  openDataDir,
} from '../../../../src/server/bootstrap/data-dir.ts';
import { reconcileDatabaseFile } from '../bootstrap/reconcile.ts';
import { computeClusterId, formatIdAsHex, computeMemberId } from '../../../../src/server/membership/ids.ts';
import { decodeMember } from '../../../../src/server/membership/member-json.ts';
import { OfflineToolError } from '../../../../src/server/offline/errors.ts';
import { createIncompleteDataDir } from '../../../../src/server/offline/new-data-dir.ts';
import { restoreSnapshot, type SnapshotRestoreOptions } from '../../../../src/server/offline/restore.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { readWal } from '../../../../src/server/wal/replay.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { SimCrash, SimDisk } from '../../../simulation/sim-disk.ts';
import { toComparable, randomContent } from '../../store/bbolt/harness.ts';
import {
  contentOfBackend,
  readDiskFile,
  newDisk,
  openAt,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
} from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

async function prepared(
  content = sample,
): Promise<{ disk: ReturnType<typeof newDisk>; tool: ReturnType<typeof toolContext> }> {
  const disk = newDisk();
  writeDiskFile(disk, '/s.db', await buildSnapshot(content));
  return { disk, tool: toolContext(disk) };
}

async function problem(
  options: Partial<SnapshotRestoreOptions>,
  change?: (file: Buffer) => Buffer,
): Promise<OfflineToolError> {
  const { disk, tool } = await prepared();
  if (change !== undefined) writeDiskFile(disk, '/s.db', change(readDiskFile(disk, '/s.db')));
  const error = await restoreSnapshot(tool, { ...restoreDefaults, ...options }).catch((e: unknown) => e);
  expect(error).toBeInstanceOf(OfflineToolError);
  return error as OfflineToolError;
}

describe('restoreSnapshot', () => {
  it('keeps history, leases and users, and resets membership and raft position', async () => {
    const { disk, tool } = await prepared();
    const restored = await restoreSnapshot(tool, restoreDefaults);
    const own = computeMemberId({ peerUrls: ['http://10.0.0.1:2380'], clusterToken: 'token' });
    expect(restored).toMatchObject({
      dataDir: '/out',
      memberId: own,
      clusterId: computeClusterId([own]),
      rows: 7,
      revision: 6,
    });

    const backend = openAt(disk, '/out/member/snap/db.store');
    const got = contentOfBackend(backend);
    expect(toComparable({ rows: got.rows, entries: {} })).toEqual(toComparable({ rows: sample.rows, entries: {} }));
    for (const bucket of ['auth', 'authUsers', 'cluster', 'lease'] as const)
      expect(got.entries[bucket]).toEqual(sample.entries[bucket]);
    expect(got.entries.members?.map(([key, value]) => [Buffer.from(key).toString(), decodeMember(value)])).toEqual([
      [
        formatIdAsHex(own),
        { id: own, name: 'm1', peerUrls: ['http://10.0.0.1:2380'], clientUrls: [], isLearner: false },
      ],
    ]);
    expect(got.entries.members_removed).toEqual([]);
    expect(backend.consistentIndex).toBe(1);
    expect(backend.consistentTerm).toBe(1);
    expect(backend.confState?.voters).toEqual([own]);
    expect(backend.get('meta', utf8Bytes('storageVersion'))).toEqual(Buffer.from('3.7.0'));
    expect(backend.leaseKeys(77n).map((k) => Buffer.from(k).toString())).toEqual(['b']);
    backend.abandon();
  });

  it("drops the source member's corrupt-row marker together with its CORRUPT alarm", async () => {
    const alarm = (kind: number): [Uint8Array, Uint8Array] => [
      AlarmMember.encode({ memberID: 5n, alarm: kind }),
      new Uint8Array(0),
    ];
    const alarms = [alarm(AlarmType.NOSPACE), alarm(AlarmType.CORRUPT)];
    for (const wasDamaged of [false, true]) {
      const meta = [...(sample.entries.meta ?? [])];
      if (wasDamaged) meta.push([utf8Bytes('tsetcdDamagedRows'), utf8Bytes('1')]);
      meta.sort(([a], [b]) => Buffer.compare(a, b));
      const { disk, tool } = await prepared({ ...sample, entries: { ...sample.entries, alarm: alarms, meta } });
      const restored = await restoreSnapshot(tool, restoreDefaults);
      const backend = openAt(disk, '/out/member/snap/db.store');
      expect(backend.get('meta', utf8Bytes('tsetcdDamagedRows'))).toBeUndefined();
      const kinds = backend.entries('alarm').map(([key]) => AlarmMember.decode(key).alarm);
      expect(kinds).toEqual(wasDamaged ? [AlarmType.NOSPACE] : [AlarmType.NOSPACE, AlarmType.CORRUPT]);
      expect(restored.alarms).toEqual(kinds);
      backend.abandon();
    }
  });

  it('writes the WAL and raft snapshot for each member of a three-member cluster', async () => {
    const { disk, tool } = await prepared();
    const urls = ['http://10.0.0.1:2380', 'http://10.0.0.2:2380', 'http://10.0.0.3:2380'];
    const initialCluster = urls.map((u, i) => `m${i + 1}=${u}`).join(',');
    const results = [];
    for (const [i, url] of urls.entries())
      results.push(
        await restoreSnapshot(tool, {
          ...restoreDefaults,
          name: `m${i + 1}`,
          dataDir: `/out${i}/`,
          walDir: i === 2 ? '/wal2' : '',
          initialCluster,
          initialAdvertisePeerUrls: url,
        }),
      );
    const ids = urls
      .map((u) => computeMemberId({ peerUrls: [u], clusterToken: 'token' }))
      .sort((a, b) => (a < b ? -1 : 1));
    for (const [i, result] of results.entries()) {
      const wal = readWal(disk, i === 2 ? '/wal2' : `/out${i}/member/wal`, { index: 3, term: 1 });
      expect(Metadata.decode(wal.metadata)).toMatchObject({
        NodeID: result.memberId,
        ClusterID: computeClusterId(ids),
      });
      expect(wal.hardState).toEqual({ term: 1, vote: ids[0], commit: 3 });
      expect(wal.snapshots.at(-1)).toMatchObject({ index: 3, term: 1, confState: { voters: ids } });
      const whole = readWal(disk, i === 2 ? '/wal2' : `/out${i}/member/wal`, { index: 0, term: 0 });
      expect(whole.entries.map((e) => decodeConfChangeEntry(e)?.changes[0]?.nodeId)).toEqual(ids);
      const snapshotter = new Snapshotter({ disk, dir: `/out${i}/member/snap`, log: silentLog });
      const snapshot = snapshotter.load(snapshotter.names()[0]!);
      expect(snapshot?.metadata).toMatchObject({ index: 3, term: 1, confState: { voters: ids } });
      expect(Buffer.from(snapshot?.data ?? []).toString()).toContain(
        `/0/members/${formatIdAsHex(result.memberId)}/raftAttributes`,
      );
    }
    expect(new Set(results.map((r) => r.memberId)).size).toBe(3);
    expect(disk.stat('/out2/member/wal')).toBeUndefined();
  });

  it('bumps the revision and marks earlier revisions as compacted', async () => {
    const { disk, tool } = await prepared();
    const { revision } = await restoreSnapshot(tool, {
      ...restoreDefaults,
      bumpRevision: 1_000_000_000,
      markCompacted: true,
    });
    expect(revision).toBe(1_000_000_006);
    const backend = openAt(disk, '/out/member/snap/db.store');
    const { rows } = contentOfBackend(backend);
    expect(rows.at(-1)).toMatchObject({ main: 1_000_000_006, sub: 0, tombstone: false, value: Buffer.alloc(0) });
    expect(backend.lastMain).toBe(1_000_000_006);
    const scheduled = Buffer.from(backend.get('meta', utf8Bytes('scheduledCompactRev')) ?? []);
    expect(scheduled.readBigUInt64BE(0)).toBe(1_000_000_006n);
    expect(scheduled.length).toBe(17);
    expect(Buffer.from(backend.get('meta', utf8Bytes('finishedCompactRev')) ?? []).readBigUInt64BE(0)).toBe(3n);
    backend.abandon();
  });

  it('restores randomly generated snapshots without loss', async () => {
    for (let seed = 1; seed <= 5; seed++) {
      const random = randomContent(new SeededRandom(seed), 300);
      const content = { rows: random.rows, entries: { ...random.entries, meta: [], members: [], members_removed: [] } };
      const { disk, tool } = await prepared(content);
      await restoreSnapshot(tool, restoreDefaults);
      const backend = openAt(disk, '/out/member/snap/db.store');
      const got = contentOfBackend(backend);
      expect(toComparable({ rows: got.rows, entries: { ...got.entries, meta: [], members: [] } })).toEqual(
        toComparable(content),
      );
      backend.abandon();
    }
  });

  it('accepts a revision bump for an empty store', async () => {
    const { disk, tool } = await prepared({ rows: [], entries: {} });
    await restoreSnapshot(tool, { ...restoreDefaults, bumpRevision: 1, markCompacted: true });
    const backend = openAt(disk, '/out/member/snap/db.store');
    expect(backend.lastMain).toBe(1);
    backend.abandon();
  });

  it('S-121: rejects modified, truncated and non-snapshot files', async () => {
    const flipped = await problem({}, (b) => {
      b[5000] = (b[5000] as number) ^ 4;
      return b;
    });
    expect(flipped.message).toMatch(/^expected sha256 \[\d+( \d+){31}\], got \[\d+( \d+){31}\]$/);
    expect(flipped.hint).toContain('/s.db');
    const cut = await problem({}, (b) => b.subarray(0, b.length - 100));
    expect(cut.message).toBe('snapshot missing hash but --skip-hash-check=false');
    expect(cut.hint).toContain('/s.db');
    const short = await problem({ skipHashCheck: true }, (b) => b.subarray(0, b.length - 5000));
    expect(short.message).toContain('/s.db');
    expect((await problem({ skipHashCheck: true }, () => Buffer.alloc(1024))).message).toBe('invalid database');
    expect((await problem({ skipHashCheck: true }, () => Buffer.alloc(7))).message).toBe(
      'seek /s.db: invalid argument',
    );
    expect((await problem({ path: '/none.db' })).message).toBe('open /none.db: no such file or directory');
  });

  it('accepts a plain database copy with --skip-hash-check', async () => {
    const { disk, tool } = await prepared();
    writeDiskFile(disk, '/plain.db', readDiskFile(disk, '/s.db').subarray(0, -32));
    await restoreSnapshot(tool, { ...restoreDefaults, path: '/plain.db', skipHashCheck: true });
    // A tsetcd data directory is also accepted as the source.
    await restoreSnapshot(tool, { ...restoreDefaults, path: '/out', dataDir: '/again', skipHashCheck: true });
    const backend = openAt(disk, '/again/member/snap/db.store');
    expect(contentOfBackend(backend).rows.length).toBe(sample.rows.length);
    backend.abandon();
  });

  it("rejects an invalid cluster configuration with etcd's messages", async () => {
    expect((await problem({ name: 'zed' })).message).toBe(
      'couldn\'t find local name "zed" in the initial cluster configuration',
    );
    expect((await problem({ initialCluster: 'm1=bad' })).message).toBe(
      'URL scheme must be http, https, unix, or unixs: bad',
    );
    expect((await problem({ initialAdvertisePeerUrls: 'http://10.0.0.9:2380' })).message).toContain(
      '--initial-cluster has m1=http://10.0.0.1:2380 but missing from --initial-advertise-peer-urls=http://10.0.0.9:2380',
    );
    expect((await problem({ initialCluster: 'm1=http://10.0.0.1:2380,m2=http://10.0.0.1:2380' })).message).toContain(
      'duplicate url',
    );
    for (const half of [{ bumpRevision: 5 }, { markCompacted: true }]) {
      const e = await problem(half);
      expect(e.message).toBe('--mark-compacted required if --revision-bump > 0');
      expect(e.exitCode).toBe(128);
    }
  });

  it('rejects a copy of the placeholder db file and names what to copy instead', async () => {
    const { disk, tool } = await prepared();
    await restoreSnapshot(tool, restoreDefaults);
    writeDiskFile(disk, '/copy.db', readDiskFile(disk, '/out/member/snap/db'));
    const again = { ...restoreDefaults, path: '/copy.db', skipHashCheck: true, dataDir: '/again' };
    const explanation = withReason('placeholderFile', '/copy.db', 'snapshot save', 'member/snap/db.store');
    await expect(restoreSnapshot(tool, again)).rejects.toThrow(explanation);
    await expect(readSnapshotStatus(tool, '/copy.db')).rejects.toThrow(explanation);
    expect(disk.stat('/again')).toBeUndefined();
  });

  it('exports a bbolt file for etcd that tsetcd need not convert at start-up', async () => {
    const { disk, tool } = await prepared();
    await restoreSnapshot(tool, { ...restoreDefaults, exportsBbolt: true });
    writeDiskFile(disk, '/copy.db', readDiskFile(disk, '/out/member/snap/db'));
    const { hash, revision } = await readSnapshotStatus(tool, '/out/member/snap/db.store');
    expect(await readSnapshotStatus(tool, '/copy.db')).toMatchObject({ hash, revision });
    expect(reconcileDatabaseFile(disk, '/out/member/snap')).toBe('store');
  });

  it('exports a bbolt file distinguishable from another restore of the same size', async () => {
    const { disk, tool } = await prepared();
    const restoreAt = (wall: number, options: Partial<SnapshotRestoreOptions>): Promise<unknown> => {
      const clock = Object.assign(new RealClock(), { wall: () => wall });
      return restoreSnapshot({ ...tool, clock }, { ...restoreDefaults, exportsBbolt: true, ...options });
    };
    await restoreAt(1000, {});
    await restoreAt(2000, { dataDir: '/bumped', bumpRevision: 1000, markCompacted: true });
    writeDiskFile(disk, '/out/member/snap/db', readDiskFile(disk, '/bumped/member/snap/db'));
    expect(reconcileDatabaseFile(disk, '/out/member/snap')).toBe('changed');
  });

  it('rejects a non-empty directory, and leaves a failed restore marked as incomplete', async () => {
    const { disk, tool } = await prepared();
    writeDiskFile(disk, '/s.db', readDiskFile(disk, '/s.db').subarray(0, -100));
    await expect(restoreSnapshot(tool, restoreDefaults)).rejects.toThrow('missing hash');
    expect(disk.stat('/out/member/snap/db')).toBeDefined();
    const message = 'data-dir "/out" not empty or could not be read';
    const hint = async (): Promise<unknown> => restoreSnapshot(tool, restoreDefaults).catch((e: unknown) => e);
    expect(await hint()).toMatchObject({ message, reason: 'dataDirIncomplete' });
    disk.unlink('/out/member/incomplete');
    expect(await hint()).toMatchObject({ message, reason: 'dataDirHasMember' });
    disk.rename('/out/member', '/out/lost+found');
    expect(await hint()).toMatchObject({ message, hint: expect.stringContaining('lost+found') as string });
    disk.rename('/out/lost+found', '/out/member');
    disk.open('/out/member/incomplete', { write: true, create: true }).close();
    disk.mkdir('/wal', 0o700);
    await expect(restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/o2', walDir: '/wal' })).rejects.toThrow(
      'wal-dir "/wal" exists',
    );
    // A server refuses to open the incomplete directory.
    expect(() => openDataDir(disk, resolveDataDirPaths({ dataDir: '/out', walDir: '' }), silentLog)).toThrow(
      UnusableDataError,
    );
  });
});

it('openDataDir treats a restore in progress as in use, not as an abandoned restore', async () => {
  const { disk, tool } = await prepared();
  const { complete, release } = createIncompleteDataDir(disk, '/out', '');
  const open = (): unknown => openDataDir(disk, resolveDataDirPaths({ dataDir: '/out', walDir: '' }), silentLog);
  expect(open).toThrow(DataDirLockedError);
  expect(() => createIncompleteDataDir(disk, '/out', '')).toThrow(OfflineToolError);
  await expect(restoreSnapshot(tool, restoreDefaults)).rejects.toThrow(withReason('dataDirBeingWritten'));
  release();
  expect(open).toThrow(UnusableDataError);
  complete();
  // Simulate a second restore that found the directory empty before the first one filled it.
  expect(() => createIncompleteDataDir(disk, '/out', '')).toThrow('not empty');
  expect(open).not.toThrow();
});

describe('a crash in the middle of a restore', () => {
  it('leaves a data directory that is either complete or rejected at start-up', async () => {
    const snapshot = await buildSnapshot(sample);
    const real = new RealClock();
    let whole = 0;
    let refused = 0;
    // Crash twice at each disk operation: once keeping a random part of the unsynced writes, and once keeping all.
    for (let n = 2; ; n++) {
      const crashAt = n >> 1;
      // Pending callbacks must not run after the simulated crash.
      let alive = true;
      const clock: Clock = {
        mono: () => real.mono(),
        wall: () => real.wall(),
        after: (ms, fn) => real.after(ms, () => alive && fn()),
        every: (ms, fn) => real.every(ms, () => alive && fn()),
        defer: (fn) => real.defer(() => alive && fn()),
      };
      const disk = new SimDisk({
        clock,
        random: new SeededRandom(n),
        faults: { crashKeeps: n % 2 === 0 ? 'random' : 'all' },
      });
      writeDiskFile(disk, '/s.db', snapshot);
      const synced = disk.open('/s.db', { write: true });
      synced.sync();
      disk.syncDir('/');
      disk.operations = 0;
      disk.crashAt = crashAt;
      let gone: (() => void) | undefined;
      const down = new Promise<'crashed'>((resolve) => (gone = () => resolve('crashed')));
      disk.onCrash = () => gone?.();
      const outcome = await Promise.race([
        restoreSnapshot({ ...toolContext(disk), clock }, restoreDefaults).then(
          () => 'done' as const,
          (error: unknown) => {
            if (!(error instanceof SimCrash)) throw error;
            return 'crashed' as const;
          },
        ),
        down,
      ]);
      const crashed = outcome === 'crashed';
      alive = false;
      disk.crashAt = undefined;
      if (!crashed) {
        disk.crash();
        check(disk, true);
        break;
      }
      if (disk.stat('/out') === undefined) continue;
      if (check(disk, false)) whole++;
      else refused++;
    }
    expect(refused).toBeGreaterThan(15);
    expect(whole).toBeGreaterThan(0);
  });

  /** Checks the data directory after a crash, and returns whether it is complete. */
  function check(disk: SimDisk, mustBeWhole: boolean): boolean {
    const paths = resolveDataDirPaths({ dataDir: '/out', walDir: '' });
    // Nothing was written yet, so a server would find an empty directory, as before the restore.
    if (disk.stat(paths.snapDir) === undefined || disk.list(paths.snapDir).length === 0) {
      expect(mustBeWhole).toBe(false);
      return false;
    }
    try {
      openDataDir(disk, paths, silentLog).release();
    } catch (error) {
      expect(error).toBeInstanceOf(UnusableDataError);
      expect(mustBeWhole).toBe(false);
      return false;
    }
    const backend = openAt(disk, paths.backendDir);
    expect(toComparable({ rows: contentOfBackend(backend).rows, entries: {} })).toEqual(
      toComparable({ rows: sample.rows, entries: {} }),
    );
    expect(backend.consistentIndex).toBe(1);
    backend.abandon();
    expect(readWal(disk, paths.walDir, { index: 1, term: 1 }).hardState.commit).toBe(1);
    return true;
  }
});
