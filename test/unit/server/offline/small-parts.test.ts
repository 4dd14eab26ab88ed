// What the offline tools share: paths, digests, errors in words; and that each of them lets go of all that it opened.
import { createHash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { DiskError, type DiskFile, type DiskLock, type OpenOptions } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { checkSnapshot } from '../../../../src/server/offline/check-snapshot.ts';
import { defragDataDir } from '../../../../src/server/offline/defrag.ts';
import { asOffline, diskText, OfflineError } from '../../../../src/server/offline/errors.ts';
import { hashKv } from '../../../../src/server/offline/hash-kv.ts';
import { migrateFromEtcd, migrateToEtcd } from '../../../../src/server/offline/move.ts';
import { stripped } from '../../../../src/server/bootstrap/data-dir.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { partsOf, verifyDigest } from '../../../../src/server/offline/snapshot-file.ts';
import { snapshotStatus } from '../../../../src/server/offline/snapshot-status.ts';
import { migrateStorage } from '../../../../src/server/offline/storage-version.ts';
import { makeSole, readSurvivor } from '../../../../src/server/offline/survivor.ts';
import type { Tool } from '../../../../src/server/offline/tool.ts';
import { parentOf } from '../../../../src/store/files.ts';
import { BoltError } from '../../../../src/store/bbolt/bolt-reader.ts';
import { restoreDefaults, sample, snapshotOf, store, toolOn } from './harness.ts';

it('paths', () => {
  expect(['a', '/a', '/a/b', 'a/b/c'].map(parentOf)).toEqual(['.', '/', '/a', 'a/b']);
  expect(['a', 'a/', '/a//', '/', '//'].map(stripped)).toEqual(['a', 'a', '/a', '/', '/']);
});

describe('a saved snapshot', () => {
  const disk = new MemoryDisk(new RealClock());
  const fileOf = (bytes: Uint8Array): DiskFile => {
    store(disk, '/f', bytes);
    return disk.open('/f', { write: false });
  };

  it.each([
    [32, 0, true],
    [511, 511, false],
    [512, 512, false],
    [543, 543, false],
    [544, 512, true],
    [545, 545, false],
  ])('of %d bytes', (bytes, databaseBytes, hasDigest) => {
    const { databaseBytes: found, digest } = partsOf(fileOf(Buffer.alloc(bytes, 7)));
    expect([found, digest === undefined ? undefined : [...digest]]).toEqual([databaseBytes, hasDigest ? Array(32).fill(7) : undefined]);
  });

  it('too short for one', () => {
    expect(() => partsOf(fileOf(Buffer.alloc(31)))).toThrow('seek /f: invalid argument');
  });

  it.each(['tsetcdDI', 'tsetcdBK'])('beginning with %s: a backup that is no snapshot', async (begin) => {
    const bytes = Buffer.alloc(4096 + 32);
    bytes.write(begin);
    const why = '/f is a backup that is encrypted or needs the whole one before it; `tsetcd backup fetch` writes it as a snapshot file';
    expect(() => partsOf(fileOf(bytes))).toThrow(why);
    await expect(snapshotStatus(toolOn(disk), '/f')).rejects.toThrow(why);
  });

  it('is read to its end in pieces, which are told', async () => {
    const database = Buffer.alloc(2 * 1024 * 1024 + 512, 'x');
    const told: unknown[] = [];
    const tool = { ...toolOn(disk), progress: (p: unknown) => told.push(p) };
    const file = fileOf(Buffer.concat([database, createHash('sha256').update(database).digest()]));
    await verifyDigest(tool, file, partsOf(file));
    const totalBytes = database.length;
    expect(told).toEqual([1024 * 1024, 2 * 1024 * 1024, totalBytes].map((bytes) => ({ what: 'verify', bytes, totalBytes })));
    await expect(verifyDigest(tool, file, { databaseBytes: 1e9, digest: Buffer.alloc(32) })).rejects.toThrow('read /f: unexpected EOF');
    await expect(verifyDigest(tool, file, { databaseBytes: 512, digest: Buffer.alloc(32) })).rejects.toThrow('expected sha256 [0 0 0');
  });
});

it('errors of the disk and of stores end a tool with words; mistakes of the program stay what they are', () => {
  const full = new DiskError({ code: 'ENOSPC', op: 'write', path: '/a' });
  expect([diskText(full), diskText(full, 'open', '/b'), diskText(new DiskError({ code: 'EODD', op: 'sync', path: '/a' }))]).toEqual([
    'write /a: no space left on device',
    'open /b: no space left on device',
    'sync /a: EODD',
  ]);
  expect(asOffline(full)).toMatchObject({ message: 'write /a: no space left on device', exitCode: 1, cause: full });
  const mistake = new TypeError('x');
  expect(asOffline(mistake)).toBe(mistake);
  const known = new OfflineError('y', { exitCode: 128 });
  expect(asOffline(known)).toBe(known);
  expect(BoltError.name).toBe('BoltError');
});

/** Knows which files are open, and which locks are held. */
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

  override open(path: string, options: OpenOptions): DiskFile {
    return this.#until(super.open(path, options), 'close');
  }

  override lock(path: string): DiskLock | undefined {
    const lock = super.lock(path);
    return lock && this.#until(lock, 'release');
  }
}

