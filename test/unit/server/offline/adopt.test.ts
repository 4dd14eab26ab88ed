// Tests starting on a database file that etcd or its tools wrote. Either the file is imported, the existing store is
// kept, or the start fails without changing anything.
// @module-tag windows-disk
import { beforeEach, describe, expect, it } from 'vitest';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { Log } from '../../../../src/base/log.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import {
  type DataDirPaths,
  resolveDataDirPaths,
  UnusableDataError,
} from '../../../../src/server/bootstrap/data-dir.ts';
import { convertEtcdDatabaseInPlace } from '../../../../src/server/offline/adopt.ts';
import { migrateFromEtcd } from '../../../../src/server/offline/migrate-data-dir.ts';
import type { OfflineToolContext } from '../../../../src/server/offline/tool-context.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { startOn } from '../bootstrap/harness.ts';
import { writeEtcdDir } from './etcd-dir.ts';
import { readDiskFile, openAt, put, writeDiskFile, toolContext } from './harness.ts';
import { mentioning, withReason } from '../../../support/error-reason.ts';

const paths: DataDirPaths = resolveDataDirPaths({ dataDir: '/e', walDir: '' });
const db = paths.databaseFile;
const logged = { terms: [1, 1, 1, 1], snapshots: [{ index: 2, term: 1 }] };
let disk: FaultyDisk;
let tool: OfflineToolContext;
let warned: (Readonly<Record<string, unknown>> | undefined)[];

beforeEach(() => {
  disk = new FaultyDisk(new RealClock());
  warned = [];
  const log: Log = { ...toolContext(disk).log, warn: (_, fields) => void warned.push(fields) };
  tool = { ...toolContext(disk), log };
});

/** Creates the tsetcd store that a graceful shutdown leaves next to the database file. */
function leaveStore(): void {
  disk.mkdir(`${db}.store`, 0o700);
  writeDiskFile(disk, `${db}.store/mine`, utf8Bytes('store'));
}

describe('convertEtcdDatabaseInPlace', () => {
  it.each([
    ['is corrupt', () => writeDiskFile(disk, db, Buffer.alloc(16_384, 1))],
    ['cannot be opened', () => (disk.fault = (op, path) => (op === 'open' && path === db ? 'EACCES' : undefined))],
  ])('fails and keeps both the bbolt file and the store when the file %s', async (_, spoil) => {
    await writeEtcdDir(disk, '/e', { index: 3 }, logged);
    leaveStore();
    spoil();
    await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toThrow(db);
    disk.fault = () => undefined;
    expect(disk.list(paths.snapDir).filter((name) => name.startsWith('db'))).toEqual(['db', 'db.store']);
    expect(disk.list(paths.backendDir)).toEqual(['mine']);
  });

  it('fails on a corrupt received snapshot or an unreadable snap directory', async () => {
    await writeEtcdDir(disk, '/e', { index: 1 }, logged);
    leaveStore();
    // Write a corrupt snapshot database, which takes precedence because it is newer than `db`.
    writeDiskFile(disk, `${paths.snapDir}/0000000000000002.snap.db`, Buffer.alloc(16_384, 1));
    const before = readDiskFile(disk, db);
    await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toBeInstanceOf(UnusableDataError);
    expect(readDiskFile(disk, db)).toEqual(before);
    disk.unlink(`${paths.snapDir}/0000000000000002.snap.db`);
    disk.fault = (op, path) => (op === 'list' && path === paths.snapDir ? 'EIO' : undefined);
    await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toMatchObject({ code: 'EIO', path: paths.snapDir });
    expect(warned).toEqual([]);
  });
});

it('in-place conversion rejects a database ahead of the WAL without suggesting the old store', async () => {
  await writeEtcdDir(disk, '/e', { index: 9 }, logged);
  const refused = { code: 'data-refused', reason: 'walBehindStore' };
  await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toMatchObject({
    ...refused,
    message: mentioning(db, 'index 4', 9),
  });
  leaveStore();
  await expect(convertEtcdDatabaseInPlace(tool, paths)).rejects.toMatchObject({
    ...refused,
    message: expect.not.stringContaining(`${db}.store`) as string,
  });
});

it.each([
  ['storage', { version: '3.8.0' }],
  ['cluster', { version: '3.7.0', cluster: '3.8.0' }],
])('conversion rejects a database with %s version 3.8 and leaves it unchanged', async (_, versions) => {
  await writeEtcdDir(disk, '/e', { index: 3, ...versions }, { ...logged, snapshots: [] });
  const before = readDiskFile(disk, db);
  const refusal = withReason('etcdTooNew', 'etcd 3.8', 'downgrade enable 3.7');
  await expect(startOn(disk, { args: ['--data-dir=/e'], upgradesEtcd: true })).rejects.toThrow(refusal);
  await expect(migrateFromEtcd(tool, { dataDir: '/e', walDir: '', to: '/n', toWalDir: '' })).rejects.toThrow(refusal);
  expect([readDiskFile(disk, db), disk.stat('/n')]).toEqual([before, undefined]);
});

it('in-place conversion replaces the existing store with the content of a valid bbolt file', async () => {
  await writeEtcdDir(disk, '/e', { index: 3, rows: [put(2, 0, 'k', 'v')] }, logged);
  leaveStore();
  await convertEtcdDatabaseInPlace(tool, paths);
  expect(disk.list(paths.snapDir).filter((name) => !name.endsWith('.snap'))).toEqual(['db', 'db.store']);
  const backend = openAt(disk, paths.backendDir);
  expect([backend.rowCount, backend.consistentIndex, backend.consistentTerm]).toEqual([1, 3, 1]);
  backend.abandon();
});
