// Tests offline operations on data directories: defragmentation, storage versions, and migration between etcd and
// tsetcd.
import { describe, expect, it } from 'vitest';
import { utf8Bytes, utf8Text } from '../../../../src/base/bytes.ts';
import { DiskError, type DiskFile, type DiskLock, type FileOpenOptions } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import {
  DataDirLockedError,
  resolveDataDirPaths,
  UnusableDataError,
  openDataDir,
} from '../../../../src/server/bootstrap/data-dir.ts';
import { replaceByPlaceholder } from '../../../../src/server/bootstrap/database-file.ts';
import { reconcileDatabaseFile } from '../bootstrap/reconcile.ts';
import { convertEtcdDatabaseInPlace } from '../../../../src/server/offline/adopt.ts';
import { defragDataDir } from '../../../../src/server/offline/defrag.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import { migrateFromEtcd, migrateToEtcd, readRaftState } from '../../../../src/server/offline/migrate-data-dir.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import { migrateStorageVersion, parseTargetVersion } from '../../../../src/server/offline/storage-version.ts';
import { writeStoreAsBoltFile } from '../../../../src/server/offline/write-bolt.ts';
import type { BucketName } from '../../../../src/store/backend.ts';
import { BoltReader } from '../../../../src/store/bbolt/bolt-reader.ts';
import { BoltStore } from '../../../../src/store/bbolt/bolt-store.ts';
import { buildBackend } from '../../../../src/store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../../../src/store/revlog/log-backend.ts';
import { encodeConfStateJson, encodeMetaIndex } from '../../../../src/store/revlog/meta.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { type Entry, EntryType } from '../../../../src/raft/types.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { toComparable } from '../../store/bbolt/harness.ts';
import {
  contentOfBackend,
  newDisk,
  openAt,
  put,
  restoreDefaults,
  sample,
  buildSnapshot,
  writeDiskFile,
  toolContext,
  readTree,
} from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

async function members(): Promise<{ disk: ReturnType<typeof newDisk>; tool: ReturnType<typeof toolContext> }> {
  const disk = newDisk();
  writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
  const tool = toolContext(disk);
  await restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/ts' });
  await migrateToEtcd(tool, { dataDir: '/ts', walDir: '', to: '/etcd', toWalDir: '' });
  return { disk, tool };
}

const plainMove = { walDir: '', toWalDir: '' };

