// Tests the database file that a graceful shutdown exports for etcd, and how the next start handles it, including after
// an external write or a crash at any step.
// @module-tag windows-disk
import { describe, expect, it } from 'vitest';
import { type Disk, DiskError } from '../../../../src/base/disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import {
  installConvertedStore,
  type DatabaseFileKind,
  bboltExportBytesMax,
  exportStoreToBbolt,
  installExportedDatabase,
  resolveDatabasePath,
  replaceByPlaceholder,
} from '../../../../src/server/bootstrap/database-file.ts';
import { reconcileDatabaseFile } from './reconcile.ts';
import { isPlaceholderPath, writePlaceholder } from '../../../../src/server/bootstrap/database-placeholder.ts';
import { BoltReader } from '../../../../src/store/bbolt/bolt-reader.ts';
import { BoltStore } from '../../../../src/store/bbolt/bolt-store.ts';
import { contentOfBackend, openAt, sample } from '../offline/harness.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { toComparable } from '../../store/bbolt/harness.ts';
import { recordingLog, startOn } from './harness.ts';
import { buildBackend } from '../../../../src/store/revlog/build-backend.ts';
import { NewerFormatError } from '../../../../src/store/revlog/format-error.ts';
import {
  revlogFormatVersion,
  headerRecordBytes,
  recordHeaderBytes,
  revlogRecordType,
  writeRecordHeader,
} from '../../../../src/store/revlog/format.ts';
import { defaultBackendOptions } from '../../../../src/store/revlog/log-backend.ts';

const clock = new RealClock();
const snapDir = '/d/member/snap';
const db = `${snapDir}/db`;
const storeDir = `${db}.store`;

async function newStore(disk: Disk, dir: string): Promise<void> {
  disk.mkdir(snapDir, 0o700);
  const builder = buildBackend({ ...defaultBackendOptions, disk, clock, log: silentLog, dir });
  for (const [bucket, entries] of Object.entries(sample.entries))
    for (const [key, value] of entries) builder.addEntry(bucket as 'meta', key, value);
  for (const row of sample.rows) builder.addRow(row);
  await builder.finish();
}

async function stop(disk: Disk): Promise<void> {
  const backend = openAt(disk, storeDir);
  expect(await exportStoreToBbolt({ disk, clock, log: silentLog, snapDir, backend })).toBe(true);
  await backend.close();
  installExportedDatabase(disk, snapDir);
}

function namesAt(disk: Disk): string[][] {
  return [snapDir, `${db}.store`].map((dir) => disk.list(dir));
}

function contentAt(disk: Disk): unknown {
  const backend = openAt(disk, storeDir);
  const content = toComparable(contentOfBackend(backend));
  backend.abandon();
  return content;
}

function change(disk: Disk, at: number): void {
  const file = disk.open(db, { write: true });
  const byte = new Uint8Array(1);
  file.read(byte, at);
  file.write(Uint8Array.of((byte[0] as number) ^ 1), at);
  file.sync();
  file.close();
}

/** A disk that simulates a crash after a set number (`left`) of changes to file names. */
class CrashingDisk extends MemoryDisk {
  left = Infinity;

  override rename(from: string, to: string): void {
    this.#step();
    super.rename(from, to);
  }

  override unlink(path: string): void {
    this.#step();
    super.unlink(path);
  }

  override removeTree(path: string): void {
    if (this.stat(path) !== undefined) this.#step();
    super.removeTree(path);
  }

  #step(): void {
    if (this.left-- <= 0) throw new Error('crash');
  }
}

