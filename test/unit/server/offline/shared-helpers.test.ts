// Tests the offline tools' shared helpers for paths, digests and error messages, and that every tool closes its files.
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { DiskError, type DiskFile, type DiskLock, type FileOpenOptions } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { checkSnapshotRestorable } from '../../../../src/server/offline/check-snapshot.ts';
import { defragDataDir } from '../../../../src/server/offline/defrag.ts';
import { toOfflineToolError, formatDiskError, OfflineToolError } from '../../../../src/server/offline/errors.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import { migrateFromEtcd, migrateToEtcd } from '../../../../src/server/offline/migrate-data-dir.ts';
import { stripTrailingSlashes } from '../../../../src/server/bootstrap/data-dir.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { readSnapshotFileLayout, verifySnapshotDigest } from '../../../../src/server/offline/snapshot-file.ts';
import { readSnapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import { migrateStorageVersion } from '../../../../src/server/offline/storage-version.ts';
import { forceSingleMemberCluster, readSurvivingMember } from '../../../../src/server/offline/survivor.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import { parentDirPath } from '../../../../src/store/files.ts';
import { BoltFormatError } from '../../../../src/store/bbolt/bolt-reader.ts';
import { restoreDefaults, sample, buildSnapshot, writeDiskFile, toolContext } from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

it('parentDirPath and stripTrailingSlashes handle relative, absolute and root paths', () => {
  expect(['a', '/a', '/a/b', 'a/b/c'].map(parentDirPath)).toEqual(['.', '/', '/a', 'a/b']);
  expect(['a', 'a/', '/a//', '/', '//'].map(stripTrailingSlashes)).toEqual(['a', 'a', '/a', '/', '/']);
});

describe('snapshot file reading', () => {
  const disk = new MemoryDisk(new RealClock());
  const fileOf = (bytes: Uint8Array): DiskFile => {
    writeDiskFile(disk, '/f', bytes);
    return disk.open('/f', { write: false });
  };

  it.each([
    [32, 0, true],
    [511, 511, false],
    [512, 512, false],
    [543, 543, false],
    [544, 512, true],
    [545, 545, false],
  ])('detects from its size whether a file of %d bytes ends in a digest', (bytes, databaseBytes, hasDigest) => {
    const { databaseBytes: found, digest } = readSnapshotFileLayout(fileOf(Buffer.alloc(bytes, 7)));
    expect([found, digest === undefined ? undefined : [...digest]]).toEqual([
      databaseBytes,
      hasDigest ? Array(32).fill(7) : undefined,
    ]);
  });

  it('rejects a file shorter than a digest', () => {
    expect(() => readSnapshotFileLayout(fileOf(Buffer.alloc(31)))).toThrow('seek /f: invalid argument');
  });

  it.each(['tsetcdDI', 'tsetcdBK'])(
    'rejects a backup file that starts with %s and suggests backup fetch',
    async (begin) => {
      const bytes = Buffer.alloc(4096 + 32);
      bytes.write(begin);
      const why = withReason('backupNotSnapshot', '/f', 'tsetcd backup fetch');
      expect(() => readSnapshotFileLayout(fileOf(bytes))).toThrow(why);
      await expect(readSnapshotStatus(toolContext(disk), '/f')).rejects.toThrow(why);
    },
  );

  it('verifies the digest in chunks and reports progress', async () => {
    const database = Buffer.alloc(2 * 1024 * 1024 + 512, 'x');
    const reported: unknown[] = [];
    const tool = { ...toolContext(disk), progress: (p: unknown) => reported.push(p) };
    const file = fileOf(Buffer.concat([database, createHash('sha256').update(database).digest()]));
    await verifySnapshotDigest(tool, file, readSnapshotFileLayout(file));
    const totalBytes = database.length;
    expect(reported).toEqual(
      [1024 * 1024, 2 * 1024 * 1024, totalBytes].map((bytes) => ({ what: 'verify', bytes, totalBytes })),
    );
    await expect(verifySnapshotDigest(tool, file, { databaseBytes: 1e9, digest: Buffer.alloc(32) })).rejects.toThrow(
      'read /f: unexpected EOF',
    );
    await expect(verifySnapshotDigest(tool, file, { databaseBytes: 512, digest: Buffer.alloc(32) })).rejects.toThrow(
      'expected sha256 [0 0 0',
    );
  });
});

it('toOfflineToolError wraps disk and store errors and passes programming errors through', () => {
  const full = new DiskError({ code: 'ENOSPC', op: 'write', path: '/a' });
  expect([
    formatDiskError(full),
    formatDiskError(full, 'open', '/b'),
    formatDiskError(new DiskError({ code: 'EODD', op: 'sync', path: '/a' })),
  ]).toEqual(['write /a: no space left on device', 'open /b: no space left on device', 'sync /a: EODD']);
  expect(toOfflineToolError(full)).toMatchObject({
    message: 'write /a: no space left on device',
    exitCode: 1,
    cause: full,
  });
  const mistake = new TypeError('x');
  expect(toOfflineToolError(mistake)).toBe(mistake);
  const known = new OfflineToolError('y', { exitCode: 128 });
  expect(toOfflineToolError(known)).toBe(known);
  expect(BoltFormatError.name).toBe('BoltFormatError');
});

/** A disk that tracks open files and held locks. */
class CountingDisk extends MemoryDisk {
  readonly held = new Set<object>();

  #until<T extends object>(it: T, name: keyof T): T {
    const end = (it[name] as () => void).bind(it);
    this.held.add(it);
    Object.defineProperty(it, name, {
      value: () => {
        this.held.delete(it);
        end();
      },
    });
    return it;
  }

  override open(path: string, options: FileOpenOptions): DiskFile {
    return this.#until(super.open(path, options), 'close');
  }

  override lock(path: string): DiskLock | undefined {
    const lock = super.lock(path);
    return lock && this.#until(lock, 'release');
  }
}