describe('data directory migration', () => {
  it('preserves all data to etcd and back, and leaves the source unchanged', async () => {
    const { disk, tool } = await members();
    const before = readTree(disk, '/ts');
    const etcdBefore = readTree(disk, '/etcd');
    const there = await migrateToEtcd(tool, { dataDir: '/ts', ...plainMove, to: '/etcd2' });
    expect(readTree(disk, '/ts')).toEqual(before);
    expect(disk.stat('/etcd/member/snap/db')?.isDirectory).toBe(false);
    const back = await migrateFromEtcd(tool, { dataDir: '/etcd/', walDir: '', to: '/back', toWalDir: '/walback' });
    expect(readTree(disk, '/etcd')).toEqual(etcdBefore);
    expect(back).toEqual(there);
    expect(back).toMatchObject({ revision: 6, rows: 7, consistentIndex: 1 });
    expect(Object.values(readTree(disk, '/walback'))).toEqual(Object.values(readTree(disk, '/ts/member/wal')));
    const [a, b] = ['/ts', '/back'].map((d) => {
      const backend = openAt(disk, `${d}/member/snap/db.store`);
      const content = contentOfBackend(backend);
      backend.abandon();
      return content;
    });
    expect(toComparable(b ?? sample)).toEqual(toComparable(a ?? sample));
    expect(await computeOfflineHashKv(tool, '/back', 0)).toEqual(await computeOfflineHashKv(tool, '/s.db', 0));
    openDataDir(disk, resolveDataDirPaths({ dataDir: '/back', walDir: '/walback' }), silentLog).release();
  });

  it("ignores a stale ConfState from before etcd's last restore", async () => {
    const { disk, tool } = await members();
    const path = '/etcd/member/snap/db';
    const file = disk.open(path, { write: false });
    const content = new BoltStore(new BoltReader(file));
    const stale = encodeConfStateJson({
      voters: [5n, 6n, 7n],
      learners: [],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    });
    const entries = (bucket: BucketName): [Uint8Array, Uint8Array][] =>
      content.entries(bucket).map(([key, value]) => [key, utf8Text(key) === 'confState' ? stale : value]);
    await writeStoreAsBoltFile(tool, { rows: () => content.rows(), entries }, path, { replaced: file });
    const { memberId } = await migrateFromEtcd(tool, { dataDir: '/etcd', ...plainMove, to: '/back' });
    const backend = openAt(disk, '/back/member/snap/db.store');
    expect(backend.confState?.voters).toEqual([memberId]);
    backend.abandon();
  });

  it('requires --whole-cluster for a member of a cluster older than 3.6', async () => {
    const { disk, tool } = await members();
    const path = '/etcd/member/snap/db';
    const file = disk.open(path, { write: false });
    const content = new BoltStore(new BoltReader(file));
    const other: [Uint8Array, Uint8Array] = [
      utf8Bytes('abc'),
      utf8Bytes('{"id":2748,"peerURLs":["http://10.0.0.2:2380"],"name":"m2"}'),
    ];
    const entries = (bucket: BucketName): [Uint8Array, Uint8Array][] => {
      if (bucket === 'cluster') return [[utf8Bytes('clusterVersion'), utf8Bytes('3.4.0')]];
      return bucket === 'members' ? [...content.entries(bucket), other] : content.entries(bucket);
    };
    await writeStoreAsBoltFile(tool, { rows: () => content.rows(), entries }, path, { replaced: file });
    const move = { dataDir: '/etcd', ...plainMove, to: '/back' };
    await expect(migrateFromEtcd(tool, move)).rejects.toThrow(withReason('clusterTooOld', '3.6'));
    expect(disk.stat('/back')).toBeUndefined();
    await migrateFromEtcd(tool, { ...move, wholeCluster: true });
  });

  it('rejects a wrong source format, a non-empty target, and a missing or mismatched WAL', async () => {
    const { disk, tool } = await members();
    await expect(migrateFromEtcd(tool, { dataDir: '/ts', ...plainMove, to: '/x' })).rejects.toThrow(
      withReason('alreadyMigrated', '/ts ', ' tsetcd '),
    );
    await expect(migrateToEtcd(tool, { dataDir: '/etcd', ...plainMove, to: '/x' })).rejects.toThrow(
      withReason('alreadyMigrated', '/etcd ', ' etcd '),
    );
    await expect(migrateFromEtcd(tool, { dataDir: '/etcd', ...plainMove, to: '/ts' })).rejects.toThrow(
      'data-dir "/ts" not empty',
    );
    await expect(migrateFromEtcd(tool, { dataDir: '/none', ...plainMove, to: '/x' })).rejects.toThrow(
      'stat /none/member/snap/db: no such file or directory',
    );
    await expect(migrateFromEtcd(tool, { dataDir: '/etcd', ...plainMove, walDir: '/w', to: '/x' })).rejects.toThrow(
      'stat /w:',
    );
    expect(disk.stat('/x')).toBeUndefined();
    // Make the store's applied index higher than the end of the WAL.
    const path = '/etcd/member/snap/db';
    const file = disk.open(path, { write: false });
    const content = new BoltStore(new BoltReader(file));
    const entries = (bucket: BucketName): [Uint8Array, Uint8Array][] =>
      content
        .entries(bucket)
        .map(([key, value]) => [key, utf8Text(key) === 'consistent_index' ? encodeMetaIndex(99) : value]);
    await writeStoreAsBoltFile(tool, { rows: () => content.rows(), entries }, path, { replaced: file });
    await expect(migrateFromEtcd(tool, { dataDir: '/etcd', ...plainMove, to: '/x' })).rejects.toThrow(
      withReason('walBehindStore', 1, 99),
    );
    expect(disk.stat('/x')).toBeUndefined();
  });

  it('drops legacy v2 requests from the WAL when migrating to etcd', async () => {
    const { disk, tool } = await members();
    const paths = resolveDataDirPaths({ dataDir: '/ts', walDir: '' });
    const wal = { disk, clock: new RealClock(), dir: paths.walDir, log: silentLog, onFatal: () => undefined };
    const opened = WAL.open(wal, { index: 1, term: 1 });
    const entry = (index: number, data: Uint8Array): Entry => ({
      Type: EntryType.EntryNormal,
      Term: 1,
      Index: index,
      Data: data,
    });
    const former = Buffer.from('080112035055541a0a2f302f6d656d6265727322027b7d', 'hex');
    const request = Buffer.from('a20602080122030a016b', 'hex');
    await new Promise<void>((resolve) =>
      opened.wal.save([entry(2, former), entry(3, request)], { ...opened.hardState, commit: 3 }, true, resolve),
    );
    await opened.wal.close();
    const backend = openAt(disk, paths.backendDir);
    backend.setConsistentIndex(2, 1);
    await backend.close();

    const moved = await migrateToEtcd(tool, { dataDir: '/ts', ...plainMove, to: '/etcd2' });
    const raft = readRaftState(tool, resolveDataDirPaths({ dataDir: '/etcd2', walDir: '' }));
    expect(raft.snapshot?.metadata).toMatchObject({ index: 2, term: 1, confState: { voters: [moved.memberId] } });
    expect(raft.wal.entries.map((e) => Buffer.from(e.Data))).toEqual([request]);
    expect(raft.wal.hardState).toMatchObject({ term: 1, commit: 3 });
    expect(await migrateFromEtcd(tool, { dataDir: '/etcd2', ...plainMove, to: '/back' })).toEqual(moved);
  });

  it('times out when another process has locked the directory', async () => {
    const { disk, tool } = await members();
    const wal = disk.list('/etcd/member/wal')[0] as string;
    const held = disk.open(`/etcd/member/wal/${wal}`, { write: true });
    held.lock();
    await expect(migrateFromEtcd(tool, { dataDir: '/etcd', ...plainMove, to: '/x' })).rejects.toThrow('timeout');
    held.close();
    const lock = disk.lock('/ts/member/lock');
    await expect(migrateToEtcd(tool, { dataDir: '/ts', ...plainMove, to: '/x' })).rejects.toThrow('timeout');
    lock?.release();
  });

  it('waits for the lock indefinitely when the timeout is 0', async () => {
    const { disk, tool } = await members();
    const wal = disk.list('/etcd/member/wal')[0] as string;
    const held = disk.open(`/etcd/member/wal/${wal}`, { write: true });
    held.lock();
    let waits = 0;
    const clock = new RealClock();
    const after = clock.after.bind(clock);
    clock.after = (ms, fn) => {
      if (++waits === 3) held.close();
      return after(Math.min(ms, 1), fn);
    };
    await migrateFromEtcd({ ...tool, clock, lockTimeoutMs: 0 }, { dataDir: '/etcd', ...plainMove, to: '/x' });
    expect(waits).toBeGreaterThanOrEqual(3);
  });

  it("converts etcd's database in place unless it is in use or does not match the WAL", async () => {
    const { disk, tool } = await members();
    const paths = resolveDataDirPaths({ dataDir: '/etcd', walDir: '' });
    expect(reconcileDatabaseFile(disk, paths.snapDir)).toBe('foreign');
    const held = disk.open(`/etcd/member/wal/${disk.list('/etcd/member/wal')[0] as string}`, { write: true });
    held.lock();
    await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toBeInstanceOf(DataDirLockedError);
    held.close();
    await convertEtcdDatabaseInPlace(tool, paths);
    replaceByPlaceholder(disk, paths.snapDir);
    expect(reconcileDatabaseFile(disk, paths.snapDir)).toBe('store');
    expect(disk.list(paths.snapDir).filter((n) => n.startsWith('db'))).toEqual(['db', 'db.store']);
    const backend = openAt(disk, paths.backendDir);
    const original = openAt(disk, '/ts/member/snap/db.store');
    expect(toComparable(contentOfBackend(backend))).toEqual(toComparable(contentOfBackend(original)));
    for (const b of [backend, original]) b.abandon();

    const rotten = resolveDataDirPaths({ dataDir: '/rotten', walDir: '/etcd/member/wal' });
    disk.mkdir(rotten.snapDir, 0o700);
    disk.open(rotten.databaseFile, { write: true, create: true }).write(new Uint8Array(16384), 0);
    await expect(convertEtcdDatabaseInPlace(tool, rotten)).rejects.toBeInstanceOf(UnusableDataError);
    expect(disk.stat(rotten.databaseFile)).toMatchObject({ isDirectory: false, bytes: 16384 });
  });
});

