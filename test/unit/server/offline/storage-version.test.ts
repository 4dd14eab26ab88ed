// Tests migrating the storage version of unusual stores: without a version, without a term, or with another major
// version.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { utf8Text } from '../../../../src/base/bytes.ts';
import type { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import {
  migrateStorageVersion,
  type StorageMigrationResult,
  parseTargetVersion,
} from '../../../../src/server/offline/storage-version.ts';
import { readBoltContent, diskFile } from '../../store/bbolt/harness.ts';
import { writeEtcdDir, type DatabaseSpec } from './etcd-dir.ts';
import { readDiskFile, newDisk, toolContext } from './harness.ts';

async function etcd(
  stored: DatabaseSpec,
): Promise<{ disk: MemoryDisk; to: (version: string, force?: boolean) => Promise<StorageMigrationResult> }> {
  const disk = newDisk();
  await writeEtcdDir(disk, '/e', stored, { terms: [1, 1] });
  return {
    disk,
    to: (version, force = false) =>
      migrateStorageVersion(toolContext(disk), { dataDir: '/e', target: parseTargetVersion(version), force }),
  };
}

const metaOf = (disk: MemoryDisk): Record<string, number> => {
  const { entries } = readBoltContent(diskFile(readDiskFile(disk, '/e/member/snap/db')));
  return Object.fromEntries((entries.meta ?? []).map(([key, value]) => [utf8Text(key), value.length]));
};

it('migrateStorageVersion rejects a store without a version or term unless forced', async () => {
  const { disk, to } = await etcd({ index: 2 });
  const before = metaOf(disk);
  await expect(to('3.6')).rejects.toMatchObject({ code: 'offline', message: 'missing term information' });
  expect(metaOf(disk)).toEqual(before);
  expect(await to('3.6', true)).toEqual({ from: '3.5', to: '3.6' });
  expect(metaOf(disk)).toEqual({ ...before, storageVersion: 5 });
  // A store that records its version needs no term.
  expect(await to('3.7')).toEqual({ from: '3.6', to: '3.7' });
});

it('migrateStorageVersion treats a store with a term but no version as 3.5', async () => {
  const { disk, to } = await etcd({ index: 2, term: 1 });
  expect(await to('3.5')).toEqual({ from: '3.5', to: '3.5' });
  expect(await to('3.6')).toEqual({ from: '3.5', to: '3.6' });
  expect(metaOf(disk)).toMatchObject({ storageVersion: 5, term: 8, consistent_index: 8 });
  await to('3.5');
  expect(metaOf(disk)).not.toHaveProperty('storageVersion');
});

it('migrateStorageVersion writes the storageVersion key for 4.5, unlike for 3.5', async () => {
  const { disk, to } = await etcd({ index: 2, term: 1, version: '3.7.0' });
  expect(await to('4.5', true)).toEqual({ from: '3.7', to: '4.5' });
  expect(metaOf(disk)).toHaveProperty('storageVersion');
});

it('parseTargetVersion rejects versions below 3.5 and accepts later major versions', () => {
  expect([parseTargetVersion('4.0'), parseTargetVersion('+3.5')]).toEqual([
    { major: 4, minor: 0 },
    { major: 3, minor: 5 },
  ]);
  for (const text of ['2.9', '3.4', '-3.7'])
    expect(() => parseTargetVersion(text)).toThrow(
      expect.objectContaining({ message: `target version "${text}" not supported. Minimal "3.5"`, exitCode: 128 }),
    );
});
