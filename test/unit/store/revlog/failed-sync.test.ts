// Tests that data which the store reported as durable survives a failed sync, a restart and a power loss. After a
// failed sync, the kernel marks the unwritten pages as clean, so the restart reads data that is not on disk.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import type { DiskError } from '../../../../src/base/disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { hasFailedSyncMarker } from '../../../../src/store/failed-sync.ts';
import { SimDisk } from '../../../simulation/sim-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { Model, type Op, compare, randomOp, applyOp, open, runTurns } from './harness.ts';

const dir = '/data/snap/db';

it(
  'LogBackend rewrites possibly unsynced data at the first start after a failed sync',
  { timeout: 60_000 },
  async () => {
    let ended = 0;
    let refused = 0;
    for (let seed = 1; seed <= 25; seed++) {
      const clock = new FakeClock();
      const disk = new SimDisk({ clock, random: new SeededRandom(seed) });
      disk.mkdir(dir, 0o700);
      disk.settle();
      const random = new SeededRandom(seed);
      const ops: Op[] = [];
      const modelAt = (n: number): Model => {
        const model = new Model();
        for (const op of ops.slice(0, n)) model.apply(op);
        return model;
      };
      let durable = 0;
      for (let life = 0; life < 5; life++) {
        disk.faults.syncError = life % 2 === 0 ? 0.05 : 0;
        let backend: ReturnType<typeof open>;
        let failed: DiskError | undefined;
        try {
          backend = open(disk, clock, {
            segmentBytes: 6000,
            checkpointBytes: 5000,
            batchOps: 25,
            onError: (error) => (failed = error),
          });
        } catch (error) {
          expect(error).toMatchObject({ code: 'EIO' });
          refused++;
          clock.clear();
          disk.kill();
          continue;
        }
        expect(backend.consistentIndex).toBeGreaterThanOrEqual(durable);
        ops.length = backend.consistentIndex;
        const model = modelAt(ops.length);
        for (let i = 0; i < 60 && failed === undefined; i++) {
          const op = randomOp(random, model, { keys: 30, valueBytes: 300 });
          model.apply(op);
          ops.push(op);
          applyOp(backend, op, model.index);
          if (i % 5 === 4) await runTurns(clock, 15);
          durable = Math.max(durable, backend.durableIndex);
        }
        if (failed !== undefined) {
          ended++;
          expect(hasFailedSyncMarker(disk, dir)).toBe(true);
        }
        // The process is killed, but the machine keeps its page cache.
        backend.abandon();
        clock.clear();
        disk.kill();
      }
      disk.faults.syncError = 0;
      disk.crash();
      const last = open(disk, clock);
      expect(last.consistentIndex, `seed ${seed}`).toBeGreaterThanOrEqual(durable);
      compare(last, modelAt(last.consistentIndex), random);
      expect(hasFailedSyncMarker(disk, dir)).toBe(false);
      last.abandon();
    }
    expect(ended).toBeGreaterThan(10);
    expect(refused).toBeGreaterThan(0);
  },
);