/** A disk that denies access under `closed`, like a read-only mount or another user's directory. */
class ClosedDisk extends MemoryDisk {
  closed = '';
  #look(op: string, path: string): void {
    if (this.closed !== '' && path.startsWith('/ts')) throw new DiskError({ code: this.closed, op, path });
  }
  override lock(path: string): DiskLock | undefined {
    this.#look('lock', path);
    return super.lock(path);
  }
  override open(path: string, options: FileOpenOptions): DiskFile {
    if (options.write) this.#look('open', path);
    return super.open(path, options);
  }
}

describe('offline tools on a read-only data directory', () => {
  it.each(['EROFS', 'EACCES'])('read it but fail to defragment it (%s)', async (code) => {
    const disk = new ClosedDisk(new RealClock());
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const tool = toolContext(disk);
    await restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/ts' });
    disk.lock('/ts/member/lock')?.release();
    disk.closed = code;
    const hash = await computeOfflineHashKv(tool, '/s.db', 0);
    expect(await computeOfflineHashKv(tool, '/ts', 0)).toEqual(hash);
    expect((await readSnapshotStatus(tool, '/ts')).revision).toBe(6);
    await migrateToEtcd(tool, { dataDir: '/ts', ...plainMove, to: '/etcd' });
    expect(await computeOfflineHashKv(tool, '/etcd', 0)).toEqual(hash);
    await restoreSnapshot(tool, {
      ...restoreDefaults,
      path: '/ts/member/snap/db',
      skipHashCheck: true,
      dataDir: '/again',
    });
    expect(await computeOfflineHashKv(tool, '/again', 0)).toEqual(hash);
    await expect(defragDataDir(tool, '/ts')).rejects.toThrow(
      code === 'EROFS' ? 'read-only file system' : 'permission denied',
    );
  });
});