describe('reconcileDatabaseFile', () => {
  const [head, other] = [Buffer.alloc(9000, 1), Buffer.concat([Buffer.alloc(8191, 1), Buffer.alloc(809, 2)])];
  const short = Buffer.alloc(8191, 1);
  const store = Buffer.from('segment');
  type Files = Record<string, Buffer>;

  function diskWith(files: Files): MemoryDisk {
    const disk = new MemoryDisk(clock);
    disk.mkdir(snapDir, 0o700);
    for (const [name, content] of Object.entries(files)) {
      if (name.includes('/')) disk.mkdir(`${snapDir}/${name.slice(0, name.indexOf('/'))}`, 0o700);
      const file = disk.open(`${snapDir}/${name}`, { write: true, create: true });
      file.write(content, 0);
      file.close();
    }
    return disk;
  }
  const filesOf = (disk: Disk): string[] =>
    disk
      .list(snapDir)
      .flatMap((n) =>
        disk.stat(`${snapDir}/${n}`)?.isDirectory === true ? disk.list(`${snapDir}/${n}`).map((f) => `${n}/${f}`) : [n],
      );

  it.each<[string, Files, DatabaseFileKind, string[]]>([
    ['writes a placeholder into an empty directory', {}, 'none', ['db']],
    ['moves a store in the old layout to db.store', { 'db/s': store }, 'store', ['db', 'db.store/s']],
    ['reports a database written by etcd as foreign', { db: head }, 'foreign', ['db']],
    [
      'reports an export without a store as changed',
      { db: head, 'db.exported': head },
      'changed',
      ['db', 'db.exported'],
    ],
    [
      'uses the store if the export is unmodified',
      { db: head, 'db.exported': head, 'db.store/s': store },
      'store',
      ['db', 'db.exported', 'db.store/s'],
    ],
    [
      'reports a modified export as changed',
      { db: other, 'db.exported': head, 'db.store/s': store },
      'changed',
      ['db', 'db.exported', 'db.store/s'],
    ],
    [
      'reports a truncated export as changed',
      { db: short, 'db.exported': short, 'db.store/s': store },
      'changed',
      ['db', 'db.exported', 'db.store/s'],
    ],
    [
      'uses the store if db is missing',
      { 'db.exported': head, 'db.store/s': store },
      'store',
      ['db', 'db.exported', 'db.store/s'],
    ],
    ['deletes an unfinished export', { 'db/s': store, 'db.export': head }, 'store', ['db', 'db.store/s']],
    [
      'moves the file of an interrupted import back to db',
      { 'db.adopted': other, 'db.exported': head },
      'changed',
      ['db', 'db.exported'],
    ],
    // If `db.adopted` were kept, the start after an interrupted shutdown could move that stale file back to `db`.
    [
      'deletes the source file of a completed import',
      { 'db/s': store, 'db.adopted': other },
      'store',
      ['db', 'db.store/s'],
    ],
    [
      'deletes a partly removed store at db',
      { 'db/removing': store, 'db.store/s': store },
      'store',
      ['db', 'db.store/s'],
    ],
    [
      'deletes a partly removed store at db.store',
      { 'db/s': store, 'db.store/removing': store },
      'store',
      ['db', 'db.store/s'],
    ],
  ])('%s', (_name, files, kind, left) => {
    const disk = diskWith(files);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe(kind);
    expect(filesOf(disk)).toEqual(left);
    expect(isPlaceholderPath(disk, db)).toBe(kind === 'store' || kind === 'none');
  });

  it('prefers a store in the old layout (db/) to a copy in db.store', () => {
    const disk = diskWith({ 'db/new': store, 'db.store/old': store });
    expect(resolveDatabasePath(disk, db)).toBe(db);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
    expect(filesOf(disk)).toEqual(['db', 'db.store/new']);
  });

  it('uses db.store when db is a placeholder', () => {
    const disk = diskWith({ db: head, 'db.store/s': store });
    expect(resolveDatabasePath(disk, db)).toBe(db);
    writePlaceholder(disk, snapDir);
    expect(resolveDatabasePath(disk, db)).toBe(storeDir);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
  });

  it.each([
    ['until the export is removed', (disk: Disk) => disk.stat(db) !== undefined, true],
    ['even without the export', () => true, false],
  ])('drops the stale export and uses the store if the disk is full %s', (_name, isFull, hasPlaceholder) => {
    const disk = diskWith({ db: head, 'db.exported': head, 'db.store/s': store });
    const open = disk.open.bind(disk);
    disk.open = (path, options) => {
      if (options.write && isFull(disk)) throw new DiskError({ code: 'ENOSPC', op: 'open', path });
      return open(path, options);
    };
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
    expect([isPlaceholderPath(disk, db), disk.stat(db) !== undefined]).toEqual([hasPlaceholder, hasPlaceholder]);
  });
});

