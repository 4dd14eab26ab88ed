import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { ClockEpochsFile, clockEpochsFileName } from '../../../../src/server/times/clock-epochs-file.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

it('reads the file that a member left in format 1', () => {
  const disk = new MemoryDisk(new FakeClock({ startMs: 1000 }));
  disk.mkdir('member', 0o700);
  const file = disk.open(`member/${clockEpochsFileName}`, { write: true, create: true });
  file.write(readFileSync(join(import.meta.dirname, '../../../data/stores/revision-clocks-1')), 0);
  file.close();
  const clocks = new ClockEpochsFile({ disk, log: silentLog, dir: 'member', thread: disk.thread() });
  expect(clocks.read()).toEqual([
    { boot: 'c3f73f9b-bac9-4e83-9ed2-ce71c958c8dc', offsetMs: 1_798_057_552_898, first: 2, sinceMs: 1_798_081_121_258 },
  ]);
});
