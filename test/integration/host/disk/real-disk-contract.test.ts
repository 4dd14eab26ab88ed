// Runs the shared `Disk` contract tests against the real file system.
import { mkdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { DiskThread } from '../../../../src/base/disk.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { diskContract } from '../../../support/disk-contract.ts';
import { scratch } from '../../../support/member.ts';

class WithWorkers extends RealDisk {
  override thread(name: string): DiskThread {
    return super.thread(name, true);
  }
}

diskContract({
  RealDisk: () => new RealDisk(),
  'RealDisk without syncs': () => new RealDisk({ unsafeNoFsync: true }),
  'RealDisk with urgent threads alone': () => new WithWorkers({ quickSyncMs: 0 }),
});

const temp = scratch();

it('RealDisk creates files with mode 0600 by default, and stat omits file type bits', () => {
  const disk = new RealDisk();
  const path = join(temp.dir, 'file');
  disk.open(path, { write: true, create: true }).close();
  disk.open(`${path}2`, { write: true, create: true, mode: 0o640 }).close();
  expect([statSync(path).mode & 0o777, disk.stat(path)?.mode, disk.stat(`${path}2`)?.mode]).toEqual([
    0o600, 0o600, 0o640,
  ]);
  mkdirSync(join(temp.dir, 'dir'), { mode: 0o700 });
  expect(disk.stat(join(temp.dir, 'dir'))).toMatchObject({ isDirectory: true, mode: 0o700 });
});

it('RealDisk reports free space in bytes and names the operation in its errors', () => {
  const disk = new RealDisk();
  expect(disk.freeBytes(temp.dir)).toBeGreaterThan(2 ** 20);
  const none = join(temp.dir, 'none', 'x');
  expect(() => disk.freeBytes(none)).toThrow(`statfs ${none}: ENOENT`);
  expect(() => disk.syncDir(none)).toThrow(`syncDir ${none}: ENOENT`);
  expect(() => disk.lock(none)).toThrow(`lock ${none}: ENOENT`);
  new RealDisk({ unsafeNoFsync: true }).syncDir(none);
});

it("releasing a RealDisk lock twice does not release the next holder's lock", () => {
  const disk = new RealDisk();
  const path = join(temp.dir, 'lock');
  const first = disk.lock(path);
  expect(disk.lock(path)).toBeUndefined();
  first?.release();
  const second = disk.lock(path);
  first?.release();
  expect([second === undefined, disk.lock(path)]).toEqual([false, undefined]);
  second?.release();
});
