// Tests that saved, backed-up and restored files are synced piece by piece, and only on local disks.
import * as fs from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { DirectoryStorage } from '../../../../src/backup/storage/directory-storage.ts';
import { AtomicFileWriter } from '../../../../src/commands/process/part-file.ts';
import { IncrementalSync, syncPieceBytes } from '../../../../src/host/disk/incremental-sync.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import type * as startWorker from '../../../../src/host/start-worker.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { KeyValue } from '../../../../src/api/gen/mvccpb.ts';
import { scratch } from '../../../support/scratch.ts';
import { buildSnapshot, restoreDefaults, toolContext } from '../../../unit/server/offline/harness.ts';

const ext4 = 0xef53;
const system = vi.hoisted(() => ({
  fileSystemType: 0,
  /** Without the worker, every sync is made by this thread, where it can be observed. */
  hasWorker: false,
  threadsRequested: [] as string[],
  isAddressSpaceLimited: false,
  /** The number of the `fdatasync` that fails, counting from 1. */
  failingSync: 0,
  syncs: 0,
  /** The duration of each sync, and the time that all have taken. */
  syncMs: 0,
  nowMs: 0,
  unsyncedBytes: new Map<number, number>(),
  unsyncedBytesMax: 0,
}));

vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  return {
    ...real,
    statfsSync: (path: string) => ({ ...real.statfsSync(path), type: system.fileSystemType }),
    writeSync(...args: Parameters<typeof fs.writeSync>) {
      const written = real.writeSync(...args);
      const unsynced = (system.unsyncedBytes.get(args[0]) ?? 0) + written;
      system.unsyncedBytes.set(args[0], unsynced);
      system.unsyncedBytesMax = Math.max(system.unsyncedBytesMax, unsynced);
      return written;
    },
    fdatasyncSync(fd: number) {
      if (++system.syncs === system.failingSync) throw Object.assign(new Error('EIO'), { code: 'EIO', errno: -5 });
      system.unsyncedBytes.delete(fd);
      system.nowMs += system.syncMs;
    },
  };
});
vi.mock('../../../../src/host/start-worker.ts', async (original) => {
  const real = await original<typeof startWorker>();
  const startWorkerThread: typeof real.startWorkerThread = (name, options) => {
    system.threadsRequested.push(name);
    if (name === 'sync' && !system.hasWorker) throw new Error('no more threads');
    return real.startWorkerThread(name, options);
  };
  return { startWorkerThread };
});
vi.mock('../../../../src/host/address-space.ts', async (original) => ({
  ...(await original<object>()),
  isAddressSpaceLimited: () => system.isAddressSpaceLimited,
}));

const block = Buffer.alloc(256 * 1024, 1);
const blocksPerPiece = syncPieceBytes / block.length;
let dir: string;
beforeEach(() => {
  ({ dir } = scratch());
  Object.assign(system, { fileSystemType: ext4, hasWorker: false, failingSync: 0, syncs: 0, unsyncedBytesMax: 0 });
  system.unsyncedBytes.clear();
  Object.assign(system, { syncMs: 1, threadsRequested: [], isAddressSpaceLimited: false });
  const now = vi.spyOn(performance, 'now').mockImplementation(() => system.nowMs);
  return () => now.mockRestore();
});

/** Each writes at least that many blocks to its files, and completes them. */
const writers: Record<string, (blocks: number) => Promise<void>> = {
  async 'a saved file'(blocks) {
    const file = new AtomicFileWriter(join(dir, 'file'));
    try {
      for (let i = 0; i < blocks; i++) file.write(block);
      file.finish();
    } finally {
      file.abandon();
    }
  },
  async 'a backup'(blocks) {
    const staged = await new DirectoryStorage(dir, new RealDisk(), false).stage('file');
    try {
      for (let i = 0; i < blocks; i++) staged.file.write(block, i * block.length);
      await staged.keep();
    } finally {
      staged.file.close();
    }
  },
  async 'a restored directory'(blocks) {
    const rows = Array.from({ length: blocks }, (_, i) => {
      const value = KeyValue.encode({ key: Buffer.from(`k${i}`), modRevision: i + 2, value: block });
      return { main: i + 2, sub: 0, tombstone: false, value };
    });
    const path = join(dir, 'snapshot');
    fs.writeFileSync(path, await buildSnapshot({ rows, entries: {} }));
    const options = { ...restoreDefaults, path, dataDir: join(dir, 'out'), exportsBbolt: true };
    await restoreSnapshot(toolContext(new RealDisk()), options);
  },
};

