// Tests restoring a snapshot that is large enough to be hashed on another thread while it is copied.
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DiskFile, FileOpenOptions } from '../../../../src/base/disk.ts';
import { RealDisk } from '../../../../src/host/disk/real-disk.ts';
import { restoreSnapshot } from '../../../../src/server/offline/restore.ts';
import { boltPageBytes } from '../../../../src/store/bbolt/format.ts';
import { scratch } from '../../../support/scratch.ts';
import { until } from '../../../support/wait.mjs';
import { buildSnapshot, put, restoreDefaults, toolContext } from '../../../unit/server/offline/harness.ts';

const rows = 36;
let snapshot: Buffer;
beforeAll(async () => {
  const value = 'v'.repeat(256 * 1024);
  snapshot = await buildSnapshot({
    rows: Array.from({ length: rows }, (_, i) => put(i + 2, 0, `k${i}`, value)),
    entries: {},
  });
});

function flipped(at: number): Buffer {
  const copy = Buffer.from(snapshot);
  copy.writeUInt8(copy.readUInt8(at) ^ 1, at);
  return copy;
}

/** A disk whose hashing thread reports only once the copy has begun, or fails. */
class LateHashDisk extends RealDisk {
  hasBegunCopy = false;
  hashes = 0;
  threadFails = false;

  override open(path: string, options: FileOpenOptions): DiskFile {
    this.hasBegunCopy ||= path.includes('db.store');
    const file = super.open(path, options);
    const hash = file.hashInBackground?.bind(file);
    file.hashInBackground = async (bytes) => {
      this.hashes++;
      // Asking for more than the file holds makes the real thread fail.
      const digest = await hash?.(this.threadFails ? 2 * bytes : bytes);
      await until('the copy to begin', () => this.hasBegunCopy);
      expect(digest === undefined).toBe(this.threadFails);
      return digest;
    };
    return file;
  }
}

describe.each([
  ['the hashing thread works', false],
  ['the hashing thread fails', true],
])('restoreSnapshot, when %s,', (_condition, threadFails) => {
  function restore(bytes: Buffer): { disk: LateHashDisk; dataDir: string; result: ReturnType<typeof restoreSnapshot> } {
    const { dir } = scratch();
    const [path, dataDir] = [join(dir, 'snapshot'), join(dir, 'out')];
    writeFileSync(path, bytes);
    const disk = Object.assign(new LateHashDisk({ unsafeNoFsync: true }), { threadFails });
    return { disk, dataDir, result: restoreSnapshot(toolContext(disk), { ...restoreDefaults, path, dataDir }) };
  }

  it('copies an intact snapshot while it is hashed', async () => {
    const { disk, result } = restore(snapshot);
    expect(await result).toMatchObject({ rows, revision: rows + 1 });
    expect(disk.hashes).toBe(1);
  });

  it.each([
    ['a value', 3 * boltPageBytes],
    ['a page header', 2 * boltPageBytes],
  ])('reports the wrong digest and leaves no store if %s is corrupt', async (_what, at) => {
    const { dataDir, result } = restore(flipped(at));
    await expect(result).rejects.toThrow(/^expected sha256 /);
    expect(existsSync(join(dataDir, 'member/wal'))).toBe(false);
    expect(readdirSync(join(dataDir, 'member/snap'), { recursive: true })).toEqual(await filesOfRefusedRestore());
  });
});

/** What a small snapshot, which is verified before it is copied, leaves in `member/snap` if its digest is wrong. */
async function filesOfRefusedRestore(): Promise<string[]> {
  const { dir } = scratch();
  const small = await buildSnapshot({ rows: [], entries: {} });
  const [path, dataDir] = [join(dir, 'snapshot'), join(dir, 'out')];
  writeFileSync(path, small.fill(0, small.length - 32));
  const tool = toolContext(new RealDisk({ unsafeNoFsync: true }));
  await expect(restoreSnapshot(tool, { ...restoreDefaults, path, dataDir })).rejects.toThrow(/^expected sha256 /);
  return readdirSync(join(dataDir, 'member/snap'), { recursive: true, encoding: 'utf8' });
}