describe('offline tool cleanup', () => {
  const plain = { walDir: '', toWalDir: '' };
  const target = { target: { major: 3, minor: 6 }, force: false };
  const tools: readonly (readonly [string, (tool: OfflineToolContext, at: string) => Promise<unknown>])[] = [
    ['snapshot status', (tool, at) => readSnapshotStatus(tool, at)],
    ['hashkv', (tool, at) => computeOfflineHashKv(tool, at, 0)],
    ['hashkv of a future revision', (tool, at) => computeOfflineHashKv(tool, at, 1e9)],
    ['defrag', (tool, at) => defragDataDir(tool, at)],
    ['migrate', (tool, at) => migrateStorageVersion(tool, { dataDir: at, ...target })],
    [
      'migrate to an unknown version',
      (tool, at) => migrateStorageVersion(tool, { dataDir: at, target: { major: 3, minor: 99 }, force: false }),
    ],
    ['migrate-to-etcd', (tool, at) => migrateToEtcd(tool, { dataDir: at, ...plain, to: '/new' })],
    ['migrate-from-etcd', (tool, at) => migrateFromEtcd(tool, { dataDir: at, ...plain, to: '/new' })],
    [
      'restore',
      (tool, at) => restoreSnapshot(tool, { ...restoreDefaults, path: at, dataDir: '/new', skipHashCheck: true }),
    ],
    ['restore with a digest', (tool, at) => restoreSnapshot(tool, { ...restoreDefaults, path: at, dataDir: '/new' })],
    ['readSurvivingMember', (tool, at) => readSurvivingMember(tool, at, '')],
    [
      'forceSingleMemberCluster',
      (tool, at) => forceSingleMemberCluster(tool, { dataDir: at, walDir: '', copy: '/copy', peerUrls: [] }),
    ],
  ];

  it.each(tools)('%s closes all its files, on success and on failure', async (_name, run) => {
    const disk = new CountingDisk(new RealClock());
    const tool = toolContext(disk);
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    await restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/ts' });
    await migrateToEtcd(tool, { dataDir: '/ts', ...plain, to: '/etcd' });
    writeDiskFile(disk, '/bad', Buffer.alloc(4096, 1));
    expect(disk.held.size).toBe(0);
    // Each tool succeeds on some of these paths, and fails on the others.
    for (const at of ['/ts', '/etcd', '/s.db', '/bad', '/none', '/']) {
      await run(tool, at).catch((error: unknown) => expect(error).toBeInstanceOf(OfflineToolError));
      expect(disk.held.size, at).toBe(0);
      disk.removeTree('/new');
    }
  });

  it("checkSnapshotRestorable leaves only the caller's file open", async () => {
    const disk = new CountingDisk(new RealClock());
    writeDiskFile(disk, '/s.db', await buildSnapshot(sample));
    const file = disk.open('/s.db', { write: false });
    expect(await checkSnapshotRestorable(toolContext(disk), file)).toMatchObject({ revision: 6 });
    expect(disk.held).toEqual(new Set([file]));
  });
});
