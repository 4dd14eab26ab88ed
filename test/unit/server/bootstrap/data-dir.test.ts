// Tests resolving the paths of a data directory, and the checks when it is opened.
import { beforeEach, describe, expect, it } from 'vitest';
import { type Log, silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import {
  DataDirLockedError,
  resolveDataDirPaths,
  UnusableDataError,
  openDataDir,
} from '../../../../src/server/bootstrap/data-dir.ts';
import { clock } from './harness.ts';

const paths = resolveDataDirPaths({ dataDir: '/srv/data', walDir: '' });
let disk: MemoryDisk;
let warnings: unknown[][];
let log: Log;

beforeEach(() => {
  disk = new MemoryDisk(clock);
  disk.mkdir('/srv', 0o755);
  warnings = [];
  log = { ...silentLog, warn: (message, fields) => void warnings.push([message, Object.values(fields ?? {})[0]]) };
});

it('resolveDataDirPaths puts the WAL in the data directory unless walDir is set', () => {
  expect(paths).toMatchObject({
    snapDir: '/srv/data/member/snap',
    backendDir: '/srv/data/member/snap/db.store',
    databaseFile: '/srv/data/member/snap/db',
    walDir: '/srv/data/member/wal',
  });
  expect(resolveDataDirPaths({ dataDir: 'd', walDir: '/fast' }).walDir).toBe('/fast');
});

it('resolveDataDirPaths ignores trailing slashes', () => {
  expect(resolveDataDirPaths({ dataDir: '/srv/data/', walDir: '/fast//' })).toEqual({ ...paths, walDir: '/fast' });
});

describe('openDataDir', () => {
  it('creates directories with mode 0700, syncs them and takes an exclusive lock', () => {
    const synced: string[] = [];
    const syncDir = disk.syncDir.bind(disk);
    disk.syncDir = (path) => (synced.push(path), syncDir(path));
    const lock = openDataDir(disk, paths, log);
    expect(synced).toEqual(['/srv', '/srv/data', '/srv/data/member']);
    expect(['', '/member', '/member/snap'].map((p) => disk.stat(`/srv/data${p}`)?.mode)).toEqual([0o700, 0o700, 0o700]);
    expect(() => openDataDir(disk, paths, log)).toThrow(DataDirLockedError);
    lock.release();
    openDataDir(disk, paths, log).release();
    expect([synced.length, warnings]).toEqual([3, []]);
  });

  it('syncs "/" or "." when that is the parent of the data directory', () => {
    for (const [dataDir, parent] of [
      ['/data', '/'],
      ['data', '.'],
    ] as const) {
      const synced: string[] = [];
      const own = new MemoryDisk(clock);
      own.syncDir = (path) => synced.push(path);
      openDataDir(own, resolveDataDirPaths({ dataDir, walDir: '' }), log);
      expect(synced[0]).toBe(parent);
    }
  });

  it('warns about loose permissions and unexpected files', () => {
    disk.mkdir('/srv/data', 0o754);
    disk.mkdir('/srv/data/fixtures', 0o700);
    disk.open('/srv/data/notes', { write: true, create: true }).close();
    openDataDir(disk, paths, log);
    expect(warnings).toEqual([
      ['check file permission', expect.stringContaining('"/srv/data" exist, but the permission is "drwxr-xr--"')],
      ['found invalid file under data directory', 'notes'],
    ]);
  });

  it('fails with ENOTDIR if the path is a file', () => {
    disk.open('/srv/data', { write: true, create: true }).close();
    expect(() => openDataDir(disk, paths, log)).toThrow('ENOTDIR');
  });
});

describe('openDataDir with unusable data', () => {
  it('rejects the data directory of a legacy etcd proxy', () => {
    disk.mkdir('/srv/data/proxy', 0o700);
    expect(() => openDataDir(disk, paths, log)).toThrow(UnusableDataError);
  });

  it('rejects a directory marked incomplete and releases the lock', () => {
    disk.mkdir('/srv/data/member', 0o700);
    disk.open('/srv/data/member/incomplete', { write: true, create: true }).close();
    for (let i = 0; i < 2; i++) expect(() => openDataDir(disk, paths, log)).toThrow('/srv/data is incomplete');
    disk.unlink('/srv/data/member/incomplete');
    openDataDir(disk, paths, log);
  });
});