describe('defragDataDir', () => {
  it('preserves the content of both tsetcd and etcd directories', async () => {
    const { disk, tool } = await members();
    const hash = await computeOfflineHashKv(tool, '/s.db', 0);
    for (const dir of ['/ts', '/etcd']) {
      const { bytesBefore, bytesAfter } = await defragDataDir(tool, dir);
      // There is no space to reclaim. The 4096 bytes allow for the commit that the defragmentation itself writes.
      expect(bytesAfter).toBeLessThanOrEqual(bytesBefore + 4096);
      expect(await computeOfflineHashKv(tool, dir, 0)).toEqual(hash);
      expect(disk.list(`${dir}/member/snap`).filter((n) => n.startsWith('db'))).toEqual(
        dir === '/ts' ? ['db', 'db.store'] : ['db'],
      );
    }
    await expect(defragDataDir(tool, 'missing')).rejects.toThrow(
      'Failed to defragment etcd data[missing] (stat missing/member/snap/db: no such file or directory)',
    );
  });
});

describe('storage version migration', () => {
  it('changes the version of both tsetcd and etcd directories', async () => {
    const { tool } = await members();
    const hash = await computeOfflineHashKv(tool, '/s.db', 0);
    for (const dataDir of ['/ts', '/etcd']) {
      const version = async (): Promise<string> => (await readSnapshotStatus(tool, dataDir)).version;
      const to = (text: string, force = false): Promise<unknown> =>
        migrateStorageVersion(tool, { dataDir, target: parseTargetVersion(text), force });
      expect(await to('3.7')).toEqual({ from: '3.7', to: '3.7' });
      expect(await to('3.6')).toEqual({ from: '3.7', to: '3.6' });
      expect(await version()).toBe('3.6.0');
      expect(await to('3.5')).toEqual({ from: '3.6', to: '3.5' });
      expect(await version()).toBe('');
      expect(await to('3.5')).toEqual({ from: '3.5', to: '3.5' });
      expect(await to('3.7')).toEqual({ from: '3.5', to: '3.7' });
      expect(await version()).toBe('3.7.0');
      await expect(to('3.8')).rejects.toThrow('cannot create migration plan: version "3.8.0" is not supported');
      await expect(to('4.0')).rejects.toThrow(
        'cannot create migration plan: changing major storage version is not supported',
      );
      expect(await version()).toBe('3.7.0');
      const logged: unknown[] = [];
      const info = (message: string): unknown => logged.push(message);
      const log = {
        ...tool.log,
        info,
        warn: (message: string, fields?: object) => logged.push([message, fields]),
      } as typeof tool.log;
      await migrateStorageVersion({ ...tool, log }, { dataDir, target: parseTargetVersion('3.8'), force: true });
      expect(logged).toEqual([
        'normal migrate failed, trying with force',
        ['forcefully set storage version', { 'storage-version': '3.8' }],
      ]);
      expect(await version()).toBe('3.8.0');
      expect(await computeOfflineHashKv(tool, dataDir, 0)).toEqual(hash);
    }
  });

  it("rejects invalid target versions with etcdutl's messages", () => {
    expect(parseTargetVersion('3.6')).toEqual({ major: 3, minor: 6 });
    for (const [text, message] of [
      ['3', 'wrong target version format, expected "X.Y", got "3"'],
      ['3.6.1', 'wrong target version format, expected "X.Y", got "3.6.1"'],
      ['a.b', 'failed to parse target version: strconv.ParseInt: parsing "a": invalid syntax'],
      ['3.4', 'target version "3.4" not supported. Minimal "3.5"'],
    ] as const)
      expect(() => parseTargetVersion(text)).toThrow(message);
  });
});

describe('a store built offline', () => {
  it('reopens with all its data wherever the segment boundaries fall', async () => {
    const clock = new RealClock();
    const row = put(2, 0, 'k', 'v'.repeat(3000));
    for (let rows = 900; rows < 1500; rows += 61) {
      const disk = newDisk();
      disk.mkdir('/d', 0o700);
      const options = { ...defaultBackendOptions, segmentBytes: 64 * 1024, disk, clock, log: silentLog, dir: '/d/db' };
      const builder = buildBackend(options);
      for (let i = 0; i < rows; i++) {
        builder.addRow({ ...row, main: i + 2 });
        builder.addEntry('lease', utf8Bytes(`l${i}`), row.value.subarray(0, 100));
      }
      await builder.finish();
      const backend = openAt(disk, '/d/db');
      expect(backend.rowCount).toBe(rows);
      expect(backend.entries('lease').length).toBe(rows);
      backend.abandon();
    }
  });
});
