// Tests the adapter that stores raft's state in the WAL and in snapshot files.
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

function filesOn(disk: MemoryDisk): { readonly save: () => void; readonly reported: unknown[] } {
  disk.mkdir('snap', 0o700);
  const reported: unknown[] = [];
  const snapshotter = new Snapshotter({ disk, dir: 'snap', log: silentLog });
  const files = createSnapshotFiles(snapshotter, new ServerMetrics('basic', clock), clock, (error) =>
    reported.push(error),
  );
  return { save: () => files.save(snapshot, () => reported.push('done')), reported };
}

it('saving a raft snapshot calls back only after its file is written', async () => {
  const disk = new MemoryDisk(clock);
  const { save, reported } = filesOn(disk);
  save();
  expect(reported).toEqual([]);
  await until('the file', () => reported.length > 0);
  expect([reported, disk.list('snap')]).toEqual([['done'], ['0000000000000002-0000000000000005.snap']]);
});

it('a failed sync of a raft snapshot is fatal and never reports success', async () => {
  const disk = new FaultyDisk(clock);
  const { save, reported } = filesOn(disk);
  disk.fault = (op) => (op === 'sync' ? 'EIO' : undefined);
  save();
  await until('the end to be told', () => reported.length > 0);
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  expect(reported).toEqual([expect.any(DiskError)]);
});
