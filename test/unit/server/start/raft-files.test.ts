// What raft asks of the disk, put to the write-ahead log and the snapshot files.
import { expect, it } from 'vitest';
import { DiskError } from '../../../../src/base/disk.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { silentLog } from '../../../../src/base/log.ts';
import type { Snapshot } from '../../../../src/raft/types.ts';
import { ServerMetrics } from '../../../../src/server/observe/server-metrics.ts';
import { createSnapshotFiles } from '../../../../src/server/start/raft-files.ts';
import { Snapshotter } from '../../../../src/server/snap/snapshotter.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { clock } from '../bootstrap/harness.ts';
import { until } from '../../../support/wait.mjs';

const confState = { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const snapshot: Snapshot = { data: new Uint8Array(0), metadata: { index: 5, term: 2, confState } };

function filesOn(disk: MemoryDisk): { readonly save: () => void; readonly told: unknown[] } {
  disk.mkdir('snap', 0o700);
  const told: unknown[] = [];
  const snapshotter = new Snapshotter({ disk, dir: 'snap', log: silentLog });
  const files = createSnapshotFiles(snapshotter, new ServerMetrics('basic', clock), clock, (error) => told.push(error));
  return { save: () => files.save(snapshot, () => told.push('done')), told };
}

it('saving a raft snapshot calls back only after its file is written', async () => {
  const disk = new MemoryDisk(clock);
  const { save, told } = filesOn(disk);
  save();
  expect(told).toEqual([]);
  await until('the file', () => told.length > 0);
  expect([told, disk.list('snap')]).toEqual([['done'], ['0000000000000002-0000000000000005.snap']]);
});

it('a failed sync of a raft snapshot is fatal and never reports success', async () => {
  const disk = new FaultyDisk(clock);
  const { save, told } = filesOn(disk);
  disk.fault = (op) => (op === 'sync' ? 'EIO' : undefined);
  save();
  await until('the end to be told', () => told.length > 0);
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  expect(told).toEqual([expect.any(DiskError)]);
});
