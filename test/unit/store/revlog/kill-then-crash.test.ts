// Tests a process kill at each disk operation, followed by a restart and a power loss. The restarted store may read its
// state from the page cache. It must make that state durable, since the WAL is truncated accordingly.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { SimCrash, SimDisk } from '../../../simulation/sim-disk.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { compare, randomOp, applyOp, Model, open, runTurns, type Op } from './harness.ts';

const sizes = { segmentBytes: 6 * 1024, checkpointBytes: 5 * 1024, batchOps: 25, verify: false };

function script(length: number): Op[] {
  const random = new SeededRandom(11);
  const model = new Model();
  return Array.from({ length }, () => {
    const op = randomOp(random, model, { keys: 30, valueBytes: 200 });
    model.apply(op);
    return op;
  });
}

/** Runs the operations with a kill at disk operation `killAt`. Returns whether they finished before the kill. */
async function run(ops: readonly Op[], killAt: number): Promise<boolean> {
  const clock = new FakeClock();
  const disk = new SimDisk({ clock, random: new SeededRandom(killAt), faults: { crashKeeps: 'nothing' } });
  disk.mkdir('/data/snap', 0o700);
  disk.settle();
  const killedAt = disk.operations + killAt;
  const count = disk.count.bind(disk);
  let killed = false;
  disk.count = () => {
    count();
    if (disk.operations !== killedAt) return;
    killed = true;
    disk.kill();
    throw new SimCrash();
  };
  try {
    const backend = open(disk, clock, sizes);
    for (const [i, op] of ops.entries()) {
      applyOp(backend, op, i + 1);
      if (i % 5 === 4) await runTurns(clock, 6);
      if (killed) break;
    }
  } catch (error) {
    if (!killed) throw error;
  }
  if (!killed) return true;
  clock.clear();
  const second = open(disk, clock, sizes);
  const promised = second.durableIndex;
  expect(promised).toBe(second.consistentIndex);
  clock.clear();
  disk.crash();
  const third = open(disk, clock, sizes);
  expect(third.consistentIndex, `killed at operation ${killAt}`).toBe(promised);
  const model = new Model();
  for (const op of ops.slice(0, promised)) model.apply(op);
  compare(third, model, new SeededRandom(killAt));
  third.abandon();
  return false;
}

it('state recovered after a kill at any disk operation survives a later power loss', { timeout: 120_000 }, async () => {
  const ops = script(60);
  let killAt = 1;
  while (!(await run(ops, killAt))) killAt++;
  expect(killAt).toBeGreaterThan(40);
});
