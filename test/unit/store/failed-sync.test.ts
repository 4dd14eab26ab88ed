// @module-tag windows-disk
import { expect, test } from 'vitest';
import { DiskError } from '../../../src/base/disk.ts';
import { silentLog, type Log } from '../../../src/base/log.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import {
  clearFailedSyncMarker,
  failedSyncMarkerName,
  hasFailedSyncMarker,
  isFailedSyncError,
  writeFailedSyncMarker,
  rewriteFileDurably,
} from '../../../src/store/failed-sync.ts';
import { type FailingFiles, type FailingOp, SimDisk } from '../../simulation/sim-disk.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const failed = new DiskError({ code: 'EIO', op: 'sync', path: 'data/log' });

function newDisk(): SimDisk {
  const disk = new SimDisk({ clock: new FakeClock(), random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
  disk.mkdir('data', 0o700);
  disk.settle();
  return disk;
}

test('the failed-sync marker survives a process kill, but not a power loss', () => {
  const disk = newDisk();
  writeFailedSyncMarker({ disk, dir: 'data', log: silentLog }, failed);
  disk.kill();
  expect(hasFailedSyncMarker(disk, 'data')).toBe(true);
  disk.crash();
  expect(hasFailedSyncMarker(disk, 'data')).toBe(false);
});

test('the failed-sync marker is written only for errors that may leave unsynced pages', () => {
  const disk = newDisk();
  expect(isFailedSyncError(new DiskError({ code: 'EIO', op: 'syncDir', path: 'data' }))).toBe(true);
  // If a disk thread dies, it is unknown whether its syncs succeeded.
  expect(isFailedSyncError(new DiskError({ code: 'EIO', op: 'thread', path: 'wal' }))).toBe(true);
  for (const error of [new DiskError({ code: 'ENOSPC', op: 'write', path: 'data/log' }), new Error('sync')]) {
    writeFailedSyncMarker({ disk, dir: 'data', log: silentLog }, error);
    expect(hasFailedSyncMarker(disk, 'data')).toBe(false);
  }
});

test('the failed-sync marker can be written on a full disk, and a failure to create it is logged', () => {
  const disk = newDisk();
  const errors: string[] = [];
  const log: Log = { ...silentLog, error: (m) => void errors.push(m) };
  disk.faults.freeBytes = 0;
  writeFailedSyncMarker({ disk, dir: 'data', log }, failed);
  expect(hasFailedSyncMarker(disk, 'data')).toBe(true);
  expect(errors).toEqual([]);
  writeFailedSyncMarker({ disk, dir: 'elsewhere', log }, failed);
  expect(errors).toEqual([expect.stringContaining('restart the machine')]);
});

test('rewriteFileDurably makes a file durable after a failed sync', () => {
  const disk = newDisk();
  const path = 'data/log';
  const content = new SeededRandom(2).bytes(3 * (1 << 20) + 17);
  const file = disk.open(path, { write: true, create: true });
  file.write(content, 0);
  disk.faults.syncError = 1;
  expect(() => file.sync()).toThrow('EIO');
  writeFailedSyncMarker({ disk, dir: 'data', log: silentLog }, failed);
  disk.faults.syncError = 0;
  disk.kill();
  const read = disk.open(path, { write: true });
  // Simulate a temporary file left by an earlier attempt.
  disk.open('data/new.tmp', { write: true, create: true }).close();
  const anew = rewriteFileDurably({ disk, log: silentLog }, read, {
    path,
    temporary: 'data/new.tmp',
    bytes: content.length,
    length: 1 << 22,
  });
  expect(disk.open(path, { write: true }).lock()).toBe(false);
  clearFailedSyncMarker(disk, 'data');
  disk.crash();
  expect(() => anew.size()).toThrow();
  expect(disk.list('data')).toEqual(['log']);
  const there = new Uint8Array(content.length);
  const after = disk.open(path, { write: false });
  after.read(there, 0);
  expect(Buffer.from(there).equals(content)).toBe(true);
  expect(after.size()).toBe(1 << 22);
  expect(disk.stat(`data/${failedSyncMarkerName}`)).toBeUndefined();
});

test.each<[string, FailingFiles['code'], FailingOp]>([
  ['no space to create a copy', 'ENOSPC', 'create'],
  ['no space to finish a copy', 'ENOSPC', 'write'],
  ['a bad sector under the copy', 'EIO', 'sync'],
])('rewriteFileDurably falls back to overwriting in place when there is %s', (_name, code, op) => {
  const disk = newDisk();
  const path = 'data/log';
  const content = new SeededRandom(2).bytes((1 << 20) + 17);
  const file = disk.open(path, { write: true, create: true });
  disk.syncDir('data');
  // Fill the file with stale bytes, then overwrite them with `content` followed by zeros, as recovery does. The sync of
  // both overwrites fails.
  file.write(new Uint8Array(1 << 21).fill(7), 0);
  file.sync();
  file.write(content, 0);
  file.write(new Uint8Array((1 << 21) - content.length), content.length);
  disk.faults.syncError = 1;
  expect(() => file.sync()).toThrow('EIO');
  disk.faults.syncError = 0;
  disk.kill();
  disk.failingFiles = { code, matches: (p, o) => p.endsWith('.tmp') && o === op };
  // Open the file read-only, like a sealed segment.
  const read = disk.open(path, { write: false });
  const to = { path, temporary: 'data/new.tmp', bytes: content.length, length: 1 << 21 };
  expect(rewriteFileDurably({ disk, log: silentLog }, read, to)).toBe(read);
  expect(disk.list('data')).toEqual(['log']);
  disk.crash();
  const there = new Uint8Array(1 << 21);
  expect(disk.open(path, { write: false }).read(there, 0)).toBe(there.length);
  expect(Buffer.from(there.subarray(0, content.length)).equals(content)).toBe(true);
  expect(there.subarray(content.length).every((byte) => byte === 0)).toBe(true);
});

test('rewriteFileDurably throws and keeps the file when every sync fails', () => {
  const disk = newDisk();
  const file = disk.open('data/log', { write: true, create: true });
  file.write(new Uint8Array([1, 2, 3]), 0);
  disk.faults.syncError = 1;
  const to = { path: 'data/log', temporary: 'data/new.tmp', bytes: 3, length: 3 };
  expect(() => rewriteFileDurably({ disk, log: silentLog }, file, to)).toThrow('sync data/log: EIO');
  expect(file.size()).toBe(3);
  expect(disk.list('data')).toEqual(['log']);
});