describe.runIf(process.platform === 'linux')('incremental syncs', () => {
  describe.each(Object.entries(writers))('%s', (_name, write) => {
    it('has about two unsynced pieces at most on a local disk', async () => {
      await write(4 * blocksPerPiece);
      expect(system.unsyncedBytesMax).toBeLessThan(2.5 * syncPieceBytes);
    });

    it.each([
      ['NFS', 0x6969],
      ['FUSE', 0x65735546],
      ['an unknown file system', 0x1234],
    ])('is synced only at the end on %s', async (_type, fileSystemType) => {
      system.fileSystemType = fileSystemType;
      await write(3 * blocksPerPiece);
      expect(system.unsyncedBytesMax).toBeGreaterThanOrEqual(3 * syncPieceBytes);
    });
  });

  describe.each(['a saved file', 'a backup'])('%s', (name) => {
    it.each([1, 3])('is not published if the sync of piece %i of 3 fails and later syncs succeed', async (piece) => {
      system.failingSync = piece;
      await expect(writers[name]?.(3 * blocksPerPiece)).rejects.toMatchObject({ code: 'EIO' });
      expect(fs.existsSync(join(dir, 'file'))).toBe(false);
    });
  });

  it('become rare if every sync is slow', async () => {
    system.syncMs = 250;
    await writers['a saved file']?.(16 * blocksPerPiece);
    expect(system.syncs).toBe(3);
  });

  it('start no thread, for syncing or hashing, under an address space limit', async () => {
    system.isAddressSpaceLimited = true;
    await writers['a restored directory']?.(5 * blocksPerPiece);
    expect(system.threadsRequested.filter((name) => name !== 'disk')).toEqual([]);
    expect(system.unsyncedBytesMax).toBeLessThan(2.5 * syncPieceBytes);
  });

  it('leaves a device alone, whatever file system holds its name', () => {
    const fd = fs.openSync('/dev/null', 'w');
    expect(IncrementalSync.begin(fd)).toBeUndefined();
    fs.closeSync(fd);
  });

  it('reports the error of a sync that the worker has made', async () => {
    system.hasWorker = true;
    const fd = fs.openSync(join(dir, 'file'), 'w');
    const sync = IncrementalSync.begin(fd);
    // No file has this descriptor. Syncs by this thread are stand-ins, so only one by the worker can fail.
    const unusedFd = 2 ** 30;
    const { fstatSync, statfsSync } = fs;
    const spies = [
      vi.spyOn(fs, 'fstatSync').mockReturnValueOnce(fstatSync(fd)),
      vi.spyOn(fs, 'statfsSync').mockReturnValueOnce(statfsSync(dir)),
    ];
    const failing = IncrementalSync.begin(unusedFd);
    for (const spy of spies) spy.mockRestore();
    const noteUntilFailure = async (): Promise<void> => {
      for (;;) {
        failing?.noteWritten(syncPieceBytes);
        await new Promise((resolve) => setTimeout(resolve, 1));
      }
    };
    await expect(noteUntilFailure()).rejects.toMatchObject({ code: 'EBADF', syscall: 'fdatasync' });
    expect(() => sync?.wait(), 'another file is not affected').not.toThrow();
    failing?.close();
    sync?.close();
    fs.closeSync(fd);
  });
});
