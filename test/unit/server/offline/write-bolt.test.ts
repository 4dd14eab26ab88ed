// Tests rewriting a bbolt file. The old file must remain until the new one is complete and durable.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { defragDataDir } from '../../../../src/server/offline/defrag.ts';
import { computeOfflineHashKv } from '../../../../src/server/offline/hash-kv.ts';
import type { OfflineToolProgress } from '../../../../src/server/offline/tool-context.ts';
import { writeStoreAsBoltFile } from '../../../../src/server/offline/write-bolt.ts';
import { SimDisk } from '../../../simulation/sim-disk.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { ArrayView, buildBoltFile } from '../../store/bbolt/harness.ts';
import { database, writeEtcdDir } from './etcd-dir.ts';
import { readDiskFile, newDisk, put, writeDiskFile, toolContext } from './harness.ts';
import { withReason } from '../../../support/error-reason.ts';

const clock = new RealClock();
const rows = Array.from({ length: 60 }, (_, i) => put(i + 2, 0, `k${i}`, 'x'.repeat(4000)));
const db = '/e/member/snap/db';

it('writeStoreAsBoltFile reports increasing progress up to the file size', async () => {
  const disk = newDisk();
  const reported: OfflineToolProgress[] = [];
  const content = database({ index: 2, rows });
  const bytes = await writeStoreAsBoltFile(
    { ...toolContext(disk), progress: (p) => reported.push(p) },
    new ArrayView(content),
    '/db',
  );
  expect(readDiskFile(disk, '/db').equals(await buildBoltFile(content))).toBe(true);
  expect(bytes).toBe(readDiskFile(disk, '/db').length);
  expect(reported.length).toBeGreaterThan(2);
  expect(reported.at(-1)).toEqual({ what: 'copy', bytes, totalBytes: bytes });
  expect(reported.map((p) => p.bytes)).toEqual([...new Set(reported.map((p) => p.bytes))].sort((a, b) => a - b));
  expect(disk.list('/')).toEqual(['db']);
});

it.each(['write', 'sync', 'rename'] as const)(
  'defragDataDir keeps the old bbolt file and no temporary file when %s fails',
  async (failing) => {
    const disk = new FaultyDisk(clock);
    await writeEtcdDir(disk, '/e', { index: 2, rows }, { terms: [1, 1] });
    const before = readDiskFile(disk, db);
    disk.fault = (op, path) => (op === failing && path.endsWith('db.tmp.new') ? 'ENOSPC' : undefined);
    await expect(defragDataDir(toolContext(disk), '/e')).rejects.toThrow(
      `Failed to defragment etcd data[/e] (${failing} /e/member/snap/db.tmp.new: no space left on device)`,
    );
    expect(disk.list('/e/member/snap')).toEqual(['db']);
    expect(readDiskFile(disk, db).equals(before)).toBe(true);
  },
);

it('defragDataDir leaves a defragmented bbolt file that survives a power loss', async () => {
  const disk = new SimDisk({ clock, random: new SeededRandom(1), faults: { crashKeeps: 'nothing' } });
  await writeEtcdDir(disk, '/e', { index: 2, rows }, { terms: [1, 1] });
  // Append unused space, such as deletes would leave.
  writeDiskFile(disk, db, Buffer.concat([readDiskFile(disk, db), Buffer.alloc(1 << 20)]));
  disk.settle();
  const hash = await computeOfflineHashKv(toolContext(disk), '/e', 0);
  const { bytesBefore, bytesAfter } = await defragDataDir(toolContext(disk), '/e');
  expect(bytesBefore - bytesAfter).toBe(1 << 20);
  disk.crash();
  expect(readDiskFile(disk, db).length).toBe(bytesAfter);
  expect(await computeOfflineHashKv(toolContext(disk), '/e', 0)).toEqual(hash);
});

it('defragDataDir rejects a bbolt file with unknown buckets and leaves it unchanged', async () => {
  const disk = newDisk();
  await writeEtcdDir(disk, '/e', { index: 2, rows }, { terms: [1, 1] });
  const file = readDiskFile(disk, db);
  file.write('alarn', file.lastIndexOf('alarm'));
  writeDiskFile(disk, db, file);
  await expect(defragDataDir(toolContext(disk), '/e')).rejects.toThrow(
    withReason('unknownBuckets', 'Failed to defragment etcd data[/e]', 'alarn'),
  );
  expect(readDiskFile(disk, db).equals(file)).toBe(true);
});
