// Runs the shared Disk contract tests against the simulated disks.
import { expect, test } from 'vitest';
import { MemoryDisk } from '../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { SparseBytes } from '../../../src/base/sparse-bytes.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { SimDisk } from '../../simulation/sim-disk.ts';
import { diskContract } from '../../support/disk-contract.ts';

diskContract({
  MemoryDisk: () => new MemoryDisk(new RealClock()),
  SimDisk: () => new SimDisk({ clock: new RealClock(), random: new SeededRandom(1) }),
});

test('SparseBytes matches a plain buffer under random operations', () => {
  const random = new SeededRandom(5);
  const sparse = new SparseBytes();
  let plain = Buffer.alloc(0);
  for (let round = 0; round < 2000; round++) {
    const at = random.u32() % 100_000;
    if (random.u32() % 5 === 0) {
      const next = Buffer.alloc(at);
      plain.copy(next);
      plain = next;
      sparse.truncate(at);
    } else {
      const bytes = random.bytes(random.u32() % 40_000);
      if (at + bytes.length > plain.length && bytes.length !== 0) {
        const next = Buffer.alloc(at + bytes.length);
        plain.copy(next);
        plain = next;
      }
      plain.set(bytes, at);
      sparse.write(bytes, at);
    }
    if (round % 20 !== 0) continue;
    const all = new Uint8Array(plain.length + 5);
    expect(sparse.length).toBe(plain.length);
    expect(sparse.clone().read(all, 0)).toBe(plain.length);
    expect(plain.equals(all.subarray(0, plain.length))).toBe(true);
  }
});