describe('nothing stays open, and nobody is kept out', () => {
  const plain = { walDir: '', toWalDir: '' };
  const target = { target: { major: 3, minor: 6 }, force: false };
  const tools: readonly (readonly [string, (tool: Tool, at: string) => Promise<unknown>])[] = [
    ['snapshot status', (tool, at) => snapshotStatus(tool, at)],
    ['hashkv', (tool, at) => hashKv(tool, at, 0)],
    ['hashkv of a revision that is yet to come', (tool, at) => hashKv(tool, at, 1e9)],
    ['defrag', (tool, at) => defragDataDir(tool, at)],
    ['migrate', (tool, at) => migrateStorage(tool, { dataDir: at, ...target })],
    [
      'migrate to a version that there is not',
      (tool, at) => migrateStorage(tool, { dataDir: at, target: { major: 3, minor: 99 }, force: false }),
    ],
    ['migrate-to-etcd', (tool, at) => migrateToEtcd(tool, { dataDir: at, ...plain, to: '/new' })],
    ['migrate-from-etcd', (tool, at) => migrateFromEtcd(tool, { dataDir: at, ...plain, to: '/new' })],
    ['restore', (tool, at) => restoreSnapshot(tool, { ...restoreDefaults, path: at, dataDir: '/new', skipHashCheck: true })],
    ['restore with a digest', (tool, at) => restoreSnapshot(tool, { ...restoreDefaults, path: at, dataDir: '/new' })],
    ['a look at what is left', (tool, at) => readSurvivor(tool, at, '')],
    ['a rescue', (tool, at) => makeSole(tool, { dataDir: at, walDir: '', copy: '/copy', peerUrls: [] })],
  ];

  it.each(tools)('%s', async (_name, run) => {
    const disk = new CountingDisk(new RealClock());
    const tool = toolOn(disk);
    store(disk, '/s.db', await snapshotOf(sample));
    await restoreSnapshot(tool, { ...restoreDefaults, dataDir: '/ts' });
    await migrateToEtcd(tool, { dataDir: '/ts', ...plain, to: '/etcd' });
    store(disk, '/bad', Buffer.alloc(4096, 1));
    expect(disk.held.size).toBe(0);
    // Each of them fits some, and is refused by the others.
    for (const at of ['/ts', '/etcd', '/s.db', '/bad', '/none', '/']) {
      await run(tool, at).catch((error: unknown) => expect(error).toBeInstanceOf(OfflineError));
      expect(disk.held.size, at).toBe(0);
      disk.removeTree('/new');
    }
  });

  it('a check before a restore', async () => {
    const disk = new CountingDisk(new RealClock());
    store(disk, '/s.db', await snapshotOf(sample));
    const file = disk.open('/s.db', { write: false });
    expect(await checkSnapshot(toolOn(disk), file)).toMatchObject({ revision: 6 });
    expect(disk.held).toEqual(new Set([file]));
  });
});