describe('the bbolt export (snap/db)', () => {
  it('is written only if the store fits both the size limit and the free space', async () => {
    const disk = new MemoryDisk(clock);
    await newStore(disk, storeDir);
    const backend = openAt(disk, storeDir);
    for (const [inUse, free, expected] of [
      [bboltExportBytesMax, bboltExportBytesMax, true],
      [bboltExportBytesMax + 1, 2 * bboltExportBytesMax, false],
      [5000, 4999, false],
      [5000, 5000, true],
    ] as const) {
      Object.defineProperty(backend, 'sizeInUseBytes', { get: () => inUse, configurable: true });
      disk.freeBytes = () => free;
      expect(await exportStoreToBbolt({ disk, clock, log: silentLog, snapDir, backend })).toBe(expected);
      expect(disk.list(snapDir)).toEqual(expected ? ['db.export', 'db.exported', 'db.store'] : ['db.store']);
      for (const name of ['db.export', 'db.exported']) disk.removeTree(`${snapDir}/${name}`);
    }
    expect(backend.openReads).toBe(0);
    backend.abandon();
  });

  it('has etcd’s format and leaves the store unchanged for the next start', async () => {
    const disk = new MemoryDisk(clock);
    expect(reconcileDatabaseFile(disk, '/none')).toBe('none');
    await newStore(disk, storeDir);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
    const before = contentAt(disk);
    await stop(disk);
    const file = disk.open(db, { write: false });
    const bolt = new BoltStore(new BoltReader(file));
    expect(bolt.entries('authUsers')).toHaveLength(1);
    let rows = 0;
    for (const scan = bolt.rows(); scan.next() !== undefined;) rows++;
    expect(rows).toBe(sample.rows.length);
    file.close();
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
    expect(contentAt(disk)).toEqual(before);
    await stop(disk);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
  });

  it.each(['as it was left', 'changed by somebody else'])(
    'stays in place (%s) when startup rejects a store of a newer format',
    async (how) => {
      const disk = new MemoryDisk(clock);
      await newStore(disk, storeDir);
      await stop(disk);
      if (how !== 'as it was left') change(disk, 100);
      const name = disk.list(`${db}.store`).find((n) => n.endsWith('.seg')) as string;
      const segment = disk.open(`${db}.store/${name}`, { write: true });
      const header = Buffer.alloc(headerRecordBytes);
      segment.read(header, 0);
      header.writeUInt32LE(revlogFormatVersion + 1, recordHeaderBytes + 8);
      writeRecordHeader(header, 0, headerRecordBytes, revlogRecordType.header);
      segment.write(header, 0);
      segment.close();
      const before = namesAt(disk);
      await expect(startOn(disk, { args: ['--data-dir=/d'] })).rejects.toThrow(NewerFormatError);
      expect(namesAt(disk)).toEqual(before);
    },
  );

  it('is detected as modified even if the store is unreadable', async () => {
    const disk = new MemoryDisk(clock);
    await newStore(disk, storeDir);
    await stop(disk);
    change(disk, 100);
    const open = disk.open.bind(disk);
    disk.open = (path, options) => {
      if (path.endsWith('.seg')) throw new DiskError({ code: 'EIO', op: 'open', path });
      return open(path, options);
    };
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('changed');
  });

  it('is detected as modified when a meta page has changed', async () => {
    const disk = new MemoryDisk(clock);
    await newStore(disk, storeDir);
    await stop(disk);
    // Every bbolt write transaction changes a meta page.
    change(disk, 100);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('changed');
    change(disk, 100);
    expect(reconcileDatabaseFile(disk, snapDir)).toBe('store');
  });

  it('is set aside when it is corrupt and the store matches the WAL', async () => {
    const spoil: Readonly<Record<string, (disk: MemoryDisk) => void>> = {
      'an empty file': (disk) => disk.open('data/member/snap/db', { write: true, truncate: true }).close(),
      'no bbolt file': (disk) => disk.open('data/member/snap/db', { write: true }).write(new Uint8Array(8192), 0),
    };
    for (const [name, how] of Object.entries(spoil)) {
      const disk = new MemoryDisk(clock);
      const first = await startOn(disk);
      await first.client.put(Buffer.from('k'), Buffer.from('v'));
      await first.stop();
      how(disk);
      const { log, lines } = recordingLog();
      const again = await startOn(disk, { log });
      expect(await again.client.getText(Buffer.from('k')), name).toBe('v');
      expect(
        lines.find((l) => l.level === 'warn' && l.message.includes('continuing with db.store'))?.fields['set-aside'],
        name,
      ).toBe('data/member/snap/db.damaged');
      await again.stop();
    }
  });

  it('is skipped on a disk error, leaving the store intact', async () => {
    const file = 'data/member/snap/db';
    const faults: readonly (readonly [string, FaultyDisk['fault']])[] = [
      ['no room', (op, path) => (op === 'write' && path === `${file}.export` ? 'ENOSPC' : undefined)],
      ['a failed sync', (op, path) => (op === 'sync' && path === `${file}.export` ? 'EIO' : undefined)],
      ['no mark', (op, path) => (op === 'open' && path === `${file}.exported` ? 'EMFILE' : undefined)],
      ['a failed rename', (op, path) => (op === 'rename' && path === `${file}.export` ? 'EIO' : undefined)],
    ];
    for (const [name, fault] of faults) {
      const disk = new FaultyDisk(clock);
      const { log, lines } = recordingLog();
      const first = await startOn(disk, { log });
      await first.client.put(Buffer.from('k'), Buffer.from('v'));
      disk.fault = fault;
      await first.stop();
      disk.fault = () => undefined;
      expect(
        lines.filter((l) => l.level === 'warn' && l.message.startsWith('failed to export the store')).length,
        name,
      ).toBe(1);
      expect(isPlaceholderPath(disk, file), name).toBe(true);
      expect(disk.list('data/member/snap'), name).not.toContain('db.export');
      const again = await startOn(disk);
      expect(await again.client.getText(Buffer.from('k')), name).toBe('v');
      await again.stop();
      expect(isPlaceholderPath(disk, file), name).toBe(false);
    }
  });

  it('reconciles with the store after a crash at any step of shutdown, startup or import', async () => {
    const steps: readonly [
      name: string,
      prepare: (disk: CrashingDisk) => Promise<void>,
      run: (disk: CrashingDisk) => void,
      DatabaseFileKind,
    ][] = [
      [
        'stop',
        async (disk) => {
          const backend = openAt(disk, storeDir);
          await exportStoreToBbolt({ disk, clock, log: silentLog, snapDir, backend });
          await backend.close();
        },
        (disk) => installExportedDatabase(disk, snapDir),
        'store',
      ],
      ['start', stop, (disk) => void reconcileDatabaseFile(disk, snapDir), 'store'],
      [
        'adopt',
        async (disk) => {
          await stop(disk);
          change(disk, 100);
          await newStore(disk, `${snapDir}/tmp-db-adopted`);
        },
        (disk) => {
          installConvertedStore(disk, snapDir, `${snapDir}/tmp-db-adopted`);
          replaceByPlaceholder(disk, snapDir);
        },
        'changed',
      ],
    ];
    for (const [name, prepare, run, kind] of steps) {
      for (let at = 0; ; at++) {
        const disk = new CrashingDisk(clock);
        await newStore(disk, storeDir);
        await prepare(disk);
        disk.left = at;
        let crashed = false;
        try {
          run(disk);
        } catch {
          crashed = true;
        }
        disk.left = Infinity;
        const found = reconcileDatabaseFile(disk, snapDir);
        expect([kind, 'store'], `${name}, crash before step ${at}`).toContain(found);
        if (found === 'store') expect(contentAt(disk)).toBeDefined();
        expect(isPlaceholderPath(disk, db)).toBe(found === 'store');
        if (!crashed) break;
        expect(at).toBeLessThan(20);
      }
    }
  });
});
