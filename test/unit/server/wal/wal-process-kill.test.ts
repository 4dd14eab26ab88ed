// Tests a process kill at each disk operation, followed by a restart and a power loss. The second process reads
// unsynced data from the page cache, and nothing that it read or saved may be lost.
// @module-tag windows-disk
import { expect, it } from 'vitest';
import { SimCrash } from '../../../simulation/sim-disk.ts';
import { WAL } from '../../../../src/server/wal/wal.ts';
import { dir, entries, createMachine, metadata, noSnapshot, state } from './harness.ts';

/**
 * Writes several segments, and kills the process at disk operation `k`. Returns false if it was killed before
 * finishing.
 */
function killedAt(m: ReturnType<typeof createMachine>, k: number): boolean {
  m.disk.crash = () => m.disk.kill();
  m.disk.crashAt = m.disk.operations + k;
  let down = false;
  m.disk.onCrash = () => (down = true);
  try {
    const wal = WAL.create(m.options, metadata);
    for (let i = 1; i <= 12 && !down; i++) {
      wal.save(entries(i, i, 1, 400), state(1, 0), true, () => {});
      m.clock.settle();
    }
  } catch (error) {
    if (!(error instanceof SimCrash)) throw error;
    down = true;
  }
  m.disk.crashAt = undefined;
  Reflect.deleteProperty(m.disk, 'crash');
  return down;
}

it('WAL entries left unsynced by a killed process survive a power loss after reopening', () => {
  let kills = 0;
  for (let k = 1; ; k++) {
    const m = createMachine({ seed: k, segmentBytes: 2048, faults: { crashKeeps: 'nothing' } });
    if (!killedAt(m, k)) break;
    kills++;
    if (!WAL.exists(m.disk, dir)) continue;
    const second = WAL.open(m.options, noSnapshot);
    let synced = false;
    second.wal.save(entries(second.lastIndex + 1, second.lastIndex + 1), state(2, 0), true, () => (synced = true));
    m.clock.settle();
    expect(synced).toBe(true);
    m.disk.crash();
    expect(WAL.open(m.options, noSnapshot).lastIndex, `killed at operation ${k}`).toBe(second.lastIndex + 1);
  }
  expect(kills).toBeGreaterThan(40);
});
